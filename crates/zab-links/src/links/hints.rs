//! How a server with outdated members finds the leader: servers compare the versions of their
//! members in the handshake, and the one with the newer version sends its voters.
//!
//! Such a list is only a hint. It supplies servers to probe for the leader, and their addresses. It
//! changes no quorum and no file: the leader's log does that. See ADR 0015.

use super::{Effect, Links, PeerPort, Purpose, Rejection};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;
use quorum_proto::{Handshake, PeerFrame, PortKind};
use zab_core::LinkId;
use zab_core::io::Input as ZabInput;
use zk_types::{Instant, Membership, ServerId, mutant};

/// A hint may be wrong or uncommitted, and must not block a better one for long. A server that
/// looks for a leader dials every few seconds, which renews a hint that is still true.
const HINT_LIFETIME: Duration = Duration::from_secs(10);

/// Voters that are newer than any members in this server's log.
#[derive(Clone)]
pub(super) struct Hint {
    voters: Membership,
    /// Whether the hint came over a link that this server dialled. Those are more trustworthy: any
    /// host can connect to an election port.
    is_dialled: bool,
    pub(super) until: Instant,
}

/// The state of a link's member list exchange. A link carries at most one list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Exchange {
    /// This server dialled: it may be sent a list, or be asked for one.
    Open,
    /// This server asked for a list.
    Asked,
    /// Neither a list nor a request is due.
    Closed,
}

impl Links {
    /// The voters that another server reported, while they are newer than the members in the log.
    pub(super) fn hint(&self) -> Option<&Membership> {
        self.hint.as_ref().map(|hint| &hint.voters)
    }

    /// Offers the members to those that are not connected here, at most once in ten seconds. A
    /// leader calls this regularly: a member that has no current address of any voter would never
    /// learn one.
    pub fn announce_members(&mut self, now: Instant) {
        if self.members.version() == 0 || now.since(self.announced_at) < HINT_LIFETIME {
            return;
        }
        self.announced_at = now;
        let members = self.members.iter().map(|(id, _)| id);
        let mut absent: BTreeSet<ServerId> = members.filter(|id| *id != self.me).collect();
        let mut previous = Vec::new();
        for (&id, link) in &self.links {
            if let Purpose::QuorumIn {
                from: Some(from), ..
            } = link.purpose
            {
                absent.remove(&from);
            } else if let Purpose::Announcement { .. } = link.purpose {
                previous.push(id);
            }
        }
        for link in previous {
            self.close(link);
        }
        for to in absent {
            if self.mesh.contains_key(&to) {
                self.renew_election_link(now, to);
            } else {
                self.dial(Purpose::Announcement { to }, to, PeerPort::Election);
            }
        }
    }

    /// Sends the members to a server that dialled with older ones, or asks a voter for its newer
    /// ones.
    pub(super) fn compare_versions(&mut self, id: LinkId, handshake: &Handshake) {
        let theirs = handshake.members_version;
        if theirs < self.newest.version() {
            self.send_members(id, handshake.hello.sender);
        } else if theirs > self.newest.version() && handshake.hello.port == PortKind::Election {
            let link = self.links.get_mut(&id).expect("it sent the handshake");
            link.exchange = Exchange::Asked;
            link.decoder
                .set_frame_bytes_max(PeerFrame::MEMBERS_BYTES_MAX);
            PeerFrame::MembersWanted.encode_vectored(&mut link.out);
            self.unflushed.insert(id);
        } else if self.outranks_file_of(handshake) {
            self.send_members(id, handshake.hello.sender);
        }
    }

    /// Whether the sender has only a config file, with other voters than this server's log. A file
    /// from an earlier ensemble can have any version, and may not even name the leader.
    fn outranks_file_of(&self, handshake: &Handshake) -> bool {
        mutant!("file-version-outranks-the-log", return false);
        let theirs = self.other_quorum(handshake);
        !self.has_configured_members() && theirs.is_some_and(|theirs| !theirs.is_logged)
    }

    pub(super) fn on_members_wanted(&mut self, id: LinkId) -> Result<(), Rejection> {
        let (Exchange::Open, Some(to)) = (self.end_exchange(id), self.links[&id].recipient())
        else {
            return Err("an unexpected request for the members".into());
        };
        self.send_members(id, to);
        Ok(())
    }

    pub(super) fn on_members(
        &mut self,
        now: Instant,
        id: LinkId,
        voters: Membership,
    ) -> Result<(), Rejection> {
        let is_dialled = match self.end_exchange(id) {
            Exchange::Open => true,
            Exchange::Asked => false,
            Exchange::Closed => return Err("an unexpected member list".into()),
        };
        // A server that was dialled sends an older version only if that outranks this one's file.
        let is_newer = voters.version() > self.newest.version()
            || is_dialled && self.has_configured_members() && !self.is_changing;
        mutant!("member-hints-ignored", is_newer = false);
        if let Purpose::ElectionIn { from: Some(sender) } = self.links[&id].purpose
            && self.unadmitted.iter().any(|(_, link)| *link == id)
        {
            let names_both = [sender, self.me].iter().all(|id| voters.get(*id).is_some());
            let is_believed = names_both && is_newer;
            mutant!("any-introduction-believed", is_believed = true);
            if !is_believed {
                return Err(Rejection::Other(format!(
                    "server {sender} is not a member of this ensemble, and has no newer members that include both servers"
                )));
            }
            self.unadmitted.retain(|(_, link)| *link != id);
        }
        let replaces = |held: &Hint| {
            voters.version() >= held.voters.version() || is_dialled && !held.is_dialled
        };
        if is_newer && self.hint.as_ref().is_none_or(replaces) {
            let until = now + HINT_LIFETIME;
            self.set_hint(Some(Hint {
                voters,
                is_dialled,
                until,
            }));
        }
        Ok(())
    }

    /// Drops a hint that the log has caught up with.
    pub(super) fn drop_overtaken_hint(&mut self) {
        if self
            .hint()
            .is_some_and(|hint| hint.version() <= self.newest.version())
        {
            self.set_hint(None);
        }
    }

    pub(super) fn drop_expired_hint(&mut self, now: Instant) {
        if self.hint.as_ref().is_some_and(|hint| hint.until <= now) {
            self.set_hint(None);
        }
    }

    fn set_hint(&mut self, hint: Option<Hint>) {
        self.hint = hint;
        self.effects.push_back(Effect::Hint(self.hint().cloned()));
        let voters = self.hint().into_iter().flat_map(Membership::voters);
        let voters = voters.map(|(id, _)| id).collect();
        self.effects
            .push_back(Effect::Zab(ZabInput::VotersHinted { voters }));
    }

    /// Closes the exchange, and returns its previous state.
    fn end_exchange(&mut self, id: LinkId) -> Exchange {
        let link = self.links.get_mut(&id).expect("it sent a frame");
        core::mem::replace(&mut link.exchange, Exchange::Closed)
    }

    fn send_members(&mut self, id: LinkId, to: ServerId) {
        // The log may have the addresses of another deployment.
        let edited = self.addresses.newest.as_ref();
        let edited = edited.filter(|edited| edited.version() == self.newest.version());
        let members = edited.unwrap_or(&self.newest);
        // If all voters have new ports, only the observers' lines show that the list is not
        // foreign.
        if let Some(frame) = PeerFrame::members_for(members, to) {
            frame.encode_vectored(&mut self.links.get_mut(&id).expect("it sent a frame").out);
            self.unflushed.insert(id);
        }
    }
}
