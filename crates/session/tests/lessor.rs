//! The deadlines and rounds of a `Lessor`, and what its successor inherits.
//!
//! With a tick of 2 s and a timeout of 6 s, a session expires at the first half second that is more
//! than 8 s after its activity.

use crate::at;
use session::lease::{ActivityTable, Terms};
use session::{Epoch, Liveness, ServerId, SessionId, Sessions};
use std::time::Duration;

type Lessor = session::lease::Lessor<char>;

const TICK: Duration = Duration::from_secs(2);
const ID: SessionId = SessionId(1);
const A: ServerId = ServerId(1);
const B: ServerId = ServerId(2);

fn sessions() -> Sessions {
    Sessions::from_entries([(ID, 6_000)])
}

fn term(epoch: u32, start_ms: u64) -> Lessor {
    Lessor::new(Epoch(epoch), TICK, &sessions(), at(start_ms))
}

/// Returns the changes.
fn round(lessor: &mut Lessor, ms: u64) -> ActivityTable {
    let changes = lessor.begin_round(at(ms));
    lessor.end_round(at(ms));
    changes
}

fn expiry_ms(lessor: &Lessor) -> u64 {
    let mut lessor = lessor.clone();
    // The time to move can postpone the deadline once.
    let expiry = (0..2).find_map(|_| {
        let deadline = lessor.expiry().next_deadline()?;
        (lessor.expire(deadline) == [ID]).then_some(deadline)
    });
    expiry.expect("the session expires").as_millis()
}

/// How long the session lasts under a leader that inherits `table`.
fn inherited_ms(table: &ActivityTable) -> u64 {
    let mut successor = term(9, 100_000);
    successor.on_table(A, table.clone(), |_| true);
    expiry_ms(&successor) - 100_000
}

/// The table of a term in which the session was silent for so long.
fn silent_for(epoch: u32, tick: Duration, seconds: u64) -> ActivityTable {
    let mut lessor = Lessor::new(Epoch(epoch), tick, &sessions(), at(50_000));
    for second in 0..=seconds {
        round(&mut lessor, 50_000 + second * 1_000);
    }
    lessor.into_table().unwrap()
}

#[test]
fn a_copy_forgets_an_unknown_session_after_its_deadline() {
    let none = Sessions::new();
    // This voter may only lag behind the session's creation.
    assert_eq!(silent_for(1, TICK, 8).forget_closed(&none), []);

    let mut copy = silent_for(1, TICK, 9);
    let other = Sessions::from_entries([(SessionId(2), 6_000)]);
    assert_eq!(copy.forget_closed(&other), [], "a scan is not due yet");
    assert_eq!(copy.forget_closed(&none), [ID]);
    assert_eq!(copy.sessions.len(), 0);
}

#[test]
fn a_copy_keeps_an_open_session_after_its_deadline() {
    let mut copy = silent_for(1, TICK, 9);
    let closed = [SessionId(2), SessionId(3)];
    let silent = copy.sessions[&ID];
    copy.sessions.extend(closed.map(|id| (id, silent)));
    assert_eq!(copy.forget_closed(&sessions()), closed);
    assert!(copy.sessions.contains_key(&ID));
}

#[test]
fn a_session_lasts_for_its_timeout_and_the_grace() {
    let mut lessor = term(1, 100);
    assert_eq!(lessor.terms(), Terms::new(TICK));
    assert_eq!(expiry_ms(&lessor), 8_600);
    for (renewed, expected) in [(599, 8_600), (600, 9_100)] {
        lessor.renew(ID, A, at(renewed));
        assert_eq!(expiry_ms(&lessor), expected);
    }
}

#[test]
fn a_timeout_under_a_lease_only_grows() {
    let mut lessor = term(1, 0);
    lessor.start(ID, 1_000, Some(A), at(1_000));
    assert_eq!(expiry_ms(&lessor), 9_500);
    lessor.start(ID, 7_000, Some(A), at(2_000));
    assert_eq!(expiry_ms(&lessor), 11_500);
    for (timeout_ms, expected) in [(1_000, 11_500), (7_000, 11_500), (9_000, 13_500)] {
        lessor.raise_timeout(ID, timeout_ms);
        assert_eq!(expiry_ms(&lessor), expected);
    }
}

#[test]
fn a_closing_session_is_renewed_only_for_a_successor_and_a_forgotten_one_leaves_no_trace() {
    let mut lessor = term(1, 0);
    assert!(lessor.mark_closing(ID));
    assert!(!lessor.mark_closing(ID));
    lessor.renew(ID, A, at(2_000));
    let changes = round(&mut lessor, 2_000);
    assert_eq!(lessor.expiry().liveness(ID), Liveness::Closing);
    assert_eq!(inherited_ms(&changes), 8_500);
    lessor.forget(ID);
    lessor.renew(ID, A, at(2_000));
    lessor.raise_timeout(ID, 9_000);
    assert_eq!(lessor.expiry().liveness(ID), Liveness::Unknown);
    lessor.start(ID, 1_000, None, at(2_000));
    assert_eq!(expiry_ms(&lessor), 5_500);
}

#[test]
fn the_timeout_counts_from_a_servers_last_report_unless_a_ping_was_overdue() {
    for (server, has_clients, report_ms, expected) in [
        (A, true, 500, 9_500),
        (A, true, 1_000, 9_500),
        (A, true, 1_500, 10_000),
        (A, true, 3_999, 12_000),
        (A, true, 4_000, 9_500),
        (A, false, 3_000, 9_500),
        (B, true, 3_000, 9_500),
    ] {
        let mut lessor = term(1, 0);
        lessor.start(ID, 6_000, Some(A), at(1_000));
        lessor.on_report(server, 'a', has_clients, at(report_ms));
        assert_eq!(expiry_ms(&lessor), expected, "{report_ms}");
    }
}

#[test]
fn a_round_confirms_the_reports_that_arrived_before_it_began() {
    let (mut lessor, now) = (term(1, 0), at(0));
    let state = |it: &Lessor| (it.needs_round(now), it.is_busy());
    assert_eq!(state(&lessor), (false, false));
    lessor.on_report(A, 'a', true, now);
    lessor.on_report(B, 'b', false, now);
    assert_eq!(lessor.end_round(now), []);
    assert_eq!(state(&lessor), (true, true));
    assert!(lessor.clone().into_table().is_none());
    lessor.begin_round(now);
    assert_eq!(state(&lessor), (false, true));
    lessor.on_report(A, 'c', true, now);
    lessor.begin_round(now);
    assert_eq!(lessor.end_round(now), ['a', 'b']);
    assert_eq!(lessor.end_round(now), ['c']);
    assert_eq!(state(&lessor), (false, false));
}

#[test]
fn a_gap_of_more_than_a_tick_and_a_round_does_not_count_as_silence() {
    for (began, ended, expected) in [
        (13_300, 13_300, 18_500),
        (13_301, 13_301, 20_500),
        (12_000, 14_300, 18_500),
        (12_000, 14_301, 20_500),
    ] {
        let mut lessor = term(1, 10_000);
        lessor.begin_round(at(11_000));
        lessor.end_round(at(11_300));
        lessor.begin_round(at(began));
        lessor.end_round(at(ended));
        assert_eq!(expiry_ms(&lessor), expected, "{began} {ended}");
    }
}

#[test]
fn an_outage_moves_activity_up_to_its_end_and_never_back() {
    for (renewed, expected) in [(3_000, 13_500), (6_000, 14_500)] {
        let mut lessor = term(1, 0);
        lessor.begin_round(at(5_000));
        lessor.renew(ID, A, at(renewed));
        lessor.end_round(at(6_000));
        assert_eq!(expiry_ms(&lessor), expected);
    }
}

#[test]
fn the_changes_keep_a_copy_equal_to_the_table() {
    let steps: [fn(&mut Lessor); 7] = [
        |it| it.on_table(A, silent_for(1, 3 * TICK, 1), |_| false),
        |it| it.on_table(B, table_of_a_failed_server(), |_| true),
        |it| it.renew(ID, A, at(0)),
        |it| it.on_report(B, 'b', true, at(0)),
        |it| it.raise_timeout(ID, 60_000),
        |it| it.start(SessionId(2), 1_000, None, at(0)),
        |it| drop(it.end_round(at(9_000))),
    ];
    let mut lessor = term(2, 0);
    lessor.begin_round(at(0));
    let mut copy = lessor.table().clone();
    for step in steps {
        step(&mut lessor);
        copy.update(lessor.begin_round(at(0)));
        assert_eq!(format!("{copy:?}"), format!("{:?}", lessor.table()));
    }
    lessor.raise_timeout(ID, 60_000);
    assert_eq!(
        inherited_ms(&round(&mut lessor, 9_000)),
        12_500,
        "no change"
    );
}

#[test]
fn a_successor_continues_the_newest_table_of_a_quorum_once() {
    let table = |(epoch, seconds)| silent_for(epoch, TICK, seconds);
    for (first, second, expected) in [
        ((1, 2), (1, 3), 5_500),
        ((1, 3), (1, 2), 5_500),
        ((1, 3), (2, 1), 7_500),
        ((2, 1), (1, 3), 7_500),
    ] {
        // Its clock has just begun, so the inherited activity is before zero.
        let mut lessor = term(4, 0);
        for (server, table) in [
            (A, table(first)),
            (A, table(first)),
            (B, ActivityTable::default()),
            (B, table((4, 5))),
            (B, table((5, 5))),
            (B, table(second)),
        ] {
            assert_eq!(expiry_ms(&lessor), 8_500);
            lessor.on_table(server, table, |senders| senders.len() == 2);
        }
        lessor.on_table(ServerId(3), table((3, 5)), |_| true);
        assert_eq!(expiry_ms(&lessor), expected);
    }
}

/// The session was silent for 4 s, and its server for 2 s.
fn table_of_a_failed_server() -> ActivityTable {
    let mut lessor = term(1, 0);
    lessor.renew(ID, A, at(0));
    lessor.on_report(A, 'a', true, at(2_000));
    for ms in [1_000, 2_000, 4_000] {
        round(&mut lessor, ms);
    }
    lessor.into_table().unwrap()
}

#[test]
fn reports_of_this_term_take_precedence_over_inherited_ones() {
    let after = |step: fn(&mut Lessor)| {
        let mut lessor = term(2, 0);
        step(&mut lessor);
        lessor.on_table(A, table_of_a_failed_server(), |_| true);
        expiry_ms(&lessor)
    };
    assert_eq!(after(|_| ()), 6_500);
    assert_eq!(after(|it| it.on_report(A, 'a', true, at(0))), 4_500);
    assert_eq!(after(|it| it.renew(ID, B, at(1_000))), 9_500);
}

#[test]
fn a_successor_inherits_a_raised_timeout_but_no_closed_session() {
    let mut lessor = term(1, 0);
    lessor.start(ID, 9_000, Some(A), at(1_000));
    lessor.start(SessionId(2), 1_000, None, at(1_000));
    let mut table = round(&mut lessor, 1_000);
    assert_eq!(inherited_ms(&table), 11_500);
    table.forget(ID);
    assert_eq!(inherited_ms(&table), 8_500);
}

#[test]
fn a_successor_adds_the_longest_earlier_grace_once() {
    let mut lessor = term(2, 0);
    for (seconds, expected) in [
        (1, 8_500),
        (5, 11_500),
        (5, 11_500),
        (3, 11_500),
        (7, 13_500),
    ] {
        let table = silent_for(1, Duration::from_secs(seconds), 0);
        lessor.on_table(A, table, |_| false);
        assert_eq!(expiry_ms(&lessor), expected);
    }
    assert_eq!(lessor.terms(), Terms::new(TICK));
    assert_eq!(inherited_ms(&silent_for(1, 3 * TICK, 1)), 11_500);
    assert_eq!(inherited_ms(&silent_for(1, TICK / 2, 1)), 7_500);
}

/// The grace that a successor learns from `table`, if it is at least a tick.
fn grace_ms(table: &ActivityTable) -> u64 {
    let mut table = table.clone();
    table.forget(ID);
    inherited_ms(&table) - 6_500
}

#[test]
fn a_longer_grace_is_passed_on_until_it_has_elapsed() {
    let mut lessor = term(2, 10_000);
    lessor.on_table(A, silent_for(1, 3 * TICK, 0), |_| true);
    for (began, expected) in [(16_000, 6_000), (16_001, 2_000)] {
        lessor.begin_round(at(began));
        lessor.end_round(at(16_001));
        assert_eq!(grace_ms(lessor.table()), expected);
    }
}

#[test]
fn a_voter_remembers_a_longer_grace_until_the_next_changes() {
    let mut copy = ActivityTable::default();
    for (ticks, expected) in [(2, 4_000), (3, 6_000), (1, 6_000)] {
        copy.replace(silent_for(1, ticks * TICK, 0));
        assert_eq!(grace_ms(&copy), expected);
    }
    copy.update(silent_for(1, TICK, 1));
    assert_eq!(grace_ms(&copy), 2_000);
}

#[test]
fn a_table_keeps_its_grace_on_the_wire() {
    let bytes = postcard::to_vec(&silent_for(1, 3 * TICK, 3)).unwrap();
    assert_eq!(inherited_ms(&postcard::from_bytes(&bytes).unwrap()), 9_500);
}

#[test]
fn a_standalone_server_has_no_grace_and_continues_its_own_timeouts() {
    let empty = ActivityTable::default();
    let mut first = Lessor::standalone(Epoch(1), TICK, &sessions(), &empty, at(0));
    assert_eq!(first.terms().grace(), Duration::ZERO);
    assert_eq!(expiry_ms(&first), 8_000);
    first.note_quorum(at(3_000));
    first.note_quorum(at(1_000));
    let table = first.into_table().unwrap();
    let mut second = Lessor::standalone(Epoch(2), TICK, &sessions(), &table, at(20_000));
    assert_eq!(expiry_ms(&second), 24_000);
    second.start(ID, 1_000, Some(A), at(20_000));
    assert_eq!(expiry_ms(&second), 22_000);
}

#[test]
fn the_invariants_reject_future_activity_and_a_deadline_beyond_the_rounding() {
    let lessor = term(1, 1_000);
    for (now_ms, tick_micros, count) in
        [(1_000, 500_000, 0), (999, 500_000, 1), (1_000, 499_999, 1)]
    {
        let mut violated = Vec::new();
        lessor.check_invariants(at(now_ms), tick_micros, &mut violated);
        assert_eq!(violated.len(), count, "{violated:?}");
    }
}
