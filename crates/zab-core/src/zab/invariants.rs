//! Invariants checked after every input, in release builds too: continuing after a violation could silently lose data.

use crate::leader::{Leader, Stage};
use crate::learners::Learners;
use crate::summary::Phase;
use crate::zab::{RoleState, Zab};
use zk_types::{Standing, Zxid};

pub(crate) fn check(zab: &Zab) {
    assert!(delivered_records_are_committed_and_durable(zab));
    assert!(committed_records_are_in_the_log(zab));
    assert!(memory_holds_everything_that_is_not_delivered(zab));
    assert!(no_record_is_of_an_epoch_above_the_promise(zab));
    assert!(durable_promise_is_not_ahead_of_memory(zab));
    if let RoleState::Leading(leader) = &zab.role {
        assert!(leader_is_eligible(zab));
        assert!(a_leader_serves_only_with_its_marker_committed(zab, leader));
    }
    if let Some(learners) = zab.role.learners() {
        assert!(learner_progress_is_consistent(zab, learners));
        // Quadratic, and a leader can have hundreds of observers.
        debug_assert!(one_server_has_one_link(learners));
    }
}

pub(crate) fn delivered_records_are_committed_and_durable(zab: &Zab) -> bool {
    let store = &zab.cx.store;
    store.delivered() <= store.committed()
        && (zab.cx.settings.delivers_ahead_of_disk || store.delivered() <= store.durable())
}

pub(crate) fn committed_records_are_in_the_log(zab: &Zab) -> bool {
    let store = &zab.cx.store;
    store.committed() <= store.log.last()
}

pub(crate) fn memory_holds_everything_that_is_not_delivered(zab: &Zab) -> bool {
    zab.cx.store.log.start() <= zab.cx.store.delivered()
}

pub(crate) fn no_record_is_of_an_epoch_above_the_promise(zab: &Zab) -> bool {
    zab.cx.store.current_epoch() <= zab.cx.store.promise().accepted
}

pub(crate) fn durable_promise_is_not_ahead_of_memory(zab: &Zab) -> bool {
    zab.cx.store.promise_durable().accepted <= zab.cx.store.promise().accepted
}

pub(crate) fn leader_is_eligible(zab: &Zab) -> bool {
    let eligible = match zab.cx.standing() {
        Standing::Fresh | Standing::Member => true,
        Standing::Damaged | Standing::Amnesiac => false,
    };
    zk_types::mutant!("forgetful-disks-counted", eligible, true)
}

pub(crate) fn a_leader_serves_only_with_its_marker_committed(zab: &Zab, leader: &Leader) -> bool {
    match leader.stage() {
        Stage::Broadcasting(epoch) => {
            leader.phase() == Phase::Broadcast
                && zab.cx.store.committed() >= Zxid::marker(epoch)
                && zab.cx.store.current_epoch() == epoch
        }
        Stage::Synchronising(epoch) => {
            let (marker, last) = (Zxid::marker(epoch), zab.cx.store.log.last());
            // A new ensemble may name its members before it serves.
            last == marker || Some(last) == marker.successor()
        }
        Stage::Choosing | Stage::Promising(_) | Stage::Collecting(_) => true,
    }
}

pub(crate) fn learner_progress_is_consistent(zab: &Zab, learners: &Learners) -> bool {
    learners
        .by_link
        .values()
        .filter_map(|learner| learner.stream())
        .all(|stream| {
            stream.sent <= zab.cx.store.log.last()
                && stream.matched <= stream.sent
                && stream.commit_sent <= stream.sent
                && stream.commit_sent <= zab.cx.store.committed()
        })
}

pub(crate) fn one_server_has_one_link(learners: &Learners) -> bool {
    let mut later = learners.by_link.values();
    while let Some(learner) = later.next() {
        if later.clone().any(|other| other.server == learner.server) {
            return false;
        }
    }
    true
}
