//! The results of a run.

use serde::Serialize;
use sim_environment::Micros;
use sim_oracles::liveness::Recovery;
use sim_oracles::rule::{Rule, Tally};
use sim_oracles::violation::Violation;
use sim_script::options::{Options, Profile, Tracing, Variant};
use sim_script::scenario::Verdict;
use sim_trace::story::{command, explain};
use sim_trace::trace::{Header, Trace};
use std::collections::BTreeMap;

/// The trace of a longer run would take too much memory on every core of a search.
const EXPLAINED_EVENTS_MAX: u64 = 300_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Report {
    pub seed: u64,
    pub profile: Profile,
    #[serde(skip_serializing_if = "Variant::is_plain")]
    pub variant: Variant,
    pub verdict: Verdict,
    /// How the run left the fault model, if it did. It may have failed nevertheless.
    pub void_reason: Option<&'static str>,
    /// The rule that was violated, as a sentence; `None` unless the run failed.
    pub rule: Option<String>,
    /// What similar failures share; see `Violation::signature`.
    pub signature: Option<String>,
    /// Hash over every event; equal for equal seeds, whatever the build.
    pub trace_hash: u128,
    pub events: u64,
    pub sim_ms: u64,
    /// When the rule was violated, if that was found only afterwards.
    #[serde(skip)]
    pub violated_at: Option<Micros>,
    /// Operations that clients completed.
    pub client_ops: u64,
    /// Transactions that were committed.
    pub txns: u64,
    /// The time from the end of the faults to full recovery, in milliseconds.
    pub recovery_ms: Option<u64>,
    /// How long after healing each stage of service was reached, in thousandths of a tick.
    pub recovery: Recovery,
    /// How often each kind of fault occurred.
    pub faults: BTreeMap<&'static str, u64>,
    /// How often each rule was checked or excused.
    #[serde(skip)]
    pub rules: Tally,
    /// The run's settings, in one line.
    pub drawn: String,
    /// A failure in a few lines, the last of which is the command that repeats it.
    pub story: Vec<String>,
    /// Every event, if the run was traced.
    #[serde(skip)]
    pub trace: Option<Box<Trace>>,
}

impl Report {
    /// The report of a run in which the simulator itself panicked.
    pub fn of_harness(options: &Options, what: &str) -> Self {
        Report {
            seed: options.seed,
            profile: options.profile,
            variant: options.variant,
            verdict: Verdict::Harness,
            void_reason: None,
            rule: Some(Rule::NoSimulatorPanic.to_string()),
            signature: None,
            trace_hash: 0,
            events: 0,
            sim_ms: 0,
            violated_at: None,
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

    /// Adds the run's trace, with this report as its header. The story then quotes the trace.
    pub fn attach(
        &mut self,
        mut trace: Box<Trace>,
        options: &Options,
        violation: Option<&Violation>,
    ) {
        if let Some(violation) = violation {
            explain(&mut self.story, &trace, violation);
        }
        trace.header = Header {
            seed: self.seed,
            profile: self.profile.name().to_owned(),
            drawn: self.drawn.clone(),
            verdict: format!("{:?}", self.verdict).to_lowercase(),
            rule: self.rule.clone(),
            seen: violation.map_or_default(|it| it.seen.clone()),
            commit: String::new(),
            command: command(options),
            story: self.story.clone(),
        };
        self.trace = Some(trace);
    }

    /// Takes the story of a failure from a traced repetition, which knows each event's causes.
    pub fn explain_with(&mut self, repeat: impl FnOnce(Tracing) -> Report) {
        if self.signature.is_none() || self.events > EXPLAINED_EVENTS_MAX {
            return;
        }
        let traced = repeat(Tracing::Full);
        if traced.rule == self.rule {
            self.story = traced.story;
        }
    }

    /// The options that repeat the run, without a trace.
    pub fn options(&self) -> Options {
        Options {
            profile: self.profile,
            variant: self.variant,
            ..Options::seed(self.seed)
        }
    }

    /// False for a void run, like [`Report::failed`].
    pub fn passed(&self) -> bool {
        self.verdict == Verdict::Pass
    }

    pub fn failed(&self) -> bool {
        self.verdict.is_failure()
    }
}
