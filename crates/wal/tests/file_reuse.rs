//! Large snapshots, segment sizes and segment reuse.

use crate::support::disk::Crash;
use crate::support::harness::{Harness, recover};
use crate::support::model::txn;
use wal::DiskOp;
use zk_types::Epoch;

#[test]
fn a_long_snapshot_is_synced_while_it_is_written() {
    let mut harness = Harness::without_crash_checks(2);
    harness.begin_epoch();
    harness.run_all();
    let meta = harness.model.last().meta_at(harness.model.last().tail().0);
    let mut synced_at = |chunk_bytes: usize| {
        harness
            .wal
            .try_begin_snapshot(meta.clone().unwrap())
            .unwrap();
        let mut synced_at = Vec::new();
        for chunk in 0..10 {
            harness
                .wal
                .try_snapshot_chunk(&vec![7; chunk_bytes])
                .unwrap();
            let mut rounds = 0..100_000;
            while let Some(task) = harness.wal.poll_task() {
                assert!(rounds.next().is_some(), "the log never runs out of tasks");
                if matches!(task.op, DiskOp::Sync { .. }) {
                    synced_at.push(chunk);
                }
            }
        }
        harness.wal.abandon_snapshot();
        synced_at
    };
    assert_eq!(synced_at(200 << 10), [2, 5, 8], "in a growing file");
    assert_eq!(
        synced_at(50 << 10),
        [2, 5, 8],
        "within the abandoned snapshot's file"
    );
    assert_eq!(
        synced_at(400 << 10),
        [0, 1, 2, 3, 4, 6, 8],
        "within that file, then past its end"
    );
}

#[test]
fn only_a_hurried_snapshot_is_synced_in_large_steps() {
    let mut harness = Harness::without_crash_checks(2);
    harness.begin_epoch();
    harness.run_all();
    let meta = harness.model.last().meta_at(harness.model.last().tail().0);
    let wal = &mut harness.wal;
    // The first grows its file, and the others reuse it.
    for (is_hurried, expected) in [(true, 1), (true, 1), (false, 9)] {
        wal.try_begin_snapshot(meta.clone().unwrap()).unwrap();
        if is_hurried {
            wal.hurry_snapshot();
        }
        for _ in 0..9 {
            wal.try_snapshot_chunk(&vec![7; 1 << 20]).unwrap();
        }
        let tasks = std::iter::from_fn(|| wal.poll_task()).take(1_000);
        let syncs = tasks.filter(|it| matches!(it.op, DiskOp::Sync { .. }));
        assert_eq!(syncs.count(), expected);
        wal.abandon_snapshot();
    }
}

#[test]
fn a_snapshot_longer_than_one_read_is_found_whole() {
    let mut harness = Harness::without_crash_checks(2);
    harness.begin_epoch();
    harness.run_all();
    let meta = harness.model.last().meta_at(harness.model.last().tail().0);
    harness
        .wal
        .try_begin_snapshot(meta.clone().unwrap())
        .unwrap();
    harness.wal.try_snapshot_chunk(&vec![7; 3 << 20]).unwrap();
    harness.wal.try_finish_snapshot().unwrap();
    crate::scrub::run(&mut harness.wal, &mut harness.disk);
    let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
    assert_eq!(recovered.base.map(|(_, meta)| meta), meta);
}

#[test]
fn dead_segments_of_the_configured_size_are_kept_as_spares() {
    let mut harness = Harness::without_crash_checks(6);
    harness.config.snapshots_kept = 1;
    harness.restart(Crash::PowerLost);
    harness.begin_epoch();
    let spares = |harness: &Harness| {
        let files = harness.disk.files();
        let spares = files.iter().filter(|file| file.name.starts_with("spare"));
        spares.count()
    };
    let append_and_snapshot = |harness: &mut Harness| {
        for _ in 0..20 {
            harness.append(Epoch(1), txn(1500, 1));
        }
        harness.run_all();
        harness.snapshot_durably();
        harness.assert_disk_usage();
    };
    append_and_snapshot(&mut harness);
    assert!(spares(&harness) > 4, "all that the snapshot freed");
    // Spares of another size cannot be reused.
    harness.config.segment_bytes = 8192;
    harness.restart(Crash::PowerLost);
    harness.run_all();
    assert_eq!(spares(&harness), 0);
    append_and_snapshot(&mut harness);
    append_and_snapshot(&mut harness);
    let kept = spares(&harness);
    assert!(kept >= 4);
    append_and_snapshot(&mut harness);
    assert!(spares(&harness) <= kept + 1, "they are reused");
}

#[test]
fn the_first_segment_is_smaller_than_the_configured_size() {
    let mut harness = Harness::without_crash_checks(2);
    harness.config.segment_bytes = 1 << 20;
    harness.restart(Crash::PowerLost);
    harness.run_all();
    let files = harness.disk.files();
    let segments = files.iter().filter(|file| file.name.starts_with("log."));
    let lengths: Vec<usize> = segments
        .map(|file| harness.disk.contents(file).unwrap().len())
        .collect();
    assert_eq!(lengths, [1 << 14]);
}
