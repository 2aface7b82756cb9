//! What a failing property shrinks to, and what it reports.

use super::*;
use proptest::test_runner::RngSeed;
use std::cell::RefCell;

fn config() -> Config {
    Config {
        cases: 4,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}

#[test]
fn a_long_list_is_shrunk_again_after_a_later_argument() {
    let seeds = RefCell::new(BTreeSet::new());
    let report = failure(|| {
        proptest!(config(), |(seed: u64, faults in sim_core::faults(1, 2_000), needed in 2..50_usize)| {
            seeds.borrow_mut().insert(seed);
            let crashes = faults.iter().filter(|it| **it == Fault::Crash(0));
            assert!(crashes.count() < needed);
        });
    });
    let minimal = "faults = [Crash(0), Crash(0)], needed = 2";
    assert!(report.contains(minimal), "{report}");
    assert_eq!(seeds.borrow().len(), 1);
}

#[test]
fn an_assertion_of_the_test_is_reported_with_the_lost_reply() {
    let report = failure(|| {
        proptest!(config(), |(seed: u64, faults in sim_core::faults(3, 12))| {
            let mut cluster = Cluster::<Tickets>::new(seed, 3);
            let mut requests = Vec::new();
            for fault in faults {
                requests.extend((0..3).map(|node| cluster.submit(node, Buy)));
                cluster.inflict(fault);
                cluster.run_for(ms(500));
            }
            let unknown = Outcome::Failed(RequestError::OutcomeUnknown);
            prop_assert!(requests.iter().all(|id| *cluster.outcome(*id) != unknown));
        });
    });
    for part in ["Seed ", "request 0 at node 0: Buy", "** ", "REPLY LOST"] {
        assert!(report.contains(part), "{report}");
    }
    assert_eq!(report.matches(" failed at ").count(), 1, "{report}");
}

#[test]
fn a_failure_that_does_not_repeat_is_called_so() {
    let is_first = Cell::new(true);
    let report = failure(|| proptest!(config(), |(_seed: u64)| assert!(!is_first.take())));
    assert!(report.contains("passed when it was run again"), "{report}");
}

#[test]
fn the_smallest_case_is_minimal_only_if_it_repeats_exactly() {
    let runs = Cell::new(0_u64);
    let run = || runs.replace(runs.get() + 1);
    let report = failure(|| proptest!(config(), |(_seed: u64)| assert_eq!(run(), 5)));
    assert!(report.contains("passed when it was run again"), "{report}");
    let with_traffic = |seed: &dyn Fn() -> u64| {
        failure(|| {
            proptest!(config(), |(_seed: u64)| {
                assert_eq!(Cluster::<Tickets>::new(seed(), 3).trace_hash(), 0);
            });
        })
    };
    assert!(with_traffic(&|| 1).contains("Minimal failing input"));
    let report = with_traffic(&run);
    assert!(
        report.contains("with other traffic") && !report.contains("Minimal"),
        "{report}"
    );
}

#[test]
fn shrinking_keeps_to_the_assertion_that_failed() {
    let is_bug = |faults: &[Fault]| faults.contains(&Fault::Crash(0));
    for report in [
        failure(|| {
            proptest!(config(), |(faults in sim_core::faults(1, 30))| {
                assert!(!is_bug(&faults), "a bug among {}", faults.len());
                assert!(!faults.is_empty(), "no progress");
            });
        }),
        failure(|| {
            proptest!(config(), |(faults in sim_core::faults(1, 30))| {
                prop_assert!(!is_bug(&faults), "a bug among {}", faults.len());
                prop_assert!(!faults.is_empty(), "no progress");
            });
        }),
    ] {
        assert!(report.starts_with("a bug among 1"), "{report}");
        assert!(
            report.contains("the message was: a bug among 30"),
            "{report}"
        );
    }
}

#[test]
fn a_report_shows_the_call_that_a_history_names_with_the_same_name() {
    for has_tasks in [true, false] {
        let report = failure(|| {
            proptest!(config(), |(_seed: u64)| {
                let mut cluster = Cluster::<Tickets>::new(3, 3);
                let history = std::rc::Rc::new(crate::History::default());
                for _ in 0..150 {
                    let calls = history.clone();
                    if has_tasks {
                        cluster.block_on(async move |nodes| {
                            _ = calls.record((), nodes.get(0).submit(Buy), |_| true).await;
                        });
                    } else {
                        let call = calls.start(());
                        buy(&mut cluster, 0);
                        let reply = *cluster.replies().last().unwrap();
                        calls.finish(call, crate::history::Outcome::Ok(reply));
                    }
                }
                history.assert_allowed((), |(), (), reply| (reply != Some(&60)).then_some(()));
            });
        });
        assert!(
            report.contains("is applied: 60\n") && !report.contains("is applied: 70\n"),
            "{report}"
        );
        let names = ["s  client 3: () -> 60", "s: client 3: request 59 at node 0"];
        assert!(
            names.iter().all(|it| report.contains(it) == has_tasks),
            "{report}"
        );
    }
}

#[test]
fn a_report_shows_what_followed_a_fault_long_before_the_end() {
    let report = failure(|| {
        let mut cluster = Cluster::<Tickets>::new(3, 3);
        let leader = cluster.leader().unwrap();
        cluster.inflict(Fault::Crash(leader));
        cluster.always("there are 300 tickets", |tickets| tickets.sold <= 300);
        for _ in 0..=300 {
            cluster.submit_once((leader + 1) % 3, Buy);
            cluster.run_for(ms(100));
        }
    });
    assert!(report.contains("leading in epoch 2"), "{report}");
    assert!(!report.contains("request 150 "), "{report}");
}

/// The test runs itself in a second process, which ends at the first attempt to shrink.
#[test]
fn a_failure_is_printed_before_it_is_shrunk() {
    if std::env::var_os("ENDS_WHILE_SHRINKING").is_some() {
        let is_first = Cell::new(true);
        proptest!(config(), |(_seed in 77..78_u64)| {
            if !is_first.take() {
                std::process::exit(9);
            }
            prop_assert!(false);
        });
    }
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .arg("a_failure_is_printed_before_it_is_shrunk")
        .env("ENDS_WHILE_SHRINKING", "1")
        .env_remove("PROPTEST_RNG_SEED")
        .output()
        .unwrap();
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(9), "{printed}");
    assert!(
        printed.contains("seed = 77") && printed.contains("PROPTEST_RNG_SEED=1."),
        "{printed}"
    );
}

#[test]
fn a_cluster_outside_a_property_does_not_ignore_a_requested_mutant() {
    for (mutant, passes, text) in [
        ("commit-without-a-quorum", false, "request 0 is applied"),
        (
            "commit-without-quorum",
            false,
            "the nearest name is `commit-without-a-quorum`",
        ),
        (
            "lost-setwatches",
            true,
            "never reached a mutant named `lost-setwatches`",
        ),
    ] {
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .arg("an_isolated_leader_reports_unknown_outcomes_and_serves_no_read")
            .env("VIVARIUM_MUTANT", mutant)
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let (passes, text) = if cfg!(mutants) {
            (passes, text)
        } else {
            (false, "--cfg mutants")
        };
        assert_eq!(output.status.success(), passes, "{printed}");
        assert!(printed.contains(text), "{printed}");
    }
}
