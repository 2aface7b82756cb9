//! Queries with which the simulated operator decides whether a repair is needed and safe. One such
//! repair is `vivarium refound`, which bootstraps a new ensemble from one server's data.

use super::Oracles;
use crate::checks::views::check_view;
use crate::observation::Server;
use crate::violation::Violation;
use server_metrics::status::EnsembleView;
use zab_core::Role;
use zk_types::Membership;

impl Oracles {
    /// Checks the ensemble as one server's console shows it.
    pub fn check_view(&mut self, view: &EnsembleView, role: Role) -> Result<(), Violation> {
        check_view(view, role, &self.leaders)
    }

    /// Whether a server has lost its accepted epoch, or has recorded on its disk that it lost data.
    pub fn knows_of_a_loss(
        &mut self,
        server: usize,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        self.check_disks(hosts)?;
        let disks = &self.durability;
        let has_stored_loss = disks.remembers(server) && !disks.is_member(server);
        Ok(disks.has_forgotten(server) || disks.is_whole(server) && has_stored_loss)
    }

    /// Whether a running voter has every committed record on a sound disk, and no reconfiguration
    /// is in progress.
    pub fn may_survive_alone(
        &mut self,
        server: usize,
        hosts: &[impl Server],
    ) -> Result<bool, Violation> {
        self.check_disks(hosts)?;
        let Some(observed) = hosts[server].observe() else {
            return Ok(false);
        };
        let votes = matches!(self.durability.possible_rules()[..], [rule] if rule.votes(server));
        // A server can apply ahead of its disk.
        let has_everything = observed
            .applied
            .0
            .min(self.durability.disk(server).image.last())
            >= self.durability.last_committed();
        Ok(votes && has_everything && self.is_intact(server, &hosts[server])?)
    }

    /// Whether a fault has damaged what a server reads from its disk.
    pub fn is_corrupt(&self, server: usize) -> bool {
        self.durability.is_corrupt(server)
    }

    /// Whether the ensemble has bootstrapped, and `refound` has not run.
    pub fn is_bootstrapped(&self) -> bool {
        !self.ledger.entries().is_empty() && !self.durability.quorums.is_refounded
    }

    /// This server's data starts a new ensemble. Returns what its config file lists, if the members
    /// ever changed.
    pub fn on_refound(&mut self, server: usize) -> Option<&Membership> {
        self.durability.quorums.is_refounded = true;
        self.durability.before_recovery(server);
        self.write_file(server)
    }
}
