//! Checks that an election proceeds as soon as its notifications are read. Resends and the wait for
//! a better vote would hide an omission. A *ballot* is a round and a vote.

use super::Links;
use super::quorums::FINALIZE_WAIT;
use crate::observation::PeerLink;
use crate::quorum_model::{QuorumModel, Servers, bit, index_of, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::{ConnNumber, Micros, SECOND, Side};
use sim_model::image::VoterState;
use sim_model::peer_frames::{Notification, PeerMessage, PeerState};
use sim_script::members::id;
use sim_script::names::server_name;
use std::collections::BTreeMap;
use zab_core::{Role, Summary};
use zk_types::{ServerId, Standing};

/// The round; and the epoch, zxid and server of the vote. A better ballot is greater.
type Ballot = (u64, (u64, u64, u64));

#[derive(Clone, Default)]
pub(super) struct Voting {
    /// By election link that this server has dialled: the peer, and the last notification.
    sent: BTreeMap<ConnNumber, (usize, Option<Notification>)>,
    /// By peer: the ballot in its latest notification, if the server must have counted that.
    counted: BTreeMap<usize, Ballot>,
    /// The ballot on which a quorum agrees, and since when.
    agreement: Option<(Ballot, Micros)>,
    /// The leader that the server has just lost, until that sends a notification.
    lost_leader: Servers,
    /// The leaders that it has tried to join since it last served. It may ignore votes for them.
    tried_leaders: Servers,
    /// Whether it has polled the others about its leader in this role, instead of answering them.
    pub(super) has_polled: bool,
    /// Whether it was able to count votes when this step began.
    was_counting: bool,
    was_withdrawn: bool,
    /// The peers that may have waited for a callback when this step began.
    held: Servers,
}

/// A notification that the server has read in this step.
#[derive(Clone, Copy)]
pub(super) struct Received {
    conn: ConnNumber,
    pub(super) peer: usize,
    pub(super) notification: Notification,
    is_answered: bool,
}

impl Links {
    pub(crate) fn on_notification(
        &mut self,
        conn: ConnNumber,
        peer: usize,
        notification: Notification,
    ) {
        self.step.notifications.push(Received {
            conn,
            peer,
            notification,
            is_answered: false,
        });
    }

    pub(super) fn on_election_send(&mut self, link: PeerLink, message: &PeerMessage) {
        if let (PeerMessage::Handshake { recipient, .. }, Some(peer)) = (message, link.peer) {
            // A name may resolve to another server than the intended one.
            if link.side == Side::Dialler && *recipient == id(peer).0 {
                self.voting.sent.insert(link.conn, (peer, None));
            }
        } else if let PeerMessage::Notification(notification) = message
            && let Some((peer, last)) = self.voting.sent.get_mut(&link.conn)
        {
            *last = Some(*notification);
            for received in &mut self.step.notifications {
                received.is_answered |= received.peer == *peer;
            }
        }
    }

    pub(super) fn on_election_close(&mut self, conn: ConnNumber, is_own: bool) {
        self.voting.sent.remove(&conn);
        if is_own && let Some(last) = self.step.notifications.iter().find(|it| it.conn == conn) {
            self.step.refused |= bit(last.peer);
        }
    }

    /// The server is about to change to `role`.
    pub(super) fn restart_voting(&mut self, role: Role) {
        self.step.has_changed_role = true;
        let known = |leader: ServerId| {
            let servers = (0..Servers::BITS as usize).filter(|server| id(*server) == leader);
            servers.map(bit).sum::<Servers>()
        };
        let voting = &mut self.voting;
        voting.lost_leader = match (self.role, role) {
            (Role::Following { leader, .. }, Role::Looking) => known(leader),
            _ => 0,
        };
        match role {
            Role::FollowingPrepare { leader } => voting.tried_leaders |= known(leader),
            Role::Leading { .. } | Role::Following { .. } => voting.tried_leaders = 0,
            Role::Looking | Role::LeadingPrepare { .. } => {}
        }
        voting.counted.clear();
        (voting.agreement, voting.has_polled, voting.was_counting) = (None, false, false);
    }

    pub(super) fn end_voting_step(&mut self) {
        self.voting.was_withdrawn = self.has_withdrawn;
        // A callback that is overdue after a pause ends only with the next complete step.
        if self.step.is_complete {
            self.voting.held = self.processes.called_peers(self.now, self.limits.tick);
        }
    }

    /// The peers whose notifications the server may have ignored in this step, or handled late.
    pub(crate) fn doubtful_peers(&self) -> Servers {
        let called = self.processes.called_peers(self.now, self.limits.tick);
        self.voting.held | called | self.step.refused
    }

    /// Whether the server has been a voting member of the same configuration throughout this step,
    /// and its peers have sent all that it knows.
    pub(super) fn is_settled_voter(&self, zab: &Summary, quorums: &QuorumModel) -> bool {
        self.step.is_complete
            && (self.standing, zab.standing) == (Some(Standing::Member), Standing::Member)
            && zab.role == self.role
            && !(self.has_met_impostor || self.voting.was_withdrawn)
            && !quorums.has_changed_in_step(self.server)
            && quorums.voters(quorums.known(self.server)) & bit(self.server) != 0
    }

    pub(super) fn check_voting(
        &mut self,
        zab: &Summary,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let is_idle = self.role != Role::Looking || !self.step.is_complete;
        if is_idle && self.step.notifications.is_empty() {
            return Ok(());
        }
        let is_voter = self.is_settled_voter(zab, quorums);
        if self.role != Role::Looking {
            let must_answer = is_voter && !self.step.has_changed_role && !self.voting.has_polled;
            return self.check_answers(quorums, |it| {
                must_answer && it.notification.state == PeerState::Looking
            });
        }
        let senders = self.step.notifications.iter().map(|it| bit(it.peer));
        let doubtful = self.doubtful_peers();
        self.voting.lost_leader &= !senders.fold(doubtful, |set, sender| set | sender);
        if !is_voter {
            self.voting.lost_leader = 0;
        }
        // A server counts no votes while it installs a snapshot.
        let vote = zab.vote.filter(|_| is_voter && zab.settled);
        let was_counting = std::mem::replace(&mut self.voting.was_counting, vote.is_some());
        let Some(vote) = vote.filter(|_| was_counting) else {
            self.voting.counted.clear();
            self.voting.agreement = None;
            return Ok(());
        };
        let own = (
            zab.round,
            (u64::from(vote.epoch.0), vote.zxid.0, vote.leader.0),
        );
        self.count_ballots(own, quorums)?;
        let has_failover = self.limits.failover_timeout.is_some();
        self.check_answers(quorums, |it| {
            let Notification {
                vote,
                state,
                standing,
                ..
            } = it.notification;
            let is_poll = (vote, state, standing) == (None, PeerState::Looking, VoterState::Member);
            is_poll && has_failover
                || self
                    .ballot_of(it, quorums)
                    .is_some_and(|theirs| theirs != own)
        })?;
        self.check_broadcast(own)?;
        self.check_agreement(own, quorums)
    }

    /// The ballot in a notification, if a looking server must count it.
    fn ballot_of(&self, received: &Received, quorums: &QuorumModel) -> Option<Ballot> {
        let Notification {
            vote,
            round,
            state,
            standing,
        } = received.notification;
        let vote =
            vote.filter(|_| (state, standing) == (PeerState::Looking, VoterState::Member))?;
        let (sender, candidate) = (received.peer, index_of(ServerId(vote.2)));
        let rules = quorums.rules_of(self.server);
        // An impostor can raise the round so far that a new election keeps it.
        let counts = round < u64::MAX
            && rules
                .iter()
                .all(|it| it.has_weight(sender) && it.has_weight(candidate))
            && self.voting.tried_leaders & bit(candidate) == 0
            && self.doubtful_peers() & bit(sender) == 0;
        counts.then_some((round, vote))
    }

    fn count_ballots(&mut self, own: Ballot, quorums: &QuorumModel) -> Result<(), Violation> {
        let doubtful = self.doubtful_peers();
        self.voting
            .counted
            .retain(|peer, _| doubtful & bit(*peer) == 0);
        for index in 0..self.step.notifications.len() {
            let received = self.step.notifications[index];
            let ballot = self.ballot_of(&received, quorums);
            // The quorum may have been lost for a moment, which restarts the wait.
            if self.voting.counted.remove(&received.peer) == Some(own) && ballot != Some(own) {
                self.voting.agreement = None;
            }
            if let Some(ballot) = ballot {
                self.voting.counted.insert(received.peer, ballot);
                self.require(Rule::PromptVote, ballot <= own, || {
                    format!(
                        "ignores a better vote or a later round of {}",
                        server_name(received.peer)
                    )
                })?;
            }
        }
        Ok(())
    }

    /// Without a working link, the answer waits for a dial.
    fn check_answers(
        &self,
        quorums: &QuorumModel,
        needs_answer: impl Fn(&Received) -> bool,
    ) -> Result<(), Violation> {
        let voters = quorums.voters(quorums.known(self.server)) & !self.doubtful_peers();
        for received in &self.step.notifications {
            let mut links = self.voting.sent.values();
            let is_linked = links.any(|(peer, last)| *peer == received.peer && last.is_some());
            if is_linked && voters & bit(received.peer) != 0 && needs_answer(received) {
                self.require(Rule::PromptVote, received.is_answered, || {
                    format!(
                        "does not answer {}, which is looking",
                        server_name(received.peer)
                    )
                })?;
            }
        }
        Ok(())
    }

    fn check_broadcast(&self, (round, vote): Ballot) -> Result<(), Violation> {
        for (peer, last) in self.voting.sent.values() {
            let Some(last) = last else { continue };
            let is_current =
                (last.state, last.round, last.vote) == (PeerState::Looking, round, Some(vote));
            self.require(Rule::PromptVote, is_current, || {
                format!(
                    "has not sent {} its vote of round {round}",
                    server_name(*peer)
                )
            })?;
        }
        Ok(())
    }

    /// Once a quorum and its candidate agree, the server waits for a better vote only if a voter is
    /// left that could send one.
    fn check_agreement(&mut self, own: Ballot, quorums: &QuorumModel) -> Result<(), Violation> {
        let peers = self.voting.counted.iter().filter(|(_, it)| **it == own);
        let peers = peers.fold(0, |set, (peer, _)| set | bit(*peer));
        let (agreeing, candidate) = (peers | bit(self.server), index_of(ServerId(own.1.2)));
        let known = quorums.known(self.server);
        let earlier = self.voting.agreement.take();
        let is_enough = quorums.is_enough_for_epoch(self.server, agreeing);
        if peers == 0 || agreeing & bit(candidate) == 0 || !is_enough {
            return Ok(());
        }
        let agreement = earlier
            .filter(|(ballot, _)| *ballot == own)
            .unwrap_or((own, self.now));
        self.voting.agreement = Some(agreement);
        // After a dial timeout without a quorum, the server starts afresh.
        let is_recent = self.now - self.role_since < self.limits.tick.min(SECOND);
        let absent = if is_recent {
            self.voting.lost_leader
        } else {
            0
        };
        let rules = quorums.rules_known(known);
        let is_unanimous = rules
            .iter()
            .all(|it| it.weighted() & !(agreeing | absent) == 0);
        let waited = self.now - agreement.1;
        let may_wait = !is_unanimous && waited <= FINALIZE_WAIT.min(self.limits.tick);
        self.require(Rule::PromptVote, may_wait, || {
            format!(
                "is still looking, although [{}] have agreed on {} for {} ms",
                names(agreeing),
                server_name(candidate),
                waited / 1_000
            )
        })
    }
}
