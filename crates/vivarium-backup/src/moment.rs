//! Parses and formats the zxid or time (a [`Moment`]) at which a point-in-time backup ends.

use replica::{Moment, Reach};
use vivarium_log::Date;
use zk_types::Zxid;

pub(crate) fn parse_zxid(text: &str) -> Result<Zxid, &'static str> {
    let number = match text.strip_prefix("0x").or(text.strip_prefix("0X")) {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number
        .map(Zxid)
        .map_err(|_| "expected a hexadecimal number that begins with 0x, or a decimal one")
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
}
