//! Draws what differs between real networks, clients, Kerberos libraries and operators.

use super::substream::Substream;
use crate::options::Profile;
use crate::settings::Settings;
use crate::settings::security::PeerAuth;
use sim_environment::SECOND;

impl Settings {
    pub(super) fn add_surroundings(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Substream::Surroundings.rng(seed);
        self.net.backs_off = rng.percent(40);
        let has_kerberos = self.peer_auth == PeerAuth::Ticket || self.policy.has_kerberos;
        if rng.percent(60) && has_kerberos && !self.is_fault_free() {
            self.kerberos_delay = rng.log_uniform(self.tick / 10, 4 * self.tick + 10 * SECOND);
        }
        // The other runs end with the members that the faults have left, such as removed servers.
        let changes_roles = self.changes_roles() || profile == Profile::Operator;
        self.ends_with_reconfig =
            rng.percent(30) && self.reconfigures && changes_roles && self.servers > 1;
        // A load sets enough watches to fill batches of the shipped size.
        if rng.percent(40) && !self.has_defaults && !self.has_load() && self.watch_batch.is_none() {
            self.watch_batch = Some(rng.pick(&[1, 2]));
        }
        // Small turns divide a listing into slices.
        let has_slices = self.turn_budget.is_some_and(|budget| budget <= 32);
        self.has_monitor = rng.percent(if has_slices { 30 } else { 5 }) && !self.faults.is_empty();
    }
}
