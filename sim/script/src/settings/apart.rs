//! Settings with separate streams of draws, so that a new setting shifts no other draw.

use super::{Locality, MemberLists, Minority, Rollout, rate};
use crate::draws::Stream;
use crate::options::Profile;
use crate::settings::security::PeerAuth;
use sim_core::internal::{LatencyModel, Micros, NetKnobs, Rng, Volume};

/// A draw of its own; 0 is everything else.
#[derive(Clone, Copy, Debug)]
pub(super) enum Apart {
    Locality = 1,
    Minority = 2,
    Recipes = 4,
    Faults = 5,
    Extremes = 6,
    Defaults = 7,
    Focus = 17,
    Backlog = 8,
    Network = 9,
    LargeTrees = 11,
    Volumes = 12,
    Observers = 13,
    Weights = 14,
    Founding = 15,
    Masters = 18,
    PeerAuth = 19,
    RootAge = 20,
    Roaming = 21,
    Following = 22,
    Failover = 30,
    AppliesAhead = 31,
    Security = 40,
    Throttles = 41,
    Groups = 42,
    Memory = 43,
    Rollout = 48,
    Bursts = 49,
    Sharing = 70,
    Watching = 71,
    LinearizableReads = 90,
    Digests = 83,
    Scrubbing = 84,
    HighCounters = 85,
}

impl Apart {
    pub(super) fn rng(self, seed: u64) -> Rng {
        Rng::new(seed, Stream::Swarm, self as u64)
    }
}

pub(super) fn net_knobs(rng: &mut Rng, seed: u64, profile: Profile, tick: Micros) -> NetKnobs {
    let latency_min = rng.log_uniform(20, 500);
    let calm = profile == Profile::Quiet || rng.percent(20);
    let apart = &mut Apart::Network.rng(seed);
    NetKnobs {
        latency_min,
        latency_max: latency_min + rng.log_uniform(10, (tick / 40).max(20)),
        rechunk: if calm { 0 } else { rate(rng, 1_000, 500_000) },
        late: if calm { 0 } else { rate(rng, 100, 50_000) },
        late_max: tick / 2,
        socket_bytes: usize::try_from(rng.log_uniform(512, 262_144)).expect("small"),
        abrupt: if calm { 0 } else { rate(rng, 1_000, 500_000) },
        latency_model: apart.pick(&LatencyModel::ALL),
        is_mixed: apart.percent(30),
        backlog: if profile != Profile::Quiet && apart.percent(40) {
            u32::try_from(apart.log_uniform(1, 16)).expect("small")
        } else {
            128
        },
    }
}

/// The kind of the volumes: in some worlds small beside the data, and in some worlds with copy on write.
pub(super) fn volume(seed: u64) -> Volume {
    let rng = &mut Apart::Volumes.rng(seed);
    let is_small = rng.percent(12);
    let bytes = rng.range(VOLUME_BYTES.0, VOLUME_BYTES.1);
    Volume {
        bytes: is_small.then_some(bytes),
        copies_on_write: rng.percent(12),
    }
}

/// The smallest has room for the largest state twice, and some log.
const VOLUME_BYTES: (u64, u64) = (1 << 20, 4 << 20);

pub(super) fn locality(seed: u64, servers: usize) -> Locality {
    let rng = &mut Apart::Locality.rng(seed);
    match rng.below(100) {
        _ if servers == 1 => Locality::Global,
        0..8 => Locality::Local,
        8..25 => Locality::UntilEphemeral,
        _ => Locality::Global,
    }
}

/// The number of observers, in some worlds; at least one server votes.
pub(super) fn observers(seed: u64, servers: usize) -> usize {
    let rng = &mut Apart::Observers.rng(seed);
    if servers > 1 && rng.percent(20) {
        let most = (servers - 1).min(2);
        1 + rng.index(most)
    } else {
        0
    }
}

/// Followers feed observers in some of the worlds that have or may get observers.
pub(super) fn masters(seed: u64) -> bool {
    Apart::Masters.rng(seed).percent(20)
}

/// In some worlds servers prove something to each other.
pub(super) fn peer_proofs(seed: u64) -> PeerAuth {
    match Apart::PeerAuth.rng(seed).below(100) {
        0..9 => PeerAuth::Password,
        9..18 => PeerAuth::Ticket,
        _ => PeerAuth::Nothing,
    }
}

/// In some worlds the counters of the root begin shortly before 2³¹, or before −1, which as a version means "any".
pub(super) fn root_age(seed: u64) -> i32 {
    let rng = &mut Apart::RootAge.rng(seed);
    let before = i32::try_from(rng.range(1, 12)).expect("small");
    match rng.below(100) {
        0..10 => i32::MAX - before,
        10..15 => -1 - before,
        _ => 0,
    }
}

/// In some worlds programs change the servers of their clients.
pub(super) fn roaming(seed: u64, servers: usize) -> u32 {
    let rng = &mut Apart::Roaming.rng(seed);
    if servers > 1 && rng.percent(8) {
        rate(rng, 10_000, 100_000)
    } else {
        0
    }
}

/// Clients follow `/zookeeper/config` in some of the worlds whose members change.
pub(super) fn member_lists(seed: u64, reconfigures: bool) -> MemberLists {
    if reconfigures && Apart::Following.rng(seed).percent(40) {
        MemberLists::Followed
    } else {
        MemberLists::Ignored
    }
}

/// Votes have weights in some worlds; at least one always counts.
pub(super) fn weights(seed: u64, voters: usize) -> Vec<u32> {
    let rng = &mut Apart::Weights.rng(seed);
    if voters < 3 || !rng.percent(8) {
        return Vec::new();
    }
    let mut weights: Vec<u32> = (0..voters).map(|_| rng.pick(&[0, 1, 1, 2, 3])).collect();
    let heaviest = rng.index(voters);
    weights[heaviest] = 3;
    weights
}

/// In some runs the voters form several groups, and a quorum needs a majority of the groups.
pub(super) fn groups(seed: u64, voters: usize) -> usize {
    let rng = &mut Apart::Groups.rng(seed);
    if voters >= 3 && rng.percent(12) {
        rng.pick(&[2, 3, 3])
    } else {
        1
    }
}

/// In some worlds a few servers come when the others may have founded an ensemble, which they can if they
/// are marked as new.
pub(super) fn late_and_marked(seed: u64, servers: usize) -> (usize, usize) {
    let rng = &mut Apart::Founding.rng(seed);
    if servers < 3 || !rng.percent(12) {
        return (0, 0);
    }
    let late = rng.index((servers - 1) / 2 + 1);
    let marked = servers - rng.index(3);
    (late, marked)
}

/// Most runs have the default setting; some have it off, or are in a rolling upgrade.
pub(super) fn holding(seed: u64) -> Rollout {
    match Apart::Rollout.rng(seed).below(100) {
        0..10 => Rollout::Nowhere,
        10..25 => Rollout::Mixed,
        _ => Rollout::Everywhere,
    }
}

/// Some runs are in a rolling upgrade from a release that shares no status.
pub(super) fn sharing(seed: u64) -> u16 {
    let rng = &mut Apart::Sharing.rng(seed);
    if rng.percent(20) {
        u16::try_from(rng.below(1 << 16)).expect("16 bits")
    } else {
        u16::MAX
    }
}

/// No session may end in a quiet run, and recipes trust a session for as long as it cannot expire.
pub(super) fn is_watched(seed: u64, profile: Profile) -> bool {
    let may_evict = !matches!(
        profile,
        Profile::Quiet | Profile::Recipes | Profile::Migration
    );
    may_evict && Apart::Watching.rng(seed).percent(15)
}

/// Never together with read-only mode, as in a config file.
pub(super) fn linearizable_reads(seed: u64, servers: usize) -> bool {
    minority(seed, servers) == Minority::Silent && Apart::LinearizableReads.rng(seed).percent(20)
}

pub(super) fn minority(seed: u64, servers: usize) -> Minority {
    let rng = &mut Apart::Minority.rng(seed);
    if servers > 1 && rng.percent(25) {
        Minority::Readable
    } else {
        Minority::Silent
    }
}
