//! Calls that are made before earlier ones have settled, or in an unusual order.

use crate::support::disk::Crash;
use crate::support::harness::{Harness, recover, snapshot_file};
use crate::support::model::{State, member, txn};
use crate::truncation::{queued_log, z};
use std::assert_matches;
use wal::{Directory, File, Lane, Misuse, Scrubbed, Settled, Ticket};
use zk_types::{Epoch, EpochSegments, RecordBody, SnapshotMeta, Zxid};

/// The records 1.0 to 1.4, all durable. Crashes are checked after each later operation.
fn durable_log() -> Harness {
    let mut harness = queued_log();
    harness.config.snapshots_kept = 1;
    harness.run_all();
    harness.restart(Crash::PowerLost);
    harness.run_all();
    harness.crash_every = 1;
    harness
}

fn meta(harness: &Harness, zxid: Zxid) -> SnapshotMeta {
    harness.model.last().meta_at(zxid).unwrap()
}

fn history_upto(harness: &Harness, zxid: Zxid) -> State {
    let mut state = harness.model.last().clone();
    state.truncate(zxid);
    state
}

fn base_after_restart(mut harness: Harness) -> Zxid {
    harness.run_all();
    harness.restart(Crash::PowerLost).base.unwrap().0.zxid
}

#[test]
fn a_snapshot_is_never_older_than_a_finished_one() {
    let mut harness = durable_log();
    let (older, equal) = (meta(&harness, z(1, 2)), meta(&harness, z(1, 3)));
    harness.take_snapshot(z(1, 3));
    let rejected = harness.wal.try_begin_snapshot(older);
    assert_eq!(rejected, Err(Misuse::NotInLog(z(1, 2))));
    harness.begin_snapshot(equal);
    assert_eq!(base_after_restart(harness), z(1, 3));
}

#[test]
fn a_snapshot_waits_for_a_record_that_is_truncated_and_appended_again() {
    for fill in [3, 9] {
        let mut harness = durable_log();
        let old = meta(&harness, z(1, 4));
        harness.truncate(z(1, 3));
        harness.append(Epoch(1), txn(20, fill));
        assert!(harness.wal.has_issued(z(1, 3)) && !harness.wal.has_issued(z(1, 4)));
        let rejected = harness.wal.try_begin_snapshot(old);
        assert_eq!(rejected, Err(Misuse::NotInLog(z(1, 4))));
    }
}

#[test]
fn a_queued_install_hides_the_records_after_it() {
    let mut harness = durable_log();
    harness.install(&history_upto(&harness, z(1, 2)));
    let rejected = harness.wal.try_truncate(Ticket(0), z(1, 3));
    assert_eq!(rejected, Err(Misuse::NotInLog(z(1, 3))));
}

#[test]
fn an_install_may_equal_a_snapshot_that_is_being_retired() {
    for slow_lane in [Lane::Log, Lane::Background(Directory::Data)] {
        let mut harness = durable_log();
        harness.take_snapshot(z(1, 1));
        harness.run_all();
        harness.slow_lane = Some(slow_lane);
        harness.take_snapshot(z(1, 4));
        harness.install(&history_upto(&harness, z(1, 1)));
        assert_eq!(base_after_restart(harness), z(1, 1));
    }
}

#[test]
fn a_snapshot_may_equal_one_that_is_being_retired() {
    for (seed, states) in (0..).zip(["aba", "abab", "abac", "abcab"].repeat(6)) {
        let mut harness = Harness::without_crash_checks(seed);
        harness.config.snapshots_kept = 1;
        harness.restart(Crash::PowerLost);
        let (wal, disk) = (&mut harness.wal, &mut harness.disk);
        for state in states.bytes() {
            wal.try_begin_snapshot(SnapshotMeta::default()).unwrap();
            wal.try_snapshot_chunk(&[state]).unwrap();
            wal.try_finish_snapshot().unwrap();
        }
        let mut tasks = Vec::new();
        loop {
            tasks.extend(std::iter::from_fn(|| wal.poll_task()));
            let Some(any) = tasks.get(harness.rng.below(tasks.len())) else {
                break;
            };
            let next = tasks.iter().position(|task| task.lane == any.lane);
            let task = tasks.remove(next.unwrap());
            let bytes = task.run(disk).unwrap();
            if let Some(id) = task.id {
                wal.try_on_done(id, bytes).unwrap();
                let (_, found, _) = recover(&harness.config, &mut disk.clone());
                assert!(found.base.is_some() || wal.newest_snapshot().is_none());
            }
        }
        let (_, _, sink) = recover(&harness.config, disk);
        assert_eq!(sink.contents().unwrap().pop(), states.bytes().last());
        let kept = harness.disk.snapshots().into_iter();
        assert_eq!(kept.filter(|it| it.name != "snapshot.tmp").count(), 1);
    }
}

#[test]
fn two_installs_with_one_ticket_settle_one_by_one() {
    let mut harness = durable_log();
    harness.repeats_tickets = true;
    harness.slow_lane = Some(Lane::Background(Directory::Data));
    for leader in [z(1, 1), z(1, 2)].map(|zxid| history_upto(&harness, zxid)) {
        let (id, meta, bytes) = snapshot_file(&leader);
        harness.stage(id, 0, &bytes);
        harness.wal.install(Ticket(0), id, &meta);
        harness.on_install_queued(Ticket(0), meta);
    }
    assert_eq!(base_after_restart(harness), z(1, 2));
}

#[test]
fn a_base_is_finished_as_a_snapshot_only_once_the_log_holds_it() {
    let mut harness = Harness::without_crash_checks(1);
    let marker = meta(&queued_log(), z(1, 0));
    harness.wal.try_begin_base(marker.clone()).unwrap();
    assert_eq!(harness.wal.try_finish_snapshot(), Err(Misuse::BaseOpen));
    let mut other = Harness::without_crash_checks(1);
    other.wal.try_begin_base(marker).unwrap();
    other.append_durably(Epoch(1), txn(1, 1));
    assert_eq!(other.wal.try_finish_snapshot(), Err(Misuse::BaseOpen));
    harness.append_durably(Epoch(1), RecordBody::Marker);
    harness.wal.try_finish_snapshot().unwrap();
    crate::scrub::run(&mut harness.wal, &mut harness.disk);
    let settled = harness.wal.poll_settled();
    assert_matches!(settled, Some(Settled::SnapshotTaken { .. }));
}

#[test]
fn with_peers_the_promise_never_falls_below_the_log() {
    let mistakes: [fn(&mut Harness); 3] = [
        |harness| harness.append(Epoch(2), RecordBody::Marker),
        |harness| {
            let mut leader = harness.model.last().clone();
            let marker = leader.next(Epoch(2), RecordBody::Marker);
            leader.records.push(marker);
            harness.install(&leader);
        },
        |harness| {
            harness.begin_epoch();
            harness.write_promise(member(1));
        },
    ];
    for mistake in mistakes {
        let mut harness = durable_log();
        mistake(&mut harness);
        harness.run_all();
        assert_eq!(harness.restart(Crash::PowerLost).promise, member(2));
    }
}

#[test]
fn a_snapshot_is_recovered_with_any_number_of_epochs_that_it_was_accepted_with() {
    let most = EpochSegments::LENGTH_MAX;
    for epochs in [0, most, most + 1] {
        let mut harness = durable_log();
        let lasts = (0..epochs).map(|epoch| z(epoch as u32, 4)).collect();
        let meta = SnapshotMeta {
            segments: EpochSegments::from_lasts(lasts).unwrap(),
            ..meta(&harness, z(1, 4))
        };
        let begun = harness.wal.try_begin_snapshot(meta.clone());
        if epochs > most {
            assert_eq!(begun, Err(Misuse::TooManyEpochs(epochs)));
            continue;
        }
        harness.wal.try_finish_snapshot().unwrap();
        crate::scrub::run(&mut harness.wal, &mut harness.disk);
        let (_, found, _) = recover(&harness.config, &mut harness.disk);
        assert!(found.base.unwrap().1 == meta);
    }
}

#[test]
fn the_scrub_leaves_out_records_that_wait_for_their_truncation() {
    let mut harness = durable_log();
    harness.crash_every = usize::MAX / 8;
    harness.append_durably(Epoch(1), txn(2_000, 1));
    harness.truncate(z(1, 1));
    harness.begin_epoch();
    harness.append(Epoch(2), txn(900, 2));
    loop {
        harness.wal.scrub(z(2, 1));
        harness.run_all();
        match harness.wal.poll_scrubbed().unwrap() {
            Scrubbed::Finished => break,
            result => assert_eq!(result, Scrubbed::Intact),
        }
    }
}

#[test]
fn a_task_that_replaces_files_is_reported_only_once() {
    let mut harness = durable_log();
    let (directory, name) = (Directory::Log, "promise".to_owned());
    harness.disk.lose(&File { directory, name });
    let (mut wal, ..) = recover(&harness.config, &mut harness.disk);
    wal.write_promise(Ticket(1), member(2));
    wal.flush();
    while let Some(task) = wal.poll_task() {
        let bytes = task.run(&mut harness.disk).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, bytes.clone()).unwrap();
            assert_eq!(wal.try_on_done(id, bytes), Err(Misuse::UnknownTask(id)));
        }
    }
    assert_eq!(wal.poll_settled(), Some(Settled::Written(Ticket(1))));
}
