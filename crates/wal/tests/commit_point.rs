//! The manifest states that the last records are durable and committed.

use crate::offline::{meta, records, recover, server, settle, zxid};
use crate::plain_log::corrupt;
use wal::*;

fn store(wal: &mut Wal, disk: &mut MemoryDisk, at: usize) {
    assert!(wal.store_commit_point(zxid(at), records()[at].chain));
    settle(wal, disk);
}

/// Runs the tasks without reporting them, as a server that stops does.
fn stop(mut wal: Wal, disk: &mut MemoryDisk, committed: &Record) {
    wal.store_commit_point_at_stop(committed.zxid, committed.chain);
    while let Some(task) = wal.poll_task() {
        task.run(disk).unwrap();
    }
}

fn committed(disk: &MemoryDisk) -> Zxid {
    recover(&mut disk.clone()).1.committed
}

fn is_damage(disk: &MemoryDisk, text: &[u8]) -> bool {
    let mut disk = disk.clone();
    corrupt(&mut disk, text);
    let config = WalConfig::with_repair(ServerId(1), Repair::Nobody);
    let recovered = Wal::recover(config, &mut disk, 1, &mut Unread);
    matches!(recovered, Err(RecoveryError::Damaged { .. }))
}

/// The record after `last`, which states no commit point.
fn after(last: &Record, text: &str) -> Record {
    let (zxid, body) = (last.zxid.successor().unwrap(), text.as_bytes().into());
    Record::new(last.chain, zxid, Zxid::ZERO, RecordBody::Txn(body))
}

#[test]
pub(crate) fn an_idle_log_stores_once_what_is_durable_and_committed() {
    let (mut wal, mut disk) = server(&[]);
    let last = after(&records()[20], "the last write");
    wal.try_append(Ticket(0), last).unwrap();
    assert!(!wal.store_commit_point(zxid(20), records()[20].chain));
    settle(&mut wal, &mut disk);
    assert_eq!(committed(&disk), zxid(17));
    assert!(!is_damage(&disk, b"the last write"));

    store(&mut wal, &mut disk, 20);
    assert!(is_damage(&disk, b"the last write"));
    for _ in 0..2 {
        assert!(wal.store_commit_point(zxid(20), records()[20].chain));
        assert_eq!(wal.poll_task(), None);
        let recovered;
        (wal, recovered) = recover(&mut disk);
        settle(&mut wal, &mut disk);
        assert_eq!(recovered.committed, zxid(20));
    }
}

#[test]
pub(crate) fn a_stop_covers_the_write_in_flight_and_no_queued_one() {
    let (mut wal, mut disk) = server(&[]);
    let in_flight = after(&records()[20], "in flight");
    let queued = after(&in_flight, "queued");
    for record in [&in_flight, &queued] {
        wal.try_append(Ticket(0), record.clone()).unwrap();
        wal.flush();
    }
    stop(wal, &mut disk, &queued);
    assert_eq!(committed(&disk), in_flight.zxid);
    assert!(is_damage(&disk, b"in flight"));
}

#[test]
pub(crate) fn records_that_wait_for_their_truncation_are_not_committed() {
    let (mut wal, mut disk) = server(&[]);
    wal.try_truncate(Ticket(0), zxid(18)).unwrap();
    let (chain, zxid_of_marker) = (records()[18].chain, Zxid::marker(Epoch(2)));
    let marker = Record::new(chain, zxid_of_marker, Zxid::ZERO, RecordBody::Marker);
    wal.try_append(Ticket(0), marker.clone()).unwrap();
    stop(wal, &mut disk, &marker);
    assert_eq!(committed(&disk), zxid(17));
}

#[test]
fn a_record_of_another_history_commits_nothing() {
    let (mut wal, mut disk) = server(&[]);
    assert!(wal.store_commit_point(zxid(20), Chain(1)));
    settle(&mut wal, &mut disk);
    assert_eq!(committed(&disk), zxid(17));
}

#[test]
fn the_commit_point_goes_with_its_records() {
    let truncate = |wal: &mut Wal| wal.try_truncate(Ticket(0), zxid(1)).unwrap();
    let set_aside = |wal: &mut Wal| {
        wal.set_aside(Ticket(0));
        for record in &records()[..2] {
            wal.try_append(Ticket(0), record.clone()).unwrap();
        }
    };
    let install = |wal: &mut Wal| {
        let (meta, mut bytes) = (meta(&records()[1]), Vec::new());
        let mut body = [b"state".to_vec()].into_iter();
        let Ok(id) = write_snapshot(&meta, &mut body, &mut |part| {
            bytes.extend(part);
            Ok::<_, !>(())
        });
        wal.stage_into(id, 0, &bytes, &mut Unread);
        wal.install(Ticket(0), id, &meta);
    };
    let removals: [fn(&mut Wal); 3] = [truncate, set_aside, install];
    for (remove, expected) in removals.into_iter().zip([1, 0, 1]) {
        let (mut wal, mut disk) = server(&[]);
        store(&mut wal, &mut disk, 20);
        remove(&mut wal);
        wal.try_append(Ticket(0), after(&records()[1], "other"))
            .unwrap();
        settle(&mut wal, &mut disk);
        assert_eq!(committed(&disk), zxid(expected));
    }
}
