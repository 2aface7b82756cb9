//! Decides whether a server's files are *whole*: whether they hold all that it has acknowledged and
//! promised. This only reads. The *base* is the newest usable snapshot, and the *manifest* lists
//! the valid files.
//!
//! | Found | Verdict |
//! | --- | --- |
//! | A torn tail; an older snapshot with its log; one good copy in a metadata file | Whole |
//! | Missing or unreadable records; a manifest that is lost or older than the log | Not whole |
//! | A promise that is lost or older than the log; a lost `history` | Not whole |
//! | A directory that is missing, or two of this server that do not match | Not whole |
//! | Another server's data, an unknown version, an unfinished import, a misplaced log | An error |

use super::access::{Access, Value};
use super::base::{self, Base};
use super::open::{self, LoadedManifest, Promised};
use super::owner::{self, Owner, Pairing};
use super::segments::{self, SegmentFile};
use super::walk::{Log, LogScanner, ScannedLog};
use super::{Finding, RecoveryError};
use crate::defect::{Defect, Problem};
use crate::format::{history, manifest, names};
use crate::{DataIdentity, Disk, DiskTask, SnapshotSink, Unread, WalConfig};
use alloc::vec::Vec;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::{Epoch, ServerId, mutant};

/// What can be read of a server's files.
pub(super) struct Verdict<E> {
    pub(super) identity: DataIdentity,
    /// Whether `identity` was derived from other files.
    pub(super) lacks_identity: bool,
    /// Whether `log-identity` in the data directory names this log.
    pub(super) is_linked: bool,
    /// Why the directories cannot be used together, if they cannot.
    pub(super) mismatch: Option<(Defect, RecoveryError<E>)>,
    pub(super) promised: Promised,
    pub(super) ran_standalone: bool,
    pub(super) history: Option<Value>,
    pub(super) loaded: LoadedManifest,
    pub(super) files: Vec<SegmentFile>,
    pub(super) base: Base,
    pub(super) scanned: ScannedLog,
}

/// Reads the files of server `me`, and passes the base to `state`. `None` for unused directories.
pub(super) fn examine<D: Disk>(
    access: &mut Access<'_, D>,
    me: ServerId,
    state: &mut dyn SnapshotSink,
) -> Result<Option<Verdict<D::Error>>, RecoveryError<D::Error>> {
    let owner = owner::find(access, me)?;
    let lacks_identity = !matches!(owner, Owner::Named(_));
    let (identity, mut mismatch) = match owner {
        Owner::Nobody => return Ok(None),
        // With another server's promise and log, this one could promise an epoch twice, or vote
        // without records that it has acknowledged.
        Owner::Named(found) | Owner::Proven(found) if found.server != me => {
            let found = found.server;
            return Err(RecoveryError::OtherServer { found, me });
        }
        Owner::Named(identity) | Owner::Proven(identity) => (identity, None),
        Owner::Unknown {
            storage_id,
            refusal,
        } => {
            let identity = DataIdentity {
                server: me,
                storage_id: storage_id.unwrap_or_default(),
            };
            let defect = Defect::lost(access, names::identity());
            (identity, Some((defect, refusal)))
        }
    };
    if lacks_identity {
        let file = names::identity();
        access.findings.push(Finding::Missing { file });
    }
    let storage_id = identity.storage_id;
    let pairing = owner::pairing(access, identity)?;
    let (promised, ran_standalone) = open::promise(access, storage_id)?;
    let history = access.read_slots(history::kind(storage_id), &names::history())?;
    let loaded = open::manifest(access, storage_id)?;
    let files = segments::list(access, storage_id)?;
    let log = Log {
        storage_id,
        manifest: &loaded.manifest,
        files: &files,
    };
    let (base, scanned) = load_base_and_log(access, &loaded, state, log)?;

    let found = names::log_identity();
    match pairing {
        Pairing::OtherLog => {
            let defect = Defect::new(found.clone(), Problem::OtherLog);
            mismatch.get_or_insert((defect, RecoveryError::OtherLog { found }));
        }
        // The snapshots' disk may not be mounted. The server would go on without the writes on it,
        // and the start after the mount would remove those snapshots as strays.
        Pairing::Unknown if base::all_snapshots_missing(access, &loaded) => {
            let defect = Defect::lost(access, found);
            let found = names::manifest();
            mismatch.get_or_insert((defect, RecoveryError::SnapshotsMissing { found }));
        }
        Pairing::Unknown | Pairing::Linked => {}
    }
    Ok(Some(Verdict {
        identity,
        lacks_identity,
        is_linked: pairing == Pairing::Linked,
        mismatch,
        promised,
        ran_standalone,
        history,
        loaded,
        files,
        base,
        scanned,
    }))
}

impl<E> Verdict<E> {
    /// The first reason why the files are not whole.
    pub(super) fn defect<D: Disk>(&self, access: &Access<'_, D>) -> Option<Defect> {
        let mismatch = self.mismatch.as_ref().map(|(defect, _)| defect.clone());
        mismatch
            .or_else(|| self.lost_records(access))
            .or_else(|| self.lost_promise(access))
            .or_else(|| self.lost_history(access))
    }

    /// If a server that lacks records kept its vote:
    ///
    /// 1. Of three servers, A and B log z, and z is committed.
    /// 2. B loses z to corruption, and A goes down.
    /// 3. B and C elect a leader that lacks z, so an acknowledged write is lost.
    pub(super) fn lost_records<D: Disk>(&self, access: &Access<'_, D>) -> Option<Defect> {
        mutant!("damage-keeps-its-vote", return None);
        if self.loaded.lost {
            return Some(Defect::lost(access, names::manifest()));
        }
        // Each start and each truncation raises the manifest's incarnation before any record has
        // it. Under an older manifest, those records would pass for truncated ones.
        if self.scanned.has_later_incarnation {
            return Some(Defect::new(names::manifest(), Problem::Outdated));
        }
        // The log's damage may only follow from a snapshot or a segment that is not there.
        let mut causes = (access.findings.iter()).filter_map(|it| Defect::of_finding(access, it));
        self.scanned.damaged.then(|| {
            let cause = causes.find(|cause| cause.file != names::identity());
            cause.expect("damage is reported")
        })
    }

    /// The log's last epoch cannot replace a lost promise. If the server kept its vote:
    ///
    /// 1. It promises epoch 5 to candidate A, while its log still ends in epoch 4.
    /// 2. It loses the promise, and takes epoch 4 from the log.
    /// 3. It promises epoch 5 to candidate B too, so both can collect a quorum for one epoch.
    pub(super) fn lost_promise<D: Disk>(&self, access: &Access<'_, D>) -> Option<Defect> {
        let Some((_, promise)) = self.promised else {
            mutant!("promise-from-log", return None);
            return Some(Defect::lost(access, names::promise()));
        };
        // An epoch is promised before its records are logged. If the log has a later epoch than the
        // promise, a newer promise was lost, and it may have been for any later epoch.
        let is_outlived = promise.accepted < self.last_epoch();
        mutant!("outlived-promise-kept", is_outlived = false);
        is_outlived.then(|| Defect::new(names::promise(), Problem::Outdated))
    }

    /// Two servers that took a lost id for none would choose a new one, and shut the third out.
    /// Earlier releases wrote no id, so a missing file counts only if the manifest lists it.
    pub(super) fn lost_history<D: Disk>(&self, access: &Access<'_, D>) -> Option<Defect> {
        let file = names::history();
        let existed =
            access.length(&file).is_some() || manifest::lists_history(self.loaded.sequence);
        let is_lost = existed && self.history.is_none();
        mutant!("unreadable-history-is-none", is_lost = false);
        is_lost.then(|| Defect::lost(access, file))
    }

    pub(super) fn last_epoch(&self) -> Epoch {
        self.scanned.history.tail().zxid.epoch()
    }

    /// The latest epoch that the files show to have been promised.
    pub(super) fn accepted(&self) -> Epoch {
        let promised = self.promised.map(|(_, promise)| promise.accepted);
        promised.unwrap_or_default().max(self.last_epoch())
    }

    /// A hash that changes if a start would now go differently. It covers the files' names and
    /// owner, the promise, the history, and whether there is a defect. Which reads fail may vary,
    /// so the defect itself is left out.
    pub(super) fn summary<D: Disk>(&self, access: &Access<'_, D>, owner: ServerId) -> u64 {
        let mut bytes = alloc::vec![u8::from(self.defect(access).is_some())];
        let promised = self.promised.map_or(0, |(sequence, _)| sequence);
        let history = self.history.as_ref().map_or(0, |(sequence, _)| *sequence);
        for number in [owner.0, self.identity.storage_id, promised, history] {
            bytes.extend(number.to_be_bytes());
        }
        for file in access.files.keys().filter(|it| names::parse(it).is_some()) {
            bytes.extend(file.name.as_bytes());
        }
        xxh3_64(&bytes)
    }
}

impl DiskTask {
    /// Carries the task out, and returns the bytes of its answer.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn run<D: Disk>(&self, disk: &mut D) -> Result<Vec<u8>, D::Error> {
        if self.is_verdict() {
            return Ok(repeat(disk).unwrap_or_default().to_be_bytes().to_vec());
        }
        disk.run(&self.op)
    }
}

/// Repeats the verdict, and returns its [`Verdict::summary`]. Unused directories and errors have
/// none, and so differ from every verdict.
fn repeat<D: Disk>(disk: &mut D) -> Option<u64> {
    let config = WalConfig::with_repair(ServerId(0), crate::Repair::Peers);
    let mut access = Access::new(disk, config.read_bytes).ok()?;
    let owner = owner::named(&mut access).ok()?;
    let verdict = examine(&mut access, owner, &mut Unread).ok()??;
    Some(verdict.summary(&access, owner))
}

/// Loads the base and reads the log in parallel, starting at the zxid in the newest snapshot's
/// header. If that snapshot turns out to be unusable, the log is read again from the actual base.
fn load_base_and_log<D: Disk>(
    access: &mut Access<'_, D>,
    loaded: &LoadedManifest,
    state: &mut dyn SnapshotSink,
    log: Log<'_>,
) -> Result<(Base, ScannedLog), RecoveryError<D::Error>> {
    let expected = base::expected_end(access, loaded)?;
    let ((base, base_findings), (speculative, log_findings)) = access.both(
        |access| Base::load(access, loaded, state),
        |access| expected.map(|end| LogScanner::new(access, log).run(end)),
    );
    let base = base?;
    access.findings.extend(base_findings);
    let scanned = match speculative {
        Some(scanned) if expected == Some(base.end()) => {
            access.findings.extend(log_findings);
            scanned?
        }
        stale => {
            drop(stale);
            LogScanner::new(access, log).run(base.end())?
        }
    };
    Ok((base, scanned))
}
