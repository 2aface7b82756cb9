//! Worlds without a budget of faults. Service may end in them, for a reason; whoever is answered is
//! answered rightly, unless something was done that no server can tell.

use crate::world::World;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::Action;
use sim_script::scenario::Verdict;

impl World {
    /// Notes what goes beyond the budget. Where a disk has lied before, what it lost may have been
    /// left on no disk but those that are harmed now.
    pub(super) fn exceed(&mut self, action: &Action) -> Result<(), Violation> {
        let Some(server) = action.harmed().filter(|_| self.settings.beyond) else {
            return Ok(());
        };
        if !self.oracles.may_lose(server, &self.hosts)? {
            self.nemesis.count("beyond the budget");
            self.nemesis.has_undetectable_damage |= self.nemesis.lied;
        }
        Ok(())
    }

    /// Whether a disk may become a new one: without a server that remembers the ensemble, the servers would found
    /// another ensemble unnoticed. In worlds with a budget, the budget prevents this.
    pub(super) fn is_remembered_without(&mut self, server: usize) -> Result<bool, Violation> {
        Ok(!self.settings.beyond || self.oracles.is_remembered_without(server, &self.hosts)?)
    }

    /// No service is right where too many have forgotten too much. Where enough remember, they
    /// find a leader.
    pub(crate) fn stop_has_a_reason(&mut self) -> Result<(), Violation> {
        if self.leader().is_none() && self.oracles.does_a_quorum_remember(&self.hosts)? {
            let seen = "the disks of a quorum are undamaged, and no server leads".to_owned();
            return Err(Rule::JustifiedOutage.violated(seen));
        }
        self.nemesis.count("a stop with a reason");
        Ok(())
    }

    /// What came of a world, where something may have been done that no server can tell: then
    /// nothing but the servers' own conduct is judged.
    pub(crate) fn excused(&mut self, outcome: Result<(), Violation>) -> Result<(), Violation> {
        let Err(violation) = outcome else {
            return Ok(());
        };
        let is_conduct = matches!(violation.rule, Rule::NoServerPanic | Rule::NoClientPanic);
        let is_told = matches!(
            violation.verdict,
            Verdict::Safety | Verdict::History | Verdict::Liveness
        );
        if !self.nemesis.has_undetectable_damage || is_conduct || !is_told {
            return Err(violation);
        }
        let words = format!("ends here, since no server can tell: {}", violation.rule);
        let now = self.queue.now();
        self.notes.add(now, "all".to_owned(), words);
        self.nemesis.count("ended by what no server can tell");
        Ok(())
    }
}
