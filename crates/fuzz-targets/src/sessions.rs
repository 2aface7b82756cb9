//! Fuzzes session expiry and ownership against the model in `session`'s tests.

// The model drives `session::Expiry`, which is why this package depends on `session`.
#[path = "../../session/tests/support/model.rs"]
mod model;

use crate::bytes::InputReader;
use model::Step;

/// Three bytes are a command to the leader's session tracker.
pub fn session_commands(bytes: &[u8]) {
    let mut script = InputReader::new(bytes);
    let mut steps = Vec::new();
    while let Some(command) = script.byte() {
        let id = script.byte().unwrap_or(0);
        let argument = script.byte().unwrap_or(0);
        steps.push(step(command, i64::from(id % 6) + 1, argument));
    }
    if let Err(difference) = model::run(&steps) {
        panic!("{difference}");
    }
}

fn step(command: u8, id: i64, argument: u8) -> Step {
    let server = u64::from(argument % 3) + 1;
    match command % 16 {
        0..=2 => Step::Advance(u64::from(argument) * 5),
        3 => Step::Track(id, (i32::from(argument) - 3) * 10),
        4 => Step::Extend(id, (i32::from(argument) - 3) * 10),
        5 | 6 => Step::Touch(id),
        7 => Step::CheckAndTouch(id),
        8 => Step::Close(id),
        9 => Step::Forget(id),
        10 | 11 => Step::Expire,
        12 | 13 => Step::Check(id, server),
        14 => Step::Reopen(id, server),
        _ => Step::NewLeader,
    }
}
