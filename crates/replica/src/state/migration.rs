//! The state while it is that of another ensemble: it is kept in memory, and written down when a history of ours
//! begins with it.

use super::replicated::{Replicated, beginning, note_session};
use super::{Effect, State};
use crate::api::ConnId;
use zk_types::{
    Epoch, Identity, Instant, Promise, SnapshotId, SnapshotMeta, Standing, Txn, TxnHeader,
    WallTime, Zxid,
};
use znode_tree::{Applied, Misfit};

/// Whose history the state is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Migration {
    /// Of this ensemble: the log has it.
    No,
    /// Of another ensemble, which has it on its disks.
    Following,
    /// Of another ensemble, and becomes the beginning of ours.
    Founding(Promise),
}

/// A durable beginning.
#[derive(Clone, Debug)]
pub(crate) struct Foundation {
    /// What the disk has of promises.
    pub(crate) promise: Promise,
    /// The base of the log.
    pub(crate) base: (SnapshotId, SnapshotMeta),
}

impl State {
    /// This server follows another ensemble from now on.
    pub(crate) fn begin_migration(&mut self) {
        self.migration = Migration::Following;
    }

    /// Gives up the state of the other ensemble: a leader of ours will send its own.
    pub(crate) fn drop_old_state(&mut self) {
        self.migration = Migration::No;
        let config = self.tree_config().clone();
        self.replicated = Replicated::new(config);
        self.effects.push_back(Effect::Replaced);
    }

    /// Takes the place of the state by that of another ensemble.
    pub(crate) fn adopt(&mut self, state: apache_peer::State) {
        self.replicated = Replicated::from_elsewhere(state.tree, state.sessions, state.last);
        self.effects.push_back(Effect::Replaced);
    }

    /// Notes a request that the other ensemble refused: it has a place in the history, and changes nothing.
    pub(crate) fn pass_over(&mut self, header: &TxnHeader) {
        self.replicated.applied = header.zxid;
        self.replicated.tree.advance(header.zxid);
    }

    /// Applies the next committed transaction of the other ensemble.
    ///
    /// # Errors
    /// When it does not fit the state.
    pub(crate) fn follow<'t, 'i>(
        &mut self,
        header: &TxnHeader,
        txn: &'t Txn,
        identities: impl Fn(ConnId) -> &'i [Identity],
    ) -> Result<Applied<'t>, Misfit> {
        self.replicated.applied = header.zxid;
        self.counts.committed += 1;
        self.counts.committed_as_follower += 1;
        let applied = self.change(header.zxid, identities, |tree, changed| {
            tree.follow(header, txn, changed)
        })?;
        self.replicated.tree.take_quotas_passed();
        note_session(&mut self.replicated.sessions, header, txn);
        Ok(applied)
    }

    /// Empties `/zookeeper/config`. A standalone server has no members to show in place of the old ensemble's.
    pub(crate) fn forget_old_members(&mut self) {
        let tree = &mut self.replicated.tree;
        tree.set_config(b"", Zxid::ZERO, WallTime(0), &mut |_| {});
    }

    /// Makes the present state, without the node `cutover`, the beginning of a history of ours. No epoch up to
    /// `accepted` will be ours. [`Effect::Founded`] says when the disk has it.
    pub(crate) fn found(&mut self, now: Instant, accepted: Epoch, cutover: &str) {
        self.replicated.tree.retract(cutover);
        let standing = Standing::Fresh;
        let promise = Promise { accepted, standing };
        self.migration = Migration::Founding(promise);
        let meta = beginning(&self.replicated.tree, self.replicated.applied);
        self.store
            .begin_base(now, promise, meta, &mut self.replicated);
    }

    /// The disk has the promise and the base.
    pub(super) fn on_founded(&mut self, base: (SnapshotId, SnapshotMeta)) {
        let Migration::Founding(promise) = self.migration else {
            unreachable!("only a migration writes a base");
        };
        self.migration = Migration::No;
        self.effects
            .push_back(Effect::Founded(Foundation { promise, base }));
    }
}
