//! A simulated disk. Writes complete later and in order, and a crash may lose pending ones.

use super::random::Random;
use crate::history::History;
use crate::interface::{DiskMark, Recovered, Ticket};
use crate::io::Output;
use std::collections::{BTreeMap, VecDeque};
use std::vec::Vec;
use zk_types::{
    Chain, Epoch, EpochSegments, Promise, Record, RecordBody, SnapshotId, SnapshotMeta, Standing,
    Zxid,
};

#[derive(Clone, Debug, Hash)]
pub(super) enum Write {
    Append(Record),
    Truncate(Zxid),
    Promise(Promise),
    History(History),
}

/// Writes of one kind complete in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Log,
    Promise,
}

impl Write {
    fn kind(&self) -> Kind {
        match self {
            Write::Append(_) | Write::Truncate(_) => Kind::Log,
            Write::Promise(_) | Write::History(_) => Kind::Promise,
        }
    }
}

/// The durable contents of a disk.
#[derive(Clone, Debug, Hash)]
pub(super) struct Image {
    pub(super) promise: Promise,
    pub(super) history: History,
    pub(super) mark: DiskMark,
    pub(super) base: Option<(SnapshotId, SnapshotMeta)>,
    pub(super) records: Vec<Record>,
    pub(super) snapshots: BTreeMap<SnapshotId, Vec<u8>>,
}

#[derive(Clone, Debug, Hash)]
pub(super) struct Disk {
    pub(super) image: Image,
    writes: VecDeque<(Ticket, Write)>,
    pub(super) staged: Option<(SnapshotId, Vec<u8>)>,
    /// Staged chunks whose completion has not been reported yet.
    pub(super) pending_chunks: usize,
    pub(super) install: Option<(Ticket, SnapshotId, SnapshotMeta)>,
    pub(super) set_aside: Option<Ticket>,
    pub(super) reads: VecDeque<(Ticket, SnapshotId, u64, u32)>,
}

/// How an install ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InstallEnd {
    Done,
    Failed,
}

impl Image {
    pub(super) fn empty() -> Self {
        Image {
            promise: Promise {
                accepted: Epoch(0),
                standing: Standing::Fresh,
            },
            history: History::default(),
            mark: DiskMark::None,
            base: None,
            records: Vec::new(),
            snapshots: BTreeMap::new(),
        }
    }

    /// A disk that its operator marked as new.
    pub(super) fn marked() -> Self {
        Image {
            mark: DiskMark::New,
            ..Image::empty()
        }
    }

    /// Whether it is fresh and marked as new.
    pub(super) fn may_bootstrap(&self) -> bool {
        self.promise.standing == Standing::Fresh && self.mark == DiskMark::New
    }

    /// The disk of a member with these records.
    pub(super) fn holding(zxids: &[Zxid], accepted: Epoch) -> Self {
        let mut image = Image::empty();
        image.promise = Promise {
            accepted,
            standing: Standing::Member,
        };
        for zxid in zxids {
            let bytes = zxid.0.to_be_bytes();
            let body = if zxid.is_marker() {
                RecordBody::Marker
            } else {
                RecordBody::Txn(bytes.as_slice().into())
            };
            image
                .records
                .push(Record::new(image.last_chain(), *zxid, Zxid::ZERO, body));
        }
        image
    }

    pub(super) fn base_zxid(&self) -> Zxid {
        self.base.as_ref().map_or(Zxid::ZERO, |(id, _)| id.zxid)
    }

    pub(super) fn last(&self) -> Zxid {
        self.records
            .last()
            .map_or(self.base_zxid(), |record| record.zxid)
    }

    fn last_chain(&self) -> Chain {
        let base = self
            .base
            .as_ref()
            .map_or(Chain::default(), |(_, meta)| meta.chain);
        self.records.last().map_or(base, |record| record.chain)
    }

    /// Whether the history of this image holds the record.
    pub(super) fn holds(&self, zxid: Zxid, chain: Chain) -> bool {
        let Some((_, meta)) = self.base.as_ref().filter(|(id, _)| zxid <= id.zxid) else {
            return self
                .records
                .iter()
                .any(|r| (r.zxid, r.chain) == (zxid, chain));
        };
        meta.segments.contains(zxid) && (zxid < meta.zxid || meta.chain == chain)
    }

    pub(super) fn segments(&self) -> EpochSegments {
        let base = self.base.as_ref().map(|(_, meta)| meta.segments.clone());
        let mut segments = base.unwrap_or_default();
        self.records
            .iter()
            .for_each(|record| segments.push(record.zxid));
        segments
    }

    fn run(&mut self, write: Write) {
        match write {
            Write::Append(record) => {
                assert!(self.last().is_followed_by(record.zxid), "a log has no gaps");
                assert!(record.continues(self.last_chain()), "a log is one history");
                self.records.push(record);
            }
            Write::Truncate(to) => {
                assert!(to >= self.base_zxid(), "nothing below the base is cut");
                self.records.retain(|record| record.zxid <= to);
                assert_eq!(self.last(), to, "a log is cut at a record it has");
            }
            Write::Promise(promise) => {
                assert!(
                    promise.accepted >= self.promise.accepted,
                    "promises only rise"
                );
                self.promise = promise;
            }
            Write::History(history) => self.history = history,
        }
    }

    fn install(&mut self, id: SnapshotId, meta: SnapshotMeta, bytes: Vec<u8>) {
        self.base = Some((id, meta));
        self.records.clear();
        self.snapshots = BTreeMap::from([(id, bytes)]);
    }

    pub(super) fn recovered(&self) -> Recovered {
        let upto = self.records.iter().map(|record| record.committed_upto);
        Recovered {
            promise: self.promise,
            base: self.base.clone(),
            records: self.records.clone(),
            committed: upto.max().unwrap_or(Zxid::ZERO).max(self.base_zxid()),
        }
    }
}

impl Disk {
    pub(super) fn new(image: Image) -> Self {
        Disk {
            image,
            writes: VecDeque::new(),
            staged: None,
            pending_chunks: 0,
            install: None,
            set_aside: None,
            reads: VecDeque::new(),
        }
    }

    /// Queues an output that writes to the log, the promise or the history. Returns any other.
    #[expect(clippy::wildcard_enum_match_arm, reason = "they are not writes")]
    pub(super) fn queue(&mut self, output: Output) -> Option<Output> {
        let writes = &mut self.writes;
        match output {
            Output::AppendBatch { ticket, records } => {
                let records = records.with_tickets(ticket);
                writes.extend(records.map(|(ticket, it)| (ticket, Write::Append(it.clone()))));
            }
            Output::Truncate { ticket, to } => writes.push_back((ticket, Write::Truncate(to))),
            Output::WritePromise { ticket, promise } => {
                writes.push_back((ticket, Write::Promise(promise)));
            }
            Output::WriteHistory { ticket, history } => {
                writes.push_back((ticket, Write::History(history)));
            }
            other => return Some(other),
        }
        None
    }

    /// The write of this kind that may complete now. A history overtakes nothing, and nothing
    /// overtakes it.
    pub(super) fn next(&self, kind: Kind) -> Option<(usize, &Write)> {
        let is_history = |write: &Write| matches!(write, Write::History(_));
        let mut writes = self.writes.iter().map(|(_, write)| write).enumerate();
        let (at, write) = writes.find(|(_, write)| write.kind() == kind || is_history(write))?;
        (write.kind() == kind && (at == 0 || !is_history(write))).then_some((at, write))
    }

    /// Makes up to `count` writes of this kind durable, and returns their tickets.
    pub(super) fn complete(&mut self, kind: Kind, count: usize) -> Vec<Ticket> {
        let mut tickets = Vec::new();
        while tickets.len() < count
            && let Some((at, _)) = self.next(kind)
        {
            let (ticket, write) = self.writes.remove(at).unwrap();
            self.image.run(write);
            tickets.push(ticket);
        }
        tickets
    }

    pub(super) fn pending_writes(&self) -> usize {
        self.writes.len()
    }

    /// An install waits for the history that precedes it.
    pub(super) fn can_install(&self) -> bool {
        let mut writes = self.writes.iter();
        self.install.is_some() && !writes.any(|(_, write)| matches!(write, Write::History(_)))
    }

    /// Files are set aside after all earlier writes.
    pub(super) fn can_set_aside(&self) -> bool {
        self.set_aside.is_some() && self.writes.is_empty()
    }

    pub(super) fn complete_set_aside(&mut self) -> Ticket {
        (self.image.base, self.staged) = (None, None);
        self.image.records.clear();
        self.image.snapshots.clear();
        self.set_aside.take().expect("it was asked for")
    }

    pub(super) fn stage(&mut self, id: SnapshotId, offset: u64, bytes: &[u8]) {
        self.pending_chunks += 1;
        let offset = usize::try_from(offset).unwrap();
        match &mut self.staged {
            Some((staged, have)) if *staged == id && offset > 0 => {
                assert_eq!(have.len(), offset, "chunks are staged in order");
                have.extend_from_slice(bytes);
            }
            Some(_) | None => {
                assert_eq!(offset, 0, "a snapshot is staged from its start");
                self.staged = Some((id, bytes.to_vec()));
            }
        }
    }

    pub(super) fn complete_install(&mut self) -> Option<(Ticket, InstallEnd, SnapshotMeta)> {
        let (ticket, id, meta) = self.install.take()?;
        assert!(
            self.next(Kind::Log).is_none(),
            "an install waits for the log"
        );
        let (staged, bytes) = self.staged.take().expect("the snapshot was staged");
        assert_eq!(staged, id, "the snapshot was staged");
        if super::snapshot_id(meta.zxid, &bytes) != id {
            return Some((ticket, InstallEnd::Failed, meta));
        }
        self.image.install(id, meta.clone(), bytes);
        Some((ticket, InstallEnd::Done, meta))
    }

    /// Simulates power loss: a random prefix of the pending writes survives.
    pub(super) fn crash(mut self, random: &mut Random) -> Image {
        if self.can_install() && random.one_in(2) {
            self.complete_install();
        }
        for _ in 0..random.below(self.writes.len() + 1) {
            self.complete(random.pick(&[Kind::Log, Kind::Promise]), 1);
        }
        self.image
    }
}
