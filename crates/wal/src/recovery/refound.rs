//! `refound` bootstraps a new ensemble from one server's data. It does so by rewriting the server's
//! *promise*: its accepted epoch and its voter state (`Standing`).

use super::access::Access;
use super::outcome::messages;
use super::owner::{self, Owner};
use super::{Recovered, RecoveryError, open_whole, verdict};
use crate::format::{names, promise, slots};
use crate::snapshot::Unread;
use crate::wal::Opened;
use crate::{Disk, File, Repair, Wal, WalConfig};
use alloc::string::String;
use core::fmt;
use core::time::Duration;
use zk_types::{Epoch, Promise, ServerId, Standing};

/// Why a server's data cannot bootstrap an ensemble.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RefoundError<E> {
    /// The directories hold no transaction.
    Empty,
    /// Acknowledged records or the promise are lost.
    NotWhole,
    /// The data cannot be read.
    Unusable(#[from] RecoveryError<E>),
}

// The manual and the servers' advice tell the operator to look for "missing" or "lost".
impl<E> fmt::Display for RefoundError<E>
where
    RecoveryError<E>: fmt::Display,
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RefoundError::Empty => write!(f, "this server's data is missing"),
            RefoundError::NotWhole => {
                write!(f, "this server may have lost acknowledged transactions")
            }
            RefoundError::Unusable(RecoveryError::Damaged { findings }) => write!(
                f,
                "part of this server's data is lost or unreadable ({})",
                messages(findings)
            ),
            RefoundError::Unusable(error) => return error.fmt(f),
        }?;
        f.write_str(
            "; check its mounts and paths; if they are right, run `refound` only on the other \
             servers, or on a copy of this one's directories",
        )
    }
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
    match recover_intact(disk, me, Losses::Refused) {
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

/// Whether the operator wants to go on with data that may lack acknowledged records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Losses {
    /// As [`Wal::refound`].
    Refused,
    /// As [`Wal::refound_with_losses`].
    Accepted,
}

/// See [`crate::Wal::refound`].
pub(super) fn refound<D: Disk>(
    disk: &mut D,
    me: ServerId,
    losses: Losses,
    age: Duration,
) -> Result<(), RefoundError<D::Error>> {
    let is_standalone = Wal::claim(disk, me)?;
    let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
    let server = match owner::find(&mut access, me)? {
        Owner::Named(found) | Owner::Proven(found) => found.server,
        Owner::Nobody | Owner::Unknown { .. } => me,
    };
    let (opened, found) = recover_intact(disk, server, losses)?;
    let promise = later_promise(found.promise.accepted, age, Standing::Fresh);
    // Another member's data counts as standalone data from here on, which any id may claim. As this
    // server's own data, it would make the server a member if the old ensemble still exists:
    // 1. A and B commit a write. B then gets C's directory, which lacks the write.
    // 2. B meets the member C, takes that log for its own, and votes.
    // 3. B and C elect a leader without the write.
    // The same holds for this server's own data after a loss.
    // This one write decides. After a crash, the next start or `refound` changes the owner.
    let is_repeated = is_standalone && found.promise.standing == Standing::Fresh;
    let payload = if server == me && !is_repeated && losses == Losses::Refused {
        promise::encode(promise)
    } else {
        promise::encode_standalone(promise)
    };
    let kind = promise::kind(opened.storage_id);
    let sequence = opened.promise_sequence + 1;
    let mut access = Access::new(disk, WalConfig::READ_BYTES_MIN)?;
    access.run_all(&kind.replace(&names::promise(), sequence, &payload))?;
    Wal::claim(disk, me)?;
    Ok(())
}

/// A promise far beyond `epoch`, later than any epoch that other servers can have accepted.
fn later_promise(epoch: Epoch, age: Duration, standing: Standing) -> Promise {
    let accepted = epoch.after_recovery(Promise::EPOCHS_SKIPPED, age);
    Promise { accepted, standing }
}

/// Returns the new promise and its sequence number. `standing` may include a vote only if no peer
/// relies on the lost promise.
pub(super) fn replace_lost_promise<D: Disk>(
    access: &mut Access<'_, D>,
    storage_id: u64,
    last_epoch: Epoch,
    standing: Standing,
) -> Result<(u64, Promise), RecoveryError<D::Error>> {
    let promise = later_promise(last_epoch, Duration::ZERO, standing);
    let kind = promise::kind(storage_id);
    let file = names::promise();
    let payload = promise::encode(promise);
    // Overwriting needs no space. A file that must grow could stay half written, in the way of the
    // real one, which may only be missing for now.
    access.run_all(&if access.length(&file) == Some(slots::FILE_BYTES) {
        kind.replace(&file, 1, &payload)
    } else {
        kind.create_atomically(names::promise_unfinished(), file, &payload)
    })?;
    Ok((1, promise))
}

/// Recovers the server's data, and fails if it is empty or incomplete.
fn recover_intact<D: Disk>(
    disk: &mut D,
    me: ServerId,
    losses: Losses,
) -> Result<(Opened, Recovered), RefoundError<D::Error>> {
    let config = WalConfig {
        snapshots_kept: WalConfig::SNAPSHOTS_KEPT_MAX,
        ..WalConfig::with_repair(me, Repair::Nobody)
    };
    let mut access = Access::new(disk, config.read_bytes)?;
    let Some(mut verdict) = verdict::examine(&mut access, me, &mut Unread)? else {
        return Err(RefoundError::Empty);
    };
    // The files are read once. A second reading could differ, and would escape these checks.
    let promised = verdict.promised;
    if losses == Losses::Accepted {
        // Opening a damaged log would cut it, and destroy the records after the damage.
        if verdict.mismatch.is_some() || verdict.lost_records(&access).is_some() {
            return Err(verdict.refusal(&mut access).into());
        }
        // A lost promise is replaced without a vote. Otherwise:
        // 1. A has a part of the leader's log, and loses the promise that says so.
        // 2. `refound` is killed before its deciding write.
        // 3. A meets its old ensemble, and votes as if it remembered.
        return Ok(open_whole(access, &config, verdict, Standing::Amnesiac)?);
    }
    let may_vote = promised.is_some_and(|(_, it)| is_intact(it.standing));
    if may_vote || verdict.mismatch.is_some() {
        // This error says what is missing.
        verdict.refuse_losses(&mut access, &Unread)?;
    }
    if !may_vote || verdict.defect(&access).is_some() {
        return Err(RefoundError::NotWhole);
    }
    let (opened, recovered) = open_whole(access, &config, verdict, Standing::Amnesiac)?;
    // Probably a server on a new disk. The ensemble's data is then on the other servers, whose
    // directories the operator is about to empty.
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
