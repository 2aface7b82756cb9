//! What a server of a seed is told before it starts.

use replica::{
    Config, ConnectLimits, FourLetterWords, Limits, LocalSessions, ReadOnlyMode, ReaperRules,
    ReconfigRules, SessionRules,
};
use sim_script::members::id;
use sim_script::settings::{Locality, Minority, Settings};
use std::time::Duration;

pub(super) fn config(index: usize, settings: &Settings) -> Config {
    Config {
        tick: Duration::from_micros(settings.tick),
        init_limit: settings.init_limit,
        sync_limit: settings.sync_limit,
        session_timeout_min: Duration::from_micros(settings.session_timeout.0),
        session_timeout_max: Duration::from_micros(settings.session_timeout.1),
        outstanding_max: settings.outstanding_max,
        frame_bytes_max: settings.frame_bytes_max,
        snapshot_txns: settings.snapshot_txns,
        snapshot_nodes_per_txn: settings.snapshot_nodes_per_txn,
        fetch_nodes_min: 0,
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
            read_only: match settings.minority {
                Minority::Silent => ReadOnlyMode::Off,
                Minority::Readable => ReadOnlyMode::On,
            },
        },
        reaper: ReaperRules {
            interval: Duration::from_micros(settings.tick * 2),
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
