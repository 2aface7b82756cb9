//! Checks the *promise* on each disk: the highest epoch that the server has accepted
//! (`acceptedEpoch`). An *amnesiac* server knows that it has lost its promise, and is exempt.

use super::Durability;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::image::{DurablePromise, VoterState};
use sim_script::names::zxid_name;

impl Durability {
    pub(super) fn check_promise_change(
        &mut self,
        server: usize,
        before: Option<DurablePromise>,
    ) -> Result<(), Violation> {
        let image = &self.images[server];
        let Some(promise) = image.promise else {
            return Ok(());
        };
        if promise.standing == VoterState::Member {
            self.lost[server] = false;
        }
        if before != Some(promise) {
            Rule::PromiseKept.checked();
        }
        self.check_promise_kept(server, promise)?;
        self.check_epoch_promised(server, promise)
    }

    /// A sole voter derives a lost promise from its log ("When zxids go back" in
    /// `docs/backup.md`), so it may repeat an epoch of which it has no record.
    pub(crate) fn on_promise_unreadable(&mut self, server: usize) {
        self.promised[server].1 = 0;
    }

    /// A promise never decreases, unless the server knows that it is amnesiac.
    pub(super) fn check_promise_kept(
        &mut self,
        server: usize,
        promise: DurablePromise,
    ) -> Result<(), Violation> {
        let storage_id = self.images[server].storage_id;
        let (storage, accepted) = self.promised[server];
        let remembers = promise.standing != VoterState::Amnesiac;
        if storage == storage_id && promise.accepted < accepted && remembers {
            let what = format!(
                "had promised epoch {accepted} and remembers {}",
                promise.accepted
            );
            return Err(Rule::PromiseKept.violated_by(server, &what));
        }
        let highest = if storage == storage_id {
            accepted.max(promise.accepted)
        } else {
            promise.accepted
        };
        self.promised[server] = (storage_id, highest);
        Ok(())
    }

    /// No record may have a later epoch than the promise. Epochs rise along a log, so only the last
    /// record is checked.
    pub(super) fn check_epoch_promised(
        &self,
        server: usize,
        promise: DurablePromise,
    ) -> Result<(), Violation> {
        let last = self.images[server].last();
        let remembers = promise.standing != VoterState::Amnesiac;
        if remembers
            && self.disk(server).can_verify(Rule::EpochPromised)
            && last >> 32 > u64::from(promise.accepted)
        {
            let what = format!(
                "holds {} and promised {}",
                zxid_name(last),
                promise.accepted
            );
            return Err(Rule::EpochPromised.violated_by(server, &what).at(last));
        }
        Ok(())
    }
}
