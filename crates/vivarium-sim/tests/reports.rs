//! A report has the cause of a failure, and Rust that repeats it.

use proptest::test_runner::Config;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::recipes::Lock;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, Error, Unreachable, runtime};
use vivarium_sim::{Fault, History, Simulation, proptest};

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

/// Keeps the end of a report busy with znodes that have nothing to do with the failure.
async fn chatter(client: Client) {
    for number in (0..50).cycle() {
        let path = format!("/noise-{number}");
        let _ = client.ensure_path(&path, &Acl::open()).await;
        runtime::sleep(SECOND / 5).await;
    }
}

#[test]
fn a_report_prefers_the_rows_around_a_fault_to_healthy_traffic_at_the_end() {
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        let writer = spawn(&mut simulation, |client| async move {
            for path in ["/before", "/after", "/later"] {
                client.ensure_path(path, &Acl::open()).await.unwrap();
                runtime::sleep(2 * SECOND).await;
            }
            chatter(client).await;
        });
        simulation.run_for(SECOND);
        simulation.inflict(Fault::ResetConnections(writer));
        simulation.run_for(60 * SECOND);
        simulation.inflict(Fault::Heal);
        simulation.run_for(10 * SECOND);
        panic!("something is wrong");
    });
    assert_in_order(&report, &["/before", "  ** ", "/after", "/later"]);
    let (_, end) = report.rsplit_once("  ** ").unwrap();
    assert!((1..10).contains(&end.matches("/noise").count()), "{report}");
}

#[test]
fn a_report_has_the_read_and_the_write_that_follow_a_lost_reply() {
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        spawn(&mut simulation, chatter);
        let writer = spawn(&mut simulation, |client| async move {
            for _ in 0..50 {
                let version = client.get_data("/").await.unwrap().stat.version;
                let _ = client.set_data("/", b"", Some(version)).await;
                runtime::sleep(SECOND / 5).await;
            }
        });
        simulation.inflict(Fault::LoseReply(writer, Duration::ZERO));
        simulation.run_for(30 * SECOND);
        panic!("the end");
    });
    let (lost, read) = (
        "if version 0 -> REPLY LOST",
        "GetData / -> \"\", version 1 ",
    );
    assert_in_order(&report, &[lost, "connected", read, "if version 1 -> ok"]);
}

#[test]
fn a_report_has_the_leases_of_holders_and_the_znodes_of_an_expired_session() {
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        let holder = spawn(&mut simulation, |client| async move {
            let _guard = Lock::new(&client, "/lock").acquire().await.unwrap();
            runtime::sleep(100 * SECOND).await;
        });
        // Nobody renews these two leases, so they run out without a fault.
        spawn(&mut simulation, |client| async move {
            loop {
                client.set_data("/", b"", None).await.unwrap();
                runtime::sleep(9 * SECOND).await;
            }
        });
        spawn(&mut simulation, |client| async move {
            loop {
                client.exists("/").await.unwrap();
                runtime::sleep(SECOND / 5).await;
            }
        });
        spawn(&mut simulation, chatter);
        for pause in [7 * SECOND, 20 * SECOND] {
            simulation.run_for(10 * SECOND);
            simulation.inflict(Fault::Pause(holder));
            simulation.run_for(pause);
            simulation.inflict(Fault::Heal);
        }
        simulation.run_for(30 * SECOND);
        panic!("the end");
    });
    let lapses = "lapses; the session still owns /lock/";
    let returns = "returns; the session still owns /lock/";
    let expires = "expires, with any ephemeral znodes: /lock/";
    assert_in_order(&report, &[lapses, returns, lapses, expires]);
    assert_eq!(report.matches("the lease of").count(), 3, "{report}");
}

/// Notes the time of each change of `is_held`, in seconds since the start.
async fn follow_lease(client: Client, changes: Rc<RefCell<Vec<f64>>>) {
    let start = runtime::now();
    let lease = client.lease().await.unwrap();
    client
        .create("/held", b"", CreateMode::Ephemeral, &Acl::open())
        .await
        .unwrap();
    loop {
        if lease.is_held() != changes.borrow().len().is_multiple_of(2) {
            changes
                .borrow_mut()
                .push((runtime::now() - start).as_secs_f64());
        }
        runtime::sleep(SECOND / 100).await;
    }
}

/// The simulator computes leases from the traffic, and must agree with the client.
#[test]
fn a_lease_lapses_and_returns_when_its_holder_sees_that() {
    for seed in 0..4 {
        let mut simulation = Simulation::new(seed, 1);
        let changes = Rc::new(RefCell::new(Vec::new()));
        let (servers, seen) = (simulation.connect_string(), Rc::clone(&changes));
        simulation.spawn(move || {
            let mut settings = ConnectSettings::default();
            settings.unreachable = Unreachable::KeepTrying;
            follow_lease(Client::start(&servers, settings).unwrap(), Rc::clone(&seen))
        });
        // Without a server, the session cannot expire.
        for outage in [2, 7, 20] {
            simulation.run_for(10 * SECOND);
            simulation.inflict(Fault::Crash(0));
            simulation.run_for(outage * SECOND);
            simulation.settle();
        }
        simulation.run_for(10 * SECOND);
        let history = simulation.history("/held");
        let time = |row: &str| {
            row.split_whitespace()
                .next()
                .unwrap()
                .parse::<f64>()
                .unwrap()
        };
        let rows = history.lines().filter(|it| it.contains("the lease of"));
        let (reported, seen): (Vec<_>, _) = (rows.map(time).collect(), changes.take());
        assert!(seen.len() >= 4, "{seen:?}");
        assert_eq!(reported.len(), seen.len(), "{seen:?} in {history}");
        for (row, change) in reported.iter().zip(&seen) {
            let difference = (row - reported[0]) - (change - seen[0]);
            assert!(difference.abs() < 0.012, "{seen:?} in {history}");
        }
    }
}

#[test]
fn a_test_can_ask_for_the_history_of_a_znode() {
    let history = RefCell::new(String::new());
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        simulation.report_history("/old");
        spawn(&mut simulation, |client| async move {
            for path in ["/old/child", "/older"] {
                client.ensure_path(path, &Acl::open()).await.unwrap();
            }
            for _ in 0..40 {
                client.set_data("/old", b"", None).await.unwrap();
            }
            chatter(client).await;
        });
        simulation.run_for(30 * SECOND);
        history.replace(simulation.history("/old"));
        panic!("the end");
    });
    let history = history.take();
    for text in [&history, &report] {
        assert_in_order(text, &["ok, /old/child", "SetData /old"]);
        assert_eq!(text.matches("SetData /old").count(), 40, "{text}");
    }
    assert!(!history.contains("/older") && !history.contains("/noise"));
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

#[test]
fn a_report_has_the_call_that_a_history_names() {
    let report = report(|| {
        let mut simulation = Simulation::new(1, 1);
        let (servers, history) = (simulation.connect_string(), Rc::new(History::default()));
        let calls = Rc::clone(&history);
        simulation.block_on(async move {
            let client = Client::start(&servers, ConnectSettings::default()).unwrap();
            for number in 1..=200 {
                let data = format!("write {number}");
                let write = async {
                    Ok::<_, Error>(client.set_data("/", data.as_bytes(), None).await?.version)
                };
                calls.record((), write, |_| true).await.unwrap();
            }
        });
        drop(simulation);
        history.assert_allowed((), |(), (), reply| (reply != Some(&100)).then_some(()));
    });
    assert_in_order(
        &report,
        &["the test: () -> 100", "write 99", "write 100", "write 200"],
    );
}
