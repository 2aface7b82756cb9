//! What to run.

use core::fmt;
use core::str::FromStr;
use serde::{Deserialize, Serialize};

/// One run of the simulator, completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Decides everything.
    pub seed: u64,
    /// Which kind of world the seed is drawn from.
    pub profile: Profile,
    /// Whether every event is recorded.
    pub trace: Tracing,
}

impl Options {
    /// The run of `seed` in the default profile, without a trace.
    pub fn seed(seed: u64) -> Self {
        Options {
            seed,
            profile: Profile::Swarm,
            trace: Tracing::Off,
        }
    }
}

/// Which kind of world a seed is drawn from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// All faults within the budget, with a separate subset for each seed; the default.
    Swarm,
    /// No faults at all.
    Quiet,
    /// Shorter, with few clients: many seeds in little time.
    Lite,
    /// As `Swarm`, with constant nonsense on all ports.
    Hostile,
    /// As `Swarm`, and no budget: any number of disks may be damaged, wiped, or lie.
    Beyond,
    /// As `Lite`, with clients that share locks, queues and groups. There are no scripts of these worlds: what clients
    /// ask for depends on the answers.
    Recipes,
    /// A live migration from a model of an Apache ensemble, with an operator who makes mistakes.
    Migration,
    /// As `Lite`, with an operator who reconfigures, backs up, restores and refounds the ensemble, and makes mistakes.
    /// These runs have no scripts either.
    Operator,
    /// A few ticks of request bursts and faults, aimed at one mechanism.
    Focus,
}

impl Profile {
    /// Every profile.
    pub const ALL: [Profile; 9] = [
        Profile::Focus,
        Profile::Swarm,
        Profile::Quiet,
        Profile::Lite,
        Profile::Hostile,
        Profile::Beyond,
        Profile::Recipes,
        Profile::Migration,
        Profile::Operator,
    ];

    /// The profile's name on a command line.
    pub fn name(self) -> &'static str {
        match self {
            Profile::Swarm => "swarm",
            Profile::Focus => "focus",
            Profile::Quiet => "quiet",
            Profile::Lite => "lite",
            Profile::Hostile => "hostile",
            Profile::Beyond => "beyond",
            Profile::Recipes => "recipes",
            Profile::Migration => "migration",
            Profile::Operator => "operator",
        }
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A name that is no profile.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no profile {0:?}; there are focus, swarm, quiet, lite, hostile, beyond, recipes, migration and operator"
)]
pub struct UnknownProfile(pub String);

impl FromStr for Profile {
    type Err = UnknownProfile;

    fn from_str(name: &str) -> Result<Self, UnknownProfile> {
        Profile::ALL
            .into_iter()
            .find(|profile| profile.name() == name)
            .ok_or_else(|| UnknownProfile(name.to_owned()))
    }
}

/// Whether every event is written down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tracing {
    /// No: only the chain and the story.
    Off,
    /// Yes, with its causes, in [`crate::Report::trace`].
    Full,
}
