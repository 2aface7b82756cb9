//! `refound` bootstraps a new ensemble from one server's data. It does so by rewriting the server's *promise*: its
//! accepted epoch and its voter state (`Standing`).

use super::access::Access;
use super::{Recovered, RecoveryError, open, recover};
use crate::format::{names, promise};
use crate::snapshot::Unread;
use crate::wal::Opened;
use crate::{Disk, File, Repair, Wal, WalConfig};
use alloc::string::String;
use zk_types::{Epoch, Promise, ServerId, Standing};

/// Why a server's data cannot bootstrap an ensemble.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RefoundError<E> {
    /// The directories hold no transaction.
    #[error("this server has no data: a new ensemble of empty servers begins without this command")]
    Empty,
    /// Acknowledged records or the promise are lost.
    #[error(
        "this server has lost acknowledged transactions: run this command on another server, or on a \
         backup of this one"
    )]
    NotWhole,
    /// The data cannot be read, or is not this server's.
    #[error("{0}")]
    Unusable(#[from] RecoveryError<E>),
}

impl<E> RefoundError<E> {
    /// Replaces the names of files by their paths, for messages to operators.
    #[must_use]
    pub fn with_paths(self, path: &dyn Fn(&File) -> String) -> Self {
        match self {
            RefoundError::Unusable(error) => RefoundError::Unusable(error.with_paths(path)),
            RefoundError::Empty | RefoundError::NotWhole => self,
        }
    }
}

/// See [`crate::Wal::is_new`].
pub(crate) fn is_new<D: Disk>(disk: &mut D, me: ServerId) -> Result<bool, RecoveryError<D::Error>> {
    let ran_standalone = Wal::claim(disk, me)?;
    match recover_intact(disk, me) {
        Ok((_, found)) => {
            let mut records = found.records.iter();
            Ok(ran_standalone
                && found.base.is_none()
                && records.all(|record| record.zxid.is_marker()))
        }
        Err(RefoundError::NotWhole) => Ok(false),
        Err(RefoundError::Empty) => Ok(true),
        Err(RefoundError::Unusable(error)) => Err(error),
    }
}

/// See [`crate::Wal::refound`].
pub(crate) fn refound<D: Disk>(disk: &mut D, me: ServerId) -> Result<(), RefoundError<D::Error>> {
    Wal::claim(disk, me)?;
    let (opened, found) = recover_intact(disk, me)?;
    let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
    let (sequence, epoch) = (opened.promise_sequence, found.promise.accepted);
    promise_later_epoch(
        &mut access,
        opened.storage_id,
        sequence,
        epoch,
        Standing::Fresh,
    )?;
    Ok(())
}

/// Writes a promise far beyond `epoch`, later than any epoch that other servers can have accepted. A standalone server
/// also replaces a lost promise this way, because no peer relies on the old one.
pub(super) fn promise_later_epoch<D: Disk>(
    access: &mut Access<'_, D>,
    storage_id: u64,
    sequence: u64,
    epoch: Epoch,
    standing: Standing,
) -> Result<(u64, Promise), RecoveryError<D::Error>> {
    let accepted = epoch.0.checked_add(EPOCHS_SKIPPED).map_or(epoch, Epoch);
    let promise = Promise { accepted, standing };
    let payload = promise::encode(promise);
    let kind = promise::kind(storage_id);
    access.run_all(&kind.replace(&names::promise(), sequence + 1, &payload))?;
    Ok((sequence + 1, promise))
}

/// Recovers the server's data, and fails if it is empty or incomplete.
fn recover_intact<D: Disk>(
    disk: &mut D,
    me: ServerId,
) -> Result<(Opened, Recovered), RefoundError<D::Error>> {
    let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
    if access.length(&names::identity()).is_none() {
        let found = names::log_identity();
        return Err(match access.length(&found) {
            Some(_) => RecoveryError::LogMissing { found }.into(),
            None => RefoundError::Empty,
        });
    }
    let ownership = open::identity(&mut access, me, 0)?;
    let promised = open::promise(&mut access, ownership.identity.storage_id)?;
    if promised.is_none_or(|(_, promise)| !is_intact(promise.standing)) {
        return Err(RefoundError::NotWhole);
    }
    // Nothing is repaired here: damaged files stay unchanged, so that an expert may still restore them.
    let config = WalConfig {
        snapshots_kept: WalConfig::SNAPSHOTS_KEPT_MAX,
        ..WalConfig::with_repair(me, Repair::Nobody)
    };
    let (opened, recovered) = recover(&config, disk, 0, &mut Unread)?;
    if !is_intact(recovered.promise.standing) {
        return Err(RefoundError::NotWhole);
    }
    // Probably a server on a new disk. The ensemble's data is then on the other servers, whose directories the operator
    // is about to empty.
    if recovered.is_empty() {
        return Err(RefoundError::Empty);
    }
    Ok((opened, recovered))
}

/// Whether the server has lost neither records nor its promise, and so may vote.
pub(super) fn is_intact(standing: Standing) -> bool {
    match standing {
        Standing::Fresh | Standing::Member => true,
        Standing::Damaged | Standing::Amnesiac => false,
    }
}

/// Epochs that are skipped: more than the lost servers can have led since. In a reused epoch, clients
/// would mistake new transactions for old ones with the same zxid.
const EPOCHS_SKIPPED: u32 = 10_000;
