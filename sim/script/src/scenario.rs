//! Scenario files: scripts that people write and review, and that the shrinker produces. See
//! `docs/scenarios.md`.
//!
//! ```text
//! # Rule: an acknowledged write is never lost.
//! ensemble 3 servers 1 clients
//! knob tick = 130000
//! at 1ms: c1 create /a "x" -> created
//! when s2 durable 1.2: crash s2 lost back 300ms
//! faults end at 3s
//! expect no c1 has an expired session
//! expect pass
//! ```
//!
//! Only `noise` lines add randomness. `at` lines happen at their time; `when` lines fire in order,
//! each as soon as its condition holds. A skipped action fails the scenario, unless its line ends
//! with `if possible`.

mod delay;
mod expected;
mod fact;
mod knobs;
mod layout;
mod machines;
mod mechanisms;
mod neighbours;
mod old_spellings;
mod paths;
mod print;
mod promised;
mod rare;
mod read;
mod reply;
mod requests;
mod slips;

pub use self::delay::TimedLine;
pub use self::expected::ExpectedLine;
pub use self::fact::Fact;
pub(crate) use self::layout::parts;
pub use self::layout::{escape_controls, without_comment};
pub use self::machines::{drop_unknown_machines, unknown_machine};
pub use self::mechanisms::Mechanisms;
pub use self::rare::creator;
pub use self::read::ReadError;
pub use self::reply::{StatedReply, error_name, part_error_name};
pub use self::requests::{print as print_request, print_data};
use crate::fault::Fault;
use crate::script::{Ask, Line, Script};
use crate::settings::Settings;
use serde::{Deserialize, Serialize};

/// Begins a comment that names a mutant.
const MUTANT: &str = "Mutant:";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The comment lines.
    pub title: Vec<String>,
    /// Their effect is already in the script.
    pub mechanisms: Mechanisms,
    /// Whether it has a `seed` line, as the recording of a random run does.
    pub has_seed: bool,
    /// The settings and the `at` lines.
    pub script: Script,
    /// The `when` lines, in order.
    pub anchored: Vec<Anchored>,
    /// The expected end of the run.
    pub expect: Expect,
    /// The line that states that end, if one does.
    pub expect_line: Line,
    /// What the transcript must show and must not show, in order.
    pub expected_lines: Vec<ExpectedLine>,
    /// The lines that are valid, but probably not what their author meant.
    pub warnings: Vec<ReadError>,
}

impl Scenario {
    /// The recording of a run, which only demands that `script` passes.
    pub fn of(script: Script) -> Self {
        Scenario {
            title: Vec::new(),
            mechanisms: Mechanisms::Shipped,
            has_seed: true,
            script,
            anchored: Vec::new(),
            expect: Expect::Pass,
            expect_line: Line::default(),
            expected_lines: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// The names in the `# Mutant:` comments. Each of these mutants must make the run fail.
    pub fn mutants(&self) -> impl Iterator<Item = &str> {
        let names = self.title.iter().filter_map(|it| it.strip_prefix(MUTANT));
        names.map(str::trim)
    }

    /// Whether it has the comment with which `shrink` begins a file.
    fn is_from_the_shrinker(&self) -> bool {
        self.title.iter().any(|it| it.starts_with("Found by "))
    }

    /// Adds a `# Mutant:` comment.
    pub fn add_mutant(&mut self, name: &str) {
        self.title.push(format!("{MUTANT} {name}"));
    }

    /// The value of each setting that no line sets.
    pub fn default_knobs(&self) -> Settings {
        let baseline = Settings::default();
        if self.mechanisms != Mechanisms::Shipped {
            return baseline;
        }
        Settings {
            tick: baseline.tick,
            ..Settings::shipped(self.script.knobs.tick)
        }
    }

    /// The faults of the `at` and `when` lines.
    pub fn faults(&self) -> impl Iterator<Item = Fault> {
        self.actions()
            .into_iter()
            .filter_map(|(_, what)| match what {
                What::Do(fault) => Some(fault),
                What::Ask { .. } => None,
            })
    }

    /// Whether a request states its reply.
    pub fn has_stated_replies(&self) -> bool {
        self.actions().iter().any(|(line, _)| line.reply.is_some())
    }

    /// All requests and faults, in the order of their lines.
    fn actions(&self) -> Vec<(&Line, What)> {
        let ops = self.script.ops.iter().map(|op| {
            let (client, ask) = (op.client, op.ask.clone());
            (&op.line, What::Ask { client, ask })
        });
        let faults = self.script.faults.iter();
        let faults = faults.map(|it| (&it.line, What::Do(it.fault.clone())));
        let anchored = self.anchored.iter().map(|it| (&it.line, it.what.clone()));
        let mut actions = Vec::from_iter(ops.chain(faults).chain(anchored));
        actions.sort_by_key(|(line, _)| line.number);
        actions
    }
}

/// A `when` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchored {
    pub fact: Fact,
    pub what: What,
    pub line: Line,
}

/// A request or a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    Ask { client: usize, ask: Ask },
    Do(Fault),
}

/// How a scenario ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expect {
    Pass,
    Void,
    /// For a run with a mutant, or beyond the fault budget.
    Violation {
        verdict: Verdict,
        rule: String,
    },
}

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Pass,
    /// The run left the fault model, so it shows nothing. It has neither passed nor failed.
    Void,
    /// A server violated a protocol or durability rule, or panicked.
    Safety,
    /// A client saw an answer or an event that contradicts the history.
    History,
    /// Service did not come back after every fault had ended.
    Liveness,
    /// Something grew past its bound.
    Resource,
    /// The same seed gave another run.
    Nondeterminism,
    /// The simulator itself failed.
    Harness,
}

impl Verdict {
    pub fn is_failure(self) -> bool {
        !matches!(self, Verdict::Pass | Verdict::Void)
    }
}
