//! Builds a server's configuration from the run's settings.

use super::{peer_auth, security};
use replica::{
    Config, ConnectLimits, FourLetterWords, Limits, LocalSessions, ReadOnlyMode, ReaperRules,
    ReconfigRules, SessionRules,
};
use sim_script::members::id;
use sim_script::settings::migration::Setup;
use sim_script::settings::{Locality, ReadOnly, Settings};
use std::time::Duration;

/// Everything but the member list, the addresses and the random seed.
pub fn server_settings(index: usize, settings: &Settings) -> replica::Settings {
    let mut server = replica::Settings::from(config(index, settings));
    configure(&mut server, index, settings);
    server
}

pub(super) fn config(index: usize, settings: &Settings) -> Config {
    Config {
        tick: Duration::from_micros(settings.timing(index).tick),
        init_limit: settings.init_limit,
        sync_limit: settings.timing(index).sync_limit,
        session_timeout_min: Duration::from_micros(settings.session_timeout.0),
        session_timeout_max: Duration::from_micros(settings.session_timeout.1),
        outstanding_max: settings.outstanding_max,
        frame_bytes_max: settings.frame_bytes_max,
        snapshot_txns: settings.snapshot_txns,
        snapshot_nodes_per_txn: settings.snapshot_nodes_per_txn,
        snapshot_log_bytes: settings.snapshot_log_bytes,
        snapshots_kept: settings.snapshots_kept,
        segment_bytes: settings.segment_bytes,
        window_bytes_max: settings.window_bytes_max,
        backlog_bytes_max: settings.backlog_bytes_max,
        chunk_bytes: settings.chunk_bytes,
        counter_max: settings.counter_max,
        four_letter_words: FourLetterWords::All,
        extended_types: true,
        sessions: SessionRules {
            local: match settings.locality {
                Locality::Global => LocalSessions::Never,
                Locality::Local => LocalSessions::Always,
                Locality::UntilEphemeral => LocalSessions::UntilEphemeral,
            },
            read_only: match settings.read_only {
                ReadOnly::Off => ReadOnlyMode::Off,
                ReadOnly::On => ReadOnlyMode::On,
            },
        },
        reaper: ReaperRules {
            interval: Duration::from_micros(settings.reaper_interval()),
            ..ReaperRules::default()
        },
        reconfig: if settings.reconfigures {
            ReconfigRules::Checked { voters_min: 1 }
        } else {
            ReconfigRules::default()
        },
        limits: limits(settings),
        ..Config::new(id(index))
    }
}

fn limits(settings: &Settings) -> Limits {
    let connects = ConnectLimits {
        tokens_max: settings.connects_max,
        fill_interval: Duration::from_micros(settings.tick),
        fill_tokens: settings.connects_max,
        opening_takes: 1,
        opening_locally_takes: 1,
        resuming_takes: 1,
        drops: None,
    };
    Limits {
        connects: (settings.connects_max > 0).then_some(connects),
        requests_max: settings.requests_max,
        ..Limits::default()
    }
}

/// Adds the settings that no fault changes.
pub(super) fn configure(server: &mut replica::Settings, index: usize, settings: &Settings) {
    server.migrate_from = settings
        .migration
        .map(Setup::migrate_from)
        .unwrap_or_default();
    server.holds_connections = settings.holding.is_on_at(index);
    server.holds_first_clients = settings.holds_first_clients;
    server.shares_status = settings.shares_status(index);
    server.linearizable_reads = settings.linearizable_reads;
    server.observer_masters = settings.observer_masters;
    let failover_timeout = settings.failover_timeout;
    server.failover_timeout = failover_timeout.map(Duration::from_micros);
    server.applies_ahead_of_disk = settings.applies_ahead;
    server.compares_digests = settings.digests.is_on_at(index);
    server.memory_limit = settings.memory_limits.get(index).copied();
    server.sizes = settings.sizes;
    server.turn_budget = settings.turn_budget.unwrap_or(server.turn_budget);
    if let Some(crowd) = settings.crowd {
        server.turn_budget = usize::try_from(crowd.turn_work).unwrap_or(usize::MAX);
    }
    server.first_counter = settings.first_counter;
    server.root_age = settings.work.root_age;
    server.peer_auth = peer_auth::rules(settings.peer_auth);
    security::configure(server, settings);
    if !settings.has_defaults {
        // Runs have few observers, which reach no higher limit.
        server.observer_snapshots_max = core::num::NonZeroUsize::MIN;
        server.watch_history_bytes = settings.watch_history_bytes();
        server.scrub_interval = settings.scrub_interval.map(Duration::from_micros);
        server.undo_window = (index > 0).then(|| server.config.tick * 4);
        server.config.fetch_nodes_min = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_script::options::Profile;

    #[test]
    fn a_run_with_the_defaults_has_the_shipped_settings() {
        let runs = (0..40).flat_map(|seed| Profile::ALL.map(|it| Settings::draw(seed, it)));
        for settings in runs.filter(|settings| settings.has_defaults) {
            let server = server_settings(0, &settings);
            let shipped = replica::Settings::new(id(0));
            let drawn = server.config.clone();
            let expected = Config {
                // From the sample zoo.cfg.
                tick: Duration::from_secs(2),
                sync_limit: 5,
                session_timeout_min: Duration::from_secs(4),
                session_timeout_max: Duration::from_secs(40),
                // Optional features, and the segment size.
                auth: drawn.auth,
                skip_acl: drawn.skip_acl,
                enforce_quota: drawn.enforce_quota,
                extended_types: drawn.extended_types,
                four_letter_words: drawn.four_letter_words,
                reconfig: drawn.reconfig,
                segment_bytes: drawn.segment_bytes,
                // It scales with the memory limit.
                frame_bytes_max: if settings.has_load() {
                    drawn.frame_bytes_max
                } else {
                    shipped.config.frame_bytes_max
                },
                ..shipped.config.clone()
            };
            assert_eq!(format!("{:?}", server.config), format!("{expected:?}"));
            let mechanisms = |it: &replica::Settings| {
                let switches = [
                    it.holds_connections,
                    it.applies_ahead_of_disk,
                    it.shares_status,
                    it.compares_digests,
                ];
                (
                    switches,
                    it.failover_timeout,
                    it.scrub_interval,
                    it.undo_window,
                    it.watch_history_bytes,
                )
            };
            assert_eq!(mechanisms(&server), mechanisms(&shipped));
        }
    }
}
