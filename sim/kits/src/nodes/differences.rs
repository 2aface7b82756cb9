//! Runs in which the nodes' states come to differ.

use super::service::{Command, Service};
use super::{Cluster, rule_of};
use crate::verdict::{self, Played, require};
use sim_core::{Fault, ms};
use sim_environment::Rng;
use std::collections::{BTreeMap, BTreeSet};
use zab_driver::{Error, Handle, RequestError};

#[derive(Debug)]
struct Setup {
    seed: u64,
    voters: usize,
    spare_nodes: usize,
}

/// Nodes are counted from the leader. At most one is away.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// Sets the `skew` of each node's state.
    Skew([u8; 6]),
    Crash(usize),
    Isolate(usize),
    Return,
    /// A crash, and a start at once.
    Restart(usize),
    /// The same for the first node that refuses to answer.
    RestartRefused,
    AvoidLeading(usize, bool),
}

/// What a node's state was at the last comparison, and whether the node answered.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Standing {
    skew: u8,
    answers: bool,
}

pub(super) fn play(rng: &mut Rng, steps: &mut Rng, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    let (voters, spare_nodes) = rng.pick(&[(3, 0), (3, 0), (3, 1), (4, 0), (5, 1)]);
    let seed = rng.below(1 << 32);
    let setup = Setup {
        seed,
        voters,
        spare_nodes,
    };
    let skew = |rng: &mut Rng| Step::Skew([(); 6].map(|()| rng.pick(&[0, 0, 1, 2])));
    let first = skew(steps);
    let later = (0..steps.range(1, 4)).map(|_| match steps.below(12) {
        0 => skew(steps),
        1..4 => Step::Crash(steps.pick(&[0, 0, 1, 2])),
        4 => Step::Isolate(steps.pick(&[0, 1])),
        5..7 => Step::Restart(steps.index(3)),
        7..10 => Step::AvoidLeading(steps.pick(&[0, 0, 1]), steps.percent(75)),
        _ => Step::Return,
    });
    let mut all = Vec::from_iter([first].into_iter().chain(later));
    if steps.percent(60) {
        all.insert(1 + steps.index(all.len()), Step::RestartRefused);
    }
    let run = |steps: &[Step]| run(&setup, steps);
    verdict::play(format!("{setup:?}"), all, run, rule_of, may_shrink)
}

fn run(setup: &Setup, steps: &[Step]) {
    let nodes = setup.voters + setup.spare_nodes;
    let mut cluster = Cluster::builder(setup.seed, setup.voters)
        .spare_nodes(setup.spare_nodes)
        .build();
    cluster.tolerate_differences();
    let (mut away, mut standings) = (None, BTreeMap::<usize, Standing>::new());
    let mut drained = BTreeSet::new();
    for step in steps {
        let node = |offset| (cluster.leader().unwrap_or(0) + offset) % nodes;
        match *step {
            // A node hashes its state again only after a command, so one must be accepted.
            Step::Skew(skews)
                if standings
                    .iter()
                    .any(|(node, it)| it.answers && away != Some(*node))
                    || standings.is_empty() =>
            {
                for (offset, skew) in skews.into_iter().enumerate().take(nodes) {
                    cluster
                        .peek(node(offset))
                        .inspect(|state| state.skew.set(skew));
                }
                (0..nodes)
                    .filter(|node| away != Some(*node))
                    .for_each(|node| _ = cluster.submit_once(node, Command::direct(0)));
            }
            Step::Crash(offset) if away.is_none() => {
                let node = *away.insert(node(offset));
                standings.remove(&node);
                drained.remove(&node);
                cluster.inflict(Fault::Crash(node));
            }
            Step::Isolate(offset) if away.is_none() => {
                cluster.inflict(Fault::Isolate(*away.insert(node(offset))));
            }
            Step::Return => {
                away = None;
                cluster.inflict(Fault::Heal);
            }
            Step::Restart(_) | Step::RestartRefused if away.is_none() => {
                let node = match (*step, standings.iter().find(|(_, it)| !it.answers)) {
                    (Step::Restart(offset), _) => node(offset),
                    (_, Some((&refused, _))) => refused,
                    (_, None) => continue,
                };
                let was_contradicted = cluster.is_contradicted(node);
                standings.remove(&node);
                drained.remove(&node);
                cluster.inflict(Fault::Crash(node));
                cluster.inflict(Fault::Restart(node));
                let holds = !was_contradicted || cluster.is_contradicted(node);
                require!(
                    OneState,
                    holds,
                    "a restart has ended the contradiction of node {node}"
                );
            }
            Step::AvoidLeading(offset, avoids) if away != Some(node(offset)) => {
                let node = node(offset);
                _ = if avoids {
                    drained.insert(node)
                } else {
                    drained.remove(&node)
                };
                cluster.block_on(async move |handles| handles.get(node).avoid_leading(avoids));
            }
            Step::Skew(_)
            | Step::Crash(_)
            | Step::Isolate(_)
            | Step::Restart(_)
            | Step::RestartRefused
            | Step::AvoidLeading(..) => continue,
        }
        cluster.run_for(ms(10_000));
        let now = BTreeMap::from_iter((0..nodes).filter(|node| away != Some(*node)).map(|node| {
            let answers = cluster.block_on(async move |handles| answers(&handles.get(node)).await);
            let skew = cluster.peek(node).expect("it runs").skew.get();
            (node, Standing { skew, answers })
        }));
        let serving = Vec::from_iter(
            now.range(..setup.voters)
                .filter(|it| it.1.answers)
                .map(|it| *it.0),
        );
        let willing = Vec::from_iter(serving.iter().copied().filter(|it| !drained.contains(it)));
        let leads = |nodes: &[usize], it: &Cluster| {
            nodes.is_empty() || it.leader().is_some_and(|it| nodes.contains(&it))
        };
        // After a partition, a voter's links can stay slow for so long that it misses elections.
        for _ in 0..60 {
            if leads(&serving, &cluster) && leads(&willing, &cluster) {
                break;
            }
            cluster.run_for(ms(1_000));
        }
        let (leader, is_left) = (cluster.leader(), leads(&willing, &cluster));
        check(setup.voters, leader, &standings, &now);
        require!(
            DrainedNode,
            is_left,
            "{leader:?} leads, {drained:?} avoid that, and the nodes are {now:?}"
        );
        standings.extend(now);
    }
}

/// A node answers all kinds of call, or none.
async fn answers(node: &Handle<Service>) -> bool {
    let results = [
        node.read(|_| ()).await,
        node.read_stale(|_| ()).await.map(drop),
        node.submit(Command::direct(0)).await.map(drop),
    ];
    let is_refusal = |it: &_| matches!(it, Err(Error::Request(RequestError::StateDiffers)));
    let answers = results.iter().all(Result::is_ok);
    require!(
        OneState,
        answers || results.iter().all(is_refusal),
        "{node:?} answers {results:?}"
    );
    answers
}

fn check(
    voters: usize,
    leader: Option<usize>,
    before: &BTreeMap<usize, Standing>,
    now: &BTreeMap<usize, Standing>,
) {
    let seen = format_args!(
        "of {voters} voters, {leader:?} leads; the nodes were {before:?}, and are {now:?}"
    );
    let has_majority =
        |skew| 2 * now.range(..voters).filter(|it| it.1.skew == skew).count() > voters;
    let answering = || now.iter().filter(|it| it.1.answers);
    for own in now.values() {
        require!(
            OneState,
            own.answers || !has_majority(own.skew),
            "the majority's state is refused: {seen}"
        );
        let is_alone = answering().all(|(_, other)| other.skew == own.skew);
        require!(
            OneState,
            !own.answers || is_alone,
            "two states are served: {seen}"
        );
    }
    if let Some((_, &Standing { skew, .. })) = answering().find(|it| *it.0 < voters) {
        let refused = Standing {
            skew,
            answers: false,
        };
        let is_vouched_for =
            has_majority(skew) || answering().any(|(node, _)| before.get(node) != Some(&refused));
        require!(
            OneState,
            is_vouched_for,
            "a refused state is served again: {seen}"
        );
        require!(
            OneState,
            answering().any(|it| Some(*it.0) == leader),
            "a contradicted node leads: {seen}"
        );
    }
}
