//! Dates as text, in UTC.

use std::fmt;
use time::UtcDateTime;
use zk_types::WallTime;

/// A date and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Date(UtcDateTime);

impl Date {
    /// The date of a wall-clock time, clamped to the years -9999 to 9999.
    pub fn of(wall: WallTime) -> Date {
        Date(UtcDateTime::UNIX_EPOCH.saturating_add(time::Duration::milliseconds(wall.0)))
    }

    /// As in ISO 8601: `2026-11-22T04:26:49.007Z`.
    pub fn iso(&self) -> String {
        format!(
            "{}T{}.{:03}Z",
            self.0.date(),
            self.time(),
            self.0.millisecond()
        )
    }

    /// As in the log: `2026-11-22 04:26:49.007Z`.
    pub fn log(&self) -> impl fmt::Display {
        format!(
            "{} {}.{:03}Z",
            self.0.date(),
            self.time(),
            self.0.millisecond()
        )
    }

    fn time(&self) -> String {
        let (hour, minute, second) = self.0.as_hms();
        format!("{hour:02}:{minute:02}:{second:02}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_show_the_same_moment() {
        let date = Date::of(WallTime(1_795_321_609_007));
        assert_eq!(date.iso(), "2026-11-22T04:26:49.007Z");
        assert_eq!(format!("{}", date.log()), "2026-11-22 04:26:49.007Z");
    }

    #[test]
    fn a_time_beyond_the_calendar_is_clamped() {
        let date = Date::of(WallTime(i64::MAX));
        assert_eq!(date.iso(), "9999-12-31T23:59:59.999Z");
    }
}
