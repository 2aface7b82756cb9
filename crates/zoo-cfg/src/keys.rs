//! The table of Apache ZooKeeper's config keys: where each may be set ([`Origin`]), how its value
//! is parsed ([`Reads`]), and whether this server supports it ([`Class`]).
//!
//! Source: `operations.md` §2, §8, §9.1 and §10.3.

mod ports;
mod security;
mod table;
mod topic;
mod works;

use std::slice;
pub use topic::Topic;
pub use works::TOPICS;

/// A key that has an effect.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Key {
    /// The name in `zoo.cfg`; `*` at its end stands for any text.
    pub name: &'static str,
    /// Where else the key may be set.
    pub origin: Origin,
    /// How Apache ZooKeeper reads the value.
    pub reads: Reads,
    /// The default; empty for a key that must be set.
    pub default: &'static str,
    /// The effect, for `docs/configuration.md`.
    pub effect: &'static str,
}

/// How Apache ZooKeeper reads a value, and what an unreadable value means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reads {
    /// The server refuses to start with an invalid value.
    Strictly,
    /// Any text is a value.
    Text,
    /// A number of 32 bits. Any other value counts as the default.
    Integer,
    /// A number of 64 bits. Any other value counts as the default.
    Long,
    /// A boolean that is on only for `true`.
    True,
    /// A boolean that is on only for `yes`.
    Yes,
    /// Like `Integer`, in seconds, or a duration with a unit.
    Seconds,
    /// Like `Integer`, in KiB, or a size with a unit.
    Kibibytes,
}

/// Keys with the same origin and the same class. A name with `*` at its end stands for every longer
/// name.
#[derive(Clone, Copy, Debug)]
pub struct KeyGroup {
    /// The names in `zoo.cfg`.
    pub names: &'static [&'static str],
    /// Where else the keys may be set.
    pub origin: Origin,
    /// The effect of the keys.
    pub class: Class,
}

/// Where a key may be set beside `zoo.cfg`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Only in `zoo.cfg`.
    File,
    /// As `-Dzookeeper.<name>=`.
    Property,
    /// As `-D<name>=`. Apache silently ignores such a key in `zoo.cfg`.
    BareProperty,
}

/// The effect of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The key is supported.
    Works,
    /// The key has no effect and needs none, for this reason.
    NoEffect(&'static str),
    /// The key enables a feature that this server lacks.
    Missing {
        /// The behaviour of the server instead.
        instead: &'static str,
        /// Lower-case values that leave the feature off.
        off: &'static [&'static str],
    },
    /// The value is a name, and the server does not start with an unknown one.
    OneOf {
        /// The server's behaviour instead of the features in `known`.
        instead: &'static str,
        /// Lower-case names that need no warning.
        off: &'static [&'static str],
        /// Lower-case names of features that this server lacks.
        known: &'static [&'static str],
    },
    /// The server does not start with the key, for this reason.
    Refused(&'static str),
    /// Only tests of Apache ZooKeeper use the key.
    Ignored,
}

/// Every known key: the supported ones in [`TOPICS`], then the others.
pub const KEYS: &[KeyGroup] = &{
    let mut groups =
        [table::WITHOUT_EFFECT[0]; supported_key_count() + table::WITHOUT_EFFECT.len()];
    let mut filled = 0;
    let mut topic = 0;
    while topic < TOPICS.len() {
        let keys = TOPICS[topic].keys;
        let mut key = 0;
        while key < keys.len() {
            groups[filled] = KeyGroup {
                names: slice::from_ref(&keys[key].name),
                origin: keys[key].origin,
                class: Class::Works,
            };
            filled += 1;
            key += 1;
        }
        topic += 1;
    }
    let mut group = 0;
    while group < table::WITHOUT_EFFECT.len() {
        groups[filled + group] = table::WITHOUT_EFFECT[group];
        group += 1;
    }
    groups
};

const fn supported_key_count() -> usize {
    let mut keys = 0;
    let mut topic = 0;
    while topic < TOPICS.len() {
        keys += TOPICS[topic].keys.len();
        topic += 1;
    }
    keys
}

/// The entry of a key that has an effect.
pub(super) fn supported_key(name: &str) -> Option<&'static Key> {
    let group = find_key(name)?;
    let mut keys = TOPICS.iter().flat_map(|topic| topic.keys);
    keys.find(|key| group.names == [key.name])
}

/// The entry of a key, with or without an effect.
pub fn find_key(name: &str) -> Option<&'static KeyGroup> {
    let exact = KEYS.iter().find(|group| group.names.contains(&name));
    let names = KEYS
        .iter()
        .flat_map(|group| group.names.iter().map(move |known| (group, *known)));
    let patterns = names.filter(|(_, known)| matches_pattern(known, name));
    let closest = patterns.max_by_key(|(_, known)| known.len());
    exact.or(closest.map(|(group, _)| group))
}

pub(crate) fn all_names() -> impl Iterator<Item = &'static str> {
    KEYS.iter().flat_map(|group| group.names).copied()
}

fn matches_pattern(known: &str, name: &str) -> bool {
    let prefix = known.strip_suffix('*');
    prefix.is_some_and(|prefix| name.len() > prefix.len() && name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use std::collections::BTreeSet;

    #[test]
    fn no_key_is_listed_twice() {
        let mut seen = BTreeSet::new();
        for name in all_names() {
            assert!(seen.insert(name), "{name}");
        }
    }

    #[test]
    fn an_exact_name_takes_precedence_over_a_pattern() {
        let class = |name| find_key(name).unwrap().class;
        assert_eq!(
            class("DigestAuthenticationProvider.superDigest"),
            Class::Works
        );
        assert_matches!(class("ssl.context.supplier.class"), Class::Refused(_));
        assert_matches!(class("ssl.keyStore.location"), Class::Works);
        assert_matches!(class("server.12"), Class::Works);
    }

    #[test]
    fn a_trust_store_for_one_direction_is_refused_with_the_key_to_use() {
        for prefix in ["ssl.", "ssl.quorum."] {
            for name in ["location", "password", "passwordPath", "type", "file"] {
                let file = format!("dataDir=/d\nclientPort=1\n{prefix}server.trustStore.{name}=");
                // A template may leave the value empty.
                crate::tests::build(&file).unwrap();
                let error = crate::tests::refusal(&format!("{file}secret"), &[]);
                let advice = format!("use {prefix}trustStore.location");
                assert!(
                    error.contains(&advice) && !error.contains("secret"),
                    "{error}"
                );
            }
        }
    }

    #[test]
    fn a_wildcard_does_not_match_an_empty_suffix() {
        assert!(find_key("server.").is_none());
        assert!(find_key("ssl").is_none());
    }
}
