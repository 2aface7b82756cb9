//! Checks that the model detects this crate's mutants. Needs `--cfg mutants`.
#![cfg(mutants)]

#[path = "support/model.rs"]
mod model;
#[path = "support/steps.rs"]
mod steps;

use proptest::test_runner::{Config, TestCaseError, TestRunner};

#[test]
fn the_model_kills_every_mutant() {
    assert!(survives(""), "without a mutant the model agrees");
    for name in [
        "expiry-early-by-a-tick",
        "touch-ignored",
        "closing-session-accepted",
        "moved-session-accepted",
    ] {
        assert!(!survives(name), "{name} survives");
    }
}

fn survives(mutant: &str) -> bool {
    zk_types::activate_mutant(mutant);
    let config = Config {
        failure_persistence: None,
        max_shrink_iters: 0,
        ..Config::default()
    };
    TestRunner::new(config)
        .run(&steps::steps(), |steps| {
            model::run(&steps).map_err(TestCaseError::fail)
        })
        .is_ok()
}
