//! Draws the coincidences of requests with timers and lost connections that the nemesis arranges.

use super::substream::Substream;
use crate::options::Profile;
use crate::settings::Settings;

impl Settings {
    pub(super) fn add_coincidences(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Substream::Coincidences.rng(seed);
        let is_general = [Profile::Swarm, Profile::Lite, Profile::Hostile].contains(&profile);
        let percent = if self.faults.is_empty() {
            0
        } else if is_general {
            20
        } else if profile == Profile::Focus {
            4
        } else {
            0
        };
        // With the defaults, few runs last until a scan.
        self.meets_timers |= rng.percent(percent) && !self.has_defaults;
        self.has_absences |= rng.percent(percent);
        if self.meets_timers && rng.percent(40) && !self.has_defaults {
            self.never_used_ms = Some(rng.log_uniform(1, 2 * self.tick / 1_000).cast_signed());
        }
        if profile == Profile::Recipes {
            self.has_absences = rng.percent(20);
            self.interrupted_percent = rng.pick(&[0, 0, 10, 25]);
        }
    }
}
