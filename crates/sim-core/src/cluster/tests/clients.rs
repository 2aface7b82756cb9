//! The tutorial's client, one that numbers its commands by hand, and one with a bug in its retries.

#[path = "../../../../zab-node/examples/kv/map.rs"]
mod map;

use self::map::{Command, Map};
use crate as sim_core;
use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use sim_core::{Cluster, History, ms, proptest};
use std::{rc::Rc, time::Duration};
use zab_driver::{Handle, StateMachine, sleep, timeout};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Counter {
    total: u64,
    latest: u64,
}

impl StateMachine for Counter {
    type Command = u64; // the command's number
    type Reply = u64;

    fn apply(&mut self, number: u64) -> u64 {
        if number > self.latest {
            (self.total, self.latest) = (self.total + 1, number);
        }
        self.total
    }
}

/// Adds 1, and returns the total. After an error, the outcome is unknown.
async fn add(nodes: &[Handle<Counter>], number: u64) -> Result<u64, ()> {
    for node in nodes {
        let attempt = timeout(Duration::from_millis(50), node.submit(number));
        if let Some(Ok(total)) = attempt.await {
            return Ok(total);
        }
    }
    Err(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_retry_counts_once(seed: u64, faults in sim_core::faults(3, 0..12)) {
        let mut cluster = Cluster::<Counter>::new(seed, 3);
        let history = Rc::new(History::default());
        let calls = Rc::clone(&history);
        cluster.spawn(async move |nodes| for number in 1..=30 {
            let _ = calls.record("add", add(&nodes.all(), number), |_| true).await;
            sleep(ms(10)).await;
        });
        for fault in faults {
            cluster.run_for(ms(100));
            cluster.inflict(fault);
        }
        cluster.settle();
        history.assert_linearizable(0, |total, _| { *total += 1; *total });
    }
}

/// Asks one node after another for the lock, and returns its owner.
pub(crate) async fn lock(nodes: &[Handle<Map>], name: &str) -> Option<String> {
    for node in nodes {
        let (key, value) = ("lock".into(), name.into());
        let call = node.submit(Command::Create { key, value });
        if let Some(Ok(owner)) = timeout(Duration::from_secs(2), call).await {
            return owner.or(Some(name.into()));
        }
    }
    None
}

#[test]
fn a_client_gets_past_a_paused_node() {
    let mut cluster = sim_core::Cluster::<Map>::new(1, 3);
    cluster.inflict(sim_core::Fault::Pause(0));
    let owner = cluster.block_on(async |nodes| lock(&nodes.all(), "alice").await);
    assert_eq!(owner.unwrap(), "alice");
}

/// Gives each attempt a number of its own.
async fn add_carelessly(nodes: &[Handle<Counter>], number: &mut u64) -> Result<u64, ()> {
    for node in nodes {
        *number += 1;
        if let Some(Ok(total)) = timeout(ms(50), node.submit(*number)).await {
            return Ok(total);
        }
    }
    Err(())
}

#[test]
fn a_retry_with_a_new_number_is_caught_and_the_report_shows_the_first_attempt() {
    let config = ProptestConfig {
        max_shrink_iters: 100,
        ..super::fixed_search(20)
    };
    let report = super::failure(|| {
        proptest!(config, |(seed: u64, faults in sim_core::faults(3, 0..12))| {
            let mut cluster = Cluster::<Counter>::new(seed, 3);
            let history = Rc::new(History::default());
            let calls = Rc::clone(&history);
            cluster.spawn(async move |nodes| {
                let mut number = 0;
                for _ in 0..30 {
                    let _ = calls.record("add", add_carelessly(&nodes.all(), &mut number), |_| true).await;
                    sleep(ms(10)).await;
                }
            });
            for fault in faults {
                cluster.run_for(ms(100));
                cluster.inflict(fault);
            }
            cluster.settle();
            history.assert_linearizable(0, |total, _| { *total += 1; *total });
        });
    });
    for part in [
        "not linearizable",
        "client 3",
        "took effect without a reply",
    ] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn the_tutorial_shows_its_client() {
    let mut blocks = include_str!("../../../../../docs/reusing-the-crates.md")
        .split("```")
        .filter_map(|it| it.strip_prefix("rust\n"));
    let shown = blocks.find(|it| it.contains("timeout(")).unwrap();
    let (_imports, code) = shown.split_once("\n\n").unwrap();
    assert!(include_str!("clients.rs").contains(code), "{code}");
}
