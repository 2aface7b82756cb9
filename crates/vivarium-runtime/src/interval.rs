//! A periodic timer.

use super::{Handle, paced};
use std::time::{Duration, Instant};

/// Ticks now, and then once per `period`. As with tokio's default, missed ticks follow at once.
///
/// # Panics
/// If `period` is zero.
pub fn interval(period: Duration) -> Interval {
    assert!(!period.is_zero(), "an interval's period must not be zero");
    let next = Some(super::now());
    Interval { next, period }
}

/// See [`interval`].
#[derive(Debug)]
pub struct Interval {
    /// `None` if it is beyond the clock's range.
    next: Option<Instant>,
    period: Duration,
}

impl Interval {
    /// Waits for the next tick, and returns the time at which it was due. A dropped future uses up
    /// no tick.
    pub async fn tick(&mut self) -> Instant {
        let Some(due) = self.next else {
            return std::future::pending().await;
        };
        paced(Handle::current().sleep_until(due)).await;
        self.next = due.checked_add(self.period);
        due
    }
}
