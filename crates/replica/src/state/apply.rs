//! Applies committed transactions, and triggers watches.

use super::State;
use super::replicated::update_sessions;
use crate::api::ConnId;
use crate::io::Output;
use crate::notice::Notice;
use crate::watch_history::WatchHistory;
use crate::work;
use alloc::borrow::Cow;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::cell::LazyCell;
use session::PasswordHash;
use watch::WatchTable;
use zab_core::Role;
use zk_proto::{EventKind, KeeperState, WatcherEvent};
use zk_types::{
    Identity, Membership, Perms, Record, RecordBody, SessionId, Txn, TxnHeader, WallTime, Zxid,
};
use znode_tree::{Applied, Change, ChangeKind, Progress, Tree, TreeConfig};

/// How many digests `hash` shows, and the number of transactions between two.
const DIGESTS_MAX: usize = 1_024;
const DIGEST_INTERVAL: u64 = 128;

/// An event as a frame, and the connections it goes to.
#[derive(Clone)]
pub(crate) struct WatchEvent {
    pub(crate) frame: Vec<u8>,
    pub(crate) watchers: Vec<ConnId>,
}

impl State {
    /// Advances to a committed record. If it has a transaction, call [`State::apply`] next.
    pub(crate) fn on_record(&mut self, record: &Record) {
        self.store.on_applied(record);
        self.replicated.applied = record.zxid;
        match record.body {
            RecordBody::Txn(_) => {}
            RecordBody::Marker | RecordBody::Config(_) => {
                self.replicated.tree.advance(record.zxid);
            }
        }
        if let Some(kept) = &mut self.applied_records {
            kept.push(record.clone());
        }
    }

    /// Applies the last record's transaction. `identities` is needed because a client only gets
    /// events for znodes that it may read.
    pub(crate) fn apply<'t, 'i>(
        &mut self,
        header: &TxnHeader,
        txn: &'t Txn,
        hash: Option<PasswordHash>,
        identities: impl Fn(ConnId) -> &'i [Identity],
    ) -> Applied<'t> {
        let applied = self.change(header.zxid, identities, |tree, changed| {
            tree.apply(header, txn, changed)
        });
        self.finish_transaction(header, txn, hash);
        applied
    }

    /// Like [`State::apply`], but stops after `budget` units of work. Returns whether the
    /// transaction is complete.
    pub(crate) fn apply_slice<'i>(
        &mut self,
        header: &TxnHeader,
        txn: &Txn,
        progress: &mut Progress,
        budget: usize,
        identities: impl Fn(ConnId) -> &'i [Identity],
    ) -> bool {
        self.partial_after
            .get_or_insert(self.replicated.tree.last_zxid());
        loop {
            if self.change(header.zxid, &identities, |tree, changed| {
                tree.apply_step(header, txn, progress, changed)
            }) {
                self.partial_after = None;
                self.finish_transaction(header, txn, None);
                return true;
            }
            let is_spent = self.work >= budget;
            zk_types::mutant!("transaction-applied-in-one-turn", is_spent = false);
            if is_spent {
                return false;
            }
        }
    }

    pub(crate) fn take_work(&mut self) -> usize {
        core::mem::take(&mut self.work)
    }

    #[inline]
    fn finish_transaction(&mut self, header: &TxnHeader, txn: &Txn, hash: Option<PasswordHash>) {
        assert_eq!(
            header.zxid, self.replicated.applied,
            "a transaction has its record's zxid"
        );
        self.counts.committed += 1;
        if let Role::Following { .. } = self.role {
            self.counts.committed_as_follower += 1;
        }
        if let Some(mtime) = self.misapplies.take() {
            self.replicated.tree.corrupt(mtime);
        }
        for passed in self.replicated.tree.take_quotas_passed() {
            if let Role::Leading { .. } = self.role {
                self.emit(Output::Notice(Notice::QuotaPassed(passed)));
            }
        }
        update_sessions(&mut self.replicated.sessions, header, txn, hash);
        self.replicated.update_passwords(header, txn, hash);
        self.replicated.history.on_applied(header, txn);
        if header.zxid.0.is_multiple_of(DIGEST_INTERVAL) {
            let digest = self.replicated.tree.digest();
            self.digests.push_back((header.zxid, digest));
            if self.digests.len() > DIGESTS_MAX {
                self.digests.pop_front();
            }
        }
    }

    /// Writes a committed membership to `/zookeeper/config`.
    pub(crate) fn apply_members<'i>(
        &mut self,
        members: &Membership,
        time: WallTime,
        identities: impl Fn(ConnId) -> &'i [Identity],
    ) {
        if self.replicated.members.as_ref() == Some(members) {
            return;
        }
        self.replicated.members = Some(members.clone());
        let (text, zxid) = (members.to_string(), Zxid(members.version()));
        self.change(zxid, identities, |tree, changed| {
            tree.set_config(text.as_bytes(), zxid, time, changed);
        });
    }

    /// Changes the tree, and keeps the events for watchers that may read what changed.
    pub(super) fn change<'i, R>(
        &mut self,
        zxid: Zxid,
        identities: impl Fn(ConnId) -> &'i [Identity],
        change: impl FnOnce(&mut Tree, &mut dyn FnMut(Change<'_>)) -> R,
    ) -> R {
        let State {
            replicated,
            watches,
            watch_history_bytes,
            loader,
            events,
            counts,
            work: units,
            ..
        } = self;
        change(&mut replicated.tree, &mut |change| {
            let history = &mut replicated.history;
            history.record(replicated.applied, &change, *watch_history_bytes);
            let config = loader.tree_config();
            let event = event_of(watches, &identities, zxid, &change, config);
            *units += work::CHANGE;
            if !event.watchers.is_empty() {
                *units += event.watchers.len() * (work::EVENT + work::of_bytes(event.frame.len()));
                counts.fired.record(change.kind, event.watchers.len());
                events.push_back(event);
            }
        })
    }

    pub(crate) fn watch_history_mut(&mut self) -> &mut WatchHistory {
        &mut self.replicated.history
    }

    /// Forgets ended sessions. `is_own` selects the open sessions that are not in the log.
    pub(crate) fn prune_watch_history(&mut self, is_own: impl Fn(SessionId) -> bool) {
        let sessions = &self.replicated.sessions;
        self.replicated
            .history
            .prune(|session| sessions.contains(session) || is_own(session));
    }

    pub(crate) fn poll_event(&mut self) -> Option<WatchEvent> {
        self.events.pop_front()
    }
}

/// Triggers the watches for a change, and keeps the watchers that may read the znode. The frame is
/// encoded once, and a world-readable ACL is checked once.
fn event_of<'i>(
    watches: &mut WatchTable<ConnId>,
    identities: &impl Fn(ConnId) -> &'i [Identity],
    zxid: Zxid,
    change: &Change<'_>,
    config: &TreeConfig,
) -> WatchEvent {
    let is_world_readable = LazyCell::new(|| {
        zk_types::mutant!("anybody-is-told", return true);
        change.acl.permits(config, Perms::READ, &[])
    });
    let mut event = WatchEvent {
        frame: Vec::new(),
        watchers: Vec::new(),
    };
    trigger(watches, change, &mut |conn, kind, path| {
        let may_read =
            *is_world_readable || change.acl.permits(config, Perms::READ, identities(conn));
        if may_read {
            if event.frame.is_empty() {
                let kind = EventKind::from_code(kind.code());
                let notification = WatcherEvent {
                    kind: kind.expect("both enums use the protocol's codes"),
                    state: KeeperState::SyncConnected,
                    path: Cow::Borrowed(path),
                };
                notification.encode(zxid, &mut event.frame);
            }
            event.watchers.push(conn);
        }
    });
    event
}

fn trigger(
    watches: &mut WatchTable<ConnId>,
    change: &Change<'_>,
    out: &mut dyn FnMut(ConnId, watch::EventKind, &str),
) {
    match change.kind {
        ChangeKind::Created => watches.created(change.path, out),
        ChangeKind::Deleted => watches.deleted(change.path, out),
        ChangeKind::DataChanged => watches.data_changed(change.path, out),
        ChangeKind::ChildrenChanged => watches.children_changed(change.path, out),
    }
}
