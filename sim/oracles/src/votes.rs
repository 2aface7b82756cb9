//! Compares elections with the notifications that reached the servers. A server leads only if a quorum agrees. A server
//! follows only a leader on which a quorum agrees, or a server that claims to lead.

use crate::collections::SortedMap;
use crate::peer_frames::{Notification, PeerState, Reader, Said};
use crate::quorum_model::{QuorumRule, Servers, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::ConnNumber;
use sim_script::names::server_name;
use zab_core::{Role, Summary};

/// Epoch, zxid and server.
type Vote = (u64, u64, u64);

/// What every server has heard.
#[derive(Clone, Debug)]
pub struct Votes {
    /// By connection: on the election port only the dialler sends.
    readers: SortedMap<ConnNumber, Reader>,
    /// By who heard it.
    ears: Vec<Ear>,
}

/// The notifications that a server has heard since its start.
#[derive(Clone, Debug, Default)]
struct Ear {
    /// By round and sender: votes of the server's present round and of later rounds.
    votes: SortedMap<(u64, usize), Vec<Vote>>,
    /// By sender: the decided votes, or `None` for a sender that looks again. The latest statement comes last; earlier
    /// statements were heard in the present step.
    settled: SortedMap<usize, Vec<Option<(Vote, PeerState)>>>,
    /// Whether the adversary suggested the server's leader, without an election.
    was_told: bool,
}

impl Votes {
    pub fn new(servers: usize) -> Self {
        Votes {
            readers: SortedMap::new(),
            ears: vec![Ear::default(); servers],
        }
    }

    /// A server starts, and has forgotten earlier notifications.
    pub fn started(&mut self, server: usize) {
        self.ears[server] = Ear::default();
    }

    /// A server is told whom to follow.
    pub fn suggested(&mut self, server: usize) {
        self.ears[server].was_told = true;
    }

    /// Bytes of an election have reached a server; returns the notifications in them. Malformed bytes are not judged here.
    pub fn heard(
        &mut self,
        conn: ConnNumber,
        (from, to): (usize, usize),
        bytes: &[u8],
    ) -> Vec<Notification> {
        let reader = self.readers.entry(conn).or_default();
        let mut heard = Vec::new();
        for said in reader.push(bytes).unwrap_or_default() {
            if let Said::Notification(notification) = said {
                self.ears[to].heard(from, &notification);
                heard.push(notification);
            }
        }
        heard
    }

    /// A server has taken a step: if the step ended an election, a quorum of the heard votes must agree. `listed` are
    /// the voters, where elections alone name leaders.
    pub fn stepped(
        &mut self,
        server: usize,
        was: Option<Role>,
        now: &Summary,
        listed: Option<&QuorumRule>,
    ) -> Result<(), Violation> {
        if listed.is_some_and(|rule| !rule.votes(server)) {
            return Ok(());
        }
        let ear = &mut self.ears[server];
        let was_told = std::mem::take(&mut ear.was_told);
        ear.votes = ear.votes.split_off(&(now.round, 0));
        let has_looked = matches!(was, None | Some(Role::Looking));
        let has_decided = matches!(
            now.role,
            Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. }
        );
        let decided = now.vote.filter(|_| has_looked && has_decided && !was_told);
        let judged = decided.zip(listed).map_or(Ok(()), |(vote, listed)| {
            let vote = (u64::from(vote.epoch.0), vote.zxid.0, vote.leader.0);
            ear.is_enough(server, (now.round, vote), listed)
        });
        ear.settle();
        judged
    }
}

impl Ear {
    fn heard(&mut self, from: usize, said: &Notification) {
        let looks = said.state == PeerState::Looking;
        let decided = said.vote.filter(|_| !looks).map(|vote| (vote, said.state));
        if looks || decided.is_some() {
            self.settled.entry(from).or_default().push(decided);
        }
        let Some(vote) = said.vote else {
            return;
        };
        let votes = self.votes.entry((said.round, from)).or_default();
        if !votes.contains(&vote) {
            votes.push(vote);
        }
    }

    /// A quorum voted for the same in this round, or follows the one who is voted for.
    fn is_enough(
        &self,
        own: usize,
        (round, vote): (u64, Vote),
        listed: &QuorumRule,
    ) -> Result<(), Violation> {
        if listed.is_quorum(self.agreeing(own, round, vote))
            || listed.is_quorum(self.following(vote))
            || self.says_that_it_leads(vote)
        {
            return Ok(());
        }
        let seen = format!(
            "{} ends round {round} for {vote:x?}, having heard {:x?} and {:x?}",
            server_name(own),
            self.votes,
            self.settled
        );
        Err(Rule::ElectionQuorum.violated(seen).server(own))
    }

    /// Who voted for the same in this round, its own vote among them.
    fn agreeing(&self, own: usize, round: u64, vote: Vote) -> Servers {
        let votes = self.votes.range((round, 0)..=(round, usize::MAX));
        let agree = votes.filter(|(_, votes)| votes.contains(&vote));
        agree.fold(bit(own), |set, ((_, from), _)| set | bit(*from))
    }

    /// Who follows the same leader in its epoch, that leader among them.
    fn following(&self, (epoch, _, leader): Vote) -> Servers {
        let agrees = |(said, _): &(Vote, PeerState)| (said.0, said.2) == (epoch, leader);
        let leads = |server: usize, (said, state): &(Vote, PeerState)| {
            *state == PeerState::Leading
                && said.0 == epoch
                && u64::try_from(server + 1) == Ok(leader)
        };
        let mut all = self.settled.iter();
        if all.any(|(server, said)| said.iter().flatten().any(|said| leads(*server, said))) {
            let said = self.settled.iter();
            said.filter(|(_, said)| said.iter().flatten().any(agrees))
                .fold(0, |set, (server, _)| set | bit(*server))
        } else {
            0
        }
    }

    /// Who hears less than a quorum may take the word of a leader that hears one.
    fn says_that_it_leads(&self, vote: Vote) -> bool {
        let said = |server: usize| self.settled.get(&server).into_iter().flatten().flatten();
        let server = usize::try_from(vote.2).expect("a few servers") - 1;
        said(server).any(|said| *said == (vote, PeerState::Leading))
    }

    /// The step is over: what was said before the last word does not matter any more.
    fn settle(&mut self) {
        for said in self.settled.values_mut() {
            said.drain(..said.len().saturating_sub(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::DurableStanding;

    const VOTE: Vote = (1, 1 << 32, 1);

    fn said(round: u64, vote: Vote, state: PeerState) -> Notification {
        Notification {
            vote: Some(vote),
            round,
            state,
            standing: DurableStanding::Member,
        }
    }

    #[test]
    fn votes_count_in_their_round_only() {
        let mut ear = Ear::default();
        ear.heard(1, &said(4, VOTE, PeerState::Looking));
        ear.heard(2, &said(5, VOTE, PeerState::Looking));
        assert_eq!(ear.agreeing(0, 5, VOTE), 0b101);
        ear.heard(1, &said(5, VOTE, PeerState::Looking));
        assert_eq!(ear.agreeing(0, 5, VOTE), 0b111);
        assert_eq!(ear.agreeing(0, 5, (1, 1 << 32, 2)), 0b001);
    }

    #[test]
    fn a_leader_that_comes_back_without_a_vote_does_not_lead() {
        let mut ear = Ear::default();
        let led_by_third = (VOTE.0, VOTE.1, 3);
        ear.heard(2, &said(4, led_by_third, PeerState::Leading));
        assert!(ear.says_that_it_leads(led_by_third));
        let wiped = Notification {
            vote: None,
            ..said(1, VOTE, PeerState::Looking)
        };
        ear.heard(2, &wiped);
        ear.settle();
        assert!(!ear.says_that_it_leads(led_by_third));
    }

    #[test]
    fn followers_count_only_beside_their_leader() {
        let mut ear = Ear::default();
        ear.heard(1, &said(4, VOTE, PeerState::Following));
        ear.heard(2, &said(9, VOTE, PeerState::Following));
        assert_eq!(ear.following(VOTE), 0);
        ear.heard(0, &said(7, (1, 9, 1), PeerState::Leading));
        assert_eq!(ear.following(VOTE), 0b111);
        ear.heard(2, &said(10, VOTE, PeerState::Looking));
        assert_eq!(
            ear.following(VOTE),
            0b111,
            "it may have looked after the election ended"
        );
        ear.settle();
        assert_eq!(ear.following(VOTE), 0b011);
    }
}
