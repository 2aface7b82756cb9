//! Exactly when a `Member` reports, answers and expires.
//!
//! With a tick of 2 s and a timeout of 6 s, a report allows answers for 3.5 s. Its session expires
//! at the first half second that is more than 8 s after it.

use crate::voters::{Voters, id, server};
use session::lease::{Member, Message};
use session::{Epoch, Instant};
use std::time::Duration;

const TICK: Duration = Duration::from_secs(2);
const SESSION: usize = 0;

fn with_ticks(ticks_ms: &[u64]) -> Voters {
    let mut voters = Voters::new(ticks_ms);
    voters.open(6_000);
    voters
}

fn voters(count: usize) -> Voters {
    with_ticks(&vec![2_000; count])
}

fn ping_at(voters: &mut Voters, host: usize, ms: u64) {
    voters.run_until(ms);
    voters.touch(host, SESSION);
    voters.step();
}

fn expiry_ms(mut voters: Voters) -> Option<u64> {
    voters.run_until(40_000);
    voters.sessions[SESSION].expired_ms
}

#[track_caller]
fn assert_answers_until(voters: &Voters, host: usize, ms: u64) {
    let around = [ms * 1_000 - 1, ms * 1_000].map(Instant::from_micros);
    let answers = around.map(|at| voters.hosts[host].member.may_answer(id(SESSION), at));
    assert_eq!(answers, [true, false]);
}

#[test]
fn a_ping_gives_a_lease_to_its_own_member_and_session_only() {
    for count in 1..=5 {
        for host in 0..count {
            let mut voters = voters(count);
            let silent = voters.open(6_000);
            ping_at(&mut voters, host, 1_200);
            assert_answers_until(&voters, host, 4_700);
            for other in 0..count {
                assert_eq!(voters.may_answer(other, SESSION), other == host);
                assert!(!voters.may_answer(other, silent));
            }
            assert_eq!(expiry_ms(voters), Some(9_500));
        }
    }
}

#[test]
fn a_lease_counts_from_the_report_and_not_from_its_confirmation() {
    let mut voters = voters(3);
    voters.hosts[1].receives = false;
    ping_at(&mut voters, 1, 1_000);
    voters.run_until(3_000);
    assert!(!voters.may_answer(1, SESSION));
    voters.heal(1);
    voters.step();
    assert_answers_until(&voters, 1, 4_500);
}

#[test]
fn a_report_is_confirmed_although_later_ones_have_arrived() {
    let mut voters = voters(2);
    voters.hosts[1].receives = false;
    ping_at(&mut voters, 1, 0);
    voters.run_until(1_500);
    voters.heal(1);
    voters.step();
    assert_answers_until(&voters, 1, 3_500);
}

#[test]
fn a_voter_that_joins_after_the_quorum_changes_no_deadline() {
    let mut voters = voters(3);
    voters.cut(2);
    voters.run_until(2_900);
    voters.join(2);
    assert_eq!(expiry_ms(voters), Some(8_500));
}

#[test]
fn a_ping_that_can_be_answered_waits_for_the_next_report() {
    let mut voters = voters(3);
    ping_at(&mut voters, 1, 200);
    ping_at(&mut voters, 1, 300);
    voters.run_until(1_200);
    assert_answers_until(&voters, 1, 3_700);
    voters.step();
    assert_answers_until(&voters, 1, 4_700);
}

#[test]
fn a_member_without_confirmations_reports_twice_per_tick_despite_pings() {
    let mut member = Member::new(server(1), [server(0)], TICK);
    let mut reports = Vec::new();
    for ms in 0..3_000 {
        let now = Instant::from_millis(ms);
        if ms == 100 || ms == 2_500 {
            member.join(Epoch(1), server(0), now);
        }
        member.touch(id(SESSION), now);
        assert_eq!(member.advance(now), []);
        reports.extend(member.poll_message().map(|(to, _)| (ms, to)));
    }
    let expected = [100, 1_100, 2_100, 2_500].map(|ms| (ms, server(0)));
    assert_eq!(reports, expected);
}

#[test]
fn confirmations_and_expiries_need_a_majority() {
    for count in 1..=5 {
        for reachable in 1..=count {
            let is_majority = 2 * reachable > count;
            for cut_ms in [0, 500] {
                let mut voters = voters(count);
                voters.run_until(cut_ms);
                (reachable..count).for_each(|host| voters.cut(host));
                ping_at(&mut voters, 0, 1_000);
                assert_eq!(voters.may_answer(0, SESSION), is_majority);
                if cut_ms == 0 {
                    assert_eq!(expiry_ms(voters), is_majority.then_some(9_500));
                }
            }
        }
    }
}

#[test]
fn only_voters_of_the_same_epoch_count() {
    let now = Instant::ZERO;
    for (peer, epoch, counts) in [(1, 2, true), (1, 1, false), (1, 3, false), (7, 2, false)] {
        // A member is a voter even if the list omits it.
        let mut leader = Member::new(server(0), [server(1)], TICK);
        let mut follower = Member::new(server(peer), [server(0)], TICK);
        leader.open(id(SESSION), 6_000, now);
        leader.join(Epoch(2), server(0), now);
        follower.join(Epoch(epoch), server(0), now);
        assert_eq!(follower.advance(now), []);
        leader.receive(server(peer), follower.poll_message().unwrap().1, now);
        assert_eq!(leader.advance(now), []);
        assert_eq!(leader.poll_message().is_some(), counts);
        let expired = leader.advance(Instant::from_millis(8_500));
        assert_eq!(expired, Vec::from_iter(counts.then(|| id(SESSION))));
    }
}

#[test]
fn a_closed_session_is_neither_answered_nor_expired() {
    for successor in [None, Some(1)] {
        let mut voters = voters(2);
        ping_at(&mut voters, 1, 0);
        for host in &mut voters.hosts {
            host.member.close(id(SESSION));
        }
        ping_at(&mut voters, 1, 1_000);
        assert!(!voters.may_answer(1, SESSION));
        if let Some(successor) = successor {
            voters.elect(successor);
            voters.join(0);
        }
        assert_eq!(expiry_ms(voters), None);
    }
}

#[test]
fn a_session_that_has_expired_gets_no_lease_before_its_close_is_applied() {
    let mut member = Member::new(server(0), [], TICK);
    member.join(Epoch(1), server(0), Instant::ZERO);
    member.open(id(SESSION), 6_000, Instant::ZERO);
    let mut times = (0..20).map(|half| Instant::from_millis(half * 500));
    let now = times.find(|now| !member.advance(*now).is_empty()).unwrap();
    member.join(Epoch(1), server(0), now);
    member.touch(id(SESSION), now);
    assert_eq!(member.advance(now), []);
    assert!(!member.may_answer(id(SESSION), now));
}

#[test]
fn a_ping_that_was_lost_with_its_link_is_reported_again_at_once() {
    let mut voters = voters(3);
    voters.cut(1);
    ping_at(&mut voters, 1, 1_000);
    voters.run_until(1_300);
    voters.join(1);
    voters.step();
    assert_answers_until(&voters, 1, 4_800);
}

#[test]
fn a_ping_that_reached_the_leader_before_its_term_is_reported_again() {
    let mut voters = voters(3);
    (voters.hosts[1].member).join(Epoch(2), server(0), Instant::ZERO);
    ping_at(&mut voters, 1, 0);
    voters.elect(0);
    voters.run_until(2_050);
    assert_answers_until(&voters, 1, 5_500);
}

#[test]
fn rejoins_and_restarts_of_followers_change_no_deadline() {
    let mut voters = voters(3);
    ping_at(&mut voters, 1, 1_000);
    voters.run_until(3_000);
    voters.join(0);
    voters.join(1);
    voters.restart(2);
    voters.step();
    assert_answers_until(&voters, 1, 4_500);
    assert_eq!(expiry_ms(voters), Some(9_500));
}

#[test]
fn a_session_gets_time_to_move_if_its_member_fails() {
    let mut voters = voters(3);
    ping_at(&mut voters, 1, 1_000);
    voters.run_until(3_500);
    voters.cut(1);
    assert_eq!(expiry_ms(voters), Some(11_500));
}

#[test]
fn a_successor_continues_the_timeouts_of_the_newest_table() {
    // The old leader knows that its last round has ended. The others know of the round before.
    for (successor, voter, expected) in [(0, 2, 10_500), (2, 0, 10_500), (2, 1, 11_500)] {
        let mut voters = voters(3);
        voters.step();
        voters.cut(2);
        ping_at(&mut voters, 1, 1_000);
        voters.run_until(6_000);
        voters.elect(successor);
        voters.join(voter);
        assert_eq!(expiry_ms(voters), Some(expected), "{successor} {voter}");
    }
}

#[test]
fn a_successor_gives_full_timeouts_if_only_a_restarted_voter_knew_of_a_lease() {
    for count in 3..=5 {
        let mut voters = voters(count);
        let (outdated, restarted) = (count / 2 + 1..count, 1..count / 2 + 1);
        voters.run_until(6_000);
        outdated.clone().for_each(|host| voters.cut(host));
        ping_at(&mut voters, 0, 7_000);
        voters.cut(0);
        voters.elect(count - 1);
        outdated.for_each(|host| voters.join(host));
        restarted.for_each(|host| voters.restart(host));
        assert_eq!(expiry_ms(voters), Some(15_550));
    }
}

#[test]
fn a_member_that_has_missed_changes_acknowledges_none_until_it_has_the_table() {
    let mut voters = voters(3);
    voters.run_until(6_000);
    voters.cut(2);
    ping_at(&mut voters, 0, 6_000);
    voters.cut(1);
    voters.join(2);
    voters.hosts[2].sends = false;
    voters.run_until(7_050);
    let sent = voters.in_flight.iter().filter(|(from, ..)| *from == 2);
    assert_eq!(sent.count(), 1, "only its report");
    voters.elect(2);
    voters.join(1);
    assert_eq!(expiry_ms(voters), Some(15_550));
}

#[test]
fn a_successor_with_a_shorter_tick_shortens_no_lease() {
    let mut voters = with_ticks(&[4_000, 4_000, 400]);
    ping_at(&mut voters, 1, 0);
    assert_answers_until(&voters, 1, 5_000);
    voters.elect(2);
    voters.join(1);
    ping_at(&mut voters, 1, 50);
    assert_answers_until(&voters, 1, 5_000);
    assert_eq!(expiry_ms(voters), Some(10_150));
}

#[test]
fn a_successor_honours_the_leases_that_were_given_until_its_quorum_joined() {
    for join in [Voters::join, Voters::restart] {
        let mut voters = voters(3);
        voters.run_until(1_000);
        voters.elect(2);
        ping_at(&mut voters, 0, 6_000);
        ping_at(&mut voters, 0, 12_000);
        assert_answers_until(&voters, 0, 15_500);
        join(&mut voters, 1);
        assert_eq!(expiry_ms(voters), Some(20_500));
    }
}

#[test]
fn a_report_from_before_a_restart_gives_no_lease() {
    for origin_ms in [0, 1_500] {
        // Either the restarted member or the third one ends the old round.
        for sends in [true, false] {
            let mut voters = voters(3);
            (voters.hosts[1].receives, voters.hosts[2].receives) = (false, false);
            ping_at(&mut voters, 1, 0);
            voters.run_until(1_500);
            voters.hosts[1].origin_ms = origin_ms;
            voters.restart(1);
            voters.hosts[1].sends = sends;
            voters.hosts[2].receives = !sends;
            voters.run_until(2_050);
            assert!(!voters.may_answer(1, SESSION), "{origin_ms} {sends}");
            voters.heal(1);
            ping_at(&mut voters, 1, 3_000);
            assert_answers_until(&voters, 1, 6_500 - origin_ms);
        }
    }
}

#[test]
fn a_restart_loses_no_report_of_another_member() {
    let mut voters = voters(2);
    voters.hosts[1].receives = false;
    ping_at(&mut voters, 0, 0);
    assert!(!voters.may_answer(0, SESSION));
    voters.hosts[1].origin_ms = voters.now_ms;
    voters.restart(1);
    voters.step();
    assert_answers_until(&voters, 0, 3_500);
}

#[test]
fn a_confirmation_that_the_transport_kept_during_a_restart_gives_no_lease() {
    let mut voters = voters(3);
    voters.hosts[1].receives = false;
    ping_at(&mut voters, 1, 0);
    voters.run_until(7_000);
    let queued = voters.in_flight.clone();
    voters.restart(1);
    voters.in_flight = queued;
    assert_eq!(expiry_ms(voters), Some(8_500));
}

#[test]
fn messages_survive_serialisation() {
    let mut voters = voters(2);
    voters.is_slow = true;
    voters.touch(1, SESSION);
    while voters.now_ms < 2_000 {
        voters.step();
        for (.., message) in &mut voters.in_flight {
            let bytes = postcard::to_vec(message).unwrap();
            *message = postcard::from_bytes::<Message>(&bytes).unwrap();
        }
    }
    assert_answers_until(&voters, 1, 3_500);
}

/// `Voters` also asserts that no session expires twice, or while its client trusts it.
#[test]
fn a_member_that_has_loaded_a_snapshot_answers_and_expires_its_sessions() {
    // The first is the leader, which does not know that it is deposed.
    for behind in [0, 1] {
        let mut voters = voters(3);
        let kept = voters.open(20_000);
        voters.run_until(1_000);
        voters.cut(behind);
        voters.elect(2);
        voters.join(1 - behind);
        voters.run_until(12_000);
        assert!(voters.sessions[SESSION].expired_ms.is_some());
        let added = voters.open(6_000);

        voters.load_snapshot(behind);
        voters.join(behind);
        for session in [SESSION, kept, added] {
            voters.touch(behind, session);
        }
        voters.run_until(13_500);
        let answers = [SESSION, kept, added].map(|session| voters.may_answer(behind, session));
        assert_eq!(answers, [false, true, true]);

        voters.elect(behind);
        voters.join(2);
        voters.run_until(40_000);
        assert!(voters.sessions.iter().all(|it| it.expired_ms.is_some()));
    }
}

/// Otherwise one report's confirmation would fit the other.
#[test]
fn two_reports_at_the_same_instant_differ() {
    let (mut member, now) = (Member::new(server(1), [server(0)], TICK), Instant::ZERO);
    let [first, second] = [(); 2].map(|()| {
        member.join(Epoch(1), server(0), now);
        assert_eq!(member.advance(now), []);
        postcard::to_vec(&member.poll_message().unwrap()).unwrap()
    });
    assert_ne!(first, second);
}
