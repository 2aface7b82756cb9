//! The whole machine behind one face: the role takes the input, the face carries out what follows.

mod invariants;

use crate::configs::Configs;
use crate::context::{Context, Next};
use crate::follower::Follower;
use crate::interface::{CloseReason, Config, DiskMark, Input, LinkId, Note, Output, Recovered};

use crate::leader::Leader;
use crate::learners::Learners;
use crate::learners::Waiting;
use crate::looking::Looking;
use crate::message::{Notification, Vote};
use crate::quorum::QuorumRule;
use crate::seeking::Seeking;
use crate::server_set::ServerSet;
use crate::summary::{Phase, Summary};
use crate::timers::Timer;
use alloc::vec::Vec;
use rand_chacha::ChaCha8Rng;
use zk_types::{Instant, Membership, Promise, RecordBody, ServerId, Standing, Zxid};

/// Reserved capacity for outputs.
const OUTBOX_KEPT: usize = 1_024;

/// One server's part in the protocol: give the machine an input, then drain its outputs.
#[derive(Clone, Debug)]
pub struct Zab {
    pub(crate) cx: Context,
    pub(crate) role: RoleState,
}

/// Who feeds observers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Feeders {
    Leader,
    Followers,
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
    /// A machine on what recovery found. Outputs may be waiting: committed records to deliver,
    /// first notifications; a voter that stands alone starts to lead.
    ///
    /// # Panics
    /// When the configuration or the recovered history is not well formed.
    pub fn new(config: Config, recovered: Recovered, rng: ChaCha8Rng, now: Instant) -> Zab {
        let quorum = QuorumRule::majority(config.voters.iter().copied());
        Zab::with_quorum(config, quorum, recovered, rng, now)
    }

    /// As [`Zab::new`], for an ensemble that may change its members. `listed` are the members of the configuration
    /// file. `stated` are the members named by the base snapshot, if a record of the log named them before. `mark` is
    /// that of this server's disk.
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn with_members(
        config: Config,
        members: (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        Zab::of_ensemble(config, members, found, Feeders::Leader, rng, now)
    }

    /// As [`Zab::with_members`], in an ensemble whose followers may feed observers: then observers cost the leader
    /// nothing. A follower begins to do so with [`Zab::feed_observers`].
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn with_observer_masters(
        config: Config,
        members: (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        Zab::of_ensemble(config, members, found, Feeders::Followers, rng, now)
    }

    fn of_ensemble(
        config: Config,
        (listed, stated): (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        feeders: Feeders,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        let rule = QuorumRule::from(listed);
        let mut configs = Configs::new(rule.clone(), listed.clone());
        configs.restart(stated);
        if found.0.promise.standing == Standing::Fresh {
            configs.found(rule, listed.clone());
        }
        Zab::begin(config, configs, found, feeders, rng, now)
    }

    /// As [`Zab::new`], with the voters of `quorum` in place of those that `config` names. A server outside the voters
    /// is an observer: it counts in no quorum, and learns committed records.
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn with_quorum(
        config: Config,
        quorum: QuorumRule,
        recovered: Recovered,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        let configs = Configs::new(quorum, Membership::default());
        let found = (recovered, DiskMark::None);
        Zab::begin(config, configs, found, Feeders::Leader, rng, now)
    }

    /// As [`Zab::new`], for a server that stands alone. Members that its log names have no say: the log may be that of an
    /// ensemble.
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn alone(config: Config, recovered: Recovered, rng: ChaCha8Rng, now: Instant) -> Zab {
        let configs = Configs::alone(config.me);
        let found = (recovered, DiskMark::None);
        Zab::begin(config, configs, found, Feeders::Leader, rng, now)
    }

    fn begin(
        mut config: Config,
        configs: Configs,
        (recovered, mark): (Recovered, DiskMark),
        feeders: Feeders,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        config.voters.clear();
        let mut cx = Context::new(config, configs, recovered, rng);
        cx.has_masters = feeders == Feeders::Followers;
        let voters = cx.voters();
        cx.marks.note(cx.me, mark, voters);
        heal_promise(&mut cx);
        let (role, next) = look(&mut cx, now, ServerSet::EMPTY);
        let mut zab = Zab { cx, role };
        zab.go(now, next);
        invariants::check(&zab);
        zab
    }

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

    fn take(&mut self, now: Instant, input: Input) -> Next {
        let cx = &mut self.cx;
        match input {
            Input::Connected { link, peer } => self.on_connected(now, link, peer),
            Input::Disconnected { link } => match &mut self.role {
                RoleState::Looking(looking) => {
                    looking.on_disconnected(link);
                    Next::Stay
                }
                RoleState::Seeking(seeking) => {
                    seeking.on_disconnected(link);
                    Next::Stay
                }
                RoleState::Leading(leader) => leader.on_disconnected(cx, link),
                RoleState::Following(follower) => follower.on_disconnected(cx, now, link),
            },
            Input::Message { link, message } => match &mut self.role {
                RoleState::Looking(looking) => looking.on_message(cx, now, link, &message),
                RoleState::Seeking(seeking) => seeking.on_message(cx, link, &message),
                RoleState::Leading(leader) => leader.on_message(cx, now, link, message),
                RoleState::Following(follower) => follower.on_message(cx, now, link, message),
            },
            Input::Notification { from, notification } => {
                self.on_notification(now, from, &notification)
            }
            Input::Persisted { ticket } => {
                cx.on_persisted(ticket);
                self.on_settled(now)
            }
            Input::Propose { payload } => match &mut self.role {
                RoleState::Leading(leader) => leader.propose(cx, now, RecordBody::Txn(payload)),
                RoleState::Looking(_) | RoleState::Seeking(_) | RoleState::Following(_) => {
                    panic!("a transaction is proposed to a leader that serves")
                }
            },
            Input::Sync { tag } => {
                match &mut self.role {
                    RoleState::Looking(_) | RoleState::Seeking(_) => {}
                    RoleState::Leading(leader) => leader.on_sync(cx, tag),
                    RoleState::Following(follower) => follower.on_sync(cx, tag),
                }
                Next::Stay
            }
            Input::ToLeader { bytes } => {
                if let RoleState::Following(follower) = &mut self.role {
                    follower.send_to_leader(cx, bytes);
                }
                Next::Stay
            }
            Input::ToLearner { to, bytes } => {
                match &mut self.role {
                    RoleState::Leading(leader) => leader.send_to_learner(cx, to, bytes),
                    RoleState::Following(follower) => follower.send_to_observer(cx, to, bytes),
                    RoleState::Looking(_) | RoleState::Seeking(_) => {}
                }
                Next::Stay
            }
            Input::SnapshotTaken { id, meta } => {
                cx.store.on_snapshot_taken(id, meta);
                match &mut self.role {
                    RoleState::Leading(leader) => leader.on_snapshot_taken(cx, now),
                    RoleState::Following(follower) => {
                        follower.on_snapshot_taken(cx, now);
                        Next::Stay
                    }
                    RoleState::Looking(_) | RoleState::Seeking(_) => Next::Stay,
                }
            }
            Input::SnapshotRead { ticket, bytes } => {
                if let Some(learners) = self.role.learners_mut() {
                    learners.on_snapshot_read(cx, ticket, &bytes);
                }
                Next::Stay
            }
            Input::Staged => {
                cx.store.on_staged();
                if let RoleState::Following(follower) = &mut self.role {
                    follower.ask(cx);
                }
                Next::Stay
            }
            Input::Installed { ticket } => {
                cx.store.on_installed(ticket);
                self.on_install_ended(now)
            }
            Input::InstallFailed { ticket } => {
                cx.store.on_install_failed(ticket);
                self.on_install_ended(now)
            }
            Input::Timeout => self.on_timeout(now),
        }
    }

    /// Learners need no vote; whoever lets strangers in decides who may learn.
    fn on_connected(&mut self, now: Instant, link: LinkId, peer: ServerId) -> Next {
        let cx = &mut self.cx;
        match &mut self.role {
            RoleState::Following(follower) if follower.dialled(link) => {
                follower.on_connected(cx, now, link);
            }
            RoleState::Seeking(seeking) if seeking.dialled(link) => seeking.on_connected(cx, link),
            RoleState::Following(follower) => follower.on_observer_connected(cx, now, link, peer),
            RoleState::Seeking(_) => cx.close(link, CloseReason::RoleEnded),
            RoleState::Looking(_) | RoleState::Leading(_) if peer == cx.me => {
                cx.close(link, CloseReason::Illegal);
            }
            RoleState::Looking(looking) => looking.on_connected(cx, link, peer),
            RoleState::Leading(leader) => leader.on_connected(cx, now, link, peer),
        }
        Next::Stay
    }

    fn on_notification(&mut self, now: Instant, from: ServerId, said: &Notification) -> Next {
        let cx = &mut self.cx;
        if from == cx.me {
            return Next::Stay;
        }
        if !cx.votes(cx.me) {
            // The sender counts this server among the voters, and this server cannot know yet: its disk is empty.
            let is_new =
                matches!(self.role, RoleState::Seeking(_)) && cx.standing() == Standing::Fresh;
            let learns = is_new && cx.meet(said.standing).is_some();
            return if learns { Next::LOOK } else { Next::Stay };
        }
        if !cx.votes(from) {
            return Next::Stay;
        }
        let of_own_leader = match &self.role {
            RoleState::Following(follower) => follower.leader() == from,
            RoleState::Looking(_) | RoleState::Seeking(_) | RoleState::Leading(_) => false,
        };
        // The leader of a founding becomes a member first; its followers hear of it over the link.
        let met = if of_own_leader {
            None
        } else {
            cx.meet(said.standing)
        };
        match (&mut self.role, met) {
            (RoleState::Following(follower), None | Some(Standing::Member)) => {
                follower.on_notification(cx, from, said)
            }
            (RoleState::Seeking(_), _) => unreachable!("whoever votes takes part in elections"),
            (RoleState::Looking(_) | RoleState::Leading(_) | RoleState::Following(_), Some(_)) => {
                Next::LOOK
            }
            (RoleState::Looking(looking), None) => looking.on_notification(cx, now, from, said),
            (RoleState::Leading(leader), None) => leader.on_notification(cx, from, said),
        }
    }

    fn on_settled(&mut self, now: Instant) -> Next {
        let cx = &mut self.cx;
        match &mut self.role {
            RoleState::Looking(looking) => looking.on_settled(cx, now),
            RoleState::Seeking(seeking) => {
                seeking.inform(cx);
                Next::Stay
            }
            RoleState::Leading(leader) => leader.advance(cx, now),
            RoleState::Following(follower) => {
                follower.on_persisted(cx);
                Next::Stay
            }
        }
    }

    fn on_install_ended(&mut self, now: Instant) -> Next {
        // The snapshot may name other members than the log before it.
        let votes = self.cx.votes(self.cx.me);
        match &mut self.role {
            RoleState::Looking(_) if !votes => Next::LOOK,
            RoleState::Seeking(_) if votes => Next::LOOK,
            RoleState::Looking(looking) => looking.on_settled(&mut self.cx, now),
            RoleState::Seeking(seeking) => {
                seeking.inform(&mut self.cx);
                Next::Stay
            }
            RoleState::Following(follower) => {
                follower.on_install_ended(&mut self.cx);
                Next::Stay
            }
            RoleState::Leading(_) => unreachable!("nobody leads while its log is replaced"),
        }
    }

    /// Timers are taken one at a time; a change of role clears the rest.
    fn on_timeout(&mut self, now: Instant) -> Next {
        while let Some(timer) = self.cx.timers.take_due(now) {
            let next = self.on_timer(now, timer);
            if next != Next::Stay {
                return next;
            }
        }
        Next::Stay
    }

    fn on_timer(&mut self, now: Instant, timer: Timer) -> Next {
        let cx = &mut self.cx;
        match &mut self.role {
            RoleState::Looking(looking) => looking.on_timer(cx, now, timer),
            RoleState::Seeking(seeking) => {
                seeking.on_timer(cx, now, timer);
                Next::Stay
            }
            RoleState::Leading(leader) => leader.on_timer(cx, now, timer),
            RoleState::Following(follower) => follower.on_timer(cx, now, timer),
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
            RoleState::Following(follower) => follower.end(&mut self.cx),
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

/// A log of a later epoch than the promise means that the promise is lost. A server that stands
/// alone has promised nothing to a peer, and goes on.
fn heal_promise(cx: &mut Context) {
    let found = cx.store.promise();
    let mut promise = found;
    if cx.store.current_epoch() > found.accepted {
        promise = Promise {
            accepted: cx.store.current_epoch(),
            standing: Standing::Amnesiac,
        };
    }
    if promise.standing == Standing::Amnesiac && cx.voters() == ServerSet::from_iter([cx.me]) {
        promise.standing = Standing::Member;
    }
    if promise != found {
        cx.store.write_promise(&mut cx.outbox, promise);
        cx.note(Note::Standing(promise.standing));
    }
}
