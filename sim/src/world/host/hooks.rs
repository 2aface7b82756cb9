//! Inputs that only tests can give a server: a suggested leader, and reconfigurations without a client.

use super::config::lines_of;
use super::{Around, Host, Step};
use crate::faults::nemesis::Seat;
use crate::oracles::broken::{Broken, server_name};
use crate::world::panics;
use zk_types::ServerId;

impl Host {
    /// Tells a server that looks for a leader whom to follow.
    pub(crate) fn suggest(
        &mut self,
        leader: usize,
        around: &mut Around<'_>,
    ) -> Result<Step, Broken> {
        let local = self.clock.local(around.queue.now());
        let Some(replica) = self.replica.as_mut().filter(|_| !self.paused) else {
            return Ok(Step::Alive);
        };
        self.records.end();
        around.checks.suggested(self.index);
        let leader = ServerId(u64::try_from(leader + 1).expect("few servers"));
        if let Err(panic) = panics::catch(|| replica.hooks().suggest_leader(local, leader)) {
            let seen = format!("{} panicked: {panic}", server_name(self.index));
            return Err(Broken::safety("a server never panics", seen).server(self.index));
        }
        let step = self.drain(around)?;
        self.finish_step(step, around)
    }

    /// Asks a leader for other members, as an operator does.
    pub(crate) fn change_members(
        &mut self,
        seats: &[Seat],
        around: &mut Around<'_>,
    ) -> Result<Step, Broken> {
        self.propose_members(&lines_of(seats), around)
    }

    /// The same, for the lines of a member list.
    pub(crate) fn propose_members(
        &mut self,
        lines: &str,
        around: &mut Around<'_>,
    ) -> Result<Step, Broken> {
        let now = around.queue.now();
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let Some(replica) = self.replica.as_mut().filter(|_| !self.paused) else {
            return Ok(Step::Alive);
        };
        self.records.end();
        let asked = panics::catch(|| replica.hooks().suggest_members(local, wall, lines));
        match asked {
            Ok(Ok(())) => {}
            Ok(Err(code)) => {
                let words = format!("refuses other members: {code}");
                around.notes.add(now, server_name(self.index), words);
            }
            Err(panic) => {
                let seen = format!("{} panicked: {panic}", server_name(self.index));
                return Err(Broken::safety("a server never panics", seen).server(self.index));
            }
        }
        let step = self.drain(around)?;
        self.finish_step(step, around)
    }
}
