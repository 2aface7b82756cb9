//! Removes old files between snapshots. The harness checks a crash after each operation.

use crate::support::disk::Crash;
use crate::support::harness::Harness;
use crate::support::model::txn;
use wal::{Lane, WalConfig};
use zk_types::{Epoch, Zxid};

/// A log that keeps everything, with six snapshots. Returns their zxids.
fn after_a_burst(seed: u64, is_for_undo: bool) -> (Harness, Vec<Zxid>) {
    let mut harness = Harness::without_crash_checks(seed);
    harness.config.snapshots_kept = WalConfig::SNAPSHOTS_KEPT_MAX;
    harness.restart(Crash::PowerLost);
    if is_for_undo {
        harness.wal.enable_undo(2);
    }
    harness.begin_epoch();
    let zxids = (0..6).map(|_| {
        for _ in 0..6 {
            harness.append_durably(Epoch(1), txn(1500, 1));
        }
        harness.snapshot_durably();
        harness.model.last().tail().0
    });
    let zxids = zxids.collect();
    harness.crash_every = 1;
    (harness, zxids)
}

/// Runs the disk and the space policy until both are idle.
fn settle(harness: &mut Harness) {
    harness.wal.flush();
    let mut rounds = 0..1_000_000;
    loop {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        harness.wal.make_room(Zxid::ZERO, 0);
        if !harness.run_one() {
            return harness.assert_disk_usage();
        }
    }
}

fn count_files(harness: &Harness, prefix: &str) -> usize {
    let files = harness.disk.files();
    let matching = files.iter().filter(|file| file.name.starts_with(prefix));
    matching.count()
}

#[test]
fn files_and_spares_go_as_the_undo_point_advances() {
    for seed in 0..3 {
        let (mut harness, zxids) = after_a_burst(seed, true);
        assert_eq!(harness.wal.oldest_state(), Zxid::ZERO);
        for (point, oldest) in [(0, 0), (3, 3), (5, 4)] {
            harness.append(Epoch(1), txn(10, 1));
            harness.wal.flush();
            harness.wal.set_undo_point(zxids[point]);
            settle(&mut harness);
            assert_eq!(harness.wal.oldest_state(), zxids[oldest]);
            assert_eq!(count_files(&harness, "snapshot.0"), 6 - oldest);
        }
        assert!(count_files(&harness, "spare.") <= 4);
    }
}

#[test]
fn a_purge_leaves_the_newest_snapshots_and_no_spare() {
    for (kept, oldest) in [(9, 0), (3, 3), (0, 5)] {
        let (mut harness, zxids) = after_a_burst(1, false);
        harness.wal.purge(kept);
        assert!(harness.wal.is_purging());
        settle(&mut harness);
        assert!(!harness.wal.is_purging());
        assert_eq!(harness.wal.oldest_state(), zxids[oldest]);
        assert_eq!(count_files(&harness, "spare."), 0);
    }
}

#[test]
fn a_purge_overrides_the_undo_window() {
    let (mut harness, zxids) = after_a_burst(1, true);
    harness.wal.purge(3);
    settle(&mut harness);
    assert_eq!(harness.wal.oldest_state(), zxids[3]);
}

/// A snapshot completes, and displaces the only other one, while a purge writes its manifest.
#[test]
pub(crate) fn the_log_stays_until_the_manifest_lists_the_next_snapshot() {
    for head_start in 0..12 {
        let mut harness = Harness::without_crash_checks(head_start);
        harness.config.snapshots_kept = 1;
        harness.restart(Crash::PowerLost);
        harness.begin_epoch();
        harness.append_durably(Epoch(1), txn(1500, 1));
        harness.snapshot_durably();
        for _ in 0..6 {
            harness.append_durably(Epoch(1), txn(1500, 2));
        }
        harness.take_snapshot(harness.model.last().tail().0);
        for _ in 0..head_start {
            harness.run_one();
        }
        harness.crash_every = 1;
        harness.slow_lane = Some(Lane::Log);
        harness.wal.purge(1);
        settle(&mut harness);
        assert_eq!(harness.wal.oldest_state(), harness.model.last().tail().0);
    }
}
