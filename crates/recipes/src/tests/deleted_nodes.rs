//! A holder loses its lock as soon as a watch reports its node's deletion, even while disconnected.

use super::unknown_codes::{QUEUED, first_in_the_queue};
use super::*;
use client_core::{EventKind, KeeperState, WatchedEvent};
use zk_types::Instant;

/// Answers the next request, and fires its watch. Returns `holds` before and after the event.
fn holds_around<M: Recipe>(
    machine: &mut M,
    result: Result<Response, ClientError>,
    kind: EventKind,
    holds: fn(&M, Instant, Option<Instant>) -> bool,
) -> [bool; 2] {
    let holds = |machine: &M| holds(machine, Instant::ZERO, Some(Instant::from_micros(1)));
    let (ask, _) = next_request(machine);
    machine.handle(Input::Answer { ask, result });
    let before = holds(machine);
    let event = &WatchedEvent {
        kind,
        state: KeeperState::SyncConnected,
        path: String::new(),
        zxid: None,
    };
    machine.handle(Input::Event { ask, event });
    [before, holds(machine)]
}

const EVENTS: [(EventKind, bool); 2] = [
    (EventKind::NodeDeleted, false),
    (EventKind::NodeDataChanged, true),
];

#[test]
fn a_lock_is_lost_on_the_deletion_event() {
    for (kind, still_held) in EVENTS {
        let mut contender = contender();
        answer(&mut contender, created(SUFFIXES));
        answer(&mut contender, children(&QUEUED));
        let holds = holds_around(&mut contender, data(b""), kind, Contender::holds);
        assert_eq!(holds, [true, still_held], "{kind:?}");
    }
}

#[test]
fn a_lease_is_lost_on_the_deletion_event() {
    for (kind, still_held) in EVENTS {
        let mut lease = first_in_the_queue();
        let path = "/pool/_c_me".to_owned();
        answer(&mut lease, Ok(Response::Created { path, stat: None }));
        let exists = Ok(Response::Exists(Some(STAT)));
        let holds = holds_around(&mut lease, exists, kind, Lease::holds);
        assert_eq!(holds, [true, still_held], "{kind:?}");
    }
}

#[test]
fn locks_and_leases_are_held_only_until_the_session_lease_ends() {
    let mut contender = contender();
    answer(&mut contender, created(SUFFIXES));
    answer(&mut contender, children(&QUEUED));
    answer(&mut contender, data(b""));
    let mut lease = first_in_the_queue();
    let path = "/pool/_c_me".to_owned();
    answer(&mut lease, Ok(Response::Created { path, stat: None }));
    let until = Some(Instant::from_micros(1));
    for (micros, is_certain) in [(0, true), (1, false)] {
        let now = Instant::from_micros(micros);
        assert_eq!(contender.holds(now, until), is_certain);
        assert_eq!(lease.holds(now, until), is_certain);
    }
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_keeps_an_expired_lease_is_killed() {
    assert_killed(
        "lease-kept-after-expiry",
        locks_and_leases_are_held_only_until_the_session_lease_ends,
    );
}
