//! Pauses between attempts that are expensive, and likely to fail again.

use core::time::Duration;
use zk_types::Instant;

const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
pub(super) struct Backoff {
    pause: Duration,
    until: Option<Instant>,
}

impl Backoff {
    /// Returns the time of the next attempt.
    pub(super) fn on_failure(&mut self, now: Instant) -> Instant {
        self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        *self.until.insert(now + self.pause)
    }

    pub(super) fn is_pausing(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| now < until)
    }
}
