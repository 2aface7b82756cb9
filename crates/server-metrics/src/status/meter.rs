//! Turns a server's counters into its [`MemberStatus`].

use super::MemberStatus;
use crate::counts::OrderCounts;
use zk_types::Instant;

/// Measures request rates and latency between two readings.
#[derive(Clone, Debug)]
pub struct Meter {
    read_at: Instant,
    /// Reads, writes, and the sum of their latencies in microseconds.
    totals: [u64; 3],
    /// Reads and writes per second, and their mean latency.
    recent: [u64; 3],
}

impl Meter {
    /// For a server that starts.
    pub fn new(now: Instant) -> Meter {
        Meter {
            read_at: now,
            totals: [0; 3],
            recent: [0; 3],
        }
    }

    /// Ends the current interval.
    pub fn read(&mut self, now: Instant, counts: &OrderCounts) {
        let (reads, writes) = (counts.read_times, counts.update_times);
        let micros = reads.sum_micros().saturating_add(writes.sum_micros());
        let totals = [reads.count(), writes.count(), micros];
        // The subtraction saturates, because `srst` may have reset the counters.
        let [reads, writes, micros] =
            [0, 1, 2].map(|at| totals[at].saturating_sub(self.totals[at]));
        let elapsed = now.micros_since(self.read_at);
        *self = Meter {
            read_at: now,
            totals,
            recent: [
                per_second(reads, elapsed),
                per_second(writes, elapsed),
                micros.checked_div(reads + writes).unwrap_or(0),
            ],
        };
    }

    /// A status with the rates and latencies filled in.
    pub fn status(&self, counts: &OrderCounts) -> MemberStatus {
        let [reads_per_second, writes_per_second, latency_us] = self.recent;
        MemberStatus {
            reads_per_second,
            writes_per_second,
            latency_us,
            latency_min_ms: counts.latency.min_ms(),
            latency_mean_us: counts.latency.mean_tenthousandths_ms() / 10,
            latency_max_ms: counts.latency.max_ms(),
            ..MemberStatus::default()
        }
    }
}

/// A rate, rounded to the nearest whole number.
pub(super) fn per_second(count: u64, elapsed_micros: u64) -> u64 {
    let scaled = count.saturating_mul(1_000_000);
    scaled.saturating_add(elapsed_micros / 2) / elapsed_micros.max(1)
}
