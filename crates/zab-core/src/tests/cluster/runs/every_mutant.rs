//! Checks that the cluster tests detect these mutants, as the simulator does.

use super::{
    a_deposed_leader_confirms_no_sync,
    a_record_of_an_earlier_epoch_is_not_committed_by_being_on_many_disks, bootstrap, env_or,
    readmission_waits_for_a_partitioned_voter, run_with, setup,
};

const MUTANTS: [&str; 19] = [
    "founded-by-a-quorum",
    "quorum-off-by-one",
    "vote-compares-zxid-before-epoch",
    "stale-follower-elected",
    "commit-out-of-order",
    "ack-before-durable",
    "newleader-ack-before-history",
    "promise-not-durable",
    "promise-given-twice",
    "establish-on-promises",
    "diff-instead-of-trunc",
    "truncate-forgotten",
    "commit-earlier-epoch-by-count",
    "leader-ack-before-durable",
    "forgetful-disks-counted",
    "votes-after-synchronising",
    "sync-without-quorum",
    "committed-by-the-old-quorum",
    "joint-rule-forgotten",
];

const SCRIPTS: [fn(); 4] = [
    bootstrap::a_late_and_a_wiped_server_do_not_bootstrap_again,
    a_deposed_leader_confirms_no_sync,
    readmission_waits_for_a_partitioned_voter,
    a_record_of_an_earlier_epoch_is_not_committed_by_being_on_many_disks,
];

#[test]
fn every_mutant_is_noticed() {
    std::panic::set_hook(std::boxed::Box::new(|_| {}));
    let steps = usize::try_from(env_or("ZAB_STEPS", 1500)).unwrap();
    let only = std::env::var("ZAB_MUTANT").ok();
    let mut survivors = std::vec::Vec::new();
    for name in MUTANTS {
        if only.as_ref().is_some_and(|only| only != name) {
            continue;
        }
        let mut killed = 0;
        let mut reason = std::string::String::new();
        let seeds = env_or("ZAB_SEEDS", 1000);
        for seed in 0..seeds {
            zk_types::activate_mutant(name);
            let script = usize::try_from(seed)
                .ok()
                .and_then(|index| SCRIPTS.get(index));
            let outcome = std::panic::catch_unwind(|| match script {
                Some(script) => script(),
                None => {
                    let mut setup = setup(seed);
                    setup.reconfigures = seed % 2 == 1;
                    drop(run_with(setup, seed, steps));
                }
            });
            if let Err(panic) = outcome {
                killed += 1;
                let text = panic.downcast_ref::<std::string::String>().cloned();
                let text = text.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).into()));
                reason = text.unwrap_or_default().lines().next().unwrap_or("").into();
            }
        }
        zk_types::activate_mutant("");
        std::eprintln!("{name}: {killed} of {seeds}: {reason}");
        if killed == 0 {
            survivors.push(name);
        }
    }
    assert!(survivors.is_empty(), "{survivors:?}");
}
