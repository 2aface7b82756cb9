//! Metrics from outside the replica: the admin port and TLS handshakes.

use crate::metric::{Metric, basic, counter};
use crate::summary::Percentiles;
use alloc::vec;
use alloc::vec::Vec;

/// The counters of the process. `mntr` lacks them, because the replica answers it.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the rows below describe each counter")]
pub struct ProcessCounts {
    pub failed_handshakes: u64,
    pub dropped_handshakes: u64,
    pub plaintext_admin_connections: u64,
    pub snapshot_errors: u64,
    pub snapshots_refused: u64,
    pub restore_errors: u64,
    pub restores_refused: u64,
    pub restore_times: Percentiles,
}

impl ProcessCounts {
    /// The counters as metrics.
    #[rustfmt::skip]
    pub fn metrics(&self) -> Vec<Metric> {
        vec![
            counter("unsuccessful_handshake", "connections", "Failed TLS handshakes.", self.failed_handshakes),
            counter("tls_handshake_exceeded", "connections", "Connections closed because too many TLS handshakes were pending.", self.dropped_handshakes),
            counter("insecure_admin_count", "connections", "Plaintext connections to an admin port that also accepts TLS.", self.plaintext_admin_connections),
            counter("snapshot_error_count", "requests", "Failed snapshot downloads.", self.snapshot_errors),
            counter("snapshot_rate_limited_count", "requests", "Snapshot downloads refused because another was in progress.", self.snapshots_refused),
            counter("restore_error_count", "requests", "Failed restores.", self.restore_errors),
            counter("restore_rate_limited_count", "requests", "Restores refused because another was in progress.", self.restores_refused),
            basic("restore_time", "ms", "Duration of a successful restore.", &self.restore_times),
        ]
    }
}
