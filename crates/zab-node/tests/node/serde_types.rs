//! Ordinary serde types as states and commands, and types that cannot be stored.

use crate::single::{Rounds, errors, run, settings, start, submit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim_environment::SimDisk;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;
use wal::DiskOp;
use zab_node::{Disk, Input, Instant, Node, Notice, Output, RequestError, StateMachine};

/// Keeps every command.
#[derive(Serialize, Deserialize)]
struct History<T>(Vec<T>);

impl<T> Default for History<T> {
    fn default() -> Self {
        History(Vec::new())
    }
}

impl<T: Serialize + DeserializeOwned> StateMachine for History<T> {
    type Command = T;
    type Reply = ();

    fn apply(&mut self, command: T) {
        self.0.push(command);
    }
}

/// Stores `value` once in a snapshot and once in the log, and reads both as `New`.
fn reopen<Old, New>(value: &Old) -> Vec<New>
where
    Old: Clone + Serialize + DeserializeOwned,
    New: Clone + Serialize + DeserializeOwned,
{
    let mut disk = SimDisk::default();
    let mut node = start::<History<Old>>(settings(1), &mut disk);
    for input in [Input::Snapshot, Input::Timeout] {
        submit(&mut node, value.clone());
        assert_eq!(errors(&run(&mut node, &mut disk)), []);
        node.step(Instant::ZERO, input);
        run(&mut node, &mut disk);
    }
    assert!(disk.newest_snapshot().is_some());
    start::<History<New>>(settings(1), &mut disk)
        .state()
        .0
        .clone()
}

fn survives<T: Clone + Debug + PartialEq + Serialize + DeserializeOwned>(value: T) {
    assert_eq!(reopen::<T, T>(&value), [value.clone(), value]);
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Job {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(flatten)]
        labels: BTreeMap<String, Value>,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Account {
    #[serde(skip)]
    Audit,
    Deposit(u64),
    Withdraw(u64),
    Note(#[serde(skip)] u64),
}

#[test]
fn ordinary_types_survive_the_log_and_a_snapshot() {
    survives(json!({"a": [1, -2, 0.5, null, "text"], "b": {}}));
    survives(Tagged::Job {
        owner: None,
        labels: [("queue".to_owned(), json!(7))].into(),
    });
    survives(Account::Deposit(100));
    survives(Account::Withdraw(100));
    survives((Some(None::<u8>), Some(Value::Null), Account::Deposit(100)));
    survives((u128::MAX, i128::MIN, 'é', std::net::Ipv4Addr::LOCALHOST));
    survives(BTreeMap::from([((1_u8, 2_u8), vec![0_u8; 3])]));
}

#[test]
fn a_field_with_a_default_can_be_added() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Old {
        id: u64,
    }
    #[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        #[serde(default)]
        attempts: u32,
        id: u64,
    }
    let new = New { attempts: 0, id: 7 };
    assert_eq!(reopen::<Old, New>(&Old { id: 7 }), [new; 2]);
}

#[test]
fn a_renamed_field_stops_a_node_at_its_command_and_fails_a_start_from_its_snapshot() {
    #[derive(Serialize, Deserialize)]
    struct Before {
        owner: Option<String>,
    }
    #[derive(Serialize, Deserialize)]
    struct After {
        holder: Option<String>,
    }
    let mut disk = SimDisk::default();
    let mut node = start::<History<Before>>(settings(1), &mut disk);
    let owner = Some("alice".into());
    submit(&mut node, Before { owner });
    run(&mut node, &mut disk);
    let restart = |disk: &mut SimDisk| {
        Node::<History<After>>::start(settings(1), disk, Instant::ZERO, Duration::ZERO)
    };
    let mut after = restart(&mut disk).unwrap();
    let names_it = |it: &Output<()>| matches!(it, Output::Stop(stop) if stop.reason.contains("unknown field `owner`"));
    assert!(run(&mut after, &mut disk).iter().any(names_it));

    let mut node = start::<History<Before>>(settings(1), &mut disk);
    node.step(Instant::ZERO, Input::Snapshot);
    run(&mut node, &mut disk);
    let error = restart(&mut disk).err().unwrap().to_string();
    assert!(error.contains("unknown field `owner`"), "{error}");
}

#[test]
fn a_command_that_cannot_be_read_back_is_refused() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Ambiguous {
        Short { id: u64 },
        Long { id: u64, amount: u64 },
    }
    fn refusals<T: Serialize + DeserializeOwned>(command: T) -> Vec<RequestError> {
        let mut disk = SimDisk::default();
        let mut node = start::<History<T>>(settings(1), &mut disk);
        submit(&mut node, command);
        let outputs = run(&mut node, &mut disk);
        assert!(node.state().0.is_empty());
        errors(&outputs)
    }
    assert_eq!(refusals(Account::Audit), [RequestError::InvalidCommand]);
    let long = Ambiguous::Long { id: 1, amount: 2 };
    assert_eq!(refusals(long), [RequestError::InvalidCommand]);
}

#[test]
fn the_log_is_kept_while_snapshots_cannot_be_read_back() {
    #[derive(Default, Serialize, Deserialize)]
    struct Unread {
        #[serde(skip_deserializing)]
        total: u64,
    }
    impl StateMachine for Unread {
        type Command = u64;
        type Reply = ();

        fn apply(&mut self, amount: u64) {
            self.total += amount;
        }
    }

    let (mut settings, mut disk) = (settings(1), SimDisk::default());
    settings.snapshot_commands = 10;
    let mut node = start::<Unread>(settings.clone(), &mut disk);
    let mut failures = Vec::new();
    for _ in 0..500 {
        submit(&mut node, 1);
        for output in run(&mut node, &mut disk) {
            if let Output::Notice(notice @ Notice::SnapshotFailed { .. }) = output {
                failures.push(notice.to_string());
            }
        }
    }
    // No time has passed, so the node has not tried again.
    assert_eq!(failures.len(), 1);
    assert!(
        failures[0].contains("a field that is written but not read"),
        "{failures:?}"
    );
    assert_eq!(start::<Unread>(settings, &mut disk).state().total, 500);
}

#[test]
fn snapshots_of_a_large_state_cost_less_than_its_commands() {
    const KEYS: usize = 200;
    const VALUE_BYTES: usize = 20_000;

    #[derive(Default, Serialize, Deserialize)]
    struct Values(BTreeMap<usize, String>);
    impl StateMachine for Values {
        type Command = (usize, String);
        type Reply = ();

        fn apply(&mut self, (key, value): (usize, String)) {
            self.0.insert(key, value);
        }
    }

    let (mut settings, mut disk) = (settings(1), SimDisk::default());
    (settings.snapshot_commands, settings.chunk_bytes) = (10, 1 << 20);
    settings.segment_bytes = 1 << 20;
    let mut node: Node<Values> = start(settings, &mut disk);
    let (commands, mut snapshot_bytes) = (15 * KEYS, 0);
    for command in 0..commands {
        submit(&mut node, (command % KEYS, "x".repeat(VALUE_BYTES)));
        node.step(Instant::ZERO, Input::BatchEnd);
        let mut rounds = Rounds::default();
        while let Some(output) = node.poll() {
            rounds.count("the node is not idle");
            let Output::Disk(task) = output else { continue };
            if let DiskOp::Write { file, bytes, .. } = &task.op
                && command >= 3 * KEYS
                && file.name.contains("snapshot")
            {
                snapshot_bytes += bytes.len();
            }
            let bytes = disk.run(&task.op).unwrap();
            if let Some(id) = task.id {
                node.step(Instant::ZERO, Input::DiskDone { id, bytes });
                node.step(Instant::ZERO, Input::BatchEnd);
            }
        }
    }
    let (state_bytes, command_bytes) = (KEYS * VALUE_BYTES, 12 * KEYS * VALUE_BYTES);
    assert!((state_bytes..command_bytes).contains(&snapshot_bytes));
}

#[test]
fn a_command_fits_if_it_did_in_an_earlier_encoding() {
    let (mut settings, mut disk) = (settings(1), SimDisk::default());
    settings.command_bytes_max = 1_002;
    let mut node = start::<History<Vec<u32>>>(settings, &mut disk);
    for length in [1_000, 1_001] {
        submit(&mut node, vec![1; length]);
    }
    assert_eq!(errors(&run(&mut node, &mut disk)), [RequestError::TooLarge]);
    assert_eq!(node.state().0, [[1; 1_000]]);
}
