//! The connections between servers: handshakes, framing, and the mesh of election links.
//!
//! A server sends on the election links that it dialled, and receives on the links from its peers.
//! So peers need not agree on a direction, and the sender replaces a link that died silently: it
//! dials again after a long silence.

mod address_checks;
mod admission;
mod authentication;
mod data_size;
mod effect;
mod first_members;
mod handshake;
mod hints;
mod history;
mod invariants;
mod joining;
mod link;
mod member_lists;
mod mesh;
mod need;
mod outlines;
mod processes;
mod receiving;
mod routes;
mod saved_routes;
mod voter_checks;
mod waiting;
mod wording;

pub use authentication::PeerKerberosToken;
pub use effect::{Effect, PeerPort, Rejection, accepted_link};
pub use handshake::AddressBook;
pub use need::{Need, Waiting};
pub use quorum_proto::DataSize;
pub use routes::Routes;

use address_checks::AddressChecks;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use auth::PeerAuthRules;
use authentication::Authentication;
use core::time::Duration;
use data_size::DataSizes;
use hints::{Exchange, Hint};
use joining::Joining;
use link::{Link, LinkSet, LinkState, Purpose};
use member_lists::MemberLists;
use mesh::MeshPeer;
use processes::Processes;
use quorum_proto::{Decoder, PeerFrame, PortKind};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use voter_checks::VoterCheck;
use waiting::Wait;
use wording::Wording;
use zab_core::io::{Input as ZabInput, Message};
use zab_core::{DiskMark, LinkId, Outline, Settings};
use zk_types::{Bytes, Instant, Membership, PeerRole, Record, ServerId, VectoredBytes};

/// The largest frame between servers, sized for closing a session with very many ephemeral nodes.
/// The decoder allocates at most 4 MiB in advance.
const PEER_FRAME_BYTES_MAX: usize = 1 << 30;

/// The largest frame from a learner before `UPTODATE`, since any host that can connect may claim to
/// be a learner. It fits the longest list of epoch segments.
const LEARNER_FRAME_BYTES_MAX: usize = 1 << 20;

/// Size and time limits for a dialling peer's handshake. Notifications are smaller.
const HANDSHAKE_BYTES_MAX: usize = 1_024;
const HANDSHAKE_TIMEOUT_MIN: Duration = Duration::from_secs(5);

/// The most links that may wait for their handshake.
const UNADMITTED_MAX: usize = 64;

/// All links of one server. After each call, drain [`Links::poll_effect`].
#[derive(Clone)]
pub struct Links {
    me: ServerId,
    storage: u64,
    mark: DiskMark,
    /// This server's history, if the caller reports it.
    outline: Option<Outline>,
    leader_outline: Option<Outline>,
    /// The members whose last handshake showed a fork, with their outlines.
    forks: BTreeMap<ServerId, Outline>,
    members: Membership,
    /// The proposed members, or else those in force.
    newest: Membership,
    hint: Option<Hint>,
    announced_at: Instant,
    addresses: AddressBook,
    has_address_change: bool,
    are_first_members_stale: bool,
    processes: Processes,
    /// Whether other members are proposed.
    is_changing: bool,
    /// Whether servers outside the members may learn: new servers join before they become members.
    admits_non_members: bool,
    joining: Joining,
    member_lists: MemberLists,
    /// An older election link may have died silently, and is replaced before use.
    link_age_max: Duration,
    /// Long enough for any link whose round trip fits into `sync_limit`.
    handshake_timeout: Duration,
    buffer_bytes: usize,
    dialled_count: u64,
    links: BTreeMap<LinkId, Link>,
    mesh: BTreeMap<ServerId, MeshPeer>,
    /// Maps the protocol's ids of quorum links to the shell's.
    by_protocol: BTreeMap<LinkId, LinkId>,
    /// Protocol ids of the links that probe for a leader while the protocol is paused.
    probes: Vec<LinkId>,
    unflushed: LinkSet,
    /// Accepted links whose sender is not admitted yet, by their deadline.
    unadmitted: BTreeSet<(Instant, LinkId)>,
    auth: Authentication,
    wait: Wait,
    wording: Wording,
    data_sizes: DataSizes,
    address_checks: AddressChecks,
    voter_checks: BTreeMap<ServerId, VoterCheck>,
    effects: VecDeque<Effect>,
}

impl Links {
    /// No links yet. `storage_id` identifies this server's data, and `nonces` is used for
    /// authentication.
    pub fn new(
        settings: &Settings,
        storage_id: u64,
        members: &Membership,
        (auth, mut nonces): (PeerAuthRules, ChaCha8Rng),
        now: Instant,
    ) -> Self {
        let mut links = Links {
            me: settings.me,
            storage: storage_id,
            mark: settings.mark,
            outline: None,
            leader_outline: None,
            forks: BTreeMap::new(),
            members: Membership::default(),
            newest: Membership::default(),
            hint: None,
            announced_at: now,
            addresses: AddressBook::default(),
            has_address_change: false,
            are_first_members_stale: false,
            processes: Processes::new(nonces.next_u64(), settings.tick),
            is_changing: false,
            admits_non_members: settings.reconfigurable,
            joining: Joining::new(settings),
            member_lists: MemberLists::default(),
            link_age_max: settings.tick * 2,
            handshake_timeout: HANDSHAKE_TIMEOUT_MIN.max(settings.tick * settings.sync_limit / 2),
            buffer_bytes: settings.sizes.link_buffer_bytes,
            dialled_count: 0,
            links: BTreeMap::new(),
            mesh: BTreeMap::new(),
            by_protocol: BTreeMap::new(),
            probes: Vec::new(),
            unflushed: LinkSet::default(),
            unadmitted: BTreeSet::new(),
            auth: Authentication::new(auth, nonces),
            wait: Wait::new(settings, now),
            wording: Wording::Server,
            data_sizes: DataSizes::new(settings),
            address_checks: AddressChecks::default(),
            voter_checks: BTreeMap::new(),
            effects: VecDeque::new(),
        };
        links.set_members(members, None);
        links
    }

    /// Updates the members. Notifications go to both the current and the pending voters.
    pub fn set_members(&mut self, members: &Membership, pending: Option<&Membership>) {
        self.is_changing = pending.is_some();
        self.joining.is_review_due = true;
        // Nobody calls a non-member back, so its address is given the benefit of the doubt.
        if members.get(self.me).is_none() {
            self.confirm_reachability();
        }
        self.are_first_members_stale = true;
        let proposed = pending.into_iter().flat_map(Membership::voters);
        let voters = members.voters().chain(proposed).map(|(id, _)| id);
        let voters: BTreeSet<ServerId> = voters.filter(|id| *id != self.me).collect();
        let is_unused = |link: &Link| match link.purpose {
            Purpose::ElectionOut { to } => !voters.contains(&to),
            Purpose::Announcement { .. } => true,
            Purpose::Callback { .. }
            | Purpose::Inquiry { .. }
            | Purpose::AddressCheck { .. }
            | Purpose::ElectionIn { .. }
            | Purpose::QuorumOut { .. }
            | Purpose::QuorumIn { .. } => false,
        };
        let unused = self.links.iter().filter(|(_, link)| is_unused(link));
        let unused: Vec<LinkId> = unused.map(|(id, _)| *id).collect();
        for link in unused {
            self.close(link);
        }
        self.mesh.retain(|id, _| voters.contains(id));
        for voter in voters {
            self.mesh.entry(voter).or_insert_with(MeshPeer::new);
        }
        self.auth.set_members(members, pending);
        self.members = members.clone();
        self.newest = pending.unwrap_or(members).clone();
        self.drop_overtaken_hint();
    }

    /// Sets the addresses that handshakes state and check.
    pub fn set_addresses(&mut self, addresses: AddressBook) {
        self.addresses = addresses;
        self.has_address_change = true;
    }

    /// Whether this server's addresses, or those that a peer states, may have changed since the
    /// last call.
    pub fn take_address_change(&mut self) -> bool {
        core::mem::take(&mut self.has_address_change)
    }

    /// Whether this server has no vote.
    fn observes(&self) -> bool {
        let own = self.members.get(self.me);
        own.is_none_or(|own| own.role == PeerRole::Observer)
    }

    /// Returns the next action for the caller.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        let effect = self.poll_vectored()?;
        if let Effect::SendVectored { link, bytes } = effect {
            let bytes = bytes.into_vec();
            return Some(Effect::Send { link, bytes });
        }
        Some(effect)
    }

    /// False if [`Links::poll_effect`] would return nothing.
    #[inline]
    #[doc(hidden)]
    pub fn may_have_effect(&self) -> bool {
        self.are_first_members_stale || !self.effects.is_empty()
    }

    /// As [`Links::poll_effect`], without copying large records.
    #[inline]
    pub fn poll_vectored(&mut self) -> Option<Effect> {
        if let Some(input) = self.poll_first_members() {
            return Some(Effect::Zab(input));
        }
        self.effects.pop_front()
    }

    /// When [`Links::on_timeout`] is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        let redial = self.mesh.values().filter_map(|peer| peer.redial_at);
        let handshake = self.unadmitted.first().map(|(until, _)| *until);
        Instant::earliest(&[
            redial.min(),
            handshake,
            self.data_sizes.ask_at,
            self.hint.as_ref().map(|hint| hint.until),
            self.processes.next_deadline(),
            self.auth.next_deadline(),
            self.joining.next_deadline(),
        ])
    }

    /// Dials links after their pause, and ends overdue handshakes, callbacks and hints.
    pub fn on_timeout(&mut self, now: Instant) {
        while let Some(&(until, id)) = self.unadmitted.first()
            && until <= now
        {
            self.close(id);
        }
        while let Some((id, why)) = self.auth.timed_out(now) {
            self.reject(id, why.into());
        }
        self.end_unanswered_callbacks(now);
        self.dismiss_learners(now);
        self.drop_expired_hint(now);
        self.redial_due(now);
        self.inquire_if_due(now);
    }

    /// Opens a quorum link that the protocol names `protocol`.
    pub fn dial_quorum(&mut self, protocol: LinkId, to: ServerId) {
        let link = self.dial(Purpose::QuorumOut { to, protocol }, to, PeerPort::Quorum);
        self.by_protocol.insert(protocol, link);
    }

    /// Sends over a quorum link; the message is dropped if the link is gone.
    pub fn send(&mut self, protocol: LinkId, message: Message) {
        let Some(&id) = self.by_protocol.get(&protocol) else {
            return;
        };
        let link = self.links.get_mut(&id).expect("a named link exists");
        if let Message::UpToDate { .. } = message {
            // From now on the learner forwards client requests, which can be large.
            let limit = PEER_FRAME_BYTES_MAX;
            zk_types::mutant!(
                "learner-frame-limit-never-raised",
                limit = LEARNER_FRAME_BYTES_MAX
            );
            link.decoder.set_frame_bytes_max(limit);
        }
        if link.out.len() >= self.buffer_bytes && link.state != LinkState::Dialling {
            let bytes = core::mem::take(&mut link.out);
            self.effects.push_back(Effect::send(id, bytes));
        }
        // The receiver can keep a large record in its frame only if that has no other records.
        let can_batch = |record: &Record| record.body_length() < Bytes::LARGE;
        if let Message::Proposals { records } = &message
            && !records.iter().all(can_batch)
        {
            for run in records.chunk_by(|one, next| can_batch(one) && can_batch(next)) {
                let message = match run {
                    [record] => Message::Proposal {
                        record: record.clone(),
                    },
                    _ => Message::Proposals {
                        records: run.iter().cloned().collect(),
                    },
                };
                PeerFrame::Message(message).encode_vectored(&mut link.out);
            }
        } else {
            PeerFrame::Message(message).encode_vectored(&mut link.out);
        }
        self.unflushed.insert(id);
    }

    /// Closes a quorum link that the protocol has ended.
    pub fn close_quorum(&mut self, protocol: LinkId) {
        if let Some(&link) = self.by_protocol.get(&protocol) {
            self.close(link);
        }
    }

    /// A peer dialled this server.
    ///
    /// # Panics
    /// If the link is not numbered with [`accepted_link`].
    pub fn on_accepted(&mut self, now: Instant, id: LinkId, port: PeerPort) {
        // The link would replace a dialled one with the same number.
        assert!(
            id.0 % 2 == 1,
            "the shell gave an accepted link a number that is reserved for dialled links; \
             number accepted links with accepted_link"
        );
        if self.unadmitted.len() >= UNADMITTED_MAX {
            let (_, oldest) = *self.unadmitted.first().expect("the set is full");
            self.close(oldest);
        }
        self.unadmitted.insert((now + self.handshake_timeout, id));
        self.auth.on_accepted(id);
        let purpose = match port {
            PeerPort::Election => Purpose::ElectionIn { from: None },
            PeerPort::Quorum => Purpose::QuorumIn {
                from: None,
                protocol: protocol_id(id),
            },
        };
        let state = LinkState::Up { since: now };
        self.links.insert(
            id,
            Link {
                purpose,
                state,
                exchange: Exchange::Closed,
                history_id: None,
                has_message: false,
                is_configured: false,
                is_authenticated: false,
                decoder: decoder(port, HANDSHAKE_BYTES_MAX),
                out: VectoredBytes::default(),
            },
        );
    }

    /// A link this server dialled is up.
    pub fn on_connected(&mut self, now: Instant, id: LinkId) {
        let Some(to) = self.links.get(&id).and_then(Link::recipient) else {
            return;
        };
        let hinted = self.hint().and_then(|hint| hint.get(to)?.addresses.first());
        let hinted = hinted.map(|address| address.host.clone());
        match self.auth.on_connected(now, id, to, hinted.as_ref()) {
            Some(bytes) => self.send_at_once(id, bytes),
            None => self.send_handshake(now, id),
        }
    }

    /// A link is gone, or could not be dialled.
    pub fn on_closed(&mut self, now: Instant, id: LinkId) {
        let was_authenticating = self.auth.is_open(id);
        let Some(link) = self.forget(id) else {
            return;
        };
        if let Purpose::QuorumOut { to, .. } = link.purpose
            && link.state == LinkState::Dialling
        {
            self.note_reached(to, false);
        }
        match link.purpose {
            Purpose::ElectionOut { to } => {
                let is_refused = match link.state {
                    LinkState::Dialling => was_authenticating,
                    LinkState::Up { since } => now.since(since) < mesh::REFUSAL_MAX,
                };
                self.note_refusal(to, is_refused.then_some(mesh::Refusal::NoHandshake));
                self.on_mesh_link_closed(now, to);
            }
            Purpose::QuorumOut { protocol, .. }
            | Purpose::QuorumIn {
                from: Some(_),
                protocol,
            } => {
                self.effects
                    .push_back(Effect::Zab(ZabInput::Disconnected { link: protocol }));
            }
            Purpose::ElectionIn { .. }
            | Purpose::QuorumIn { from: None, .. }
            | Purpose::Announcement { .. }
            | Purpose::Inquiry { .. }
            | Purpose::AddressCheck { .. } => {}
            Purpose::Callback { to } => self.on_callback_failed(now, to),
        }
    }

    /// Sends authentication bytes, ahead of all frames.
    fn send_at_once(&mut self, link: LinkId, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            self.effects.push_back(Effect::Send { link, bytes });
        }
    }

    /// Hands all buffered output to the shell.
    pub fn flush(&mut self) {
        while let Some(id) = self.unflushed.pop_first() {
            let link = self.links.get_mut(&id).expect("an unflushed link exists");
            if link.state == LinkState::Dialling {
                continue;
            }
            let bytes = core::mem::take(&mut link.out);
            self.effects.push_back(Effect::send(id, bytes));
        }
    }

    fn reject(&mut self, id: LinkId, why: Rejection) {
        self.effects.push_back(Effect::Rejected { link: id, why });
        let link = self.forget(id).expect("a rejected link exists");
        self.effects.push_back(Effect::Close { link: id });
        match link.purpose {
            Purpose::ElectionOut { to } => {
                self.mesh.get_mut(&to).expect("a member").link = None;
                self.note_refusal(to, Some(mesh::Refusal::NoHandshake));
            }
            Purpose::QuorumOut { protocol, .. }
            | Purpose::QuorumIn {
                from: Some(_),
                protocol,
            } => {
                self.effects
                    .push_back(Effect::Zab(ZabInput::Disconnected { link: protocol }));
            }
            Purpose::ElectionIn { .. }
            | Purpose::QuorumIn { from: None, .. }
            | Purpose::Announcement { .. }
            | Purpose::Callback { .. }
            | Purpose::Inquiry { .. }
            | Purpose::AddressCheck { .. } => {}
        }
    }

    fn dial(&mut self, purpose: Purpose, to: ServerId, port: PeerPort) -> LinkId {
        self.dialled_count += 1;
        let id = LinkId(self.dialled_count << 1);
        let link = Link {
            purpose,
            state: LinkState::Dialling,
            exchange: Exchange::Open,
            history_id: None,
            has_message: false,
            is_configured: false,
            is_authenticated: false,
            decoder: decoder(port, PEER_FRAME_BYTES_MAX),
            out: VectoredBytes::default(),
        };
        self.links.insert(id, link);
        self.effects.push_back(Effect::Dial { link: id, to, port });
        id
    }

    /// Closes all links for good. Returns how many were ever dialled, for [`Links::number_after`].
    #[doc(hidden)]
    pub fn close_all(&mut self) -> u64 {
        let links = core::mem::take(&mut self.links).into_keys();
        self.effects
            .extend(links.map(|link| Effect::Close { link }));
        self.dialled_count
    }

    /// Makes rejections name the settings of a `Node`, instead of the server's.
    #[doc(hidden)]
    pub fn use_node_wording(&mut self) {
        self.wording = Wording::Node;
    }

    /// Avoids the numbers of a predecessor's links, whose events may still be on their way.
    #[doc(hidden)]
    pub fn number_after(&mut self, dialled_count: u64) {
        self.dialled_count += dialled_count;
    }

    /// Closes a link as if the peer had.
    fn disconnect(&mut self, now: Instant, id: LinkId) {
        self.effects.push_back(Effect::Close { link: id });
        self.on_closed(now, id);
    }

    /// Closes a link without notifying the protocol, which asked for it or does not know the link.
    fn close(&mut self, id: LinkId) {
        if let Some(link) = self.forget(id) {
            if link.state != LinkState::Dialling && !link.out.is_empty() {
                self.effects.push_back(Effect::send(id, link.out));
            }
            self.effects.push_back(Effect::Close { link: id });
            if let Purpose::ElectionOut { to } = link.purpose {
                self.mesh.get_mut(&to).expect("a member").link = None;
            }
        }
    }

    fn forget(&mut self, id: LinkId) -> Option<Link> {
        let link = self.links.remove(&id)?;
        self.note_check_ended(id);
        self.auth.forget(id);
        self.processes.held.remove(&id);
        self.joining.leaving.remove(&id);
        self.unflushed.remove(id);
        self.unadmitted.retain(|(_, link)| *link != id);
        match link.purpose {
            Purpose::QuorumOut { protocol, .. } | Purpose::QuorumIn { protocol, .. } => {
                self.by_protocol.remove(&protocol);
            }
            Purpose::ElectionOut { .. }
            | Purpose::ElectionIn { .. }
            | Purpose::Announcement { .. }
            | Purpose::Callback { .. }
            | Purpose::Inquiry { .. }
            | Purpose::AddressCheck { .. } => {}
        }
        Some(link)
    }
}

/// The protocol's id for an accepted link. The top bit keeps it apart from the ids of dialled
/// links.
fn protocol_id(accepted: LinkId) -> LinkId {
    LinkId(1 << 63 | accepted.0)
}

fn decoder(port: PeerPort, frame_bytes_max: usize) -> Decoder {
    let kind = match port {
        PeerPort::Election => PortKind::Election,
        PeerPort::Quorum => PortKind::Quorum,
    };
    Decoder::new(kind, frame_bytes_max)
}
