//! `vivarium.failoverTimeout`: how soon a silent leader is replaced.

use super::settings::{ConfigError, Settings};
use std::time::Duration;

const KEY: &str = "vivarium.failoverTimeout";
const DEFAULT_MS: u32 = 1_000;
/// A smaller value was probably meant as seconds or ticks, and would cause constant elections.
const MIN_MS: u32 = 100;

/// Returns `None` if the timeout is disabled.
pub(crate) fn failover_timeout(settings: &Settings) -> Result<Option<Duration>, ConfigError> {
    let expected = "a time of at least 100 milliseconds, or 0 to rely on syncLimit";
    let parse = |text: &str| text.parse().ok().filter(|ms| *ms == 0 || *ms >= MIN_MS);
    let ms = settings.parsed(KEY, expected, parse)?.unwrap_or(DEFAULT_MS);
    Ok((ms > 0).then(|| Duration::from_millis(ms.into())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Place;

    #[test]
    fn the_default_is_a_second_zero_is_off_and_tiny_values_are_rejected() {
        let read = |value: &str| {
            let mut settings = Settings::default();
            settings.set(KEY, value, Place::Line(1));
            failover_timeout(&settings)
        };
        let default = failover_timeout(&Settings::default());
        assert_eq!(default.unwrap(), Some(Duration::from_secs(1)));
        assert_eq!(read("100").unwrap(), Some(Duration::from_millis(100)));
        assert_eq!(read("0").unwrap(), None);
        for wrong in ["99", "-1", "2s"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
