//! The settings of a seed's world: sizes, limits, and kinds of faults.

mod apart;
mod calm;
mod counters;
mod defaults;
pub mod deployment;
mod fault;
mod focus;
mod integrity;
mod memory;
pub mod migration;
mod mishaps;
pub mod operator;
pub mod patterns;
pub mod security;
mod words;

use self::apart::{
    Apart, groups, holding, late_and_marked, locality, masters, member_lists, minority, net_knobs,
    observers, peer_proofs, roaming, root_age, volume, weights,
};
use self::deployment::Deployment;

use self::migration::Setup;
use self::patterns::Patterns;
use self::security::PeerAuth;
pub use self::security::Throttles;
use crate::draws::Stream;
pub use crate::fault::FaultKind;
use crate::options::Profile;
use crate::policy::Policy;
use serde::{Deserialize, Serialize};
use sim_core::internal::{Micros, NetKnobs, Rng, Volume};

/// What clients do with the members in `/zookeeper/config`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberLists {
    /// They do not read the node.
    #[default]
    Ignored,
    /// Clients watch the node, and prefer the members to other servers.
    Followed,
}

/// What servers without a quorum do.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Minority {
    /// They serve nobody.
    #[default]
    Silent,
    /// The servers serve clients that only read, and clients accept such servers.
    Readable,
}

/// Which servers have a feature that older versions lack, such as holding connections through a change of leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rollout {
    /// None do.
    #[default]
    Nowhere,
    /// All but every third server, which behaves like an older version.
    Mixed,
    /// All do.
    Everywhere,
}

impl Rollout {
    pub fn is_on_at(self, server: usize) -> bool {
        match self {
            Rollout::Nowhere => false,
            Rollout::Mixed => server % 3 != 2,
            Rollout::Everywhere => true,
        }
    }
}

/// The draws of a seed before its world begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// The mechanism that a run of the profile `focus` stresses; otherwise empty.
    pub focus: String,
    /// Whether the servers have the shipped timeouts and limits, including those that have no field here.
    pub has_defaults: bool,
    pub servers: usize,
    /// The number of observers; the last servers are the observers.
    pub observers: usize,
    /// Whether followers may feed observers.
    pub masters: bool,
    #[serde(default)]
    pub peer_proofs: PeerAuth,
    /// The weights of the voters' votes; empty where a majority decides.
    pub weights: Vec<u32>,
    /// The number of groups of voters in the first config files.
    pub groups: usize,
    /// Whether members may change while the servers run.
    pub reconfigures: bool,
    pub deployment: Deployment,
    /// How many servers, the first ones, have disks that are marked as new.
    pub marked: usize,
    /// How many servers, the last ones, start when the others may have an ensemble.
    pub late: usize,
    pub clients: usize,
    /// After how many of a million requests a program gives its client other servers.
    pub roaming: u32,
    pub member_lists: MemberLists,
    pub tick: Micros,
    pub init_limit: u32,
    pub sync_limit: u32,
    /// `None` without heartbeats.
    pub failover_timeout: Option<Micros>,
    /// Whether servers apply committed records before their own disks have them.
    pub applies_ahead: bool,
    pub segment_bytes: u64,
    pub snapshot_txns: u32,
    pub snapshot_nodes_per_txn: u32,
    pub snapshot_log_bytes: u64,
    pub snapshots_kept: u32,
    pub window_bytes_max: usize,
    pub backlog_bytes_max: usize,
    pub chunk_bytes: u32,
    pub counter_max: u32,
    /// The counter of each epoch's first transaction, if not 1; one of `Zxid::LATE_FIRST_COUNTERS`.
    #[serde(default)]
    pub first_counter: Option<u32>,
    pub outstanding_max: u32,
    pub frame_bytes_max: usize,
    /// The memory limit of each server; empty without limits.
    pub memory_limits: Vec<u64>,
    pub session_timeout: (Micros, Micros),
    pub locality: Locality,
    pub minority: Minority,
    pub holding: Rollout,
    /// One bit for each server that shares its status. The others act like an earlier release.
    pub sharing: u16,
    /// Whether somebody runs `top` and evicts sessions.
    pub is_watched: bool,
    pub linearizable_reads: bool,
    /// Which servers compare digests.
    pub digests: Rollout,
    /// `None` without scrubbing.
    pub scrub_interval: Option<Micros>,
    pub net: NetKnobs,
    pub disk: DiskKnobs,
    /// Most by which a monotonic clock is off, in parts per million.
    pub drift_ppm: u64,
    /// Most inputs that a server takes before it ends a batch.
    pub batch_max: u64,
    /// Microseconds of computing per input.
    pub input_cost: (Micros, Micros),
    /// How long faults go on.
    pub safety: Micros,
    /// The kinds of faults, with their weights.
    pub faults: Vec<(FaultKind, u32)>,
    /// Mean time between two of them, or between two showers of them.
    pub fault_interval: Micros,
    /// Mean time between two operations of a client.
    pub think: Micros,
    /// Operations a client has under way at most.
    pub depth: usize,
    /// Operations that each client sends just before a fault.
    pub burst: usize,
    pub work: WorkWeights,
    /// Whether servers answer only clients with a proven identity.
    pub demands_proof: bool,
    /// The security settings; see [`Settings::policy`].
    pub policy: Policy,
    /// Whether clients authenticate even if that is not required.
    pub has_logins: bool,
    /// Whether some clients have a chroot.
    pub has_chroots: bool,
    /// The mean time between two launches of probes; `None` without probes.
    pub probes: Option<Micros>,
    pub throttles: Throttles,
    /// Requests under way above which further ones wait, 0 for no limit.
    pub requests_max: usize,
    /// Sessions that may be opened at once, and again with each tick; 0 for no limit.
    pub connects_max: u64,
    /// Of a hundred faults, how many come right behind another one.
    pub together: u32,
    /// The mean time between two suggestions of the adversary that tells servers whom to follow; `None` without an
    /// adversary.
    pub adversary: Option<Micros>,
    /// Whether a test or a scenario chooses the faults.
    pub by_hand: bool,
    /// Whether faults have no budget.
    #[serde(default)]
    pub beyond: bool,
    /// The Apache ensemble that the servers migrate from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<Setup>,
}

/// How fast a disk is, in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskKnobs {
    pub sync: (Micros, Micros),
    pub other: (Micros, Micros),
    /// Whether power loss may leave part of a sector.
    pub torn: bool,
    #[serde(default)]
    pub volume: Volume,
}

/// How often clients do what.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkWeights {
    pub create: u32,
    pub delete: u32,
    pub set: u32,
    pub sequential: u32,
    pub ephemeral: u32,
    pub multi: u32,
    pub read: u32,
    pub watch: u32,
    pub sync: u32,
    /// Give the session up and open another.
    pub close: u32,
    /// The number of hot paths, which all clients write to.
    pub paths: usize,
    /// Of twenty values, how many are long.
    pub long: u64,
    pub recipes: Patterns,
    /// Where the counters of the root begin. If not at zero, they overflow soon, and clients write the root.
    #[serde(default)]
    pub root_age: i32,
}

impl Settings {
    pub fn shares_status(&self, server: usize) -> bool {
        self.sharing >> server & 1 == 1
    }

    /// The settings of a seed.
    pub fn draw(seed: u64, profile: Profile) -> Self {
        if profile == Profile::Focus {
            return focus::draw(seed);
        }
        if profile == Profile::Migration {
            return migration::settings(seed);
        }
        let has_defaults = Apart::Defaults.rng(seed).percent(defaults::PERCENT);
        Settings::draw_with(seed, profile, has_defaults, None)
    }

    fn has_fault(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|(known, _)| *known == kind)
    }

    fn draw_with(
        seed: u64,
        profile: Profile,
        has_defaults: bool,
        mechanism: Option<&focus::Mechanism>,
    ) -> Self {
        let rng = &mut Rng::new(seed, Stream::Swarm, 0);
        let (servers, clients, ticks, ops, faults): (&[usize], _, _, _, _) = match profile {
            Profile::Focus => (
                &[1, 2, 3, 3, 3, 3, 3, 4, 5, 5],
                2..=3,
                8..=24,
                40..=160,
                3..=10,
            ),
            Profile::Lite | Profile::Operator | Profile::Recipes | Profile::Migration => {
                (&[1, 2, 3, 3, 3, 3, 3, 3], 2..=2, 20..=50, 100..=500, 4..=20)
            }
            Profile::Quiet => (&[3, 3, 4, 5, 7], 2..=6, 20..=50, 500..=1_000, 1..=1),
            Profile::Swarm | Profile::Hostile | Profile::Beyond => (
                &[3, 3, 3, 3, 4, 5, 5, 5, 6, 7],
                2..=6,
                60..=140,
                1_250..=2_000,
                24..=60,
            ),
        };
        let [clients, ticks, ops, faults] =
            [clients, ticks, ops, faults].map(|range| rng.range(*range.start(), *range.end()));
        let servers = if profile == Profile::Operator {
            operator::servers(seed)
        } else {
            rng.pick(servers)
        };
        let tick = if has_defaults {
            defaults::TICK
        } else {
            rng.log_uniform(50, 10_000) * 1_000
        };
        let small = rng.percent(60);
        let timeout_min = tick * rng.range(2, 4);
        let timeout_max = timeout_min.max(tick * rng.range(8, 20));
        let safety = tick * ticks;
        let think = safety * clients / ops;
        // An ensemble needs a few ticks to recover, so frequent faults come in groups with longer gaps.
        let shower = (3 * faults).div_ceil(ticks);
        let fault_interval = safety / faults;
        let mut settings = Settings {
            focus: String::new(),
            has_defaults,
            servers,
            observers: observers(seed, servers),
            masters: false,
            peer_proofs: peer_proofs(seed),
            weights: Vec::new(),
            groups: 1,
            reconfigures: false,
            deployment: Deployment::default(),
            marked: 0,
            late: 0,
            clients: usize::try_from(clients).expect("few"),
            roaming: roaming(seed, servers),
            member_lists: MemberLists::Ignored,
            tick,
            init_limit: u32::try_from(rng.range(5, 10)).expect("small"),
            sync_limit: u32::try_from(rng.range(2, 6)).expect("small"),
            failover_timeout: None,
            applies_ahead: mishaps::applies_ahead(seed),
            segment_bytes: if small {
                4_096
            } else {
                rng.log_uniform(4_096, 262_144)
            },
            snapshot_txns: u32::try_from(rng.log_uniform(if small { 4 } else { 40 }, 2_000))
                .expect("small"),
            snapshot_nodes_per_txn: mishaps::snapshot_nodes_per_txn(seed),
            snapshot_log_bytes: if rng.percent(30) {
                rng.log_uniform(2_048, 65_536)
            } else {
                0
            },
            snapshots_kept: u32::try_from(rng.range(1, 3)).expect("small"),
            window_bytes_max: usize::try_from(rng.log_uniform(256, 1 << 20)).expect("small"),
            backlog_bytes_max: mishaps::backlog(seed),
            chunk_bytes: u32::try_from(rng.log_uniform(64, 65_536)).expect("small"),
            first_counter: None,
            counter_max: if rng.percent(25) {
                u32::try_from(rng.log_uniform(10, 400)).expect("small")
            } else {
                u32::MAX - 65_536
            },
            outstanding_max: u32::try_from(rng.log_uniform(2, 1_000)).expect("small"),
            frame_bytes_max: 1_048_575,
            memory_limits: Vec::new(),
            session_timeout: (timeout_min, timeout_max),
            locality: locality(seed, servers),
            minority: minority(seed, servers),
            holding: holding(seed),
            sharing: apart::sharing(seed),
            is_watched: apart::is_watched(seed, profile),
            linearizable_reads: apart::linearizable_reads(seed, servers),
            digests: integrity::digests(seed),
            scrub_interval: None,
            net: net_knobs(rng, seed, profile, tick),
            disk: DiskKnobs {
                sync: spread(rng, 100, 8_000),
                other: spread(rng, 5, 200),
                torn: rng.percent(40),
                volume: volume(seed),
            },
            drift_ppm: if rng.percent(50) {
                rng.log_uniform(10, 20_000)
            } else {
                0
            },
            batch_max: rng.log_uniform(1, 64),
            input_cost: spread(rng, 2, 100),
            safety,
            faults: Vec::new(),
            fault_interval: fault_interval * shower,
            think: think.max(4_000),
            depth: usize::try_from(rng.range(1, 6)).expect("small"),
            burst: 0,
            work: work(rng, seed),
            demands_proof: rng.percent(10),
            policy: Policy::default(),
            has_logins: false,
            has_chroots: false,
            probes: None,
            throttles: Throttles::default(),
            requests_max: if rng.percent(20) {
                usize::try_from(rng.log_uniform(1, 50)).expect("small")
            } else {
                0
            },
            connects_max: if rng.percent(15) {
                rng.log_uniform(1, 16)
            } else {
                0
            },
            together: u32::try_from(rng.range(0, 40).max(100 - 100 / shower)).expect("small"),
            adversary: (profile != Profile::Quiet && rng.percent(25))
                .then(|| rng.log_uniform((tick / 4).max(20_000), tick * 8)),
            by_hand: false,
            beyond: profile == Profile::Beyond,
            migration: None,
        };
        settings.add_faults(seed, profile);
        settings.add_heartbeats(seed);
        settings.go_to_extremes(seed, profile);
        if let Some(mechanism) = mechanism {
            settings.faults = mechanism.draw_faults(rng, &settings);
        }
        if profile == Profile::Recipes {
            settings.follow_recipes(rng);
        }
        if !settings.beyond {
            settings.weights = weights(seed, settings.voters());
            (settings.late, settings.marked) = late_and_marked(seed, servers);
        }

        if settings.beyond {
            settings.faults.retain(|(kind, _)| !kind.changes_roles());
        }
        settings.reconfigures = settings.changes_roles();
        if profile == Profile::Operator {
            settings.hand_to_operator(seed);
        }
        settings.masters = masters(seed) && (settings.observers > 0 || settings.reconfigures);
        settings.member_lists = member_lists(seed, settings.reconfigures);
        if settings.reconfigures && settings.peer_proofs == PeerAuth::Ticket {
            // A ticket has the host of a member, and here servers that have left must still follow.
            settings.peer_proofs = PeerAuth::Password;
        }
        let is_general = [
            Profile::Swarm,
            Profile::Focus,
            Profile::Lite,
            Profile::Hostile,
        ]
        .contains(&profile);
        if is_general {
            settings.groups = groups(seed, settings.voters());
            settings.add_throttles(seed);
            settings.add_bursts(seed);
            settings.add_memory_limits(seed);
            settings.add_deployment(seed);
        }
        if is_general || [Profile::Quiet, Profile::Beyond].contains(&profile) {
            settings.add_security(seed, profile);
        }
        let may_diverge =
            is_general && (mechanism.is_none() || settings.has_fault(FaultKind::Misapply));
        settings.add_integrity(seed, may_diverge);
        if has_defaults {
            settings.use_defaults();
        }
        settings.add_high_counters(seed);
        if settings.demands_proof {
            // They prove nothing, and nothing would come of their bad manners.
            settings
                .faults
                .retain(|(fault, _)| *fault != FaultKind::MisbehavingClients);
        }
        settings
    }

    /// In some runs faults meet many requests in flight, and sessions are long enough to be held through an election.
    fn add_bursts(&mut self, seed: u64) {
        let rng = &mut Apart::Bursts.rng(seed);
        if self.holding != Rollout::Nowhere && !self.faults.is_empty() && rng.percent(35) {
            self.burst = 4 + rng.index(12);
            self.session_timeout.0 = self.session_timeout.1;
        }
    }

    /// Some clients that ask often and need sessions of the whole ensemble.
    fn follow_recipes(&mut self, rng: &mut Rng) {
        let clients = rng.range(2, 5);
        self.clients = usize::try_from(clients).expect("few");
        self.think = (self.safety * clients / rng.range(300, 1_500)).max(4_000);
        self.locality = Locality::Global;
        self.minority = Minority::Silent;
        self.work.close = 0;
        self.work.root_age = 0;
        // Rude clients take over the sessions of other clients.
        let is_wanted = |fault: FaultKind| {
            fault != FaultKind::MisbehavingClients && fault != FaultKind::ClientPause
        };
        self.faults.retain(|(fault, _)| is_wanted(*fault));
        // The mistakes of recipes show when a session ends without its client. So sessions are short, and clients stand
        // still for longer.
        self.session_timeout.1 = self.session_timeout.0;
        let weights = self.faults.iter().map(|(_, weight)| *weight);
        self.faults
            .push((FaultKind::ClientPause, weights.max().unwrap_or(1) * 2));
    }

    /// How many servers there are.
    pub fn servers(&self) -> usize {
        self.servers
    }

    /// How many servers vote; the observers come behind them.
    pub fn voters(&self) -> usize {
        self.servers - self.observers.min(self.servers - 1)
    }

    /// Whether nothing is broken on purpose, and no limit makes a client wait.
    pub fn is_calm(&self) -> bool {
        let is_unbroken = self.faults.is_empty() && self.adversary.is_none() && !self.by_hand;
        let is_unthrottled = self.requests_max == 0
            && self.connects_max == 0
            && (self.has_defaults || self.throttles == Throttles::default());
        // A full epoch ends, and the next one may come later than a short session.
        is_unbroken && is_unthrottled && self.epoch_txns() > 1_000_000
    }
}

fn rate(rng: &mut Rng, low: u64, high: u64) -> u32 {
    u32::try_from(rng.log_uniform(low, high)).expect("rates are below a million")
}

/// A range around a typical value.
fn spread(rng: &mut Rng, low: u64, high: u64) -> (Micros, Micros) {
    let typical = rng.log_uniform(low, high);
    (typical / 2 + 1, typical * 2)
}

fn work(rng: &mut Rng, seed: u64) -> WorkWeights {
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
        paths: 2 + usize::try_from(weight(10)).expect("small"),
        long: 1 + u64::from(weight(12).saturating_sub(6)),
        recipes: Patterns::draw(&mut Apart::Recipes.rng(seed)),
        root_age: root_age(seed),
    }
}

/// Who knows a session.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Locality {
    /// Every server.
    #[default]
    Global,
    /// The server that opened the session, until the session ends.
    Local,
    /// The server that opened it, until the session wants an ephemeral node.
    UntilEphemeral,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_seeds_know_no_faults_and_all_sizes_occur() {
        let drawn: Vec<Settings> = (0..400)
            .map(|seed| Settings::draw(seed, Profile::Swarm))
            .collect();
        let calm = drawn
            .iter()
            .filter(|settings| settings.faults.is_empty())
            .count();
        assert!((20..100).contains(&calm), "{calm}");
        for servers in 3..=7 {
            assert!(drawn.iter().any(|settings| settings.servers == servers));
        }
        let lite = |seed| Settings::draw(seed, Profile::Lite).servers;
        for servers in 1..=3 {
            assert!((0..400).any(|seed| lite(seed) == servers));
        }
        assert!(drawn.iter().any(|settings| settings.observers == 2));
        assert!(drawn.iter().any(|settings| settings.masters));
        for proofs in [PeerAuth::Password, PeerAuth::Ticket] {
            assert!(drawn.iter().any(|settings| settings.peer_proofs == proofs));
        }
        for locality in [Locality::Local, Locality::UntilEphemeral] {
            assert!(drawn.iter().any(|settings| settings.locality == locality));
        }
    }
}
