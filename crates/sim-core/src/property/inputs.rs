//! The arguments of a property, as nested triples of a name, a strategy or tree, and the rest.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Reason, TestCaseResult, TestRunner};

pub trait Strategies {
    type Trees: Trees;

    fn draw(&self, runner: &mut TestRunner) -> Result<Self::Trees, Reason>;
}

pub trait Trees {
    type Values;

    fn values(&self) -> Self::Values;

    /// As [`Test::step`].
    fn step(&mut self, index: usize, has_failed: bool) -> Option<bool>;

    fn describe(&self) -> Vec<String>;
}

pub(super) type Values<S> = <<S as Strategies>::Trees as Trees>::Values;

impl Strategies for () {
    type Trees = ();

    fn draw(&self, _: &mut TestRunner) -> Result<(), Reason> {
        Ok(())
    }
}

impl<S: Strategy + ?Sized, Rest: Strategies> Strategies for (&'static str, &S, Rest) {
    type Trees = (&'static str, S::Tree, Rest::Trees);

    fn draw(&self, runner: &mut TestRunner) -> Result<Self::Trees, Reason> {
        Ok((self.0, self.1.new_tree(runner)?, self.2.draw(runner)?))
    }
}

impl Trees for () {
    type Values = ();

    fn values(&self) {}

    fn step(&mut self, _: usize, _: bool) -> Option<bool> {
        None
    }

    fn describe(&self) -> Vec<String> {
        Vec::new()
    }
}

impl<T: ValueTree, Rest: Trees> Trees for (&'static str, T, Rest) {
    type Values = (T::Value, Rest::Values);

    fn values(&self) -> Self::Values {
        (self.1.current(), self.2.values())
    }

    fn step(&mut self, index: usize, has_failed: bool) -> Option<bool> {
        let (name, tree, rest) = self;
        match index {
            // A smaller seed gives another run, not a simpler one.
            0 if name.contains("seed") => Some(false),
            0 if has_failed => Some(tree.simplify()),
            0 => Some(tree.complicate()),
            _ => rest.step(index - 1, has_failed),
        }
    }

    fn describe(&self) -> Vec<String> {
        let own = format!("{} = {:?}", self.0, self.1.current());
        [vec![own], self.2.describe()].concat()
    }
}

/// A property's body with the arguments of one case.
pub(super) trait Test {
    fn run(&self) -> TestCaseResult;

    /// Moves an argument to the next value to try, given the result of its current one. Returns
    /// whether there is one, or `None` after the last argument.
    fn step(&mut self, index: usize, has_failed: bool) -> Option<bool>;

    fn describe(&self) -> String;
}

pub(super) struct Inputs<T, F>(pub(super) T, pub(super) F);

impl<T: Trees, F: Fn(T::Values) -> TestCaseResult> Test for Inputs<T, F> {
    fn run(&self) -> TestCaseResult {
        self.1(self.0.values())
    }

    fn step(&mut self, index: usize, has_failed: bool) -> Option<bool> {
        self.0.step(index, has_failed)
    }

    fn describe(&self) -> String {
        self.0.describe().join(", ")
    }
}
