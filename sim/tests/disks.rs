//! Tests that acknowledged writes survive a disk fault. A [`Stage`] is a simulated ensemble that a
//! test drives step by step, while the simulator checks its invariants.

use crate::helpers::counter;
use client_core::{ClientRequest, Create, CreateMode, CreateReply, Response};
use sim::{Crash, Fault, IoFault, LieKind, Report, Stage, StageOptions};
use std::assert_matches;
use zk_types::{Acl, Perms};

const NODE: &str = "/acknowledged";

fn create() -> ClientRequest {
    ClientRequest::Create(Create {
        path: NODE.to_owned(),
        data: Some(b"x".to_vec()),
        acl: vec![Acl::world(Perms::ALL)],
        mode: CreateMode::Persistent,
        reply: CreateReply::Path,
    })
}

/// A run with an acknowledged znode in the middle of its history.
fn prepare(seed: u64, snapshot_txns: u32) -> Stage {
    prepare_with(
        seed,
        StageOptions {
            snapshot_txns,
            ..StageOptions::default()
        },
    )
}

fn prepare_with(seed: u64, options: StageOptions) -> Stage {
    let mut stage = Stage::new(seed, options);
    stage.work_ms(2_000);
    stage.ask(0, create()).expect("no fault yet");
    stage.work_ms(2_000);
    stage
}

/// Checks that all servers serve again, and that the znode exists.
fn finish(mut stage: Stage) -> Report {
    stage.settle();
    let exists = ClientRequest::Exists {
        path: NODE.to_owned(),
        watch: None,
    };
    let answer = (0..20).find_map(|_| stage.ask(1, exists.clone()).ok());
    assert_matches!(answer, Some(Response::Exists(Some(_))));
    stage.finish()
}

pub(crate) fn power_loss() -> Option<Crash> {
    Some(Crash::lost().back_after(1_000_000))
}

#[test]
fn data_of_a_failed_sync_is_not_acknowledged_from_the_cache() {
    for seed in 1..4 {
        let mut stage = prepare(seed, 10_000);
        let follower = stage.follower();
        assert!(stage.inject(Fault::IoErrors {
            server: follower,
            error: IoFault::SyncError,
            duration: 60_000_000,
            crash: None
        }));
        stage.work_ms(4_000);
        stage.cut_power(follower);
        stage.work_ms(500);
        stage.start(follower);
        let report = finish(stage);
        assert_eq!(counter(&report, "failed sync"), 1);
    }
}

#[test]
fn a_server_stops_when_an_operation_fails_and_comes_back() {
    let kinds = [
        (IoFault::WriteError, "write error"),
        (IoFault::ShortWrite, "short write"),
        (IoFault::NoDescriptor, "out of descriptors"),
        (IoFault::ReadOnly, "read-only disk"),
        (IoFault::LogGone, "log disk gone"),
    ];
    for (kind, name) in kinds {
        let mut stage = prepare(5, 200);
        let leader = stage.leader();
        assert!(stage.inject(Fault::IoErrors {
            server: leader,
            error: kind,
            duration: 2_000_000,
            crash: None
        }));
        stage.work_ms(4_000);
        let report = finish(stage);
        assert!(counter(&report, name) > 0, "{name}");
    }
}

#[test]
fn a_server_is_not_whole_while_its_snapshot_disk_is_missing() {
    let mut stage = prepare(6, 20);
    let leader = stage.leader();
    assert!(stage.inject(Fault::IoErrors {
        server: leader,
        error: IoFault::SnapshotsGone,
        duration: 2_000_000,
        crash: None
    }));
    stage.work_ms(4_000);
    let report = finish(stage);
    assert!(counter(&report, "snapshot disk gone") > 0);
    assert!(counter(&report, "reason: not-whole") > 0);
}

#[test]
fn snapshots_wait_for_space_and_nobody_stops() {
    let options = StageOptions {
        snapshot_txns: 20,
        segment_bytes: Some(1 << 20),
        ..StageOptions::default()
    };
    let mut stage = prepare_with(7, options);
    let leader = stage.leader();
    let crashes = stage.noted("dies");
    assert!(stage.inject(Fault::IoErrors {
        server: leader,
        error: IoFault::Full,
        duration: 1_500_000,
        crash: None
    }));
    stage.work_ms(1_000);
    assert_eq!(stage.noted("dies"), crashes);
    stage.work_ms(3_000);
    let report = finish(stage);
    assert!(counter(&report, "disk full at a write") > 0);
    assert!(counter(&report, "waited for space") > 0);
}

#[test]
fn a_full_snapshot_disk_does_not_block_the_log() {
    let mut stage = prepare(7, 20);
    let crashes = stage.noted("dies");
    for server in 0..3 {
        assert!(stage.inject(Fault::IoErrors {
            server,
            error: IoFault::SnapshotsFull,
            duration: 60_000_000,
            crash: None
        }));
    }
    stage.work_ms(10_000);
    assert_eq!(stage.noted("dies"), crashes);
    let report = finish(stage);
    assert!(counter(&report, "snapshot disk full") > 0);
}

#[test]
fn running_out_of_space_in_a_sync_stops_a_server() {
    let mut stage = prepare(8, 20);
    let leader = stage.leader();
    assert!(stage.inject(Fault::IoErrors {
        server: leader,
        error: IoFault::FullAtSync,
        duration: 2_000_000,
        crash: None
    }));
    stage.work_ms(4_000);
    let report = finish(stage);
    assert!(counter(&report, "disk full at a sync") > 0);
}

#[test]
fn a_sync_of_a_snapshot_may_end_long_after_later_ones_of_the_log() {
    let mut stage = prepare(9, 20);
    for server in 0..3 {
        assert!(stage.inject(Fault::StallQueue {
            server,
            background: true,
            duration: 1_500_000,
            crash: None
        }));
    }
    stage.work_ms(4_000);
    finish(stage);
}

#[test]
fn one_corrupt_copy_of_metadata_is_repaired() {
    for file in ["promise", "manifest", "identity"] {
        for copy in 0..2 {
            let mut stage = prepare(10, 10_000);
            let follower = stage.follower();
            let file = file.to_owned();
            assert!(stage.inject(Fault::CorruptCopy {
                server: follower,
                file,
                copy,
                crash: power_loss()
            }));
            stage.work_ms(1_000);
            finish(stage);
        }
    }
}

#[test]
fn a_server_without_a_manifest_is_resynchronised() {
    let mut stage = prepare(11, 10_000);
    let follower = stage.follower();
    let file = "manifest".to_owned();
    assert!(stage.inject(Fault::CorruptCopies {
        server: follower,
        file,
        crash: power_loss()
    }));
    stage.work_ms(2_000);
    finish(stage);
}

#[test]
fn a_server_restores_a_lost_identity() {
    let mut stage = prepare(12, 10_000);
    let follower = stage.follower();
    let file = "identity".to_owned();
    assert!(stage.inject(Fault::CorruptCopies {
        server: follower,
        file,
        crash: power_loss()
    }));
    stage.work_ms(3_000);
    let report = finish(stage);
    assert_eq!(counter(&report, "refused to start"), 0);
}

#[test]
fn misdirected_reads_and_writes_are_detected() {
    let mut stage = prepare(13, 10_000);
    let follower = stage.follower();
    let (file, offset) = stage.old_sector(follower);
    assert!(stage.inject(Fault::MisdirectWrite {
        server: follower,
        file,
        offset,
        crash: power_loss()
    }));
    stage.work_ms(2_000);
    let report = finish(stage);
    assert_eq!(counter(&report, "misdirected write"), 1);

    let mut stage = prepare(14, 10_000);
    let follower = stage.follower();
    let (file, offset) = stage.old_sector(follower);
    let key = 3;
    assert!(stage.inject(Fault::MisdirectRead {
        server: follower,
        file,
        offset,
        key,
        crash: power_loss()
    }));
    stage.work_ms(2_000);
    let report = finish(stage);
    assert_eq!(counter(&report, "misdirected read"), 1);
}

#[test]
fn a_server_that_cannot_read_its_log_gets_it_from_its_peers() {
    let mut stage = prepare(15, 10_000);
    let follower = stage.follower();
    let (file, offset) = stage.old_sector(follower);
    assert!(stage.inject(Fault::BreakSector {
        server: follower,
        file,
        offset,
        crash: power_loss()
    }));
    stage.work_ms(3_000);
    let report = finish(stage);
    assert!(counter(&report, "unreadable sector") > 0);
    assert_eq!(counter(&report, "refused to start"), 0);
}

#[test]
fn a_truncated_snapshot_is_replaced() {
    for permille in [0, 500, 999] {
        let mut stage = prepare(16, 20);
        let follower = stage.follower();
        assert!(stage.inject(Fault::TruncateSnapshot {
            server: follower,
            permille,
            crash: power_loss()
        }));
        stage.work_ms(2_000);
        finish(stage);
    }
}

#[test]
fn a_missing_segment_is_detected() {
    let has_lost_segment = |seed| {
        let mut stage = prepare(seed, 10_000);
        stage.work_ms(4_000);
        let follower = stage.follower();
        if !stage.inject(Fault::LoseSegment {
            server: follower,
            crash: power_loss(),
        }) {
            return false;
        }
        stage.work_ms(2_000);
        finish(stage);
        true
    };
    assert!((17..30).any(has_lost_segment));
}

#[test]
fn stray_files_are_ignored() {
    for key in 0..4 {
        let mut stage = prepare(18, 40);
        let follower = stage.follower();
        assert!(stage.inject(Fault::AddStrayFiles {
            server: follower,
            key,
            crash: power_loss()
        }));
        stage.work_ms(1_000);
        finish(stage);
    }
}

#[test]
fn lost_writes_are_recovered_from_other_servers() {
    let kinds = [
        (LieKind::PhantomWrite, "phantom write"),
        (LieKind::LyingSync, "lying sync"),
        (LieKind::StaleImage, "stale image"),
    ];
    for (kind, name) in kinds {
        let has_occurred = |seed| {
            let mut stage = prepare(seed, 10_000);
            let follower = stage.follower();
            let key = seed;
            assert!(stage.inject(Fault::LyingDisk {
                server: follower,
                kind,
                key,
                crash: None
            }));
            stage.work_ms(100);
            stage.pass_ms(1_000);
            stage.cut_power(follower);
            stage.start(follower);
            stage.work_ms(1_000);
            counter(&finish(stage), name) > 0
        };
        assert!((19..25).any(has_occurred), "{name}");
    }
}

#[test]
fn a_restored_backup_is_brought_up_to_date() {
    let mut stage = prepare(26, 10_000);
    let follower = stage.follower();
    let kind = LieKind::OldBackup;
    assert!(stage.inject(Fault::LyingDisk {
        server: follower,
        kind,
        key: 0,
        crash: None
    }));
    stage.work_ms(1_000);
    stage.pass_ms(1_000);
    assert!(stage.inject(Fault::RestoreBackup {
        server: follower,
        crash: power_loss()
    }));
    stage.work_ms(2_000);
    let report = finish(stage);
    assert_eq!(counter(&report, "old backup"), 1);
}

#[test]
fn servers_with_each_others_disks_refuse_to_start() {
    let mut stage = prepare(27, 10_000);
    let (one, with) = (stage.leader(), stage.follower());
    let duration = 3_000_000;
    assert!(stage.inject(Fault::SwapDisks {
        server: one,
        with,
        duration,
        crash: power_loss()
    }));
    stage.work_ms(6_000);
    let report = finish(stage);
    assert!(counter(&report, "refused to start") >= 2);
    assert_eq!(counter(&report, "disk replaced"), 0);
}
