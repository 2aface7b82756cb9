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

    /// As Java prints a `Date`: `Sun Nov 22 04:26:49 UTC 2026`.
    pub fn java(&self) -> impl fmt::Display {
        let (at, time) = (self.0, self.time());
        format!(
            "{:.3} {:.3} {:02} {time} UTC {:04}",
            at.weekday(),
            at.month(),
            at.day(),
            at.year()
        )
    }

    /// As Apache prints the time of a build: `11/22/2026 04:26 UTC`.
    pub fn build(&self) -> impl fmt::Display {
        let (at, month) = (self.0, u8::from(self.0.month()));
        format!(
            "{month:02}/{:02}/{:04} {:.5} UTC",
            at.day(),
            at.year(),
            self.time()
        )
    }

    /// As in ISO 8601: `2026-11-22T04:26:49.007Z`.
    pub fn iso(&self) -> impl fmt::Display {
        format!(
            "{}T{}.{:03}Z",
            self.0.date(),
            self.time(),
            self.0.millisecond()
        )
    }

    /// As in HTTP headers: `Sun, 22 Nov 2026 04:26:49 GMT`.
    pub fn http(&self) -> impl fmt::Display {
        let (at, time) = (self.0, self.time());
        format!(
            "{:.3}, {:02} {:.3} {:04} {time} GMT",
            at.weekday(),
            at.day(),
            at.month(),
            at.year()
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
    fn dates_are_formatted_as_java_formats_them() {
        for (millis, java) in [
            (i64::MAX, "Fri Dec 31 23:59:59 UTC 9999"),
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (-1, "Wed Dec 31 23:59:59 UTC 1969"),
            (951_782_400_000, "Tue Feb 29 00:00:00 UTC 2000"),
            (1_795_321_609_000, "Sun Nov 22 04:26:49 UTC 2026"),
            (4_107_542_399_999, "Sun Feb 28 23:59:59 UTC 2100"),
        ] {
            assert_eq!(Date::of(WallTime(millis)).java().to_string(), java);
        }
    }

    #[test]
    fn the_other_forms_show_the_same_moment() {
        let date = Date::of(WallTime(1_795_321_609_007));
        assert_eq!(format!("{}", date.build()), "11/22/2026 04:26 UTC");
        assert_eq!(format!("{}", date.log()), "2026-11-22 04:26:49.007Z");
        assert_eq!(format!("{}", date.http()), "Sun, 22 Nov 2026 04:26:49 GMT");
    }
}
