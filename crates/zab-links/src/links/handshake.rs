//! Sends the handshake on dialled links. On accepted ones, carries out what `admission` decides.

use super::admission::{Admission, View, decide, waits_to_be_added};
use super::member_lists::members_sum;
use super::mesh::Refusal;
use super::processes::Claim;
use super::waiting::Heard;
use super::{Effect, LEARNER_FRAME_BYTES_MAX, LinkState, Links, PeerPort, Purpose};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use quorum_proto::{Handshake, Hello, PeerFrame, PortKind, Process};
use zab_core::io::Input as ZabInput;
use zab_core::{LinkId, Outline};
use zk_types::{Instant, Membership, ServerId};

/// The servers' addresses, including the operator's edits. Addresses are in the canonical form of a
/// `server.N` line.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct AddressBook {
    /// The addresses that this server has for each server.
    pub current: BTreeMap<ServerId, String>,
    /// The addresses that this server states.
    pub(super) own: Process,
    /// The newest member list in the log, with the addresses to send to peers. If it is `None`,
    /// they get the logged ones.
    pub newest: Option<Membership>,
}

impl Links {
    /// Sends the handshake on a link that this server dialled.
    pub(super) fn send_handshake(&mut self, now: Instant, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let (port, recipient) = match link.purpose {
            Purpose::ElectionOut { to }
            | Purpose::Announcement { to }
            | Purpose::Callback { to }
            | Purpose::AddressCheck {
                to,
                port: PeerPort::Election,
            } => (PortKind::Election, to),
            Purpose::QuorumOut { to, .. }
            | Purpose::Inquiry { to }
            | Purpose::AddressCheck {
                to,
                port: PeerPort::Quorum,
            } => (PortKind::Quorum, to),
            // Only the dialling side sends a handshake.
            Purpose::ElectionIn { .. } | Purpose::QuorumIn { .. } => return,
        };
        link.state = LinkState::Up { since: now };
        link.history_id = self.outline.as_ref().and_then(Outline::id);
        let mut handshake = self.handshake(recipient, port);
        if port == PortKind::Quorum {
            handshake.history.extend(self.known_fork_bytes(recipient));
        }
        let link = self.links.get_mut(&id).expect("the link is open");
        if let Purpose::Inquiry { .. } | Purpose::QuorumOut { .. } = link.purpose {
            handshake.data_size = self.data_sizes.newest;
        }
        handshake.process.is_callback = matches!(
            link.purpose,
            Purpose::Callback { .. } | Purpose::Inquiry { .. } | Purpose::AddressCheck { .. }
        );
        PeerFrame::Handshake(handshake).encode_vectored(&mut link.out);
        self.unflushed.insert(id);
        match link.purpose {
            Purpose::ElectionOut { to } => self.on_mesh_link_up(to, id),
            Purpose::QuorumOut { to, protocol } => {
                self.note_reached(to, true);
                self.report_reachability();
                self.effects.push_back(Effect::Zab(ZabInput::Connected {
                    link: protocol,
                    peer: to,
                }));
            }
            Purpose::ElectionIn { .. }
            | Purpose::QuorumIn { .. }
            | Purpose::Announcement { .. }
            | Purpose::Callback { .. }
            | Purpose::Inquiry { .. }
            | Purpose::AddressCheck { .. } => {}
        }
    }

    /// The fields that all handshakes to `recipient` share. It is public for the simulator.
    #[doc(hidden)]
    pub fn handshake(&self, recipient: ServerId, port: PortKind) -> Handshake {
        let mut handshake = Handshake::new(Hello {
            sender: self.me,
            storage: self.storage,
            recipient,
            port,
        });
        handshake.members_sum = members_sum(&self.members, [self.me, recipient]);
        handshake.quorum_sum = self.quorum_sum();
        handshake.mark = self.mark;
        handshake.members_version = self.newest.version();
        handshake.history = self.history_bytes();
        handshake.process = self.addresses.own.clone();
        handshake.process.incarnation = self.processes.incarnation;
        handshake
    }

    pub(super) fn on_handshake(&mut self, now: Instant, id: LinkId, handshake: &Handshake) {
        self.learn_from(handshake);
        self.admit(now, id, handshake, self.claim(handshake));
    }

    /// Notes what a handshake shows even if its sender is refused. The decision reads none of it.
    fn learn_from(&mut self, handshake: &Handshake) {
        self.recheck_restarted_voter(handshake);
        if handshake.process.is_callback || handshake.hello.port == PortKind::Quorum {
            self.confirm_reachability();
        }
        if !handshake.process.is_callback {
            self.note_fork(handshake);
        }
    }

    pub(super) fn admit(&mut self, now: Instant, id: LinkId, handshake: &Handshake, claim: Claim) {
        let view = self.view(id, handshake, claim);
        match decide(handshake, &view) {
            Admission::Admit => {
                let server = handshake.hello.sender;
                self.joining.forget_refusal(server, &handshake.process);
                self.compare_members(handshake);
                self.unadmitted.retain(|(_, link)| *link != id);
                self.keep_link(id, handshake);
            }
            Admission::AdmitForNow => self.keep_link(id, handshake),
            Admission::Hold => self.hold(now, id, handshake),
            Admission::Answer => {
                self.reply(id, handshake, false);
                // Closing could lose the reply, so the peer or the deadline ends the link.
                let link = self.links.get_mut(&id).expect("the link is open");
                link.decoder.set_frame_bytes_max(0);
            }
            Admission::Refuse(why) => {
                let is_waiting = waits_to_be_added(&why, &view);
                if is_waiting {
                    self.note_waiting_server(now, id, handshake);
                }
                // Only a leader knows the current members.
                let leads = self.outline.as_ref().is_some_and(Outline::is_leading);
                self.reply(id, handshake, is_waiting && leads);
                self.reject(id, why);
            }
            Admission::DropReplaced => self.close(id),
            Admission::DropAbandoned => {
                self.record_process(handshake.hello.sender, &handshake.process);
                self.close(id);
            }
        }
    }

    fn view(&self, id: LinkId, handshake: &Handshake, claim: Claim) -> View<'_> {
        let sender = handshake.hello.sender;
        View {
            me: self.me,
            observes: self.observes(),
            admits_non_members: self.admits_non_members,
            members_version: self.newest.version(),
            are_members_logged: !self.has_configured_members(),
            conflict: self.check_history(handshake).err(),
            moved_from: self.expected_elsewhere(sender, &handshake.process),
            is_member: self.members.get(sender).is_some(),
            is_voter: self.mesh.contains_key(&sender),
            is_former_peer: self.is_former_peer(handshake),
            is_expected: self.is_expected(sender),
            is_unauthorised: self.is_unauthorised(id, sender),
            claim,
            is_abandoned: self.is_abandoned(id, sender),
            wording: self.wording,
        }
    }

    fn keep_link(&mut self, id: LinkId, handshake: &Handshake) {
        let server = handshake.hello.sender;
        self.record_process(server, &handshake.process);
        let link = self.links.get_mut(&id).expect("the link is open");
        link.history_id = super::history::outline_in(handshake).and_then(|outline| outline.id());
        self.compare_versions(id, handshake);
        if let Purpose::QuorumIn { protocol, .. } = self.links[&id].purpose {
            self.accept_learner(id, protocol, handshake);
        } else {
            self.replace_election_link(server);
            let link = self.links.get_mut(&id).expect("the link is open");
            link.purpose = Purpose::ElectionIn { from: Some(server) };
            self.redial_at_once(server);
        }
    }

    fn is_abandoned(&self, id: LinkId, server: ServerId) -> bool {
        let accepted_at = |id| match (self.links[&id].purpose, self.links[&id].state) {
            (Purpose::QuorumIn { .. }, LinkState::Up { since }) => Some(since),
            _ => None,
        };
        let newest = self.links_from(server).filter_map(accepted_at).max();
        accepted_at(id).is_some_and(|own| Some(own) < newest)
    }

    fn accept_learner(&mut self, id: LinkId, protocol: LinkId, handshake: &Handshake) {
        let server = handshake.hello.sender;
        let link = self.links.get_mut(&id).expect("the link is open");
        link.purpose = Purpose::QuorumIn {
            from: Some(server),
            protocol,
        };
        link.decoder.set_frame_bytes_max(LEARNER_FRAME_BYTES_MAX);
        self.by_protocol.insert(protocol, id);
        let mut stated = zab_core::Handshake::default();
        stated.mark = handshake.mark;
        stated.outline = super::history::outline_in(handshake);
        self.effects.push_back(Effect::Zab(ZabInput::Accepted {
            link: protocol,
            peer: server,
            handshake: stated,
        }));
        if let Some(size) = handshake.data_size {
            self.effects.push_back(Effect::Zab(ZabInput::LearnerSkips {
                link: protocol,
                zxid: size.zxid,
            }));
        }
    }

    /// Tells a dialling server which server it has reached.
    pub(super) fn reply(&mut self, id: LinkId, theirs: &Handshake, refuses_non_member: bool) {
        let mut bytes = Vec::new();
        let mut reply = self.handshake(theirs.hello.sender, theirs.hello.port);
        reply.history = self.history_bytes_for(theirs);
        reply.history.extend(self.conflict_bytes(theirs));
        reply.data_size = theirs.data_size.and(self.data_sizes.own);
        reply.refuses_non_member = refuses_non_member;
        PeerFrame::Handshake(reply).encode(&mut bytes);
        self.send_at_once(id, bytes);
    }

    /// Handles the reply of a server that does not keep a link that this one dialled.
    pub(super) fn on_reply(&mut self, now: Instant, id: LinkId, reply: &Handshake) {
        let mut heard = Heard::NotListed;
        if let Err(why) = self.check_history(reply) {
            heard = Heard::OtherHistory;
            self.effects.push_back(Effect::Rejected { link: id, why });
            self.report_lost_writes(id, reply);
        }
        let (to, port) = match self.links[&id].purpose {
            Purpose::ElectionOut { to }
            | Purpose::Announcement { to }
            | Purpose::Callback { to } => (to, PeerPort::Election),
            Purpose::QuorumOut { to, .. } | Purpose::Inquiry { to } => (to, PeerPort::Quorum),
            Purpose::AddressCheck { to, port } => (to, port),
            Purpose::ElectionIn { .. } | Purpose::QuorumIn { .. } => return,
        };
        let sender = reply.hello.sender;
        if sender == to {
            self.note_heard(now, to, heard);
            if reply.refuses_non_member && heard == Heard::NotListed {
                self.on_refused_as_non_member(now, reply);
            }
            // A leader never dials an observer. So only its reply can show that a fork, which this
            // server stated and was refused for, has since been corrected.
            let is_from_leader = port == PeerPort::Quorum;
            zk_types::mutant!("corrected-fork-is-remembered", is_from_leader = false);
            if is_from_leader {
                self.forget_corrected_fork(reply);
            }
        }
        self.effects.push_back(Effect::Refused { to, port });
        self.disconnect(now, id);
        self.note_refusal(to, (sender != to).then_some(Refusal::OtherId(sender)));
    }
}
