//! Reads what a recovery would find, for a check that must change no file.

use super::access::Access;
use super::{RecoveryError, verdict};
use crate::{Disk, Repair, SnapshotSink, Wal, WalConfig};
use alloc::vec::Vec;
use zk_types::{Record, ServerId};

impl Wal {
    /// Passes the newest usable snapshot to `state`, and returns the readable records after it.
    ///
    /// # Errors
    /// When the disk fails, or the data is not this server's.
    #[doc(hidden)]
    pub fn preview<D: Disk>(
        disk: &mut D,
        me: ServerId,
        state: &mut dyn SnapshotSink,
    ) -> Result<Vec<Record>, RecoveryError<D::Error>> {
        let config = WalConfig::with_repair(me, Repair::Nobody);
        let mut access = Access::new(disk, config.read_bytes)?;
        let verdict = verdict::examine(&mut access, me, state)?;
        Ok(verdict.map_or_else(Vec::new, |it| it.scanned.records))
    }
}
