//! Counts the effects of faults on data, to prove that the faults fired.

use std::collections::BTreeMap;

/// How often each thing happened.
#[derive(Clone, Debug, Default)]
pub struct Tally(BTreeMap<&'static str, u64>);

impl Tally {
    pub fn count(&mut self, what: &'static str) {
        *self.0.entry(what).or_default() += 1;
    }

    pub fn count_if(&mut self, happened: bool, what: &'static str) {
        if happened {
            self.count(what);
        }
    }

    /// Adds all counts to others.
    pub fn add_to(&self, counters: &mut BTreeMap<&'static str, u64>) {
        for (what, count) in &self.0 {
            *counters.entry(what).or_default() += count;
        }
    }

    #[cfg(test)]
    pub(super) fn of(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or_default()
    }
}
