//! Ticks, timeouts and times of zero, and of the largest value.

use crate::at;
use core::time::Duration;
use session::lease::{Lease, Member, Terms};
use session::{Epoch, Expiry, Instant, LocalTable, ServerId, SessionId};

const ID: SessionId = SessionId(1);
const ME: ServerId = ServerId(1);

fn end_of_time() -> Instant {
    Instant::from_micros(u64::MAX)
}

fn leader(tick: Duration) -> Member {
    let mut member = Member::new(ME, [], tick);
    member.join(Epoch(1), ME, at(0));
    member
}

#[test]
fn a_deadline_saturates() {
    for (tick, now) in [
        (Duration::MAX, at(0)),
        (Duration::from_micros(1), end_of_time()),
    ] {
        for timeout_ms in [i32::MIN, 0, i32::MAX] {
            let (mut expiry, mut locals) = (Expiry::new(tick, at(0)), LocalTable::new(tick, at(0)));
            expiry.track(ID, timeout_ms, now);
            locals.open(ID, timeout_ms, now);
            assert_eq!(
                [expiry.next_deadline(), locals.next_deadline()],
                [Some(end_of_time()); 2]
            );
            assert_eq!(expiry.expire(end_of_time()), [ID]);
        }
    }
}

#[test]
fn the_times_of_a_lease_saturate() {
    let mut lease = Lease::new(Duration::MAX, Duration::MAX);
    lease.report(1, at(0), Vec::new());
    lease.confirm(1, Terms::new(Duration::MAX), at(1)).unwrap();
    assert_eq!(lease.send_until(at(1), Duration::MAX), end_of_time());
    assert_eq!(lease.close_at(at(1), Duration::MAX), end_of_time());
    assert_eq!(lease.leaderless_close_at(), end_of_time());
}

#[test]
fn a_member_with_a_huge_tick_answers_and_expires_nothing() {
    for tick in [Duration::from_micros(u64::MAX / 2), Duration::MAX] {
        for timeout_ms in [0, i32::MAX] {
            let mut member = leader(tick);
            member.open(ID, timeout_ms, at(1));
            member.touch(ID, at(1));
            for now in [at(1), at(1 << 40)] {
                assert_eq!(member.advance(now), []);
                assert!(member.may_answer(ID, now));
            }
        }
    }
}

#[test]
#[should_panic(expected = "the tick is at least 4 microseconds")]
fn a_member_cannot_lead_with_a_tick_of_zero() {
    leader(Duration::ZERO);
}
