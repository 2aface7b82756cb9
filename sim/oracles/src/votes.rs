//! Compares elections with the notifications that reached the servers. A server leads only if a quorum agrees. A server
//! follows only a leader on which a quorum agrees, or a server that claims to lead.

use crate::collections::SortedMap;
use crate::image::DurableStanding;
use crate::links::Links;
use crate::peer_frames::{Notification, PeerState, Reader, Said};
use crate::quorum_model::{Known, QuorumModel, Servers, bit, index_of, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::ConnNumber;
use sim_script::names::server_name;
use zab_core::{Role, Summary};
use zk_types::Standing;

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
    /// Whether the server belonged to an ensemble after its previous step. It then ignores fresh servers.
    has_joined: bool,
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
        from: usize,
        to: usize,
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

    /// Checks the election that a server's step has ended, if any.
    pub(crate) fn stepped(
        &mut self,
        was: Option<Role>,
        zab: &Summary,
        links: &Links,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let ear = &mut self.ears[index_of(zab.me)];
        let was_told = std::mem::take(&mut ear.was_told);
        ear.votes.retain(|(round, _), _| *round >= zab.round);
        let has_decided = matches!(was, None | Some(Role::Looking))
            && matches!(
                zab.role,
                Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. }
            );
        if has_decided && was_told {
            Rule::ElectionQuorum.excused("because the simulator suggested this leader");
        } else if has_decided {
            ear.check_decision(zab, links, quorums)?;
        }
        ear.has_joined = zab.standing != Standing::Fresh;
        ear.settle();
        Ok(())
    }
}

impl Ear {
    fn heard(&mut self, from: usize, said: &Notification) {
        let looks = said.state == PeerState::Looking;
        let counts = said.standing == DurableStanding::Member
            || said.standing == DurableStanding::Fresh && !self.has_joined;
        let vote = said.vote.filter(|_| counts);
        let decided = vote.filter(|_| !looks).map(|vote| (vote, said.state));
        if looks || decided.is_some() {
            self.settled.entry(from).or_default().push(decided);
        }
        let Some(vote) = vote else {
            return;
        };
        let votes = self.votes.entry((said.round, from)).or_default();
        if !votes.contains(&vote) {
            votes.push(vote);
        }
    }

    fn check_decision(
        &self,
        zab: &Summary,
        links: &Links,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let Some(vote) = zab.vote else { return Ok(()) };
        let (server, leader) = (index_of(zab.me), index_of(vote.leader));
        // The server has found a leader by dialling it, without an election.
        if links.has_epoch_from(leader) {
            return Ok(());
        }
        let vote = (u64::from(vote.epoch.0), vote.zxid.0, vote.leader.0);
        let mut agreeing = self.agreeing(server, zab.round, vote);
        if matches!(zab.standing, Standing::Damaged | Standing::Amnesiac) {
            agreeing &= !bit(server);
        }
        // A voter that asks to follow counts as a vote. It may not know of its promotion, or not be reachable.
        if leader == server
            && (zab.standing != Standing::Fresh || quorums.known(server) != Known::default())
        {
            agreeing |= links.waiting_voters();
        }
        Rule::ElectionQuorum.checked();
        if !quorums.was_quorum(server, agreeing) && !self.says_that_it_leads(vote) {
            let seen = format!(
                "{} elects {} in round {} with the votes of [{}]",
                server_name(server),
                server_name(leader),
                zab.round,
                names(agreeing)
            );
            return Err(Rule::ElectionQuorum.violated(seen).server(server));
        }
        let is_followed = self
            .settled
            .values()
            .flatten()
            .flatten()
            .any(|(theirs, _)| *theirs == vote);
        if leader == server && !is_followed {
            links.check_finalize_wait(agreeing, quorums)?;
        }
        Ok(())
    }

    /// Who voted for the same in this round, its own vote among them.
    fn agreeing(&self, own: usize, round: u64, vote: Vote) -> Servers {
        let votes = self.votes.range((round, 0)..=(round, usize::MAX));
        let agree = votes.filter(|(_, votes)| votes.contains(&vote));
        agree.fold(bit(own), |set, ((_, from), _)| set | bit(*from))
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
    fn a_member_ignores_the_votes_of_fresh_servers() {
        let mut ear = Ear {
            has_joined: true,
            ..Ear::default()
        };
        ear.heard(
            1,
            &Notification {
                standing: DurableStanding::Fresh,
                ..said(4, VOTE, PeerState::Looking)
            },
        );
        assert_eq!(ear.agreeing(0, 4, VOTE), 0b001);
    }
}
