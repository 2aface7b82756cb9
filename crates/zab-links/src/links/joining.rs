//! Keeps the data from servers that nobody has added. A learner gets all data and may forward any
//! request, so one that an ensemble's operator has not chosen would bypass every ACL. See ADR 0028.
//!
//! With [`Links::feed_only_members`], a server that has not authenticated may learn only while it is
//! *named*: by the members in force, by proposed ones, or by an authorised change that waits for it
//! (an *invitation*). Any other is refused, and dials again.

use super::routes::text;
use super::{Effect, Links, Purpose};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use quorum_proto::{Handshake, Process};
use zab_core::{LinkId, Notification, Settings};
use zk_types::{Instant, MemberAddress, Membership, ServerId, Standing, is_wildcard_host, mutant};

/// Any host can connect under any id, so only this many refused processes are remembered.
const REFUSED_MAX: usize = 256;

#[derive(Clone)]
pub(super) struct Joining {
    is_guarded: bool,
    tick: Duration,
    /// Long enough for a refused server to dial again, and to be called back.
    redial_timeout: Duration,
    /// The processes that were refused and not admitted since, the latest last.
    refused: VecDeque<Refused>,
    invited: BTreeMap<ServerId, Invitation>,
    /// Whether a learner may have gained or lost its name since the last review.
    pub(super) is_review_due: bool,
    /// The links of learners that are no longer named, and when they end.
    pub(super) leaving: BTreeMap<LinkId, Instant>,
    /// Until when this server believes the leader that has refused it as a non-member.
    pub(super) unlisted_until: Option<Instant>,
}

#[derive(Clone)]
struct Refused {
    server: ServerId,
    incarnation: u64,
    /// As its handshake states it. Unlike an incarnation, it survives a restart.
    address: String,
    at: Instant,
}

impl Refused {
    fn is(&self, server: ServerId, process: &Process) -> bool {
        self.server == server
            && (self.incarnation == process.incarnation || self.address == process.address)
    }
}

/// Where a change expects a new server.
#[derive(Clone, PartialEq, Eq)]
struct Invitation {
    addresses: Vec<MemberAddress>,
    /// As a handshake states them; empty for a wildcard.
    stated: String,
}

impl Joining {
    pub(super) fn new(settings: &Settings) -> Joining {
        Joining {
            is_guarded: false,
            tick: settings.tick,
            redial_timeout: (settings.notification_interval.1 + settings.tick) * 2,
            refused: VecDeque::new(),
            invited: BTreeMap::new(),
            is_review_due: false,
            leaving: BTreeMap::new(),
            unlisted_until: None,
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.leaving.is_empty() {
            return None;
        }
        self.leaving.values().copied().min()
    }

    pub(super) fn was_refused(&self, server: ServerId, process: &Process) -> bool {
        mutant!("waiting-server-takes-any-address", return false);
        self.refused.iter().any(|it| it.is(server, process))
    }

    pub(super) fn forget_refusal(&mut self, server: ServerId, process: &Process) {
        self.refused.retain(|it| !it.is(server, process));
    }

    pub(super) fn invited_at(&self, server: ServerId) -> Option<&String> {
        self.invited.get(&server).map(|it| &it.stated)
    }

    pub(super) fn is_unlisted(&self, now: Instant) -> bool {
        self.unlisted_until.is_some_and(|until| now < until)
    }

    /// Whether to drop a notification from or to this server. Otherwise two empty servers that wait
    /// for the same ensemble would elect each other, and no longer dial its leader.
    pub(super) fn suppresses(&self, now: Instant, notification: &Notification) -> bool {
        mutant!("waiting-servers-elect-each-other", return false);
        notification.standing == Standing::Fresh && self.is_unlisted(now)
    }
}

/// For the ZooKeeper server alone.
#[doc(hidden)]
impl Links {
    /// From now on, a non-member learns only if it has authenticated, or is invited.
    pub fn feed_only_members(&mut self) {
        self.joining.is_guarded = true;
    }

    /// The server that dialled this link has shown a certificate that only servers have.
    pub fn on_certified(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.is_authenticated = true;
        }
    }

    /// Invites the new servers in the lists that a leader has accepted and not yet proposed, and
    /// ends all other invitations. Call it after each batch.
    #[inline]
    pub fn set_invited<'l>(&mut self, now: Instant, lists: impl Iterator<Item = &'l Membership>) {
        let mut lists = lists.peekable();
        let joining = &self.joining;
        if joining.is_guarded
            && (joining.is_review_due || !joining.invited.is_empty() || lists.peek().is_some())
        {
            self.invite(&mut lists);
            self.review_learners(now);
        }
    }

    /// The addresses at which to call an invited server back.
    pub fn invited_addresses(&self, server: ServerId) -> Option<&[MemberAddress]> {
        Some(&self.joining.invited.get(&server)?.addresses)
    }

    /// The non-members that learn from this server, or have just asked to.
    pub fn joiners(&self, now: Instant) -> BTreeSet<ServerId> {
        let joining = &self.joining;
        let is_recent = |it: &&Refused| now.since(it.at) <= joining.redial_timeout;
        let refused = joining.refused.iter().filter(is_recent).map(|it| it.server);
        let all = refused.chain(self.learners().map(|(_, server)| server));
        all.filter(|server| joining.is_guarded && self.members.get(*server).is_none())
            .collect()
    }

    /// How long an invited server may take to connect.
    pub fn redial_timeout(&self) -> Duration {
        self.joining.redial_timeout
    }

    /// Whether `server` has been admitted on the quorum port, and is still connected.
    pub fn has_learner(&self, server: ServerId) -> bool {
        self.learners().any(|(_, learner)| learner == server)
    }
}

impl Links {
    fn learners(&self) -> impl Iterator<Item = (LinkId, ServerId)> {
        let links = self.links.iter();
        let quorum = links.filter(|(_, link)| matches!(link.purpose, Purpose::QuorumIn { .. }));
        quorum.filter_map(|(id, link)| Some((*id, link.sender()?)))
    }

    /// Whether a proposed or a requested change names a server.
    pub(super) fn is_expected(&self, server: ServerId) -> bool {
        let is_invited = self.joining.invited.contains_key(&server);
        self.joining.is_guarded && (is_invited || self.newest.get(server).is_some())
    }

    /// Whether the server that has dialled this link is neither named nor authenticated.
    pub(super) fn is_unauthorised(&self, link: LinkId, server: ServerId) -> bool {
        mutant!("any-server-copies-the-data", return false);
        self.joining.is_guarded
            && !self.links[&link].is_authenticated
            && self.members.get(server).is_none()
            && !self.is_expected(server)
    }

    #[cold]
    fn invite(&mut self, lists: &mut dyn Iterator<Item = &Membership>) {
        self.joining.invited.clear();
        for (server, member) in lists.flat_map(Membership::iter) {
            if self.members.get(server).is_none() && self.newest.get(server).is_none() {
                let addresses = member.addresses.clone();
                let stated = match addresses.iter().any(|it| is_wildcard_host(&it.host)) {
                    true => String::new(),
                    false => text(&addresses),
                };
                let invitation = Invitation { addresses, stated };
                self.joining.invited.insert(server, invitation);
            }
        }
    }

    /// A removed server keeps its link for a tick, in which it learns of its removal and answers its
    /// clients.
    #[cold]
    fn review_learners(&mut self, now: Instant) {
        self.joining.is_review_due = false;
        mutant!("removed-server-keeps-learning", return);
        let (before, until) = (&self.joining.leaving, now + self.joining.tick);
        let leaving = self.learners();
        let leaving = leaving.filter(|(link, server)| self.is_unauthorised(*link, *server));
        let leaving = leaving.map(|(link, _)| (link, before.get(&link).copied().unwrap_or(until)));
        self.joining.leaving = leaving.collect();
    }

    pub(super) fn dismiss_learners(&mut self, now: Instant) {
        while let Some((&link, _)) = self.joining.leaving.iter().find(|(_, at)| **at <= now) {
            self.joining.leaving.remove(&link);
            let sender = self.links[&link].sender();
            // It may have been named again in this batch.
            if sender.is_some_and(|server| self.is_unauthorised(link, server)) {
                self.disconnect(now, link);
            }
        }
    }

    /// Remembers a process that waits to be added. It is sent the members, because its config file
    /// may not list the leader, which alone can invite it.
    pub(super) fn note_waiting_server(&mut self, now: Instant, id: LinkId, handshake: &Handshake) {
        let (server, process) = (handshake.hello.sender, &handshake.process);
        self.joining.forget_refusal(server, process);
        let refused = &mut self.joining.refused;
        if refused.len() >= REFUSED_MAX {
            refused.pop_front();
        }
        refused.push_back(Refused {
            server,
            incarnation: process.incarnation,
            address: process.address.clone(),
            at: now,
        });
        if let Purpose::QuorumIn { .. } = self.links[&id].purpose {
            self.compare_versions(id, handshake);
            let link = self.links.get_mut(&id).expect("the link is open");
            let members = core::mem::take(&mut link.out).into_vec();
            self.send_at_once(id, members);
        }
    }

    /// Handles the reply of a leader whose members do not include this server.
    pub(super) fn on_refused_as_non_member(&mut self, now: Instant, reply: &Handshake) {
        // A deposed leader may have missed that this server was added.
        let is_current = reply.members_version >= self.newest.version();
        if self.joining.is_guarded && (is_current || self.has_configured_members()) {
            self.joining.unlisted_until = Some(now + self.joining.redial_timeout);
            self.effects.push_back(Effect::Unlisted);
        }
    }
}
