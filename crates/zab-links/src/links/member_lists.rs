//! Compares the member lists of two servers, as long as one of them has only its configuration.
//!
//! A version does not show that a list is in the log: it can come from the name of a dynamic
//! config file that an earlier ensemble has left behind. See ADR 0015.

use super::{Effect, Links, Purpose};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use quorum_proto::{Handshake, MembersSum, QuorumSum};
use zk_types::{Member, Membership, ServerId, mutant};

/// Where this server's members come from, and which peers have others.
#[derive(Clone, Default)]
pub(super) struct MemberLists {
    /// Whether the protocol has reported that its log does not decide the members.
    is_unlogged: bool,
    differing: BTreeMap<ServerId, Difference>,
}

/// The checksums of a peer's list, where they differ from this server's.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Difference {
    lines: Option<MembersSum>,
    quorum: Option<QuorumSum>,
}

impl Links {
    pub(super) fn note_logged_members(&mut self, are_logged: bool) {
        mutant!("file-version-passes-for-logged", are_logged = true);
        self.are_first_members_stale |= self.member_lists.is_unlogged == are_logged;
        self.member_lists.is_unlogged = !are_logged;
    }

    /// Whether the members in force come from this server's configuration, and not from its log.
    pub(super) fn has_configured_members(&self) -> bool {
        self.member_lists.is_unlogged || self.members.version() == 0
    }

    /// The value of [`Handshake::quorum_sum`].
    pub(super) fn quorum_sum(&self) -> QuorumSum {
        QuorumSum::new(&self.members, !self.has_configured_members())
    }

    /// The quorums that a peer states, if they are not this server's.
    pub(super) fn other_quorum(&self, handshake: &Handshake) -> Option<QuorumSum> {
        let own = self.quorum_sum().checksum;
        Some(handshake.quorum_sum).filter(|theirs| theirs.checksum != own)
    }

    /// Whether a peer counts the same quorums as this server, including any that are proposed here.
    /// A leader with other voters proves no loss:
    ///
    /// 1. An ensemble grows from A to A, B and C, and commits a write.
    /// 2. A is reverted to a copy from before that, and leads a later epoch alone.
    /// 3. B and C are a quorum and have lost nothing, but would give up their logs for A's.
    pub(super) fn has_same_voters(&self, handshake: &Handshake) -> bool {
        mutant!("other-voters-overrule", return true);
        let theirs = handshake.quorum_sum.checksum;
        let is_same = |own| QuorumSum::new(own, false).checksum == theirs;
        is_same(&self.members) && is_same(&self.newest)
    }

    /// Reports a member that was started with other `server.N` lines, once for the same lines.
    pub(super) fn compare_members(&mut self, handshake: &Handshake) {
        let sender = handshake.hello.sender;
        // Only config files can disagree: logged members converge.
        if !self.has_configured_members() || self.is_changing {
            return;
        }
        let own = members_sum(&self.members, [self.me, sender]);
        let difference = Difference {
            lines: Some(handshake.members_sum).filter(|theirs| *theirs != own),
            quorum: self.other_quorum(handshake),
        };
        let differing = &mut self.member_lists.differing;
        if difference.lines.is_none() && difference.quorum.is_none() {
            differing.remove(&sender);
        } else if differing.insert(sender, difference) != Some(difference) {
            self.effects
                .push_back(Effect::MembersDiffer { server: sender });
        }
    }

    /// Whether a leader should log its configured members, because reconfiguration is enabled and
    /// a learner counts other quorums. Otherwise:
    ///
    /// 1. The files of servers 1 and 2 list three voters, and the other files five.
    /// 2. All five follow one leader, so the ensemble looks healthy.
    /// 3. A partition separates 1 and 2 from the rest, and both sides acknowledge writes.
    ///
    /// A different address is no reason: the files may each be right for their own host.
    pub fn should_log_members(&self) -> bool {
        mutant!("other-quorum-is-only-reported", return false);
        let is_learner = |server| {
            self.links_from(server)
                .any(|id| matches!(self.links[&id].purpose, Purpose::QuorumIn { .. }))
        };
        let mut differing = self.member_lists.differing.iter();
        self.admits_non_members
            && self.has_configured_members()
            && differing.any(|(server, theirs)| theirs.quorum.is_some() && is_learner(*server))
    }
}

/// The checksum of the members' lines, with their groups and weights.
pub(super) fn members_sum(members: &Membership, two: [ServerId; 2]) -> MembersSum {
    let line = |(id, member): (ServerId, &Member)| match member.group {
        Some(group) => (id, format!("{group} {} {member}", member.weight)),
        None => (id, member.to_string()),
    };
    let lines: Vec<(ServerId, String)> = members.voters().map(line).collect();
    MembersSum::new(lines.iter().map(|(id, line)| (*id, line.as_str())), two)
}
