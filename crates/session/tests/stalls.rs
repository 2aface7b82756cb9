//! Both sides of the lease must tell one stall from a slow link.

use crate::at;
use session::lease::{Lease, Lessor, Terms};
use session::{ServerId, SessionId, Sessions};
use std::time::Duration;
use zk_types::Epoch;

const TICK: Duration = Duration::from_secs(2);

/// The shortest timeout after each report, given when it was sent and confirmed. All in ms.
fn timeouts<const N: usize>(reports: [(u64, u64); N]) -> [u128; N] {
    let mut lease = Lease::new(TICK, 5 * TICK);
    for (sent, _) in reports {
        lease.report(sent, at(sent), Vec::new());
    }
    reports.map(|(sent, confirmed)| {
        lease.confirm(sent, Terms::new(TICK), at(confirmed));
        lease.timeout_min().expect("it is measured").as_millis()
    })
}

#[test]
fn a_stall_that_delays_several_reports_lengthens_no_timeout() {
    let reports = [(0, 1), (1_000, 8_000), (2_000, 8_000), (3_000, 8_001)];
    assert_eq!(timeouts(reports), [7; 4]);
}

#[test]
fn a_link_on_which_all_reports_overlap_lengthens_timeouts() {
    let reports = [(0, 1), (1_000, 2_500), (2_000, 3_500), (3_000, 4_500)];
    assert_eq!(timeouts(reports), [7, 7, 7, 10_500]);
}

#[test]
fn a_stall_that_delays_several_rounds_does_not_count_against_sessions() {
    let mut sessions = Sessions::new();
    sessions.open(SessionId(1), 4_000);
    let mut lessor = Lessor::<()>::new(Epoch(1), TICK, &sessions, at(0));
    lessor.begin_round(at(0));
    lessor.end_round(at(100));
    lessor.begin_round(at(1_000));
    lessor.begin_round(at(1_050));
    lessor.end_round(at(5_000));
    lessor.end_round(at(5_000));
    lessor.begin_round(at(5_000));
    lessor.end_round(at(5_100));
    assert_eq!(lessor.expire(at(8_000)), []);
    assert_eq!(lessor.expire(at(11_000)), [SessionId(1)]);
}

#[test]
fn rounds_go_on_during_an_outage_and_it_is_discounted_once() {
    let mut sessions = Sessions::new();
    sessions.open(SessionId(1), 4_000);
    let mut lessor = Lessor::new(Epoch(1), TICK, &sessions, at(0));
    for second in 1..5 {
        let now = at(second * 1_000);
        lessor.on_report(ServerId(1), second, false, now);
        assert!(lessor.needs_round(now));
        lessor.begin_round(now);
    }
    for second in 1..5 {
        assert_eq!(lessor.end_round(at(5_000)), [second]);
    }
    assert_eq!(lessor.expire(at(10_000)), []);
    assert_eq!(lessor.expire(at(10_500)), [SessionId(1)]);
}

#[cfg(mutants)]
#[test]
fn the_mutant_of_the_stall_is_killed() {
    let name = "stall-taken-for-a-slow-link";
    zk_types::activate_mutant(name);
    let outcome =
        std::panic::catch_unwind(a_stall_that_delays_several_reports_lengthens_no_timeout);
    zk_types::activate_mutant("");
    assert!(outcome.is_err(), "{name} survives");
    println!("{name}: killed");
}
