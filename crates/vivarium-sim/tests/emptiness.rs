//! A test in which nothing happened fails, and a correct one never does.

use crate::history::failure;
use futures::FutureExt;
use proptest::prelude::*;
use proptest::test_runner::{Config, FileFailurePersistence, RngSeed, TestRunner};
use std::cell::Cell;
use std::future::{pending, ready};
use std::time::Duration;
use vivarium_client::recipes::Counter;
use vivarium_client::{Acl, Client, ConnectSettings, Perms};
use vivarium_sim::{Fault, Group, History, Simulation, Step, Workload, faults, proptest};

const MOMENT: Duration = Duration::from_millis(1);
const REFUSED: Result<(), bool> = Err(false);
const UNKNOWN: Result<(), bool> = Err(true);

fn cases(cases: u32) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}

#[track_caller]
fn assert_empty(advice: &str, test: impl FnOnce()) {
    let message = failure(test).expect("the test has checked nothing");
    let is_right = message.starts_with("the test checked nothing") && message.contains(advice);
    assert!(is_right, "{message}");
}

fn check_history(results: &[Result<(), bool>]) {
    let history = History::default();
    for result in results {
        history
            .record("write", ready(*result), |is_unknown| *is_unknown)
            .now_or_never();
    }
    history.assert_linearizable((), |(), _| ());
}

fn inflict_on_one_server(faults: &[Fault]) {
    let mut simulation = Simulation::new(1, 1);
    for fault in faults {
        simulation.inflict(*fault);
    }
    simulation.settle();
}

fn with_application() -> Simulation {
    let mut simulation = Simulation::new(1, 1);
    simulation.spawn(pending);
    simulation.allow_no_success();
    simulation
}

fn with_job(seed: u64) -> Workload<()> {
    let mut workload = Workload::new(seed, ());
    workload.clients(1, async |_, ()| Ok(()));
    workload
}

#[test]
fn a_plain_history_fails_without_a_success_unless_it_allows_that() {
    assert_empty("`\"write\"` was refused", || {
        check_history(&[UNKNOWN, REFUSED]);
    });
    for results in [&[][..], &[UNKNOWN]] {
        assert_empty("`History::allow_no_success`", || check_history(results));
    }
    check_history(&[REFUSED, Ok(())]);
    let outage = History::<(), ()>::default();
    outage.allow_no_success();
    outage.assert_linearizable((), |(), ()| ());
}

#[test]
fn a_property_needs_a_request_that_succeeds_unless_it_allows_none() {
    let add = |path: &'static str, is_outage: bool| {
        runs(&cases(1), |_| {
            let mut simulation = Simulation::new(1, 1);
            let servers = simulation.connect_string();
            let connect = move || Client::start(&servers, ConnectSettings::default()).unwrap();
            let set_up = connect.clone();
            simulation.block_on(async move {
                let read_only = [Acl::world(Perms::READ)];
                set_up().ensure_path("/closed", &read_only).await.unwrap();
            });
            simulation.spawn(move || {
                let counter = Counter::new(&connect(), path);
                async move { drop(counter.add(1).await) }
            });
            simulation.run_for(100 * MOMENT);
            if is_outage {
                simulation.allow_no_success();
            }
        });
    };
    add("/visits", false);
    for path in ["visits", "/closed/visits"] {
        assert_empty("no application's request succeeded", || add(path, false));
        add(path, true);
    }
}

#[test]
fn plain_work_fails_only_if_no_time_passed_after_it() {
    assert_empty("Call `Workload::run`", || drop(with_job(1)));
    assert_empty("after client 2 was added", || {
        let mut simulation = with_application();
        simulation.run_for(MOMENT);
        simulation.spawn(pending);
        simulation.inflict(Fault::Crash(0));
    });
    with_job(1).simulation.run_for(MOMENT);
    Simulation::new(1, 1).block_on(async {});
}

#[test]
fn plain_faults_fail_only_if_none_applied_and_one_never_could() {
    let (wipe, restart) = (Fault::WipeDisk(0), Fault::Restart(0));
    assert_empty("three servers", || {
        inflict_on_one_server(&[wipe, restart, Fault::Heal]);
    });
    assert_empty("two machines", || {
        inflict_on_one_server(&[Fault::Partition(0, 0)]);
    });
    assert_empty("only an application", || {
        inflict_on_one_server(&[Fault::LoseReply(0, MOMENT)]);
    });
    inflict_on_one_server(&[restart]);
    inflict_on_one_server(&[wipe, Fault::Crash(0)]);
}

#[test]
fn steps_count_as_faults() {
    for (step, advice) in [
        (Step::StallDisk(Group::Clients), "has no disk"),
        (Step::Crash(Group::Followers), "too small"),
        (Step::Isolate(Group::Servers), "no server is outside"),
    ] {
        assert_empty(advice, || {
            with_application().run_incidents(&[step, Step::Wait(1)]);
        });
    }
    Simulation::new(1, 1).run_incidents(&[Step::Crash(Group::Clients)]);
}

#[test]
fn another_failure_is_not_replaced() {
    let fail = |size: u32| {
        let mut simulation = with_application();
        simulation.inflict(Fault::WipeDisk(0));
        assert!(size < 10, "a real failure at {size}");
    };
    assert_eq!(failure(|| fail(10)).unwrap(), "a real failure at 10");
    let report = failure(|| {
        proptest!(cases(8), |(size in 0..1_000_u32)| {
            check_history(&[REFUSED]);
            fail(size);
        });
    });
    let report = report.unwrap();
    assert!(report.starts_with("a real failure at 10\n"), "{report}");
}

/// Runs a property whose body gets the number of its run, and returns how many there were.
fn runs(config: &Config, body: impl Fn(u32)) -> u32 {
    let count = Cell::new(0);
    proptest!(config, |(_seed: u64)| body(count.replace(count.get() + 1)));
    count.get()
}

/// `PROPTEST_CASES` overrides the number of cases, which these tests depend on.
fn is_count_fixed() -> bool {
    std::env::var_os("PROPTEST_CASES").is_none()
}

#[test]
fn histories_and_faults_are_judged_together_from_eight_cases_on() {
    type Body = fn(bool);
    let bodies: [(Body, &str); 4] = [
        (
            |works| check_history(&[if works { Ok(()) } else { REFUSED }]),
            "was refused",
        ),
        (
            |works| check_history(if works { &[Ok(())] } else { &[] }),
            "`History::record`",
        ),
        (
            |works| {
                inflict_on_one_server(&[[Fault::Restart(0), Fault::Crash(0)][usize::from(works)]]);
            },
            "such as `Restart(0)`",
        ),
        (
            |works| {
                inflict_on_one_server(&[[Fault::WipeDisk(0), Fault::Crash(0)][usize::from(works)]]);
            },
            "can never apply",
        ),
    ];
    for (body, advice) in bodies.into_iter().filter(|_| is_count_fixed()) {
        assert_eq!(runs(&cases(7), |_| body(false)), 7);
        assert_eq!(runs(&cases(8), |run| body(run == 7)), 8);
        assert_empty(advice, || _ = runs(&cases(8), |_| body(false)));
    }
}

#[test]
fn one_history_may_make_up_for_another() {
    runs(&cases(8), |_| {
        check_history(&[REFUSED]);
        check_history(&[Ok(())]);
    });
}

#[test]
fn further_cases_settle_what_may_be_chance() {
    let sparse = |success: u32| {
        runs(&cases(8), |run| match run {
            _ if run == success => check_history(&[Ok(())]),
            _ if run % 4 == 0 => check_history(&[REFUSED]),
            _ => {}
        })
    };
    let late = |run| with_application().run_for(MOMENT * u32::from(run == 20));
    if is_count_fixed() {
        assert_eq!(sparse(21), 22);
        assert_empty("in 29 cases", || _ = sparse(u32::MAX));
        assert_eq!(runs(&cases(1), late), 21);
    }
}

#[test]
fn a_property_that_forgets_to_run_fails_even_with_one_case() {
    assert_empty("Call `Workload::run`", || {
        _ = runs(&cases(1), |_| drop(with_job(1)));
    });
    assert_empty("no job began", || {
        runs(&cases(1), |_| with_job(1).once(async |_, ()| Ok(())));
    });
}

#[test]
fn early_returns_and_rejections_do_not_count() {
    proptest!(cases(16), |(is_kept: bool)| {
        let mut simulation = with_application();
        simulation.inflict(Fault::WipeDisk(0));
        check_history(&[REFUSED]);
        prop_assume!(is_kept);
        if simulation.leader().is_some() {
            return Ok(());
        }
    });
}

#[test]
fn an_empty_test_saves_nothing_and_saved_cases_are_not_among_the_eight() {
    let directory = tempfile::tempdir().unwrap();
    let file: &str = format!("{}/saved.txt", directory.path().display()).leak();
    let saving = |count| Config {
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(file))),
        ..cases(count)
    };
    if is_count_fixed() {
        assert_empty("in 8 cases", || {
            _ = runs(&saving(8), |_| check_history(&[]));
        });
        assert!(!std::fs::exists(file).unwrap());
        assert!(failure(|| _ = runs(&saving(1), |run| panic!("{run}"))).is_some());
        assert_eq!(runs(&saving(7), |_| check_history(&[])), 8);
    }
}

#[test]
fn drawn_faults_never_fail_by_chance() {
    for seed in 0..40 {
        let config = Config {
            rng_seed: RngSeed::Fixed(seed),
            ..cases(8)
        };
        proptest!(config, |(faults in faults(1, 0..2))| inflict_on_one_server(&faults));
    }
}

#[test]
fn another_runner_fails_only_after_eight_empty_cases() {
    let run = |body: fn(&[Fault])| {
        TestRunner::new(cases(100)).run(&faults(1, 0..2), |faults| {
            body(&faults);
            Ok(())
        })
    };
    run(inflict_on_one_server).unwrap();
    if is_count_fixed() {
        let error = run(|_| drop(with_application())).unwrap_err().to_string();
        assert!(error.contains("the test checked nothing"), "{error}");
    }
}
