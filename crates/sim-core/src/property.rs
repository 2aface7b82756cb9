//! Runs a property: draws cases, shrinks the first that fails, saves it and reports it once.

mod attempt;
mod inputs;
mod macros;
mod regressions;

pub use self::attempt::{note_random_fault, report, scheduled_faults};
pub use self::inputs::Inputs;

use self::attempt::{Attempt, RandomFault};
use crate::strategy::Shrinking;
use proptest::strategy::{Just, Strategy, ValueTree};
use proptest::test_runner::{
    Config, TestCaseError, TestCaseResult, TestError, TestRng, TestRunner, contextualize_config,
};
use std::cell::RefCell;
use std::fmt::{self, Write as _};

type Test<'a> = &'a dyn Fn(&mut Inputs) -> TestCaseResult;

/// The body of [`proptest!`](crate::proptest!), for a property in the file `source` of the package
/// in the directory `package`.
#[track_caller]
pub fn check(config: Config, package: &str, source: &'static str, test: Test<'_>) {
    let mut config = contextualize_config(config);
    config.source_file = Some(source);
    // Proptest's own shrinking has a limit, and goes over each argument only once.
    config.max_shrink_iters = 0;
    let replay = regressions::Replay::prepare(&mut config, package, source);
    let shrunk = RefCell::new(String::new());
    let cases = Just(()).prop_perturb(|(), rng| Case(rng, &shrunk));
    let result = TestRunner::new(config.clone()).run(&cases, |Case(rng, _)| {
        let mut inputs = Inputs::new(TestRunner::new_with_rng(config.clone(), rng));
        let first = Attempt::run(test, &mut inputs, None);
        if !first.has_failed() {
            return first.result;
        }
        let (last, summary) = shrink(test, inputs, first);
        shrunk.replace(last.inputs.clone());
        Err(TestCaseError::fail(format!("{last}\n{summary}")))
    });
    match result {
        Ok(()) => {}
        Err(TestError::Fail(report, _)) => panic!("{report}\n{replay}"),
        Err(TestError::Abort(why)) => panic!("the property was not tested: {why}"),
    }
}

/// What a case is drawn from, and its arguments once they are shrunk. Proptest prints the latter
/// as a comment in the regression file.
struct Case<'a>(TestRng, &'a RefCell<String>);

impl fmt::Debug for Case<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.1.borrow())
    }
}

/// Returns the smallest attempt that fails, and what the report says about its inputs.
fn shrink(test: Test<'_>, mut inputs: Inputs, mut smallest: Attempt) -> (Attempt, String) {
    if !Attempt::run(test, &mut inputs, None).has_failed() {
        let summary = format!(
            "Input: {}\nIt passed when it was run again, so it was not shrunk. Something other than the seed \
             decides the run, such as a HashMap, the real time or an earlier case.",
            smallest.inputs
        );
        return (smallest, summary);
    }
    // Once one argument is smaller, a fault that was needed may no longer be.
    let mut before = String::new();
    while before != smallest.inputs {
        before.clone_from(&smallest.inputs);
        for index in 0..inputs.count() {
            let mut has_candidate = inputs.step(index, true);
            while has_candidate {
                let fails = smallest.replace_if_failed(Attempt::run(test, &mut inputs, None));
                has_candidate = inputs.step(index, fails);
            }
        }
    }
    let mut summary = format!("Minimal failing input: {}", smallest.inputs);
    let drawn = smallest.random_faults.len();
    let mut schedule = Shrinking::<RandomFault>::new(smallest.random_faults.clone(), None);
    let mut has_candidate = schedule.simplify();
    while has_candidate {
        let attempt = Attempt::run(test, &mut inputs, Some(schedule.current()));
        has_candidate = if smallest.replace_if_failed(attempt) {
            schedule.simplify()
        } else {
            schedule.complicate()
        };
    }
    if drawn > 0 {
        let needed = schedule.current().len();
        let _ = write!(
            summary,
            "\nOf the {drawn} faults that run_with_faults drew from the seed, this run has the {needed} that it \
             needs to fail."
        );
    }
    (smallest, summary)
}
