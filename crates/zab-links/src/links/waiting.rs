//! Diagnoses why a server does not serve or has no vote, and schedules reports for the operator.

use super::mesh::{REFUSAL_MAX, Refusal};
use super::{LinkState, Links, Need, Waiting};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use zab_core::{
    Note, Notification, PeerState, Phase, Quorum, QuorumRule, Role, ServerSet, Settings, Summary,
    Zab,
};
use zk_types::{Instant, ServerId, Standing, mutant};

/// The first and the longest interval between reports. An election takes less than the first,
/// unless a server is missing.
const FIRST_TICKS: u32 = 5;
const LONGEST_TICKS: u32 = 300;

/// What a server knows about its peers while it waits for them.
#[derive(Clone)]
pub(super) struct Wait {
    tick: Duration,
    /// A member counts as unreachable after this long without a word. Servers that prepare an epoch
    /// send no notifications.
    silence_max: Duration,
    /// A leader drops a follower whose write takes longer than this.
    sync_max: Duration,
    since: Instant,
    /// When the next report is due, and the pause after it.
    due: Instant,
    pause: Duration,
    last_heard: BTreeMap<ServerId, (Instant, Heard)>,
    /// When the protocol last found a conflict with each peer's history. The handshakes did not
    /// show it, so the peer goes on sending notifications, which must not hide it.
    conflicts: BTreeMap<ServerId, Instant>,
}

/// A member's last word.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Heard {
    Notification(Notification),
    /// It refused a link, because the histories conflict.
    OtherHistory,
    /// It refused a link, because of its member list.
    NotListed,
}

impl Wait {
    pub(super) fn new(settings: &Settings, now: Instant) -> Wait {
        let tick = settings.tick;
        let pause = tick * FIRST_TICKS;
        Wait {
            tick,
            silence_max: tick * (settings.init_limit + settings.sync_limit),
            sync_max: tick * settings.sync_limit,
            since: now,
            due: now + pause,
            pause,
            last_heard: BTreeMap::new(),
            conflicts: BTreeMap::new(),
        }
    }

    /// A conflict that lasts is found again at each attempt to join.
    fn has_conflict_with(&self, peer: ServerId, now: Instant) -> bool {
        let found = self.conflicts.get(&peer);
        found.is_some_and(|at| now.since(*at) <= self.silence_max)
    }
}

/// The other voters, by their last word.
#[derive(Default)]
struct Peers {
    present: Vec<(ServerId, Notification)>,
    other_history: Vec<ServerId>,
    not_listing: Vec<ServerId>,
    /// Each with the id that answers at its address.
    other_id: Vec<(ServerId, ServerId)>,
    without_handshake: Vec<ServerId>,
    unreachable: Vec<ServerId>,
}

impl Peers {
    /// The leader that a peer with data follows or is. Empty servers also elect leaders that can
    /// never begin.
    fn leader(&self) -> Option<ServerId> {
        let all = self.present.iter().map(|(_, said)| said);
        let decided = all
            .filter(|said| said.standing == Standing::Member && said.state != PeerState::Looking);
        Some(decided.max_by_key(|said| said.round)?.vote?.leader)
    }

    fn refusing(&self) -> impl Iterator<Item = ServerId> {
        let refusing = self.other_history.iter().chain(&self.not_listing);
        let misplaced = self.other_id.iter().map(|(expected, _)| expected);
        refusing
            .chain(misplaced)
            .chain(&self.without_handshake)
            .copied()
    }

    fn refusal(&self) -> Option<Need> {
        if !self.other_history.is_empty() {
            let servers = self.other_history.clone();
            return Some(Need::History { servers });
        }
        // A wrong id also explains why others refuse a server.
        if let Some(&(expected, found)) = self.other_id.first() {
            return Some(Need::Identity { expected, found });
        }
        if !self.not_listing.is_empty() {
            let servers = self.not_listing.clone();
            return Some(Need::Listing { servers });
        }
        let servers = self.without_handshake.clone();
        (!servers.is_empty()).then_some(Need::Handshake { servers })
    }
}

impl Links {
    pub(super) fn note_heard(&mut self, now: Instant, from: ServerId, heard: Heard) {
        if self.mesh.contains_key(&from) {
            self.wait.last_heard.insert(from, (now, heard));
        }
    }

    /// Learns from the protocol's notes why this server may be waiting. Call it for each
    /// [`zab_core::io::Output::Note`].
    pub fn on_note(&mut self, now: Instant, note: &Note) {
        mutant!("late-conflict-is-no-reason", return);
        if let Note::Contradiction { with } | Note::Conflict { with, .. } = note {
            let Wait {
                conflicts,
                silence_max,
                ..
            } = &mut self.wait;
            conflicts.retain(|_, at| now.since(*at) <= *silence_max);
            conflicts.insert(*with, now);
        }
    }

    /// Restarts the report schedule when this server stops serving.
    pub fn on_service_ended(&mut self, now: Instant) {
        let wait = &mut self.wait;
        wait.pause = wait.tick * FIRST_TICKS;
        (wait.since, wait.due) = (now, now + wait.pause);
        wait.last_heard.clear();
        wait.conflicts.clear();
    }

    /// Peers had no chance to answer while this server paused, so that time does not count against
    /// them.
    #[doc(hidden)]
    pub fn on_own_pause(&mut self, duration: Duration) {
        self.wait.due += duration;
        self.address_checks.postpone(duration);
    }

    /// Whether the operator should now be told what this server waits for, if anything. The pauses
    /// grow.
    #[inline]
    pub fn take_due_report(&mut self, now: Instant) -> bool {
        let is_due = self.wait.due <= now;
        if is_due {
            self.wait.due = now + self.wait.pause;
            self.wait.pause = (self.wait.pause * 2).min(self.wait.tick * LONGEST_TICKS);
        }
        is_due
    }

    /// A wait for something that only the caller knows of.
    pub fn waiting_for(&self, now: Instant, need: Need) -> Waiting {
        Waiting {
            waited: now.since(self.wait.since),
            unreachable: Vec::new(),
            need,
        }
    }

    /// Why this server does not serve or has no vote; `None` if it lacks nothing. `sync_age` is
    /// `Store::sync_age`.
    pub fn waiting(
        &self,
        now: Instant,
        zab: &Zab,
        is_serving: bool,
        sync_age: Option<Duration>,
    ) -> Option<Waiting> {
        let own = zab.summary();
        if is_serving {
            let lacks_vote = !self.observes() && own.standing != Standing::Member;
            return lacks_vote.then(|| self.waiting_for(now, Need::Vote));
        }
        if own.phase < Phase::Synchronisation && self.joining.is_unlisted(now) {
            return Some(self.waiting_for(now, Need::Membership));
        }
        let hangs = sync_age.unwrap_or_default();
        let mut waiting = match own.role {
            Role::Leading { .. } => self.waiting_for(now, Need::Disk { hangs }),
            Role::Following { leader, .. } | Role::FollowingPrepare { leader }
                if own.phase >= Phase::Synchronisation =>
            {
                self.waiting_for(now, Need::CatchUp { leader })
            }
            Role::Looking
            | Role::LeadingPrepare { .. }
            | Role::FollowingPrepare { .. }
            | Role::Following { .. } => {
                let peers = self.peers(now);
                let mut waiting = self.waiting_for(now, self.need(&peers, &own, zab));
                waiting.unreachable = peers.unreachable;
                waiting
            }
        };
        // The leader need not be among the peers, and a refused attempt to join looks like catching up.
        if let Need::CatchUp { leader } = waiting.need
            && self.wait.has_conflict_with(leader, now)
        {
            waiting.need = Need::History {
                servers: [leader].into(),
            };
        }
        let has_peers_enough = matches!(
            waiting.need,
            Need::Election | Need::Leader | Need::CatchUp { .. }
        );
        if has_peers_enough && (hangs > self.wait.sync_max || self.mesh.is_empty()) {
            waiting.need = Need::Disk { hangs };
        }
        Some(waiting)
    }

    fn peers(&self, now: Instant) -> Peers {
        let mut peers = Peers::default();
        for (id, peer) in &self.mesh {
            let heard = self.wait.last_heard.get(id);
            let heard = heard.filter(|(at, _)| now.since(*at) <= self.wait.silence_max);
            let has_lasted = |link| match self.links[&link].state {
                LinkState::Up { since } => now.since(since) >= REFUSAL_MAX,
                LinkState::Dialling => false,
            };
            let refusal = peer.refusal.filter(|_| !peer.link.is_some_and(has_lasted));
            match (heard.map(|(_, heard)| *heard), refusal) {
                _ if self.wait.has_conflict_with(*id, now) => peers.other_history.push(*id),
                (Some(Heard::OtherHistory), _) => peers.other_history.push(*id),
                (Some(Heard::NotListed), _) => peers.not_listing.push(*id),
                _ if self.observes() && peer.is_reached => {}
                (Some(Heard::Notification(said)), _) if peer.is_reached => {
                    peers.present.push((*id, said));
                }
                (_, Some(Refusal::OtherId(found))) => peers.other_id.push((*id, found)),
                (_, Some(Refusal::NoHandshake)) => peers.without_handshake.push(*id),
                (_, None) => peers.unreachable.push(*id),
            }
        }
        peers
    }

    /// What a server without a link to a leader needs. A refusal is the reason only if the other
    /// peers cannot help.
    fn need(&self, peers: &Peers, own: &Summary, zab: &Zab) -> Need {
        let quorum = zab.quorum();
        let has_lost_vote = matches!(own.standing, Standing::Damaged | Standing::Amnesiac);
        if has_lost_vote && quorum.voters().iter().eq([self.me]) && peers.leader().is_none() {
            return Need::OtherVoters;
        }
        let refusal = peers.refusal();
        // A server without a member list observes nobody.
        if self.observes() && !self.members.is_empty() {
            return refusal.unwrap_or(Need::Leader);
        }
        if !has_lost_vote
            && peers.other_history.is_empty()
            && peers
                .leader()
                .is_none_or(|it| !quorum.voters().contains(it))
        {
            // A peer that follows a leader of the former list takes no part in this election.
            let looking = (peers.present.iter()).filter(|(_, it)| it.state == PeerState::Looking);
            let looking = Vec::from_iter(looking.map(|(id, said)| (*id, said.standing)));
            let servers = zab.missing_voters(&looking);
            if !servers.is_empty() {
                return Need::FormerVoters { servers };
            }
        }
        if let Some(leader) = peers.leader().filter(|leader| *leader != self.me) {
            let is_refused = peers.refusing().any(|id| id == leader);
            let refusal = refusal.filter(|_| is_refused);
            return refusal.unwrap_or(Need::CatchUp { leader });
        }
        let present = peers.present.iter().map(|(id, said)| (*id, said.standing));
        let present: Vec<_> = present.chain([(self.me, own.standing)]).collect();
        let absent = peers.unreachable.iter().copied().chain(peers.refusing());
        let absent: Vec<_> = absent.collect();
        let need = need_for_an_election(&present, &absent, quorum);
        refusal.filter(|_| need != Need::Election).unwrap_or(need)
    }
}

fn need_for_an_election(
    present: &[(ServerId, Standing)],
    absent: &[ServerId],
    quorum: &QuorumRule,
) -> Need {
    let have = |wanted| {
        let all = present.iter().filter(move |(_, it)| *it == wanted);
        all.map(|(id, _)| *id)
    };
    if have(Standing::Fresh).count() == present.len() {
        return if absent.is_empty() {
            Need::Election
        } else {
            Need::AllMembers
        };
    }
    let mut intact: Vec<ServerId> = have(Standing::Member).collect();
    intact.sort_unstable();
    let mut with_data: ServerSet = intact.iter().copied().collect();
    if quorum.is_quorum(with_data) {
        return Need::Election;
    }
    mutant!(
        "refound-advised-for-an-outage",
        return Need::Refounding { intact }
    );
    for (missing, id) in (1..).zip(absent) {
        with_data.insert(*id);
        if quorum.is_quorum(with_data) {
            return Need::Majority { missing };
        }
    }
    // Half of the voters suffice once the others are present, even without their data.
    match absent.len() {
        _ if !quorum.meets_every_quorum(with_data) => Need::Refounding { intact },
        0 => Need::Election,
        missing => Need::Majority { missing },
    }
}
