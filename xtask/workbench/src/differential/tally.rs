//! Totals of a differential test run: how many scripts ran, and where Vivarium and Apache differed.

use super::compare::Difference;
use super::script::Script;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

pub(super) struct Tally {
    pub(super) seeds: Range<u64>,
    /// Generated scripts that sent at least the minimum number of requests.
    pub(super) scripts: u64,
    /// The requests of those scripts: the sum, and the smallest number in a script.
    pub(super) requests: u64,
    pub(super) requests_min: Option<usize>,
    /// Saved scripts, and scripts with too few requests.
    pub(super) others: u64,
    /// Imports of Apache's data whose digest matched.
    pub(super) histories: u64,
    /// How often each intended difference in `rules.rs` occurred.
    pub(super) intended: BTreeMap<&'static str, u64>,
    pub(super) found: Vec<Found>,
}

/// A difference, and the shortest script that shows the difference.
pub(super) struct Found {
    /// `None` for a saved script.
    pub(super) seed: Option<u64>,
    pub(super) script: Script,
    pub(super) difference: Difference,
}

impl Tally {
    pub(super) fn new(seeds: Range<u64>) -> Tally {
        Tally {
            seeds,
            scripts: 0,
            requests: 0,
            requests_min: None,
            others: 0,
            histories: 0,
            intended: BTreeMap::new(),
            found: Vec::new(),
        }
    }

    /// Adds the tally of the seeds that follow.
    pub(super) fn add(&mut self, other: Tally) {
        assert_eq!(self.seeds.end, other.seeds.start, "seeds follow each other");
        self.seeds.end = other.seeds.end;
        self.scripts += other.scripts;
        self.requests += other.requests;
        let both = self.requests_min.into_iter().chain(other.requests_min);
        self.requests_min = both.min();
        self.others += other.others;
        self.histories += other.histories;
        self.found.extend(other.found);
        for (rule, count) in other.intended {
            *self.intended.entry(rule).or_default() += count;
        }
    }

    pub(super) fn to_json(&self, seconds: f64) -> serde_json::Value {
        let found: Vec<_> = self
            .found
            .iter()
            .map(|found| {
                serde_json::json!({
                    "seed": found.seed,
                    "script": found.script.to_string(),
                    "difference": found.difference.to_string(),
                })
            })
            .collect();
        serde_json::json!({
            "seeds": format!("{:?}", self.seeds),
            "scripts": self.scripts,
            "requests": self.requests,
            "requests_of_a_script_min": self.requests_min,
            "other_scripts": self.others,
            "seconds": seconds,
            "declared": self.intended,
            "differences": found,
        })
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} scripts that sent {} requests, each at least {}, and {} kept or shorter ones; \
             {} differed",
            self.scripts,
            self.requests,
            self.requests_min.unwrap_or(0),
            self.others,
            self.found.len()
        )
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.seed {
            Some(seed) => writeln!(f, "seed {seed}")?,
            None => writeln!(f, "a kept script")?,
        }
        write!(f, "{}{}", self.script, self.difference)
    }
}
