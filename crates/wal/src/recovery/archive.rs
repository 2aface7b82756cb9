//! Reads all the history that a stopped server has kept, from its oldest snapshot on. Writes
//! nothing.

use super::access::{Access, peek};
use super::segments::{self, SegmentFile, Status};
use super::unlisted::{LastWritten, UnknownEnd};
use super::walk::{Log, LogScanner};
use super::{Finding, RecoveryError, base, owner};
use crate::format::manifest::{self, Manifest};
use crate::format::{RecordId, names, promise};
use crate::{Disk, SnapshotSink, Wal, WalConfig};
use alloc::vec::Vec;
use zk_types::{Epoch, Record, SnapshotId, Zxid, mutant};

/// The snapshots and the log of a stopped server. Damage may split them into several [`Span`]s.
#[doc(hidden)]
pub struct Archive<'d, D: Disk> {
    access: Access<'d, D>,
    storage_id: u64,
    manifest: Manifest,
    files: Vec<SegmentFile>,
    is_standalone: bool,
    /// The promised epoch, if it can be read.
    accepted: Option<Epoch>,
    /// Whether `manifest` is derived from the other files.
    is_unlisted: bool,
    unknown_end: Option<UnknownEnd>,
    /// Where spans may begin, the newest first. `None` is the empty state.
    bases: Vec<Option<SnapshotId>>,
    /// The base of the current span.
    start: RecordId,
}

/// A state, and the records that follow it without a gap.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Span {
    /// The zxid of the snapshot; zero for the empty state.
    pub base: Zxid,
    /// The records.
    pub records: Vec<Record>,
    /// The last zxid of the span that is known to be committed. An election may have discarded
    /// later records.
    pub committed: Zxid,
}

impl<'d, D: Disk> Archive<'d, D> {
    /// `None` if the log directory has no server's data.
    ///
    /// # Errors
    /// If the disk fails, or the two directories do not belong together.
    pub fn open(disk: &'d mut D) -> Result<Option<Self>, RecoveryError<D::Error>> {
        let Some(identity) = Wal::identity(disk)? else {
            return Ok(None);
        };
        let storage_id = identity.storage_id;
        let config = WalConfig::with_repair(identity.server, crate::Repair::Nobody);
        let mut access = Access::new(disk, config.read_bytes)?;
        owner::check_pairing(&mut access, identity)?;
        let promised = peek(&mut access, promise::kind(storage_id), &names::promise())?;
        let (_, promised) = promised.unwrap_or_default();
        let files = segments::list(&mut access, storage_id)?;
        let written = LastWritten::find(&mut access, storage_id, &files)?;
        let stored = peek(&mut access, manifest::kind(storage_id), &names::manifest())?
            .and_then(|(_, payload)| Manifest::decode(&payload))
            .filter(|manifest| manifest.incarnation >= written.incarnation);
        let is_unlisted = stored.is_none();
        let manifest = stored.unwrap_or_else(|| written.manifest(&mut access));
        let mut bases: Vec<_> = manifest.snapshots.iter().rev().copied().map(Some).collect();
        let is_first = |file: &SegmentFile| match file.status(&manifest) {
            Status::Alive(header) => header.previous == RecordId::ZERO,
            Status::Dead | Status::Unwritten => false,
        };
        if files.iter().any(is_first) {
            bases.push(None);
        }
        Ok(Some(Archive {
            access,
            storage_id,
            manifest,
            files,
            is_standalone: promise::is_standalone(&promised),
            accepted: promise::decode(&promised).map(|promise| promise.accepted),
            is_unlisted,
            unknown_end: is_unlisted.then_some(UnknownEnd::Broken { last: Zxid::ZERO }),
            bases,
            start: RecordId::ZERO,
        }))
    }

    /// The oldest span that was not read yet. Its snapshot, if it has one, goes to `state`.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn next_span(
        &mut self,
        state: &mut dyn SnapshotSink,
    ) -> Result<Option<Span>, RecoveryError<D::Error>> {
        let Some(base) = self.begin_span(state)? else {
            return Ok(None);
        };
        let mut records = Vec::new();
        let committed = self.read_span(&mut |record| records.push(record))?;
        Ok(Some(Span {
            base,
            records,
            committed,
        }))
    }

    /// Like [`Archive::next_span`], but returns only [`Span::base`]. Call [`Archive::read_span`]
    /// next.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn begin_span(
        &mut self,
        state: &mut dyn SnapshotSink,
    ) -> Result<Option<Zxid>, RecoveryError<D::Error>> {
        while let Some(snapshot) = self.bases.pop() {
            self.start = RecordId::ZERO;
            if let Some(id) = snapshot {
                match base::read(&mut self.access, id, state)? {
                    Ok(meta) => self.start = RecordId::new(meta.zxid, meta.chain),
                    Err(why) => {
                        state.discard();
                        let file = names::snapshot(id);
                        let finding = Finding::SnapshotInvalid { file, why };
                        self.access.findings.push(finding);
                        continue;
                    }
                }
            }
            return Ok(Some(self.start.zxid));
        }
        Ok(None)
    }

    /// Passes the records of the current span to `each`, and returns [`Span::committed`].
    ///
    /// # Errors
    /// If the disk fails.
    pub fn read_span(
        &mut self,
        each: &mut dyn FnMut(Record),
    ) -> Result<Zxid, RecoveryError<D::Error>> {
        let log = Log {
            storage_id: self.storage_id,
            manifest: &self.manifest,
            files: &self.files,
        };
        // A snapshot holds only committed state, and a standalone server is its own quorum.
        let snapshots = &self.manifest.snapshots;
        let mut last = self.start.zxid;
        let mut committed = last.max(self.manifest.committed);
        // Without a manifest, a later snapshot may be a leader's, which has replaced this log.
        if !self.is_unlisted {
            committed = snapshots
                .iter()
                .map(|id| id.zxid)
                .fold(committed, Zxid::max);
        }
        let each = &mut |record: Record| {
            (last, committed) = (record.zxid, committed.max(record.committed_upto));
            if snapshots.iter().any(|id| id.zxid == last) {
                committed = committed.max(last);
            }
            each(record);
        };
        let known = self.access.findings.len();
        let scanned = LogScanner::new(&mut self.access, log).scan(self.start, Some(each))?;
        self.bases.retain(|id| id.is_some_and(|id| id.zxid > last));
        let committed = if self.is_standalone {
            last
        } else {
            committed.min(last)
        };
        if self.is_unlisted {
            // Only the manifest could tell a torn write from a corrupt last batch.
            let is_torn = |finding: &Finding| matches!(finding, Finding::TornTail { .. });
            let is_broken = scanned.damaged
                || self.files.is_empty()
                || self.access.findings[known..].iter().any(is_torn);
            self.unknown_end = match is_broken {
                true => Some(UnknownEnd::Broken { last }),
                false => self.possible_truncation(committed, last),
            };
        }
        Ok(committed)
    }

    /// A server promises a leader's epoch before it truncates anything for that leader, and a leader
    /// truncates no record of its own epoch.
    fn possible_truncation(&self, committed: Zxid, last: Zxid) -> Option<UnknownEnd> {
        mutant!("unlisted-log-keeps-truncated-records", return None);
        (committed < last && self.accepted != Some(last.epoch()))
            .then_some(UnknownEnd::MaybeTruncated { committed, last })
    }

    /// After the last span: why it may not end where the log did. With an intact manifest this is
    /// `None`, and [`Archive::damage`] tells.
    pub fn unknown_end(&self) -> Option<UnknownEnd> {
        self.unknown_end
    }

    /// The damage that was found so far.
    pub fn damage(self) -> Vec<Finding> {
        let mut findings = self.access.findings;
        findings.retain(|finding| !matches!(finding, Finding::TornTail { .. }));
        findings
    }
}
