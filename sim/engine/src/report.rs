//! The results of a run.

use serde::Serialize;
use sim_oracles::liveness::Recovery;
use sim_oracles::rule::{Rule, Tally};
use sim_script::options::{Options, Profile};
use sim_script::scenario::Verdict;
use sim_trace::story::command;
use sim_trace::trace::Trace;
use std::collections::BTreeMap;

/// The results of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The profile.
    pub profile: Profile,
    /// The outcome.
    pub verdict: Verdict,
    /// The rule that was broken, as a sentence; `None` when the run passed.
    pub rule: Option<String>,
    /// The signature of failures with the same cause: the rule, the roles, and the order of the transactions.
    pub signature: Option<String>,
    /// Hash over every event; equal for equal seeds, whatever the build.
    pub trace_hash: u128,
    /// How many events there were.
    pub events: u64,
    /// How much time passed in the world, in milliseconds.
    pub sim_ms: u64,
    /// Operations that clients completed.
    pub client_ops: u64,
    /// Transactions that were committed.
    pub txns: u64,
    /// How long after healing everything was well again, in milliseconds.
    pub recovery_ms: Option<u64>,
    /// How long after healing each stage of service was reached, in thousandths of a tick.
    pub recovery: Recovery,
    /// How often each kind of fault struck.
    pub faults: BTreeMap<&'static str, u64>,
    /// How often each rule was checked or excused.
    #[serde(skip)]
    pub rules: Tally,
    /// The seed's draws, in one line.
    pub drawn: String,
    /// A failure in at most a dozen lines, the last of which is the command that repeats it.
    pub story: Vec<String>,
    /// Every event, when [`crate::Tracing::Full`] was asked for.
    #[serde(skip)]
    pub trace: Option<Box<Trace>>,
}

impl Report {
    /// Of a run that the simulator itself could not bring to its end.
    pub fn of_harness(options: &Options, what: &str) -> Self {
        Report {
            seed: options.seed,
            profile: options.profile,
            verdict: Verdict::Harness,
            rule: Some(Rule::NoSimulatorPanic.to_string()),
            signature: None,
            trace_hash: 0,
            events: 0,
            sim_ms: 0,
            client_ops: 0,
            txns: 0,
            recovery_ms: None,
            recovery: Recovery::default(),
            faults: BTreeMap::new(),
            rules: Tally::default(),
            drawn: String::new(),
            story: vec![format!("the simulator panicked: {what}"), command(options)],
            trace: None,
        }
    }

    /// Whether nothing was broken.
    pub fn passed(&self) -> bool {
        self.verdict == Verdict::Pass
    }
}
