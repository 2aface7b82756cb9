//! Drives a log on an in-memory disk, and checks recovery from crashes between operations against
//! the model. Each request has a *ticket*, and *settles* when it is durable. A *lane* is a disk
//! queue, and a *promise* an accepted epoch.

use super::calls::Calls;
use super::disk::{Crash, MemDisk};
use super::model::{Model, Sink, State, body_of, member};
use super::rng::Rng;
use std::collections::{BTreeMap, VecDeque};
use wal::{Directory, DiskOp, DiskTask, Lane, Recovered, Repair, Settled, TaskId, Ticket, Unread};
use wal::{Wal, WalConfig};
use zk_types::{Epoch, Promise, RecordBody, ServerId, SnapshotId, SnapshotMeta, Zxid};

pub(crate) const ME: ServerId = ServerId(3);

pub(crate) struct Harness {
    pub(crate) config: WalConfig,
    pub(crate) disk: MemDisk,
    pub(crate) wal: Wal,
    pub(crate) model: Model,
    pub(crate) rng: Rng,
    pub(super) lanes: BTreeMap<Lane, VecDeque<DiskTask>>,
    /// A lane that often stalls.
    pub(crate) slow_lane: Option<Lane>,
    pub(super) last_done: TaskId,
    tickets: u64,
    /// Whether all requests share two tickets.
    pub(crate) repeats_tickets: bool,
    /// The writes that are not known to have settled, oldest first.
    writes: VecDeque<Pending>,
    /// The ticket of the write that settled last.
    last_settled: Option<Ticket>,
    /// The possible answers of the pending reads.
    answers: Vec<Settled>,
    /// The numbers of pending reads, `stage` calls and finished snapshots.
    pending: [usize; 3],
    /// The zxid of the latest finished snapshot or queued install.
    pub(super) floor: Zxid,
    pub(super) open_snapshot: Option<OpenSnapshot>,
    pub(super) calls: Calls,
    /// Crashes are checked after one in this many operations, on average.
    pub(crate) crash_every: usize,
    pub(crate) crashes: u64,
    /// How many segments were zero-filled.
    pub(crate) allocations: usize,
}

pub(super) const NO_TASK: TaskId = TaskId(1 << 40);

const READS: usize = 0;
const STAGES: usize = 1;
const SNAPSHOTS: usize = 2;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Write {
    Append,
    Install,
    Other,
}

struct Pending {
    ticket: Ticket,
    kind: Write,
    /// Its indexes in the model's states, promises and histories.
    leads_to: (usize, usize, usize),
}

#[derive(Clone)]
pub(super) struct OpenSnapshot {
    pub(super) meta: SnapshotMeta,
    pub(super) is_base: bool,
    /// How many bytes of its body are written.
    pub(super) written: usize,
    pub(super) chunk_bytes: usize,
}

pub(crate) fn config() -> WalConfig {
    WalConfig {
        me: ME,
        segment_bytes: 4096,
        snapshots_kept: 2,
        batch_bytes_max: 1500,
        read_bytes: 512,
        repair: Repair::Peers,
    }
}

pub(crate) fn recover(config: &WalConfig, disk: &mut MemDisk) -> (Wal, Recovered, Sink) {
    let mut sink = Sink::default();
    let (wal, recovered) =
        Wal::recover(config.clone(), disk, 0x5eed, &mut sink).expect("the disk is readable");
    (wal, recovered, sink)
}

impl Harness {
    pub(crate) fn new(seed: u64) -> Self {
        Harness::with_config(seed, config())
    }

    pub(crate) fn with_config(seed: u64, config: WalConfig) -> Self {
        let mut disk = MemDisk::default();
        let (wal, recovered, _) = recover(&config, &mut disk);
        assert!(recovered.fresh);
        Harness {
            model: Model::new(State::empty(), recovered.promise, &wal, config.repair),
            config,
            disk,
            wal,
            rng: Rng::new(seed),
            lanes: BTreeMap::new(),
            slow_lane: None,
            last_done: NO_TASK,
            tickets: 0,
            repeats_tickets: false,
            writes: VecDeque::new(),
            last_settled: None,
            answers: Vec::new(),
            pending: [0; 3],
            floor: Zxid::ZERO,
            open_snapshot: None,
            calls: Calls::default(),
            crash_every: 1,
            crashes: 0,
            allocations: 0,
        }
    }

    pub(crate) fn without_crash_checks(seed: u64) -> Self {
        Harness {
            crash_every: usize::MAX / 8,
            ..Harness::new(seed)
        }
    }

    pub(crate) fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        match self.repeats_tickets {
            true => Ticket(self.rng.next() % 2),
            false => Ticket(self.tickets),
        }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.model.last().tail().0.epoch()
    }

    /// Writes a promise that covers `epoch`, as ZAB does before it starts one.
    pub(crate) fn promise(&mut self, epoch: u32) {
        let accepted = self.model.promises.last().unwrap().accepted.0.max(epoch);
        self.write_promise(member(accepted));
    }

    pub(crate) fn write_promise(&mut self, promise: Promise) {
        let ticket = self.ticket();
        self.wal.write_promise(ticket, promise);
        self.model.promises.push(promise);
        self.on_queued(ticket, Write::Other);
    }

    pub(crate) fn begin_epoch(&mut self) {
        let epoch = self.epoch().0 + 1;
        self.promise(epoch);
        self.append(Epoch(epoch), RecordBody::Marker);
    }

    pub(crate) fn append(&mut self, epoch: Epoch, body: RecordBody) {
        let mut state = self.model.last().clone();
        let (record, ticket) = (state.next(epoch, body), self.ticket());
        self.wal.try_append(ticket, record.clone()).unwrap();
        state.records.push(record);
        self.model.states.push(state);
        self.on_queued(ticket, Write::Append);
    }

    pub(crate) fn truncate(&mut self, to: Zxid) {
        let ticket = self.ticket();
        self.wal.try_truncate(ticket, to).unwrap();
        self.on_truncated(ticket, to);
    }

    pub(super) fn on_truncated(&mut self, ticket: Ticket, to: Zxid) {
        let mut state = self.model.last().clone();
        state.truncate(to);
        self.model.states.push(state);
        self.on_queued(ticket, Write::Other);
    }

    pub(super) fn on_queued(&mut self, ticket: Ticket, kind: Write) {
        let leads_to = self.model.latest();
        self.writes.push_back(Pending {
            ticket,
            kind,
            leads_to,
        });
    }

    pub(super) fn is_installing(&self) -> bool {
        self.writes.iter().any(|it| it.kind == Write::Install)
    }

    /// The snapshot will equal a leader's of the same history.
    pub(crate) fn begin_snapshot(&mut self, meta: SnapshotMeta) {
        self.wal.try_begin_snapshot(meta.clone()).unwrap();
        self.open_snapshot = Some(OpenSnapshot {
            meta,
            is_base: false,
            written: 0,
            chunk_bytes: 100,
        });
    }

    /// Adds a piece to the open snapshot; false if none is left.
    pub(super) fn write_chunk(&mut self) -> bool {
        let Some(open) = &mut self.open_snapshot else {
            return false;
        };
        let body = body_of(&open.meta);
        let Some(chunk) = body[open.written..].chunks(open.chunk_bytes).next() else {
            return false;
        };
        open.written += chunk.len();
        self.wal.try_snapshot_chunk(chunk).unwrap();
        true
    }

    /// Adds a piece to the open snapshot, or finishes it.
    pub(crate) fn continue_snapshot(&mut self) {
        if !self.write_chunk() && self.open_snapshot.is_some() {
            self.wal.try_finish_snapshot().unwrap();
            self.on_snapshot_finished();
        }
    }

    pub(super) fn on_snapshot_finished(&mut self) {
        self.floor = self.floor.max(self.open_snapshot.take().unwrap().meta.zxid);
        self.pending[SNAPSHOTS] += 1;
    }

    pub(crate) fn take_snapshot(&mut self, zxid: Zxid) {
        let meta = self.model.states[self.model.settled].meta_at(zxid).unwrap();
        self.begin_snapshot(meta);
        let mut rounds = 0..1_000_000;
        while self.open_snapshot.is_some() {
            assert!(rounds.next().is_some(), "the snapshot never ends");
            self.continue_snapshot();
        }
    }

    /// Stages and installs a snapshot of a leader with the given history.
    pub(crate) fn install(&mut self, leader: &State) {
        let (id, meta, bytes) = snapshot_file(leader);
        let mut offset = 0;
        while offset < bytes.len() {
            let end = (offset + 1 + self.rng.below(700)).min(bytes.len());
            self.stage(id, offset, &bytes[offset..end]);
            offset = end;
        }
        let ticket = self.ticket();
        self.wal.install(ticket, id, &meta);
        self.on_install_queued(ticket, meta);
    }

    pub(crate) fn stage(&mut self, id: SnapshotId, offset: usize, bytes: &[u8]) {
        self.wal.stage_into(id, offset as u64, bytes, &mut Unread);
        self.pending[STAGES] += 1;
    }

    pub(crate) fn on_install_queued(&mut self, ticket: Ticket, base: SnapshotMeta) {
        (self.open_snapshot, self.floor) = (None, base.zxid);
        self.model.last_install = self.model.states.len();
        let records = Vec::new();
        self.model.states.push(State { base, records });
        self.on_queued(ticket, Write::Install);
    }

    pub(super) fn snapshot_contents(&self, id: SnapshotId) -> Vec<u8> {
        let bytes = self.disk.contents(&snapshot_name(id));
        bytes.expect("the newest snapshot is on the disk")
    }

    /// Reads a snapshot. It may be gone, unless it is the newest and no other is on its way.
    pub(super) fn read(&mut self, id: SnapshotId, offset: u64, bytes_max: u32, bytes: Vec<u8>) {
        let ticket = self.ticket();
        self.wal.read_snapshot(ticket, id, offset, bytes_max);
        self.pending[READS] += 1;
        self.answers.push(Settled::Read { ticket, bytes });
        let is_newest = self.wal.newest_snapshot().is_some_and(|it| it.0 == id);
        if !is_newest || self.pending[SNAPSHOTS] > 0 || self.is_installing() {
            let bytes = Vec::new();
            self.answers.push(Settled::Read { ticket, bytes });
        }
    }

    /// Collects the log's disk tasks and completions.
    pub(crate) fn drain(&mut self) {
        let mut rounds = 0..1_000_000;
        while let Some(task) = self.wal.poll_task() {
            assert!(rounds.next().is_some(), "the log never runs out of tasks");
            self.lanes.entry(task.lane).or_default().push_back(task);
        }
        let mut rounds = 0..1_000_000;
        while let Some(settled) = self.wal.poll_settled() {
            assert!(rounds.next().is_some(), "the outcomes never end");
            self.on_settled(&settled);
        }
        if self.wal.poll_replacement().is_some() {
            self.model.is_not_whole = false;
        }
    }

    fn on_settled(&mut self, settled: &Settled) {
        match settled {
            Settled::Written(ticket) | Settled::Installed(ticket) => {
                // Of several writes with this ticket, only the first is sure to have settled.
                let is_install = matches!(settled, Settled::Installed(_));
                let is_it = |it: &Pending| {
                    it.ticket == *ticket && (it.kind == Write::Install) == is_install
                };
                let at = self.writes.iter().position(is_it).expect("a known ticket");
                let are_appends = self.writes.drain(..at).all(|it| it.kind == Write::Append);
                assert!(are_appends || self.repeats_tickets, "settled in order");
                self.model.settle(self.writes.pop_front().unwrap().leads_to);
                self.last_settled = Some(*ticket);
                if is_install {
                    self.model.snapshot = Some(self.model.states[self.model.settled].base.zxid);
                }
            }
            Settled::SnapshotTaken { meta, id } => {
                let (newest, _) = self.wal.newest_snapshot().expect("a snapshot was taken");
                assert!(newest == *id || newest.zxid >= meta.zxid);
                self.model.snapshot = Some(meta.zxid);
                self.pending[SNAPSHOTS] -= 1;
            }
            Settled::Read { .. } => {
                assert!(self.answers.contains(settled), "a wrong read");
                self.pending[READS] -= 1;
            }
            Settled::Staged => self.pending[STAGES] -= 1,
            Settled::InstallFailed(_) => panic!("a valid snapshot was rejected"),
        }
    }

    /// Checks that an idle log has answered every request.
    pub(super) fn assert_settled(&mut self) {
        assert_eq!(self.pending, [0; 3]);
        if let Some(last) = self.writes.back() {
            assert!(self.repeats_tickets && !self.is_installing());
            assert_eq!(self.last_settled, Some(last.ticket));
            self.model.settle(last.leads_to);
            self.writes.clear();
        }
    }

    /// Runs the next operation of a lane, unless the lane stalls; false when all lanes are empty.
    pub(crate) fn run_one(&mut self) -> bool {
        self.drain();
        let ready: Vec<Lane> = self
            .lanes
            .iter()
            .filter(|(_, tasks)| !tasks.is_empty())
            .map(|(lane, _)| *lane)
            .collect();
        if ready.is_empty() {
            return false;
        }
        let lane = self.rng.pick(&ready);
        if Some(lane) == self.slow_lane && !self.rng.chance(6) {
            return true;
        }
        let task = self.lanes.get_mut(&lane).unwrap().pop_front().unwrap();
        if self.rng.below(4 * self.crash_every) == 0 {
            self.try_crash(Crash::Torn, Some(&task));
        }
        self.check_op(&task.op);
        let answer = match task.is_verdict() && self.rng.chance(2) {
            true => task.run(&mut self.disk),
            false => wal::Disk::run(&mut self.disk, &task.op),
        };
        let bytes = answer.expect("this disk works");
        if let Some(id) = task.id {
            // Files are looked for several times under one ID.
            if self.wal.defect().is_none() {
                self.last_done = id;
            }
            self.wal.try_on_done(id, bytes).unwrap();
            self.drain();
        }
        if self.rng.below(self.crash_every) == 0 {
            for how in [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn] {
                self.try_crash(how, None);
            }
        }
        true
    }

    /// Segments never grow, and are allocated before the first write.
    fn check_op(&mut self, op: &DiskOp) {
        match op {
            DiskOp::Write {
                file,
                offset,
                bytes,
            } if file.name.starts_with("log.") => {
                let length = self.disk.contents(file).expect("allocated").len() as u64;
                assert!(offset + bytes.len() as u64 <= length, "{file:?} would grow");
            }
            DiskOp::Allocate { .. } => self.allocations += 1,
            _ => {}
        }
    }

    pub(crate) fn append_durably(&mut self, epoch: Epoch, body: RecordBody) {
        self.append(epoch, body);
        self.run_all();
    }

    /// Takes a snapshot at the last record, and runs all tasks.
    pub(crate) fn snapshot_durably(&mut self) {
        self.take_snapshot(self.model.last().tail().0);
        self.run_all();
    }

    pub(crate) fn run_all(&mut self) {
        self.wal.flush();
        let mut rounds = 0..1_000_000;
        while self.run_one() {
            assert!(rounds.next().is_some(), "the log never runs out of tasks");
        }
    }

    /// Checks [`Wal::directory_bytes`] against the files on the disk. No task may be pending.
    pub(crate) fn assert_disk_usage(&self) {
        let (mut log, mut data) = (0, 0);
        for file in self.disk.files() {
            let bytes = self.disk.contents(&file).unwrap().len() as u64;
            match file.directory {
                // It counts neither files that were set aside, nor the copy of the history.
                _ if file.name.starts_with("replaced-") => {}
                _ if file.name == "log-identity" => data += bytes.min(8192),
                Directory::Log => log += bytes,
                Directory::Data => data += bytes,
            }
        }
        let files = self.disk.files();
        assert_eq!((log, data), self.wal.directory_bytes(), "{files:?}");
    }

    /// Crashes the harness's own disk, checks the recovered log and continues with it.
    pub(crate) fn restart(&mut self, how: Crash) -> Recovered {
        self.disk = self.disk.crash(how, &mut self.rng, None);
        let (wal, recovered, sink) = recover(&self.config, &mut self.disk);
        let state = match self.model.accepts(&recovered, &sink) {
            Ok(state) => state,
            Err(why) => panic!("restarted after {how:?}: {why}"),
        };
        self.model.assert_history(&wal);
        let base = recovered.base.as_ref().map(|(_, meta)| meta.zxid);
        self.reopen(wal, state, recovered.promise);
        self.floor = base.unwrap_or(Zxid::ZERO);
        self.model.snapshot = base;
        recovered
    }

    /// Crashes and recovers without checking the result against the model.
    pub(crate) fn restart_damaged(&mut self, how: Crash) -> Recovered {
        self.disk = self.disk.crash(how, &mut self.rng, None);
        recover(&self.config, &mut self.disk).1
    }

    /// Continues with a log that was recovered to `state`.
    pub(crate) fn reopen(&mut self, wal: Wal, state: State, promise: Promise) {
        self.floor = state.base.zxid;
        self.model = Model::new(state, promise, &wal, self.config.repair);
        self.wal = wal;
        self.lanes.clear();
        self.writes.clear();
        self.answers.clear();
        (self.last_done, self.pending) = (NO_TASK, [0; 3]);
        (self.open_snapshot, self.calls) = (None, Calls::default());
    }
}

/// Summarizes a recovery, without the record bodies.
pub(crate) fn summary(recovered: &Recovered) -> String {
    let records: Vec<_> = recovered
        .records
        .iter()
        .map(|record| (record.zxid, record.chain.0 % 1000))
        .collect();
    let base = recovered.base.as_ref().map(|(id, _)| id);
    let Recovered {
        promise, committed, ..
    } = recovered;
    format!("{base:?} {records:?} {promise:?} {committed:?}")
}

pub(crate) fn snapshot_name(id: SnapshotId) -> wal::File {
    let name = format!("snapshot.{:016x}-{:016x}", id.zxid.0, id.checksum);
    wal::File {
        directory: wal::Directory::Data,
        name,
    }
}

/// The recycled file that the next snapshot overwrites.
pub(crate) fn recycled_snapshot() -> wal::File {
    wal::File {
        directory: wal::Directory::Data,
        name: "snapshot.tmp".to_owned(),
    }
}

/// The file that a server with the given history would send.
pub(crate) fn snapshot_file(state: &State) -> (SnapshotId, SnapshotMeta, Vec<u8>) {
    let meta = state.meta_at(state.tail().0).unwrap();
    let (id, bytes) = encode_snapshot(&meta);
    (id, meta, bytes)
}

pub(super) fn encode_snapshot(meta: &SnapshotMeta) -> (SnapshotId, Vec<u8>) {
    let bytes = file_bytes(meta, &body_of(meta));
    let mut reader = wal::SnapshotReader::new();
    reader
        .push(&bytes, &mut Sink::default())
        .expect("the format is as documented");
    (reader.finished().expect("it is whole"), bytes)
}

/// Encodes a snapshot from the documented format, independently of the crate's writer.
fn file_bytes(meta: &SnapshotMeta, body: &[u8]) -> Vec<u8> {
    let mut bytes = b"VIVSNAP\0".to_vec();
    let lasts = meta.segments.lasts();
    bytes.extend(1u32.to_be_bytes());
    bytes.extend((20 + 8 * lasts.len() as u32).to_be_bytes());
    bytes.extend(meta.zxid.0.to_be_bytes());
    bytes.extend(meta.chain.0.to_be_bytes());
    bytes.extend((lasts.len() as u32).to_be_bytes());
    for last in lasts {
        bytes.extend(last.0.to_be_bytes());
    }
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    for part in body.chunks(100) {
        let length = (part.len() as u32).to_be_bytes();
        bytes.extend(length);
        bytes.extend(crc32fast::hash(&[&length, part].concat()).to_be_bytes());
        bytes.extend(part);
    }
    bytes.extend([0; 8]);
    bytes.extend((bytes.len() as u64 + 16).to_be_bytes());
    bytes.extend(xxhash_rust::xxh3::xxh3_64(&bytes).to_be_bytes());
    bytes
}
