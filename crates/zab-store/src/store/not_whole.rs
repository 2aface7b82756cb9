//! A server whose files are not whole runs with an empty log, and reads them again from time to
//! time. See [`wal::Repair::Peers`].

use super::backoff::Backoff;
use super::{Effect, Store, history};
use alloc::boxed::Box;
use alloc::string::ToString;
use wal::Replacement;
use zab_core::QuorumRule;
use zab_links::{Links, Need};
use zk_types::{Instant, Membership};

#[derive(Clone, Default)]
pub(super) struct NotWhole {
    /// When the files are read again.
    pub(super) next_verdict: Option<Instant>,
    verdicts: Backoff,
    inquiries: Backoff,
    needs_restart: bool,
}

impl Store {
    /// The members to start with, instead of those in the config file, if the files are not whole
    /// and name newer ones. Such a server would otherwise follow any leader of an outdated list.
    pub fn former_members(&self, listed: &Membership) -> Option<&Membership> {
        let former = self.former_members.as_ref()?;
        // The same voters add nothing, and their record may never have been committed. No leader
        // would then replace it, since it logs its members only for a server that has others.
        let has_same_voters = listed.voters().next().is_some()
            && QuorumRule::from(listed) == QuorumRule::from(former);
        (former.version() > listed.version() && !has_same_voters).then_some(former)
    }

    /// The reason for a wait, if this server's files explain it better than `need`.
    pub fn explain(&self, need: Need) -> Need {
        if self.not_whole.needs_restart {
            return Need::Restart;
        }
        if let Some(defect) = self.wal.defect() {
            let (defect, besides) = (defect.to_string(), Box::new(need));
            return Need::NotWhole { defect, besides };
        }
        let is_catching_up = matches!(
            need,
            Need::Snapshot | Need::CatchUp { .. } | Need::Disk { .. }
        );
        if is_catching_up && self.wal.is_crowded_by_old_files() {
            return Need::Space;
        }
        need
    }

    /// Finds out whether a leader has all that the files which were not whole show. They may then
    /// make way for the new ones. Call this after each batch of inputs.
    #[inline]
    pub fn compare_old_files(&mut self, now: Instant, links: &mut Links) {
        if !self.wal.keeps_old_files() {
            return;
        }
        if let Some(leader) = links.leader_outline() {
            self.wal.release_old_files(&|history, last| {
                let history = history::decode(history);
                // No leader has the writes of a standalone run, whatever their zxids.
                let id = history.id().filter(|_| !history.has_standalone_writes());
                id.is_some_and(|id| leader.has_committed(id, last))
            });
        }
        if self.wal.keeps_old_files() && !self.not_whole.inquiries.is_pausing(now) {
            self.not_whole.inquiries.on_failure(now);
            links.ask_for_outlines();
        }
    }

    pub(super) fn repeat_verdict_if_due(&mut self, now: Instant) {
        if self
            .not_whole
            .next_verdict
            .take_if(|at| *at <= now)
            .is_some()
        {
            self.wal.repeat_verdict();
        }
    }

    #[inline]
    pub(super) fn poll_replacement(&mut self, now: Instant) {
        if self.wal.defect().is_some() && self.not_whole.next_verdict.is_none() {
            self.not_whole.next_verdict = Some(self.not_whole.verdicts.on_failure(now));
        }
        match self.wal.poll_replacement() {
            None => {}
            Some(Replacement::Done { prefix, .. }) => {
                self.not_whole = NotWhole::default();
                self.effects.push_back(Effect::OldFilesSetAside { prefix });
            }
            Some(Replacement::Outdated | _) => {
                self.not_whole.needs_restart = true;
                self.effects.push_back(Effect::Restart);
            }
        }
    }
}
