//! A script is a simulated run written down as data, so that it can be replayed and minimized.

use crate::fault::Injection;
use crate::options::{Options, Profile, Tracing};
use crate::scenario::{StatedReply, escape_controls, parts};
use crate::settings::Settings;
use client_core::ClientRequest;
use sim_environment::{Micros, NoiseRules};

/// Every seeded run records a script, which repeats the run event by event.
///
/// Randomness is keyed by the entity that it concerns, so removing an operation or a fault changes
/// no other draw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Seeds the noise: the low-level randomness, such as latencies, that the script does not list.
    pub seed: u64,
    pub profile: Profile,
    pub knobs: Settings,
    /// Sorted by time.
    pub ops: Vec<Op>,
    /// Sorted by time.
    pub faults: Vec<Injection>,
    /// Which categories of noise are enabled.
    pub noise: NoiseRules,
}

impl Script {
    /// What a report calls the run of this script.
    pub fn options(&self, trace: Tracing) -> Options {
        Options {
            profile: self.profile,
            trace,
            ..Options::seed(self.seed)
        }
    }
}

/// A request of a client, a login, or the end of its session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    pub at: Micros,
    /// Which client, from 0.
    pub client: usize,
    pub ask: Ask,
    pub line: Line,
}

/// The line of a scenario file that holds a request or a fault. Empty if a seed drew the action.
#[derive(Clone, Debug, Default, Eq)]
pub struct Line {
    /// Counted from 1.
    pub number: usize,
    /// Without its comment.
    pub text: String,
    /// Whether it ends with `if possible`, so that the action may be skipped.
    pub is_optional: bool,
    /// Whether its request only prepares what the file checks, and so must not be refused.
    pub is_set_up: bool,
    /// What follows the `->` after a request.
    pub reply: Option<StatedReply>,
}

/// A scenario stays the same if its file is laid out differently.
impl PartialEq for Line {
    fn eq(&self, other: &Self) -> bool {
        self.is_optional == other.is_optional && self.reply == other.reply
    }
}

impl Line {
    /// Why the scenario fails because this line was skipped; `None` if that is allowed.
    pub fn complaint(&self, why: &str) -> Option<String> {
        let Line { number, text, .. } = self;
        (!self.is_optional).then(|| {
            format!(
                "line {number} (`{text}`) was skipped, because {why}; \
                 correct the line, or add `if possible` to its end"
            )
        })
    }

    /// Why this reply fails the scenario, unless an `expect` line states it.
    pub fn failed_set_up(&self, reply: &str) -> Option<String> {
        let Line { number, text, .. } = self;
        let errors = parts(reply).into_iter();
        let mut errors =
            errors.filter_map(|it| Some(it.strip_prefix("error ")?.split_once(':')?.0));
        // The faults decide whether a connection is lost, and another part has caused a rollback.
        let error = errors.find(|it| !matches!(*it, "ConnectionLoss" | "RolledBack"))?;
        let cure = match error {
            "NoNode" => "correct the path, or create the znode or its parent first",
            "NoAuth" => "correct the ACL, or `auth` first",
            _ => "correct the request",
        };
        let stated = parts(reply)
            .into_iter()
            .map(|it| it.split_once(':').map_or(it, |it| it.0));
        let stated = Vec::from_iter(stated).join(" ; ");
        self.is_set_up.then(|| {
            escape_controls(&format!(
                "line {number} (`{text}`) failed with {error}, which the file does not state; \
                 {cure}, or add `-> {stated}` if you mean it. If it races with another, give both \
                 replies with `or` between them"
            ))
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    Request(ClientRequest),
    /// Close the session; the client opens a new session after a while.
    Close,
    /// Present this `user:password` with the scheme `digest`, also in later sessions.
    Auth(Vec<u8>),
}
