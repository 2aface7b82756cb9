//! Tests that an image notices when the log no longer reaches back to the oldest snapshot.

use super::*;
use sim_environment::SimDisk;
use sim_script::bound::Bound;
use wal::{Disk, DiskOp, Repair, Ticket, Unread, Wal, WalConfig};
use zk_types::{Chain, Epoch, EpochSegments, Record, RecordBody, ServerId, SnapshotMeta, Zxid};

/// Runs all pending disk operations.
fn run(wal: &mut Wal, disk: &mut SimDisk) {
    wal.flush();
    let mut bound = Bound::default();
    while let Some(task) = wal.poll_task() {
        bound.step();
        let answer = disk.run(&task.op).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, answer).unwrap();
        }
    }
    while wal.poll_settled().is_some() {
        bound.step();
    }
}

fn config() -> WalConfig {
    WalConfig {
        segment_bytes: 16 << 10,
        ..WalConfig::with_repair(ServerId(1), Repair::Peers)
    }
}

/// Appends a record of a thousand bytes.
fn append(wal: &mut Wal, last: &mut Record) {
    let zxid = last.zxid.successor().unwrap();
    let body = RecordBody::Txn(vec![7; 1_000].into());
    *last = Record::new(last.chain, zxid, Zxid::ZERO, body);
    wal.try_append(Ticket(zxid.0), last.clone()).unwrap();
}

/// A disk with two snapshots and the log after the older one, and the zxid of that snapshot.
fn two_snapshots() -> (SimDisk, u64) {
    let mut disk = SimDisk::default();
    let (mut wal, _) = Wal::recover(config(), &mut disk, 7, &mut Unread).unwrap();
    let marker = Zxid::marker(Epoch(1));
    let mut last = Record::new(Chain::default(), marker, Zxid::ZERO, RecordBody::Marker);
    wal.try_append(Ticket(0), last.clone()).unwrap();
    let mut oldest = None;
    for number in 1..=200 {
        append(&mut wal, &mut last);
        run(&mut wal, &mut disk);
        if [100, 150].contains(&number) {
            let (zxid, chain) = (last.zxid, last.chain);
            let segments = EpochSegments::from_lasts(vec![zxid]).unwrap();
            wal.try_begin_snapshot(SnapshotMeta {
                zxid,
                chain,
                segments,
            })
            .unwrap();
            wal.try_snapshot_chunk(b"state").unwrap();
            wal.try_finish_snapshot().unwrap();
            run(&mut wal, &mut disk);
            oldest = oldest.or(Some(zxid.0));
        }
    }
    (disk, oldest.unwrap())
}

#[test]
fn a_log_that_does_not_reach_the_oldest_snapshot_any_more_is_detected() {
    let (mut disk, oldest) = two_snapshots();
    let mut image = Image::default();
    assert_eq!(image.refresh(&disk).unwrap().left, None);
    let manifest = image.manifest.as_ref().unwrap();
    let (first, _) = segments(&disk, manifest, image.storage_id, 0)
        .next()
        .unwrap();
    let file = segment(first);
    disk.run(&DiskOp::Remove { file }).unwrap();
    let directory = Directory::Log;
    disk.run(&DiskOp::SyncDirectory { directory }).unwrap();
    assert_eq!(image.refresh(&disk).unwrap().left, Some(oldest));
}
