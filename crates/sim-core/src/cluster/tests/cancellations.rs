//! Requests that their callers give up.

use super::*;

const CANCELLED: Outcome<u64> = Outcome::Failed(RequestError::Cancelled);

/// A cluster, and a follower that knows that it is cut off.
fn cut_off(seed: u64) -> (Cluster<Tickets>, usize) {
    let mut cluster = Cluster::<Tickets>::new(seed, 3);
    let node = (cluster.leader().unwrap() + 1) % 3;
    cluster.inflict(Fault::Isolate(node));
    cluster.run_for(ms(4_000));
    (cluster, node)
}

#[test]
fn a_command_that_has_not_left_is_dropped_and_its_neighbours_are_applied() {
    for seed in 0..3 {
        let (mut cluster, node) = cut_off(seed);
        let ids = [(); 3].map(|()| cluster.submit_once(node, Buy));
        cluster.cancel(ids[1]);
        assert_eq!(cluster.settle().sold, 2);
        cluster.cancel(ids[0]);
        let outcomes = ids.map(|id| cluster.outcome(id).clone());
        assert_eq!(
            outcomes,
            [Outcome::Applied(1), CANCELLED, Outcome::Applied(2)]
        );
    }
}

#[test]
fn a_copy_that_was_sent_may_still_be_applied() {
    let mut cluster = Cluster::<Tickets>::new(0, 3);
    let leader = cluster.leader().unwrap();
    // The first commands wait until the voters have read their names.
    for _ in 0..2 {
        buy(&mut cluster, (leader + 1) % 3);
    }
    cluster.inflict(Fault::Pause(leader));
    let id = cluster.submit_once((leader + 1) % 3, Buy);
    cluster.run_for(ms(50));
    cluster.cancel(id);
    assert_eq!(cluster.settle().sold, 3);
    assert_eq!(*cluster.outcome(id), Outcome::Applied(3));
}

#[test]
fn a_paused_node_takes_a_cancellation_when_it_resumes() {
    let (mut cluster, node) = cut_off(1);
    let id = cluster.submit_once(node, Buy);
    cluster.inflict(Fault::Pause(node));
    cluster.cancel(id);
    cluster.run_for(ms(100));
    assert_eq!(*cluster.outcome(id), Outcome::Pending);
    assert_eq!(cluster.settle().sold, 0);
    assert_eq!(*cluster.outcome(id), CANCELLED);
}

/// Makes the checks expect a cancellation that the node never gets.
fn cancel_unheard(cluster: &mut Cluster<Tickets>, node: usize, id: RequestId) {
    let running = cluster.hosts[node].node.take();
    cluster.pass_cancellation(id).unwrap();
    cluster.hosts[node].node = running;
}

#[test]
fn the_checks_catch_a_node_that_ignores_a_cancellation() {
    let report = failure(|| {
        let (mut cluster, node) = cut_off(1);
        let id = cluster.submit_once(node, Buy);
        cancel_unheard(&mut cluster, node, id);
        cluster.settle();
    });
    assert!(report.contains("before it left its node"), "{report}");

    let report = failure(|| {
        let mut cluster = Cluster::<Tickets>::new(1, 3);
        let leader = cluster.leader().unwrap();
        cluster.inflict(Fault::PowerLoss(leader));
        let id = cluster.submit_once((leader + 1) % 3, Buy);
        cluster.run_for(ms(10));
        cancel_unheard(&mut cluster, (leader + 1) % 3, id);
        cluster.settle();
    });
    assert!(
        report.contains("was sent to the leader of epoch"),
        "{report}"
    );
}

#[test]
fn the_checks_catch_a_wrong_answer() {
    let mut cluster = Cluster::<Tickets>::new(1, 1);
    let id = cluster.submit_once(0, Buy);
    finish(&mut cluster, id);
    let mut verdict = |is_cancelled: bool, error| {
        cluster.cancelled.extend(is_cancelled.then_some(id));
        let check = cluster.check_failure(0, (id, Request::CommandOnce), error);
        check.unwrap_err()
    };
    assert!(verdict(false, RequestError::OutcomeUnknown).contains("gave up"));
    assert!(verdict(false, RequestError::Cancelled).contains("unasked"));
    assert!(verdict(true, RequestError::Cancelled).contains("applied and rejected"));
}
