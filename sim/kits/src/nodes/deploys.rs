//! Runs in which an operator deploys a new version and rolls it back, in any order, while clients use
//! its new commands at once.

use super::service::{Action, Command, Reply, Service};
use super::{Cluster, rule_of};
use crate::verdict::{self, Played, require};
use serde::{Deserialize, Serialize};
use sim_core::{Fault, Outcome, ms};
use sim_environment::Rng;
use sim_oracles::rule::Rule;
use std::collections::BTreeSet;
use zab_node::{Context, RequestError, StateMachine};

/// The earlier version. Its state is the same.
#[derive(Default, Serialize, Deserialize)]
struct Old(Service);

#[derive(Serialize, Deserialize)]
struct OldCommand {
    call: u64,
    action: OldAction,
}

#[derive(Serialize, Deserialize)]
enum OldAction {
    Note(String),
}

impl StateMachine for Old {
    type Command = OldCommand;
    type Reply = Reply;

    fn apply_with(&mut self, OldCommand { call, action }: OldCommand, context: Context) -> Reply {
        let OldAction::Note(text) = action;
        self.0
            .apply_with(Command::new(call, Action::Note(text)), context)
    }
}

#[derive(Debug)]
struct Setup {
    /// It gives the default timeouts, so that no link is slower than a tick.
    seed: u64,
    voters: usize,
    novelty: Novelty,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// Upgrades a node, or rolls it back.
    Switch(usize),
    /// All old nodes but at most one are upgraded.
    UpgradeAllBut(usize),
    /// Each node gets an old command, and each new node a new one between two old ones.
    Use,
    /// The same while a node is down.
    UseWithout(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Novelty {
    Variant,
    FilledField,
    FalseField,
}

pub(super) fn play(rng: &mut Rng, steps: &mut Rng, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    let setup = Setup {
        seed: rng.below(1 << 32) * 3,
        voters: rng.pick(&[2, 3, 3, 3, 5]),
        novelty: rng.pick(&[Novelty::Variant, Novelty::FilledField, Novelty::FalseField]),
    };
    let steps = (0..steps.range(3, 16)).map(|_| {
        let node = steps.index(setup.voters);
        match steps.below(12) {
            0..3 => Step::Switch(node),
            3..6 => Step::UpgradeAllBut(steps.index(setup.voters * 2)),
            6 if setup.voters > 2 => Step::UseWithout(node),
            _ => Step::Use,
        }
    });
    let run = |steps: &[Step]| run(&setup, steps);
    verdict::play(
        format!("{setup:?}"),
        steps.collect(),
        run,
        rule_of,
        may_shrink,
    )
}

fn run(setup: &Setup, steps: &[Step]) {
    let mut cluster = Cluster::builder(setup.seed, setup.voters)
        .deploying_over::<Old>()
        .build();
    let mut old = BTreeSet::from_iter(0..setup.voters);
    for step in steps {
        match *step {
            Step::Switch(node) if old.remove(&node) => cluster.upgrade(node),
            Step::Switch(node) => {
                old.insert(node);
                cluster.roll_back(node);
            }
            Step::UpgradeAllBut(kept) => {
                old.extract_if(.., |node| *node != kept)
                    .for_each(|node| cluster.upgrade(node));
            }
            Step::Use => use_novelty(&mut cluster, setup, &old, None),
            Step::UseWithout(node) => {
                cluster.inflict(Fault::Crash(node));
                cluster.run_for(ms(4_000));
                use_novelty(&mut cluster, setup, &old, Some(node));
                cluster.inflict(Fault::Restart(node));
            }
        }
        cluster.run_for(ms(3_000));
        // Each new command that was logged has been checked where it was submitted.
        for node in Vec::from_iter(old.extract_if(.., |node| cluster.needs_upgrade(*node))) {
            Rule::SafeDeploy.excused("the old voter was down, or was rolled back later");
            cluster.upgrade(node);
        }
        cluster.recover();
    }
    old.into_iter().for_each(|node| cluster.upgrade(node));
    cluster.settle();
}

fn use_novelty(cluster: &mut Cluster, setup: &Setup, old: &BTreeSet<usize>, absent: Option<usize>) {
    let mut new = Command::direct(1);
    match setup.novelty {
        Novelty::Variant => new.action = Action::Audit,
        Novelty::FilledField => new.tag = Some(0),
        Novelty::FalseField => new.is_urgent = false,
    }
    let is_readable = old.iter().all(|node| absent == Some(*node));
    let mut requests = Vec::new();
    for node in (0..setup.voters).filter(|node| absent != Some(*node)) {
        requests.push((cluster.submit_once(node, Command::direct(1)), true));
        if !old.contains(&node) {
            requests.push((cluster.submit_once(node, new.clone()), is_readable));
            requests.push((cluster.submit_once(node, Command::direct(0)), true));
        }
    }
    cluster.run_for(ms(4_000));
    for (id, is_readable) in requests {
        let outcome = cluster.outcome(id);
        let is_right = match is_readable {
            true => matches!(outcome, Outcome::Applied(_)),
            false => *outcome == Outcome::Failed(RequestError::InvalidCommand),
        };
        require!(
            SafeDeploy,
            is_right,
            "the old nodes are {old:?}, and request {} ends with {outcome:?}",
            id.0
        );
    }
}
