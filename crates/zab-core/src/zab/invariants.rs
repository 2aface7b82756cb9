//! Invariants checked after every input, in release builds too: continuing after a violation could
//! silently lose data.

use crate::interface::Role;
use crate::leader::{Leader, Stage};
use crate::learners::Learners;
use crate::summary::Phase;
use crate::timers::Timer;
use crate::zab::{RoleState, Zab};
use zk_types::{Standing, Violated, Zxid, invariants, mutant};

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
        if zk_types::EXPENSIVE_ASSERTIONS {
            assert!(one_server_has_one_link(learners));
        }
    }
}

/// Clients never see a write that a later leader could drop.
pub(crate) fn delivered_records_are_committed_and_durable(zab: &Zab) -> bool {
    let store = &zab.cx.store;
    store.delivered() <= store.committed()
        && (zab.cx.settings.delivers_ahead_of_disk || store.delivered() <= store.durable())
}

/// No record counts as committed before it arrives, and no truncation removes one that does.
pub(crate) fn committed_records_are_in_the_log(zab: &Zab) -> bool {
    let store = &zab.cx.store;
    store.committed() <= store.log.last()
}

/// Delivery reads only from memory, so it never has to skip a record.
pub(crate) fn memory_holds_everything_that_is_not_delivered(zab: &Zab) -> bool {
    zab.cx.store.log.start() <= zab.cx.store.delivered()
}

/// A server with records of an epoch never follows the leader of an earlier one.
pub(crate) fn no_record_is_of_an_epoch_above_the_promise(zab: &Zab) -> bool {
    zab.cx.store.current_epoch() <= zab.cx.store.promise().accepted
}

/// Decisions read the promise in memory, so they never break the one on disk.
pub(crate) fn durable_promise_is_not_ahead_of_memory(zab: &Zab) -> bool {
    zab.cx.store.promise_durable().accepted <= zab.cx.store.promise().accepted
}

/// A leader counts itself in quorums, so it must have lost neither records nor promises.
pub(crate) fn leader_is_eligible(zab: &Zab) -> bool {
    mutant!("forgetful-disks-counted", return true);
    match zab.cx.standing() {
        Standing::Fresh | Standing::Member => true,
        Standing::Damaged | Standing::Amnesiac => false,
    }
}

/// No transaction is proposed on top of a history that another leader could still truncate.
pub(crate) fn a_leader_serves_only_with_its_marker_committed(zab: &Zab, leader: &Leader) -> bool {
    match leader.stage() {
        Stage::Broadcasting(epoch) => {
            leader.phase() == Phase::Broadcast
                && zab.cx.store.committed() >= Zxid::marker(epoch)
                && zab.cx.store.current_epoch() == epoch
        }
        Stage::Synchronising(epoch) => {
            let marker = Zxid::marker(epoch);
            let last = zab.cx.store.log.last();
            // A new ensemble may name its members before it serves.
            last == marker || Some(last) == marker.successor()
        }
        Stage::Choosing | Stage::Collecting(_) => true,
    }
}

/// A learner is never counted for, or told to commit, a record that it was not sent.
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

/// Acknowledgements over an old link never count beside a new plan, which may truncate the log.
pub(crate) fn one_server_has_one_link(learners: &Learners) -> bool {
    let mut later = learners.by_link.values();
    while let Some(learner) = later.next() {
        if later.clone().any(|other| other.server == learner.server) {
            return false;
        }
    }
    true
}

impl Zab {
    /// Further invariants, for the simulator.
    #[doc(hidden)]
    pub fn check_invariants(&self, violated: &mut Violated) {
        use Timer::{Connect, Feed, Finalize, Heartbeat, Prepare, Pulse, Renew, Resend, Silence};
        let store = &self.cx.store;
        let role = self.cx.role();
        let (foreign_timers, is_reported): (&[Timer], bool) = match self.role {
            RoleState::Looking(_) | RoleState::Seeking(_) => (
                &[Silence, Prepare, Pulse, Renew, Feed, Heartbeat],
                role == Role::Looking,
            ),
            RoleState::Leading(_) => (
                &[Resend, Finalize, Connect, Silence, Feed],
                matches!(role, Role::LeadingPrepare { .. } | Role::Leading { .. }),
            ),
            RoleState::Following(_) => (
                &[Resend, Finalize, Prepare, Renew],
                matches!(role, Role::FollowingPrepare { .. } | Role::Following { .. }),
            ),
        };
        invariants! { violated;
            "the current role is reported" => is_reported,
            "timers end with their role" =>
                !foreign_timers.iter().any(|it| self.cx.timers.is_set(*it)),
            "every role has a deadline" =>
                self.next_deadline().is_some() || store.is_installing() || self.cx.has_withdrawn,
            "records are pinned only for learners" =>
                self.role.learners().is_some() || !store.is_pinned(),
        }
        if let Role::Leading { epoch } | Role::Following { epoch, .. } = role {
            invariants! { violated;
                "a server serves only in the epoch of its durable promise" =>
                    store.promise_durable().accepted == epoch,
                "a fresh or damaged server becomes a member before it serves" =>
                    !matches!(self.cx.standing(), Standing::Fresh | Standing::Damaged),
                "the timers of an election end with it" =>
                    ![Connect, Prepare].iter().any(|it| self.cx.timers.is_set(*it)),
                "a serving server's log is not being replaced" => !store.is_installing(),
            }
        }
        if let RoleState::Leading(leader) = &self.role {
            let mut learners = leader.learners.by_link.values();
            invariants! { violated;
                "a leader has promised its own epoch, and no later one" =>
                    leader.epoch().is_none_or(|epoch| epoch == store.promise().accepted),
                "no learner is sent records during discovery" =>
                    leader.phase() != Phase::Discovery || learners.all(|it| it.stream().is_none()),
            }
        }
        if let RoleState::Following(follower) = &self.role {
            invariants! { violated;
                "a follower serves in the broadcast phase" =>
                    (follower.phase() == Phase::Broadcast) == matches!(role, Role::Following { .. }),
            }
        }
        store.check_invariants(violated);
    }

    /// Recounts the log window, for the simulator. Takes linear time.
    #[doc(hidden)]
    pub fn recount(&self, violated: &mut Violated) {
        self.cx.store.recount(violated);
    }
}
