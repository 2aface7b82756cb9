//! Recent changes of the tree, which persistent watches are sent when their client reconnects.

use alloc::collections::BTreeMap;
mod index;

pub(crate) use index::Watched;

use crate::work::Meter;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;
use zk_types::{Acl, SessionId, Txn, TxnHeader, Zxid};
use znode_tree::{AccessList, Change, ChangeKind};

/// The changes after some zxid, in order.
///
/// They are kept in two halves, and the older half is dropped as a whole, so that recording a
/// change allocates and frees nothing.
#[derive(Clone)]
pub(crate) struct WatchHistory {
    /// Every change after this zxid is kept.
    complete_after: Zxid,
    older: Half,
    newer: Half,
    sessions: BTreeMap<SessionId, ReplayBounds>,
    /// The number of sessions after the last pruning.
    sessions_kept: usize,
}

/// The zxids through which a session needs no replay.
#[derive(Clone, Copy, Default)]
pub(crate) struct ReplayBounds {
    /// When the session began; `None` if that was before this history.
    pub(crate) began: Option<Zxid>,
    /// How far its client has received events, judging by its pings.
    pub(crate) received: Option<Zxid>,
}

#[derive(Clone, Default)]
struct Half {
    entries: Vec<Entry>,
    paths: String,
    /// One for each run of entries with the same ACL.
    acls: Vec<AccessList>,
    /// For each block of entries, the offsets of those that are indexed, sorted by path.
    index: Vec<Vec<u16>>,
    bytes: usize,
}

#[derive(Clone)]
struct Entry {
    zxid: Zxid,
    kind: ChangeKind,
    /// The znode's ACL at the time, as an index into [`Half::acls`]. It decides which clients get
    /// the event.
    acl: u32,
    /// Where the path ends in [`Half::paths`].
    path_end: usize,
}

/// The memory charged for an [`Entry`] or an ACL entry. It is a constant, so that runs are equal on
/// all machines.
const ENTRY_BYTES: usize = 32;

impl WatchHistory {
    /// An empty history of a tree whose last transaction is `applied`.
    pub(crate) fn new(applied: Zxid) -> Self {
        WatchHistory {
            complete_after: applied,
            older: Half::default(),
            newer: Half::default(),
            sessions: BTreeMap::new(),
            sessions_kept: 0,
        }
    }

    /// Adds a change, and drops old ones to stay within about `bytes_max`.
    pub(crate) fn record(&mut self, zxid: Zxid, change: &Change<'_>, bytes_max: usize) {
        if bytes_max == 0 {
            self.complete_after = zxid;
            return;
        }
        if self.newer.bytes >= bytes_max / 2 {
            mem::swap(&mut self.older, &mut self.newer);
            if let Some(dropped) = self.newer.entries.last() {
                self.complete_after = dropped.zxid;
                zk_types::mutant!("watch-gap-goes-unnoticed", {
                    self.complete_after = Zxid::ZERO;
                });
            }
            self.newer.clear();
        }
        self.newer.push(zxid, change);
    }

    pub(crate) fn on_applied(&mut self, header: &TxnHeader, txn: &Txn) {
        if let Txn::CreateSession { .. } = txn {
            self.begin_session(header.session, header.zxid);
        } else if let Txn::CloseSession { .. } = txn {
            self.sessions.remove(&header.session);
        }
    }

    /// The first call counts, so a local session keeps its start when it becomes global.
    pub(crate) fn begin_session(&mut self, session: SessionId, zxid: Zxid) {
        self.sessions
            .entry(session)
            .or_default()
            .began
            .get_or_insert(zxid);
    }

    /// Returns whether the session has received more than was known.
    pub(crate) fn on_received(&mut self, session: SessionId, zxid: Zxid) -> bool {
        let received = &mut self.sessions.entry(session).or_default().received;
        let is_newer = Some(zxid) > *received;
        if is_newer {
            *received = Some(zxid);
        }
        is_newer
    }

    pub(crate) fn bounds(&self, session: SessionId) -> ReplayBounds {
        self.sessions.get(&session).copied().unwrap_or_default()
    }

    /// Drops sessions that ended without a transaction. Waiting until the table has doubled keeps
    /// the cost per session constant.
    pub(crate) fn prune(&mut self, is_open: impl Fn(SessionId) -> bool) {
        if self.sessions.len() > 2 * self.sessions_kept {
            self.sessions.retain(|session, _| is_open(*session));
            self.sessions_kept = self.sessions.len();
        }
    }

    /// Whether changes after `zxid` have been dropped, or were made before this history began.
    pub(crate) fn has_gap_after(&self, zxid: Zxid) -> bool {
        zxid < self.complete_after
    }

    /// How many changes after `zxid` are kept.
    pub(crate) fn count_after(&self, zxid: Zxid) -> usize {
        self.older.after(zxid).len() + self.newer.after(zxid).len()
    }

    /// Indexes the changes after `zxid` until the budget is spent, and returns whether all are
    /// indexed. Doing this on demand keeps it off the path of writes.
    pub(crate) fn index_after(&mut self, zxid: Zxid, meter: &mut Meter) -> bool {
        self.older.index_after(zxid, meter) && self.newer.index_after(zxid, meter)
    }

    /// The changes after `zxid` that trigger these watches, in order. Adds the work to `units`.
    pub(crate) fn find<'h>(
        &'h self,
        zxid: Zxid,
        watched: &Watched<'_>,
        units: &mut usize,
    ) -> impl Iterator<Item = (Zxid, Change<'h>)> + use<'h> {
        let found = [&self.older, &self.newer].map(|half| {
            let numbers = half.find(zxid, watched, units).into_iter();
            numbers.map(move |number| half.change(number))
        });
        found.into_iter().flatten()
    }
}

impl Half {
    fn push(&mut self, zxid: Zxid, change: &Change<'_>) {
        // The history can keep an ACL alive that no znode has any more.
        if self.acls.last().map(|acl| acl.as_ptr()) != Some(change.acl.as_ptr()) {
            self.acls.push(change.acl.clone());
            let bytes = |acl: &Acl| ENTRY_BYTES + acl.scheme.len() + acl.id.len();
            self.bytes += change.acl.iter().map(bytes).sum::<usize>();
        }
        self.bytes += ENTRY_BYTES + change.path.len();
        self.paths.push_str(change.path);
        self.entries.push(Entry {
            zxid,
            kind: change.kind,
            acl: u32::try_from(self.acls.len() - 1).expect("a half has fewer than 2^32 entries"),
            path_end: self.paths.len(),
        });
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.paths.clear();
        self.acls.clear();
        self.index.clear();
        self.bytes = 0;
    }

    /// The numbers of the entries after `zxid`.
    fn after(&self, zxid: Zxid) -> Range<usize> {
        self.entries.partition_point(|entry| entry.zxid <= zxid)..self.entries.len()
    }

    fn path(&self, number: usize) -> &str {
        let start = number
            .checked_sub(1)
            .map_or(0, |previous| self.entries[previous].path_end);
        &self.paths[start..self.entries[number].path_end]
    }

    fn change(&self, number: usize) -> (Zxid, Change<'_>) {
        let entry = &self.entries[number];
        let change = Change {
            kind: entry.kind,
            path: self.path(number),
            acl: &self.acls[usize::try_from(entry.acl).expect("a u32 fits")],
        };
        (entry.zxid, change)
    }
}
