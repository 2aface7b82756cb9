//! `setWatches`: restores a reconnected client's watches, and sends the events that it missed.
//!
//! Source: `client-protocol.md` §7.4. Apache replays nothing for persistent watches.

use super::{Reads, root_for_empty};
use crate::watch_history::Watched;
use crate::work;
use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use watch::Table;
use zk_proto::{EventKind, KeeperState, ReplyHeader, SetWatches, WatcherEvent};
use zk_types::{Perms, Zxid, mutant};
use znode_tree::{Change, ChangeKind};

/// The paths of the one-shot watches that have not fired yet. A client passes each event to all its
/// watches on the path, so a replayed event fires these too.
struct OneShot<'w> {
    data: BTreeSet<&'w str>,
    child: BTreeSet<&'w str>,
}

impl Reads<'_, '_> {
    pub(super) fn set_watches(&mut self, watches: &SetWatches<'_>, out: &mut Vec<u8>) {
        let mut one_shot = OneShot {
            data: paths(&watches.data).chain(paths(&watches.exist)).collect(),
            child: paths(&watches.child).collect(),
        };
        self.visited_nodes += restore_cost(watches);
        if let Some(since) = replay_start(watches) {
            self.replay(since, watches, &mut one_shot, out);
        }
        let is_newer = |zxid: Zxid| zxid.0.cast_signed() > watches.relative_zxid;
        for path in paths(&watches.data).filter(|path| one_shot.data.contains(path)) {
            let stat = self.tree.stat(path);
            let is_changed = stat.map(|stat| {
                mutant!("rearmed-data-watch-misses-changes", return false);
                is_newer(stat.mzxid)
            });
            self.fire_or_set(Table::Data, path, is_changed, out);
        }
        for path in paths(&watches.exist).filter(|path| one_shot.data.contains(path)) {
            match self.tree.stat(path) {
                None => self.watches.add_standard(Table::Data, path, self.conn),
                Some(_) => self.fire(EventKind::NodeCreated, path, out),
            }
        }
        for path in paths(&watches.child).filter(|path| one_shot.child.contains(path)) {
            let stat = self.tree.stat(path);
            let is_changed = stat.map(|stat| {
                mutant!("rearmed-child-watch-misses-changes", return false);
                is_newer(stat.pzxid)
            });
            self.fire_or_set(Table::Child, path, is_changed, out);
        }
        for path in &watches.persistent {
            self.watches.add_persistent(path, self.conn);
        }
        for path in &watches.persistent_recursive {
            self.watches.add_recursive(path, self.conn);
        }
    }

    /// Sends the events that the persistent watches would have received if the client had stayed
    /// connected.
    fn replay(
        &mut self,
        mut since: Zxid,
        watches: &SetWatches<'_>,
        one_shot: &mut OneShot<'_>,
        out: &mut Vec<u8>,
    ) {
        let bounds = self.history.bounds(self.session);
        // A client that asks about gaps keeps its zxid exact.
        if let Some(received) = bounds.received
            && !one_shot.data.contains(SetWatches::GAP_PATH)
        {
            mutant!("received-events-replayed", received = since);
            since = since.max(received);
        }
        // Earlier ACLs must not reveal names to a session that did not exist under them.
        let start = bounds.began.map_or(since, |began| since.max(began));
        mutant!("replay-precedes-the-session", start = since);
        let hides_changes = self.history.count_after(start) < self.history.count_after(since);
        if self.history.has_gap_after(since) || hides_changes {
            self.watch_gap = Some(since);
        } else {
            one_shot.data.remove(SetWatches::GAP_PATH);
        }
        let watched = Watched {
            persistent: watches.persistent.iter().map(|path| &**path).collect(),
            recursive: watches
                .persistent_recursive
                .iter()
                .map(|path| &**path)
                .collect(),
        };
        let skipped = mutant!("watch-replay-skips-a-change", 0, 1);
        let missed = self.history.find(start, &watched, &mut self.visited_nodes);
        for (zxid, Change { kind, path, acl }) in missed.skip(skipped) {
            let may_read = self.tree.permits(acl, Perms::READ, self.identities);
            mutant!("watch-replay-ignores-acls", may_read = true);
            if !may_read {
                continue;
            }
            if kind != ChangeKind::ChildrenChanged {
                one_shot.data.remove(path);
            }
            if matches!(kind, ChangeKind::Deleted | ChangeKind::ChildrenChanged) {
                one_shot.child.remove(path);
            }
            let kind = match kind {
                ChangeKind::Created => EventKind::NodeCreated,
                ChangeKind::Deleted => EventKind::NodeDeleted,
                ChangeKind::DataChanged => EventKind::NodeDataChanged,
                ChangeKind::ChildrenChanged => EventKind::NodeChildrenChanged,
            };
            encode_event(kind, path, zxid, out);
        }
    }

    /// Restores a one-shot watch on a znode that existed. `is_changed` is `None` if the znode is
    /// gone.
    fn fire_or_set(
        &mut self,
        table: Table,
        path: &str,
        is_changed: Option<bool>,
        out: &mut Vec<u8>,
    ) {
        match (is_changed, table) {
            (None, _) if self.virtual_node(path).is_none() => {
                self.fire(EventKind::NodeDeleted, path, out);
            }
            (Some(true), Table::Data) => self.fire(EventKind::NodeDataChanged, path, out),
            (Some(true), Table::Child) => self.fire(EventKind::NodeChildrenChanged, path, out),
            (None | Some(false), _) => self.watches.add_standard(table, path, self.conn),
        }
    }

    /// Fires a one-shot watch, if the client may read the znode.
    fn fire(&self, kind: EventKind, path: &str, out: &mut Vec<u8>) {
        let acl = self.tree.acl_of(path);
        if acl.is_none_or(|acl| self.tree.permits(acl, Perms::READ, self.identities)) {
            encode_event(kind, path, ReplyHeader::NO_ZXID, out);
        }
    }
}

fn paths<'w>(list: &'w [Cow<'_, str>]) -> impl Iterator<Item = &'w str> {
    list.iter().map(|path| root_for_empty(path))
}

/// The zxid after which changes are replayed, if the request has persistent watches.
pub(in crate::order) fn replay_start(watches: &SetWatches<'_>) -> Option<Zxid> {
    let has_persistent = !watches.persistent.is_empty() || !watches.persistent_recursive.is_empty();
    has_persistent.then(|| Zxid(u64::try_from(watches.relative_zxid).unwrap_or(0)))
}

/// The work of a request without its replay.
pub(in crate::order) fn restore_cost(watches: &SetWatches<'_>) -> usize {
    let one_shot = watches.data.len() + watches.exist.len() + watches.child.len();
    (one_shot + watches.persistent.len() + watches.persistent_recursive.len()) * work::REQUEST
}

fn encode_event(kind: EventKind, path: &str, zxid: Zxid, out: &mut Vec<u8>) {
    let event = WatcherEvent {
        kind,
        state: KeeperState::SyncConnected,
        path: Cow::Borrowed(path),
    };
    event.encode(zxid, out);
}
