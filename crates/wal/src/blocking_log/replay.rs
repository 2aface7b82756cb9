//! The contents of a log when it is opened.

use crate::{Finding, Refused, SnapshotSink};
use alloc::vec::Vec;
use zk_types::{Bytes, Record, RecordBody, SnapshotMeta};

/// The contents of a log. Load the snapshot, if there is one, and then apply the entries.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Replay {
    /// The latest snapshot.
    pub snapshot: Option<Vec<u8>>,
    /// The entries after the snapshot, oldest first. Each dereferences to `[u8]`.
    pub entries: Vec<Bytes>,
    /// What was repaired, such as a write that a crash interrupted. After a read up to the damage,
    /// it is what was found instead.
    pub findings: Vec<Finding>,
}

impl Replay {
    pub(super) fn new(snapshot: SnapshotBytes, log: Vec<Record>, findings: Vec<Finding>) -> Self {
        let entries = log.into_iter().filter_map(|record| match record.body {
            RecordBody::Txn(entry) => Some(entry),
            RecordBody::Marker | RecordBody::Config(_) => None,
        });
        Replay {
            snapshot: snapshot.0,
            entries: entries.collect(),
            findings,
        }
    }
}

/// Collects a snapshot's body.
#[derive(Default)]
pub(super) struct SnapshotBytes(Option<Vec<u8>>);

impl SnapshotSink for SnapshotBytes {
    fn begin(&mut self, _: &SnapshotMeta) {
        self.0 = Some(Vec::new());
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.0.get_or_insert_default().extend_from_slice(bytes);
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {
        self.0 = None;
    }

    /// A caller may put anything into a snapshot, such as an initial state.
    fn can_rebuild_from_log(&self) -> bool {
        false
    }
}
