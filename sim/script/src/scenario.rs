//! Runs in words: a file that people write, read and review, and that cut-down failures end as.
//!
//! ```text
//! # Rule: an acknowledged write is never lost.
//! ensemble 3 servers 1 clients
//! knob tick = 130000
//! at 1ms c1 create /a "x"
//! when s2 durable 1.2: crash s2 lost back 300ms
//! faults end at 3s
//! expect pass
//! ```
//!
//! Whatever the lines leave open is calm and regular: only `noise` lines leave anything to chance. Lines with `at`
//! happen at their time; lines with `when` fire in order, as soon as their fact is true. A fact survives changes of the
//! code that shift times, so anchors are what permanent scenarios use.

mod compat;
mod fact;
mod print;
mod rare;
mod read;
mod requests;

pub use self::fact::Fact;
pub use self::read::ReadError;
use crate::fault::Fault;
use crate::script::{Ask, Script};
use serde::{Deserialize, Serialize};

/// A run in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The subject of the scenario, line by line.
    pub title: Vec<String>,
    /// The world, and the events at given times.
    pub script: Script,
    /// The actions that follow facts, in order.
    pub anchored: Vec<Anchored>,
    /// The expected end of the run.
    pub expect: Expect,
}

/// Something that happens once a fact is true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchored {
    /// The awaited fact.
    pub fact: Fact,
    /// What happens then.
    pub what: What,
}

/// Something that happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A client asks for something.
    Ask {
        /// Which, from 0.
        client: usize,
        /// For what.
        ask: Ask,
    },
    /// Something is done to the world.
    Do(Fault),
}

/// How a scenario ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expect {
    /// No rule is broken.
    Pass,
    /// A rule is broken: with a bug switched on, or where more is lost than can be survived.
    Violation {
        /// What kind of rule.
        verdict: Verdict,
        /// The rule.
        rule: String,
    },
}

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Nothing was broken.
    Pass,
    /// A server broke a rule of the protocol, of durability, or panicked.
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
