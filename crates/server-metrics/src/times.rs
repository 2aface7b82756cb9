//! Histograms of durations.

use alloc::vec::Vec;

/// A cumulative histogram of durations.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Durations {
    /// Upper bounds in microseconds, each with the number of durations up to the bound.
    pub buckets: Vec<(u64, u64)>,
    /// The number of durations.
    pub count: u64,
    /// The sum of the durations, in microseconds.
    pub sum_micros: u64,
}

/// A histogram of durations, with fixed bounds from 50 microseconds to 10 seconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Times {
    buckets: [u64; BOUNDS_MICROS.len()],
    longer: u64,
    sum_micros: u64,
}

impl Times {
    /// Counts one duration.
    #[inline]
    pub fn record(&mut self, micros: u64) {
        self.sum_micros = self.sum_micros.saturating_add(micros);
        // Most reads fall into the first bucket.
        let bucket = BOUNDS_MICROS
            .iter()
            .take_while(|bound| **bound < micros)
            .count();
        *self.buckets.get_mut(bucket).unwrap_or(&mut self.longer) += 1;
    }

    pub(crate) fn count(&self) -> u64 {
        self.buckets.iter().sum::<u64>() + self.longer
    }

    pub(crate) fn sum_micros(&self) -> u64 {
        self.sum_micros
    }

    pub(crate) fn durations(&self) -> Durations {
        let mut count = 0;
        let buckets = BOUNDS_MICROS.iter().zip(self.buckets);
        let buckets = buckets.map(|(bound, more)| {
            count += more;
            (*bound, count)
        });
        Durations {
            buckets: buckets.collect(),
            count: count + self.longer,
            sum_micros: self.sum_micros,
        }
    }
}

const BOUNDS_MICROS: [u64; 16] = [
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 10_000_000,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bucket_holds_the_durations_up_to_its_bound() {
        let mut times = Times::default();
        for micros in [0, 50, 51, 10_000_000, 10_000_001] {
            times.record(micros);
        }
        let durations = times.durations();
        assert_eq!(durations.buckets[..3], [(50, 2), (100, 3), (250, 3)]);
        assert_eq!(durations.buckets[15], (10_000_000, 4));
        assert_eq!((durations.count, durations.sum_micros), (5, 20_000_102));
    }
}
