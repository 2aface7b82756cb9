//! Throttles [`crate::Notice::TimeoutLengthened`]. Behind a slow link every session may get a
//! longer timeout, and an embedding program may print every notice.

use core::time::Duration;
use zk_types::Instant;

const REPORT_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default)]
pub(super) struct Lengthened {
    next_report: Instant,
    unreported: u64,
}

impl Lengthened {
    /// Counts a session. If it is to be reported, returns how many were not since the last report.
    pub(super) fn count(&mut self, now: Instant) -> Option<u64> {
        if now < self.next_report {
            self.unreported += 1;
            return None;
        }
        self.next_report = now + REPORT_INTERVAL;
        Some(core::mem::take(&mut self.unreported))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengthened_timeouts_are_reported_once_a_minute_with_their_number() {
        let mut lengthened = Lengthened::default();
        let at = |second| Instant::ZERO + Duration::from_secs(second);
        let reports = [5, 5, 64, 65, 900].map(|second| lengthened.count(at(second)));
        assert_eq!(reports, [Some(0), None, None, Some(2), Some(0)]);
    }
}
