//! Sends the handshake on dialled links, and validates it on accepted ones.

use super::{Effect, LinkState, Links, Purpose, Rejection};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use quorum_proto::{Handshake, Hello, MembersSum, PeerFrame, PortKind};
use zab_core::LinkId;
use zab_core::io::Input as ZabInput;
use zk_types::{Instant, Member, Membership, ServerId, mutant};

/// The servers' addresses, including the operator's edits. Addresses are in the canonical form of a `server.N` line.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct AddressBook {
    /// The address that this server has for each server.
    pub current: BTreeMap<ServerId, String>,
    /// For each peer that may still know this server at an address that it has left, that address.
    pub former: BTreeMap<ServerId, String>,
    /// Further such addresses, if this server has moved more than once.
    pub other_former: BTreeMap<ServerId, Vec<String>>,
    /// The newest member list in the log.
    pub newest: Option<Membership>,
}

/// The terms on which a dialling peer may keep its link.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    /// It may use this port.
    Known,
    /// It claims newer members, and has until the deadline of its handshake to send them.
    Provisional,
}

impl Links {
    /// Sends the handshake on a link that this server dialled.
    pub(super) fn send_handshake(&mut self, now: Instant, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let (port, recipient) = match link.purpose {
            Purpose::ElectionOut { to } | Purpose::Announcement { to } => (PortKind::Election, to),
            Purpose::QuorumOut { to, .. } => (PortKind::Quorum, to),
            // Only the dialling side sends a handshake.
            Purpose::ElectionIn { .. } | Purpose::QuorumIn { .. } => return,
        };
        link.state = LinkState::Up { since: now };
        let mut handshake = Handshake::new(Hello {
            sender: self.me,
            storage: self.storage,
            recipient,
            port,
        });
        handshake.members_sum = Some(members_sum(&self.members, [self.me, recipient]));
        handshake.mark = self.mark;
        handshake.members_version = Some(self.newest.version());
        handshake.reads_heartbeats = true;
        handshake.former_address = self.addresses.former.get(&recipient).cloned();
        let others = self.addresses.other_former.get(&recipient);
        handshake.other_former_addresses = others.cloned().unwrap_or_default();
        PeerFrame::Handshake(handshake).encode(&mut link.out);
        self.unflushed.insert(id);
        match link.purpose {
            Purpose::ElectionOut { to } => self.on_mesh_link_up(to, id),
            Purpose::QuorumOut { to, protocol } => {
                self.note_reached(to, true);
                self.effects.push_back(Effect::Zab(ZabInput::Connected {
                    link: protocol,
                    peer: to,
                }));
            }
            Purpose::ElectionIn { .. }
            | Purpose::QuorumIn { .. }
            | Purpose::Announcement { .. } => {}
        }
    }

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

    /// Checks the handshake of a server that dialled. The error says why it is rejected.
    pub(super) fn admit(&self, handshake: &Handshake) -> Result<Admission, Rejection> {
        let hello = &handshake.hello;
        if hello.recipient != self.me {
            return Err(Rejection::Other(format!(
                "server {} expects server {} at this address, and this is server {}",
                hello.sender, hello.recipient, self.me
            )));
        }
        self.check_move(handshake).map_err(Rejection::Other)?;
        let is_known = match hello.port {
            PortKind::Election => {
                self.mesh.contains_key(&hello.sender) || self.may_have_a_vote(hello.sender)
            }
            PortKind::Quorum => self.admits_non_members || self.members.get(hello.sender).is_some(),
        };
        let sender = hello.sender;
        if sender != self.me && is_known {
            return Ok(Admission::Known);
        }
        if sender != self.me && self.may_introduce_itself(handshake) {
            return Ok(Admission::Provisional);
        }
        let (server, is_logged) = (sender, self.members.version() > 0);
        Err(if sender != self.me && self.members.get(sender).is_some() {
            Rejection::NotAVoter { server, is_logged }
        } else {
            Rejection::NotAMember { server, is_logged }
        })
    }

    /// Rejects a server that has left the address at which this one knows it: the original may still run there.
    fn check_move(&self, handshake: &Handshake) -> Result<(), String> {
        let sender = handshake.hello.sender;
        let known = self.addresses.current.get(&sender);
        let left = known.filter(|known| {
            handshake.former_address.as_ref() == Some(known)
                || handshake.other_former_addresses.contains(known)
        });
        match mutant!("copy-of-a-member-admitted", left, None::<&String>) {
            None => Ok(()),
            Some(known) => Err(format!(
                "server {sender} has moved from {known}, and this server still has that address for it; if you moved it, \
                 correct server.{sender} in this server's config file and restart; if it is a copy, stop it or correct all \
                 of its server.N lines"
            )),
        }
    }

    /// Whether `sender` may have been promoted without this observer's knowledge. It may lead by now, so an observer that was
    /// offline or wiped must accept its notifications.
    fn may_have_a_vote(&self, sender: ServerId) -> bool {
        self.observes() && self.members.get(sender).is_some()
    }
}

/// The checksum of the members' lines, with their groups and weights.
fn members_sum(members: &Membership, two: [ServerId; 2]) -> MembersSum {
    let line = |(id, member): (ServerId, &Member)| match member.group {
        Some(group) => (id, format!("{group} {} {member}", member.weight)),
        None => (id, member.to_string()),
    };
    let lines: Vec<(ServerId, String)> = members.voters().map(line).collect();
    MembersSum::new(lines.iter().map(|(id, line)| (*id, line.as_str())), two)
}
