//! When a new holder may begin, and whether its lease then lasts.

use super::harness::*;
use core::ops::Range;
use core::time::Duration;
use std::collections::VecDeque;
use std::vec::Vec;
use zk_proto::{Xid, reply};
use zk_types::{Instant, Zxid};

const STEP: Duration = Duration::from_millis(25);

/// An idle session wants a lease from `wanted` on. Its server answers after `round_trip`, but not
/// while it is `stalled`. Returns how long the holder waited, and whether its lease lasted.
fn hold(wanted: Duration, round_trip: Duration, stalled: Range<Duration>) -> (Duration, bool) {
    let mut harness = Harness::connected(config());
    let (mut asked, mut began, mut lasts) = (VecDeque::new(), None, true);
    while harness.now < Instant::ZERO + wanted + TIMEOUT * 2 {
        let time = harness.now.since(Instant::ZERO);
        harness.client.renew_lease(time >= wanted);
        let requests = sent(&harness.step(crate::Input::Timeout));
        asked.extend(requests.iter().map(|it| (time + round_trip, it.xid())));
        while let Some((_, xid)) = asked.pop_front_if(|it| it.0 <= time && !stalled.contains(&time))
        {
            let mut wire = Vec::new();
            match xid {
                Xid::PING => reply::void(&mut wire, xid, Zxid(1)),
                _ => reply::path(&mut wire, xid, Zxid(1), "/"),
            }
            harness.receive(&wire);
        }
        if time >= wanted && harness.client.has_fresh_lease(harness.now) {
            began.get_or_insert(time);
        }
        lasts &= began.is_none() || harness.client.certain_until() > Some(harness.now);
        harness.advance(STEP);
    }
    (began.expect("the holder begins") - wanted, lasts)
}

#[test]
fn a_holder_that_begins_after_a_stall_keeps_its_lease() {
    for end in (0..120).map(|steps| TIMEOUT / 3 + STEP * steps) {
        for wanted in [end, end + STEP * 2, end + TIMEOUT / 8, end + TIMEOUT / 4] {
            let (waited, lasts) = hold(wanted, STEP, TIMEOUT / 4..end);
            assert!(lasts && waited <= TIMEOUT * 3 / 8, "{end:?}, {wanted:?}");
        }
    }
}

#[test]
fn without_a_stall_a_holder_waits_for_one_round_trip_at_most() {
    for round_trip in [STEP, TIMEOUT / 24] {
        for wanted in (0..180).map(|steps| STEP * 2 * steps) {
            let (waited, lasts) = hold(wanted, round_trip, Duration::ZERO..Duration::ZERO);
            assert!(lasts && waited <= round_trip, "{waited:?} at {wanted:?}");
        }
    }
}

#[test]
fn a_holder_begins_on_a_link_whose_lease_never_has_a_third_left() {
    for wanted in (0..12).map(|it| TIMEOUT + TIMEOUT * it / 36) {
        let (waited, _) = hold(wanted, TIMEOUT / 8, Duration::ZERO..Duration::ZERO);
        assert!(waited <= TIMEOUT / 2, "{waited:?} at {wanted:?}");
    }
}
