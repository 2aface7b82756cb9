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
            never_used: (settings.never_used_ms).map(|ms| Duration::from_millis(ms.unsigned_abs())),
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
    server.migrate_from = settings.migration.map_or_default(Setup::migrate_from);
    server.holds_connections = settings.holding.is_on_at(index);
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
    if let Some(window) = settings.undo_window {
        server.undo_window = Some(Duration::from_micros(window));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_script::options::Profile;
    use sim_script::scenario::Scenario;

    fn server_of(scenario: &str, index: usize) -> replica::Settings {
        let scenario = Scenario::read(scenario).unwrap();
        server_settings(index, &scenario.script.knobs)
    }

    /// Compares whole settings, so that a field that the library gains is compared too.
    #[test]
    fn the_shipped_mechanisms_are_the_defaults_of_the_library() {
        for (index, slower) in [(0, 1), (1, 1), (2, 3), (20, 1)] {
            // The sample zoo.cfg has a tick of two seconds.
            let tick = Duration::from_secs(2) * slower;
            let text = format!("shipped mechanisms\nknob tick = {}", tick.as_micros());
            let server = server_of(&text, index);
            let (own, mut shipped) = (server.clone(), replica::Settings::new(id(index)));
            for time in [
                &mut shipped.failover_timeout,
                &mut shipped.scrub_interval,
                &mut shipped.undo_window,
            ] {
                *time = time.map(|it| it * slower);
            }
            let scaled = |time: Duration| {
                let ticks = time.as_micros() / shipped.config.tick.as_micros();
                tick * u32::try_from(ticks).unwrap()
            };
            shipped.config = Config {
                tick,
                sync_limit: 5,
                session_timeout_min: scaled(shipped.config.session_timeout_min),
                session_timeout_max: scaled(shipped.config.session_timeout_max),
                // Sizes stay small, so that a short run reaches them.
                snapshot_txns: own.config.snapshot_txns,
                fetch_nodes_min: own.config.fetch_nodes_min,
                segment_bytes: own.config.segment_bytes,
                window_bytes_max: own.config.window_bytes_max,
                backlog_bytes_max: own.config.backlog_bytes_max,
                chunk_bytes: own.config.chunk_bytes,
                reaper: ReaperRules {
                    interval: own.config.reaper.interval,
                    ..shipped.config.reaper
                },
                // What simulated clients need.
                auth: own.config.auth,
                extended_types: own.config.extended_types,
                four_letter_words: own.config.four_letter_words,
                ..shipped.config.clone()
            };
            shipped.observer_snapshots_max = own.observer_snapshots_max;
            shipped.watch_history_bytes = own.watch_history_bytes;
            shipped.certificates.supers = own.certificates.supers;
            shipped.kerberos.realm = own.kerberos.realm;
            assert_eq!(format!("{server:?}"), format!("{shipped:?}"));
        }
    }

    #[test]
    fn a_bare_scenario_lacks_what_an_operator_can_turn_off() {
        let mechanisms = |settings: replica::Settings| {
            let text = format!("{settings:#?}");
            let fields = text.lines().filter_map(|line| line.strip_prefix("    "));
            let is_on = |it: &&str| it.ends_with(": true,") || it.ends_with(": Some(");
            let on = fields.filter(|it| !it.starts_with(' ')).filter(is_on);
            Vec::from_iter(on.map(str::to_owned))
        };
        assert!(!mechanisms(replica::Settings::new(id(0))).is_empty());
        assert_eq!(
            mechanisms(server_of("bare mechanisms", 0)),
            ["applies_ahead_of_disk: true,"],
            "a switch needs a knob that is off in settings/baseline.rs, and on in settings/shipped.rs"
        );
    }

    #[test]
    fn a_run_with_the_defaults_has_the_shipped_settings() {
        let runs = (0..40)
            .flat_map(|seed| Profile::with_settings().map(move |it| Settings::draw(seed, it)));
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
