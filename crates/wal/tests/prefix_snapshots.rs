//! Positions, and snapshots of a prefix of a `BlockingLog`, with crashes and full volumes.

use crate::support::disk::{Crash, MemDisk};
use crate::support::rng::Rng;
use std::assert_matches;
use wal::{BlockingLog, Disk, DiskOp, EntryQueue, File, FreeSpace, LogError, Position, Replay};

const MIB: u64 = 1 << 20;

/// A volume of this capacity, with blocks of 4 KiB. A small one keeps the segments small.
#[derive(Debug)]
struct Volume(MemDisk, u64);

impl Volume {
    fn used(&mut self) -> u64 {
        let files = self.0.list().unwrap().into_iter();
        files.map(|(_, bytes)| bytes.next_multiple_of(4096)).sum()
    }
}

impl Disk for Volume {
    type Error = &'static str;

    fn list(&mut self) -> Result<Vec<(File, u64)>, &'static str> {
        Ok(self.0.list().unwrap())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, &'static str> {
        let answer = self.0.run(op).map_err(|_| "broken")?;
        let used = self.used();
        let free = self.1.checked_sub(used).ok_or("full")?;
        let reports = matches!(op, DiskOp::Allocate { .. } | DiskOp::SyncDirectory { .. });
        let report = FreeSpace::new(op.directory(), 1, free).to_bytes();
        Ok(if reports { report } else { answer })
    }
}

type Log = BlockingLog<Volume>;
type Outcome = Result<(), LogError<&'static str>>;

fn open(disk: MemDisk) -> (Log, Replay) {
    BlockingLog::open(Volume(disk, MIB), 7).unwrap()
}

fn cut_power(log: Log) -> (Log, Replay) {
    open(
        log.into_disk()
            .0
            .crash(Crash::PowerLost, &mut Rng::new(0), None),
    )
}

fn append(log: &mut Log, entry: &[u8]) -> Position {
    log.append(entry).unwrap();
    log.position()
}

/// Appends until the volume is full.
fn fill(log: &mut Log, entry_bytes: usize) -> Vec<Position> {
    let mut positions = Vec::new();
    let mut rounds = 0..1_000_000;
    loop {
        assert!(rounds.next().is_some(), "the log never fills");
        match log.append(&vec![1; entry_bytes]) {
            Ok(()) => positions.push(log.position()),
            Err(LogError::Full) => return positions,
            Err(error) => panic!("{error}"),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Contents {
    snapshot: Option<(Position, Vec<u8>)>,
    entries: Vec<(Position, Vec<u8>)>,
}

impl Contents {
    fn of(replay: Replay) -> Contents {
        assert_eq!(replay.positions.len(), replay.entries.len());
        let entries = replay.entries.iter().map(|it| it.to_vec());
        Contents {
            snapshot: replay.snapshot_position.zip(replay.snapshot),
            entries: replay.positions.into_iter().zip(entries).collect(),
        }
    }

    fn bytes(&self) -> u64 {
        let frames = self
            .entries
            .iter()
            .map(|(_, entry)| 48 + entry.len() as u64);
        frames.map(|bytes| bytes.next_multiple_of(8)).sum()
    }

    /// Whether this is `all` without some of its entries after `synced`.
    fn is_prefix_of(&self, all: &Contents, synced: Option<Position>) -> bool {
        let lost = all.entries.get(self.entries.len());
        self.snapshot == all.snapshot
            && all.entries.starts_with(&self.entries)
            && lost.is_none_or(|(position, _)| Some(*position) > synced)
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Append(usize),
    Sync,
    /// A snapshot that keeps this many entries, or all if there are fewer.
    Keep(usize),
    Snapshot,
}

/// A log that is used directly, or through a queue as by `SharedLog`, and what it should hold.
struct Run {
    log: Log,
    queue: Option<EntryQueue>,
    start: Position,
    /// The contents without and with the snapshot that is being taken.
    before: Contents,
    after: Contents,
    synced: Option<Position>,
}

impl Run {
    fn new(ops_left: Option<u64>, is_queued: bool) -> Run {
        // An open log owns its disk, so the limit includes the operations that open it.
        let mut disk = MemDisk::default();
        disk.ops_left = Some(u64::MAX);
        let opening = u64::MAX - open(disk.clone()).0.into_disk().0.ops_left.unwrap();
        disk.ops_left = ops_left.map(|left| opening + left);
        let (log, _) = open(disk);
        Run {
            queue: is_queued.then(|| log.queue()),
            start: log.position(),
            log,
            before: Contents::default(),
            after: Contents::default(),
            synced: None,
        }
    }

    fn position(&self) -> Position {
        self.queue
            .as_ref()
            .map_or(self.log.position(), EntryQueue::position)
    }

    fn step(&mut self, step: Step, number: u8) -> Outcome {
        match step {
            Step::Append(bytes) => {
                let entry = vec![number; bytes];
                // An append that fails in the middle has its position too.
                let mut next = self.log.queue();
                let queue = self.queue.as_mut().unwrap_or(&mut next);
                queue.push(entry.clone().into());
                let position = queue.position();
                assert!(position > self.after.entries.last().map_or(self.start, |it| it.0));
                self.after.entries.push((position, entry.clone()));
                self.before = self.after.clone();
                if self.queue.is_none() {
                    self.log.append(&entry)?;
                    assert_eq!(self.log.position(), position);
                }
                return Ok(());
            }
            Step::Sync => {
                if let Some(queue) = &mut self.queue {
                    self.log.append_queue(queue)?;
                }
                self.log.sync()?;
            }
            Step::Keep(kept) => {
                let covered = self.after.entries.len().saturating_sub(kept);
                let last = self.after.entries.drain(..covered).next_back();
                if last.is_none() && self.after.snapshot.is_some() {
                    assert_eq!(
                        self.snapshot(Some(self.start), b""),
                        Err(LogError::CoveredPosition)
                    );
                    return Ok(());
                }
                self.start = last.map_or(self.start, |(position, _)| position);
                self.after.snapshot = Some((self.start, vec![number; 50]));
                self.snapshot(Some(self.start), &[number; 50])?;
            }
            Step::Snapshot => {
                self.start = self.position();
                self.after.entries.clear();
                self.after.snapshot = Some((self.start, vec![number]));
                self.snapshot(None, &[number])?;
            }
        }
        assert_eq!(self.log.position(), self.position());
        if self.after.snapshot.is_some() {
            assert_eq!(self.log.bytes_since_snapshot(), self.after.bytes());
        }
        (self.before, self.synced) = (self.after.clone(), Some(self.position()));
        Ok(())
    }

    fn snapshot(&mut self, through: Option<Position>, state: &[u8]) -> Outcome {
        match (&mut self.queue, through) {
            (Some(queue), Some(position)) => self.log.snapshot_with_queue(queue, position, state),
            (Some(queue), None) => {
                self.log.append_queue(queue)?;
                self.log.snapshot(state)
            }
            (None, Some(position)) => self.log.snapshot_through(position, state),
            (None, None) => self.log.snapshot(state),
        }
    }

    /// Checks what each kind of crash leaves, and that the log continues from there.
    fn crash(self, rng: &mut Rng) {
        let disk = self.log.into_disk().0;
        for how in [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn] {
            let mut volume = Volume(disk.crash(how, rng, None), MIB);
            let read = Contents::of(BlockingLog::read_until_damage(&mut volume).unwrap());
            let (mut log, replay) = open(volume.0);
            let found = Contents::of(replay);
            let is_prefix_of = |all| found.is_prefix_of(all, self.synced);
            assert!(
                is_prefix_of(&self.before) || is_prefix_of(&self.after),
                "{how:?}"
            );
            assert!(read == found, "{how:?}");
            if let Some((position, _)) = &found.snapshot {
                assert_eq!(log.bytes_since_snapshot(), found.bytes());
                assert_eq!(
                    log.position(),
                    found.entries.last().map_or(*position, |it| it.0)
                );
            }
            let mut entries = found.entries;
            entries.push((append(&mut log, b"more"), b"more".to_vec()));
            let (position, _) = entries.remove(0);
            log.snapshot_through(position, b"next").unwrap();
            let snapshot = Some((position, b"next".to_vec()));
            assert!(Contents::of(cut_power(log).1) == Contents { snapshot, entries });
        }
    }
}

/// Returns whether all steps succeeded.
fn run(steps: &[Step], ops_left: Option<u64>, is_queued: bool, rng: &mut Rng) -> bool {
    let mut run = Run::new(ops_left, is_queued);
    let outcome = steps
        .iter()
        .zip(1..)
        .try_for_each(|(step, number)| run.step(*step, number));
    if outcome.is_err() {
        assert_eq!(outcome, Err(LogError::Disk("broken")));
        assert_eq!(
            run.snapshot(Some(run.position()), b""),
            Err(LogError::Poisoned)
        );
    }
    run.crash(rng);
    outcome.is_ok()
}

#[test]
fn a_crash_at_any_operation_keeps_the_positions_and_the_entries_after_the_snapshot() {
    use Step::*;
    let scripts: [&[Step]; 4] = [
        &[
            Keep(0),
            Append(0),
            Append(9),
            Keep(1),
            Keep(1),
            Append(9),
            Snapshot,
            Snapshot,
        ],
        &[
            Append(9),
            Append(9),
            Keep(2),
            Append(9),
            Append(9),
            Keep(1),
            Append(9),
            Sync,
        ],
        // The first entry fills a large segment of its own.
        &[
            Append(140_000),
            Sync,
            Keep(0),
            Append(9),
            Append(9),
            Keep(1),
        ],
        &[
            Append(9),
            Keep(0),
            Append(140_000),
            Append(9000),
            Append(9),
            Sync,
            Keep(2),
            Keep(1),
        ],
    ];
    for (steps, is_queued) in scripts.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut rng = Rng::new(1);
        let last = (0..).find(|ops| run(steps, Some(*ops), is_queued, &mut rng));
        assert!(last > Some(20));
    }
}

#[test]
fn random_steps_and_crashes_keep_what_was_acknowledged() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let steps = [(); 20].map(|()| match rng.below(10) {
            0..=2 => Step::Append(rng.below(10)),
            3..=5 => Step::Append(rng.below(30_000)),
            6 => Step::Sync,
            7 => Step::Snapshot,
            _ => Step::Keep(rng.below(4)),
        });
        let ops_left = rng.chance(2).then(|| rng.below(150) as u64);
        run(&steps, ops_left, rng.chance(2), &mut rng);
    }
}

#[test]
fn an_unknown_or_covered_position_is_refused_and_the_log_remains_usable() {
    let (mut log, _) = open(MemDisk::default());
    let start = log.position();
    let [first, second, third] = [b"1", b"2", b"3"].map(|it| append(&mut log, it));
    log.snapshot_through(second, b"state").unwrap();
    let [lost, future] = [b"lost", b"more"].map(|it| append(&mut log, it));
    let (mut log, _) = cut_power(log);
    let fourth = append(&mut log, b"4");

    let (mut other, _) = BlockingLog::open(Volume(MemDisk::default(), MIB), 8).unwrap();
    let [_, foreign_second, foreign] = [b"1", b"2", b"3"].map(|it| append(&mut other, it));
    let changed = (0..16).map(|at| {
        let mut bytes = third.to_bytes();
        bytes[at] ^= 0x80;
        Position::from_bytes(bytes)
    });
    for position in changed.chain([lost, future, foreign_second, foreign]) {
        assert_eq!(
            log.snapshot_through(position, b""),
            Err(LogError::UnknownPosition)
        );
    }
    for position in [start, first, second] {
        assert_eq!(
            log.snapshot_through(position, b""),
            Err(LogError::CoveredPosition)
        );
    }
    let zeros = Position::from_bytes([0; 16]);
    assert_eq!(
        other.snapshot_through(zeros, b""),
        Err(LogError::UnknownPosition)
    );

    log.snapshot_through(Position::from_bytes(third.to_bytes()), b"later")
        .unwrap();
    let (_, replay) = cut_power(log);
    assert_eq!(
        (replay.snapshot_position, replay.positions),
        (Some(third), vec![fourth])
    );
}

#[test]
fn stored_positions_keep_their_meaning() {
    let (mut log, _) = open(MemDisk::default());
    let positions = [log.position(), append(&mut log, b"entry")];
    assert_eq!(
        positions.map(|it| format!("{:032x}", u128::from_be_bytes(it.to_bytes()))),
        [
            "0000000100000000839aa4cb85f1124f",
            "000000010000000181c7c792594a4de5"
        ]
    );
}

#[test]
fn snapshots_of_prefixes_keep_freeing_a_full_volume() {
    for entry_bytes in [1000, 30_000, 100_000] {
        for (state_bytes, reopens) in [(5, false), (5, true), (150_000, false), (150_000, true)] {
            let state = vec![2; state_bytes];
            let (mut log, _) = open(MemDisk::default());
            log.snapshot(&state).unwrap();
            let mut kept = Vec::new();
            for _ in 0..3 {
                let added = fill(&mut log, entry_bytes);
                assert!(!added.is_empty(), "{entry_bytes} {state_bytes}");
                kept.extend(added);
                // The first of these frees little or nothing.
                for at in [0, (kept.len() - 1) * 2 / 3] {
                    if reopens {
                        log.sync().unwrap();
                        log = cut_power(log).0;
                    }
                    log.snapshot_through(kept[at], &state).unwrap();
                    kept.drain(..=at);
                }
            }
            assert_eq!(cut_power(log).1.positions, kept);
        }
    }
}

#[test]
fn a_growing_snapshot_of_a_prefix_never_takes_the_space_of_the_next() {
    let (mut taken, mut refused) = (0, 0);
    for state_bytes in [5, 20_000, 40_000, 60_000, 80_000, 100_000] {
        for (at, reopens) in [0, 100, 400]
            .into_iter()
            .flat_map(|at| [(at, false), (at, true)])
        {
            let (mut log, _) = open(MemDisk::default());
            let positions = fill(&mut log, 1000);
            if reopens {
                log = cut_power(log).0;
            }
            let mut state = vec![2; state_bytes];
            match log.snapshot_through(positions[at], &state) {
                Ok(()) => {
                    taken += 1;
                    fill(&mut log, 1000);
                    state.resize(state_bytes + log.bytes_since_snapshot() as usize / 8, 2);
                }
                Err(error) => {
                    refused += 1;
                    assert_eq!(error, LogError::PrefixTooShort);
                    assert!(state_bytes > at * 1000 / 8 + 5, "{state_bytes} {at}");
                }
            }
            log.snapshot_through(log.position(), &state).unwrap();
            assert!(fill(&mut log, 1000).len() > 300);
        }
    }
    assert!(taken > 0 && refused > 0, "{taken} {refused}");
}

#[test]
fn a_full_volume_keeps_the_queue_until_a_snapshot_makes_room() {
    for covers_queued in [false, true] {
        let (mut log, _) = open(MemDisk::default());
        let written = fill(&mut log, 1000);
        let mut queue = log.queue();
        let queued = [1, 2, 3].map(|byte| {
            queue.push([byte; 5000].into());
            queue.position()
        });
        assert_eq!(log.append_queue(&mut queue), Err(LogError::Full));
        log.snapshot_with_queue(&mut queue, written[0], b"first")
            .unwrap();
        assert_eq!(queue.bytes(), 3 * 5048);

        let through = if covers_queued {
            queued[1]
        } else {
            written[400]
        };
        log.snapshot_with_queue(&mut queue, through, b"second")
            .unwrap();
        assert_eq!(queue.bytes(), 0);
        let later = written.into_iter().chain(queued).filter(|it| *it > through);
        assert_eq!(cut_power(log).1.positions, Vec::from_iter(later));
    }
}

#[test]
fn a_log_that_is_only_a_snapshot_is_refused_without_it() {
    let (mut log, _) = open(MemDisk::default());
    let mut queue = log.queue();
    queue.push([1].into());
    let position = queue.position();
    log.snapshot_with_queue(&mut queue, position, b"state")
        .unwrap();
    let mut disk = log.into_disk().0;
    disk.lose(&disk.snapshots()[0]);
    let refused = BlockingLog::open(Volume(disk, MIB), 7);
    assert_matches!(refused, Err(LogError::Corrupt(_)));
}
