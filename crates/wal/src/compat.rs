//! Superseded functions, as adapters onto the current ones.

use crate::{Misuse, Repair, TaskId, Ticket, Wal, WalConfig};
use alloc::vec::Vec;
use zk_types::{Record, ServerId, SnapshotId, SnapshotMeta, Zxid};

impl WalConfig {
    /// The usual sizes, with [`Repair::Nobody`]: recovery refuses damaged files.
    #[deprecated(note = "use `with_repair`, which says whether the log has peers")]
    #[doc(hidden)]
    pub fn new(me: ServerId) -> Self {
        WalConfig::with_repair(me, Repair::Nobody)
    }
}

impl Wal {
    /// Like [`Wal::try_append`].
    ///
    /// # Panics
    /// Where that returns an error.
    #[deprecated(note = "use `try_append`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn append(&mut self, ticket: Ticket, record: Record) {
        or_panic(self.try_append(ticket, record));
    }

    /// Like [`Wal::try_truncate`], but may truncate below an unfinished snapshot, which must then
    /// be abandoned.
    ///
    /// # Panics
    /// When `to` is not in the log.
    #[deprecated(note = "use `try_truncate`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn truncate(&mut self, ticket: Ticket, to: Zxid) {
        self.queue_truncate(ticket, to)
            .unwrap_or_else(|misuse| panic!("a log is cut at one of its records: {misuse}"));
    }

    /// Like [`Wal::try_on_done`].
    ///
    /// # Panics
    /// Where that returns an error.
    #[deprecated(note = "use `try_on_done`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn on_done(&mut self, id: TaskId, bytes: Vec<u8>) {
        or_panic(self.try_on_done(id, bytes));
    }

    /// Like [`Wal::try_begin_snapshot`], but accepts a snapshot during an install, which then never
    /// settles.
    ///
    /// # Panics
    /// On any other misuse.
    #[deprecated(note = "use `try_begin_snapshot`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn begin_snapshot(&mut self, meta: SnapshotMeta) {
        or_panic(self.begin_local(meta));
    }

    /// Like [`Wal::try_snapshot_chunk`].
    ///
    /// # Panics
    /// Where that returns an error.
    #[deprecated(note = "use `try_snapshot_chunk`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn snapshot_chunk(&mut self, body: &[u8]) {
        or_panic(self.try_snapshot_chunk(body));
    }

    /// Like [`Wal::try_finish_snapshot`].
    ///
    /// # Panics
    /// Where that returns an error.
    #[deprecated(note = "use `try_finish_snapshot`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn finish_snapshot(&mut self) {
        or_panic(self.try_finish_snapshot());
    }

    /// Like [`Wal::try_begin_base`].
    ///
    /// # Panics
    /// Where that returns an error.
    #[deprecated(note = "use `try_begin_base`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn begin_base(&mut self, meta: SnapshotMeta) {
        or_panic(self.try_begin_base(meta));
    }

    /// Like [`Wal::try_finish_base`].
    ///
    /// # Panics
    /// Where that returns an error.
    #[deprecated(note = "use `try_finish_base`, which reports misuse as an error")]
    #[doc(hidden)]
    pub fn finish_base(&mut self, ticket: Ticket) -> SnapshotId {
        or_panic(self.try_finish_base(ticket))
    }
}

#[track_caller]
fn or_panic<T>(result: Result<T, Misuse>) -> T {
    match result {
        Ok(value) => value,
        Err(misuse) => panic!("{misuse}"),
    }
}
