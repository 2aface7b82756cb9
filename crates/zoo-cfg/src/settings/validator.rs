//! Reads each value as Apache ZooKeeper does, and warns where the effect may surprise.

use super::{ConfigError, Place, Warning, redacted};
use crate::keys::{Class, Key, Origin, Reads, find_key, supported_key};
use crate::spelling::{is_restricting_switch, means_off, unknown_tls_key};
use crate::text::{hint, syntax_hint, visible};
use std::time::Duration;
use vivarium_log::parse;

/// Reads values and gathers the warnings. Keys with the same reason share a line.
#[derive(Default)]
pub(super) struct Validator {
    warnings: Vec<Warning>,
    /// Keys without an effect, by reason.
    without_effect: Vec<(Reason, Vec<(String, Place)>)>,
}

/// Why a key has no effect.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Reason {
    /// Whether the operator should act on the warning.
    matters: bool,
    why: &'static str,
}

impl Validator {
    /// Returns the normalised value, or `None` if the default applies. An error prevents the server
    /// from starting.
    pub(super) fn check(
        &mut self,
        key: &str,
        value: String,
        place: Place,
    ) -> Result<Option<String>, ConfigError> {
        let group = find_key(key).expect("only known keys are set");
        let lower = value.to_lowercase();
        let is_one_of = |names: &[&str]| names.contains(&lower.as_str());
        let refused = |why| ConfigError::Refused {
            place,
            key: key.to_owned(),
            value: redacted(key, &value),
            why,
        };
        // Java reads every other value as false, which would switch the protection off.
        if is_restricting_switch(key) && lower != "true" && !means_off(&value) {
            return Err(ConfigError::BadValue {
                place,
                key: key.to_owned(),
                value: redacted(key, &value),
                expected: format!("true or false{}", hint(&value)),
            });
        }
        if !matches!(group.class, Class::Refused(_))
            && let Some(why) = unknown_tls_key(key)
        {
            let text = format!("{place}: {} has no effect: {why}", visible(key));
            self.warnings.push(Warning::actionable(text));
            return Ok(Some(value));
        }
        match group.class {
            Class::Works => {
                let entry = supported_key(key).expect("a key that works has an entry");
                return Ok(self.read(entry, key, value, place));
            }
            Class::Ignored => {}
            Class::NoEffect(why) => self.record_no_effect(key, place, false, why),
            Class::Missing { off, .. } | Class::OneOf { off, .. } if is_one_of(off) => {}
            Class::Missing { instead, .. } => self.record_no_effect(key, place, true, instead),
            Class::OneOf { instead, known, .. } if is_one_of(known) => {
                self.record_no_effect(key, place, true, instead);
            }
            Class::Refused(_) if value.is_empty() => {}
            Class::OneOf { .. } => return Err(refused("this server has no such provider")),
            Class::Refused(why) => return Err(refused(why)),
        }
        Ok(Some(value))
    }

    /// Normalises the value of a supported key, reading it as Java does.
    fn read(&mut self, entry: &Key, key: &str, value: String, place: Place) -> Option<String> {
        if entry.origin == Origin::BareProperty && place != Place::Define {
            self.warnings.push(Warning::note(format!(
                "{place}: {key} takes effect here; Apache ZooKeeper ignores it in the config file"
            )));
        }
        let key_provider = "org.apache.zookeeper.server.auth.KeyAuthenticationProvider";
        if key.starts_with("authProvider.") && value == key_provider {
            self.record_no_effect(key, place, true, "the `key` scheme is not supported");
        }
        let hint = syntax_hint(&value);
        let number = match entry.reads {
            Reads::Strictly => return Some(value),
            Reads::Text => {
                if let Some(hint) = hint {
                    let redacted = redacted(key, &value);
                    let text = format!("{place}: {key} is read literally as `{redacted}`: {hint}");
                    self.warnings.push(Warning::actionable(text));
                }
                return Some(value);
            }
            Reads::True | Reads::Yes => return Some(self.read_switch(entry, key, &value, place)),
            Reads::Integer => decode(&value).filter(|number| i32::try_from(*number).is_ok()),
            Reads::Long => decode(&value),
            Reads::Seconds => decode(&value).or_else(|| {
                let duration = parse::duration(&value, Duration::from_secs(1)).ok()?;
                i64::try_from(duration.as_millis().div_ceil(1_000)).ok()
            }),
            Reads::Kibibytes => decode(&value)
                .or_else(|| i64::try_from(parse::size(&value).ok()?.div_ceil(1_024)).ok()),
        };
        if number.is_none() {
            let fault = decode(&value).map_or("not an integer", |_| "out of range");
            self.warnings.push(Warning::actionable(format!(
                "{place}: {key}={} is {fault}; using the default, as Apache ZooKeeper does: {}{}",
                redacted(key, &value),
                entry.default,
                hint.map_or_default(|hint| format!(" ({hint})"))
            )));
        }
        number.map(|number| number.to_string())
    }

    fn read_switch(&mut self, entry: &Key, key: &str, value: &str, place: Place) -> String {
        let (on, off, is_on) = if entry.reads == Reads::Yes {
            ("yes", "no", value == "yes")
        } else {
            ("true", "false", value.eq_ignore_ascii_case("true"))
        };
        let effective = if is_on { on } else { off };
        let is_canonical = is_on || value.eq_ignore_ascii_case(off);
        let is_default = means_off(value) && entry.default == off;
        if !is_canonical && !is_default {
            self.warnings.push(Warning::actionable(format!(
                "{place}: {key}={} is treated as `{off}`, as in Apache ZooKeeper; write `{on}` or `{off}`",
                redacted(key, value)
            )));
        }
        effective.to_owned()
    }

    fn record_no_effect(&mut self, key: &str, place: Place, matters: bool, why: &'static str) {
        let reason = Reason { matters, why };
        let known = self.without_effect.iter_mut();
        let entry = (key.to_owned(), place);
        match known.into_iter().find(|(known, _)| *known == reason) {
            Some((_, keys)) => keys.push(entry),
            None => self.without_effect.push((reason, vec![entry])),
        }
    }

    /// The warnings, with those that need action first.
    pub(super) fn into_warnings(self) -> Vec<Warning> {
        let mut warnings = self.warnings;
        for (Reason { matters, why }, keys) in self.without_effect {
            let text = match keys.as_slice() {
                [(key, place)] => format!("{place}: {key} has no effect: {why}"),
                keys => {
                    let names: Vec<&str> = keys.iter().map(|(key, _)| key.as_str()).collect();
                    format!("{} have no effect: {why}", names.join(", "))
                }
            };
            warnings.push(Warning { matters, text });
        }
        warnings.sort_by_key(|warning| !warning.matters);
        warnings
    }
}

/// A number as `Integer.decode` of Java reads it: decimal, or with a prefix for another base.
fn decode(value: &str) -> Option<i64> {
    let (sign, digits) = match value.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", value.trim_prefix('+')),
    };
    let hexadecimal = ["0x", "0X", "#"]
        .iter()
        .find_map(|prefix| digits.strip_prefix(prefix));
    let (digits, radix) = match (hexadecimal, digits.strip_prefix('0')) {
        (Some(digits), _) => (digits, 16),
        (None, Some(digits)) if !digits.is_empty() => (digits, 8),
        (None, _) => (digits, 10),
    };
    if digits.starts_with(['+', '-']) {
        return None;
    }
    i64::from_str_radix(&format!("{sign}{digits}"), radix).ok()
}

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn numbers_are_those_of_java() {
        for (text, number) in [
            ("10", Some(10)),
            ("+10", Some(10)),
            ("-0x10", Some(-16)),
            ("#ff", Some(255)),
            ("010", Some(8)),
            ("0", Some(0)),
            ("08", None),
            ("--1", None),
            ("0x-1", None),
            ("1_000", None),
            ("10k", None),
            ("", None),
            ("-9223372036854775808", Some(i64::MIN)),
            ("9223372036854775808", None),
        ] {
            assert_eq!(decode(text), number, "{text}");
        }
    }
}
