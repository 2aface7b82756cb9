//! Commands that are submitted together share a record.

use crate::single::{run, settings, start, submit};
use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use sim_core::{Cluster, Outcome, ms, proptest};
use sim_environment::SimDisk;
use zab_node::{Context, Input, Instant, Node, Output, RequestError, RequestId, StateMachine};

/// Records the fencing token of each command, and replies with the command.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Tokens(Vec<u64>);

impl StateMachine for Tokens {
    type Command = String;
    type Reply = String;

    fn apply_with(&mut self, command: String, context: Context) -> String {
        self.0.push(context.zxid.0);
        command
    }
}

/// Submits commands of this length together, and returns how many records they took.
fn records_for(count: usize, length: usize, node: &mut Node<Tokens>, disk: &mut SimDisk) -> u64 {
    let before = node.summary().last;
    (0..count).for_each(|_| submit(node, "x".repeat(length)));
    run(node, disk);
    node.summary().last.0 - before.0
}

#[test]
fn only_small_commands_share_a_record() {
    let mut disk = SimDisk::default();
    let mut node = start::<Tokens>(settings(1), &mut disk);
    for (count, length, records) in [(50, 100, 1), (4, 3_000, 2), (3, 9_000, 3)] {
        assert_eq!(records_for(count, length, &mut node, &mut disk), records);
    }
    assert_eq!(node.state().0.len(), 57);
}

/// Submits commands of this length with `SubmitOnce`, and returns how many the node accepts.
fn accepted(count: u64, length: usize, node: &mut Node<Tokens>, disk: &mut SimDisk) -> u64 {
    for id in (0..count).map(RequestId) {
        let command = "x".repeat(length);
        node.step(Instant::ZERO, Input::SubmitOnce { id, command });
    }
    let mut busy = 0;
    while let Some(output) = node.poll() {
        let Output::Failed { error, .. } = output else {
            panic!("nothing else happens within the batch");
        };
        assert_eq!(error, RequestError::Busy);
        busy += 1;
    }
    let applied = node.state().0.len();
    run(node, disk);
    assert_eq!((node.state().0.len() - applied) as u64, count - busy);
    count - busy
}

#[test]
fn commands_that_are_submitted_once_share_records_too() {
    let mut disk = SimDisk::default();
    let mut node = start::<Tokens>(settings(1), &mut disk);
    for (count, length, records) in [(50, 100, 1), (4, 3_000, 2), (3, 9_000, 3)] {
        let before = node.summary().last;
        assert_eq!(accepted(count, length, &mut node, &mut disk), count);
        assert_eq!(node.summary().last.0 - before.0, records);
    }
}

#[test]
fn decoded_copies_count_towards_the_limit_on_requests() {
    let (mut disk, mut settings) = (SimDisk::default(), settings(1));
    settings.request_bytes_max = 100_000;
    let mut node = start::<Tokens>(settings, &mut disk);
    // Only a command below 8 KiB has a copy. Each round needs all the room of the one before.
    for (length, count) in [(5_000, 10), (10_000, 10), (5_000, 10), (1_000, 50)] {
        assert_eq!(accepted(100, length, &mut node, &mut disk), count);
    }
}

#[test]
fn tokens_grow_and_are_the_same_after_a_restart_from_a_snapshot() {
    let mut disk = SimDisk::default();
    let mut node = start::<Tokens>(settings(1), &mut disk);
    records_for(20, 1, &mut node, &mut disk);
    node.step(Instant::ZERO, Input::Snapshot);
    run(&mut node, &mut disk);
    assert!(disk.newest_snapshot().is_some());
    records_for(2, 1, &mut node, &mut disk);

    let mut restarted = start::<Tokens>(settings(1), &mut disk);
    assert_eq!(restarted.state(), node.state());
    records_for(2, 1, &mut restarted, &mut disk);
    assert_eq!(restarted.state().0.len(), 24);
    assert!(restarted.state().0.is_sorted_by(|one, next| one < next));
}

#[test]
fn each_command_counts_towards_the_next_snapshot() {
    let (mut settings, mut disk) = (settings(1), SimDisk::default());
    settings.snapshot_commands = 40;
    let mut node = start::<Tokens>(settings, &mut disk);
    records_for(10, 1, &mut node, &mut disk);
    assert!(disk.newest_snapshot().is_none());
    records_for(31, 1, &mut node, &mut disk);
    assert!(disk.newest_snapshot().is_some());
}

#[test]
fn each_command_is_reported_as_a_change() {
    let (mut settings, mut disk) = (settings(1), SimDisk::default());
    settings.reports_changes = true;
    let mut node = start::<Tokens>(settings, &mut disk);
    submit(&mut node, "one".into());
    submit(&mut node, "two".into());
    let mut changes = Vec::new();
    for output in run(&mut node, &mut disk) {
        if let Output::Changed(change) = output {
            changes.push((change.context.zxid.0, change.command::<String>().unwrap()));
        }
    }
    let tokens = &node.state().0;
    assert_eq!(
        changes,
        [(tokens[0], "one".into()), (tokens[1], "two".into())]
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn every_command_of_a_burst_gets_its_own_reply(seed: u64, faults in sim_core::faults(3, 1..8)) {
        let mut cluster = Cluster::<Tokens>::new(seed, 3);
        let mut requests = Vec::new();
        for fault in faults {
            for number in 0..24 {
                let command = requests.len().to_string();
                let id = if number % 4 == 0 {
                    cluster.submit_once(number % 3, command.clone())
                } else {
                    cluster.submit(number % 3, command.clone())
                };
                requests.push((id, command));
            }
            cluster.run_for(ms(seed % 8));
            cluster.inflict(fault);
            cluster.run_for(ms(500));
        }
        cluster.settle();
        for (id, command) in requests {
            if let Outcome::Applied(reply) = cluster.outcome(id) {
                prop_assert_eq!(reply, &command);
            }
        }
    }
}
