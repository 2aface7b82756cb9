//! Compares the member lists of two servers.

use super::{Effect, Links};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use quorum_proto::{Handshake, MembersSum};
use zk_types::{Member, Membership, ServerId};

impl Links {
    /// Reports a member that was started with other `server.N` lines, once for the same lines.
    pub(super) fn compare_members(&mut self, handshake: &Handshake) {
        let sender = handshake.hello.sender;
        // Only config files can disagree: logged members converge.
        let is_file = self.members.version() == 0 && !self.is_changing;
        let Some(theirs) = handshake.members_sum.filter(|_| is_file) else {
            return;
        };
        if theirs == members_sum(&self.members, [self.me, sender]) {
            self.differing.remove(&sender);
        } else if self.differing.insert(sender, theirs) != Some(theirs) {
            self.effects
                .push_back(Effect::MembersDiffer { server: sender });
        }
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
