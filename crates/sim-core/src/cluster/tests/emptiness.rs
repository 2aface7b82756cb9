//! A cluster in which nothing happened fails its test.

use super::*;

#[test]
fn a_command_after_which_no_time_passed_fails() {
    let forget_to_settle = |seed| {
        let mut cluster = Cluster::<Tickets>::new(seed, 3);
        cluster.run_for(ms(10));
        cluster.submit_everywhere(Buy);
        cluster.inflict(Fault::Isolate(0));
    };
    for message in [
        failure(|| forget_to_settle(1)),
        failure(|| proptest!(fixed_search(1), |(seed: u64)| forget_to_settle(seed))),
    ] {
        assert!(message.contains("never ran. Call `settle`"), "{message}");
    }
}

#[test]
fn a_test_may_end_with_a_pending_command() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    buy(&mut cluster, 0);
    let id = cluster.submit(0, Buy);
    assert_eq!(*cluster.outcome(id), Outcome::Pending);
}

#[test]
fn a_task_that_has_not_returned_fails_unless_it_was_ended() {
    let unfinished = |seed| {
        let mut cluster = Cluster::<Tickets>::new(seed, 1);
        cluster.spawn(async |_| std::future::pending::<()>().await);
        cluster.run_for(ms(10));
        cluster
    };
    for message in [
        failure(|| drop(unfinished(1))),
        failure(|| proptest!(fixed_search(1), |(seed: u64)| drop(unfinished(seed)))),
    ] {
        assert!(message.contains("had not returned"), "{message}");
    }
    unfinished(1).end_tasks();
}

#[test]
fn a_helper_may_outlast_the_task_of_block_on_but_not_that_of_spawn() {
    let start_helper = async |_| zab_driver::runtime::spawn(std::future::pending::<()>());
    Cluster::<Tickets>::new(1, 1).block_on(start_helper);
    let message = failure(|| {
        let mut cluster = Cluster::<Tickets>::new(1, 1);
        cluster.block_on(async |_| ());
        cluster.spawn(start_helper);
        cluster.run_for(ms(10));
    });
    assert!(message.contains("had not returned"), "{message}");
}

#[test]
fn a_command_that_was_refused_or_given_up_needs_no_time() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    cluster.inflict(Fault::Crash(0));
    let refused = cluster.submit(0, Buy);
    assert_eq!(
        *cluster.outcome(refused),
        Outcome::Failed(RequestError::NoLeader)
    );
    let id = cluster.submit_once(1, Buy);
    cluster.cancel(id);
}

#[test]
fn the_power_cut_of_settle_does_not_hide_that_every_fault_was_skipped() {
    let message = failure(|| {
        let mut cluster = Cluster::<Tickets>::new(1, 2);
        cluster.inflict(Fault::WipeDisk(0));
        cluster.settle();
    });
    assert!(
        message.contains("`WipeDisk(0)` can never apply"),
        "{message}"
    );
}
