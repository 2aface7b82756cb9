//! The arguments of one case of a property.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{TestCaseError, TestRunner};
use std::any::Any;

/// Arguments that are drawn when the body first asks for them, and are then shrunk one at a time.
pub struct Inputs {
    runner: TestRunner,
    arguments: Vec<(&'static str, Box<dyn Argument>)>,
    /// How many arguments the current run has taken.
    taken: usize,
}

/// A [`ValueTree`] of any type of value.
trait Argument: Any {
    fn step(&mut self, has_failed: bool) -> bool;
    fn describe(&self) -> String;
}

impl<T: ValueTree + 'static> Argument for T {
    fn step(&mut self, has_failed: bool) -> bool {
        if has_failed {
            self.simplify()
        } else {
            self.complicate()
        }
    }

    fn describe(&self) -> String {
        format!("{:?}", self.current())
    }
}

impl Inputs {
    pub(super) fn new(runner: TestRunner) -> Inputs {
        Inputs {
            runner,
            arguments: Vec::new(),
            taken: 0,
        }
    }

    /// The value of the next argument.
    pub fn take<S: Strategy<Tree: 'static>>(
        &mut self,
        name: &'static str,
        strategy: &S,
    ) -> Result<S::Value, TestCaseError> {
        if self.taken == self.arguments.len() {
            let tree = strategy.new_tree(&mut self.runner);
            let tree = tree.map_err(TestCaseError::Reject)?;
            self.arguments.push((name, Box::new(tree)));
        }
        let tree: &dyn Any = &*self.arguments[self.taken].1;
        self.taken += 1;
        let tree = tree.downcast_ref::<S::Tree>();
        Ok(tree.expect("each run takes the same arguments").current())
    }

    pub(super) fn rewind(&mut self) {
        self.taken = 0;
    }

    pub(super) fn count(&self) -> usize {
        self.arguments.len()
    }

    /// Moves an argument to the next value to try, given the result of its current one. Returns
    /// false if there is none. A smaller seed gives another run, not a simpler one, so seeds stay.
    pub(super) fn step(&mut self, index: usize, has_failed: bool) -> bool {
        let (name, tree) = &mut self.arguments[index];
        !name.contains("seed") && tree.step(has_failed)
    }

    pub(super) fn describe(&self) -> String {
        let arguments = self.arguments.iter();
        let arguments = arguments.map(|(name, tree)| format!("{name} = {}", tree.describe()));
        arguments.collect::<Vec<_>>().join(", ")
    }
}
