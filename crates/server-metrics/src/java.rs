//! Numbers and dates as Java prints them.

use alloc::format;
use alloc::string::String;
use time::OffsetDateTime;
use zk_types::WallTime;

/// `number` divided by ten to the power of `decimals`, printed as Java prints a double.
pub fn decimal(number: u64, decimals: u32) -> String {
    let whole = 10_u64.pow(decimals);
    let width = usize::try_from(decimals).expect("the width fits in usize");
    let mut text = format!("{}.{:0width$}", number / whole, number % whole);
    while text.ends_with('0') && !text.ends_with(".0") {
        text.pop();
    }
    text
}

/// A time as Java prints a `Date`: `Sun Nov 22 04:26:49 UTC 2026`. It is `<NA>` outside the years
/// -9999 to 9999.
pub fn java_date(at: WallTime) -> String {
    let Ok(date) = OffsetDateTime::from_unix_timestamp(at.0.div_euclid(1_000)) else {
        return String::from("<NA>");
    };
    let (weekday, month, day, year) = (date.weekday(), date.month(), date.day(), date.year());
    let (hour, minute, second) = date.time().as_hms();
    format!("{weekday:.3} {month:.3} {day:02} {hour:02}:{minute:02}:{second:02} UTC {year}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_those_of_java() {
        assert_eq!(decimal(0, 4), "0.0");
        assert_eq!(decimal(50, 6), "0.00005");
        assert_eq!(decimal(19_895, 4), "1.9895");
        assert_eq!(decimal(25_000, 4), "2.5");
        assert_eq!(decimal(600_000, 6), "0.6");
    }

    #[test]
    fn dates_are_those_of_java() {
        for (millis, java) in [
            (i64::MAX, "<NA>"),
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (-1, "Wed Dec 31 23:59:59 UTC 1969"),
            (951_782_400_000, "Tue Feb 29 00:00:00 UTC 2000"),
            (1_795_321_609_000, "Sun Nov 22 04:26:49 UTC 2026"),
            (4_107_542_399_999, "Sun Feb 28 23:59:59 UTC 2100"),
        ] {
            assert_eq!(java_date(WallTime(millis)), java);
        }
    }
}
