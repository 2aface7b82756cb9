//! Starts a server: recovers its data from disk, and builds its components from the settings.

use super::Replica;
use super::applying::Commits;
use super::endpoints::lists;
use super::fencing::Fence;
use super::listeners::Listeners;
use super::members::is_joining_observer;
use super::memory::Memory;
use super::preparing::Submissions;
use super::relaying::Routes;
use super::restoring::Restoring;
use super::status::Monitor;
use super::words::Words;
use crate::api::Config;
use crate::audit::Audit;
use crate::budget::MemoryBudget;
use crate::clients::{self, Clients};
use crate::digests::Digests;
use crate::endpoints::Endpoints;
use crate::leader::Leader;
use crate::messages::RequestTag;
use crate::migration::Migrator;
use crate::notice::{Migration, Notice};
use crate::order::Order;
use crate::report::Report;
use crate::rules::{ReadOnlyMode, ReconfigRules};
use crate::settings::Settings;
use crate::state::{self, Deployment, Recovery, State, StateConfig};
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
use zab_node::reconfiguration::ReadinessChecks;
use zab_node::store::SnapshotPolicy;
use zk_types::{Instant, Membership, ServerId, Standing, WallTime};
use znode_tree::TreeConfig;

/// Why a server cannot start from its disk.
#[derive(Debug, thiserror::Error)]
pub enum StartError<E: core::fmt::Debug + core::fmt::Display> {
    /// Recovery of the log and the snapshots failed.
    #[error("{0}{settings}", settings = settings_hint(.0))]
    Recovery(RecoveryError<E>),
}

/// Names the settings that a recovery error refers to.
fn settings_hint<E>(error: &RecoveryError<E>) -> &'static str {
    match error {
        RecoveryError::Damaged { .. } => {
            " (`zoo.cfg` lists the members; the directories are `vivarium-1` in `dataDir` and in `dataLogDir`)"
        }
        RecoveryError::OtherServer { .. } => {
            " (the server ID is in `myid`, and a standalone server without a `server.N` line has ID 1; the directories are `vivarium-1` in `dataDir` and in `dataLogDir`; see `vivarium refound --help`)"
        }
        RecoveryError::LogElsewhere { .. }
        | RecoveryError::LogMissing { .. }
        | RecoveryError::SnapshotsMissing { .. }
        | RecoveryError::OtherLog { .. }
        | RecoveryError::IdentityMissing { .. }
        | RecoveryError::IdentityDamaged { .. }
        | RecoveryError::StateRefused { .. } => {
            " (the snapshot directory is `vivarium-1` in `dataDir`; the log directory is `vivarium-1` in `dataLogDir`, or else in `dataDir`)"
        }
        RecoveryError::Disk { .. } | RecoveryError::UnknownVersion { .. } => "",
    }
}

impl Replica {
    /// Recovers from `disk` and starts. Outputs may be waiting.
    ///
    /// # Errors
    /// If the disk fails, or its data is unsafe to start from.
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
        let uplink = super::uplink::Uplink::new(&settings);
        let Settings {
            mut config,
            mut members,
            certificates,
            kerberos: _,
            audits,
            is_new,
            peer_auth,
            session_secrets: _,
            migrate_from,
            observer_masters,
            observer_snapshots_max,
            watch_history_bytes,
            memory_limit,
            root_age,
            first_counter,
            sizes,
            failover_timeout,
            applies_ahead_of_disk,
            holds_connections,
            shares_status: _,
            legacy_error_codes: _,
            has_spare_connections: _,
            linearizable_reads,
            compares_digests,
            scrub_interval,
            undo_window,
            turn_budget,
            listen: _,
            observer_port: _,
            address_history: _,
        } = settings.clone();
        // A migrating server may join without data. Two such servers must not bootstrap an empty
        // ensemble, so all servers have to be present.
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
        let budget = MemoryBudget::new(memory_limit, config.frame_bytes_max);
        budget.fit(&mut config);
        let config = Arc::new(config);
        let mut rng = ChaCha8Rng::from_seed(config.seed);
        let hash_key = |rng: &mut ChaCha8Rng| [rng.next_u64() ^ config.hash_salt, rng.next_u64()];
        // Recorded runs depend on the order of these draws.
        let tree_key = hash_key(&mut rng);
        let recovery = rng.next_u64();
        let ids = IdGenerator::new(config.me, wall, rng.next_u64());
        let first_tag = RequestTag(rng.next_u64());
        let jitter = rng.next_u32();
        let random = state::Randomness {
            recovery,
            watches: hash_key(&mut rng),
        };
        // The store and the links take their timeouts and limits from the protocol's settings.
        let mut base_settings =
            zab_settings(&config, Ensemble::Members(members.clone()), has_peers);
        base_settings.mark = mark;
        base_settings.first_counter = first_counter;
        base_settings.sizes = sizes;
        base_settings.reconfigurable = config.reconfig != ReconfigRules::Disabled;
        base_settings.observer_masters = observer_masters;
        base_settings.observer_snapshots_max = observer_snapshots_max;
        base_settings.failover_timeout = failover_timeout;
        base_settings.delivers_ahead_of_disk = applies_ahead_of_disk;
        base_settings.pinned_bytes_max = budget.pinned_log();
        let mut snapshots = snapshot_policy(&config, budget, &base_settings, jitter);
        snapshots.scrub_interval = scrub_interval;
        snapshots.undo_window = undo_window;
        let state_config = StateConfig {
            wal: wal_config(&config, sizes.log_batch_bytes),
            snapshots,
            watch_history_bytes: watch_history_bytes.min(budget.watch_history()),
            root_age,
            tree: TreeConfig {
                x509: certificates.offered,
                ..tree_config(&config, tree_key)
            },
        };
        let deployment = Deployment {
            listed: &members,
            migrates: !migrate_from.is_empty(),
        };
        let Recovery {
            mut state,
            recovered,
            ran_standalone,
            runs_standalone,
            history,
        } = State::recover(&config, &state_config, deployment, disk, &random)
            .map_err(StartError::Recovery)?;
        base_settings.runs_standalone = runs_standalone;
        base_settings.history = Some(history);
        state.publish_members(&members, wall);
        state.date_snapshots(now, wall, disk, &recovered.records);
        let listed = members;
        let former = state.store().former_members(&listed).cloned();
        let members = match state.members().or(former.as_ref()) {
            Some(logged) if !listed.is_empty() => logged.clone(),
            Some(_) | None => listed.clone(),
        };
        let (is_empty, records) = (recovered.is_empty(), recovered.records.len());
        let is_joining_observer =
            is_joining_observer(config.me, &listed, state.members(), &recovered);
        // At the cutover, the promise is written before the data. A server that crashes in between
        // must migrate again: as a member without data, it could bootstrap an empty ensemble with
        // others like it.
        let has_joined = recovered.promise.standing != Standing::Fresh;
        let is_migrating = !migrate_from.is_empty() && is_empty && !has_joined;
        let zab_recovered = zab_core::Recovered {
            promise: recovered.promise,
            base: recovered.base,
            records: recovered.records,
            committed: recovered.committed,
        };
        let zab = if is_migrating {
            // A placeholder that stays paused, and is replaced when the migration ends.
            let unreachable_quorum = QuorumRule::majority([ServerId(u64::MAX)]);
            let settings = zab_settings(&config, Ensemble::Voters(unreachable_quorum), has_peers);
            Zab::start(settings, zab_recovered, rng, now)
        } else {
            let mut settings = base_settings.clone();
            settings.snapshot_members = state.members().cloned();
            settings.ran_standalone = ran_standalone;
            let first = former.as_ref().unwrap_or(&listed);
            start_zab(&config, settings, first, zab_recovered, rng, now)
        };
        let migrator = is_migrating.then(|| {
            state.begin_migration();
            let tree = state.tree_config().clone();
            Migrator::new(&config, listed.len().max(1), &migrate_from, tree, now)
        });
        let mut nonces = ChaCha8Rng::from_seed(config.seed);
        nonces.set_stream(NONCE_STREAM);
        let mut peer_nonces = ChaCha8Rng::from_seed(config.seed);
        peer_nonces.set_stream(PEER_NONCE_STREAM);
        let storage_id = recovered.identity.storage_id;
        let random = clients::Randomness { ids, nonces };
        let mut replica = Replica {
            endpoints: Endpoints::new(&settings, &listed, lists(&zab, &state)),
            links: Links::new(
                &base_settings,
                storage_id,
                &members,
                (peer_auth, peer_nonces),
                now,
            ),
            clients: Clients::new(
                Arc::clone(&config),
                &settings,
                has_peers,
                budget,
                random,
                now,
            ),
            order: Order::new(
                Arc::clone(&config),
                has_peers,
                budget,
                turn_budget,
                first_tag,
            ),
            leader: Leader::new(Arc::clone(&config), &settings, has_peers),
            report: Report::new(now, records),
            digests: Digests::new(config.me, config.tick, compares_digests),
            roster: Roster::new(config.me, now),
            monitor: Monitor::new(&settings, now),
            evictions: BTreeMap::new(),
            audit: Audit::new(audits, config.auth.digest.unwrap_or_default()),
            memory: Memory::new(budget, config.me),
            state,
            zab,
            is_zab_paused: is_migrating,
            migrator,
            role: Role::Looking,
            holds_connections,
            has_observer_masters: observer_masters,
            zab_settings: base_settings,
            routes: Routes::default(),
            fence: Fence::default(),
            uplink,
            listeners: Listeners::default(),
            readiness: ReadinessChecks::default(),
            config,
            members,
            is_joining_observer,
            stop_serving_at: None,
            now,
            wall,
            findings: recovered.findings,
            work: VecDeque::new(),
            words: Words::new(turn_budget),
            commits: Commits::new(turn_budget),
            submissions: Submissions::new(turn_budget),
            resumable: VecDeque::new(),
            outputs: VecDeque::new(),
            has_waiting_clients: false,
            has_proposed: false,
            restoring: Restoring::NOTHING,
            compat: super::compat::Queues::default(),
        };
        if replica.config.seed == [0; 32] {
            replica.notify(Notice::DefaultSeed);
        }
        if !migrate_from.is_empty() && !is_migrating {
            replica.notify(Notice::Migration(Migration::Forgettable));
        }
        if let Some(defect) = replica.state.store().wal().defect().cloned() {
            replica.notify(Notice::NotWhole(defect));
        }
        if !replica.may_serve() {
            replica.notify(Notice::Removed);
        }
        replica.settle();
        if replica
            .waiting()
            .is_some_and(|it| it.need == crate::Need::OtherVoters)
        {
            replica.report_waiting();
        }
        Ok(replica)
    }

    /// Starts the ZAB instance that replaces the paused one.
    pub(super) fn start_zab_after_migration(&self, recovered: zab_core::Recovered) -> Zab {
        let mut rng = ChaCha8Rng::from_seed(self.config.seed);
        rng.set_stream(MIGRATION_STREAM);
        let (mut settings, now) = (self.zab_settings.clone(), self.now);
        settings.mark = DiskMark::None;
        start_zab(&self.config, settings, &self.members, recovered, rng, now)
    }
}

/// Starts ZAB for the listed members, or standalone if there are none.
fn start_zab(
    config: &Config,
    mut settings: zab_core::Settings,
    listed: &Membership,
    recovered: zab_core::Recovered,
    rng: ChaCha8Rng,
    now: Instant,
) -> Zab {
    if listed.is_empty() {
        let mut standalone = zab_settings(config, Ensemble::Standalone, false);
        standalone.runs_standalone = settings.runs_standalone;
        standalone.sizes = settings.sizes;
        standalone.history = settings.history;
        return Zab::start(standalone, recovered, rng, now);
    }
    settings.ensemble = Ensemble::Members(listed.clone());
    Zab::start(settings, recovered, rng, now)
}

/// The overhead of a `getData` reply: header, length and Stat. Source: `client-protocol.md` §1.3.
const DATA_REPLY_BYTES: usize = 88;

/// The longest data that a client with the same frame limit can read back. With very small limits,
/// as in tests, only the request has to fit, as in Apache.
fn data_bytes_max(frame_bytes_max: usize) -> usize {
    if frame_bytes_max < SMALL_FRAME_BYTES {
        frame_bytes_max
    } else {
        frame_bytes_max - DATA_REPLY_BYTES
    }
}

const SMALL_FRAME_BYTES: usize = 4 << 10;

// Independent streams of the random generator, which all use the same seed.
const NONCE_STREAM: u64 = 1;
const PEER_NONCE_STREAM: u64 = 2;
const MIGRATION_STREAM: u64 = 3;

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
    policy.kept_state_bytes_max = budget.kept_tree();
    policy
}

fn wal_config(config: &Config, batch_bytes_max: usize) -> WalConfig {
    WalConfig {
        segment_bytes: config.segment_bytes,
        snapshots_kept: config.snapshots_kept,
        batch_bytes_max,
        read_bytes: config.chunk_bytes,
        // The store allows repair if there are other voters.
        ..WalConfig::with_repair(config.me, Repair::Nobody)
    }
}

/// The in-memory log of a standalone server. No learner needs it, so it is sized to fit a CPU
/// cache.
const STANDALONE_WINDOW_BYTES: usize = 128 << 10;

fn zab_settings(config: &Config, ensemble: Ensemble, has_peers: bool) -> zab_core::Settings {
    let mut settings =
        zab_core::Settings::recommended(config.me, ensemble, zab_core::History::default());
    settings.readmits_itself = false;
    settings.tick = config.tick;
    settings.init_limit = config.init_limit;
    settings.sync_limit = config.sync_limit;
    settings.finalize_wait = settings.finalize_wait.min(config.tick);
    settings.window_bytes_max = if has_peers {
        config.window_bytes_max
    } else {
        config.window_bytes_max.min(STANDALONE_WINDOW_BYTES)
    };
    settings.chunk_bytes = config.chunk_bytes;
    settings.learner_backlog_bytes_max = config.backlog_bytes_max;
    settings.counter_max = config.counter_max;
    settings
}
