//! The model's times, in microseconds. They are signed, because an inherited silence may begin
//! before the server's clock did.

use std::fmt;
use std::ops::{Add, Div, Mul, Rem, Sub};
use std::time::Duration;
use zk_types::Instant;

/// A reading of one server's clock. Activity tables store the bare number.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Time(pub(super) i64);

/// The difference between two times.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span(pub(super) i64);

impl Time {
    pub(crate) fn of(at: Instant) -> Time {
        Time(at.as_micros().cast_signed())
    }

    pub(super) fn instant(self) -> Instant {
        Instant::from_micros(self.0.cast_unsigned())
    }
}

impl Span {
    pub(super) const ZERO: Span = Span(0);
    pub(super) const MICROSECOND: Span = Span(1);

    pub(super) fn of(duration: Duration) -> Span {
        Span(i64::try_from(duration.as_micros()).unwrap_or(i64::MAX))
    }

    pub(super) fn from_ms(ms: i32) -> Span {
        Span(i64::from(ms) * 1_000)
    }

    pub(super) fn whole_ms(self) -> i32 {
        i32::try_from(self.0 / 1_000).expect("a short grace")
    }

    pub(super) fn duration(self) -> Duration {
        Duration::from_micros(self.0.cast_unsigned())
    }
}

impl Add<Span> for Time {
    type Output = Time;
    fn add(self, span: Span) -> Time {
        Time(self.0 + span.0)
    }
}

impl Sub<Span> for Time {
    type Output = Time;
    fn sub(self, span: Span) -> Time {
        Time(self.0 - span.0)
    }
}

impl Sub for Time {
    type Output = Span;
    fn sub(self, earlier: Time) -> Span {
        Span(self.0 - earlier.0)
    }
}

impl Add for Span {
    type Output = Span;
    fn add(self, other: Span) -> Span {
        Span(self.0 + other.0)
    }
}

impl Rem for Span {
    type Output = Span;
    fn rem(self, period: Span) -> Span {
        Span(self.0 % period.0)
    }
}

impl Mul<i64> for Span {
    type Output = Span;
    fn mul(self, factor: i64) -> Span {
        Span(self.0 * factor)
    }
}

impl Div<i64> for Span {
    type Output = Span;
    fn div(self, divisor: i64) -> Span {
        Span(self.0 / divisor)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms", self.0 as f64 / 1e3)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Span(self.0).fmt(f)
    }
}
