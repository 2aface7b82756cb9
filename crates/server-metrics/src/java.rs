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

/// A time as `Sun Nov 22 04:26:49 UTC 2026`.
pub(crate) fn java_date(at: WallTime) -> String {
    let Ok(date) = OffsetDateTime::from_unix_timestamp(at.0.div_euclid(1_000)) else {
        return String::from("<NA>");
    };
    let weekday = format!("{}", date.weekday());
    let month = format!("{}", date.month());
    format!(
        "{} {} {:02} {:02}:{:02}:{:02} UTC {}",
        &weekday[..3],
        &month[..3],
        date.day(),
        date.hour(),
        date.minute(),
        date.second(),
        date.year()
    )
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
        assert_eq!(
            java_date(WallTime(1_795_321_609_000)),
            "Sun Nov 22 04:26:49 UTC 2026"
        );
    }
}
