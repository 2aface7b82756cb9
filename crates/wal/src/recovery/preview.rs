//! Reads what a recovery would find, for a check that must change no file.

use super::access::Access;
use super::{RecoveryError, verdict};
use crate::{Disk, Loss, Repair, SnapshotSink, Wal, WalConfig};
use alloc::vec::Vec;
use zk_types::{Record, ServerId, Standing};

/// What [`Wal::preview`] found.
#[derive(Debug)]
#[non_exhaustive]
pub struct Preview<E> {
    /// The readable records after the snapshot.
    pub records: Vec<Record>,
    /// Whether the server belongs to no ensemble: it is new, was refounded, or ran standalone.
    pub bootstraps: bool,
    /// Why records may be missing, as a server without peers would report it.
    pub damage: Option<RecoveryError<E>>,
}

impl Wal {
    /// Passes the newest usable snapshot to `state`, and reads the log after it. Returns `None` for
    /// unused directories.
    ///
    /// # Errors
    /// When the disk fails, or the data is not this server's.
    #[doc(hidden)]
    pub fn preview<D: Disk>(
        disk: &mut D,
        me: ServerId,
        state: &mut dyn SnapshotSink,
    ) -> Result<Option<Preview<D::Error>>, RecoveryError<D::Error>> {
        let config = WalConfig::with_repair(me, Repair::Nobody);
        let mut access = Access::new(disk, config.read_bytes)?;
        let Some(mut verdict) = verdict::examine(&mut access, me, state)? else {
            return Ok(None);
        };
        let standing = verdict.promised.map(|(_, promise)| promise.standing);
        let lacks_records = verdict.loss(&access) == Some(Loss::Records);
        let damage = lacks_records.then(|| verdict.refusal(&mut access));
        Ok(Some(Preview {
            records: verdict.scanned.records,
            bootstraps: verdict.ran_standalone || standing == Some(Standing::Fresh),
            damage,
        }))
    }
}
