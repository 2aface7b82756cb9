//! Keys by topic.

use super::{Key, Origin, Reads};

/// Keys about one subject.
#[derive(Clone, Copy, Debug)]
pub struct Topic {
    /// The heading.
    pub title: &'static str,
    /// The keys, in the order of the page.
    pub keys: &'static [Key],
}

pub(super) const fn file(name: &'static str, default: &'static str, effect: &'static str) -> Key {
    Key {
        name,
        origin: Origin::File,
        reads: Reads::Strictly,
        default,
        effect,
    }
}

pub(super) const fn property(
    name: &'static str,
    reads: Reads,
    default: &'static str,
    effect: &'static str,
) -> Key {
    Key {
        name,
        origin: Origin::Property,
        reads,
        default,
        effect,
    }
}

pub(super) const fn bare(
    name: &'static str,
    reads: Reads,
    default: &'static str,
    effect: &'static str,
) -> Key {
    Key {
        name,
        origin: Origin::BareProperty,
        reads,
        default,
        effect,
    }
}
