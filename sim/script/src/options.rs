//! The seed and profile that select a run.

use core::fmt;
use core::str::FromStr;
use serde::{Deserialize, Serialize};

/// Determines a run completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    pub seed: u64,
    pub profile: Profile,
    pub variant: Variant,
    pub trace: Tracing,
}

/// How a run differs from the one that its seed alone gives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variant {
    /// The seed that draws the settings, instead of the run's own.
    pub settings: Option<u64>,
    /// Records the run as a script, and plays that with the noise of this seed.
    pub noise: Option<u64>,
}

impl Variant {
    /// Whether the seed alone decides the run.
    pub fn is_plain(&self) -> bool {
        *self == Variant::default()
    }
}

/// The options on a command line, each after a space.
impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(seed) = self.settings {
            write!(f, " --settings {seed}")?;
        }
        if let Some(seed) = self.noise {
            write!(f, " --noise {seed}")?;
        }
        Ok(())
    }
}

impl Options {
    /// The run of `seed` in the default profile, without a trace.
    pub fn seed(seed: u64) -> Self {
        Options {
            seed,
            profile: Profile::Swarm,
            variant: Variant::default(),
            trace: Tracing::Off,
        }
    }

    /// The seed that draws the settings.
    pub fn settings_seed(&self) -> u64 {
        self.variant.settings.unwrap_or(self.seed)
    }
}

/// A family of runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// The default. Each seed enables a random subset of the faults, with no more damage than an
    /// ensemble must survive.
    Swarm,
    /// No faults at all.
    Quiet,
    /// Shorter, with few clients: many seeds in little time.
    Lite,
    /// As `Swarm`, with constant malformed traffic on all ports.
    Hostile,
    /// As `Swarm`, but any number of disks may be damaged, be wiped, or lose synced data.
    Beyond,
    /// As `Lite`, with clients that share locks, queues and groups. Requests depend on replies, so
    /// there is no script.
    Recipes,
    /// A live migration from a model of an Apache ensemble, with an operator who makes mistakes.
    Migration,
    /// As `Lite`, with an operator who reconfigures, backs up, restores and refounds the ensemble,
    /// and makes mistakes. These runs have no scripts either.
    Operator,
    /// A few ticks of request bursts and faults, aimed at one mechanism.
    Focus,
    /// Two ensembles with the same server ids on one network, whose volumes and addresses get mixed
    /// up.
    Neighbours,
    /// Dozens of clients overload servers with small budgets, beside one client that takes locks.
    Crowd,
    /// A quorum stays up but is slow for good, and must serve while that lasts.
    Degraded,
    /// `zab-node` with `zab-driver`, in the test kit `sim-core`.
    Nodes,
    /// `vivarium-client` and its recipes, in the test kit `vivarium-sim`.
    Client,
}

impl Profile {
    pub const ALL: [Profile; 14] = [
        Profile::Focus,
        Profile::Swarm,
        Profile::Quiet,
        Profile::Lite,
        Profile::Hostile,
        Profile::Beyond,
        Profile::Recipes,
        Profile::Migration,
        Profile::Operator,
        Profile::Neighbours,
        Profile::Crowd,
        Profile::Degraded,
        Profile::Nodes,
        Profile::Client,
    ];

    /// The profiles that `fleet` runs.
    pub const FLEET: [Profile; 14] = Profile::ALL;

    /// Whether a test kit plays its runs. They have no [`Settings`](crate::settings::Settings),
    /// scripts or traces.
    pub fn uses_a_kit(self) -> bool {
        matches!(self, Profile::Nodes | Profile::Client)
    }

    /// The profiles that use no kit.
    pub fn with_settings() -> impl Iterator<Item = Profile> {
        Profile::ALL.into_iter().filter(|it| !it.uses_a_kit())
    }

    /// Whether its runs have scripts, and noise that can differ when they are played.
    pub fn can_vary_noise(self) -> bool {
        !self.uses_a_kit()
            && !matches!(
                self,
                Profile::Recipes | Profile::Operator | Profile::Neighbours
            )
    }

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
            Profile::Neighbours => "neighbours",
            Profile::Crowd => "crowd",
            Profile::Degraded => "degraded",
            Profile::Nodes => "nodes",
            Profile::Client => "client",
        }
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no profile {0:?}; there are focus, swarm, quiet, lite, hostile, beyond, recipes, migration, operator, neighbours, crowd, degraded, nodes and client"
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

/// How much of a run is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tracing {
    /// Only a hash of all events, and the few events that a failure report prints.
    Off,
    /// Every event, with its causes.
    Full,
}
