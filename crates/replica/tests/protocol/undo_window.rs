//! How long a server keeps files for undo.

use crate::support::*;
use replica::io::Input;
use replica::{Command, Config, Settings};
use std::time::Duration;

const WINDOW: Duration = Duration::from_secs(600);
const STEP: Duration = Duration::from_secs(60);

fn settings() -> Settings {
    let mut settings = Settings::from(Config {
        segment_bytes: 4096,
        snapshots_kept: 1,
        ..config()
    });
    settings.undo_window = Some(WINDOW);
    settings
}

/// Takes four snapshots, one step apart. Each is followed at once by more than a segment of writes.
fn after_a_burst() -> Standalone {
    let mut server = Standalone::start_on(MemoryDisk::default(), settings());
    for round in 0..4 {
        let mut client = server.connect();
        server.input(Input::Command(Command::TakeSnapshot));
        server.run();
        for index in 0..3 {
            let path = format!("/{round}-{index}");
            server.assert_ok(&mut client, &create(&path, &[0; 3000], 0));
        }
        server.advance(STEP);
    }
    server
}

fn snapshots(server: &Standalone) -> usize {
    let files = server.disk.files.keys();
    files
        .filter(|file| file.name.starts_with("snapshot.0"))
        .count()
}

/// A snapshot is needed until the next one is as old as the window.
fn check_expiry(between_steps: impl Fn(Standalone) -> Standalone) {
    let mut server = after_a_burst();
    server.advance(WINDOW.saturating_sub(STEP * 4 + STEP / 2));
    for expected in [4, 4, 3, 2, 1, 1] {
        server = between_steps(server);
        assert_eq!(snapshots(&server), expected);
        server.advance(STEP);
        assert!(snapshots(&server) >= expected - 1);
    }
}

#[test]
pub(crate) fn an_idle_server_releases_each_snapshot_when_its_window_ends() {
    check_expiry(|server| server);
}

#[test]
pub(crate) fn restarts_neither_prolong_nor_shorten_the_window() {
    check_expiry(|server| Standalone::start_at(server.now, server.into_disk(), settings()));
}

#[test]
fn the_time_during_which_a_server_was_down_counts() {
    let server = after_a_burst();
    let server = Standalone::start_at(server.now + WINDOW, server.into_disk(), settings());
    assert_eq!(snapshots(&server), 1);
}

#[test]
fn a_clock_that_went_back_costs_one_more_window_at_most() {
    let mut server = Standalone::start_on(after_a_burst().into_disk(), settings());
    server.advance(WINDOW.saturating_sub(STEP));
    assert_eq!(snapshots(&server), 4);
    server.advance(STEP);
    assert_eq!(snapshots(&server), 1);
}
