//! Reads times, durations and sizes as people type them, and as Vivarium prints them.

use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::parse_owned;
use time::parsing::Parsed;
use zk_types::WallTime;

/// Seconds and their fraction are optional.
const CLOCK: &str = "[hour]:[minute][optional [:[second][optional [[first [.] [,]][subsecond]]]]]";
/// `Z`, `UTC`, `GMT`, an offset, both as in `GMT+01:00`, or nothing.
const ZONE: &str = "[optional [ ]][first [Z] [[optional [[first [UTC] [GMT]]]]\
                    [optional [[offset_hour sign:mandatory][optional [[optional [:]][offset_minute]]]]]]]";
const WEEKDAY: &str = "[weekday repr:short case_sensitive:false]";
const MONTH: &str = "[month repr:short case_sensitive:false]";

/// Parses a time as in RFC 3339, as Java prints it, or as in an HTTP header. A time without a zone
/// is in UTC. Names of other zones are ambiguous, and so are refused.
///
/// # Errors
/// What was expected.
pub fn time(text: &str) -> Result<WallTime, &'static str> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let text = words.join(" ").to_uppercase();
    let forms = [
        format!("[year]-[month]-[day][first [T] [ ]]{CLOCK}{ZONE}"),
        format!("{WEEKDAY} {MONTH} [day padding:none] {CLOCK}{ZONE} [year]"),
        format!("{WEEKDAY}, [day padding:none] {MONTH} [year] {CLOCK}{ZONE}"),
    ];
    (forms.iter())
        .find_map(|form| time_in_form(&text, form))
        .ok_or("expected a time such as 2026-11-22T05:26:49+01:00 or '2026-11-22 04:26:49 UTC'")
}

fn time_in_form(text: &str, form: &str) -> Option<WallTime> {
    let form = parse_owned::<2>(form).expect("the form is valid");
    let mut parsed = Parsed::new().with_offset_hour(0)?;
    let [] = parsed.parse_item(text.as_bytes(), &form).ok()? else {
        return None;
    };
    let nanos = OffsetDateTime::try_from(parsed)
        .ok()?
        .unix_timestamp_nanos();
    nanos.div_euclid(1_000_000).try_into().ok().map(WallTime)
}

/// Parses a duration such as `500ms`, `1.5h` or `1m 30s`. A bare number has the unit `bare`.
///
/// # Errors
/// What was expected.
pub fn duration(text: &str, bare: Duration) -> Result<Duration, &'static str> {
    let parsed = match text.trim().parse::<u32>() {
        Ok(count) => bare.checked_mul(count),
        // In lower case, because the library takes `M` for months.
        Err(_) => humantime::parse_duration(&text.to_lowercase()).ok(),
    };
    parsed.ok_or("expected a duration such as 500ms, 30s, 10m, 1h or 2d")
}

/// Parses a size in bytes. `2g` is binary, as in `-Xmx2g`, and so are `2Gi` and `2GiB`; `2GB` is
/// decimal.
///
/// # Errors
/// What was expected.
pub fn size(text: &str) -> Result<u64, &'static str> {
    let text = text.trim().to_lowercase();
    let config = parse_size::Config::new();
    let config = if text.ends_with('b') {
        config.with_decimal()
    } else {
        config.with_binary()
    };
    config
        .parse_size(text)
        .map_err(|_| "expected a size such as 512KiB, 64MiB or 2GB")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Date;

    const AT: i64 = 1_795_321_609_000;

    #[test]
    fn every_printed_time_can_be_pasted_back() {
        let date = Date::of(WallTime(AT));
        for text in [
            date.iso(),
            format!("{}", date.log()),
            server_metrics::java_date(WallTime(AT)),
            // The `Date` header of the admin server.
            "Sun, 22 Nov 2026 04:26:49 GMT".to_owned(),
        ] {
            assert_eq!(time(&text), Ok(WallTime(AT)), "{text}");
        }
    }

    #[test]
    fn a_time_may_be_spelt_in_any_unambiguous_way() {
        for (text, millis) in [
            ("2026-11-22t04:26:49.5z", 500),
            ("2026-11-22T05:56:49.007999+01:30", 7),
            ("2026-11-21 23:26:49 -05:00", 0),
            ("2026-11-22 05:26:49 +0100", 0),
            ("2026-11-22 05:26:49 GMT+01:00", 0),
            ("2026-11-22 04:26:49 UTC", 0),
            ("2026-11-22T05:26:49+01:00", 0),
            ("2026-11-22T03:56:49-00:30", 0),
            ("2026-11-22 05:26:49 +01", 0),
            ("2026-11-22 04:26:49", 0),
            ("Sun, 22 Nov 2026 05:26:49 +0100", 0),
            ("Mon Nov  2 04:26:49 GMT 2026", -20 * 86_400_000),
            ("2026-11-22T04:26Z", -49_000),
            ("2026-11-22 04:26:49.007", 7),
            ("2026-11-22 04:26:49,007", 7),
        ] {
            assert_eq!(time(text), Ok(WallTime(AT + millis)), "{text}");
        }
        for text in [
            "2026-11-22",
            "04:26:49",
            "2026-02-30 04:26:49",
            "2026-11-22 04:26:49.",
            "2026-11-22 04:26:49.007 CET",
            "Sun Nov 22 04:26:49 CST 2026",
            "Sun, 22 Nov 2026 04:26:49 EST",
            "2026-11-22T04:26:49+99:00",
            "2026-11-22T04:26:49+01:60",
            "2026-11-22T04:26:49Zulu",
            "2026-11-22T04:26:49+1é0",
        ] {
            assert!(time(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_duration_has_units_or_keeps_its_old_one() {
        let second = Duration::from_secs(1);
        for (text, millis) in [
            ("7", 7_000),
            ("1500ms", 1_500),
            ("1.5s", 1_500),
            ("1m 30s", 90_000),
            ("2M", 120_000),
            ("1 h", 3_600_000),
        ] {
            assert_eq!(
                duration(text, second),
                Ok(Duration::from_millis(millis)),
                "{text}"
            );
        }
        for text in ["", "s", "-1s", "1x"] {
            assert!(duration(text, second).is_err(), "{text}");
        }
    }
}
