//! The profile `nodes`: a service on `Node` and `zab-driver`, in `sim-core`'s `Cluster`.

mod after_faults;
mod callers;
mod clocks;
mod deploys;
mod differences;
mod faults;
mod recoveries;
mod remote;
mod service;
mod slow_work;
mod subscribers;

use crate::verdict::Played;
use sim_environment::Rng;
use sim_oracles::rule::{Rule, Tally};

type Cluster = sim_core::Cluster<service::Service>;

/// The checks that every `Cluster` makes, by the first words of their messages.
const BUILT_IN: [(&str, Rule); 12] = [
    ("agreement", Rule::NodeAgreement),
    ("snapshot", Rule::NodeAgreement),
    ("encoding", Rule::NodeAgreement),
    ("durability", Rule::NodeDurability),
    ("at most once", Rule::ExactlyOnce),
    ("exactly once", Rule::ExactlyOnce),
    ("cancellation", Rule::Cancellation),
    ("order", Rule::CallOrder),
    ("stale read", Rule::StaleRead),
    ("timer", Rule::NodeTimer),
    ("recovery", Rule::NodeRecovery),
    ("the task of", Rule::NodeRecovery),
];

/// Plays a run. `settings` decides the cluster and the kind of run, and `seed` the steps.
pub fn play(settings: u64, seed: u64, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    Tally::default().resume();
    let (mut setup, mut steps) = (Rng::new(settings, 0, 2), Rng::new(seed, 0, 3));
    let play = match setup.below(100) {
        0..12 => differences::play,
        12..22 => slow_work::play,
        22..32 => deploys::play,
        32..42 => recoveries::play,
        42..48 => remote::play,
        _ => faults::play,
    };
    BUILT_IN.iter().for_each(|(_, rule)| rule.checked());
    play(&mut setup, &mut steps, may_shrink)
}

fn rule_of(check: &str, _: &str) -> Rule {
    let mut rules = BUILT_IN.iter().filter(|(name, _)| check.starts_with(name));
    rules.next().map_or(Rule::NoLibraryPanic, |(_, rule)| *rule)
}
