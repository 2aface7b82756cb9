//! Tells when the members that a server would start with are out of date.
//!
//! 1. An ensemble grows from one server to three, and nothing stores that outside the log.
//! 2. The first server loses its disk, and starts with a list that has only itself.
//! 3. It leads an empty tree beside the real leader.

use crate::notice::Notice;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use zk_types::{Membership, ServerId};

#[derive(Clone)]
pub(super) struct StoredMembers {
    /// The list of the next start, if the shell's answers are true.
    stored: Membership,
    /// The newer list that was last reported as missing.
    reported: Option<Membership>,
    /// Whether this server's line is known to be among the members. A non-member has one too.
    pub(super) is_member: bool,
}

impl StoredMembers {
    pub(super) fn new(file: &Membership) -> StoredMembers {
        StoredMembers {
            stored: file.clone(),
            reported: None,
            is_member: false,
        }
    }

    pub(super) fn on_stored(&mut self, members: Membership, is_member: bool) {
        *self = StoredMembers {
            stored: members,
            reported: None,
            is_member,
        };
    }

    /// Whether the stored list has the servers, votes and peer addresses of `members`.
    pub(super) fn has(&self, members: &Membership) -> bool {
        changed_servers(&self.stored, members).is_empty()
    }

    /// Whether it differs from `members` at most in its version.
    pub(super) fn has_lines(&self, members: &Membership, is_member: bool) -> bool {
        self.stored.iter().eq(members.iter()) && (is_member || !self.is_member)
    }

    /// `members` are in force, and were not stored. Returns a warning, once for each change.
    pub(super) fn report(&mut self, members: &Membership) -> Option<Notice> {
        let servers = changed_servers(&self.stored, members);
        let reported = self.reported.replace(members.clone());
        let is_new = reported.is_none_or(|list| !changed_servers(&list, members).is_empty());
        (is_new && !servers.is_empty()).then_some(Notice::MembersNotStored { servers })
    }
}

/// Versions and client addresses do not count: an operator's list need not have them, and they do
/// not decide with whom a server bootstraps.
fn changed_servers(old: &Membership, new: &Membership) -> Vec<ServerId> {
    let line = |list: &Membership, id| {
        let member = list.get(id)?;
        let addresses: BTreeSet<_> = member.addresses.iter().cloned().collect();
        Some((member.role, member.group, member.weight, addresses))
    };
    let ids: BTreeSet<ServerId> = old.iter().chain(new.iter()).map(|(id, _)| id).collect();
    let differs = |id: &ServerId| line(old, *id) != line(new, *id);
    ids.into_iter().filter(differs).collect()
}
