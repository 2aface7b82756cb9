//! The *scrub* rereads files in the background. It must find corruption in every byte that recovery
//! needs, and a new snapshot must make the corrupt file unnecessary.

use crate::support::disk::MemDisk;
use crate::support::harness::{Harness, config, recover};
use crate::support::model::txn;
use crate::truncation::{queued_log, z};
use std::fmt::Debug;
use wal::{Disk, File, Repair, Scrubbed, Settled, Ticket, Wal, WalConfig, snapshot_file};
use zk_types::{Epoch, Zxid};

/// The last record of [`log_with_snapshots`].
pub(crate) const LAST: Zxid = Zxid(1 << 32 | 16);

/// Two snapshots, and a log of two segments.
pub(crate) fn log_with_snapshots() -> Harness {
    let mut harness = queued_log();
    for fill in 0..12 {
        harness.append(Epoch(1), txn(if fill == 5 { 1_000 } else { 320 }, fill));
    }
    harness.run_all();
    for zxid in [z(1, 2), z(1, 6)] {
        harness.take_snapshot(zxid);
        harness.run_all();
    }
    harness
}

/// Runs all tasks.
pub(crate) fn run(wal: &mut Wal, disk: &mut impl Disk<Error: Debug>) {
    wal.flush();
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        let bytes = disk.run(&task.op).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, bytes).unwrap();
        }
    }
}

/// The files that one pass reports.
fn scrub_pass(wal: &mut Wal, disk: &mut MemDisk, applied: Zxid) -> Vec<File> {
    let mut corrupt = Vec::new();
    let mut rounds = 0..100_000;
    loop {
        assert!(rounds.next().is_some(), "the pass never ends");
        wal.scrub(applied);
        run(wal, disk);
        match wal.poll_scrubbed().unwrap() {
            Scrubbed::Finished => return corrupt,
            Scrubbed::Corrupt(file) => corrupt.push(file),
            _ => {}
        }
    }
}

fn flip(disk: &mut MemDisk, file: &File, offset: usize) {
    let mut bytes = disk.contents(file).unwrap();
    bytes[offset] ^= 1;
    disk.replace(file, bytes);
}

/// The segments and snapshots, each with the end of its last byte that is not zero.
pub(crate) fn used_files(disk: &MemDisk) -> Vec<(File, usize)> {
    let is_data =
        |file: &File| file.name.starts_with("log.") || file.name.starts_with("snapshot.0");
    let used = |file: File| {
        let last = disk.contents(&file)?.iter().rposition(|byte| *byte != 0)?;
        Some((file, last + 1))
    };
    disk.files()
        .into_iter()
        .filter(is_data)
        .filter_map(used)
        .collect()
}

fn snapshot(wal: &mut Wal, disk: &mut MemDisk, harness: &Harness, zxid: Zxid) {
    let meta = harness.model.last().meta_at(zxid).unwrap();
    wal.try_begin_snapshot(meta).unwrap();
    wal.try_finish_snapshot().unwrap();
    run(wal, disk);
}

#[test]
fn a_flipped_bit_is_reported_once_and_a_server_without_peers_starts_after_a_snapshot() {
    let harness = log_with_snapshots();
    let files = used_files(&harness.disk);
    assert_eq!(files.len(), 4);
    assert_eq!(
        scrub_pass(&mut harness.wal.clone(), &mut harness.disk.clone(), LAST),
        []
    );
    let standalone = WalConfig {
        repair: Repair::Nobody,
        ..config()
    };
    for (file, length) in files {
        for offset in (0..length).step_by(23).chain([length - 1]) {
            let (wal, disk) = (&mut harness.wal.clone(), &mut harness.disk.clone());
            flip(disk, &file, offset);
            assert_eq!(
                scrub_pass(wal, disk, LAST),
                std::slice::from_ref(&file),
                "{offset}"
            );
            assert_eq!(scrub_pass(wal, disk, LAST), []);
            snapshot(wal, disk, &harness, LAST);
            let next = harness.model.last().next(Epoch(1), txn(20, 1));
            wal.try_append(Ticket(0), next.clone()).unwrap();
            run(wal, disk);
            assert_eq!(scrub_pass(wal, disk, next.zxid), []);
            assert_eq!(
                recover(&standalone, disk).1.records,
                [next],
                "{file} at {offset}"
            );
        }
    }
}

#[test]
fn a_missing_file_is_reported_and_a_record_that_is_not_applied_waits() {
    let harness = log_with_snapshots();
    for (file, _) in used_files(&harness.disk) {
        let (wal, disk) = (&mut harness.wal.clone(), &mut harness.disk.clone());
        disk.lose(&file);
        assert_eq!(scrub_pass(wal, disk, LAST), [file]);
    }
    let Harness {
        mut wal, mut disk, ..
    } = harness;
    let (current, length) = used_files(&disk).swap_remove(1);
    flip(&mut disk, &current, length - 1);
    assert_eq!(scrub_pass(&mut wal, &mut disk, z(1, 15)), []);
    assert_eq!(scrub_pass(&mut wal, &mut disk, LAST), [current]);
}

#[test]
pub(crate) fn a_corrupt_snapshot_is_not_read_until_it_is_written_again() {
    let harness = log_with_snapshots();
    let (wal, disk) = (&mut harness.wal.clone(), &mut harness.disk.clone());
    snapshot(wal, disk, &harness, LAST);
    let (id, _) = wal.newest_snapshot().unwrap();
    let read = |wal: &mut Wal, disk: &mut MemDisk| {
        wal.read_snapshot(Ticket(0), id, 0, 9);
        run(wal, disk);
        match std::iter::from_fn(|| wal.poll_settled()).last() {
            Some(Settled::Read { bytes, .. }) => bytes.len(),
            other => panic!("{other:?}"),
        }
    };
    flip(disk, &snapshot_file(id), 20);
    assert_eq!(scrub_pass(wal, disk, LAST), [snapshot_file(id)]);
    assert_eq!(read(wal, disk), 0);
    snapshot(wal, disk, &harness, LAST);
    assert_eq!(read(wal, disk), 9);
    assert_eq!(scrub_pass(wal, disk, LAST), []);
}
