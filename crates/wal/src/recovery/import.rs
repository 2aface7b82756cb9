//! Makes an interrupted import visible: a marker file exists from before its first write until
//! after its last. Recovery refuses directories with the marker, and another import may empty them.

use super::access::Access;
use super::{FoundError, RecoveryError};
use crate::format::names;
use crate::{Directory, Disk, DiskOp, File, Wal, WalConfig};
use alloc::vec::Vec;

/// The marker in the snapshot directory decides, so it is the first to come and the first to go.
/// The other one only shows that the log directory belongs to an import too.
const DIRECTORIES: [Directory; 2] = [Directory::Data, Directory::Log];

/// Imports (offline).
#[doc(hidden)]
impl Wal {
    /// The names of the marker files of [`Wal::begin_import`] begin with this.
    pub const IMPORT_MARKER: &'static str = names::IMPORT_IN_PROGRESS;

    /// Durably marks empty directories as incomplete, before [`Wal::found`]. Removes what an
    /// interrupted import has left in them.
    ///
    /// # Errors
    /// When the directories hold any other data, or the disk fails.
    pub fn begin_import<D: Disk>(disk: &mut D) -> Result<(), FoundError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        let is_marked = |directory| {
            access
                .length(&names::import_in_progress(directory))
                .is_some()
        };
        let is_leftover = |file: &File| is_marked(Directory::Data) && is_marked(file.directory);
        let files = access
            .files
            .keys()
            .filter(|file| names::parse(file).is_some());
        let files: Vec<File> = files.cloned().collect();
        if let Some(found) = files.iter().find(|file| !is_leftover(file)).cloned() {
            return Err(FoundError::NotEmpty { found });
        }
        for file in files {
            access.run(&DiskOp::Remove { file })?;
        }
        for directory in DIRECTORIES {
            let file = names::import_in_progress(directory);
            access.run(&DiskOp::Write {
                file: file.clone(),
                offset: 0,
                bytes: b"An import into this directory has not finished.\n".to_vec(),
            })?;
            access.sync(&file)?;
            access.sync_directory(directory)?;
        }
        Ok(())
    }

    /// Durably marks the directories as complete. Everything else in them must be durable already.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn finish_import<D: Disk>(disk: &mut D) -> Result<(), RecoveryError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        for directory in DIRECTORIES {
            let file = names::import_in_progress(directory);
            access.run(&DiskOp::Remove { file })?;
            access.sync_directory(directory)?;
        }
        Ok(())
    }
}
