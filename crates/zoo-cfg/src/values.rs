//! Helpers that parse setting values.

use super::settings::{ConfigError, Settings};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

/// Reads a small file beside the configuration: `myid`, or a dynamic configuration.
pub type ReadFile<'a> = &'a dyn Fn(&Path) -> io::Result<Vec<u8>>;

pub(super) fn config_error(message: impl Into<String>) -> ConfigError {
    ConfigError::Rule(message.into())
}

/// The range of Java's `int`.
pub(super) const INT: RangeInclusive<i64> = i32::MIN as i64..=i32::MAX as i64;

pub(super) fn number(
    settings: &Settings,
    key: &str,
    range: RangeInclusive<i64>,
) -> Result<Option<i64>, ConfigError> {
    let expected = match (*range.start(), *range.end()) {
        (from, _) if from == *INT.start() => "an integer".to_owned(),
        (from, to) => format!("an integer from {from} to {to}"),
    };
    settings.parsed(key, &expected, |value| {
        value
            .parse::<i64>()
            .ok()
            .filter(|number| range.contains(number))
    })
}

/// A count for which a negative number means 0, as in Apache ZooKeeper.
pub(super) fn non_negative(settings: &Settings, key: &str) -> Result<Option<u32>, ConfigError> {
    let number = number(settings, key, INT)?;
    Ok(number.map(|number| u32::try_from(number.max(0)).expect("it is in range")))
}

pub(super) fn strict_boolean(settings: &Settings, key: &str) -> Result<Option<bool>, ConfigError> {
    settings.parsed(key, "true or false", |value| {
        match value.to_lowercase().as_str() {
            "true" => Some(true),
            "false" => Some(false),
            _ => None,
        }
    })
}

pub(super) fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).expect("it is not negative"))
}
