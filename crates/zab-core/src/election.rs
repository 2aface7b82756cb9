//! Fast leader election: turns received votes into a verdict.
//!
//! The result is only a hint. Safety does not depend on it, because discovery decides who leads.
//! Source: `zab.md` §6; `zab/details.md` §6.1 and §6.2.

use crate::message::{Notification, PeerState, Vote};
use crate::quorum::Quorum;
use crate::server_set::ServerSet;
use crate::standing::{Electorate, counts_among};
use alloc::collections::BTreeMap;
use zk_types::{ServerId, Standing, mutant};

/// The state of one election.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Election {
    me: ServerId,
    voters: ServerSet,
    /// This server's voter state, which decides whose votes count; see `standing.rs`.
    standing: Standing,
    round: u64,
    /// This server's vote for itself; `None` if it may not be a candidate.
    own: Option<Vote>,
    vote: Option<Vote>,
    /// Votes of this round.
    tally: BTreeMap<ServerId, Vote>,
    /// The last notification of each server that is following or leading, in any round.
    settled: BTreeMap<ServerId, PeerDecision>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct PeerDecision {
    vote: Vote,
    round: u64,
    state: PeerState,
}

/// The servers to which this server must send its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipients {
    None,
    One(ServerId),
    All,
}

/// The outcome of the election so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// No quorum agrees.
    Open,
    /// A quorum agrees, but the server waits `finalize_wait` for a better vote.
    Leaning(Vote),
    /// Decided, in this round.
    Decided {
        vote: Vote,
        round: u64,
        support: ServerSet,
    },
}

impl Election {
    pub(crate) fn new(
        me: ServerId,
        voters: ServerSet,
        standing: Standing,
        round: u64,
        own: Option<Vote>,
    ) -> Self {
        let tally = own.iter().map(|vote| (me, *vote)).collect();
        let settled = BTreeMap::new();
        Election {
            me,
            voters,
            standing,
            round,
            own,
            vote: own,
            tally,
            settled,
        }
    }

    pub(crate) fn round(&self) -> u64 {
        self.round
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.vote
    }

    pub(crate) fn on_notification(
        &mut self,
        from: ServerId,
        received: &Notification,
    ) -> Recipients {
        let names_leader = received.vote.is_some();
        mutant!("outdated-decision-kept", names_leader = false);
        if received.state == PeerState::Looking || names_leader {
            // The sender's earlier decision is outdated, whether its new vote counts or not.
            self.settled.remove(&from);
        }
        let Some(vote) = received.vote else {
            return Recipients::None;
        };
        let counts = counts_among(self.standing, received.standing)
            && self.voters.contains(from)
            && self.voters.contains(vote.leader);
        if !counts || from == self.me {
            return Recipients::None;
        }
        match received.state {
            PeerState::Looking => self.on_looking(from, received.round, vote),
            PeerState::Following | PeerState::Leading => {
                let settled = PeerDecision {
                    vote,
                    round: received.round,
                    state: received.state,
                };
                self.settled.insert(from, settled);
                if received.round == self.round && self.own.is_some() {
                    self.tally.insert(from, vote);
                }
                Recipients::None
            }
        }
    }

    /// Changes this server's vote for itself.
    pub(crate) fn propose(&mut self, own: Vote) -> Recipients {
        self.own = Some(own);
        if self.vote.is_none_or(|vote| is_better(&own, &vote)) {
            self.set_vote(own);
            Recipients::All
        } else {
            Recipients::None
        }
    }

    /// Counts `server`, which has connected as a learner, as a supporter while this server votes
    /// for itself. It will follow any leader, but may still vote for itself if its own
    /// configuration gives this server no weight.
    pub(crate) fn join(&mut self, server: ServerId) {
        if let Some(vote) = self.vote.filter(|vote| vote.leader == self.me)
            && self
                .tally
                .get(&server)
                .is_none_or(|theirs| !is_better(theirs, &vote))
        {
            self.tally.insert(server, vote);
        }
    }

    /// Discards a server's earlier notifications.
    pub(crate) fn forget(&mut self, from: ServerId) {
        self.tally.remove(&from);
        self.settled.remove(&from);
    }

    fn on_looking(&mut self, from: ServerId, round: u64, vote: Vote) -> Recipients {
        let (Some(own), Some(mine)) = (self.own, self.vote) else {
            return Recipients::None;
        };
        if round < self.round {
            return Recipients::One(from);
        }
        let recipients = if round > self.round {
            self.join_round(round);
            self.set_vote(if is_better(&vote, &own) { vote } else { own });
            Recipients::All
        } else if is_better(&vote, &mine) {
            mutant!(
                "better-vote-ignored",
                if mine != own && self.standing == Standing::Member {
                    return Recipients::None;
                }
            );
            self.set_vote(vote);
            mutant!("better-vote-not-passed-on", {
                self.tally.insert(from, vote);
                return Recipients::None;
            });
            Recipients::All
        } else if vote != mine {
            // The sender may have dropped this server's vote while it was still following.
            mutant!("worse-vote-not-answered", return Recipients::None);
            Recipients::One(from)
        } else {
            Recipients::None
        };
        self.tally.insert(from, vote);
        recipients
    }

    fn join_round(&mut self, round: u64) {
        self.round = round;
        mutant!("votes-of-earlier-rounds-kept", return);
        self.tally.clear();
    }

    fn set_vote(&mut self, vote: Vote) {
        self.vote = Some(vote);
        self.tally.insert(self.me, vote);
    }

    /// Evaluates the votes, without waiting for those of `unreachable`.
    pub(crate) fn verdict(&self, quorum: &Electorate<'_>, unreachable: ServerSet) -> Verdict {
        // An existing leader has had the former voters that it needed, perhaps without this server.
        let former = &[];
        if let Some(verdict) = self.find_existing_leader(&Electorate { former, ..*quorum }) {
            return verdict;
        }
        let Some(vote) = self.vote else {
            return Verdict::Open;
        };
        let support: ServerSet = self
            .tally
            .iter()
            .filter(|(_, theirs)| **theirs == vote)
            .map(|(server, _)| *server)
            .collect();
        let decided = Verdict::Decided {
            vote,
            round: self.round,
            support,
        };
        if !quorum.is_quorum(support) {
            // The leader's own notification is enough: it has seen a quorum of votes.
            let is_leading = self.settled.get(&vote.leader).is_some_and(|received| {
                received.state == PeerState::Leading
                    && (received.round, received.vote) == (self.round, vote)
            });
            return if is_leading { decided } else { Verdict::Open };
        }
        // A server that connected as a learner is a supporter, even if its last notification named
        // another leader.
        let has_follower = self.settled.iter().any(|(server, settled)| {
            let follows = settled.vote.leader == vote.leader;
            mutant!("any-decision-ends-the-wait", follows = true);
            follows && settled.round == self.round && support.contains(*server)
        });
        let candidate_agrees = support.contains(vote.leader);
        // A quorum agrees. Decide at once if the candidate already leads, or if no reachable voter
        // is left to object. Followers alone prove nothing, because their leader may have crashed.
        if has_follower && self.is_leading(vote.leader) {
            decided
        } else if has_follower && !candidate_agrees {
            Verdict::Open
        } else if candidate_agrees
            && self
                .voters
                .iter()
                .all(|v| support.contains(v) || unreachable.contains(v))
        {
            decided
        } else {
            Verdict::Leaning(vote)
        }
    }

    /// Decides for `vote` after `finalize_wait` passed without a better one.
    pub(crate) fn finalize(&self, vote: Vote) -> Verdict {
        let support = self.tally.iter().filter(|(_, theirs)| **theirs == vote);
        let support = support.map(|(server, _)| *server).collect();
        Verdict::Decided {
            vote,
            round: self.round,
            support,
        }
    }

    /// Finds an existing leader: one that reports `Leading`, and on whose id and epoch a quorum
    /// agrees. The rounds and zxids of those votes may differ.
    fn find_existing_leader(&self, quorum: &impl Quorum) -> Option<Verdict> {
        self.settled.iter().find_map(|(server, received)| {
            let PeerDecision { vote, round, state } = received;
            if *state != PeerState::Leading || vote.leader != *server {
                return None;
            }
            let agreed = |other: &Vote| (other.leader, other.epoch) == (vote.leader, vote.epoch);
            let support: ServerSet = self
                .settled
                .iter()
                .filter(|(_, other)| agreed(&other.vote))
                .map(|(server, _)| *server)
                .collect();
            quorum.is_quorum(support).then_some(Verdict::Decided {
                vote: *vote,
                round: *round,
                support,
            })
        })
    }

    /// The best vote among servers that claim to lead.
    pub(crate) fn best_claimed_leader(&self, out_of_reach: ServerSet) -> Option<Vote> {
        let leads = |(server, received): (&ServerId, &PeerDecision)| {
            let leads = received.state == PeerState::Leading && received.vote.leader == *server;
            (leads && !out_of_reach.contains(*server)).then_some(received.vote)
        };
        let better = |one: Vote, other| if is_better(&one, &other) { one } else { other };
        self.settled.iter().filter_map(leads).reduce(better)
    }

    /// Whether `leader` is this server or has itself reported `Leading`. Its followers' votes are
    /// no evidence, because they still name it after it has crashed.
    fn is_leading(&self, leader: ServerId) -> bool {
        leader == self.me
            || self
                .settled
                .get(&leader)
                .is_some_and(|received| received.state == PeerState::Leading)
    }
}

/// The order of votes: epoch, then zxid, then server.
///
/// The epoch comes first because a longer log of an older epoch may miss what a later one
/// committed.
fn is_better(a: &Vote, b: &Vote) -> bool {
    mutant!("stale-follower-elected", return a.leader > b.leader);
    mutant!(
        "vote-compares-zxid-before-epoch",
        return (a.zxid.counter(), a.zxid, a.leader) > (b.zxid.counter(), b.zxid, b.leader)
    );
    (a.epoch, a.zxid, a.leader) > (b.epoch, b.zxid, b.leader)
}

#[cfg(test)]
mod tests;
