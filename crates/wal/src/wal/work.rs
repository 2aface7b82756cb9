//! The log's queued and in-flight requests. A *lane* is an ordered disk queue: the log lane has the
//! writes that acknowledgements wait for, and background lanes have the rest. A `Ticket` is the
//! caller's ID for a request.

use crate::format::frame::frame_bytes;
use crate::format::manifest::SegmentId;
use crate::{Directory, Ticket};
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::{Chain, Promise, Record, SnapshotId, SnapshotMeta, Zxid};

/// Counts installs of leaders' snapshots. A local snapshot that began before the latest install is
/// obsolete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InstallCount(pub(crate) u64);

/// A queued request for the log lane.
#[derive(Clone, Debug)]
pub(crate) enum Work {
    Append(Batch),
    Truncate {
        ticket: Ticket,
        to: Zxid,
        chain: Chain,
    },
    Promise {
        ticket: Ticket,
        promise: Promise,
    },
    /// The last of one or more values in a row, with the tickets of all.
    History {
        tickets: Vec<Ticket>,
        payload: Vec<u8>,
    },
    Install {
        ticket: Ticket,
        id: SnapshotId,
        meta: SnapshotMeta,
        staged: Staged,
    },
    /// Empties the log, and keeps its files with this prefix added to their names.
    SetAside {
        ticket: Ticket,
        prefix: String,
    },
}

/// Whether a staged snapshot has been synced and renamed to its final name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Staged {
    Syncing,
    Durable,
}

/// Records that are written together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batch {
    pub(crate) records: Vec<(Ticket, Record)>,
    /// The length of their frames. They are encoded in one pass at write time, because the buffer
    /// comes back from the disk thread, and each access to it can miss the CPU cache.
    pub(crate) bytes: usize,
}

/// The maximum capacity, in records, that is passed on to the next batch.
const REUSED_CAPACITY_MAX: usize = 4_096;

impl Batch {
    /// Returns the emptied vector for the next batch to reuse.
    pub(crate) fn into_buffer(mut self) -> Vec<(Ticket, Record)> {
        self.records.clear();
        self.records.shrink_to(REUSED_CAPACITY_MAX);
        self.records
    }

    pub(crate) fn push(&mut self, ticket: Ticket, record: Record) {
        self.bytes += frame_bytes(record.body_length());
        self.records.push((ticket, record));
    }

    /// How many of the first records fit into `room` bytes.
    pub(crate) fn fitting(&self, room: u64) -> usize {
        let room = usize::try_from(room).unwrap_or(usize::MAX);
        if self.bytes <= room {
            return self.records.len();
        }
        let ends = self.records.iter().scan(0, |end, (_, record)| {
            *end += frame_bytes(record.body_length());
            Some(*end)
        });
        ends.take_while(|end| *end <= room).count()
    }

    /// Takes the first records off.
    pub(crate) fn split(&mut self, records: usize) -> Batch {
        let first = self.records.drain(..records);
        let mut taken = Batch::default();
        first.for_each(|(ticket, record)| taken.push(ticket, record));
        self.bytes -= taken.bytes;
        taken
    }
}

/// The operation of the log lane in flight.
#[derive(Clone, Debug)]
pub(crate) enum InFlight {
    Append {
        /// The last record's ticket.
        ticket: Ticket,
        /// The record before the first.
        after: Zxid,
    },
    /// Without a ticket, the log raises the promise by itself.
    Promise(Option<Ticket>),
    History(Vec<Ticket>),
    SetAside(Ticket),
    /// Takes the lane until the files that are not whole have been replaced.
    OldFiles,
    Manifest(Vec<AfterManifest>),
    Truncate {
        ticket: Ticket,
        new_spares: Vec<u64>,
    },
}

/// A step to run once a manifest is durable.
#[derive(Clone, Debug)]
pub(crate) enum AfterManifest {
    SegmentListed(SegmentId),
    /// The manifest no longer lists these snapshots.
    SnapshotsDropped(Vec<SnapshotId>),
    SnapshotListed {
        id: SnapshotId,
        meta: SnapshotMeta,
        dropped: Vec<SnapshotId>,
    },
    Installed {
        ticket: Ticket,
        id: SnapshotId,
        meta: SnapshotMeta,
        dead: Vec<SegmentId>,
        dropped: Vec<SnapshotId>,
    },
}

impl AfterManifest {
    /// The snapshots whose files this step removes.
    pub(crate) fn dropped(&self) -> &[SnapshotId] {
        match self {
            AfterManifest::SegmentListed(_) => &[],
            AfterManifest::SnapshotsDropped(dropped)
            | AfterManifest::SnapshotListed { dropped, .. }
            | AfterManifest::Installed { dropped, .. } => dropped,
        }
    }
}

/// An operation of a background lane.
#[derive(Clone, Debug)]
pub(crate) enum Background {
    Segment(SegmentId),
    SnapshotBytes(u64),
    /// A write to a leader's snapshot.
    StagedBytes(u64),
    SnapshotComplete {
        install_count: InstallCount,
        id: SnapshotId,
        meta: SnapshotMeta,
    },
    StagedComplete,
    Read(Ticket),
    /// A read of the scrub.
    Scrub(Directory),
    /// Obsolete files are removed.
    Removed(Directory),
}

impl Background {
    /// The directory whose lane runs the operation.
    pub(crate) fn directory(&self) -> Directory {
        match self {
            Background::Segment(_) => Directory::Log,
            Background::Removed(directory) | Background::Scrub(directory) => *directory,
            Background::SnapshotBytes(_)
            | Background::StagedBytes(_)
            | Background::SnapshotComplete { .. }
            | Background::StagedComplete
            | Background::Read(_) => Directory::Data,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::as_u64;
    use zk_types::{Bytes, Epoch, RecordBody};

    #[test]
    fn fitting_counts_records_up_to_the_last_byte() {
        let mut batch = Batch::default();
        let mut last = (Zxid::marker(Epoch(1)), Chain::default());
        for ticket in 0..5 {
            let zxid = last.0.successor().expect("a small number");
            let body = RecordBody::Txn(Bytes::from([0; 100]));
            let record = Record::new(last.1, zxid, Zxid::ZERO, body);
            last = (zxid, record.chain);
            batch.push(Ticket(ticket), record);
        }
        let (one, all) = (frame_bytes(100), batch.bytes);
        assert_eq!(all, 5 * one);
        for (room, records) in [(one - 1, 0), (one, 1), (3 * one - 1, 2), (3 * one, 3)] {
            assert_eq!(batch.fitting(as_u64(room)), records);
        }
        assert_eq!(batch.fitting(as_u64(all)), 5);
        let first = batch.split(2);
        let counts = (first.records.len(), batch.records.len());
        assert_eq!(
            (counts, first.bytes, batch.bytes),
            ((2, 3), 2 * one, 3 * one)
        );
    }
}
