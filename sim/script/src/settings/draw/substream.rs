//! Gives each group of settings its own stream of random numbers, so that adding a setting does not
//! change the others.

use crate::draws::Stream;
use sim_environment::Rng;

/// Stream 0 draws the settings that are not listed here.
#[derive(Clone, Copy, Debug)]
pub(super) enum Substream {
    Locality = 1,
    ReadOnly = 2,
    Patterns = 4,
    Faults = 5,
    SmallLimits = 6,
    Defaults = 7,
    Targets = 8,
    Network = 9,
    LargeTrees = 11,
    Volumes = 12,
    Observers = 13,
    Weights = 14,
    Bootstrap = 15,
    Focus = 17,
    ObserverMasters = 18,
    PeerAuth = 19,
    RootCversion = 20,
    RoamingClients = 21,
    MemberLists = 22,
    Failover = 30,
    AppliesAhead = 31,
    Security = 40,
    Throttles = 41,
    Groups = 42,
    Memory = 43,
    HeldConnections = 48,
    Bursts = 49,
    Console = 71,
    Digests = 83,
    Scrubbing = 84,
    HighCounters = 85,
    LinearizableReads = 90,
    FailingWrites = 91,
    Surroundings = 92,
    CleanStops = 0xc15,
    Coincidences = 0x71e,
    Boundaries = 117,
    Deployment = 0xde9,
}

impl Substream {
    pub(super) fn rng(self, seed: u64) -> Rng {
        Rng::new(seed, Stream::Settings, self as u64)
    }
}
