//! Takes a backup: a read barrier, and then a copy of the next snapshot. So a backup is paced,
//! announced and read back like any snapshot. See `docs/formats/node.md`.

use super::{Node, Output, RequestError, RequestId, StateMachine};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::mem::take;
use serde::{Deserialize, Serialize};
use zk_types::{Epoch, SnapshotMeta, Zxid};

/// The start of a backup's first chunk. The format version follows it, and then the [`Header`].
pub(super) const MAGIC: &[u8] = b"zab-node backup";
pub(super) const FORMAT: u8 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    /// The date of the last command, since the Unix epoch.
    pub(super) time_ms: u64,
    pub(super) accepted: Epoch,
    /// The contents of the directory's history file.
    pub(super) history: Vec<u8>,
}

/// A node's state, to be stored in one file. Clones share its memory.
#[derive(Clone)]
pub struct Backup {
    zxid: Zxid,
    contents: Arc<(SnapshotMeta, Vec<Vec<u8>>)>,
}

impl Backup {
    /// The position of the state, as [`Node::applied`].
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Passes the contents of the file to `write`, piece by piece. This computes the checksums, so do
    /// not call it on the node's thread. [`crate::restore`] reads the result.
    ///
    /// # Errors
    /// The first error of `write`.
    pub fn write<E>(&self, mut write: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
        let (meta, chunks) = &*self.contents;
        wal::write_snapshot(meta, &mut chunks.iter().cloned(), &mut |bytes| {
            write(&bytes)
        })
        .map(drop)
    }
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Backup").field(&self.zxid()).finish()
    }
}

/// The requests that have passed their barriers.
#[derive(Default)]
pub(super) struct Backups {
    /// Those that wait for a snapshot to begin. One that has begun may lack commands.
    pub(super) due: Vec<RequestId>,
    /// Those that the current snapshot serves, and its position.
    running: Vec<RequestId>,
    zxid: Zxid,
    meta: SnapshotMeta,
}

impl Backups {
    pub(super) fn len(&self) -> usize {
        self.due.len() + self.running.len()
    }
}

impl<M: StateMachine> Node<M> {
    /// Call this before each step of a snapshot.
    pub(super) fn begin_backups(&mut self) {
        if self.store.is_taking_snapshot() || self.requests.backups.due.is_empty() {
            return;
        }
        let wall_ms = super::log_clock::millis(self.clock.wall_time(self.now));
        let header = Header {
            time_ms: self
                .state
                .times
                .date_ms()
                .map_or(wall_ms, |it| it.min(wall_ms)),
            accepted: self.zab.summary().accepted,
            history: postcard::to_vec(self.zab.history()).expect("a history is encodable"),
        };
        let mut first = MAGIC.to_vec();
        postcard::to_extend(&(FORMAT, header), &mut first).expect("the header is encodable");
        self.state.copied_chunks = Some([first].into());
        self.requests.backups.zxid = self.applied();
        let backups = &mut self.requests.backups;
        (backups.running, backups.meta) =
            (take(&mut backups.due), self.store.applied_meta().clone());
    }

    /// Call this when a snapshot is complete.
    pub(super) fn finish_backups(&mut self) {
        let backups = &mut self.requests.backups;
        if let Some(chunks) = self.state.copied_chunks.take() {
            let (zxid, contents) = (backups.zxid, Arc::new((take(&mut backups.meta), chunks)));
            let backup = Backup { zxid, contents };
            for id in backups.running.drain(..) {
                let backup = backup.clone();
                self.outputs.push_back(Output::Backup { id, backup });
            }
        }
    }

    pub(super) fn fail_backups(&mut self, error: RequestError) {
        self.state.copied_chunks = None;
        let Backups { due, running, .. } = take(&mut self.requests.backups);
        for id in running.into_iter().chain(due) {
            self.fail(id, error);
        }
    }
}
