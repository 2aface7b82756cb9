//! Runs random workloads, and checks recovery from crashes between disk operations.

use crate::support::disk::Crash;
use crate::support::harness::{Harness, recover, summary};
use crate::support::model::txn;
use zk_types::Epoch;

/// The seeds to run. `WAL_SEEDS` overrides their number.
fn seeds(usual: u64) -> std::ops::Range<u64> {
    let asked = std::env::var("WAL_SEEDS")
        .ok()
        .and_then(|text| text.parse().ok());
    0..asked.unwrap_or(usual)
}

/// Runs four rounds of random requests, each ended by a crash. Returns the number of crashes
/// checked.
pub(crate) fn run_with_crashes(seed: u64) -> u64 {
    let mut harness = Harness::new(seed);
    harness.crash_every = 3;
    for _ in 0..4 {
        for _ in 0..10 + harness.rng.below(20) {
            harness.random_request();
            for _ in 0..harness.rng.below(12) {
                harness.run_one();
            }
        }
        if harness.rng.chance(3) {
            harness.run_all();
        }
        let how = [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn][harness.rng.below(3)];
        harness.restart(how);
    }
    harness.crashes
}

#[test]
pub(crate) fn recovery_finds_every_settled_write_and_invents_none() {
    for seed in seeds(5) {
        let result = std::panic::catch_unwind(|| run_with_crashes(seed));
        assert!(result.is_ok(), "seed {seed}");
    }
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
