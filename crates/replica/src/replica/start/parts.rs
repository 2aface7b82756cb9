//! Derives the settings of a server's parts from its own.

use crate::api::Config;
use crate::budget::MemoryBudget;
use crate::rules::ReconfigRules;
use crate::settings::Settings;
use crate::state::StateConfig;
use alloc::sync::Arc;
use auth::AuthRules;
use wal::{Repair, WalConfig};
use zab_core::{DiskMark, Ensemble};
use zab_store::SnapshotPolicy;
use znode_tree::TreeConfig;

/// The store and the links take their timeouts and limits from these settings too.
pub(super) fn protocol(settings: &Settings, budget: MemoryBudget) -> zab_core::Settings {
    let (config, listed) = (&settings.config, &settings.members);
    let mut protocol = zab_settings(
        config,
        Ensemble::Members(listed.clone()),
        !listed.is_empty(),
    );
    // A migrating server may join without data. Two such servers must not bootstrap an empty
    // ensemble, so all servers have to be present.
    if settings.is_new && settings.migrate_from.is_empty() {
        protocol.mark = DiskMark::New;
    }
    protocol.first_counter = settings.first_counter;
    protocol.sizes = settings.sizes;
    protocol.reconfigurable = config.reconfig != ReconfigRules::Disabled;
    protocol.observer_masters = settings.observer_masters;
    protocol.observer_snapshots_max = settings.observer_snapshots_max;
    protocol.failover_timeout = settings.failover_timeout;
    protocol.delivers_ahead_of_disk = settings.applies_ahead_of_disk;
    protocol.pinned_bytes_max = budget.pinned_log();
    protocol
}

pub(super) fn state(
    settings: &Settings,
    budget: MemoryBudget,
    protocol: &zab_core::Settings,
    (tree_key, jitter): ([u64; 2], u32),
) -> StateConfig {
    let config = &settings.config;
    let mut snapshots = snapshot_policy(config, budget, protocol, jitter);
    snapshots.scrub_interval = settings.scrub_interval;
    snapshots.undo_window = settings.undo_window;
    StateConfig {
        wal: wal_config(config, settings.sizes.log_batch_bytes),
        snapshots,
        watch_history_bytes: settings.watch_history_bytes.min(budget.watch_history()),
        root_age: settings.root_age,
        tree: TreeConfig {
            x509: settings.certificates.offered,
            ..tree_config(config, tree_key)
        },
    }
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
        // The store decides instead.
        ..WalConfig::with_repair(config.me, Repair::Nobody)
    }
}

/// The in-memory log of a standalone server. No learner needs it, so it is sized to fit a CPU
/// cache.
const STANDALONE_WINDOW_BYTES: usize = 128 << 10;

pub(super) fn zab_settings(
    config: &Config,
    ensemble: Ensemble,
    has_peers: bool,
) -> zab_core::Settings {
    let mut settings =
        zab_core::Settings::recommended(config.me, ensemble, zab_core::History::default());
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
