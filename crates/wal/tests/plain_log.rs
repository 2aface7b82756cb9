//! `BlockingLog` against a list, and on damaged files.

use crate::disks::{contents, write};
use proptest::prelude::*;
use std::assert_matches;
use wal::{BlockingLog, Disk, DiskOp, File, Finding, FreeSpace, LogError, MemoryDisk};
use wal::{MemoryDiskError, Repair, Replay, ServerId, Unread, Wal, WalConfig};

type Contents = (Option<Vec<u8>>, Vec<Vec<u8>>);

/// A disk that always reports this much free space. A small figure keeps the segments small.
#[derive(Debug)]
struct Volume(MemoryDisk, u64);

impl Disk for Volume {
    type Error = MemoryDiskError;

    fn list(&mut self) -> Result<Vec<(File, u64)>, MemoryDiskError> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, MemoryDiskError> {
        let answer = self.0.run(op)?;
        let reports = matches!(op, DiskOp::Allocate { .. } | DiskOp::SyncDirectory { .. });
        let report = FreeSpace::new(op.directory(), 1, self.1).to_bytes();
        Ok(if reports { report } else { answer })
    }
}

fn open(disk: MemoryDisk) -> (BlockingLog<Volume>, Replay) {
    BlockingLog::open(Volume(disk, 1 << 20), 7).unwrap()
}

fn contents_of(replay: &Replay) -> Contents {
    let entries = replay.entries.iter().map(|it| it.to_vec());
    (replay.snapshot.clone(), entries.collect())
}

/// Checks that the read changes nothing.
fn read_until_damage(disk: &mut MemoryDisk) -> Replay {
    let before = contents(disk);
    let replay = BlockingLog::read_until_damage(disk).unwrap();
    assert!(contents(disk) == before);
    replay
}

/// Changes the first byte of `text`, and returns its file and offset.
pub(crate) fn corrupt(disk: &mut MemoryDisk, text: &[u8]) -> (File, u64) {
    let found = contents(disk).into_iter().find_map(|(file, bytes)| {
        let offset = bytes.windows(text.len()).position(|it| it == text)?;
        Some((file, offset as u64))
    });
    let (file, offset) = found.unwrap();
    disk.run(&write(&file, offset, &[!text[0]])).unwrap();
    (file, offset)
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Append,
    Snapshot,
    Sync,
    Seal,
    Kill,
    CutPower,
}

fn run(steps: &[(Step, usize)]) {
    let (mut log, _) = open(MemoryDisk::default());
    let (mut model, mut synced) = (Contents::default(), 0);
    for (&(step, length), number) in steps.iter().chain(&[(Step::CutPower, 0)]).zip(1..) {
        let (bytes, size) = (vec![number; length], log.bytes_since_snapshot());
        match step {
            Step::Append => {
                log.append(&bytes).unwrap();
                // The very first entry also brings an epoch marker.
                if model != Contents::default() {
                    let frame = (48 + length as u64).next_multiple_of(8);
                    assert_eq!(log.bytes_since_snapshot(), size + frame);
                }
                model.1.push(bytes);
                continue;
            }
            Step::Snapshot => {
                log.snapshot(&bytes).unwrap();
                assert_eq!(log.bytes_since_snapshot(), 0);
                model = (Some(bytes), Vec::new());
            }
            Step::Sync => log.sync().unwrap(),
            Step::Seal => log.seal().unwrap(),
            Step::Kill | Step::CutPower => {
                let mut disk = log.into_disk().0;
                if let Step::CutPower = step {
                    disk.cut_power();
                }
                let (read, replay);
                (read, (log, replay)) = (read_until_damage(&mut disk), open(disk));
                if synced == model.1.len() {
                    assert_eq!(log.bytes_since_snapshot(), size);
                }
                model.1.truncate(replay.entries.len().max(synced));
                assert!(contents_of(&replay) == model && contents_of(&read) == model);
            }
        }
        synced = model.1.len();
    }
}

fn steps() -> impl Strategy<Value = Vec<(Step, usize)>> {
    use Step::*;
    let others = prop::sample::select(&[Snapshot, Sync, Seal, Kill, CutPower][..]);
    let length = prop_oneof![0..10_usize, 0..20_000_usize, 0..200_000_usize];
    prop::collection::vec((prop_oneof![Just(Append), others], length), 0..24)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_log_keeps_its_last_snapshot_and_the_synced_entries_after_it(steps in steps()) {
        run(&steps);
    }
}

const ENTRIES: [&[u8]; 3] = [b"first entry", b"second entry", b"third entry"];

fn sealed() -> MemoryDisk {
    let (mut log, _) = open(MemoryDisk::default());
    log.append(b"replaced").unwrap();
    log.snapshot(b"the state").unwrap();
    ENTRIES.iter().for_each(|it| log.append(it).unwrap());
    log.seal().unwrap();
    let mut disk = log.into_disk().0;
    disk.cut_power();
    disk
}

#[test]
fn a_damaged_log_is_refused_but_can_be_read_up_to_the_damage() {
    assert_eq!(read_until_damage(&mut sealed()).findings, []);
    for (intact, entry) in ENTRIES.iter().enumerate() {
        let mut disk = sealed();
        let (file, body) = corrupt(&mut disk, entry);
        let (replay, offset) = (read_until_damage(&mut disk), body - 48);
        assert_eq!(contents_of(&replay).1, ENTRIES[..intact]);
        assert_eq!(replay.snapshot.unwrap(), b"the state");
        let error = LogError::Corrupt(format!("{file} is not valid from byte {offset}"));
        assert_eq!(BlockingLog::open(disk, 7).unwrap_err(), error);
        assert_eq!(replay.findings, [Finding::Damage { file, offset }]);
    }
}

#[test]
fn no_entry_is_returned_without_its_snapshot() {
    for is_removed in [false, true] {
        let mut disk = sealed();
        let (file, _) = corrupt(&mut disk, b"the state");
        if is_removed {
            disk.run(&DiskOp::Remove { file: file.clone() }).unwrap();
        }
        let replay = read_until_damage(&mut disk);
        assert_eq!(contents_of(&replay), Contents::default());
        assert!(replay.findings[0].to_string().contains(&file.name));
        let refused = BlockingLog::open(disk, 7);
        assert_matches!(refused, Err(LogError::Corrupt(_)));
    }
}

#[test]
fn damage_to_the_last_write_of_an_unsealed_log_is_reported_as_a_torn_write() {
    let (mut log, _) = open(MemoryDisk::default());
    for entry in ENTRIES {
        log.append(entry).unwrap();
        log.sync().unwrap();
    }
    let mut disk = log.into_disk().0;
    let (file, body) = corrupt(&mut disk, ENTRIES[2]);
    let offset = body - 48;
    let findings = [Finding::TornTail { file, offset }];
    for replay in [read_until_damage(&mut disk), open(disk).1] {
        assert_eq!(contents_of(&replay).1, ENTRIES[..2]);
        assert_eq!(replay.findings, findings);
    }
}

#[test]
fn reading_creates_no_log_and_refuses_the_files_of_a_server() {
    let mut server = MemoryDisk::default();
    let replay = read_until_damage(&mut server);
    assert_eq!(contents_of(&replay), Contents::default());
    let config = WalConfig::with_repair(ServerId(1), Repair::Nobody);
    let (_, found) = Wal::recover(config, &mut server, 1, &mut Unread).unwrap();
    let mut only_history = MemoryDisk::default();
    Wal::create_history(&mut only_history, found.identity, b"id").unwrap();
    for mut disk in [server, only_history] {
        let refused = BlockingLog::read_until_damage(&mut disk);
        assert_eq!(refused.unwrap_err(), LogError::Foreign);
    }
}

#[test]
fn a_refused_entry_leaves_the_log_usable() {
    let (mut log, _) = open(MemoryDisk::default());
    // Nothing touches these pages, so they take no memory.
    let huge = vec![0; (1 << 30) + 1];
    assert_eq!(log.append(&huge), Err(LogError::TooLarge(huge.len())));
    assert_eq!(log.append(&huge[1..]), Err(LogError::Full));
    log.append(b"small").unwrap();
    log.sync().unwrap();
    assert_eq!(contents_of(&open(log.into_disk().0).1).1, [b"small"]);
}

#[test]
fn a_large_snapshot_is_whole_and_leaves_no_earlier_one_behind() {
    let state = Vec::from_iter((0..(2 << 20) + 1).map(|at: u32| (at % 251) as u8));
    let (mut log, _) = BlockingLog::open(MemoryDisk::default(), 7).unwrap();
    for state in [&state[1..], &state] {
        log.append(b"entry").unwrap();
        log.snapshot(state).unwrap();
    }
    let mut disk = log.into_disk();
    let mut files = disk.list().unwrap();
    files.retain(|(file, bytes)| file.directory == wal::Directory::Data && *bytes > 1 << 20);
    assert_eq!(files.len(), 1, "{files:?}");
    assert_eq!(Wal::identity(&mut disk).unwrap().unwrap().storage_id, 7);
    assert!(contents_of(&open(disk).1) == (Some(state), Vec::new()));
}

#[test]
fn a_lost_segment_is_not_blamed_on_its_neighbour() {
    let (mut log, _) = BlockingLog::open(Volume(MemoryDisk::default(), 1 << 20), 7).unwrap();
    for _ in 0..100 {
        log.append(&[7; 4_000]).unwrap();
        log.sync().unwrap();
    }
    let mut whole = log.into_disk().0;
    let files = whole.list().unwrap().into_iter().map(|(file, _)| file);
    let segments: Vec<File> = files.filter(|it| it.name.starts_with("log.")).collect();
    assert!(segments.len() > 4, "{segments:?}");
    for at in [0, 1] {
        let (file, next) = (&segments[at], &segments[at + 1]);
        let mut headless = whole.clone();
        headless.run(&write(file, 0, &[0; 64])).unwrap();
        let mut deleted = whole.clone();
        deleted.run(&DiskOp::Remove { file: file.clone() }).unwrap();
        for (disk, words) in [
            (headless, format!("{file} is empty or has a damaged header")),
            (deleted, format!("the records before {next} are missing")),
        ] {
            let error = BlockingLog::open(disk, 7).unwrap_err().to_string();
            assert!(
                error.contains(&words) && !error.contains("not valid"),
                "{error}"
            );
        }
    }
}
