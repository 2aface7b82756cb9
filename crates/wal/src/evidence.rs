//! What recovery tells whoever decides how a server starts, and the answers that it accepts.

use zk_types::{Epoch, Promise, Record};

/// What the files show, for [`crate::SnapshotSink::opening`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Evidence<'a> {
    /// The worst that is lost; `None` if the files are whole.
    pub loss: Option<Loss>,
    /// The stored promise, if it can be read.
    pub promise: Option<Promise>,
    /// See [`crate::Wal::run_standalone`].
    #[doc(hidden)]
    pub ran_standalone: bool,
    /// See [`crate::Wal::recovered_history`].
    pub history: &'a [u8],
    /// The records that can be read after the snapshot.
    pub records: &'a [Record],
    /// The epoch of the last record, or else of the snapshot.
    pub last_epoch: Epoch,
}

/// Why files are not whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Loss {
    /// The promise is lost, or older than the log.
    Promise,
    /// The history is lost, and perhaps the promise.
    History,
    /// Acknowledged records may be missing.
    Records,
}

/// What recovery does with the files; the answer of [`crate::SnapshotSink::opening`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Opening {
    /// It opens their log. After a [`Loss`], that is safe only if no other server relies on this
    /// one. After [`Loss::Records`], it also cuts the log at the damage.
    Files,
    /// It leaves them alone, and returns an empty log. Without a [`Loss`], recovery panics.
    Empty,
    /// It leaves them alone, and fails.
    Refused,
}
