//! Chooses a run's random client workload and session features. Most functions set the [`Settings`]
//! field of their name.

use super::rate;
use super::substream::Substream;
use crate::fault::FaultKind;
use crate::options::Profile;
use crate::settings::patterns::{Pattern, Patterns};
use crate::settings::{Locality, MemberLists, ReadOnly, Rollout, Settings, WorkWeights};
use sim_environment::Rng;

pub(super) fn work(rng: &mut Rng, seed: u64) -> WorkWeights {
    let mut weight = |most: u64| u32::try_from(rng.range(0, most)).expect("small");
    WorkWeights {
        create: 1 + weight(20),
        delete: weight(15),
        set: 1 + weight(20),
        sequential: weight(10),
        ephemeral: weight(12),
        multi: weight(10),
        read: 1 + weight(20),
        watch: weight(20),
        sync: weight(6),
        close: weight(2),
        failing: Substream::FailingWrites.rng(seed).pick(&[0, 1, 2, 4]),
        paths: 2 + usize::try_from(weight(10)).expect("small"),
        long: 1 + u64::from(weight(12).saturating_sub(6)),
        has_large_values: false,
        name_padding: 0,
        recipes: patterns(&mut Substream::Patterns.rng(seed)),
        root_age: root_age(seed),
    }
}

fn patterns(rng: &mut Rng) -> Patterns {
    let percent = rng.pick(&[0, 10, 30, 60]);
    let share = u32::try_from(rng.range(10, 90)).expect("small");
    let mut known: Vec<Pattern> = Pattern::ALL.to_vec();
    known.retain(|_| rng.percent(share));
    if known.is_empty() {
        known.push(rng.pick(&Pattern::ALL));
    }
    Patterns { percent, known }
}

/// In some runs the root's counters start just below 2³¹, or below −1, which as a version means
/// "any".
fn root_age(seed: u64) -> i32 {
    let rng = &mut Substream::RootCversion.rng(seed);
    let before = i32::try_from(rng.range(1, 12)).expect("small");
    match rng.below(100) {
        0..10 => i32::MAX - before,
        10..15 => -1 - before,
        _ => 0,
    }
}

pub(super) fn locality(seed: u64, servers: usize) -> Locality {
    let rng = &mut Substream::Locality.rng(seed);
    match rng.below(100) {
        _ if servers == 1 => Locality::Global,
        0..8 => Locality::Local,
        8..25 => Locality::UntilEphemeral,
        _ => Locality::Global,
    }
}

pub(super) fn read_only(seed: u64, servers: usize) -> ReadOnly {
    let rng = &mut Substream::ReadOnly.rng(seed);
    if servers > 1 && rng.percent(25) {
        ReadOnly::On
    } else {
        ReadOnly::Off
    }
}

/// Linearizable reads exclude read-only mode, as they do in a real config file.
pub(super) fn linearizable_reads(seed: u64, servers: usize) -> bool {
    read_only(seed, servers) == ReadOnly::Off && Substream::LinearizableReads.rng(seed).percent(20)
}

/// Which servers keep client connections open during an election. `Mixed` models a rolling upgrade.
pub(super) fn holding(seed: u64) -> Rollout {
    match Substream::HeldConnections.rng(seed).below(100) {
        0..10 => Rollout::Nowhere,
        10..25 => Rollout::Mixed,
        _ => Rollout::Everywhere,
    }
}

pub(super) fn roaming(seed: u64, servers: usize) -> u32 {
    let rng = &mut Substream::RoamingClients.rng(seed);
    if servers > 1 && rng.percent(8) {
        rate(rng, 10_000, 100_000)
    } else {
        0
    }
}

pub(super) fn member_lists(seed: u64, reconfigures: bool) -> MemberLists {
    if reconfigures && Substream::MemberLists.rng(seed).percent(40) {
        MemberLists::Followed
    } else {
        MemberLists::Ignored
    }
}

/// Whether an operator evicts sessions. Quiet runs must lose no session, and recipes assume that
/// none ends early.
pub(super) fn has_console(seed: u64, profile: Profile) -> bool {
    let may_evict = !matches!(
        profile,
        Profile::Quiet | Profile::Recipes | Profile::Migration
    );
    may_evict && Substream::Console.rng(seed).percent(15)
}

impl Settings {
    /// In some runs, clients send a burst of requests before each fault, and sessions are long
    /// enough to outlast an election.
    pub(super) fn add_bursts(&mut self, seed: u64) {
        let rng = &mut Substream::Bursts.rng(seed);
        if self.holding != Rollout::Nowhere && !self.faults.is_empty() && rng.percent(35) {
            self.burst = 4 + rng.index(12);
            self.session_timeout.0 = self.session_timeout.1;
        }
    }

    /// Adapts the run to clients that use recipes such as locks, which need frequent requests and
    /// global sessions.
    pub(super) fn add_recipe_clients(&mut self, rng: &mut Rng, ops: u64) {
        let clients = rng.range(2, 5);
        self.clients = usize::try_from(clients).expect("few");
        self.think_time = (self.faults_end * clients / (3 * ops)).max(4_000);
        self.locality = Locality::Global;
        self.read_only = ReadOnly::Off;
        self.renews_leases = true;
        self.work.close = 0;
        self.work.root_age = 0;
        // Misbehaving clients take over the sessions of other clients.
        let is_wanted = |fault: FaultKind| {
            fault != FaultKind::MisbehavingClients && fault != FaultKind::ClientPause
        };
        self.faults.retain(|(fault, _)| is_wanted(*fault));
        // Bugs in recipes show when a session expires, so sessions are short and clients pause
        // often.
        self.session_timeout.1 = self.session_timeout.0;
        let weights = self.faults.iter().map(|(_, weight)| *weight);
        self.faults
            .push((FaultKind::ClientPause, weights.max().unwrap_or(1) * 2));
    }
}
