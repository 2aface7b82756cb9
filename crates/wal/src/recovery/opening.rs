//! Sums up a verdict for whoever decides how a server starts, and words a refusal.
//! [`SnapshotSink::opening`] decides, or else [`Repair`].

use super::access::Access;
use super::verdict::Verdict;
use super::{Finding, RecoveryError};
use crate::format::manifest::Manifest;
use crate::format::names;
use crate::{Disk, Evidence, Loss, Opening, Repair, SnapshotSink};
use zk_types::mutant;

impl<E> Verdict<E> {
    pub(super) fn opening<D: Disk>(
        &self,
        access: &Access<'_, D>,
        repair: Repair,
        state: &mut dyn SnapshotSink,
    ) -> Opening {
        let evidence = Evidence {
            loss: self.loss(access),
            promise: self.promised.map(|(_, promise)| promise),
            ran_standalone: self.ran_standalone,
            history: self.history.as_ref().map_or(&[], |(_, value)| value),
            records: &self.scanned.records,
            last_epoch: self.last_epoch(),
        };
        let has_peers = repair == Repair::Peers;
        match state.opening(&evidence) {
            Some(opening) => opening,
            None if has_peers && evidence.loss.is_some() => Opening::Empty,
            None if !has_peers && self.lacks_data(access, state) => Opening::Refused,
            None => Opening::Files,
        }
    }

    pub(super) fn loss<D: Disk>(&self, access: &Access<'_, D>) -> Option<Loss> {
        // An earlier start gave up the log, with any records that listed other voters. Without this:
        // 1. A reconfiguration adds voters that the config file does not list.
        // 2. The log is lost, and so is the promise that says so.
        // 3. The server takes itself for the only voter, and leads without the data.
        let has_lost_all = self.promised.is_none()
            && self.scanned.records.is_empty()
            && self.base.newest.is_none()
            && self.loaded.manifest.incarnation > Manifest::first().incarnation;
        mutant!("lost-log-makes-a-sole-voter", has_lost_all = false);
        self.defect(access)?;
        Some(
            if has_lost_all || self.mismatch.is_some() || self.lost_records(access).is_some() {
                Loss::Records
            } else if self.lost_history(access).is_some() {
                Loss::History
            } else {
                Loss::Promise
            },
        )
    }

    fn lacks_data<D: Disk>(&self, access: &Access<'_, D>, state: &dyn SnapshotSink) -> bool {
        let is_invalid = |it: &Finding| matches!(it, Finding::SnapshotInvalid { .. });
        self.loss(access) == Some(Loss::Records)
            || !state.can_rebuild_from_log() && access.findings.iter().any(is_invalid)
    }

    /// Fails if a log without peers lacks data. Nobody could resend it, and going on would cut the
    /// only copy of the log at the damage.
    pub(super) fn refuse_losses<D: Disk>(
        &mut self,
        access: &mut Access<'_, D>,
        state: &dyn SnapshotSink,
    ) -> Result<(), RecoveryError<E>> {
        match self.lacks_data(access, state) {
            true => Err(self.refusal(access)),
            false => Ok(()),
        }
    }

    pub(super) fn refusal<D: Disk>(&mut self, access: &mut Access<'_, D>) -> RecoveryError<E> {
        if let Some((_, refusal)) = self.mismatch.take() {
            return refusal;
        }
        if self.promised.is_none() || self.loss(access) == Some(Loss::Promise) {
            access.findings.push(Finding::PromiseLost);
        }
        if self.scanned.has_later_incarnation {
            access.findings.push(Finding::ManifestLost);
        }
        if self.lost_history(access).is_some() {
            let file = names::history();
            access.findings.push(Finding::Missing { file });
        }
        let findings = core::mem::take(&mut access.findings);
        RecoveryError::Damaged { findings }
    }
}
