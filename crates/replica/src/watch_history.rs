//! Recent changes of the tree, which persistent watches are sent when their client reconnects.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use zk_types::{Acl, Zxid};
use znode_tree::{AccessList, Change, ChangeKind};

/// The changes after some zxid, in order.
///
/// They are kept in two halves, and the older half is dropped as a whole, so that recording a change allocates and
/// frees nothing.
#[derive(Clone)]
pub(crate) struct WatchHistory {
    /// Every change after this zxid is kept.
    complete_after: Zxid,
    older: Half,
    newer: Half,
}

#[derive(Clone, Default)]
struct Half {
    entries: Vec<Entry>,
    paths: String,
    /// One for each run of entries with the same ACL.
    acls: Vec<AccessList>,
    bytes: usize,
}

#[derive(Clone)]
struct Entry {
    zxid: Zxid,
    kind: ChangeKind,
    /// The znode's ACL at the time, as an index into [`Half::acls`]. It decides which clients get the event.
    acl: u32,
    /// Where the path ends in [`Half::paths`].
    path_end: usize,
}

/// The memory charged for an [`Entry`] or an ACL entry. It is a constant, so that runs are equal on all machines.
const ENTRY_BYTES: usize = 32;

impl WatchHistory {
    /// An empty history of a tree whose last transaction is `applied`.
    pub(crate) fn new(applied: Zxid) -> Self {
        WatchHistory {
            complete_after: applied,
            older: Half::default(),
            newer: Half::default(),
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
                self.complete_after =
                    zk_types::mutant!("watch-gap-goes-unnoticed", dropped.zxid, Zxid::ZERO);
            }
            self.newer.clear();
        }
        self.newer.push(zxid, change);
    }

    /// Whether changes after `zxid` have been dropped, or were made before this history began.
    pub(crate) fn has_gap_after(&self, zxid: Zxid) -> bool {
        zxid < self.complete_after
    }

    /// The changes after `zxid` that are still kept.
    pub(crate) fn after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, Change<'_>)> {
        self.older.after(zxid).chain(self.newer.after(zxid))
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
        self.bytes = 0;
    }

    fn after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, Change<'_>)> {
        let first = self.entries.partition_point(|entry| entry.zxid <= zxid);
        let (seen, missed) = self.entries.split_at(first);
        let mut path_start = seen.last().map_or(0, |entry| entry.path_end);
        missed.iter().map(move |entry| {
            let start = mem::replace(&mut path_start, entry.path_end);
            let change = Change {
                kind: entry.kind,
                path: &self.paths[start..entry.path_end],
                acl: &self.acls[usize::try_from(entry.acl).expect("a u32 fits")],
            };
            (entry.zxid, change)
        })
    }
}
