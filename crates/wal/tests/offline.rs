//! What tools read from, and write to, the directories of a stopped server.

use crate::disks::{contents, write};
use crate::plain_log::corrupt;
use std::ops::Range;
use wal::*;

const IDENTITY: DataIdentity = DataIdentity {
    server: ServerId(1),
    storage_id: 7,
};

pub(crate) fn zxid(counter: usize) -> Zxid {
    Zxid::new(Epoch(1), counter as u32)
}

pub(crate) fn meta(record: &Record) -> SnapshotMeta {
    SnapshotMeta {
        zxid: record.zxid,
        chain: record.chain,
        segments: EpochSegments::from_lasts(vec![record.zxid]).unwrap(),
    }
}

/// A marker and 20 transactions, each of which commits the one that is three before it.
pub(crate) fn records() -> Vec<Record> {
    let marker = Record::new(Chain::default(), zxid(0), Zxid::ZERO, RecordBody::Marker);
    let mut records = vec![marker];
    for at in 1..=20_usize {
        let body = RecordBody::Txn(format!("{:900}", format!("record {at}.")).as_bytes().into());
        let committed = zxid(at.saturating_sub(3));
        records.push(Record::new(
            records[at - 1].chain,
            zxid(at),
            committed,
            body,
        ));
    }
    records
}

pub(crate) fn recover(disk: &mut MemoryDisk) -> (Wal, Recovered) {
    let config = WalConfig {
        segment_bytes: 4096,
        ..WalConfig::with_repair(IDENTITY.server, Repair::Nobody)
    };
    Wal::recover(config, disk, IDENTITY.storage_id, &mut Unread).unwrap()
}

pub(crate) fn settle(wal: &mut Wal, disk: &mut MemoryDisk) {
    wal.flush();
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        let answer = task.run(disk).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, answer).unwrap();
        }
    }
}

/// A server with [`records`], and snapshots after these.
pub(crate) fn server(snapshots: &[usize]) -> (Wal, MemoryDisk) {
    let mut disk = MemoryDisk::default();
    let (mut wal, _) = recover(&mut disk);
    for (at, record) in records().into_iter().enumerate() {
        wal.try_append(Ticket(0), record.clone()).unwrap();
        settle(&mut wal, &mut disk);
        if snapshots.contains(&at) {
            wal.try_begin_snapshot(meta(&record)).unwrap();
            wal.try_snapshot_chunk(format!("state {at}.").as_bytes())
                .unwrap();
            wal.try_finish_snapshot().unwrap();
            settle(&mut wal, &mut disk);
        }
    }
    (wal, disk)
}

#[derive(Default)]
struct State(Option<Vec<u8>>);

impl SnapshotSink for State {
    fn begin(&mut self, _: &SnapshotMeta) {
        assert_eq!(
            self.0.replace(Vec::new()),
            None,
            "an invalid one is discarded"
        );
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.0.as_mut().unwrap().extend(bytes);
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {
        self.0 = None;
    }
}

/// Each span is given by its records and the last committed one. Returns the damage.
#[track_caller]
fn assert_spans(disk: &mut MemoryDisk, spans: &[(Range<usize>, usize)]) -> Vec<Finding> {
    let (before, mut state) = (contents(disk), State::default());
    let mut archive = Archive::open(disk).unwrap().unwrap();
    for (range, committed) in spans {
        let span = archive.next_span(&mut state).unwrap().unwrap();
        let base = range.start.checked_sub(1);
        assert_eq!(span.base, base.map_or(Zxid::ZERO, zxid));
        assert_eq!(state.0.take(), base.map(|at| format!("state {at}.").into()));
        assert_eq!(span.committed, zxid(*committed));
        assert!(span.records == records()[range.clone()], "{range:?}");
    }
    assert!(archive.next_span(&mut state).unwrap().is_none());
    let damage = archive.damage();
    assert!(contents(disk) == before);
    damage
}

#[test]
fn an_intact_archive_is_one_span_from_its_oldest_state() {
    assert!(Archive::open(&mut MemoryDisk::default()).unwrap().is_none());
    for (snapshots, span) in [
        (&[][..], (0..21, 17)),
        (&[2, 19], (0..21, 19)),
        (&[2, 6, 10, 14], (7..21, 17)),
        (&[2, 6, 10, 20], (7..21, 20)),
    ] {
        assert_eq!(assert_spans(&mut server(snapshots).1, &[span]), []);
    }
}

#[test]
fn only_a_standalone_server_has_committed_its_whole_log() {
    let (mut wal, mut disk) = server(&[]);
    for committed in [17, 20] {
        let (accepted, standing) = (Epoch(1), Standing::Member);
        wal.write_promise(Ticket(0), Promise { accepted, standing });
        settle(&mut wal, &mut disk);
        assert_spans(&mut disk, &[(0..21, committed)]);
        wal.run_standalone();
    }
}

#[test]
fn an_archive_omits_truncated_records_and_a_torn_write() {
    let (mut wal, mut disk) = server(&[]);
    wal.try_truncate(Ticket(0), zxid(18)).unwrap();
    settle(&mut wal, &mut disk);
    assert_eq!(assert_spans(&mut disk, &[(0..19, 15)]), []);
    let (_, mut disk) = server(&[]);
    corrupt(&mut disk, b"record 20.");
    assert_eq!(assert_spans(&mut disk, &[(0..20, 16)]), []);
}

#[test]
fn an_archive_continues_at_the_first_snapshot_after_damage() {
    for (text, spans) in [
        ("record 10.", &[(7..10, 9), (11..21, 17)][..]),
        ("record 11.", &[(7..11, 10), (15..21, 17)]),
        ("record 16.", &[(7..16, 14)]),
        ("state 6.", &[(11..21, 17)]),
    ] {
        let (_, mut disk) = server(&[2, 6, 10, 14]);
        let (file, _) = corrupt(&mut disk, text.as_bytes());
        let findings = assert_spans(&mut disk, spans);
        let error = RefoundError::<&str>::Unusable(RecoveryError::Damaged { findings });
        let text = error
            .with_paths(&|it| format!("/data/{}", it.name))
            .to_string();
        assert!(text.contains(&format!("/data/{}", file.name)), "{text}");
    }
}

#[test]
fn an_archive_refuses_the_snapshots_of_another_log() {
    let (_, mut disk) = server(&[2]);
    let mut other = MemoryDisk::default();
    let config = WalConfig::with_repair(IDENTITY.server, Repair::Nobody);
    Wal::recover(config, &mut other, 8, &mut Unread).unwrap();
    for (file, bytes) in contents(&mut other) {
        if file.directory == Directory::Data {
            disk.run(&write(&file, 0, &bytes)).unwrap();
        }
    }
    assert!(matches!(
        Archive::open(&mut disk),
        Err(RecoveryError::OtherLog { .. })
    ));
}

#[test]
fn a_segment_is_read_up_to_its_first_invalid_frame() {
    let (mut files, records) = (contents(&mut server(&[]).1), records());
    files.retain(|(_, bytes)| SegmentReader::new(bytes).is_ok());
    let read = |bytes: &[u8]| SegmentReader::new(bytes).map(Vec::from_iter);
    assert!(
        files
            .iter()
            .flat_map(|it| read(&it.1).unwrap())
            .eq(records.clone())
    );

    // The header has 64 bytes, the marker 48, and each transaction 952.
    let first = &mut files[0].1;
    assert_eq!(read(&first[..63]), Err(NoSegment::Header));
    for (length, count) in [(64, 0), (111, 0), (112, 1), (1_059, 1), (1_064, 2)] {
        assert_eq!(read(&first[..length]).unwrap(), records[..count]);
    }
    first[1_500] ^= 1;
    assert_eq!(read(first).unwrap(), records[..2]);
    first[11] = 2;
    assert_eq!(read(first), Err(NoSegment::Header));
    let checksum = crc32fast::hash(&first[..60]);
    first[60..64].copy_from_slice(&checksum.to_be_bytes());
    assert_eq!(read(first), Err(NoSegment::Version(2)));
}

/// A disk whose process is killed after a number of operations.
struct Killed<'a>(&'a mut MemoryDisk, u32);

impl Disk for Killed<'_> {
    type Error = &'static str;

    fn list(&mut self) -> Result<Vec<(File, u64)>, &'static str> {
        Ok(self.0.list().unwrap())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, &'static str> {
        self.1 = self.1.checked_sub(1).ok_or("killed")?;
        self.0.run(op).map_err(|_| "failed")
    }
}

#[test]
fn an_interrupted_refound_gives_no_vote_back_and_can_be_repeated() {
    let (me, (_, mut lost)) = (IDENTITY.server, server(&[]));
    let file = File {
        directory: Directory::Log,
        name: "promise".into(),
    };
    lost.run(&DiskOp::Remove { file }).unwrap();
    for operations in 0.. {
        assert!(
            operations < 10_000,
            "it never completes, however many operations succeed"
        );
        let mut disk = lost.clone();
        let outcome = Wal::refound_with_losses(&mut Killed(&mut disk, operations), me);
        let config = WalConfig::with_repair(me, Repair::Peers);
        let (_, found) = Wal::recover(config, &mut disk.clone(), 0, &mut Unread).unwrap();
        assert_ne!(found.promise.standing, Standing::Member, "{operations}");
        Wal::refound_with_losses(&mut disk, me).unwrap();
        let (_, found) = recover(&mut disk);
        assert_eq!(found.promise.standing, Standing::Fresh);
        assert_eq!(found.records, records());
        if outcome.is_ok() {
            break;
        }
    }
}

fn found(disk: &mut MemoryDisk, accepted: u32) -> Result<(), FoundError<MemoryDiskError>> {
    let mut body = ["state", "", " 5."].map(Vec::from).into_iter();
    Wal::found(
        disk,
        IDENTITY,
        Epoch(accepted),
        &meta(&records()[5]),
        &mut body,
    )
}

#[test]
fn an_import_is_durable_and_promises_at_least_the_epoch_of_its_snapshot() {
    for (accepted, promised) in [(0, 1), (2, 2)] {
        let mut disk = MemoryDisk::default();
        Wal::begin_import(&mut disk).unwrap();
        found(&mut disk, accepted).unwrap();
        assert_eq!(Wal::read_history(&mut disk, IDENTITY).unwrap(), b"");
        Wal::create_history(&mut disk, IDENTITY, b"first").unwrap();
        Wal::finish_import(&mut disk).unwrap();
        disk.cut_power();
        assert!(!format!("{disk:?}").contains(Wal::IMPORT_MARKER));
        assert_eq!(Wal::read_history(&mut disk, IDENTITY).unwrap(), b"first");
        assert_eq!(assert_spans(&mut disk, &[(6..6, 5)]), []);

        let (mut wal, recovered) = recover(&mut disk);
        assert_eq!(recovered.promise.accepted, Epoch(promised));
        wal.write_history(Ticket(0), b"second".to_vec());
        settle(&mut wal, &mut disk);
        assert_eq!(Wal::read_history(&mut disk, IDENTITY).unwrap(), b"second");
    }
}

#[test]
fn an_import_removes_data_only_if_both_directories_are_marked() {
    use Directory::{Data, Log};
    let mut marked = MemoryDisk::default();
    Wal::begin_import(&mut marked).unwrap();
    marked.cut_power();
    let markers = contents(&mut marked);
    let foreign = write(
        &File {
            directory: Data,
            name: "myid".into(),
        },
        0,
        b"1",
    );
    marked.run(&foreign).unwrap();
    for directories in [&[][..], &[Data], &[Log], &[Data, Log]] {
        for has_snapshots in [true, false] {
            let (_, mut disk) = server(&[2]);
            for (file, _) in disk.list().unwrap() {
                if file.directory == Data && !has_snapshots {
                    disk.run(&DiskOp::Remove { file }).unwrap();
                }
            }
            disk.run(&foreign).unwrap();
            for (file, bytes) in markers
                .iter()
                .filter(|it| directories.contains(&it.0.directory))
            {
                disk.run(&write(file, 0, bytes)).unwrap();
            }
            let is_leftover = directories.len() == 2;
            let expected = contents(if is_leftover { &mut marked } else { &mut disk });
            assert!(matches!(
                found(&mut disk, 1),
                Err(FoundError::NotEmpty { .. })
            ));
            assert_eq!(Wal::begin_import(&mut disk).is_ok(), is_leftover);
            assert!(contents(&mut disk) == expected, "{directories:?}: {disk:?}");
        }
    }
}

#[test]
fn a_written_snapshot_equals_a_servers_and_ends_at_the_first_error() {
    let write_pieces = |failing| {
        let (mut pieces, mut body) = (Vec::new(), [b"state 5.".to_vec()].into_iter());
        let id = write_snapshot(&meta(&records()[5]), &mut body, &mut |piece| {
            pieces.push(piece);
            if Some(pieces.len()) == failing {
                Err("full")
            } else {
                Ok(())
            }
        });
        (id, pieces)
    };
    let (id, pieces) = write_pieces(None);
    assert!(contents(&mut server(&[5]).1).contains(&(snapshot_file(id.unwrap()), pieces.concat())));
    for count in 1..=pieces.len() {
        assert_eq!(
            write_pieces(Some(count)),
            (Err("full"), pieces[..count].to_vec())
        );
    }
}

#[test]
fn a_start_removes_the_link_that_kept_a_snapshot() {
    let (_, mut disk) = server(&[5]);
    disk.run(&write(&kept_snapshot_file(), 0, b"link")).unwrap();
    settle(&mut recover(&mut disk).0, &mut disk);
    assert!(
        disk.list()
            .unwrap()
            .iter()
            .all(|it| it.0 != kept_snapshot_file())
    );
}

#[test]
fn a_refounded_ensemble_is_beyond_a_restore_that_its_survivor_has_missed() {
    let mut disk = MemoryDisk::default();
    found(&mut disk, 2).unwrap();
    Wal::refound(&mut disk, IDENTITY.server).unwrap();
    let (after_restore, later_elections) = (2 + 10_000, 10_000);
    let accepted = recover(&mut disk).1.promise.accepted;
    assert!(accepted >= Epoch(after_restore + later_elections));
}
