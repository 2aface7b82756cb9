//! Parses and formats the zxid or time (a [`Moment`]) at which a point-in-time backup ends.

use replica::{Moment, Reach};
use time::{Month, UtcDateTime};
use vivarium_log::Date;
use zk_types::{WallTime, Zxid};

pub(crate) fn parse_zxid(text: &str) -> Result<Zxid, &'static str> {
    let number = match text.strip_prefix("0x").or(text.strip_prefix("0X")) {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number
        .map(Zxid)
        .map_err(|_| "expected a hexadecimal number that begins with 0x, or a decimal one")
}

/// Accepts RFC 3339, and the times of the log and the audit log, which are in UTC.
pub(crate) fn parse_time(text: &str) -> Result<WallTime, &'static str> {
    wall_time(text).ok_or(
        "expected a time such as 2026-11-22T05:26:49+01:00, or '2026-11-22 04:26:49.007' in UTC",
    )
}

fn wall_time(text: &str) -> Option<WallTime> {
    let (date, rest) = text.split_once(['T', 't', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-']).unwrap_or(rest.len()));
    let clock = clock.trim_end();
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, "0"));
    let (year, date) = date.split_once('-')?;
    let [month, day] = numbers(date, '-')?;
    let [hour, minute, second] = numbers(clock, ':')?;
    let date =
        time::Date::from_calendar_date(year.parse().ok()?, Month::try_from(month).ok()?, day);
    let at = UtcDateTime::new(date.ok()?, time::Time::from_hms(hour, minute, second).ok()?);
    let offset_minutes = match zone.split_at_checked(1) {
        None | Some(("Z" | "z", "")) => 0,
        Some((sign @ ("+" | "-"), offset)) => {
            let [hours, minutes] = numbers(offset, ':').filter(|[h, m]| *h < 24 && *m < 60)?;
            (i64::from(hours) * 60 + i64::from(minutes)) * if sign == "-" { -1 } else { 1 }
        }
        Some(_) => return None,
    };
    if fraction.is_empty() || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    // Pad or truncate the fraction to three digits.
    let millis: i64 = format!("{fraction:0<3.3}").parse().ok()?;
    Some(WallTime(
        (at.unix_timestamp() - offset_minutes * 60) * 1_000 + millis,
    ))
}

fn numbers<const N: usize>(text: &str, separator: char) -> Option<[u8; N]> {
    let numbers: Option<Vec<u8>> = text
        .split(separator)
        .map(|part| part.parse().ok())
        .collect();
    numbers?.try_into().ok()
}

pub(crate) fn describe(moment: Moment) -> String {
    match moment {
        Moment::Zxid(zxid) => format!("zxid {zxid}"),
        Moment::Time(time) => format!("the time {}", Date::of(time).iso()),
        Moment::Latest | _ => "the latest state".to_owned(),
    }
}

/// Describes the history in a data directory. Each [`Reach`] is a range of zxids without gaps.
pub(crate) fn available(reaches: &[Reach]) -> String {
    let range = |reach: &Reach| {
        let times = reach.times.map(|(first, last)| {
            format!(" ({} to {})", Date::of(first).iso(), Date::of(last).iso())
        });
        let (first, last) = reach.zxids;
        format!("zxids {first} to {last}{}", times.unwrap_or_default())
    };
    if reaches.is_empty() {
        return "the directory has no readable transactions; use another server's".to_owned();
    }
    let ranges: Vec<String> = reaches.iter().map(range).collect();
    format!(
        "the available range is {}; choose a moment within it, or use another server's directory",
        ranges.join(" and ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zxid_is_hexadecimal_only_with_its_prefix() {
        for text in ["0x10000001a", "0X10000001A", "4294967322"] {
            assert_eq!(parse_zxid(text), Ok(Zxid(0x1_0000_001a)), "{text}");
        }
        for text in ["", "0x", "10000001a", "-1", "0x10000000000000000"] {
            assert!(parse_zxid(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_without_an_offset_is_in_utc() {
        for (text, millis) in [
            ("2026-11-22T04:26:49Z", 0),
            ("2026-11-22t04:26:49.5z", 500),
            ("2026-11-22T05:56:49.007999+01:30", 7),
            ("2026-11-21 23:26:49 -05:00", 0),
            ("2026-11-22 04:26:49.007", 7),
            ("2026-11-22 04:26:49,007", 7),
        ] {
            assert_eq!(
                parse_time(text),
                Ok(WallTime(1_795_321_609_000 + millis)),
                "{text}"
            );
        }
        for text in [
            "2026-11-22",
            "04:26:49",
            "2026-02-30 04:26:49",
            "2026-11-22 24:00:00",
            "2026-11-22 04:26:49.",
            "2026-11-22 04:26:49.007 CET",
            "2026-11-22T04:26:49Zulu",
            "2026-11-22T04:26:49+25:00",
        ] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }
}
