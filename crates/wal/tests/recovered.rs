//! Tests recovery's commit point, the files that it keeps, and when it refuses to repair. The files
//! `promise` (accepted epoch and voter state) and `manifest` (valid files) each hold two copies,
//! 4096 bytes apart.

use crate::disks::{contents, write};
use crate::scrub::run;
use crate::support::disk::{Crash, MemDisk, Stopped};
use crate::support::harness::{Harness, config, recover, snapshot_name};
use crate::support::model::{Sink, txn};
use std::assert_matches;
use wal::{
    Directory, Disk, DiskOp, File, Finding, Lane, MemoryDisk, RecoveryError, RefoundError, Repair,
    Settled, Ticket, Unread, Wal, WalConfig,
};
use zk_types::{Chain, Epoch, Promise, Record, RecordBody, Standing, Zxid};

/// A log of one segment: ten records of one epoch, all of them durable.
fn durable_log() -> Harness {
    let mut harness = Harness::without_crash_checks(3);
    harness.begin_epoch();
    for at in 0..10 {
        harness.append(Epoch(1), txn(30, at));
    }
    harness.run_all();
    harness
}

fn without_peers(config: &WalConfig) -> WalConfig {
    WalConfig {
        repair: Repair::Nobody,
        ..config.clone()
    }
}

fn try_recover(config: &WalConfig, disk: &mut MemDisk) -> Result<(), RecoveryError<Stopped>> {
    Wal::recover(config.clone(), disk, 0x5eed, &mut Sink::default()).map(|_| ())
}

fn flip_bits(disk: &mut MemDisk, file: &File, offsets: &[usize]) {
    let mut bytes = disk.contents(file).unwrap();
    for offset in offsets {
        bytes[*offset] ^= 1;
    }
    disk.replace(file, bytes);
}

#[test]
fn a_failed_start_leaves_no_part_of_a_promise_in_place_of_the_missing_one() {
    let log = durable_log();
    let config = without_peers(&log.config);
    let start = |disk: &mut MemoryDisk| Wal::recover(config.clone(), disk, 1, &mut Unread).is_ok();
    let promise = in_log("promise");
    let mut missing = MemoryDisk::default();
    for (file, _) in log.disk.clone().list().unwrap() {
        if file != promise {
            let bytes = log.disk.contents(&file).unwrap();
            missing.run(&write(&file, 0, &bytes)).unwrap();
        }
    }
    let files_after_a_start = |mut disk: MemoryDisk| {
        assert!(start(&mut disk));
        let mut files = contents(&mut disk);
        files.retain(|(file, _)| file.name.starts_with("promise"));
        files
    };
    let whole = files_after_a_start(missing.clone());
    for attempt in 0.. {
        let mut disk = missing.clone();
        disk.fail_after(attempt / 8, attempt);
        if start(&mut disk) {
            assert!(attempt > 0);
            break;
        }
        let left = contents(&mut disk).into_iter().find(|it| it.0 == promise);
        assert!(left.is_none_or(|it| it == whole[0]), "attempt {attempt}");
        assert!(files_after_a_start(disk) == whole, "attempt {attempt}");
    }
}

#[test]
fn a_standalone_server_replaces_a_lost_promise_and_rejects_a_damaged_log() {
    let harness = durable_log();
    let config = without_peers(&harness.config);
    assert!(try_recover(&config, &mut harness.disk.clone()).is_ok());

    let mut no_promise = harness.disk.clone();
    let promise = in_log("promise");
    flip_bits(&mut no_promise, &promise, &[8, 4096 + 8]);
    assert_eq!(
        Wal::refound(&mut no_promise.clone(), config.me),
        Err(RefoundError::NotWhole)
    );
    let recovered = Wal::recover(
        config.clone(),
        &mut no_promise,
        0x5eed,
        &mut Sink::default(),
    );
    let recovered = recovered.unwrap().1;
    assert_eq!(recovered.promise.standing, Standing::Member);
    assert!(recovered.promise.accepted > Epoch(1_000));
    let missing = Finding::Missing { file: promise };
    assert_eq!(recovered.findings, [missing]);
    assert!(try_recover(&config, &mut no_promise).is_ok());

    let mut damaged = harness.disk;
    let log = damaged.files().into_iter().find(is_segment).unwrap();
    flip_bits(&mut damaged, &log, &[4096 / 8]);
    assert_matches!(
        try_recover(&config, &mut damaged),
        Err(RecoveryError::Damaged { .. })
    );
}

#[test]
fn the_configured_number_of_snapshots_is_kept() {
    for (asked, kept) in [(0, 1), (1, 1), (3, 3)] {
        let mut harness = Harness::without_crash_checks(5);
        harness.config.snapshots_kept = asked;
        harness.restart(Crash::PowerLost);
        harness.begin_epoch();
        for at in 0..5 {
            harness.append_durably(Epoch(1), txn(30, at));
            harness.snapshot_durably();
        }
        let is_snapshot = |file: &File| file.name.starts_with("snapshot.0");
        let snapshots = |disk: &MemDisk| disk.files().iter().filter(|f| is_snapshot(f)).count();
        assert_eq!(snapshots(&harness.disk), kept, "of {asked}");
        harness.restart(Crash::PowerLost);
        harness.run_all();
        assert_eq!(snapshots(&harness.disk), kept, "of {asked}, after a start");
        harness.config.snapshots_kept = 1;
        harness.restart(Crash::PowerLost);
        assert_eq!(snapshots(&harness.disk), 1, "fewer are asked for");
    }
}

#[test]
fn recovery_returns_the_highest_logged_commit_point() {
    let mut disk = MemDisk::default();
    let (mut wal, recovered, _) = recover(&config(), &mut disk);
    assert_eq!(recovered.committed, Zxid::ZERO);
    let marker = Zxid::marker(Epoch(1));
    let mut chain = Chain::default();
    let mut zxid = marker;
    let stated = [Zxid::ZERO, marker, marker];
    for (ticket, committed) in (1..).zip(stated) {
        let body = if zxid == marker {
            RecordBody::Marker
        } else {
            txn(20, 1)
        };
        let record = Record::new(chain, zxid, committed, body);
        chain = record.chain;
        zxid = zxid.successor().unwrap();
        wal.try_append(Ticket(ticket), record).unwrap();
    }
    run(&mut wal, &mut disk);
    let (_, recovered, _) = recover(&without_peers(&config()), &mut disk);
    assert_eq!(recovered.records.len(), 3);
    assert_eq!(recovered.committed, marker);
}

#[test]
fn bytes_since_the_snapshot_include_queued_and_durable_records() {
    let mut harness = Harness::without_crash_checks(6);
    harness.begin_epoch();
    harness.run_all();
    harness.snapshot_durably();
    assert_eq!(harness.wal.log_bytes_since_snapshot(), 0);
    harness.append(Epoch(1), txn(100, 1));
    let one = harness.wal.log_bytes_since_snapshot();
    assert!(one > 100);
    harness.run_all();
    assert_eq!(harness.wal.log_bytes_since_snapshot(), one);
    harness.append(Epoch(1), txn(100, 2));
    assert_eq!(harness.wal.log_bytes_since_snapshot(), 2 * one);
}

/// A power loss during the removal of obsolete segments may leave any subset of them.
#[test]
fn a_leftover_obsolete_segment_is_not_damage() {
    let mut leftovers_tested = 0;
    for last in 1..=40 {
        let mut harness = Harness::without_crash_checks(11);
        harness.begin_epoch();
        for fill in 0..40 {
            harness.append_durably(Epoch(1), txn(500, fill));
        }
        let before = harness.disk.clone();
        harness.take_snapshot(Zxid(Zxid::marker(Epoch(1)).0 + last));
        harness.run_all();
        for file in before.files().into_iter().filter(is_segment) {
            if harness.disk.contents(&file).is_some() {
                continue;
            }
            let mut disk = harness.disk.clone();
            disk.replace(&file, before.contents(&file).unwrap());
            let (_, recovered, _) = recover(&harness.config, &mut disk);
            assert!(harness.model.last().matches(&recovered), "{file:?}, {last}");
            assert!(recovered.findings.is_empty(), "{:?}", recovered.findings);
            leftovers_tested += 1;
        }
    }
    assert!(leftovers_tested > 40, "{leftovers_tested}");
}

/// A crash may leave frames in the segment without a header.
#[test]
fn a_preallocated_segment_gets_a_new_generation_after_a_restart() {
    let mut harness = durable_log();
    let prepared = harness.disk.files().into_iter().rfind(is_segment).unwrap();
    harness.restart(Crash::PowerLost);
    harness.run_all();
    let mut segments = harness.disk.files();
    segments.retain(is_segment);
    assert!(
        segments.len() > 1 && !segments.contains(&prepared),
        "{segments:?}"
    );
}

fn is_segment(file: &File) -> bool {
    file.name.starts_with("log.")
}

fn in_log(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.into(),
    }
}

fn in_data(name: &str) -> File {
    File {
        directory: Directory::Data,
        name: name.into(),
    }
}

#[test]
fn every_voter_state_is_stored_with_the_promise() {
    for standing in [
        Standing::Fresh,
        Standing::Member,
        Standing::Damaged,
        Standing::Amnesiac,
    ] {
        let mut harness = Harness::without_crash_checks(4);
        harness.run_all();
        let accepted = Epoch(77);
        let promise = Promise { accepted, standing };
        harness.wal.write_promise(Ticket(1000), promise);
        run(&mut harness.wal, &mut harness.disk);
        let settled = harness.wal.poll_settled();
        assert_eq!(settled, Some(Settled::Written(Ticket(1000))));
        let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
        assert_eq!(recovered.promise, promise);
        assert_eq!(recovered.findings, []);
    }
}

/// A copy of `disk` in which the first copy in a small file is reverted to `before`.
fn with_old_first_copy(disk: &MemDisk, before: &MemDisk, file: &File) -> MemDisk {
    let mut bytes = disk.contents(file).unwrap();
    bytes[..4096].copy_from_slice(&before.contents(file).unwrap()[..4096]);
    let mut mixed = disk.clone();
    mixed.replace(file, bytes);
    mixed
}

/// Runs the log lane's tasks, and drops background tasks.
fn run_log_lane(wal: &mut Wal, disk: &mut MemDisk) {
    wal.flush();
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        if task.lane == Lane::Log {
            let bytes = disk.run(&task.op).unwrap();
            if let Some(id) = task.id {
                wal.try_on_done(id, bytes).unwrap();
            }
        }
    }
}

#[test]
fn the_second_copy_wins_if_the_write_of_the_first_was_lost() {
    let mut harness = durable_log();
    let (mut wal, ..) = recover(&harness.config, &mut harness.disk);
    let before = harness.disk.clone();
    let promise = Promise {
        accepted: Epoch(9),
        standing: Standing::Member,
    };
    wal.write_promise(Ticket(1000), promise);
    run_log_lane(&mut wal, &mut harness.disk);
    let mut mixed = with_old_first_copy(&harness.disk, &before, &in_log("promise"));
    assert_eq!(recover(&harness.config, &mut mixed).1.promise, promise);
}

#[test]
fn records_after_a_restart_are_recovered_with_the_second_manifest_copy() {
    let mut harness = durable_log();
    let before = harness.disk.clone();
    harness.restart(Crash::PowerLost);
    harness.append(Epoch(1), txn(30, 99));
    run_log_lane(&mut harness.wal, &mut harness.disk);
    let mut mixed = with_old_first_copy(&harness.disk, &before, &in_log("manifest"));
    let (_, recovered, _) = recover(&harness.config, &mut mixed);
    assert!(harness.model.last().matches(&recovered));
}

#[test]
fn a_snapshot_is_recovered_with_the_second_manifest_copy() {
    let mut harness = durable_log();
    let before = harness.disk.clone();
    let tail = harness.model.last().tail().0;
    harness.take_snapshot(tail);
    harness.run_all();
    let mut mixed = with_old_first_copy(&harness.disk, &before, &in_log("manifest"));
    let (_, recovered, _) = recover(&harness.config, &mut mixed);
    assert_eq!(recovered.base.unwrap().0.zxid, tail);
}

/// The newest snapshot's position relative to the last segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Newest {
    Before,
    AtStart,
}

/// A log with a snapshot, and its last segment. That segment holds one record, and the manifest
/// does not yet list it as current.
fn rolled(newest: Newest) -> (Harness, File) {
    for length in 1.. {
        assert!(length < u8::MAX, "the segment never fills");
        let mut harness = durable_log();
        harness.snapshot_durably();
        for at in 0..length {
            harness.append_durably(Epoch(1), txn(300, at));
        }
        if newest == Newest::AtStart {
            harness.snapshot_durably();
        }
        let last = harness.disk.files().into_iter().rfind(is_segment).unwrap();
        harness.append(Epoch(1), txn(300, 99));
        run_log_lane(&mut harness.wal, &mut harness.disk);
        if harness.disk.contents(&last).unwrap()[..8] != [0; 8] {
            return (harness, last);
        }
    }
    panic!("the log never rolled");
}

/// Zeroes everything after the segment's header.
fn tear(harness: &mut Harness, segment: &File) {
    let mut bytes = harness.disk.contents(segment).unwrap();
    bytes[64..].fill(0);
    harness.disk.replace(segment, bytes);
}

#[test]
fn a_segment_with_only_a_header_is_dropped() {
    for newest in [Newest::Before, Newest::AtStart] {
        let (mut harness, last) = rolled(newest);
        tear(&mut harness, &last);
        let (wal, recovered, _) = recover(&harness.config, &mut harness.disk);
        assert_eq!(recovered.promise.standing, Standing::Member);
        let mut state = harness.model.last().clone();
        state.records.pop();
        assert!(state.matches(&recovered));
        harness.reopen(wal, state, recovered.promise);
        for at in 0..3 {
            harness.append_durably(Epoch(1), txn(300, at));
        }
        harness.restart(Crash::PowerLost);
        // Recovery from the previous snapshot also works.
        let (id, _) = harness.wal.newest_snapshot().unwrap();
        harness.disk.lose(&snapshot_name(id));
        let recovered = harness.restart_damaged(Crash::PowerLost);
        assert!(harness.model.last().matches(&recovered), "{newest:?}");
    }
}

#[test]
fn a_segment_header_reveals_missing_earlier_records() {
    let (mut harness, last) = rolled(Newest::Before);
    tear(&mut harness, &last);
    let mut segments = harness.disk.files();
    segments.retain(is_segment);
    let at = segments.iter().position(|file| *file == last).unwrap();
    let before = &segments[at - 1];
    let bytes = harness.disk.contents(before).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    flip_bits(&mut harness.disk, before, &[end]);
    let recovered = harness.restart_damaged(Crash::PowerLost);
    assert_eq!(recovered.promise.standing, Standing::Amnesiac);
}

#[test]
fn recovery_keeps_the_log_after_the_older_snapshot() {
    let mut harness = durable_log();
    for _ in 0..2 {
        let tail = harness.model.last().tail().0;
        harness.take_snapshot(tail);
        for at in 0..40 {
            harness.append_durably(Epoch(1), txn(300, at));
        }
    }
    harness.restart(Crash::PowerLost);
    harness.run_all();
    let (newest, _) = harness.wal.newest_snapshot().unwrap();
    harness.disk.lose(&snapshot_name(newest));
    let recovered = harness.restart_damaged(Crash::PowerLost);
    assert!(harness.model.last().matches(&recovered));
    assert_eq!(recovered.promise.standing, Standing::Member);
}

#[test]
fn recovery_removes_stray_files_and_keeps_spares() {
    let mut harness = durable_log();
    for spare in 0x100..0x106_u64 {
        let file = in_log(&format!("spare.{spare:016x}"));
        harness.disk.replace(&file, vec![7; 4096]);
    }
    let odd = in_log("spare.0000000000000200");
    harness.disk.replace(&odd, vec![7; 5000]);
    let mut leftovers = vec![odd];
    for name in ["snapshot.tmp", "staged.tmp"] {
        harness.disk.replace(&in_data(name), vec![7; 10]);
        leftovers.push(in_data(name));
    }
    let unnamed = in_data("snapshot.0000000100000001-0000000000000001");
    harness.disk.replace(&unnamed, vec![7; 10]);
    leftovers.push(unnamed);
    let recovered = harness.restart(Crash::PowerLost);
    harness.run_all();
    for file in leftovers {
        assert_eq!(harness.disk.contents(&file), None);
        let is_repair = file.name != "snapshot.tmp";
        let removed = Finding::StrayRemoved { file };
        assert_eq!(
            recovered.findings.contains(&removed),
            is_repair,
            "{removed:?}"
        );
    }
    let files = harness.disk.files();
    let spares = files.iter().filter(|file| file.name.starts_with("spare"));
    // One of the six is reused as the next segment.
    assert_eq!(spares.count(), 5);
    harness.assert_disk_usage();
}

/// A disk that counts the bytes written to segments.
struct CountingDisk {
    disk: MemDisk,
    written: usize,
}

impl Disk for CountingDisk {
    type Error = Stopped;

    fn list(&mut self) -> Result<Vec<(File, u64)>, Stopped> {
        self.disk.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Stopped> {
        if let DiskOp::Write { file, bytes, .. } = op
            && file.name.starts_with("log.")
        {
            self.written += bytes.len();
        }
        self.disk.run(op)
    }
}

#[test]
fn recovery_does_not_rewrite_records_known_to_be_durable() {
    let mut harness = durable_log();
    for at in 0..30 {
        harness.append_durably(Epoch(1), txn(100, at));
    }
    let mut disk = CountingDisk {
        disk: harness.disk,
        written: 0,
    };
    Wal::recover(harness.config, &mut disk, 1, &mut Sink::default()).unwrap();
    assert!((100..300).contains(&disk.written), "{}", disk.written);
}

#[test]
fn log_files_in_the_snapshot_directory_are_rejected() {
    for name in ["identity", "promise", "manifest", "log.0000000000000001"] {
        let mut disk = MemDisk::default();
        disk.replace(&in_data(name), vec![1; 8192]);
        let refused = try_recover(&config(), &mut disk).unwrap_err();
        let found = in_data(name);
        assert_eq!(refused, RecoveryError::LogElsewhere { found });
    }
    let mut disk = MemDisk::default();
    disk.replace(&in_data("another program's"), vec![1; 10]);
    try_recover(&config(), &mut disk).unwrap();
}

#[test]
fn a_missing_or_mismatched_log_is_rejected() {
    let harness = durable_log();
    let mut unmounted = harness.disk.clone();
    for file in harness.disk.files() {
        if file.directory == Directory::Log {
            unmounted.lose(&file);
        }
    }
    let found = in_data("log-identity");
    let missing = RecoveryError::LogMissing {
        found: found.clone(),
    };
    assert_eq!(
        Wal::refound(&mut unmounted, harness.config.me),
        Err(RefoundError::Unusable(missing.clone()))
    );
    assert_eq!(
        try_recover(&without_peers(&harness.config), &mut unmounted),
        Err(missing)
    );

    let mut other_disk = MemDisk::default();
    Wal::recover(
        harness.config.clone(),
        &mut other_disk,
        0xbad,
        &mut Sink::default(),
    )
    .unwrap();
    let mut swapped = harness.disk.clone();
    swapped.replace(&found, other_disk.contents(&found).unwrap());
    let other = RecoveryError::OtherLog {
        found: found.clone(),
    };
    let alone = without_peers(&harness.config);
    assert_eq!(try_recover(&alone, &mut swapped), Err(other));

    for lost in [true, false] {
        let mut disk = harness.disk.clone();
        match lost {
            true => disk.lose(&found),
            false => flip_bits(&mut disk, &found, &[20, 4096 + 20]),
        }
        try_recover(&harness.config, &mut disk).unwrap();
        assert_eq!(disk.contents(&found), harness.disk.contents(&found));
    }
}

#[test]
fn an_unmounted_snapshot_disk_leaves_the_only_copy_of_a_log_unchanged() {
    let mut harness = durable_log();
    for at in 0..200 {
        harness.append_durably(Epoch(1), txn(4_000, at));
    }
    let (last, _) = harness.model.last().tail();
    harness.take_snapshot(last);
    harness.run_all();
    for at in 0..=255 {
        harness.append_durably(Epoch(1), txn(4_000, at));
    }
    let mut unmounted = harness.disk.clone();
    for file in harness.disk.files() {
        if file.directory == Directory::Data {
            unmounted.lose(&file);
        }
    }
    let mut without_manifest = unmounted.clone();
    without_manifest.lose(&in_log("manifest"));
    for mut disk in [unmounted, without_manifest] {
        let before = disk.clone();
        let found = in_log("manifest");
        let missing = RecoveryError::SnapshotsMissing { found };
        assert_eq!(
            try_recover(&without_peers(&harness.config), &mut disk),
            Err(missing)
        );
        assert_eq!(before.files(), disk.files());
        for file in before.files() {
            assert_eq!(before.contents(&file), disk.contents(&file), "{file:?}");
        }
    }
}

#[test]
fn a_damage_error_names_the_file_and_offset() {
    let harness = durable_log();
    let mut disk = harness.disk.clone();
    let file = disk.files().into_iter().find(is_segment).unwrap();
    flip_bits(&mut disk, &file, &[4096 / 8]);
    let refused = try_recover(&without_peers(&harness.config), &mut disk).unwrap_err();
    let RecoveryError::Damaged { findings } = refused else {
        panic!("{refused:?}");
    };
    let message = RecoveryError::<&str>::Damaged { findings }.to_string();
    assert!(message.contains(&file.name), "{message}");
    assert!(message.contains("is damaged at byte"), "{message}");
}

/// A disk without room for another file.
struct NoNewFiles(MemDisk);

impl Disk for NoNewFiles {
    type Error = Stopped;

    fn list(&mut self) -> Result<Vec<(File, u64)>, Stopped> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Stopped> {
        match op {
            DiskOp::Write { file, .. } if self.0.contents(file).is_none() => Err(Stopped),
            _ => self.0.run(op),
        }
    }
}

#[test]
fn a_corrupt_promise_is_replaced_on_a_full_disk() {
    let log = durable_log();
    let mut disk = NoNewFiles(log.disk.clone());
    flip_bits(&mut disk.0, &in_log("promise"), &[8, 4096 + 8]);
    let recovered = Wal::recover(without_peers(&log.config), &mut disk, 1, &mut Unread);
    assert_eq!(recovered.unwrap().1.promise.standing, Standing::Member);
}
