//! Stores the id and the nonces of the history. See `docs/formats/log.md`.

use super::Store;
use alloc::vec::Vec;
use wal::{DataIdentity, Disk, RecoveryError, Wal};
use zab_core::{History, HistoryId};

impl Store {
    /// The value for [`zab_core::Settings::history`].
    pub fn recovered_history(&self) -> History {
        let mut history = decode(self.wal.recovered_history());
        // Without a list of its own, the protocol ignores the members in the log.
        if let Some((committed, newest)) = &self.unlisted_rules {
            history.remember_logged(committed.as_ref(), newest);
        }
        history
    }

    /// The id of the history on a disk, if it has one. Changes nothing.
    ///
    /// # Errors
    /// When the disk fails, or its identity is damaged.
    pub fn read_history_id<D: Disk>(
        disk: &mut D,
    ) -> Result<Option<HistoryId>, RecoveryError<D::Error>> {
        let Some(identity) = Wal::identity(disk)? else {
            return Ok(None);
        };
        Ok(decode(&Wal::read_history(disk, identity)?).id())
    }

    /// Gives an id to the data that [`Wal::found`] has just written.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn create_history<D: Disk>(
        disk: &mut D,
        identity: DataIdentity,
        id: HistoryId,
    ) -> Result<(), RecoveryError<D::Error>> {
        Wal::create_history(disk, identity, &encode(&History::with_id(id)))
    }
}

pub(super) fn encode(history: &History) -> Vec<u8> {
    postcard::to_vec(history).expect("writing to a vector cannot fail")
}

/// Data of an earlier release has no bytes.
pub(super) fn decode(bytes: &[u8]) -> History {
    postcard::from_bytes(bytes).unwrap_or_default()
}
