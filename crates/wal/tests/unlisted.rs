//! An archive follows the hash chain of a log whose manifest is lost or outdated.

use crate::disks::{contents, write};
use crate::offline::{records, recover, server, settle, zxid};
use crate::plain_log::corrupt;
use std::assert_matches;
use wal::*;

fn manifest() -> File {
    let (directory, name) = (Directory::Log, "manifest".into());
    File { directory, name }
}

fn promise(wal: &mut Wal, disk: &mut MemoryDisk, epoch: u32) {
    let (accepted, standing) = (Epoch(epoch), Standing::Member);
    wal.write_promise(Ticket(0), Promise { accepted, standing });
    settle(wal, disk);
}

fn member(snapshots: &[usize]) -> (Wal, MemoryDisk) {
    let (mut wal, mut disk) = server(snapshots);
    promise(&mut wal, &mut disk, 1);
    (wal, disk)
}

/// The records of the last span, and why its end is unknown.
fn read(mut disk: MemoryDisk) -> (Vec<Record>, Option<UnknownEnd>) {
    let (mut archive, mut records) = (Archive::open(&mut disk).unwrap().unwrap(), Vec::new());
    while let Some(span) = archive.next_span(&mut Unread).unwrap() {
        records = span.records;
    }
    let end = archive.unknown_end();
    assert!(archive.damage().contains(&Finding::ManifestLost));
    (records, end)
}

fn read_without_manifest(disk: &MemoryDisk) -> (Vec<Record>, Option<UnknownEnd>) {
    let (mut disk, file) = (disk.clone(), manifest());
    disk.run(&DiskOp::Remove { file }).unwrap();
    read(disk)
}

#[test]
pub(crate) fn an_intact_log_is_read_to_its_end() {
    for (snapshots, first) in [(&[][..], 0), (&[2, 6, 10, 14], 7)] {
        let (_, mut disk) = member(snapshots);
        for _ in 0..2 {
            assert!(read_without_manifest(&disk) == (records()[first..].to_vec(), None));
            recover(&mut disk);
        }
    }
}

#[test]
fn a_manifest_that_is_older_than_the_log_counts_as_lost() {
    let (_, mut disk) = member(&[]);
    let mut files = contents(&mut disk).into_iter();
    let (file, old) = files.find(|(file, _)| *file == manifest()).unwrap();
    let (mut wal, _) = recover(&mut disk);
    let body = RecordBody::Txn(b"later".as_slice().into());
    let later = Record::new(records()[20].chain, zxid(21), zxid(20), body);
    wal.try_append(Ticket(0), later.clone()).unwrap();
    settle(&mut wal, &mut disk);
    disk.run(&write(&file, 0, &old)).unwrap();
    assert!(read(disk) == ([records(), vec![later]].concat(), None));
}

#[test]
fn a_broken_chain_is_reported_unless_a_snapshot_bridges_it() {
    for (text, last) in [
        ("record 11.", None),
        ("record 16.", Some(15)),
        ("record 20.", Some(19)),
    ] {
        let (_, mut disk) = member(&[2, 6, 10, 14]);
        corrupt(&mut disk, text.as_bytes());
        let end = last.map(|at| UnknownEnd::Broken { last: zxid(at) });
        assert_eq!(read_without_manifest(&disk).1, end, "{text}");
    }
    let (_, mut disk) = member(&[14]);
    for (file, _) in contents(&mut disk) {
        if file.name.starts_with("log.") {
            disk.run(&DiskOp::Remove { file }).unwrap();
        }
    }
    let last = zxid(14);
    assert_eq!(
        read_without_manifest(&disk).1,
        Some(UnknownEnd::Broken { last })
    );
}

#[test]
pub(crate) fn truncated_records_never_pass_for_the_log() {
    for to in 13..20 {
        let (mut wal, mut disk) = member(&[]);
        promise(&mut wal, &mut disk, 2);
        wal.try_truncate(Ticket(0), zxid(to)).unwrap();
        settle(&mut wal, &mut disk);
        let (found, end) = read_without_manifest(&disk);
        assert_matches!(end, Some(UnknownEnd::MaybeTruncated { .. }), "{to}");
        assert!(found.len() > to);

        // The same record again, which the chain of the next truncated one continues.
        wal.try_append(Ticket(0), records()[to + 1].clone())
            .unwrap();
        settle(&mut wal, &mut disk);
        assert!(
            read_without_manifest(&disk).0 == records()[..to + 2],
            "{to}"
        );

        let chain = records()[to + 1].chain;
        let marker = Record::new(chain, Zxid::marker(Epoch(2)), zxid(to), RecordBody::Marker);
        wal.try_append(Ticket(0), marker.clone()).unwrap();
        settle(&mut wal, &mut disk);
        let expected = [&records()[..to + 2], &[marker]].concat();
        assert!(read_without_manifest(&disk) == (expected, None), "{to}");
    }
}
