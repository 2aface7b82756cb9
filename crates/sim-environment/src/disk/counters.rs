//! Counts the effects of disk faults, so that tests can check that they occur.

use std::collections::BTreeMap;

/// How often each effect occurred.
#[derive(Clone, Debug, Default)]
pub struct Counters(BTreeMap<&'static str, u64>);

impl Counters {
    pub(super) fn count(&mut self, name: &'static str) {
        *self.0.entry(name).or_default() += 1;
    }

    pub(super) fn count_if(&mut self, happened: bool, name: &'static str) {
        if happened {
            self.count(name);
        }
    }

    /// Adds these counts to `counters`.
    pub fn add_to(&self, counters: &mut BTreeMap<&'static str, u64>) {
        for (name, count) in &self.0 {
            *counters.entry(name).or_default() += count;
        }
    }

    #[cfg(test)]
    pub(super) fn of(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or_default()
    }
}
