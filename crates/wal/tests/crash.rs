//! Runs random workloads, and checks recovery from crashes between disk operations.

use crate::support::disk::Crash;
use crate::support::harness::{Harness, config, recover, summary};
use crate::support::model::txn;
use wal::{Repair, WalConfig};
use zk_types::Epoch;

/// The seeds to run. `WAL_SEEDS` overrides them with a count, or a range such as `100..200`.
fn seeds(usual: u64) -> std::ops::Range<u64> {
    let Ok(text) = std::env::var("WAL_SEEDS") else {
        return 0..usual;
    };
    let (start, end) = text.split_once("..").unwrap_or(("0", &text));
    start.parse().unwrap()..end.parse().unwrap()
}

/// Runs four rounds of random calls, each ended by a crash. Also checks crashes after one in
/// `crash_every` disk operations.
pub(crate) fn run_with_crashes(seed: u64, crash_every: usize) {
    let config = WalConfig {
        repair: [Repair::Peers, Repair::Nobody][seed as usize % 2],
        ..config()
    };
    let mut harness = Harness::with_config(seed, config);
    harness.crash_every = crash_every;
    harness.repeats_tickets = harness.rng.chance(2);
    for _ in 0..4 {
        let pace = harness.rng.pick(&[4, 12, 40]);
        for _ in 0..10 + harness.rng.below(30) {
            harness.random_request();
            for _ in 0..harness.rng.below(pace) {
                harness.run_one();
            }
        }
        if harness.rng.chance(2) {
            harness.settle_all();
        }
        harness.random_restart();
    }
}

fn run_seeds(usual: u64, crash_every: usize) {
    let fails =
        |seed: &u64| std::panic::catch_unwind(|| run_with_crashes(*seed, crash_every)).is_err();
    assert_eq!(seeds(usual).find(fails), None, "this seed failed");
}

#[test]
pub(crate) fn recovery_finds_every_settled_write_and_invents_none() {
    run_seeds(3, 3);
}

#[test]
fn a_call_at_any_moment_works_or_is_rejected_without_effect() {
    run_seeds(40, 100);
}

#[test]
pub(crate) fn a_promise_torn_anywhere_is_the_old_one_or_the_new_one() {
    let mut harness = Harness::without_crash_checks(3);
    harness.promise(1);
    harness.run_all();
    harness.promise(2);
    harness.wal.flush();
    loop {
        for _ in 0..400 {
            let mut disk = harness.disk.crash(Crash::Torn, &mut harness.rng, None);
            let (_, recovered, sink) = recover(&harness.config, &mut disk);
            let accepted = harness.model.accepts(&recovered, &sink);
            assert!(accepted.is_ok(), "{accepted:?}");
        }
        if !harness.run_one() {
            break;
        }
    }
    assert_eq!(harness.model.promise_settled, 2);
}

#[test]
pub(crate) fn data_recovered_after_failed_syncs_survives_a_power_loss() {
    for seed in seeds(8) {
        let mut harness = Harness::without_crash_checks(seed);
        for _ in 0..60 {
            harness.random_request();
            for _ in 0..harness.rng.below(8) {
                harness.run_one();
            }
            let mut disk = harness
                .disk
                .crash(Crash::SyncsFailed, &mut harness.rng, None);
            let (_, relied_on, sink) = recover(&harness.config, &mut disk);
            let accepted = harness.model.accepts(&relied_on, &sink);
            assert!(accepted.is_ok(), "seed {seed}: {accepted:?}");
            for how in [Crash::PowerLost, Crash::Torn] {
                let mut disk = disk.crash(how, &mut harness.rng, None);
                let (_, found, _) = recover(&harness.config, &mut disk);
                assert_eq!(summary(&found), summary(&relied_on), "seed {seed}, {how:?}");
            }
        }
    }
}

#[test]
pub(crate) fn recovered_directory_entries_survive_a_power_loss() {
    let mut harness = Harness::without_crash_checks(3);
    harness.begin_epoch();
    harness.run_all();
    for _ in 0..3 {
        for fill in 0..12 {
            harness.append(Epoch(1), txn(90, fill));
        }
        harness.run_all();
        harness.snapshot_durably();
    }
    harness.disk.forget_directory_syncs();
    let (_, relied_on, _) = recover(&harness.config, &mut harness.disk);
    assert!(harness.model.last().matches(&relied_on));
    let mut disk = harness.disk.crash(Crash::PowerLost, &mut harness.rng, None);
    let (_, found, _) = recover(&harness.config, &mut disk);
    assert_eq!(summary(&found), summary(&relied_on));
}
