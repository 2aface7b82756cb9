//! The settings specific to the profile `operator`, in which a simulated administrator runs
//! maintenance commands.

use crate::draws::Stream;
use crate::settings::Settings;
use sim_environment::Rng;

/// The number of servers. Most runs have enough to keep a quorum while one is replaced.
pub(super) fn servers(seed: u64) -> usize {
    match Rng::new(seed, Stream::Operator, 1).below(100) {
        0..4 => 1,
        4..10 => 2,
        10..55 => 3,
        55..88 => 4,
        _ => 5,
    }
}

impl Settings {
    /// Leaves reconfigurations to the operator. In a few runs they are disabled.
    pub(super) fn add_operator(&mut self, seed: u64) {
        self.faults.retain(|(kind, _)| !kind.changes_roles());
        let rng = &mut Rng::new(seed, Stream::Operator, 2);
        self.reconfigures = rng.percent(95);
        self.deployment.is_writable = rng.percent(60);
        if rng.percent(50) {
            // The data fills a good part of this, so a copy or an old backup may not fit.
            self.memory_limits = vec![rng.log_uniform(8_000, 40_000); self.servers];
        }
        if self.reconfigures && self.servers > 1 && rng.percent(20) {
            self.begin_with_one_server();
        }
        // The operator's actions are faults too.
        self.has_scripted_faults = true;
    }
}
