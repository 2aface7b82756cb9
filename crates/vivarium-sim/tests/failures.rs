//! A failing property is small, saved and readable.

use crate::single_faults::{faults, run};
use proptest::test_runner::{Config, FileFailurePersistence, RngSeed};
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, runtime};
use vivarium_sim::{Fault, Simulation, Step, Workload, proptest};

fn failure(test: impl FnOnce()) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(test)).err()?;
    Some(*panic.downcast().unwrap())
}

/// This is false: a follower may not have applied a write that another client has seen succeed.
fn a_read_without_sync_is_fresh(seed: u64, faults: &[Fault]) {
    let latest = Cell::new(0);
    run(seed, faults, async move |client| {
        let expected = latest.get();
        let read = client.get_data("/node").await?.stat.version;
        assert!(read >= expected, "read version {read} after {expected}");
        let written = client.set_data("/node", b"", None).await?.version;
        latest.set(latest.get().max(written));
        Ok(())
    });
}

#[test]
fn a_false_property_is_shrunk_to_the_end_and_fails_again_from_its_file() {
    let directory = tempfile::tempdir().unwrap();
    let file: &str = format!("{}/saved.txt", directory.path().display()).leak();
    let failed = RefCell::new(Vec::new());
    let check = |cases, rng_seed| {
        let config = Config {
            cases,
            rng_seed: RngSeed::Fixed(rng_seed),
            failure_persistence: Some(Box::new(FileFailurePersistence::Direct(file))),
            ..Config::default()
        };
        failure(|| {
            proptest!(config, |(seed: u64, faults in faults())| {
                failed.borrow_mut().push((seed, faults.clone()));
                a_read_without_sync_is_fresh(seed, &faults);
                failed.borrow_mut().pop();
            });
        })
    };
    let report = check(200, 1).expect("the property is false");
    let failures = failed.take();
    let (seed, minimal) = failures.last().unwrap();
    assert!(failures.iter().all(|(other, _)| other == seed));
    for index in 0..minimal.len() {
        let mut fewer = minimal.clone();
        fewer.remove(index);
        a_read_without_sync_is_fresh(*seed, &fewer);
    }
    let input = format!("seed = {seed}, faults = {minimal:?}");
    for part in [&input, "read version", ": GetData /node -> ", file] {
        assert!(report.contains(part), "{report}");
    }
    // Without new cases, only the saved one can fail.
    assert_eq!(check(0, 2), Some(report));
}

/// Counts with one znode for each increment, and wrongly retries when the outcome is unknown.
async fn count(servers: String, increments: Rc<Cell<usize>>) {
    let mut client = Client::start(&servers, ConnectSettings::default()).unwrap();
    let (mode, acl) = (CreateMode::PersistentSequential, Acl::open());
    loop {
        increments.set(increments.get() + 1);
        while client.create("/n-", b"", mode, &acl).await.is_err() {
            client = client.new_session();
        }
        runtime::sleep(Duration::from_millis(500)).await;
    }
}

#[test]
fn random_faults_are_shrunk_and_the_report_shows_a_lost_reply() {
    let config = Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    };
    let report = failure(|| {
        proptest!(config, |(seed: u64)| {
            let mut simulation = Simulation::new(seed, 3);
            let (servers, increments) = (simulation.connect_string(), Rc::new(Cell::new(0)));
            let (address, counter) = (servers.clone(), Rc::clone(&increments));
            simulation.spawn(move || count(address.clone(), Rc::clone(&counter)));
            simulation.run_with_faults(Duration::from_secs(60));
            simulation.settle();
            let children = simulation.block_on(async move {
                let client = Client::start(&servers, ConnectSettings::default()).unwrap();
                client.repeating_reads().get_children("/").await.unwrap()
            });
            let counted = children.names.iter().filter(|it| it.starts_with("n-"));
            proptest::prop_assert!(counted.count() <= increments.get(), "counted twice");
        });
    });
    let report = report.expect("a retry counts twice");
    let lost = "Create /n- \"\" sequential -> REPLY LOST";
    for part in [
        "counted twice",
        "client 3 to server",
        lost,
        "PROPTEST_RNG_SEED=1",
    ] {
        assert!(report.contains(part), "{report}");
    }
    let faults = report.lines().filter(|it| it.contains("**"));
    let faults = faults.filter(|it| !it.contains("all faults end"));
    assert!((1..=3).contains(&faults.count()), "{report}");
    assert!(report.contains("that it needs to fail"), "{report}");
}

/// Wrongly believes that a write cannot fail. The message identifies the run.
async fn write(client: &Client, (): &()) -> Result<(), vivarium_client::Error> {
    let start = runtime::now();
    let result = client.set_data("/node", b"", None).await;
    assert!(
        result.is_ok(),
        "a write failed after {:?}",
        runtime::now() - start
    );
    Ok(())
}

fn unsaved() -> Config {
    Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}

#[test]
fn the_lines_that_keep_a_workloads_case_fail_alike() {
    let report = failure(|| {
        proptest!(unsaved(), |(waits in 1..4_usize)| {
            let mut steps = vec![Step::LoseReply(vivarium_sim::Group::Clients)];
            steps.extend(vec![Step::Wait(3_000); waits]);
            let mut workload = Workload::new(1_001, ());
            workload.clients(2, write);
            workload.run(&steps);
        });
    });
    let report = report.expect("a reply is lost");
    let (_, rust) = report.split_once("in a plain test:\n\n").unwrap();
    assert_eq!(rust.trim().lines().count(), 8, "{report}");
    let mut source = include_str!("failures.rs").lines();
    let is_below = |line: &str| source.any(|it| it.trim() == line.trim());
    assert!(rust.lines().all(is_below), "{report}");

    let pasted = |seen| {
        // `seen` is what the test passed to Workload::new.
        let mut workload = Workload::new(1_001, seen);
        // The test's setup and jobs go here, in the same order.
        workload.clients(2, async |client: &Client, seen| write(client, seen).await);
        {
            use vivarium_sim::{Group::*, Step::*};
            workload.run(&[LoseReply(Clients), Wait(3000)]);
        }
        // The test's final checks go here.
    };
    let message = failure(|| pasted(())).expect("the same reply is lost");
    assert!(message.contains("a write failed after"), "{message}");
    assert!(report.contains(&message), "{message}\n{report}");
}

#[test]
fn the_kept_lines_tell_a_workloads_calls_from_those_of_its_simulation() {
    let report = failure(|| {
        proptest!(unsaved(), |(seed: u64)| {
            let mut workload = Workload::new(seed, ());
            workload.simulation.run_with_faults(Duration::from_millis(1));
            workload.simulation.run_incidents(&[Step::Wait(1)]);
            workload.run(&[]);
            proptest::prop_assert!(false, "the final check fails");
        });
    });
    let report = report.unwrap();
    for part in [
        "::Step::*;\n    workload.simulation.run_incidents(&[Wait(1)]);\n}\nworkload.run(&[]);",
        "workload.simulation.inflict(fault);",
    ] {
        assert!(report.contains(part), "{report}");
    }
}
