//! Inputs that only tests can give a server: a suggested leader, and reconfigurations without a client.

use super::{Context, Host, Step, catch_panic};
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use zk_types::ServerId;

impl Host {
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

    /// Asks a leader to reconfigure to this member list.
    pub(crate) fn propose_members(
        &mut self,
        lines: &str,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let now = cx.queue.now();
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let Some(replica) = self.replica.as_mut().filter(|_| self.paused_at.is_none()) else {
            return Ok(Step::Alive);
        };
        self.records.end();
        let propose = || replica.hooks().suggest_members(local, wall, lines);
        if let Err(code) = catch_panic(self.index, propose)? {
            let text = format!("refuses other members: {code}");
            cx.notes.add(now, server_name(self.index), text);
        }
        let step = self.end_batch(cx)?;
        self.schedule_next_step(step, cx)
    }
}
