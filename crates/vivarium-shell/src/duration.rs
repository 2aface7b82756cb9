//! Durations on the command line, such as `500ms`, `30s`, `10m` or `1h`.

use std::time::Duration;
use vivarium_log::parse;

/// Parses a duration into milliseconds, which are also the unit of a bare number.
///
/// # Errors
/// If the text is not a duration, or is too long.
pub fn millis(text: &str) -> Result<u32, String> {
    u32::try_from(parse::duration(text, Duration::from_millis(1))?.as_millis())
        .map_err(|_| "the duration is too long".to_owned())
}

/// Parses a duration into seconds, rounded up. They are also the unit of a bare number.
///
/// # Errors
/// If the text is not a duration.
pub fn seconds(text: &str) -> Result<u64, String> {
    let duration = parse::duration(text, Duration::from_secs(1))?;
    Ok(duration
        .as_secs()
        .saturating_add((duration.subsec_nanos() > 0).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_means_the_same_everywhere_and_a_bare_number_keeps_its_meaning() {
        for (text, ms, s) in [
            ("7", 7, 7),
            ("1500ms", 1_500, 2),
            ("30s", 30_000, 30),
            ("2m", 120_000, 120),
            ("1h", 3_600_000, 3_600),
        ] {
            assert_eq!((millis(text), seconds(text)), (Ok(ms), Ok(s)), "{text}");
        }
        for text in ["", "s", "-1s", "2000h"] {
            millis(text).unwrap_err();
        }
    }
}
