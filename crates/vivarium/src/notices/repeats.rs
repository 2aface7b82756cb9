//! Lowers the level of repeated messages, so that they do not fill the log.

use std::collections::BTreeMap;
use vivarium_log::Level;

/// How often reports of the same kind came.
#[derive(Default)]
pub(super) struct Kinds(BTreeMap<String, u64>);

impl Kinds {
    /// The level of a report, counted for its kind. Above a number of kinds the others share one count, because clients
    /// choose some of them.
    pub(super) fn level(&mut self, kind: &(impl ToString + ?Sized)) -> Level {
        let mut kind = kind.to_string();
        if self.0.len() >= KINDS_MAX && !self.0.contains_key(&kind) {
            kind.clear();
        }
        seldom(self.0.entry(kind).or_default())
    }
}

const KINDS_MAX: usize = 64;

/// A warning for the first, second, fourth, eighth… time, and a line for debugging otherwise.
pub(super) fn seldom(times: &mut u64) -> Level {
    *times += 1;
    if times.is_power_of_two() {
        Level::Warn
    } else {
        Level::Debug
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_reported_the_first_time_and_kinds_are_bounded() {
        let mut kinds = Kinds::default();
        assert_eq!(kinds.level("probe"), Level::Warn);
        for _ in 0..100 {
            kinds.level("probe");
        }
        assert_eq!(kinds.level("wrong certificate"), Level::Warn);
        for kind in 0..1_000 {
            kinds.level(&kind);
        }
        assert!(kinds.0.len() <= KINDS_MAX + 1);
    }
}
