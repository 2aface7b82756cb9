//! The times that a server's `Lease` computes.

use crate::at;
use session::lease::{Lease, Terms};
use session::{Instant, SessionId};
use std::time::Duration;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Report `n` was sent after `n` seconds, and names session `n`.
fn with_reports(count: u8) -> Lease {
    let mut lease = Lease::new(ms(2_000), ms(10_000));
    for n in 1..=count {
        let tag = u64::from(n);
        lease.report(tag, at(tag * 1_000), vec![SessionId(n.into())]);
    }
    lease
}

#[test]
fn terms_keep_microseconds_and_saturate() {
    let grace = Duration::from_micros(1_001);
    assert_eq!(Terms::new(grace).grace(), grace);
    assert_eq!(Terms::default().grace(), Duration::ZERO);
    let longest = Duration::from_micros(u64::MAX);
    assert_eq!(Terms::new(Duration::MAX).grace(), longest);
}

#[test]
fn a_confirmation_returns_its_report_and_the_sessions_of_lost_ones() {
    let (mut lease, terms) = (with_reports(5), Terms::default());
    let (report, lost) = lease.confirm(3, terms, at(6_000)).unwrap();
    assert_eq!((report.tag, report.sent_at), (3, at(3_000)));
    assert_eq!(report.sessions, [SessionId(3)]);
    assert_eq!(lost, [1, 2].map(SessionId));
    for unknown in [2, 3, 6] {
        assert!(lease.confirm(unknown, terms, at(7_000)).is_none());
    }
    assert!(lease.unconfirmed().map(|it| it.tag).eq([4, 5]));
    assert_eq!(lease.abandon(), [4, 5].map(SessionId));
    assert!(lease.confirm(4, terms, at(7_000)).is_none());
    assert_eq!(lease.confirmed_at(), at(3_000));
    assert_eq!(lease.leaderless_close_at(), at(16_000));
}

#[test]
fn answers_end_after_a_third_of_the_timeout_and_three_quarters_of_the_shorter_grace() {
    let mut lease = with_reports(3);
    let until = |lease: &Lease| lease.send_until(at(100), ms(9_000));
    assert_eq!(until(&lease), at(3_100));
    for (tag, grace_ms, expected) in [(1, 2_000, 4_600), (2, 400, 3_400), (3, 8_000, 4_600)] {
        lease.confirm(tag, Terms::new(ms(grace_ms)), at(5_000));
        assert_eq!(until(&lease), at(expected));
    }
    lease.abandon();
    assert_eq!(until(&lease), at(3_100));
}

#[test]
fn a_connection_closes_after_two_thirds_of_its_timeout_or_a_third_and_a_tick() {
    let mut lease = with_reports(1);
    lease.confirm(1, Terms::default(), at(1_700));
    assert_eq!(lease.close_at(at(0), ms(30_000)), at(21_000));
    assert_eq!(lease.close_at(at(1_200), ms(30_000)), at(21_200));
    assert_eq!(lease.close_at(at(0), ms(3_000)), at(4_000));
}

#[test]
fn a_start_counts_as_a_confirmation_that_no_older_report_undoes() {
    let mut lease = with_reports(1);
    assert_eq!(lease.confirmed_at(), Instant::ZERO);
    lease.start(at(4_000));
    assert_eq!(lease.leaderless_close_at(), at(14_000));
    lease.confirm(1, Terms::default(), at(5_000));
    assert_eq!(lease.confirmed_at(), at(4_000));
}

#[test]
fn the_shortest_timeout_follows_the_last_two_confirmations_of_this_leader() {
    let mut lease = with_reports(4);
    assert_eq!(lease.timeout_min(), None);
    // Report 3 leaves just as report 2 is confirmed, so they were not in flight together.
    for (tag, took_ms, usual_ms) in [(1, 10, 10), (2, 1_000, 10), (3, 500, 500), (4, 20, 20)] {
        lease.confirm(tag, Terms::default(), at(tag * 1_000 + took_ms));
        assert_eq!(lease.timeout_min(), Some(7 * ms(usual_ms)));
    }
    lease.abandon();
    assert_eq!(lease.timeout_min(), None);
}
