//! Starts a [`Wal`] from what recovery finds on a disk.

use crate::recovery::recover;
use crate::{Disk, Recovered, RecoveryError, SnapshotSink, Wal, WalConfig};

/// # Required: opening
impl Wal {
    /// Opens the directories of `config.me`, and initializes them if they are empty. Loads the
    /// newest usable snapshot, the records after it and the promise, checks whether the log ends in
    /// a torn write or in corruption, and syncs everything that it keeps. It is idempotent, even if
    /// interrupted by a crash. For files that are not whole, see [`crate::Repair`].
    ///
    /// `new_storage_id` should be random; it is used when the directories are empty. The contents
    /// of the base snapshot go to `state`. Source: `zab/lost-disks.md` §17.
    ///
    /// # Errors
    /// When the disk fails, or the data is not this server's or not understood.
    pub fn recover<D: Disk>(
        mut config: WalConfig,
        disk: &mut D,
        new_storage_id: u64,
        state: &mut dyn SnapshotSink,
    ) -> Result<(Wal, Recovered), RecoveryError<D::Error>> {
        config.segment_bytes = config.segment_bytes.max(WalConfig::SEGMENT_BYTES_MIN);
        let (opened, recovered) = recover(&config, disk, new_storage_id, state)?;
        Ok((Wal::open(config, opened), recovered))
    }
}
