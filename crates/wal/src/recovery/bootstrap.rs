//! Bootstraps a data directory from an imported snapshot. The API calls this *founding*, as in
//! founding a city.

use super::access::Access;
use super::{RecoveryError, owner};
use crate::format::manifest::Manifest;
use crate::format::{RecordId, as_u64, names};
use crate::snapshot::write_snapshot;
use crate::{DataIdentity, Directory, Disk, DiskOp, File, Wal, WalConfig};
use alloc::vec::Vec;
use zk_types::{Epoch, Promise, ServerId, SnapshotMeta, Standing};

/// Why a data directory cannot be bootstrapped from a snapshot.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FoundError<E> {
    /// The directories already hold a server's data.
    #[error("{found} is data of a server: use an empty directory")]
    NotEmpty {
        /// A file of that data.
        found: File,
    },
    /// The disk failed.
    #[error("{0}")]
    Unusable(#[from] RecoveryError<E>),
}

/// Creating data directories (offline).
#[doc(hidden)]
impl Wal {
    /// Initializes empty directories for `identity.server`, with a snapshot as their only contents.
    /// A [`crate::SnapshotSink`] later receives `body`. Like [`Wal::refound`], this bootstraps an
    /// ensemble whose other servers are empty. The server accepts no epoch before `accepted`. Call
    /// [`Wal::begin_import`] first and [`Wal::finish_import`] afterwards, so that no server starts
    /// on an incomplete result.
    ///
    /// # Errors
    /// When the directories hold data, or the disk fails.
    pub fn found<D: Disk>(
        disk: &mut D,
        identity: DataIdentity,
        accepted: Epoch,
        meta: &SnapshotMeta,
        body: &mut dyn Iterator<Item = Vec<u8>>,
    ) -> Result<(), FoundError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        let ours = access
            .files
            .keys()
            .find(|file| names::parse(file).is_some());
        if let Some(found) = ours.cloned() {
            return Err(FoundError::NotEmpty { found });
        }

        let file = names::snapshot_unfinished();
        access.run(&DiskOp::Remove { file: file.clone() })?;
        let mut end = 0;
        let id = write_snapshot(meta, body, &mut |bytes| {
            let file = file.clone();
            let offset = end;
            end += as_u64(bytes.len());
            let op = DiskOp::Write {
                file,
                offset,
                bytes,
            };
            access.run(&op).map(drop)
        })?;
        access.sync(&file)?;
        access.run(&DiskOp::Rename {
            from: file,
            to: names::snapshot(id),
        })?;
        access.sync_directory(Directory::Data)?;

        let manifest = Manifest {
            cut: RecordId::new(meta.zxid, meta.chain),
            durable_upto: meta.zxid,
            snapshots: [id].to_vec(),
            ..Manifest::first()
        };
        let promise = Promise {
            accepted: accepted.max(meta.zxid.epoch()),
            standing: Standing::Fresh,
        };
        // The identity is written last, because the directories are not valid without it.
        owner::initialize(&mut access, identity, promise, &manifest)?;
        Ok(())
    }

    /// Whether [`Wal::recover`] would initialize the directories. Changes nothing.
    ///
    /// # Errors
    /// When the disk fails, or the files are misplaced or another server's.
    #[doc(hidden)]
    pub fn is_unused<D: Disk>(disk: &mut D, me: ServerId) -> Result<bool, RecoveryError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        let owner = owner::find(&mut access, me)?;
        Ok(matches!(owner, owner::Owner::Nobody))
    }

    /// The server whose data is in the directories, `None` for empty ones. Changes nothing.
    ///
    /// # Errors
    /// When the disk fails or the identity is damaged.
    pub fn identity<D: Disk>(
        disk: &mut D,
    ) -> Result<Option<DataIdentity>, RecoveryError<D::Error>> {
        let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
        let file = names::identity();
        if access.length(&file).is_none() {
            return Ok(None);
        }
        let identity = owner::read_identity(&mut access, &file)?;
        identity
            .map(Some)
            .ok_or(RecoveryError::IdentityDamaged { file })
    }
}
