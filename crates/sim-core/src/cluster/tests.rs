mod cancellations;
mod clients;
mod contradictions;
mod digests;
mod emptiness;
mod expiry;
mod founding;
mod large_states;
mod live_state;
mod membership;
mod properties;
mod protections;
mod retries;
mod settings;
mod stale_reads;
mod tasks;
mod turns;
mod upgrade_table;
mod upgrades;
mod wall_clocks;

use super::*;
use crate as sim_core;
use crate::proptest;
use proptest::prop_assert;
use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Tickets {
    sold: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Buy;

impl StateMachine for Tickets {
    type Command = Buy;
    type Reply = u64;

    fn apply(&mut self, _: Buy) -> u64 {
        self.sold += 1;
        self.sold
    }
}

fn all_different(tickets: &[u64]) -> bool {
    tickets.iter().collect::<BTreeSet<_>>().len() == tickets.len()
}

proptest! {
    #![proptest_config(Config::with_cases(24))]

    #[test]
    fn no_ticket_is_sold_twice(seed: u64, faults in sim_core::faults(3, 0..12)) {
        let mut cluster = Cluster::<Tickets>::new(seed, 3);
        for fault in faults { cluster.submit_everywhere(Buy); cluster.inflict(fault); cluster.run_for(ms(500)); }
        cluster.settle();
        prop_assert!(all_different(cluster.replies()));
    }

}

/// Submits a command, and waits for its outcome.
fn buy(cluster: &mut Cluster<Tickets>, node: usize) -> Outcome<u64> {
    let id = cluster.submit(node, Buy);
    finish(cluster, id)
}

fn finish(cluster: &mut Cluster<Tickets>, id: RequestId) -> Outcome<u64> {
    let deadline = cluster.environment.now() + cluster.recovery_max;
    cluster.run_until(deadline, |cluster| cluster.pending.is_empty());
    cluster.outcome(id).clone()
}

#[test]
fn any_node_accepts_commands_and_reads() {
    for nodes in [1, 2, 3] {
        let mut cluster = Cluster::<Tickets>::new(1, nodes);
        for (node, sold) in (0..nodes).zip(1..) {
            assert_eq!(buy(&mut cluster, node), Outcome::Applied(sold));
            assert_eq!(cluster.read((node + 1) % nodes), Some(&Tickets { sold }));
        }
    }
}

#[test]
fn an_isolated_leader_reports_unknown_outcomes_and_serves_no_read() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    let leader = cluster.leader().unwrap();
    cluster.inflict(Fault::Isolate(leader));
    let id = cluster.submit(leader, Buy);
    assert_eq!(cluster.read(leader), None);
    assert_eq!(
        finish(&mut cluster, id),
        Outcome::Failed(RequestError::OutcomeUnknown)
    );
    assert_eq!(
        buy(&mut cluster, leader),
        Outcome::Failed(RequestError::NoLeader)
    );
    cluster.run_for(ms(2_000));
    assert_eq!(buy(&mut cluster, (leader + 1) % 3), Outcome::Applied(1));
    assert_eq!(cluster.settle().sold, 1);
}

fn contents(cluster: &mut Cluster<Tickets>, node: usize) -> Vec<Vec<u8>> {
    let files = cluster.environment.disk(node).durable_files();
    files.map(|(_, bytes)| bytes.to_vec()).collect()
}

#[test]
fn each_disk_in_turn_is_wiped_or_corrupted_and_nothing_is_lost() {
    for (seed, fault) in (0..).zip([Fault::WipeDisk, Fault::CorruptDisk]) {
        let mut cluster = Cluster::<Tickets>::new(seed, 3);
        for node in 0..3 {
            (0..20).for_each(|_| cluster.submit_everywhere(Buy));
            cluster.settle();
            cluster.inflict(Fault::PowerLoss(node));
            let before = contents(&mut cluster, node);
            cluster.inflict(fault(node));
            assert_ne!(contents(&mut cluster, node), before);
            cluster.inflict(fault((node + 1) % 3));
            let damaged = cluster.hosts.iter().map(|host| host.is_damaged);
            assert!(damaged.eq((0..3).map(|other| other == node)));
            cluster.settle();
        }
        assert_eq!(cluster.settle().sold, 180);
    }
}

#[test]
fn the_leader_is_removed_and_joins_again_with_an_empty_disk() {
    let mut cluster = Cluster::<Tickets>::new(1, 4);
    let leader = cluster.leader().unwrap();
    assert_eq!(buy(&mut cluster, leader), Outcome::Applied(1));
    let id = cluster.remove_member(leader, leader);
    let second = cluster.remove_member(leader, leader);
    assert_eq!(finish(&mut cluster, id), Outcome::Done);
    assert_eq!(
        *cluster.outcome(second),
        Outcome::Failed(RequestError::Busy)
    );
    cluster.settle();
    assert_ne!(cluster.leader(), Some(leader));
    assert!(
        cluster
            .hosts
            .iter()
            .all(|host| host.settings.members.len() == 3)
    );

    cluster.inflict(Fault::WipeDisk(leader));
    assert!(cluster.hosts[leader].is_damaged);
    cluster.settle();
    let id = cluster.add_member(leader, leader);
    assert_eq!(finish(&mut cluster, id), Outcome::Done);
    cluster.settle();
    // Three of four are a majority only if the new member counts.
    cluster.inflict(Fault::Crash((leader + 1) % 4));
    cluster.run_for(ms(2_000));
    assert_eq!(buy(&mut cluster, leader), Outcome::Applied(2));
}

#[test]
fn a_change_that_would_stop_the_cluster_is_rejected() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    let leader = cluster.leader().unwrap();
    cluster.inflict(Fault::Crash((leader + 1) % 3));
    cluster.run_for(ms(100));
    let id = cluster.remove_member(leader, (leader + 2) % 3);
    assert_eq!(
        finish(&mut cluster, id),
        Outcome::Failed(RequestError::NoQuorum)
    );
    let mut alone = Cluster::<Tickets>::new(1, 1);
    let id = alone.remove_member(0, 0);
    assert_eq!(
        finish(&mut alone, id),
        Outcome::Failed(RequestError::InvalidMembers)
    );
}

#[test]
fn a_seed_is_one_run() {
    let run = |seed| {
        let mut cluster = Cluster::<Tickets>::new(seed, 3);
        cluster.submit_everywhere(Buy);
        cluster.inflict(Fault::PowerLoss(2));
        cluster.settle();
        cluster.environment.trace_hash()
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

/// A search that is the same every time, and ends at its first failure.
fn fixed_search(cases: u32) -> Config {
    Config {
        cases,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        max_shrink_iters: 0,
        failure_persistence: None,
        ..Config::default()
    }
}

/// The message with which a run fails.
fn failure(run: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(run)).expect_err("a check fails");
    *panic.downcast().unwrap()
}

/// A state machine with a bug behind each command.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Buggy {
    saved: u64,
    #[serde(skip)]
    unsaved: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Bug {
    RandomReply,
    RandomState,
    UnsavedState,
    UnsavedCommand(#[serde(skip)] u64),
    Undecodable(#[serde(skip_deserializing)] u64, bool),
    Panic,
}

impl StateMachine for Buggy {
    type Command = Bug;
    type Reply = u64;

    fn apply(&mut self, bug: Bug) -> u64 {
        thread_local!(static CALLS: Cell<u64> = const { Cell::new(0) });
        let random = CALLS.replace(CALLS.get() + 1);
        match bug {
            Bug::RandomReply => return random,
            Bug::Panic => panic!("out of tickets"),
            Bug::RandomState => self.saved = random,
            Bug::UnsavedState => self.unsaved += 1,
            Bug::UnsavedCommand(value) | Bug::Undecodable(value, _) => self.saved = value,
        }
        0
    }
}

#[test]
fn the_built_in_checks_catch_bugs_in_a_state_machine() {
    for (bug, expected) in [
        (Bug::RandomReply, "agreement: node"),
        (Bug::RandomState, "agreement: after 1 commands"),
        (Bug::UnsavedState, "unsaved: 0"),
        (Bug::UnsavedCommand(7), "agreement: after 1 commands"),
        (Bug::Undecodable(7, true), "encoding: request 0"),
        (Bug::Panic, "out of tickets\nIt was applying Panic."),
    ] {
        let message = failure(|| {
            let mut cluster = Cluster::<Buggy>::new(5, 3);
            cluster.submit(0, bug);
            cluster.settle();
        });
        assert!(message.contains(expected), "{message}");
        for part in [
            "Seed 5 failed",
            "request 0 at node 0: ",
            ": leading in epoch",
            "its voters are [0, 1, 2]",
        ] {
            assert!(message.contains(part), "{message}");
        }
    }
}

#[test]
fn the_built_in_checks_catch_lost_commands() {
    type Next = fn(&mut Cluster<Tickets>);
    let cases: [(Next, &str); 3] = [
        (
            |it| _ = it.read(0),
            "durability: 1 commands were committed, but a later read",
        ),
        (|_| (), "durability: 1 commands were committed up to zxid"),
        (|it| _ = buy(it, 0), "agreement: node"),
    ];
    for (next, expected) in cases {
        let message = failure(|| {
            let mut cluster = Cluster::<Tickets>::new(1, 1);
            buy(&mut cluster, 0);
            cluster.inflict(Fault::Crash(0));
            cluster.environment.disk(0).wipe();
            cluster.found(0).unwrap();
            cluster.inflict(Fault::Heal);
            cluster.run_for(ms(500));
            next(&mut cluster);
            cluster.settle();
        });
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_broken_invariant_shrinks_to_the_steps_that_break_it() {
    let config = Config {
        failure_persistence: None,
        ..Config::default()
    };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let result = TestRunner::new_with_rng(config, rng).run(&sim_core::faults(3, 0..12), |faults| {
        let mut cluster = Cluster::<Tickets>::new(1, 3);
        cluster.always("five seats", |tickets| tickets.sold <= 5);
        for fault in faults {
            cluster.submit_everywhere(Buy);
            cluster.run_for(ms(200));
            cluster.inflict(fault);
        }
        Ok(())
    });
    let Err(TestError::Fail(reason, faults)) = result else {
        panic!("six tickets are sold");
    };
    assert!(
        reason
            .message()
            .contains("\"five seats\" does not hold after Buy"),
        "{reason}"
    );
    assert!([Fault::Heal; 4].starts_with(&faults), "{faults:?}");
}
