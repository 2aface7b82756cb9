//! Plays a run with the kits' own runner, and names the rule that a failure violates.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use sim_core::internal::{self, Totals};
use sim_environment::Rng;
use sim_oracles::rule::{Rule, Tally};
use std::fmt::Debug;

/// The result of a run.
pub struct Played {
    /// What the seed has drawn, in one line.
    pub setup: String,
    /// What the run has done.
    pub totals: Totals,
    /// How often each rule was checked.
    pub rules: Tally,
    /// The violated rule, and the kit's report.
    pub failure: Option<(Rule, String)>,
}

/// Counts a check of a rule, and panics if it fails.
macro_rules! require {
    ($rule:ident, $holds:expr, $($seen:tt)+) => {{
        let rule = sim_oracles::rule::Rule::$rule;
        rule.checked();
        assert!($holds, "{}: {}", rule.title(), format_args!($($seen)+));
    }};
}

pub(crate) use require;

/// `rule_of` gives the rule for a failure that names none, from the name of the kit's check and the
/// message.
pub(crate) fn play<T: Copy + PartialEq + Debug>(
    setup: String,
    steps: Vec<T>,
    body: impl Fn(&[T]),
    rule_of: impl FnOnce(&str, &str) -> Rule,
    may_shrink: &mut dyn FnMut() -> bool,
) -> Played {
    Rule::NoLibraryPanic.checked();
    let mut first = None;
    let (totals, failure) = internal::play(steps, body, &mut || {
        first.get_or_insert_with(Tally::take);
        may_shrink()
    });
    let failure = failure.map(|it| {
        let named = Rule::parse(&it.report);
        let rule = named.unwrap_or_else(|| rule_of(&it.check.unwrap_or_default(), &it.report));
        (rule, it.report)
    });
    Played {
        setup,
        totals,
        rules: first.unwrap_or_else(Tally::take),
        failure,
    }
}

/// A value of one of the kits' strategies.
pub(crate) fn draw<S: Strategy>(strategy: &S, rng: &mut Rng) -> S::Value {
    let mut seed = [0; 32];
    rng.fill(&mut seed);
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
    let tree = strategy.new_tree(&mut TestRunner::new_with_rng(Config::default(), rng));
    tree.expect("the strategy rejects nothing").current()
}

/// Random numbers for a task. The seed decides them.
pub(crate) fn task_rng() -> Rng {
    let seed = zab_driver::runtime::random_seed();
    Rng::new(
        u64::from_be_bytes(*seed.first_chunk().expect("it has 32 bytes")),
        0,
        0,
    )
}
