//! Half of the runs of every profile have small limits, so that a few requests reach them.

use super::substream::Substream;
use crate::settings::Settings;
use std::ops::RangeInclusive;

/// The share of the runs without the shipped defaults, which are three in five.
const PERCENT: u32 = 83;

struct Limit {
    /// The share of the runs with small limits that lower this one.
    percent: u32,
    values: RangeInclusive<u32>,
    set: fn(&mut Settings, u32),
}

const fn limit(percent: u32, values: RangeInclusive<u32>, set: fn(&mut Settings, u32)) -> Limit {
    Limit {
        percent,
        values,
        set,
    }
}

/// These only divide the same work into more pieces.
#[rustfmt::skip]
const GRANULARITY: &[Limit] = &[
    limit(75, 8..=256,     |it, units| it.turn_budget = Some(units as usize)),
    limit(60, 64..=4_096,  |it, bytes| it.sizes.proposal_batch_bytes = bytes as usize),
    limit(60, 16..=4_096,  |it, bytes| it.sizes.link_buffer_bytes = bytes as usize),
    limit(60, 4..=16,      |it, epochs| it.sizes.kept_epochs = epochs as usize),
    limit(60, 2..=4,       |it, epochs| it.sizes.sent_epochs = epochs as usize),
];

/// These also lower the throughput, so runs with heavy load keep theirs.
#[rustfmt::skip]
const CAPACITY: &[Limit] = &[
    limit(85, 256..=65_536,   |it, bytes| it.window_bytes_max = bytes as usize),
    limit(60, 128..=16_384,   |it, bytes| it.backlog_bytes_max = bytes as usize),
    limit(60, 128..=4_096,    |it, bytes| it.sizes.apply_backlog_bytes = bytes as usize),
    limit(50, 64..=1_024,     |it, bytes| it.sizes.link_window_bytes = bytes as usize),
    limit(50, 128..=8_192,    |it, bytes| it.sizes.log_batch_bytes = bytes as usize),
    limit(80, 64..=8_192,     |it, bytes| it.chunk_bytes = bytes),
    limit(70, 2..=100,        |it, count| it.outstanding_max = count),
    limit(85, 3..=500,        |it, count| it.snapshot_txns = count),
    limit(35, 2_048..=65_536, |it, bytes| it.snapshot_log_bytes = bytes.into()),
    limit(20, 4_096..=4_096,  |it, bytes| it.segment_bytes = bytes.into()),
    limit(10, 1..=1,          |it, inputs| it.batch_max = inputs.into()),
    limit(10, 256..=256,      |it, bytes| it.net.socket_bytes = bytes as usize),
];

impl Settings {
    pub(super) fn add_small_limits(&mut self, seed: u64) {
        let rng = &mut Substream::SmallLimits.rng(seed);
        if self.has_defaults || !rng.percent(PERCENT) {
            return;
        }
        let capacity = if self.has_load() { &[] } else { CAPACITY };
        for limit in GRANULARITY.iter().chain(capacity) {
            let (low, high) = limit.values.clone().into_inner();
            let value = rng.log_uniform(low.into(), high.into());
            if rng.percent(limit.percent) {
                (limit.set)(self, u32::try_from(value).expect("within the range"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Profile;

    #[test]
    fn about_half_of_each_profile_has_small_limits() {
        for profile in Profile::with_settings() {
            let runs = (0..600).map(|seed| Settings::draw(seed, profile));
            let count = runs.filter(|it| !it.sizes.are_shipped()).count();
            assert!((240..360).contains(&count), "{profile}: {count} of 600");
        }
    }
}
