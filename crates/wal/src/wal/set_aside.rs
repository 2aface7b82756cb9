//! *Sets aside* a history that has diverged from the ensemble's: empties the log, and keeps its files under other names
//! for the operator. The manifest is the list of valid files, and the promise is the accepted epoch.
//!
//! 1. Copies of the identity and the manifest are written. The manifest's copy has a temporary name.
//! 2. The manifest is replaced by an empty one.
//! 3. The segments and snapshots are renamed.
//! 4. The manifest's copy gets its final name.
//!
//! Recovery removes files that the manifest does not name. If it finds the temporary name, it repeats steps 3 and 4
//! first, so no crash loses a file.

use super::Wal;
use super::history::{History, IndexEntry};
use super::log_lane::Issued;
use super::work::{InFlight, Work};
use crate::format::manifest::{self, Manifest};
use crate::format::{RecordId, identity, names};
use crate::{DataIdentity, Directory, DiskOp, File, Ticket};
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::{Chain, Zxid};

impl Wal {
    /// Empties the log, in the order of appends, and keeps the promise. Settles as [`crate::Settled::Written`].
    ///
    /// The segments and snapshots stay where they are, with the returned prefix added to their names, and are never
    /// touched again. Without the prefix, they are a directory that [`Wal::recover`] can read.
    pub fn set_aside(&mut self, ticket: Ticket) -> String {
        self.abandon_snapshot();
        self.abandon_staged();
        let prefix = names::set_aside_prefix(self.tail.zxid, self.segments.incarnation);
        self.tail = RecordId::ZERO;
        self.queue.push_back(Work::SetAside {
            ticket,
            prefix: prefix.clone(),
        });
        prefix
    }

    pub(super) fn issue_set_aside(&mut self, ticket: Ticket, prefix: String) -> Issued {
        if self.snapshots.is_being_written() {
            self.queue.push_front(Work::SetAside { ticket, prefix });
            return Issued::Waiting;
        }
        let mut ops = self.copy_metadata_files(&prefix);
        let (zxid, chain, end) = (Zxid::ZERO, Chain::default(), self.history.tail().end);
        self.history = History::starting_at(IndexEntry { zxid, chain, end });
        let segments = self.segments.restart(zxid, chain).into_iter();
        let segments = segments.map(|id| names::segment(id.generation));
        let snapshots = self.snapshots.clear().into_iter().map(names::snapshot);
        ops.extend(self.manifest_ops());
        ops.extend(renames(&prefix, segments.chain(snapshots).collect()));
        self.issue_log(ops, InFlight::SetAside(ticket));
        Issued::Yes
    }

    fn copy_metadata_files(&self, prefix: &str) -> Vec<DiskOp> {
        let (server, storage_id) = (self.config.me, self.storage_id);
        let identity = identity::encode(DataIdentity { server, storage_id });
        let copy = names::set_aside(prefix, &names::identity());
        let mut ops = identity::KIND.create(&copy, &identity);
        // The next segment holds no record, and stays with the log.
        let manifest = Manifest {
            next: None,
            ..self.manifest()
        };
        let copy = names::set_aside_unfinished(prefix);
        ops.extend(manifest::kind(storage_id).create(&copy, &manifest.encode()));
        let directory = Directory::Log;
        ops.push(DiskOp::SyncDirectory { directory });
        ops
    }
}

/// Steps 3 and 4.
pub(crate) fn renames(prefix: &str, files: Vec<File>) -> Vec<DiskOp> {
    let rename = |from: File| DiskOp::Rename {
        to: names::set_aside(prefix, &from),
        from,
    };
    let sync = |directory| DiskOp::SyncDirectory { directory };
    let finish = DiskOp::Rename {
        from: names::set_aside_unfinished(prefix),
        to: names::set_aside(prefix, &names::manifest()),
    };
    let mut ops: Vec<DiskOp> = files.into_iter().map(rename).collect();
    ops.extend([Directory::Log, Directory::Data].map(sync));
    ops.extend([finish, sync(Directory::Log)]);
    ops
}
