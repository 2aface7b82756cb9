//! A report has the cause of a failure, and Rust that repeats it.

use proptest::test_runner::Config;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use vivarium_client::recipes::Lock;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, runtime};
use vivarium_sim::{Fault, Simulation, proptest};

const SECOND: Duration = Duration::from_secs(1);

fn failure(test: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(test))
        .unwrap_err()
        .downcast()
        .unwrap()
}

fn report(test: impl Fn()) -> String {
    let config = Config {
        failure_persistence: None,
        ..Config::with_cases(1)
    };
    failure(|| proptest!(config, |(_seed: u64)| { test(); }))
}

fn spawn<F: Future<Output = ()> + 'static>(
    simulation: &mut Simulation,
    main: fn(Client) -> F,
) -> usize {
    let servers = simulation.connect_string();
    simulation.spawn(move || main(Client::start(&servers, ConnectSettings::default()).unwrap()))
}

fn assert_in_order(report: &str, parts: &[&str]) {
    let mut lines = report.lines();
    for part in parts {
        assert!(lines.any(|it| it.contains(part)), "no {part} in {report}");
    }
}

#[test]
fn a_report_has_both_ends_of_a_lost_session_and_no_renewals() {
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        let holder = spawn(&mut simulation, |client| async move {
            let _guard = Lock::new(&client, "/lock").acquire().await.unwrap();
            runtime::sleep(30 * SECOND).await;
            client.exists("/").await.unwrap();
        });
        // This one reconnects, and then closes its session.
        let other = spawn(&mut simulation, |client| async move {
            runtime::sleep(15 * SECOND).await;
            client.close().await;
        });
        simulation.run_for(10 * SECOND);
        simulation.inflict(Fault::ResetConnections(other));
        simulation.inflict(Fault::Isolate(holder));
        simulation.run_for(30 * SECOND);
    });
    let faults = "let faults = [Fault::ResetConnections(2), Fault::Isolate(1)];";
    for end in ["expires", "gives up"] {
        assert_in_order(&report, &["** client 1 is cut off", end, faults]);
        assert_eq!(report.matches(end).count(), 1, "{report}");
    }
    assert!(!report.contains("Sync / "), "{report}");
}

#[test]
fn old_writes_and_watches_of_the_last_znode_are_not_crowded_out() {
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        spawn(&mut simulation, |client| async move {
            let acl = Acl::open();
            let create = |path| client.create(path, b"", CreateMode::Ephemeral, &acl);
            let _watch = client.exists_and_watch("/name").await.unwrap();
            create("/name").await.unwrap();
            create("/busy").await.unwrap();
            for _ in 0..50 {
                create("/name").await.unwrap_err();
                client.set_data("/busy", b"", None).await.unwrap();
            }
            create("/name").await.unwrap();
        });
        simulation.run_for(30 * SECOND);
    });
    let (watch, event) = ("Exists /name and watch", "event NodeCreated /name");
    assert_in_order(&report, &[watch, "-> ok, /name", event, "-> NodeExists"]);
    assert!(report.matches(" s  ").count() <= 40, "{report}");
}

/// Wrongly repeats a write whose outcome is unknown.
async fn count(client: Client) {
    for _ in 0..8 {
        while client.set_data("/", b"", None).await.is_err() {}
        runtime::sleep(SECOND / 5).await;
    }
    let version = client.get_data("/").await.unwrap().stat.version;
    assert_eq!(version, 8, "counted twice");
}

#[test]
fn a_pasted_case_fails_after_the_same_traffic() {
    let traces = RefCell::new(Vec::new());
    let report = report(|| {
        let mut simulation = Simulation::new(5, 1);
        spawn(&mut simulation, count);
        // Too short for the faults whose times depend on the traffic, and so on the server's code.
        simulation.run_with_faults(SECOND);
        traces.borrow_mut().push(simulation.trace_hash());
        simulation.run_for(10 * SECOND);
    });
    assert_in_order(&report, &["REPLY LOST", "connected", "SetData / "]);
    let (_, rust) = report.split_once("in a plain test:\n\n").unwrap();
    let rust: Vec<_> = rust.lines().take_while(|it| !it.is_empty()).collect();
    assert_eq!(rust.len(), 9, "{report}");
    let mut source = include_str!("reports.rs").lines();
    let is_below = |line: &&str| source.any(|it| it.trim() == line.trim());
    assert!(rust.iter().all(is_below), "{report}");

    let mut simulation = Simulation::new(5, 1);
    spawn(&mut simulation, count);
    // In place of run_with_faults:
    for (micros, fault) in [
        (416_425, Fault::LoseReply(1, Duration::ZERO)),
        (583_575, Fault::Heal),
    ] {
        simulation.run_for(Duration::from_micros(micros));
        simulation.inflict(fault);
    }
    assert_eq!(simulation.trace_hash(), traces.borrow()[0]);
    assert!(failure(|| simulation.run_for(10 * SECOND)).contains("counted twice"));
}
