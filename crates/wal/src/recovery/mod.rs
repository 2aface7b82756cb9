//! From the bytes on a disk to a log that can be appended to.
//!
//! The order matters: what is kept is synced before anything claims it durable; a standing that
//! gets worse is durable before the evidence goes; a file goes only when nothing names it. So a
//! crash anywhere in here leaves a disk from which recovery comes to the same result.

mod access;
mod archive;
mod base;
mod cursor;
mod founding;
mod keep;
mod open;
mod outcome;
mod refound;
mod segments;
mod set_aside;
mod standalone;
mod walk;

use crate::format::manifest::Manifest;
use crate::format::names;
use crate::wal::{Opened, Wal};
use crate::{Disk, Repair, SnapshotSink, WalConfig};
use access::Access;
use base::Base;
use open::NamedFiles;
use walk::{Log, Walk, Walked};
use zk_types::{Record, ServerId, Standing, Zxid};

pub use archive::{Archive, Span};
pub use founding::FoundError;
pub use outcome::{Finding, Recovered, RecoveryError};
pub use refound::RefoundError;

impl Wal {
    /// Opens the directories of `config.me`: makes them its own when they are empty, and otherwise
    /// finds the newest usable snapshot, the records after it and the promise, classifies the end
    /// of the log, and makes everything it keeps durable. Running it twice, or crashing inside it,
    /// changes nothing.
    ///
    /// `new_storage_id` should be random; it is used when the directories are empty. The contents
    /// of the base snapshot go to `state`. Source: `zab.md` §17.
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

    /// Lets what a server has on its disk begin a new ensemble: if all other servers start empty, they
    /// take over its history once every server is connected. For a stopped server whose ensemble is
    /// lost, or that ran alone. The promise is kept, so that the server may still rejoin the old
    /// ensemble as a member.
    ///
    /// # Errors
    /// When there is no data, or it is not whole, not this server's, or the disk fails.
    pub fn refound<D: Disk>(disk: &mut D, me: ServerId) -> Result<(), RefoundError<D::Error>> {
        refound::refound(disk, me)
    }

    /// Whether the server has never had a transaction. Changes nothing that counts as data.
    ///
    /// # Errors
    /// When the data cannot be read, or is not this server's.
    pub fn is_new<D: Disk>(disk: &mut D, me: ServerId) -> Result<bool, RecoveryError<D::Error>> {
        refound::is_new(disk, me)
    }
}

/// See [`Wal::recover`].
fn recover<D: Disk>(
    config: &WalConfig,
    disk: &mut D,
    new_storage_id: u64,
    state: &mut dyn SnapshotSink,
) -> Result<(Opened, Recovered), RecoveryError<D::Error>> {
    let mut access = Access::new(disk, config.read_bytes)?;
    let opening = open::identity(&mut access, config.me, new_storage_id)?;
    let storage_id = opening.identity.storage_id;
    let promised = open::promise(&mut access, storage_id)?;
    let named = open::manifest(&mut access, storage_id)?;
    set_aside::finish(&mut access, &named.manifest)?;
    let files = segments::list(&mut access, storage_id)?;
    let log = Log {
        storage_id,
        manifest: &named.manifest,
        files: &files,
    };
    let (base, walked) = load_and_follow(&mut access, &named, state, log)?;

    let damaged = walked.damaged || named.lost;
    if !opening.joined {
        // The log is repaired, which gives records up, only after the snapshots are known to be
        // present.
        if base::are_elsewhere(&access, &named) {
            return Err(RecoveryError::SnapshotsMissing {
                found: names::manifest(),
            });
        }
        open::join(&mut access, opening.identity)?;
    }
    // An earlier start cut the whole log for damage. The records that named other voters are lost.
    let lost_all = walked.records.is_empty()
        && base.newest.is_none()
        && named.manifest.incarnation > Manifest::first().incarnation;
    let is_unknown = config.repair == Repair::Nobody && promised.is_none() && lost_all;
    if is_unknown {
        let file = names::promise();
        access.findings.push(Finding::Missing { file });
    }
    if config.repair == Repair::Nobody && damaged || is_unknown {
        return Err(RecoveryError::Damaged {
            findings: access.findings,
        });
    }
    keep::sync(&mut access, &base, &walked)?;
    let last_epoch = walked.history.tail().zxid.epoch();
    let promised = match promised {
        None if config.repair == Repair::Nobody && !state.has_other_voters(&walked.records) => {
            let file = names::promise();
            access.findings.push(Finding::Missing { file });
            let (from, standing) = ((0, last_epoch), Standing::Member);
            Some(refound::promise_again(
                &mut access,
                storage_id,
                from,
                standing,
            )?)
        }
        known => known,
    };
    let (promise, promise_sequence) =
        keep::promise(&mut access, storage_id, promised, last_epoch, damaged)?;
    let kept = keep::manifest(
        &mut access,
        config,
        storage_id,
        &named,
        &base,
        &files,
        &walked,
    )?;
    let recovered = Recovered {
        identity: opening.identity,
        promise,
        committed: committed(&base, &walked),
        base: base.newest.clone(),
        records: walked.records,
        findings: access.findings,
        fresh: opening.fresh,
    };
    let opened = Opened {
        storage_id,
        manifest_sequence: kept.manifest_sequence,
        promise_sequence,
        history: walked.history,
        segments: kept.segments,
        newest: base.newest,
        snapshots: kept.snapshots,
        unfinished: kept.unfinished,
        room: access.room,
    };
    Ok((opened, recovered))
}

/// Loads the base, and follows the log behind it at the same time: the header of the newest snapshot
/// says where that begins. Where another one is the base after all, the log is followed again.
fn load_and_follow<D: Disk>(
    access: &mut Access<'_, D>,
    named: &NamedFiles,
    state: &mut dyn SnapshotSink,
    log: Log<'_>,
) -> Result<(Base, Walked), RecoveryError<D::Error>> {
    let expected = base::expected_end(access, named)?;
    let ((base, found), (followed, found_in_log)) = access.both(
        |access| Base::load(access, named, state),
        |access| expected.map(|end| Walk::new(access, log).run(end)),
    );
    let base = base?;
    access.findings.extend(found);
    let walked = match followed {
        Some(walked) if expected == Some(base.end()) => {
            access.findings.extend(found_in_log);
            walked?
        }
        useless => {
            drop(useless);
            Walk::new(access, log).run(base.end())?
        }
    };
    Ok((base, walked))
}

fn committed(base: &Base, walked: &Walked) -> Zxid {
    let stated = walked
        .records
        .iter()
        .map(|record: &Record| record.committed_upto);
    let proven = stated.fold(base.end().0, Zxid::max);
    let last = walked.history.tail().zxid;
    zk_types::mutant!("commit-point-guessed", proven.min(last), last)
}
