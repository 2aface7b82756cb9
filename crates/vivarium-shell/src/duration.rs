//! Durations on the command line, such as `500ms`, `30s`, `10m` or `1h`.

/// Parses a duration into milliseconds, which are also the unit of a bare number.
///
/// # Errors
/// If the text is not a duration, or is too long.
pub fn millis(text: &str) -> Result<u32, String> {
    u32::try_from(parse(text, 1)?).map_err(|_| "the duration is too long".to_owned())
}

/// Parses a duration into seconds, rounded up. They are also the unit of a bare number.
///
/// # Errors
/// If the text is not a duration.
pub fn seconds(text: &str) -> Result<u64, String> {
    Ok(parse(text, 1_000)?.div_ceil(1_000))
}

fn parse(text: &str, bare_unit_ms: u64) -> Result<u64, String> {
    let invalid = || "expected a whole number and a unit: ms, s, m or h".to_owned();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit_ms = match unit {
        "" => bare_unit_ms,
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(invalid()),
    };
    let number: u64 = number.parse().map_err(|_| invalid())?;
    Ok(number.saturating_mul(unit_ms))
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
        for text in ["", "s", "-1s", "1.5s", "1d", "1m30s", "2000h"] {
            millis(text).unwrap_err();
        }
    }
}
