//! Builds the machines of a server from its settings and its disk.

use super::Replica;
use super::endpoints::lists;
use super::members::is_joining_observer;
use super::memory::Memory;
use super::relaying::Routes;
use super::restoring::Restoring;
use super::status::Monitor;
use crate::api::Config;
use crate::audit::Audit;
use crate::between::RequestTag;
use crate::budget::MemoryBudget;
use crate::clients::{self, Clients};
use crate::digests::Digests;
use crate::endpoints::Endpoints;
use crate::leader::Leader;
use crate::migration::Migrator;
use crate::notice::{Migration, Notice};
use crate::order::Order;
use crate::report::Report;
use crate::rules::{ReadOnlyMode, ReconfigRules};
use crate::settings::Settings;
use crate::state::{self, Found, Purpose, State, StateConfig};
use crate::status::Roster;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use auth::AuthRules;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use session::IdGenerator;
use wal::{Disk, RecoveryError, Repair, WalConfig};
use zab_core::{DiskMark, Ensemble, QuorumRule, Role, Zab};
use zab_node::links::Links;
use zab_node::store::SnapshotPolicy;
use zk_types::{Instant, Membership, ServerId, Standing, WallTime};
use znode_tree::TreeConfig;

/// Why a server cannot start from its disk.
#[derive(Debug, thiserror::Error)]
pub enum StartError<E: core::fmt::Debug + core::fmt::Display> {
    /// Recovery of the log and the snapshots failed.
    #[error("{0}{settings}", settings = settings_behind(.0))]
    Recovery(RecoveryError<E>),
}

/// Names the settings that an error of the log speaks of.
fn settings_behind<E>(error: &RecoveryError<E>) -> &'static str {
    match error {
        RecoveryError::Damaged { .. } => {
            " (`zoo.cfg` lists the members; the log directory is `dataLogDir`, or else `dataDir`)"
        }
        RecoveryError::LogElsewhere { .. }
        | RecoveryError::LogMissing { .. }
        | RecoveryError::SnapshotsMissing { .. }
        | RecoveryError::OtherLog { .. } => {
            " (the snapshot directory is `dataDir`; the log directory is `dataLogDir`, or else `dataDir`)"
        }
        RecoveryError::OtherServer { .. } => " (the server ID is in `myid`)",
        RecoveryError::Disk { .. }
        | RecoveryError::IdentityMissing { .. }
        | RecoveryError::IdentityDamaged { .. }
        | RecoveryError::UnknownVersion { .. }
        | RecoveryError::StateRefused { .. } => "",
    }
}

impl Replica {
    /// Recovers from `disk` and starts. Outputs may be waiting.
    ///
    /// # Errors
    /// When the disk fails, or holds what this server must not start from.
    pub fn start<D: Disk>(
        settings: impl Into<Settings>,
        disk: &mut D,
        now: Instant,
        wall: WallTime,
    ) -> Result<Replica, StartError<D::Error>>
    where
        D::Error: core::fmt::Debug + core::fmt::Display,
    {
        let settings = settings.into();
        let Settings {
            mut config,
            mut members,
            certificates,
            kerberos,
            audits,
            is_new,
            peer_auth,
            migrate_from,
            observer_masters,
            observer_snapshots_max,
            watch_history_bytes,
            memory_limit,
            root_age,
            failover_timeout,
            applies_ahead_of_disk,
            holds_connections,
            shares_status: _,
            linearizable_reads,
            compares_digests,
            scrub_interval,
            listen: _,
            observer_port: _,
            address_history: _,
        } = settings.clone();
        // A server that follows another ensemble may wake without data. Two such servers must not found an
        // empty ensemble, so every server has to be there.
        let mark = if is_new && migrate_from.is_empty() {
            DiskMark::New
        } else {
            DiskMark::None
        };
        let voters = core::mem::take(&mut config.members);
        if members.is_empty() {
            members = Membership::of_voters(voters.iter().map(|(id, text)| (*id, &**text)));
        }
        let has_peers = !members.is_empty();
        if linearizable_reads {
            config.sessions.read_only = ReadOnlyMode::Off;
        }
        let budget = MemoryBudget::new(memory_limit);
        budget.fit(&mut config);
        let config = Arc::new(config);
        let mut rng = ChaCha8Rng::from_seed(config.seed);
        let hash_key = |rng: &mut ChaCha8Rng| [rng.next_u64() ^ config.hash_salt, rng.next_u64()];
        // Recorded runs depend on the order of these draws.
        let tree_key = hash_key(&mut rng);
        let recovery = rng.next_u64();
        let ids = IdGenerator::new(config.me, wall, rng.next_u64());
        let first = RequestTag(rng.next_u64());
        let jitter = rng.next_u32();
        let chance = state::Chance {
            recovery,
            watches: hash_key(&mut rng),
        };
        // The store and the links take their timeouts and limits from the protocol's settings.
        let mut limits = zab_settings(&config, Ensemble::Members(members.clone()), has_peers);
        limits.mark = mark;
        limits.reconfigurable = config.reconfig != ReconfigRules::Disabled;
        limits.observer_masters = observer_masters;
        limits.observer_snapshots_max = observer_snapshots_max;
        limits.failover_timeout = failover_timeout;
        limits.delivers_ahead_of_disk = applies_ahead_of_disk;
        limits.pinned_bytes_max = budget.pinned_log();
        let mut snapshots = snapshot_policy(&config, budget, &limits, jitter);
        snapshots.scrub_interval = scrub_interval;
        let parts = StateConfig {
            wal: wal_config(&config),
            snapshots,
            watch_history_bytes: watch_history_bytes.min(budget.watch_history()),
            root_age,
            tree: TreeConfig {
                x509: certificates.offered,
                ..tree_config(&config, tree_key)
            },
        };
        let purpose = Purpose {
            listed: &members,
            migrates: !migrate_from.is_empty(),
        };
        let Found {
            mut state,
            recovered,
            ran_standalone,
        } = State::recover(&config, &parts, purpose, disk, &chance)
            .map_err(StartError::Recovery)?;
        state.show_members(&members, wall);
        let listed = members;
        let members = match state.members() {
            Some(stated) if !listed.is_empty() => stated.clone(),
            Some(_) | None => listed.clone(),
        };
        let (is_empty, records) = (recovered.is_empty(), recovered.records.len());
        let is_joining_observer =
            is_joining_observer(config.me, &listed, state.members(), &recovered);
        // At the end of a migration the promise is on the disk before the data. A server that stops in between has to
        // take the data again: as a member without data it could found an empty ensemble with others like it.
        let has_joined = recovered.promise.standing != Standing::Fresh;
        let is_migrating = !migrate_from.is_empty() && is_empty && !has_joined;
        let zab_recovered = zab_core::Recovered {
            promise: recovered.promise,
            base: recovered.base,
            records: recovered.records,
            committed: recovered.committed,
        };
        let zab = if is_migrating {
            // It rests until this server has a history, and another one takes its place.
            let nobody = QuorumRule::majority([ServerId(u64::MAX)]);
            let settings = zab_settings(&config, Ensemble::Voters(nobody), has_peers);
            Zab::start(settings, zab_recovered, rng, now)
        } else {
            let members = (&listed, state.members().cloned());
            let found = (zab_recovered, mark, ran_standalone);
            protocol(&config, &limits, members, found, rng, now)
        };
        let migrator = is_migrating.then(|| {
            state.begin_migration();
            let patience = (config.tick, config.init_limit, config.sync_limit);
            let tree = state.tree_config().clone();
            let me = (config.me, listed.len().max(1));
            Migrator::new(me, &migrate_from, patience, tree, now)
        });
        let mut nonces = ChaCha8Rng::from_seed(config.seed);
        nonces.set_stream(NONCE_STREAM);
        let mut peer_nonces = ChaCha8Rng::from_seed(config.seed);
        peer_nonces.set_stream(PEER_NONCE_STREAM);
        let storage_id = recovered.identity.storage_id;
        let chance = clients::Chance { ids, nonces };
        let mut replica = Replica {
            endpoints: Endpoints::new(&settings, &listed, lists(&zab, &state)),
            links: Links::new(&limits, storage_id, &members, (peer_auth, peer_nonces), now),
            clients: Clients::new(
                Arc::clone(&config),
                (certificates, kerberos),
                (has_peers, linearizable_reads),
                budget,
                chance,
                now,
            ),
            order: Order::new(Arc::clone(&config), has_peers, budget, first),
            leader: Leader::new(Arc::clone(&config)),
            report: Report::new(now, records),
            digests: Digests::new(config.me, config.tick, compares_digests),
            roster: Roster::new(config.me, now),
            monitor: Monitor::new(&settings, now),
            evictions: BTreeMap::new(),
            audit: Audit::new(audits),
            memory: Memory::new(budget),
            state,
            zab,
            zab_rests: is_migrating,
            migrator,
            role: Role::Looking,
            holds_connections,
            has_observer_masters: observer_masters,
            zab_settings: limits,
            routes: Routes::default(),
            config,
            members,
            is_joining_observer,
            dismisses_at: None,
            now,
            wall,
            findings: recovered.findings,
            work: VecDeque::new(),
            resumable: VecDeque::new(),
            outputs: VecDeque::new(),
            has_waiting_clients: false,
            restoring: Restoring::NOTHING,
            compat: super::compat::Queues::default(),
        };
        if !migrate_from.is_empty() && !is_migrating {
            replica.notify(Notice::Migration(Migration::Forgettable));
        }
        if !replica.may_serve() {
            replica.notify(Notice::Removed);
        }
        replica.settle();
        Ok(replica)
    }

    /// Our own protocol on a beginning that was made while this server ran.
    pub(super) fn protocol_from(&self, recovered: zab_core::Recovered) -> Zab {
        let mut rng = ChaCha8Rng::from_seed(self.config.seed);
        rng.set_stream(BEGINNING_STREAM);
        protocol(
            &self.config,
            &self.zab_settings,
            (&self.members, None),
            (recovered, DiskMark::None, false),
            rng,
            self.now,
        )
    }
}

/// The protocol of an ensemble, or of a server that stands alone if there are no members.
fn protocol(
    config: &Config,
    limits: &zab_core::Settings,
    (listed, stated): (&Membership, Option<Membership>),
    (recovered, mark, ran_standalone): (zab_core::Recovered, DiskMark, bool),
    rng: ChaCha8Rng,
    now: Instant,
) -> Zab {
    if listed.is_empty() {
        let settings = zab_settings(config, Ensemble::Standalone, false);
        return Zab::start(settings, recovered, rng, now);
    }
    let mut settings = limits.clone();
    settings.ensemble = Ensemble::Members(listed.clone());
    settings.snapshot_members = stated;
    settings.mark = mark;
    settings.ran_standalone = ran_standalone;
    Zab::start(settings, recovered, rng, now)
}

/// Bytes of the reply to a `getData` beside the data: header, length and Stat.
/// Source: `client-protocol.md` §1.3.
const DATA_REPLY_BYTES: usize = 88;

/// The longest data that a client whose frames have the same bound can read back. With a limit as
/// small as in a test, only the request has to fit, as with Apache.
fn data_bytes_max(frame_bytes_max: usize) -> usize {
    if frame_bytes_max < SMALL_FRAME_BYTES {
        frame_bytes_max
    } else {
        frame_bytes_max - DATA_REPLY_BYTES
    }
}

const SMALL_FRAME_BYTES: usize = 4 << 10;

/// Where in the seeded generator the chance that clients see is drawn.
const NONCE_STREAM: u64 = 1;
/// The same for the chance that other servers see.
const PEER_NONCE_STREAM: u64 = 2;
/// The same for the protocol of an ensemble that begins while this server runs.
const BEGINNING_STREAM: u64 = 3;

fn tree_config(config: &Config, hash_key: [u64; 2]) -> TreeConfig {
    TreeConfig {
        extended_types: config.extended_types,
        enforce_quota: config.enforce_quota,
        skip_acl: config.skip_acl,
        data_bytes_max: data_bytes_max(config.frame_bytes_max),
        digest: config.auth.digest.is_some(),
        sasl: config.auth.sasl.is_some(),
        anybody_of_sasl: anybody_of_sasl(&config.auth),
        ..TreeConfig::new(hash_key)
    }
}

fn anybody_of_sasl(rules: &AuthRules) -> Option<Arc<str>> {
    let anybody = rules.sasl.as_ref()?.anybody.as_deref()?;
    Some(Arc::from(anybody))
}

fn snapshot_policy(
    config: &Config,
    budget: MemoryBudget,
    protocol: &zab_core::Settings,
    jitter: u32,
) -> SnapshotPolicy {
    let mut policy = SnapshotPolicy::new(protocol);
    policy.records = config.snapshot_txns;
    policy.jitter = jitter;
    policy.entries_per_record = config.snapshot_nodes_per_txn;
    policy.log_bytes = config.snapshot_log_bytes;
    policy.log_lead_bytes = budget.log_lead();
    policy
}

fn wal_config(config: &Config) -> WalConfig {
    WalConfig {
        segment_bytes: config.segment_bytes,
        snapshots_kept: config.snapshots_kept,
        batch_bytes_max: 4 << 20,
        read_bytes: config.chunk_bytes,
        // The store allows repair if there are other voters.
        ..WalConfig::with_repair(config.me, Repair::Nobody)
    }
}

/// Log that a server alone keeps in memory at most: no learner asks for the log, so it should fit
/// the cache of a core.
const WINDOW_BYTES_ALONE: usize = 128 << 10;

fn zab_settings(config: &Config, ensemble: Ensemble, has_peers: bool) -> zab_core::Settings {
    let mut settings = zab_core::Settings::new(config.me, ensemble);
    settings.tick = config.tick;
    settings.init_limit = config.init_limit;
    settings.sync_limit = config.sync_limit;
    settings.finalize_wait = settings.finalize_wait.min(config.tick);
    settings.window_bytes_max = if has_peers {
        config.window_bytes_max
    } else {
        config.window_bytes_max.min(WINDOW_BYTES_ALONE)
    };
    settings.chunk_bytes = config.chunk_bytes;
    settings.learner_backlog_bytes_max = config.backlog_bytes_max;
    settings.counter_max = config.counter_max;
    settings
}
