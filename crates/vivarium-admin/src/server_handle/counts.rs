//! Counts failed TLS handshakes, and the outcomes of backups and restores, for the metrics.

use super::ServerHandle;
use crate::http::Response;
use server_metrics::{ProcessCounts, whole_ms};
use shell_core::ServerEvent;
use std::io::ErrorKind;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

const TOO_MANY_REQUESTS: u16 = 429;

impl ServerHandle {
    /// Counts an event of the server, if there is a metric for it.
    pub fn count(&self, event: &ServerEvent) {
        if let ServerEvent::NoHandshake { error, .. } = event {
            if error.kind() == ErrorKind::QuotaExceeded {
                self.counts().dropped_handshakes += 1;
            } else {
                self.counts().failed_handshakes += 1;
            }
        }
    }

    pub(crate) fn counts(&self) -> MutexGuard<'_, ProcessCounts> {
        self.0.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the outcome of a snapshot download.
    pub(crate) async fn count_snapshot(&self, answer: impl Future<Output = Response>) -> Response {
        let response = answer.await;
        match response.status() {
            200 => {}
            TOO_MANY_REQUESTS => self.counts().snapshots_refused += 1,
            _ => self.counts().snapshot_errors += 1,
        }
        response
    }

    /// Counts the outcome of a restore, by the HTTP status of its result.
    pub(crate) fn count_restore(&self, status: u16, took: Duration) {
        match status {
            200 => self.counts().restore_times.record(whole_ms(took)),
            TOO_MANY_REQUESTS => self.counts().restores_refused += 1,
            _ => self.counts().restore_errors += 1,
        }
    }
}
