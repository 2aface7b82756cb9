//! Writes far more than a volume holds, to check that obsolete files are removed in time.

use crate::support::disk::{Crash, MemDisk};
use crate::support::rng::Rng;
use std::collections::{BTreeMap, VecDeque};
use std::mem::replace;
use std::ops::BitOr;
use wal::{
    Directory, Disk, DiskOp, DiskTask, File, FreeSpace, Lane, Repair, Settled, Ticket, Unread, Wal,
    WalConfig,
};
use zk_types::{
    Bytes, Chain, Epoch, EpochSegments, Record, RecordBody, ServerId, SnapshotMeta, Zxid,
};

const KIB: u64 = 1 << 10;
const RECORD_BYTES: u64 = KIB;
const CHUNK_BYTES: u64 = 4 * KIB;

/// A disk with one volume for both directories, or one for each.
#[derive(Clone)]
struct Volumes {
    disk: MemDisk,
    log_capacity: u64,
    /// `None` if the snapshots share the log's volume.
    data_capacity: Option<u64>,
    /// Bytes that other programs use on each volume.
    foreign: u64,
    /// Whether overwriting a preallocated segment needs new space, as on btrfs.
    is_copy_on_write: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Full;

impl Volumes {
    fn free(&mut self, directory: Directory) -> FreeSpace {
        let (volume, capacity) = match (directory, self.data_capacity) {
            (Directory::Log, _) | (Directory::Data, None) => (1, self.log_capacity),
            (Directory::Data, Some(bytes)) => (2, bytes),
        };
        let is_here = |file: &File| self.data_capacity.is_none() || file.directory == directory;
        let files = self.disk.list().unwrap().into_iter();
        let used: u64 = files
            .filter(|(file, _)| is_here(file))
            .map(|(_, bytes)| bytes)
            .sum();
        let free = capacity.saturating_sub(used + self.foreign);
        FreeSpace::new(directory, volume, free)
    }
}

impl Disk for Volumes {
    type Error = Full;

    fn list(&mut self) -> Result<Vec<(File, u64)>, Full> {
        Ok(self.disk.list().unwrap())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Full> {
        let length = |file| {
            self.disk
                .contents(file)
                .map_or(0, |bytes| bytes.len() as u64)
        };
        let grows = match op {
            DiskOp::Allocate { file, bytes } => bytes.saturating_sub(length(file)),
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => {
                let copied = self.is_copy_on_write && file.name.starts_with("log.");
                let old = if copied { *offset } else { length(file) };
                (offset + bytes.len() as u64).saturating_sub(old)
            }
            _ => 0,
        };
        if grows > self.free(op.directory()).bytes {
            return Err(Full);
        }
        let answer = self.disk.run(op).unwrap();
        Ok(match op {
            DiskOp::Allocate { .. } | DiskOp::SyncDirectory { .. } => {
                self.free(op.directory()).to_bytes()
            }
            _ => answer,
        })
    }
}

/// A standalone server whose state has a fixed size.
struct Server {
    wal: Wal,
    disk: Volumes,
    lanes: BTreeMap<Lane, VecDeque<DiskTask>>,
    state_bytes: u64,
    /// Bytes of the unfinished snapshot that were not handed over yet.
    unwritten: Option<u64>,
    snapshots: u32,
    /// The last durable record.
    applied: Record,
    segments: EpochSegments,
}

fn config() -> WalConfig {
    WalConfig {
        segment_bytes: 64 * KIB,
        snapshots_kept: WalConfig::SNAPSHOTS_KEPT_MAX,
        ..WalConfig::with_repair(ServerId(1), Repair::Nobody)
    }
}

impl Server {
    fn new(log_capacity: u64, data_capacity: Option<u64>, state_bytes: u64) -> Self {
        let mut disk = Volumes {
            disk: MemDisk::default(),
            log_capacity,
            data_capacity,
            foreign: 0,
            is_copy_on_write: false,
        };
        let (wal, _) = Wal::recover(config(), &mut disk, 7, &mut Unread).unwrap();
        let marker = Zxid::marker(Epoch(1));
        let body = RecordBody::Marker;
        let mut server = Server {
            wal,
            disk,
            lanes: BTreeMap::new(),
            state_bytes,
            unwritten: None,
            snapshots: 0,
            applied: Record::new(Chain::default(), marker, Zxid::ZERO, body),
            segments: EpochSegments::new(),
        };
        server.segments.push(marker);
        server
            .wal
            .try_append(Ticket(0), server.applied.clone())
            .unwrap();
        assert!(server.run_until_settled());
        server
    }

    /// Appends a record and waits for the disk; false if the log has no room.
    fn append(&mut self) -> bool {
        let zxid = self.applied.zxid.successor().unwrap();
        let body = RecordBody::Txn(Bytes::from(vec![7; RECORD_BYTES as usize]));
        let record = Record::new(self.applied.chain, zxid, Zxid::ZERO, body);
        self.wal.try_append(Ticket(zxid.0), record.clone()).unwrap();
        let is_written = self.run_until_settled();
        if is_written {
            self.segments.push(zxid);
            self.applied = record;
        }
        is_written
    }

    fn run_until_settled(&mut self) -> bool {
        self.wal.flush();
        for _ in 0..1_000 {
            let progressed = self.step();
            while let Some(settled) = self.wal.poll_settled() {
                match settled {
                    Settled::Written(_) => return true,
                    Settled::SnapshotTaken { .. } => self.snapshots += 1,
                    other => panic!("{other:?}"),
                }
            }
            if !progressed {
                return false;
            }
        }
        panic!("the log is busy for ever");
    }

    /// Does one replica step, and runs one operation per lane. Returns whether there was progress.
    fn step(&mut self) -> bool {
        let needs_snapshot = self
            .wal
            .make_room(self.applied.zxid, self.state_bytes + KIB);
        if needs_snapshot && self.unwritten.is_none() {
            self.wal
                .try_begin_snapshot(SnapshotMeta {
                    zxid: self.applied.zxid,
                    chain: self.applied.chain,
                    segments: self.segments.clone(),
                })
                .unwrap();
            self.unwritten = Some(self.state_bytes);
        }
        if let Some(unwritten) = self
            .unwritten
            .filter(|_| self.wal.snapshot_backlog_bytes() == 0)
        {
            let chunk = unwritten.min(CHUNK_BYTES);
            self.wal
                .try_snapshot_chunk(&vec![1; chunk as usize])
                .unwrap();
            self.unwritten = Some(unwritten - chunk).filter(|left| *left > 0);
            if self.unwritten.is_none() {
                self.wal.try_finish_snapshot().unwrap();
            }
        }
        let mut rounds = 0..1_000_000;
        while let Some(task) = self.wal.poll_task() {
            assert!(rounds.next().is_some(), "the log never runs out of tasks");
            self.lanes.entry(task.lane).or_default().push_back(task);
        }
        let lanes: Vec<Lane> = self.lanes.keys().copied().collect();
        lanes
            .into_iter()
            .map(|lane| self.run(lane))
            .fold(false, BitOr::bitor)
    }

    /// Runs the next task of a disk queue, or on a full disk a removal that may overtake it.
    /// Returns true on progress.
    fn run(&mut self, lane: Lane) -> bool {
        let waiting = self.lanes.get_mut(&lane).unwrap();
        let Some(task) = waiting.pop_front() else {
            return false;
        };
        match self.disk.run(&task.op) {
            Ok(answer) => self.complete(&task, answer),
            Err(Full) => {
                let overtaking = DiskTask::take_one_that_may_pass(&task.op, waiting);
                waiting.push_front(task);
                let directory = self.lanes[&lane][0].op.directory();
                let Some(overtaking) = overtaking else {
                    let free = match (self.disk.free(directory), lane) {
                        (free, Lane::Log) => free.while_log_waits(),
                        (free, Lane::Background(_)) => free,
                    };
                    let before = self.wal.clone();
                    self.wal.on_free_space(free);
                    self.wal
                        .make_room(self.applied.zxid, self.state_bytes + KIB);
                    return format!("{before:?}") != format!("{:?}", self.wal);
                };
                let answer = self.disk.run(&overtaking.op).unwrap();
                self.complete(&overtaking, answer);
            }
        }
        true
    }

    fn complete(&mut self, task: &DiskTask, answer: Vec<u8>) {
        if let Some(id) = task.id {
            self.wal.try_on_done(id, answer).unwrap();
        }
    }

    fn append_until(&mut self, is_reached: impl Fn(&mut Self) -> bool) {
        let reached = (0..1_000).any(|_| {
            let reached = is_reached(self);
            assert!(reached || self.append(), "{:?}", self.disk.disk.files());
            reached
        });
        assert!(reached, "{:?}", self.disk.disk.files());
    }

    /// Writes until a new segment begins, and five records more: by then the log has prepared the
    /// next segment.
    fn roll_segment(&mut self) {
        let mut logs = self.segment_files();
        let began = (0..1_000).any(|_| {
            assert!(self.append());
            self.segment_files() > replace(&mut logs, self.segment_files())
        });
        assert!(began, "{:?}", self.disk.disk.files());
        for _ in 0..5 {
            assert!(self.append());
        }
    }

    fn snapshot_files(&self) -> usize {
        self.disk.disk.snapshots().len()
    }

    fn spare_files(&self) -> usize {
        let files = self.disk.disk.files();
        let spares = files.iter().filter(|file| file.name.starts_with("spare."));
        spares.count()
    }

    fn segment_files(&self) -> usize {
        let files = self.disk.disk.files();
        let logs = files.iter().filter(|file| file.name.starts_with("log."));
        logs.count()
    }
}

/// Writes many times the capacity of a volume.
pub(crate) fn write_beyond_capacity(log_bytes: u64, data_bytes: Option<u64>, state_bytes: u64) {
    let mut server = Server::new(log_bytes, data_bytes, state_bytes);
    for n in 0..4_000 {
        assert!(
            server.append(),
            "record {n} has no room beside {state_bytes} bytes on {log_bytes} and {data_bytes:?}: {:?}",
            server.disk.disk.files()
        );
    }
    assert!(server.snapshots > 0);
    let mut disk = server.disk.clone();
    disk.disk = disk.disk.crash(Crash::PowerLost, &mut Rng::new(1), None);
    let (_, recovered) = Wal::recover(config(), &mut disk, 7, &mut Unread).unwrap();
    let base = recovered.base.map_or(Zxid::ZERO, |(id, _)| id.zxid);
    let last = recovered.records.last().map_or(base, |record| record.zxid);
    assert_eq!(last, server.applied.zxid, "every record is there");
}

#[test]
pub(crate) fn total_writes_may_far_exceed_the_capacity() {
    for state in [KIB, 100 * KIB, 300 * KIB, 420 * KIB] {
        write_beyond_capacity(1_000 * KIB, None, state);
    }
}

#[test]
pub(crate) fn volumes_for_log_and_snapshots_may_both_be_small() {
    write_beyond_capacity(200 * KIB, Some(900 * KIB), 400 * KIB);
    write_beyond_capacity(900 * KIB, Some(110 * KIB), 50 * KIB);
}

#[test]
fn older_snapshots_stay_while_there_is_room() {
    let mut server = Server::new(1_000 * KIB, None, 10 * KIB);
    let mut most = 0;
    for _ in 0..3_000 {
        assert!(server.append());
        most = most.max(server.snapshot_files());
    }
    assert!(most > 1, "{most}");
}

#[test]
fn a_full_volume_keeps_only_the_newest_snapshot_and_resumes_when_freed() {
    let mut server = Server::new(1_000 * KIB, None, 50 * KIB);
    for _ in 0..1_500 {
        assert!(server.append());
    }
    server.disk.foreign = 1_000 * KIB;
    let written = (0..1_000).take_while(|_| server.append()).count();
    assert!(written < 1_000, "the volume is full");
    assert!(
        server.snapshot_files() <= 1,
        "{:?}",
        server.disk.disk.files()
    );
    server.disk.foreign = 0;
    assert!(
        server.run_until_settled(),
        "the record that waited is written"
    );
    // The failed `append` call did not update `applied`.
    let zxid = server.applied.zxid.successor().unwrap();
    let body = RecordBody::Txn(Bytes::from(vec![7; RECORD_BYTES as usize]));
    server.applied = Record::new(server.applied.chain, zxid, Zxid::ZERO, body);
    server.segments.push(zxid);
    for _ in 0..1_500 {
        assert!(server.append());
    }
}

#[test]
fn an_older_snapshot_makes_room_for_a_record_that_waits_for_space() {
    let mut server = Server::new(1_000 * KIB, None, 10 * KIB);
    server.append_until(|server| server.snapshot_files() == 2);
    server.roll_segment();
    server.disk.is_copy_on_write = true;
    server.append_until(|server| {
        server.disk.foreign += server.disk.free(Directory::Log).bytes;
        server.snapshot_files() == 1
    });
}

#[test]
pub(crate) fn a_crash_on_a_full_volume_leaves_the_snapshot_that_the_manifest_names() {
    let mut server = Server::new(1_000 * KIB, Some(10_000 * KIB), 10 * KIB);
    server.append_until(|server| server.snapshots > 0);
    server.roll_segment();
    server.disk.is_copy_on_write = true;
    let is_full = (0..100).any(|_| {
        server.disk.foreign += server.disk.free(Directory::Log).bytes;
        !server.append()
    });
    assert!(is_full, "the log takes records without any space");
    // The second snapshot is complete, but its manifest is queued after the blocked record.
    assert_eq!(server.snapshot_files(), 2, "{:?}", server.disk.disk.files());
    let mut disk = server.disk.clone();
    disk.foreign = 0;
    disk.disk = disk.disk.crash(Crash::PowerLost, &mut Rng::new(1), None);
    let (_, recovered) = Wal::recover(config(), &mut disk, 7, &mut Unread).unwrap();
    let (base, _) = recovered.base.expect("the older snapshot is there");
    let last = recovered.records.last().map(|record| record.zxid);
    assert_eq!(last.unwrap_or(base.zxid), server.applied.zxid);
}

#[test]
pub(crate) fn spares_go_once_new_segments_have_to_be_shorter() {
    let mut server = Server::new(2_000 * KIB, None, KIB);
    server.append_until(|server| server.segment_files() == 9);
    let meta = SnapshotMeta {
        zxid: server.applied.zxid,
        chain: server.applied.chain,
        segments: server.segments.clone(),
    };
    server.wal.try_begin_snapshot(meta).unwrap();
    server.unwritten = Some(server.state_bytes);
    server.append_until(|server| server.spare_files() == 4);
    let mut rounds = 0..1_000_000;
    while server.step() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
    }
    // That is no shortage, but less than eight segments.
    server.disk.foreign = server.disk.free(Directory::Log).bytes - 400 * KIB;
    for _ in 0..80 {
        assert!(server.append());
    }
    assert!(!server.wal.is_log_space_short());
    assert_eq!(server.spare_files(), 0);
}
