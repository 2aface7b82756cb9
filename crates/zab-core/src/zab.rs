//! The whole machine behind one face: the role takes the input, the face carries out what follows.

mod inputs;
mod invariants;
mod start;

use crate::context::{Context, Next};
use crate::follower::Follower;
use crate::interface::{DiskMark, Input, Note, Output};
use crate::leader::Leader;
use crate::learners::{Learners, Waiting};
use crate::looking::Looking;
use crate::message::Vote;
use crate::quorum::QuorumRule;
use crate::seeking::Seeking;
use crate::server_set::ServerSet;
use crate::summary::{Phase, Summary};
use alloc::vec::Vec;
use zk_types::{Instant, Membership, ServerId, Zxid};

/// Reserved capacity for outputs.
const OUTBOX_KEPT: usize = 1_024;

/// One server's part in the protocol: give the machine an input, then drain its outputs.
#[derive(Clone, Debug)]
pub struct Zab {
    pub(crate) cx: Context,
    pub(crate) role: RoleState,
}

/// The role of a server, with all state that ends with the role.
#[derive(Clone, Debug)]
pub(crate) enum RoleState {
    Looking(Looking),
    /// Looks for a leader without a vote.
    Seeking(Seeking),
    Leading(Leader),
    Following(Follower),
}

impl RoleState {
    /// The learners of a leader or of an observer master.
    pub(crate) fn learners(&self) -> Option<&Learners> {
        match self {
            RoleState::Leading(leader) => Some(&leader.learners),
            RoleState::Following(follower) => Some(&follower.master.learners),
            RoleState::Looking(_) | RoleState::Seeking(_) => None,
        }
    }

    fn learners_mut(&mut self) -> Option<&mut Learners> {
        match self {
            RoleState::Leading(leader) => Some(&mut leader.learners),
            RoleState::Following(follower) => Some(&mut follower.master.learners),
            RoleState::Looking(_) | RoleState::Seeking(_) => None,
        }
    }
}

impl Zab {
    /// Takes one input. The caller drains [`Zab::poll_output`] before the next.
    ///
    /// # Panics
    /// When outputs are still waiting, or the world breaks the contract of [`Input`].
    pub fn handle(&mut self, now: Instant, input: Input) {
        assert!(
            self.cx.outbox.is_empty(),
            "outputs are drained between inputs"
        );
        let next = self.take(now, input);
        self.go(now, next);
        invariants::check(self);
    }

    /// The next thing the world has to do, in order.
    pub fn poll_output(&mut self) -> Option<Output> {
        let output = self.cx.outbox.pop_front();
        if output.is_none() {
            // A start delivers all of the log at once.
            self.cx.outbox.shrink_to(OUTBOX_KEPT);
        }
        output
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.cx.timers.next()
    }

    /// The zxid that the next [`Input::Propose`] gets; some only while this server leads and serves,
    /// below the last counter of the epoch.
    pub fn next_zxid(&self) -> Option<Zxid> {
        match &self.role {
            RoleState::Leading(leader) => leader.next_zxid(&self.cx),
            RoleState::Looking(_) | RoleState::Seeking(_) | RoleState::Following(_) => None,
        }
    }

    /// Makes a server that looks for a leader act as if its election had named `leader`, a voter.
    /// Elections are hints, so any suggestion is safe; simulations use it to test that nothing leans
    /// on votes.
    ///
    /// # Panics
    /// When outputs are still waiting.
    pub fn suggest(&mut self, now: Instant, leader: ServerId) {
        assert!(
            self.cx.outbox.is_empty(),
            "outputs are drained between inputs"
        );
        let RoleState::Looking(_) = &self.role else {
            return;
        };
        if self.cx.store.is_installing() || !self.cx.voters().contains(leader) {
            return;
        }
        let vote = Vote {
            epoch: self.cx.store.current_epoch(),
            zxid: self.cx.store.log.last(),
            leader,
        };
        if leader != self.cx.me {
            self.go(now, Next::Follow { vote });
        } else if self.cx.may_vote() {
            self.go(
                now,
                Next::Lead {
                    vote,
                    support: self.cx.voters(),
                },
            );
        }
        invariants::check(self);
    }

    /// The members in force; empty where the machine was given a rule alone.
    pub fn members(&self) -> &Membership {
        self.cx.store.configs().members()
    }

    /// Whether this server founds an ensemble, or has not joined one yet: the members in force are those of the
    /// configuration file, whatever the log says.
    pub fn is_founding(&self) -> bool {
        self.cx.store.configs().is_founding()
    }

    /// The members that are proposed and not committed yet.
    pub fn pending_members(&self) -> Option<&Membership> {
        self.cx.store.configs().pending()
    }

    /// A number that rises whenever [`Zab::members`] or [`Zab::pending_members`] change.
    pub fn member_changes(&self) -> u64 {
        self.cx.store.configs().changes()
    }

    /// Proposes new members for the zxid [`Zab::next_zxid`], which must be `Some` and becomes the members' version.
    /// They are in force once quorums of the old and of the new members have the record.
    ///
    /// # Panics
    /// When outputs are still waiting, another change is under way, or nothing may be proposed.
    pub fn propose_members(&mut self, now: Instant, members: &Membership, payload: &[u8]) {
        assert!(
            self.cx.outbox.is_empty(),
            "outputs are drained between inputs"
        );
        assert!(self.pending_members().is_none(), "one change at a time");
        let RoleState::Leading(leader) = &mut self.role else {
            panic!("members are proposed to a leader that serves");
        };
        let version = leader
            .next_zxid(&self.cx)
            .expect("members may be proposed")
            .0;
        let next = leader.propose_members(&mut self.cx, now, (members, version), payload);
        self.go(now, next);
        invariants::check(self);
    }

    /// Allows the members to change without this server, so that the server also asks voters for the leader.
    pub fn allow_changes(&mut self) {
        self.cx.may_be_left_out = true;
    }

    /// Sends a snapshot to so many observers at once, and lets further observers wait. Voters never wait. There is no
    /// limit by default.
    pub fn limit_observer_snapshots(&mut self, at_once: core::num::NonZeroUsize) {
        self.cx.observer_snapshots_max = at_once;
    }

    /// The leader takes what observers of this server ask, as long as this server follows it.
    ///
    /// # Panics
    /// When outputs are still waiting.
    pub fn feed_observers(&mut self, now: Instant) {
        assert!(
            self.cx.outbox.is_empty(),
            "outputs are drained between inputs"
        );
        if let RoleState::Following(follower) = &mut self.role {
            follower.feed_observers(&mut self.cx, now);
        }
    }

    /// An observer master sends an observer the records that are in its log now as soon as they are committed, and not
    /// in its next round: a client of the observer waits for one of them. Does nothing if this server does not feed that observer.
    ///
    /// # Panics
    /// When outputs are still waiting.
    pub fn hurry_observer(&mut self, now: Instant, observer: ServerId) {
        assert!(
            self.cx.outbox.is_empty(),
            "outputs are drained between inputs"
        );
        if let RoleState::Following(follower) = &mut self.role {
            follower.hurry_observer(&mut self.cx, now, observer);
        }
    }

    /// Another server says how its disk is marked, before its [`Input::Connected`].
    pub fn note_mark(&mut self, server: ServerId, mark: DiskMark) {
        let voters = self.cx.voters();
        self.cx.marks.note(server, mark, voters);
    }

    /// The members that the snapshot names whose [`Input::Installed`] comes next, if a record did.
    pub fn expect_members(&mut self, members: Option<Membership>) {
        self.cx.store.expect_members(members);
    }

    /// Which servers are a quorum.
    pub fn quorum(&self) -> &QuorumRule {
        self.cx.quorum()
    }

    /// Whether this server leads and each server of a quorum was heard lately.
    pub fn hears_a_quorum(&self, now: Instant) -> bool {
        match &self.role {
            RoleState::Leading(leader) => leader.hears_a_quorum(&self.cx, now),
            RoleState::Looking(_) | RoleState::Seeking(_) | RoleState::Following(_) => false,
        }
    }

    /// What can be seen from outside.
    pub fn summary(&self) -> Summary {
        let store = &self.cx.store;
        let (phase, vote) = match &self.role {
            RoleState::Looking(looking) => (Phase::Election, looking.vote()),
            RoleState::Seeking(_) => (Phase::Election, None),
            RoleState::Leading(leader) => (leader.phase(), Some(leader.vote())),
            RoleState::Following(follower) => (follower.phase(), Some(follower.vote())),
        };
        let syncs = match &self.role {
            RoleState::Leading(leader) => leader.pending_syncs(),
            RoleState::Looking(_) | RoleState::Seeking(_) | RoleState::Following(_) => 0,
        };
        let learners = self.role.learners().into_iter();
        let learners = learners.flat_map(|learners| learners.by_link.values());
        let mut learners: Vec<_> = learners
            .map(|learner| learner.summary(self.cx.votes(learner.server)))
            .collect();
        learners.sort_by_key(|learner| learner.server);
        Summary {
            syncs,
            me: self.cx.me,
            role: self.cx.role(),
            phase,
            standing: store.promise().standing,
            accepted: store.promise().accepted,
            current: store.current_epoch(),
            last: store.log.last(),
            last_chain: store.log.last_chain(),
            durable: store.durable(),
            settled: store.log_is_settled()
                && !store.is_installing()
                && store.promise() == store.promise_durable(),
            committed: store.committed(),
            delivered: store.delivered(),
            window_start: store.log.start(),
            window_bytes: store.log.bytes(),
            round: self.cx.round,
            vote,
            learners,
        }
    }

    /// Changes roles until one stays. The old role's links are closed before the new one begins.
    fn go(&mut self, now: Instant, mut next: Next) {
        loop {
            next = match next {
                Next::Stay => return,
                Next::Look { unreachable } => {
                    self.end_role(now);
                    let (role, next) = look(&mut self.cx, now, unreachable);
                    self.role = role;
                    next
                }
                Next::Lead { vote, support } => {
                    if let RoleState::Looking(looking) = &mut self.role {
                        looking.end_seeking(&mut self.cx);
                    }
                    let waiting = self.take_waiting();
                    self.cx.note(Note::Elected {
                        leader: vote.leader,
                    });
                    let (leader, next) = Leader::start(&mut self.cx, now, vote, support, waiting);
                    self.role = RoleState::Leading(leader);
                    next
                }
                Next::Follow { vote } => {
                    let waiting = if self.cx.has_masters {
                        self.take_waiting()
                    } else {
                        Vec::new()
                    };
                    let asked = match &mut self.role {
                        RoleState::Looking(looking) => {
                            looking.take_link_to(&self.cx, now, vote.leader)
                        }
                        RoleState::Seeking(_) | RoleState::Leading(_) | RoleState::Following(_) => {
                            None
                        }
                    };
                    self.end_role(now);
                    self.cx.note(Note::Elected {
                        leader: vote.leader,
                    });
                    let mut follower = Follower::start(&mut self.cx, now, vote, asked);
                    follower.keep_observers(&mut self.cx, now, waiting);
                    self.role = RoleState::Following(follower);
                    return;
                }
                Next::Learn {
                    leader,
                    link,
                    epoch,
                } => {
                    self.end_role(now);
                    self.cx.note(Note::Elected { leader });
                    let (follower, next) =
                        Follower::learn(&mut self.cx, now, (leader, link), epoch);
                    self.role = RoleState::Following(follower);
                    next
                }
            }
        }
    }

    fn end_role(&mut self, now: Instant) {
        match &mut self.role {
            RoleState::Looking(looking) => looking.end(&mut self.cx),
            RoleState::Seeking(seeking) => seeking.end(&mut self.cx),
            RoleState::Leading(leader) => leader.end(&mut self.cx, now),
            RoleState::Following(follower) => follower.end(&mut self.cx, now),
        }
    }

    fn take_waiting(&mut self) -> Vec<(ServerId, Waiting)> {
        match &mut self.role {
            RoleState::Looking(looking) => looking.take_waiting(),
            RoleState::Seeking(_) | RoleState::Leading(_) | RoleState::Following(_) => Vec::new(),
        }
    }
}

/// The role of a server that looks for a leader.
fn look(cx: &mut Context, now: Instant, unreachable: ServerSet) -> (RoleState, Next) {
    if cx.votes(cx.me) {
        let (looking, next) = Looking::start(cx, now, unreachable);
        (RoleState::Looking(looking), next)
    } else {
        (RoleState::Seeking(Seeking::start(cx, now)), Next::Stay)
    }
}
