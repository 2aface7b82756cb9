//! Checks that the model detects this crate's mutants. Needs `--cfg mutants`.
#![cfg(mutants)]

#[path = "support/model.rs"]
mod model;
#[path = "support/steps.rs"]
mod steps;

use proptest::test_runner::{Config, TestCaseError, TestRunner};
use session::lease::Lessor;
use session::{Epoch, Instant, ServerId, SessionId, Sessions};
use std::time::Duration;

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
    assert!(a_resumed_session_keeps_the_longer_timeout(""));
    assert!(!a_resumed_session_keeps_the_longer_timeout(
        "resumed-session-is-shortened"
    ));
}

fn a_resumed_session_keeps_the_longer_timeout(mutant: &str) -> bool {
    zk_types::activate_mutant(mutant);
    let (id, tick, now) = (SessionId(1), Duration::from_secs(2), Instant::ZERO);
    let [shorter, same] = [1_000, 6_000].map(|timeout_ms| {
        let sessions = Sessions::from_entries([(id, 6_000)]);
        let mut lessor = Lessor::<()>::new(Epoch(1), tick, &sessions, now);
        lessor.start(id, timeout_ms, Some(ServerId(1)), now);
        lessor.expiry().next_deadline()
    });
    shorter == same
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
