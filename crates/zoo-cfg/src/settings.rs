//! The value of each key. The file overrides `-D` flags, and a later line overrides an earlier one.

mod validator;

use crate::keys::{Origin, find_key};
use crate::properties::Property;
use crate::spelling::{is_used, misspelling, restricts};
use crate::text::{syntax_hint, visible};
use std::collections::BTreeMap;
use std::fmt;
use text_file::trim;
use validator::Validator;
use vivarium_log::Level;

/// One `-Dname=value`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Define {
    /// The name of the property.
    pub name: String,
    /// The value, which may be empty.
    pub value: String,
}

/// The place where a value is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of the file, counted from 1.
    Line(usize),
    /// A `-D` argument.
    Define,
}

/// A log message about the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// Whether the operator should change something.
    pub matters: bool,
    /// The message.
    pub text: String,
}

impl Warning {
    /// A warning about something that the operator should change.
    pub(crate) fn actionable(text: impl Into<String>) -> Warning {
        Warning {
            matters: true,
            text: text.into(),
        }
    }

    /// An informational message.
    pub(crate) fn note(text: impl Into<String>) -> Warning {
        Warning {
            matters: false,
            text: text.into(),
        }
    }

    /// The level of the line.
    pub fn level(&self) -> Level {
        if self.matters {
            Level::Warn
        } else {
            Level::Info
        }
    }
}

/// Why the server refuses to start with these settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A misspelt key.
    #[error("{place}: unknown key `{key}`{}", suggestion(*nearest))]
    UnknownKey {
        /// The place of the key.
        place: Place,
        /// The key.
        key: String,
        /// The known key with the most similar name.
        nearest: Option<&'static str>,
    },
    /// A key that asks for something that the server cannot do.
    #[error("{place}: `{key}={value}` is not supported: {why}; remove the setting")]
    Refused {
        /// The place of the key.
        place: Place,
        /// The key.
        key: String,
        /// Its value.
        value: String,
        /// The reason.
        why: &'static str,
    },
    /// An unreadable value.
    #[error("{place}: `{key}={value}` must be {expected}")]
    BadValue {
        /// The place of the key.
        place: Place,
        /// The key.
        key: String,
        /// Its value.
        value: String,
        /// The form of a readable value.
        expected: String,
    },
    /// Missing or contradictory settings.
    #[error("{0}")]
    Rule(String),
}

/// The values of the keys.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    values: BTreeMap<String, (String, Place)>,
}

impl Settings {
    /// Puts together the lines of `zoo.cfg` and the `-D` arguments.
    ///
    /// # Errors
    /// For a security setting that is misspelt, misplaced or not supported.
    pub fn resolve(
        properties: &[Property],
        defines: &[Define],
    ) -> Result<(Settings, Vec<Warning>), ConfigError> {
        let mut settings = Settings::default();
        let mut ignored = Vec::new();
        for Define { name, value } in defines {
            match key_of(name) {
                Ok(key) => settings.set(key, value, Place::Define),
                Err(why) => ignored.extend(why.map(|why| (why, value.as_str()))),
            }
        }
        for property in properties {
            let (key, value) = (trim(&property.key), trim(&property.value));
            let place = Place::Line(property.line);
            match ignored_line(key, place) {
                None => settings.set(key, value, place),
                Some(why) => ignored.push((why, value)),
            }
        }
        let warnings = ignored
            .into_iter()
            .map(|(why, value)| why.warning(value, &settings));
        let mut warnings = warnings.collect::<Result<Vec<_>, _>>()?;
        let mut validator = Validator::default();
        settings.values = std::mem::take(&mut settings.values)
            .into_iter()
            .filter_map(
                |(key, (value, place))| match validator.check(&key, value, place) {
                    Ok(value) => value.map(|value| Ok((key, (value, place)))),
                    Err(error) => Some(Err(error)),
                },
            )
            .collect::<Result<_, _>>()?;
        warnings.extend(validator.into_warnings());
        warnings.extend(settings.missing_key_store_warning());
        Ok((settings, warnings))
    }

    /// Warns about `sslQuorum` without a key store. An ensemble member later refuses to start; a
    /// standalone one runs.
    fn missing_key_store_warning(&self) -> Option<Warning> {
        let (value, place) = self.get("sslQuorum")?;
        let is_missing = self.get("ssl.quorum.keyStore.location").is_none();
        (value.eq_ignore_ascii_case("true") && is_missing).then(|| {
            Warning::actionable(format!(
                "{place}: sslQuorum has no effect: quorum TLS needs a certificate; set ssl.quorum.keyStore.location"
            ))
        })
    }

    pub(crate) fn set(&mut self, key: &str, value: &str, place: Place) {
        self.values
            .insert(key.to_owned(), (value.to_owned(), place));
    }

    pub(crate) fn value(&self, key: &str) -> Option<&str> {
        self.get(key).map(|(text, _place)| text)
    }

    /// The value of a key, and where it was set.
    pub fn get(&self, key: &str) -> Option<(&str, Place)> {
        self.values
            .get(key)
            .map(|(value, place)| (value.as_str(), *place))
    }

    /// Parses the value of a key with `parse`; `expected` describes a valid value.
    ///
    /// # Errors
    /// When `parse` returns `None`.
    pub fn parsed<T>(
        &self,
        key: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ConfigError> {
        let Some((value, place)) = self.get(key) else {
            return Ok(None);
        };
        match parse(value) {
            Some(parsed) => Ok(Some(parsed)),
            None => {
                let hint = syntax_hint(value).map(|hint| format!("; {hint}"));
                Err(ConfigError::BadValue {
                    place,
                    key: key.to_owned(),
                    value: redacted(key, value),
                    expected: format!("{expected}{}", hint.unwrap_or_default()),
                })
            }
        }
    }

    /// The value of a key of [`Reads::Integer`](crate::Reads::Integer) or `Long`.
    pub(super) fn number(&self, key: &str) -> Option<i64> {
        self.value(key)?.parse().ok()
    }

    /// As [`Settings::number`], clamped to `0..=i32::MAX`.
    pub(crate) fn count(&self, key: &str) -> Option<u32> {
        let number = self.number(key)?.clamp(0, i64::from(i32::MAX));
        Some(u32::try_from(number).expect("it is in range"))
    }

    /// The value of a key of [`Reads::True`](crate::Reads::True) or `Yes`.
    pub(super) fn is_on(&self, key: &str) -> Option<bool> {
        Some(matches!(self.value(key)?, "true" | "yes"))
    }

    /// The settings that Java has as system properties, without secrets.
    pub(crate) fn system_properties(&self) -> BTreeMap<String, String> {
        let properties = self.values.iter().filter_map(|(key, (value, _))| {
            let name = match find_key(key)?.origin {
                Origin::Property => format!("zookeeper.{key}"),
                Origin::BareProperty => key.clone(),
                Origin::File => return None,
            };
            Some((name, redacted(key, value)))
        });
        properties.collect()
    }

    /// The keys with a prefix, in order; the prefix is cut off.
    pub fn with_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str, Place)> {
        self.values.iter().filter_map(move |(key, (value, place))| {
            Some((key.strip_prefix(prefix)?, value.as_str(), *place))
        })
    }
}

/// The text of a value for logs and answers. Secrets are left out, and so is the value of a key
/// that the server does not use, because it may be anything.
pub(crate) fn redacted(key: &str, value: &str) -> String {
    let lower = key.to_lowercase();
    let is_secret = ["pass", "superdigest"]
        .iter()
        .any(|part| lower.contains(part));
    if is_secret || !is_used(key) {
        "…".to_owned()
    } else {
        visible(value)
    }
}

/// A setting that the server does not read as it is written.
struct Ignored {
    /// The setting and where it is, such as `line 3: tickTiem`.
    subject: String,
    why: IgnoreReason,
}

enum IgnoreReason {
    /// There is no such key.
    Unknown { key: String },
    /// The key exists, but is not read from there.
    Misplaced { key: String, remedy: String },
    /// A system property of the JVM or of a Java library.
    JavaOnly,
}

impl Ignored {
    /// The warning about the setting, or an error if ignoring it would weaken security.
    fn warning(self, value: &str, settings: &Settings) -> Result<Warning, ConfigError> {
        let (meant, is_security, text) = match self.why {
            IgnoreReason::Unknown { key } => match misspelling(&key) {
                Some(found) => {
                    let text = format!("unknown key; did you mean `{}`?", found.meant);
                    (found.meant, found.is_security, text)
                }
                None => (key, false, "unknown key".to_owned()),
            },
            IgnoreReason::Misplaced { key, remedy } => {
                let is_security = restricts(&key, value);
                (key, is_security, remedy)
            }
            IgnoreReason::JavaOnly => {
                let text = format!("{} has no effect: it applies only to Java", self.subject);
                return Ok(Warning::note(text));
            }
        };
        let is_also_set = settings.get(&meant).is_some_and(|(set, _)| set == value);
        if is_security && !is_also_set {
            return Err(ConfigError::Rule(format!(
                "{} looks like a security setting, but would have no effect: {text}",
                self.subject
            )));
        }
        Ok(Warning::actionable(format!(
            "{} has no effect: {text}",
            self.subject
        )))
    }
}

/// Why a line of the file is not read; `None` if it is.
fn ignored_line(key: &str, place: Place) -> Option<Ignored> {
    let why = match key.strip_prefix("zookeeper.") {
        Some(bare) if is_known(bare) => IgnoreReason::Misplaced {
            key: bare.to_owned(),
            remedy: format!("keys in this file have no `zookeeper.` prefix; write {bare}"),
        },
        _ if is_known(key) => return None,
        bare => IgnoreReason::Unknown {
            key: bare.unwrap_or(key).to_owned(),
        },
    };
    let subject = format!("{place}: {}", visible(key));
    Some(Ignored { subject, why })
}

/// The key that a `-D` flag sets, or why the flag is ignored. `Err(None)` silently ignores Apache's
/// logging flags.
fn key_of(name: &str) -> Result<&str, Option<Ignored>> {
    let bare = name.strip_prefix("zookeeper.");
    let key = bare.unwrap_or(name);
    let origin = find_key(key).filter(|_| is_known(key));
    let misplaced = |remedy| IgnoreReason::Misplaced {
        key: key.to_owned(),
        remedy,
    };
    let why = match (bare, origin.map(|group| group.origin)) {
        (Some(_), Some(Origin::Property)) | (None, Some(Origin::BareProperty)) => return Ok(key),
        (Some(_), None) if LOGGING.contains(&key) => return Err(None),
        (_, Some(Origin::File)) => misplaced(format!("set {key} in the config file instead")),
        (Some(_), Some(Origin::BareProperty)) => misplaced(format!("write -D{key}")),
        (None, Some(Origin::Property)) => misplaced(format!("write -Dzookeeper.{key}")),
        (None, None) if !key.starts_with("java.security.auth.") => IgnoreReason::JavaOnly,
        (_, None) => IgnoreReason::Unknown {
            key: key.to_owned(),
        },
    };
    let subject = format!("-D{}", visible(name));
    Err(Some(Ignored { subject, why }))
}

/// Whether the key is in the table, and not just a misspelling that one of its patterns happens to
/// cover.
fn is_known(key: &str) -> bool {
    find_key(key).is_some() && misspelling(key).is_none()
}

fn suggestion(nearest: Option<&'static str>) -> String {
    nearest.map_or_default(|nearest| format!("; did you mean `{nearest}`?"))
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Line(line) => write!(f, "line {line}"),
            Place::Define => f.write_str("-D"),
        }
    }
}

/// Properties of Apache's start scripts, about where its logs go.
const LOGGING: [&str; 6] = [
    "log.dir",
    "log.file",
    "root.logger",
    "console.threshold",
    "log.threshold",
    "log.maxfilesize",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::{self, Class};
    use crate::properties::parse_properties;

    fn resolve(
        file: &str,
        defines: &[(&str, &str)],
    ) -> Result<(Settings, Vec<Warning>), ConfigError> {
        let defines: Vec<Define> = defines
            .iter()
            .map(|(name, value)| Define {
                name: (*name).to_owned(),
                value: (*value).to_owned(),
            })
            .collect();
        Settings::resolve(&parse_properties(file.as_bytes()).unwrap(), &defines)
    }

    #[test]
    fn the_file_overrides_defines_and_later_lines_override_earlier_ones() {
        let file = "snapCount=1\nsnapCount= 2 \n";
        let (settings, _) = resolve(file, &[("zookeeper.snapCount", "3")]).unwrap();
        assert_eq!(settings.get("snapCount"), Some(("2", Place::Line(2))));
        let (settings, _) = resolve("", &[("zookeeper.snapCount", "3")]).unwrap();
        assert_eq!(settings.get("snapCount"), Some(("3", Place::Define)));
    }

    #[test]
    fn a_misspelt_key_is_a_warning_with_a_suggestion() {
        let (settings, warnings) = resolve("dataDir=/x\n\ntickTiem=2000", &[]).unwrap();
        assert_eq!(settings.get("tickTime"), None);
        let text = "line 3: tickTiem has no effect: unknown key; did you mean `tickTime`?";
        assert_eq!(warnings, [Warning::actionable(text)]);
    }

    #[test]
    fn a_security_setting_that_would_be_ignored_stops_the_start() {
        for (line, remedy) in [
            ("sslQuorom=true", "did you mean `sslQuorum`?"),
            (
                "ssl.clientAuth=none\nssl.clientAuht=need",
                "`ssl.clientAuth`?",
            ),
            (
                "zookeeper.enforce.auth.enabled=true",
                "write enforce.auth.enabled",
            ),
            ("sessionRequireClientSASLAuth=yes", "must be true or false"),
            ("ssl.quorum.hostnameVerification=true # yes", "own line"),
        ] {
            let error = resolve(line, &[]).unwrap_err().to_string();
            assert!(
                error.starts_with("line ") && error.contains(remedy),
                "{error}"
            );
        }
        for (name, remedy) in [
            ("zookeeper.enforce.auth.enable", "`enforce.auth.enabled`?"),
            ("zookeeper.sslQuorum", "set sslQuorum in the config file"),
            ("sessionRequireClientSASLAuth", "write -Dzookeeper.session"),
            ("java.security.auth.login.conf", "login.config`?"),
        ] {
            let error = resolve("", &[(name, "true")]).unwrap_err().to_string();
            assert!(error.starts_with("-D") && error.contains(remedy), "{error}");
        }
    }

    #[test]
    fn an_ignored_security_setting_that_changes_nothing_is_a_warning() {
        for file in [
            "zookeeper.sslQuorum=false",
            "audit.enable=true\nzookeeper.audit.enable=true",
            "ssl.clientAuth=want\nssl.clientauth=want",
        ] {
            assert_eq!(resolve(file, &[]).unwrap().1.len(), 1, "{file}");
        }
    }

    #[test]
    fn a_key_that_apache_ignores_is_ignored_with_a_warning() {
        for (line, text) in [
            ("zookeeper.skipACL=yes", "write skipACL"),
            ("heapSize=1", "unknown key"),
            ("authProvider=a.B", "unknown key"),
        ] {
            let (settings, warnings) = resolve(line, &[]).unwrap();
            assert!(settings.values.is_empty());
            assert!(
                warnings[0].matters && warnings[0].text.contains(text),
                "{warnings:?}"
            );
        }
    }

    #[test]
    fn server_principal_is_not_a_member_line() {
        let (_, warnings) = resolve("", &[("zookeeper.server.principal", "zk/h")]).unwrap();
        assert!(!warnings[0].matters, "{warnings:?}");
    }

    #[test]
    fn keys_that_share_a_reason_share_a_line() {
        let file = "metricsProvider.b=1\nmetricsProvider.a=1\nnio.numWorkerThreads=4\njmx.a=b";
        let (_, warnings) = resolve(file, &[]).unwrap();
        let lines: Vec<_> = warnings.iter().map(|line| line.text.as_str()).collect();
        for keys in [
            "metricsProvider.a, metricsProvider.b",
            "jmx.a, nio.numWorkerThreads",
        ] {
            let beginning = format!("{keys} have no effect: ");
            assert!(
                lines.iter().any(|line| line.starts_with(&beginning)),
                "{lines:?}"
            );
        }
        assert_eq!(lines.len(), 2);
    }

    #[test]
    fn every_known_key_that_has_no_effect_gets_exactly_one_line() {
        for group in keys::KEYS {
            for name in group.names {
                let key = name.replace('*', "example");
                let file = format!("{key}=something\n{key}=true");
                let lines = resolve(&file, &[]).map(|(_, warnings)| warnings.len());
                match group.class {
                    Class::Works | Class::Ignored => {}
                    Class::NoEffect(_) | Class::Missing { .. } => {
                        assert_eq!(lines, Ok(1), "{key}");
                    }
                    Class::OneOf { .. } | Class::Refused(_) => assert!(lines.is_err(), "{key}"),
                }
            }
        }
    }

    #[test]
    fn a_warning_says_whether_it_matters() {
        let matters = |file| resolve(file, &[]).unwrap().1[0].matters;
        assert!(!matters("nio.numWorkerThreads=4"));
        assert!(matters("requireClientAuthScheme=sasl"));
        assert_eq!(resolve("requireClientAuthScheme=false", &[]).unwrap().1, []);
    }

    #[test]
    fn a_file_only_key_as_a_define_is_ignored_with_a_warning() {
        let (settings, warnings) = resolve("", &[("zookeeper.tickTime", "5")]).unwrap();
        assert_eq!(settings.get("tickTime"), None);
        assert_eq!(warnings.len(), 1);
    }

    #[test]
    fn a_bare_property_in_the_file_works_and_is_logged() {
        let (settings, warnings) = resolve("jute.maxbuffer=2000000", &[]).unwrap();
        assert!(settings.get("jute.maxbuffer").is_some());
        assert!(warnings[0].text.contains("takes effect here"));
    }

    #[test]
    fn only_values_that_the_server_uses_are_shown() {
        let unused = keys::KEYS
            .iter()
            .filter(|group| group.class != Class::Works);
        let unused = unused.flat_map(|group| group.names).copied();
        let others = [
            "user_super",
            "SERVER_JVMFLAGS",
            "ssl.keyStore.pwd",
            "ssl.quorum.pin.1",
        ];
        for name in unused.chain(others) {
            let key = name.replace('*', "example");
            assert_eq!(redacted(&key, "Zx9"), "…", "{key}");
            let property = format!("zookeeper.{key}");
            let shown = match resolve(&format!("{key}=Zx9"), &[(&property, "Zx9")]) {
                Ok((settings, warnings)) => {
                    format!("{:?} {warnings:?}", settings.system_properties())
                }
                Err(error) => error.to_string(),
            };
            assert!(!shown.contains("Zx9"), "{shown}");
        }
        for key in ["tickTime", "server.1", "ssl.quorum.keyStore.location"] {
            assert_eq!(redacted(key, "Zx9"), "Zx9", "{key}");
        }
        assert_eq!(redacted("ssl.keyStore.password", "Zx9"), "…");
    }
}
