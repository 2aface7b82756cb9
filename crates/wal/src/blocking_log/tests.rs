//! The blocking log on disks that fail, lose power and corrupt data.

use super::*;
use crate::{DiskOp, File, FreeSpace, MemoryDisk, RecoveryError, Unread};
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use core::assert_matches;

type Contents = (Option<Vec<u8>>, Vec<Vec<u8>>);

fn try_open<D: Disk>(disk: D) -> Result<(BlockingLog<D>, Contents), LogError<D::Error>> {
    let (log, replay) = BlockingLog::open_with_segments(disk, 7, 4096)?;
    let entries = replay.entries.iter().map(|entry| entry.to_vec()).collect();
    Ok((log, (replay.snapshot, entries)))
}

fn open(mut disk: MemoryDisk) -> (BlockingLog<MemoryDisk>, Contents) {
    disk.cut_power();
    try_open(disk).unwrap()
}

/// A disk that fails after some operations, and may report its free space.
struct Failing {
    disk: MemoryDisk,
    operations_left: usize,
    capacity: Option<u64>,
}

impl Disk for Failing {
    type Error = &'static str;

    fn list(&mut self) -> Result<Vec<(File, u64)>, &'static str> {
        Ok(self.disk.list().unwrap())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, &'static str> {
        self.operations_left = self.operations_left.checked_sub(1).ok_or("broken")?;
        let Some(capacity) = self.capacity else {
            return Ok(self.disk.run(op).unwrap());
        };
        let mut changed = self.disk.clone();
        let answer = changed.run(op).unwrap();
        let free = capacity.checked_sub(used(&mut changed)).ok_or("full")?;
        self.disk = changed;
        let reports = matches!(op, DiskOp::Allocate { .. } | DiskOp::SyncDirectory { .. });
        let report = FreeSpace::new(op.directory(), 1, free).to_bytes();
        Ok(if reports { report } else { answer })
    }
}

fn used(disk: &mut MemoryDisk) -> u64 {
    disk.list().unwrap().iter().map(|(_, bytes)| bytes).sum()
}

#[test]
fn a_failure_at_any_operation_keeps_what_was_acknowledged() {
    // Whether it is a snapshot, and its length. Some are empty or longer than a segment.
    let (entry, snapshot) = (false, true);
    let steps = [
        (snapshot, 0),
        (entry, 0),
        (entry, 3000),
        (entry, 9000),
        (snapshot, 50),
        (snapshot, 50),
        (entry, 3000),
        (snapshot, 9),
        (snapshot, 8),
        (entry, 1),
    ];
    for operations_left in 0.. {
        assert!(
            operations_left < 10_000,
            "it never completes, however many operations succeed"
        );
        let disk = Failing {
            disk: MemoryDisk::default(),
            operations_left,
            capacity: None,
        };
        let Ok((mut log, mut acknowledged)) = try_open(disk) else {
            continue;
        };
        let mut attempted = acknowledged.clone();
        let outcome = steps.into_iter().try_for_each(|(is_snapshot, length)| {
            let bytes = vec![7; length];
            if is_snapshot {
                attempted = (Some(bytes.clone()), Vec::new());
                log.snapshot(&bytes)?;
            } else {
                attempted.1.push(bytes.clone());
                log.append(&bytes)?;
                log.sync()?;
            }
            acknowledged = attempted.clone();
            Ok(())
        });
        if outcome.is_err() {
            assert_eq!(outcome, Err(LogError::Disk("broken")));
            log.disk.operations_left = usize::MAX;
            for result in [log.append(b""), log.sync(), log.snapshot(b""), log.seal()] {
                assert_eq!(result, Err(LogError::Poisoned));
            }
        }
        let disk = log.into_disk().disk;
        for (mut log, mut found) in [try_open(disk.clone()).unwrap(), open(disk)] {
            assert!(
                found == acknowledged || found == attempted,
                "{operations_left}"
            );
            log.append(b"more").unwrap();
            log.sync().unwrap();
            found.1.push(b"more".to_vec());
            assert_eq!(open(log.into_disk()).1, found);
        }
        if outcome.is_ok() {
            break;
        }
    }
}

#[test]
fn a_full_disk_is_an_error_and_can_still_be_read() {
    for capacity in [40_000, 70_000, 150_000] {
        let limited = |disk| Failing {
            disk,
            operations_left: usize::MAX,
            capacity: Some(capacity),
        };
        let (mut log, _) = try_open(limited(MemoryDisk::default())).unwrap();
        let mut acknowledged = 0;
        let mut rounds = 0..1_000_000;
        let error = loop {
            assert!(rounds.next().is_some(), "the log never fails");
            match log.append(&[1; 1500]).and_then(|()| log.sync()) {
                Ok(()) => acknowledged += 1,
                Err(error) => break error,
            }
        };
        assert_eq!(error, LogError::Full);
        let (_, (_, entries)) = try_open(limited(log.into_disk().disk)).unwrap();
        assert_eq!(entries.len(), acknowledged);
    }
}

fn open_volume(disk: MemoryDisk, capacity: u64) -> BlockingLog<Failing> {
    let disk = Failing {
        disk,
        operations_left: usize::MAX,
        capacity: Some(capacity),
    };
    BlockingLog::open(disk, 7).unwrap().0
}

#[test]
fn a_full_volume_can_be_compacted() {
    for entry_bytes in [1000, 2100, 30_000, 100_000, 400_000] {
        for (state_bytes, reopens) in [(5, false), (5, true), (150_000, false), (150_000, true)] {
            let (entry, state) = (vec![1; entry_bytes], vec![2; state_bytes]);
            let mut log = open_volume(MemoryDisk::default(), 1 << 20);
            log.snapshot(&state).unwrap();
            for _ in 0..2 {
                let error = core::iter::repeat_with(|| log.append(&entry)).find_map(Result::err);
                assert_eq!(error, Some(LogError::Full), "{entry_bytes} {state_bytes}");
                // Half the volume leaves no room for a second snapshot and the next segments.
                let may_fit = entry_bytes + state_bytes < 1 << 19;
                assert!(
                    !may_fit || log.bytes_since_snapshot() > 1 << 18,
                    "{entry_bytes} {state_bytes}"
                );
                if reopens {
                    log = open_volume(log.into_disk().disk, 1 << 20);
                }
                log.snapshot(&state).unwrap();
            }
            log.append(b"next").unwrap();
            log.sync().unwrap();
            let expected = (Some(state), vec![b"next".to_vec()]);
            assert_eq!(open(log.into_disk().disk).1, expected);
        }
    }
}

#[test]
fn a_state_of_nearly_half_the_volume_leaves_room_for_entries() {
    let state = vec![2; (4 << 20) * 43 / 100];
    let mut log = open_volume(MemoryDisk::default(), 4 << 20);
    for round in 0..4 {
        if round == 2 {
            log = open_volume(log.into_disk().disk, 4 << 20);
        }
        log.snapshot(&state).unwrap();
        let error = core::iter::repeat_with(|| log.append(&[1; 5000])).find_map(Result::err);
        assert_eq!(error, Some(LogError::Full));
        assert!(log.bytes_since_snapshot() > 10_000, "{round}");
    }
}

#[test]
fn a_full_log_continues_once_space_is_freed() {
    let mut log = open_volume(MemoryDisk::default(), 200_000);
    let mut rounds = 0..100_000;
    while log.append(&[1; 1000]).is_ok() {
        assert!(rounds.next().is_some(), "the log never fills");
    }
    assert_eq!(log.append(&[1; 1000]), Err(LogError::Full));
    log.disk.capacity = Some(400_000);
    assert_eq!(log.append(&[1; 1000]), Ok(()));
}

#[test]
fn a_snapshot_comes_before_the_next_segment() {
    let mut log = open_volume(MemoryDisk::default(), 1 << 20);
    let mut rounds = 0..100_000;
    while log.append(&[1; 1000]).is_ok() {
        assert!(rounds.next().is_some(), "the log never fills");
    }
    let mut disk = open_volume(log.into_disk().disk, 1 << 20).into_disk().disk;
    let one_block_left = used(&mut disk) + 4096;
    let mut log = open_volume(disk, one_block_left);
    log.snapshot(b"state").unwrap();
    assert_eq!(log.append(b"next").and_then(|()| log.sync()), Ok(()));
}

#[test]
fn a_snapshot_frees_the_space_of_a_burst() {
    let (mut log, _) = open(MemoryDisk::default());
    for _ in 0..400 {
        log.append(&[1; 3000]).unwrap();
    }
    assert!(used(&mut log.disk) > 1 << 20, "a full buffer is written");
    assert!(log.bytes_since_snapshot() > 1_200_000);
    log.snapshot(b"state").unwrap();
    assert_eq!(log.bytes_since_snapshot(), 0);
    assert!(used(&mut log.disk) < 16 * 4096, "{:?}", log.disk);
}

#[test]
fn the_log_continues_when_the_counter_runs_out() {
    let (mut log, _) = BlockingLog::open(MemoryDisk::default(), 7).unwrap();
    log.begin_epoch();
    for counter in Zxid::LATE_FIRST_COUNTERS[1]..u32::MAX {
        log.push(Zxid::new(Epoch(1), counter), RecordBody::Txn([].into()));
    }
    log.snapshot(b"state").unwrap();
    let entries = [b"last".to_vec(), b"first".to_vec()];
    for entry in &entries {
        log.append(entry).unwrap();
    }
    log.sync().unwrap();
    let (log, replay) = BlockingLog::open(log.into_disk(), 7).unwrap();
    assert_eq!(log.end.zxid, Zxid::new(Epoch(2), 1));
    assert!(replay.entries.iter().map(|it| it.to_vec()).eq(entries));
    assert_eq!(replay.findings, []);
}

#[test]
fn a_snapshot_may_end_on_either_side_of_the_last_counter() {
    for (through, is_queued) in (0..4).flat_map(|at| [(at, false), (at, true)]) {
        let (mut log, _) = BlockingLog::open(MemoryDisk::default(), 7).unwrap();
        log.begin_epoch();
        for counter in Zxid::LATE_FIRST_COUNTERS[1]..u32::MAX - 1 {
            log.push(Zxid::new(Epoch(1), counter), RecordBody::Txn([].into()));
        }
        let mut queue = log.queue();
        let positions = [0, 1, 2, 3].map(|entry| {
            queue.push([entry].into());
            queue.position()
        });
        assert_eq!(positions[2].zxid, Zxid::new(Epoch(2), 1));
        if !is_queued {
            log.append_queue(&mut queue).unwrap();
        }
        log.snapshot_with_queue(&mut queue, positions[through], b"state")
            .unwrap();
        let (_, replay) = BlockingLog::open(log.into_disk(), 7).unwrap();
        assert_eq!(replay.snapshot_position, Some(positions[through]));
        assert_eq!(replay.positions, positions[through + 1..]);
        assert_eq!(replay.findings, []);
    }
}

#[test]
fn corruption_is_refused_every_time_even_in_the_last_entry() {
    let (mut log, _) = open(MemoryDisk::default());
    log.snapshot(b"initial").unwrap();
    for entry in [b"earlier", b"the end"] {
        log.append(entry).unwrap();
        log.sync().unwrap();
    }
    log.seal().unwrap();
    for text in [b"initial", b"earlier", b"the end"] {
        let mut disk = log.disk.clone();
        let mut files = disk.list().unwrap().into_iter();
        let found = files.find_map(|(file, _)| {
            let read = DiskOp::Read {
                file: file.clone(),
                offset: 0,
                bytes_max: u32::MAX,
            };
            let bytes = disk.run(&read).unwrap();
            Some((file, bytes.windows(7).position(|it| it == text)? as u64))
        });
        let (file, offset) = found.unwrap();
        let mut write = DiskOp::Write {
            file: file.clone(),
            offset,
            bytes: vec![0],
        };
        disk.run(&write).unwrap();
        let message = try_open(disk.clone()).unwrap_err().to_string();
        assert!(
            message.contains("corrupt") && message.contains(&file.name),
            "{message}"
        );
        assert!(!message.contains("server"), "{message}");

        // The refusal discards nothing, so a repaired file is enough.
        let config = WalConfig::with_repair(OWNER, Repair::Nobody);
        Wal::recover(config, &mut disk, 7, &mut SnapshotBytes::default()).unwrap_err();
        if let DiskOp::Write { bytes, .. } = &mut write {
            *bytes = text.to_vec();
        }
        disk.run(&write).unwrap();
        assert_eq!(try_open(disk).unwrap().1, open(log.disk.clone()).1);
    }
}

#[test]
fn a_log_and_a_server_refuse_each_others_files() {
    let server = WalConfig::with_repair(ServerId(1), Repair::Peers);
    let mut disk = MemoryDisk::default();
    Wal::recover(server.clone(), &mut disk, 1, &mut Unread).unwrap();
    assert_eq!(try_open(disk).unwrap_err(), LogError::Foreign);

    let mut disk = MemoryDisk::default();
    let file = names::history();
    disk.run(&DiskOp::Allocate { file, bytes: 1 }).unwrap();
    assert_eq!(try_open(disk).unwrap_err(), LogError::Foreign);

    let (mut log, _) = open(MemoryDisk::default());
    log.append(b"mine").unwrap();
    log.sync().unwrap();
    let mut disk = log.into_disk();
    assert_eq!(Wal::claim(&mut disk, server.me), Ok(false));
    let refused = Wal::recover(server, &mut disk, 1, &mut Unread);
    assert_matches!(refused, Err(RecoveryError::OtherServer { .. }));
    assert_eq!(open(disk).1.1, [b"mine"]);
}
