//! `observerMasterPort`: lets observers replicate from followers.

use super::settings::{ConfigError, Settings};
use super::values::number;

/// The extra port for observers; `None` if they follow the leader directly.
pub(crate) fn observer_port(settings: &Settings) -> Result<Option<u16>, ConfigError> {
    let port = number(settings, "observerMasterPort", i64::from(i32::MIN)..=65_535)?;
    let port = port.filter(|port| *port > 0);
    Ok(port.map(|port| u16::try_from(port).expect("it is from 1 to 65535")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Place;

    #[test]
    fn zero_and_less_are_none_and_text_is_an_error() {
        let read = |value: &str| {
            let mut settings = Settings::default();
            settings.set("observerMasterPort", value, Place::Line(1));
            observer_port(&settings)
        };
        assert_eq!(observer_port(&Settings::default()).unwrap(), None);
        assert_eq!(read("0").unwrap(), None);
        assert_eq!(read("-1").unwrap(), None);
        assert_eq!(read("2889").unwrap(), Some(2889));
        assert!(read("70000").is_err() && read("next").is_err());
    }
}
