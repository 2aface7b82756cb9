//! The promise on a disk: how it may change, and what it must cover.

use super::Durability;
use crate::image::{DurablePromise, VoterState};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::{server_name, zxid_name};

impl Durability {
    pub(super) fn promise_changed(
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
            let seen = format!(
                "{} had promised epoch {accepted} and remembers {}",
                server_name(server),
                promise.accepted
            );
            return Err(Rule::PromiseKept.violated(seen).server(server));
        }
        let highest = if storage == storage_id {
            accepted.max(promise.accepted)
        } else {
            promise.accepted
        };
        self.promised[server] = (storage_id, highest);
        Ok(())
    }

    /// No record is of an epoch above the promise. Epochs rise along a log, so the last record is enough.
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
            let seen = format!(
                "{} holds {} and promised {}",
                server_name(server),
                zxid_name(last),
                promise.accepted
            );
            return Err(Rule::EpochPromised.violated(seen).server(server).at(last));
        }
        Ok(())
    }
}
