//! Runs whose zxid counters cross 2³¹, or reach the last counter of an epoch.

use super::Settings;
use super::apart::Apart;
use zk_types::Zxid;

impl Settings {
    pub(super) fn add_high_counters(&mut self, seed: u64) {
        let rng = &mut Apart::HighCounters.rng(seed);
        let [before_sign_bit, before_end] = Zxid::LATE_FIRST_COUNTERS;
        let first = rng.pick(&[before_sign_bit, before_sign_bit, before_end]);
        self.first_counter = (first < self.counter_max && rng.percent(12)).then_some(first);
    }

    /// How many transactions fit in an epoch.
    pub fn epoch_txns(&self) -> u32 {
        self.counter_max
            .saturating_sub(self.first_counter.unwrap_or(1))
            + 1
    }
}
