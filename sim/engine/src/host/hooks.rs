//! What only tests can do to a server: suggest a leader, reconfigure without a client, and check
//! its invariants.

use super::{Context, Host, Step, catch_panic};
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use zk_types::{ErrorCode, ServerId};

impl Host {
    /// Runs the assertions that are too costly for production, after a batch.
    pub(super) fn check_invariants(&self) -> Result<(), Violation> {
        let Some(replica) = &self.replica else {
            return Ok(());
        };
        catch_panic(self.index, || {
            let violated = replica.violated_invariants(self.batches);
            assert!(violated.is_empty(), "violated: {}", violated.join("; "));
        })
    }

    /// Forces an election result on a looking server.
    pub(crate) fn suggest(
        &mut self,
        leader: usize,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let local = self.clock.local(cx.queue.now());
        let Some(replica) = self.replica.as_mut().filter(|_| self.paused_at.is_none()) else {
            return Ok(Step::Alive);
        };
        self.records.end();
        cx.oracles.on_leader_suggested(self.index);
        let leader = ServerId(u64::try_from(leader + 1).expect("few servers"));
        catch_panic(self.index, || replica.hooks().suggest_leader(local, leader))?;
        let step = self.end_batch(cx)?;
        self.schedule_next_step(step, cx)
    }

    /// Asks an active leader to reconfigure to this member list, and tells `on_refusal` why it
    /// does not.
    pub(crate) fn propose_members(
        &mut self,
        lines: &str,
        on_refusal: impl FnOnce(ErrorCode),
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let now = cx.queue.now();
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let replica = self.replica.as_mut().expect("a leader runs");
        self.records.end();
        let propose = || replica.hooks().suggest_members(local, wall, lines);
        if let Err(code) = catch_panic(self.index, propose)? {
            let text = format!("refuses other members: {code}");
            cx.notes.add(now, server_name(self.index), text);
            on_refusal(code);
        }
        let step = self.end_batch(cx)?;
        self.schedule_next_step(step, cx)
    }
}
