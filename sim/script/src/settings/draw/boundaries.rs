//! Draws whether a run aims at the boundaries between frames, and at sizes near limits.

use super::substream::Substream;
use crate::fault::FaultKind;
use crate::settings::Settings;

impl Settings {
    pub(super) fn add_boundaries(&mut self, seed: u64) {
        // These runs demand service, so they account for every byte and every fault.
        if self.has_load() {
            return;
        }
        let rng = &mut Substream::Boundaries.rng(seed);
        let is_for_clients = self.has_fault(FaultKind::ClientCut) && !self.focus.is_empty();
        let percent = rng.pick(&[0, 0, 0, 10, 30]);
        if is_for_clients {
            self.frame_cuts_percent = 30;
        } else if !self.faults.is_empty() {
            self.frame_cuts_percent = percent;
        }
        self.sizes_near_limits = rng.percent(50) && self.migration.is_none();
        // The limit also bounds replies, and these storms make the root's listing very long.
        let storms = [FaultKind::SessionStorm, FaultKind::Pipeline];
        let has_storms = storms.into_iter().any(|kind| self.has_fault(kind));
        if self.sizes_near_limits && !self.has_defaults && !has_storms && rng.percent(50) {
            let limit = 1_024 + rng.index(256);
            self.client_request_bytes = Some(limit);
            // A batch of watches ends after a quarter of the limit, and never exceeds half of it.
            self.work.name_padding = limit / 4 - rng.index(12);
        }
    }
}
