//! Measures how long the machine was suspended, which `Instant` omits on Linux and macOS.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The time in suspend since the first call.
#[expect(clippy::disallowed_methods, reason = "this is the client's clock")]
pub(super) fn total() -> Duration {
    // The clocks are read in such an order that a delay between them can only lower the result.
    static ORIGIN: LazyLock<(Instant, Option<Duration>)> =
        LazyLock::new(|| (Instant::now(), continuous_clock()));
    static MILLIS: AtomicU64 = AtomicU64::new(0);
    let (awake_origin, origin) = *ORIGIN;
    let Some((origin, now)) = origin.zip(continuous_clock()) else {
        return Duration::ZERO;
    };
    let missed = now.saturating_sub(origin + awake_origin.elapsed());
    let millis = u64::try_from(missed.as_millis()).unwrap_or(u64::MAX);
    Duration::from_millis(MILLIS.fetch_max(millis, Relaxed).max(millis))
}

/// A monotonic clock that also runs during a suspend.
#[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
fn continuous_clock() -> Option<Duration> {
    #[cfg(not(target_vendor = "apple"))]
    let clock = rustix::time::ClockId::Boottime;
    #[cfg(target_vendor = "apple")]
    let clock = rustix::time::ClockId::Monotonic;
    Duration::try_from(rustix::time::clock_gettime(clock)).ok()
}

#[cfg(not(any(target_os = "linux", target_os = "android", target_vendor = "apple")))]
fn continuous_clock() -> Option<Duration> {
    None
}
