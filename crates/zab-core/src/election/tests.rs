//! Tests of vote ordering and counting. `Leaning` means that a quorum agrees, but a better vote may
//! still arrive.

use super::*;
use crate::quorum::QuorumRule;
use PeerState::{Following, Leading, Looking};
use core::assert_matches;
use std::vec::Vec;
use zk_types::{Epoch, Zxid};

fn voters(count: u64) -> ServerSet {
    (1..=count).map(ServerId).collect()
}

fn vote(epoch: u32, counter: u32, leader: u64) -> Vote {
    Vote {
        epoch: Epoch(epoch),
        zxid: Zxid::new(Epoch(epoch), counter),
        leader: ServerId(leader),
    }
}

fn notification(state: PeerState, round: u64, vote: Vote) -> Notification {
    Notification {
        vote: Some(vote),
        round,
        state,
        standing: Standing::Member,
    }
}

/// Round 1 at server `me`, among `count` voters.
fn election(me: u64, count: u64, own: Vote) -> Election {
    Election::new(ServerId(me), voters(count), Standing::Member, 1, Some(own))
}

impl Election {
    fn receive(&mut self, from: u64, state: PeerState, round: u64, vote: Vote) -> Recipients {
        self.on_notification(ServerId(from), &notification(state, round, vote))
    }
}

fn verdict(election: &Election, count: u64) -> Verdict {
    verdict_without(election, count, ServerSet::EMPTY)
}

fn verdict_without(election: &Election, count: u64, unreachable: ServerSet) -> Verdict {
    let rule = &QuorumRule::majority(voters(count).iter());
    let (lost, former) = (ServerSet::EMPTY, &[]);
    election.verdict(&Electorate { rule, lost, former }, unreachable)
}

/// The example of `zab.md` §6: a longer log of an older epoch must lose.
#[test]
fn a_later_epoch_beats_a_larger_counter() {
    assert!(is_better(&vote(2, 1, 2), &vote(1, 2, 1)));
    assert!(is_better(&vote(2, 2, 1), &vote(2, 1, 2)));
    assert!(is_better(&vote(2, 1, 2), &vote(2, 1, 1)));
}

#[test]
fn the_order_of_votes_is_total() {
    let all: Vec<Vote> = (0..3)
        .flat_map(|e| (0..3).flat_map(move |c| (1..3).map(move |l| vote(e, c, l))))
        .collect();
    for a in &all {
        for b in &all {
            assert_eq!(
                u8::from(is_better(a, b)) + u8::from(is_better(b, a)),
                u8::from(a != b)
            );
            for c in &all {
                assert!(!(is_better(a, b) && is_better(b, c)) || is_better(a, c));
            }
        }
    }
}

#[test]
fn any_order_of_messages_ends_with_the_best_vote() {
    for order in 0..6_usize {
        let owns = [vote(1, 4, 1), vote(2, 0, 2), vote(1, 9, 3)];
        let mut all: Vec<Election> = (1..=3)
            .map(|me| election(me, 3, owns[usize::try_from(me - 1).unwrap()]))
            .collect();
        let mut queue: Vec<(u64, u64)> =
            (1..=3).flat_map(|a| (1..=3).map(move |b| (a, b))).collect();
        queue.rotate_left(order);
        let mut turn = crate::tests::bound("the notifications never end");
        while let Some((from, to)) = queue.pop() {
            turn();
            let sender = &all[usize::try_from(from - 1).unwrap()];
            let received = notification(Looking, sender.round(), sender.vote().unwrap());
            let recipients =
                all[usize::try_from(to - 1).unwrap()].on_notification(ServerId(from), &received);
            match recipients {
                Recipients::None => {}
                Recipients::One(server) => queue.push((to, server.0)),
                Recipients::All => queue.extend((1..=3).map(|other| (to, other))),
            }
        }
        for server in &all {
            assert_eq!(server.vote(), Some(owns[1]));
            assert_matches!(verdict(server, 3), Verdict::Decided { vote, .. } if vote == owns[1]);
        }
    }
}

#[test]
fn a_quorum_waits_for_other_voters_unless_they_are_unreachable() {
    let best = vote(1, 1, 3);
    let mut server = election(2, 3, vote(1, 1, 2));
    server.receive(3, Looking, 1, best);
    assert_eq!(verdict(&server, 3), Verdict::Leaning(best));
    let crashed = [ServerId(1)].into_iter().collect();
    assert_matches!(verdict_without(&server, 3, crashed),
        Verdict::Decided { vote, .. } if vote == best);
}

#[test]
fn votes_of_followers_do_not_elect_a_vanished_leader() {
    let crashed = vote(4, 7, 3);
    let mut server = election(1, 5, vote(4, 7, 1));
    for from in [2, 4, 5] {
        server.receive(from, Following, 9, crashed);
    }
    assert_eq!(verdict(&server, 5), Verdict::Open);
    server.receive(3, Leading, 9, crashed);
    assert_matches!(verdict(&server, 5),
        Verdict::Decided { vote, round: 9, .. } if vote == crashed);
}

#[test]
fn a_looking_notification_withdraws_a_claim_to_lead() {
    let old = vote(4, 7, 3);
    let mut server = election(1, 3, vote(4, 7, 1));
    server.receive(3, Leading, 9, old);
    server.receive(3, Looking, 0, vote(4, 7, 3));
    server.receive(2, Following, 9, old);
    assert_eq!(verdict(&server, 3), Verdict::Open);
}

#[test]
fn a_wiped_leader_loses_its_claim_to_lead() {
    let old = vote(4, 7, 3);
    for (received, standing) in [
        (Some(vote(0, 0, 3)), Standing::Fresh),
        (None, Standing::Amnesiac),
    ] {
        let mut server = election(1, 3, vote(4, 7, 1));
        server.receive(3, Leading, 9, old);
        assert_eq!(server.best_claimed_leader(ServerSet::EMPTY), Some(old));
        let wiped = Notification {
            vote: received,
            round: 1,
            state: Looking,
            standing,
        };
        assert_eq!(
            server.on_notification(ServerId(3), &wiped),
            Recipients::None
        );
        assert_eq!(
            server.best_claimed_leader(ServerSet::EMPTY),
            None,
            "{standing:?}"
        );
    }
}

/// In the configuration that server 2 knows, server 1 may have no weight.
#[test]
fn a_connected_learner_with_a_worse_vote_counts_as_a_supporter() {
    let own = vote(1, 5, 1);
    let mut me = election(1, 3, own);
    me.receive(2, Looking, 1, vote(1, 4, 2));
    assert_eq!(verdict(&me, 3), Verdict::Open);
    me.join(ServerId(2));
    assert_eq!(verdict(&me, 3), Verdict::Leaning(own));
}

/// The server ignored the better vote while it followed, and the vote is not repeated soon.
#[test]
fn a_worse_vote_of_the_same_round_is_answered_and_an_equal_one_is_not() {
    let mut third = election(3, 3, vote(1, 5, 3));
    let worse = notification(Looking, 1, vote(1, 5, 2));
    assert_eq!(
        third.on_notification(ServerId(2), &worse),
        Recipients::One(ServerId(2))
    );
    assert_eq!(third.vote(), Some(vote(1, 5, 3)));
    let equal = notification(Looking, 1, vote(1, 5, 3));
    assert_eq!(third.on_notification(ServerId(2), &equal), Recipients::None);
}

#[test]
fn followers_count_only_in_the_same_round() {
    let own = vote(1, 1, 3);
    let mut me = election(3, 3, own);
    me.receive(1, Following, 2, own);
    assert_eq!(verdict(&me, 3), Verdict::Open);
    me.receive(1, Following, 1, own);
    assert_matches!(verdict(&me, 3), Verdict::Decided { vote, .. } if vote == own);
}

#[test]
fn an_amnesiac_server_follows_an_existing_leader() {
    let leader = vote(3, 0, 2);
    let mut server = Election::new(ServerId(1), voters(3), Standing::Amnesiac, 5, None);
    server.receive(2, Looking, 8, leader);
    server.receive(3, Looking, 8, leader);
    assert_eq!(verdict(&server, 3), Verdict::Open);
    server.receive(2, Leading, 8, leader);
    server.receive(3, Following, 8, leader);
    assert_matches!(verdict(&server, 3), Verdict::Decided { vote, .. } if vote == leader);
}

#[test]
fn votes_from_and_for_non_voters_are_ignored() {
    let mut server = election(1, 3, vote(1, 1, 1));
    assert_eq!(
        server.receive(9, Looking, 8, vote(9, 9, 2)),
        Recipients::None
    );
    assert_eq!(
        server.receive(2, Looking, 8, vote(9, 9, 700)),
        Recipients::None
    );
    assert_eq!((server.round(), server.vote()), (1, Some(vote(1, 1, 1))));
}

#[test]
fn members_ignore_votes_of_fresh_servers() {
    let mut server = election(1, 3, vote(1, 1, 1));
    let fresh = Notification {
        standing: Standing::Fresh,
        ..notification(Looking, 1, vote(7, 0, 3))
    };
    assert_eq!(
        server.on_notification(ServerId(3), &fresh),
        Recipients::None
    );
    assert_eq!(server.vote(), Some(vote(1, 1, 1)));
}

#[test]
fn the_winning_candidate_also_waits_for_better_votes() {
    let own = vote(1, 1, 3);
    let mut me = election(3, 5, own);
    for from in [1, 2] {
        me.receive(from, Looking, 1, own);
    }
    assert_eq!(verdict(&me, 5), Verdict::Leaning(own));
}

/// Server 1 of five and the looking servers vote for server 3, which may already lead.
fn voting_for_server_3(looking: &[u64], following: &[u64]) -> (Election, Vote) {
    let best = vote(1, 1, 3);
    let mut server = election(1, 5, vote(1, 1, 1));
    for from in looking {
        server.receive(*from, Looking, 1, best);
    }
    for from in following {
        server.receive(*from, Following, 1, best);
    }
    (server, best)
}

#[test]
fn the_decision_waits_for_the_candidates_own_notification() {
    let (server, best) = voting_for_server_3(&[2, 4], &[]);
    assert_eq!(verdict(&server, 5), Verdict::Leaning(best));
    let others = [3, 5].map(ServerId).into_iter().collect();
    let waits = verdict_without(&server, 5, others);
    assert_eq!(waits, Verdict::Leaning(best), "no other vote is awaited");
    let (mut server, best) = voting_for_server_3(&[2], &[4]);
    assert_eq!(verdict(&server, 5), Verdict::Open, "it may have vanished");
    server.receive(3, Looking, 1, best);
    assert_eq!(verdict(&server, 5), Verdict::Leaning(best));
    server.receive(3, Leading, 1, best);
    assert_matches!(verdict(&server, 5), Verdict::Decided { vote, .. } if vote == best);
}

#[test]
fn a_leader_must_itself_report_leading() {
    let (mut server, best) = voting_for_server_3(&[2], &[4]);
    server.receive(3, Following, 1, best);
    assert_eq!(verdict(&server, 5), Verdict::Leaning(best));
    let mut late = election(1, 5, vote(1, 1, 1));
    for from in [2, 3, 4] {
        late.receive(from, Following, 9, best);
    }
    assert_eq!(verdict(&late, 5), Verdict::Open);
}

#[test]
fn a_follower_from_another_round_does_not_decide_the_election() {
    let (mut server, best) = voting_for_server_3(&[2, 3, 4], &[]);
    server.receive(4, Following, 7, best);
    server.receive(3, Leading, 7, best);
    assert_eq!(verdict(&server, 5), Verdict::Leaning(best));
}

#[test]
fn finalize_reports_only_matching_votes_as_support() {
    let (mut server, best) = voting_for_server_3(&[2, 3], &[]);
    let worse = vote(1, 0, 5);
    server.receive(5, Looking, 1, worse);
    let support = [1, 2, 3].map(ServerId).into_iter().collect();
    let decided = Verdict::Decided {
        vote: best,
        round: 1,
        support,
    };
    assert_eq!(server.finalize(best), decided);
}

#[test]
fn a_learner_that_last_named_another_leader_does_not_end_the_wait() {
    let own = vote(1, 1, 2);
    let mut server = election(2, 3, own);
    server.receive(1, Leading, 1, vote(1, 1, 1));
    server.join(ServerId(1));
    assert_eq!(verdict(&server, 3), Verdict::Leaning(own));
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_any_decision_hurries_is_killed() {
    crate::tests::assert_killed(
        "any-decision-ends-the-wait",
        a_learner_that_last_named_another_leader_does_not_end_the_wait,
    );
}

#[test]
fn a_later_round_discards_the_votes_of_an_earlier_one() {
    let own = vote(1, 5, 1);
    let mut election = election(1, 5, own);
    election.receive(2, Looking, 1, own);
    election.receive(3, Looking, 2, own);
    assert_eq!(election.round(), 2);
    let counted: Vec<u64> = election.tally.keys().map(|voter| voter.0).collect();
    assert_eq!(counted, [1, 3]);
}
