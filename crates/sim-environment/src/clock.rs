//! The two clocks of a machine: the monotonic clock drifts, and the wall clock jumps.

use zk_types::{Instant, WallTime};

/// True time, in microseconds since the run began.
pub type Micros = u64;

/// The wall-clock time at which a run starts, in milliseconds since 1970.
pub const START_WALL_MS: i64 = 1_800_000_000_000;

/// A machine's clocks.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The true time at which the process started.
    pub boot: Micros,
    /// How many microseconds the monotonic clock advances per true second.
    pub rate: u64,
    /// How far the wall clock is ahead.
    pub wall_offset_ms: i64,
    /// The time that a stopped wall clock shows.
    pub frozen: Option<WallTime>,
}

/// One second.
pub const SECOND: u64 = 1_000_000;

impl Clock {
    /// The monotonic clock at the true time `now`.
    pub fn local(self, now: Micros) -> Instant {
        // In two parts, because the whole product needs 128 bits, which are slow to divide.
        let (seconds, micros) = ((now - self.boot) / SECOND, (now - self.boot) % SECOND);
        Instant::from_micros(seconds * self.rate + micros * self.rate / SECOND + SECOND)
    }

    /// The earliest true time at which the monotonic clock shows `local` or later.
    pub fn when(self, local: Instant) -> Micros {
        let shown = u128::from(local.as_micros().saturating_sub(SECOND));
        let passed = (shown * u128::from(SECOND)).div_ceil(u128::from(self.rate));
        u64::try_from(passed)
            .unwrap_or(u64::MAX / 2)
            .saturating_add(self.boot)
    }

    /// The wall clock at the true time `now`.
    pub fn wall(self, now: Micros) -> WallTime {
        if let Some(frozen) = self.frozen {
            return frozen;
        }
        let ms = i64::try_from(now / 1_000).expect("runs are short");
        WallTime((START_WALL_MS + ms).saturating_add(self.wall_offset_ms))
    }
}
