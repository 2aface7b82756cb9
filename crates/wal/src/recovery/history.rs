//! Access to the `history` file while no log is open.

use super::RecoveryError;
use super::access::{Access, peek};
use crate::format::{history, manifest, names};
use crate::{DataIdentity, Directory, Disk, DiskOp, Wal, WalConfig};
use alloc::vec::Vec;

/// The history id (offline).
#[doc(hidden)]
impl Wal {
    /// The last value of [`Wal::write_history`] in these directories; empty if there is none.
    /// Changes nothing.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn read_history<D: Disk>(
        disk: &mut D,
        identity: DataIdentity,
    ) -> Result<Vec<u8>, RecoveryError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        let value = peek(
            &mut access,
            history::kind(identity.storage_id),
            &names::history(),
        )?;
        Ok(value.map_or_default(|(_, payload)| payload))
    }

    /// Removes the value, as if a release without one had written the directories.
    ///
    /// # Errors
    /// When the disk fails.
    #[doc(hidden)]
    pub fn remove_history<D: Disk>(
        disk: &mut D,
        identity: DataIdentity,
    ) -> Result<(), RecoveryError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        let kind = manifest::kind(identity.storage_id);
        let file = names::manifest();
        if let Some((sequence, payload)) = peek(&mut access, kind, &file)? {
            let sequence = manifest::next_sequence(sequence, false);
            access.run_all(&kind.replace(&file, sequence, &payload))?;
        }
        let file = names::history();
        access.run(&DiskOp::Remove { file })?;
        access.sync_directory(Directory::Log)
    }

    /// As [`Wal::write_history`], for the directories that [`Wal::found`] has just initialized.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn create_history<D: Disk>(
        disk: &mut D,
        identity: DataIdentity,
        payload: &[u8],
    ) -> Result<(), RecoveryError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        access.run_all(&history::write(identity.storage_id, 1, payload))
    }
}
