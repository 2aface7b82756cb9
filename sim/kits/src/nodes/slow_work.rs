//! Runs in which commands and snapshots take long, but nothing happens to the leader.

use super::service::Command;
use super::{Cluster, rule_of};
use crate::verdict::{self, Played, require};
use sim_core::{Fault, ms};
use sim_environment::Rng;

/// With the default timeouts.
#[derive(Debug)]
struct Setup {
    seed: u64,
    voters: usize,
    spare_nodes: usize,
    apply_ms: u64,
    /// Followers that are as busy as their leader would not miss it.
    are_followers_slow: bool,
    /// Each is below `peer_timeout`.
    save_ms: u64,
    restore_ms: u64,
    peer_timeout_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// This many commands at once.
    Flood { node: usize, commands: u64 },
    /// A follower is down until it needs a snapshot.
    Absence,
    /// Steady commands, while a digest takes the leader this long: less than half of `peer_timeout`.
    SlowDigest { millis: u64 },
}

pub(super) fn play(rng: &mut Rng, steps: &mut Rng, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    let (voters, spare_nodes) = rng.pick(&[(3, 0), (3, 1), (5, 0)]);
    let (apply_ms, pause_max) =
        rng.pick(&[(2, 0), (30, 0), (200, 0), (0, 1_900), (0, 1_900), (0, 0)]);
    let setup = Setup {
        seed: rng.below(1 << 32) * 3,
        voters,
        spare_nodes,
        apply_ms,
        are_followers_slow: rng.percent(50),
        save_ms: rng.range(0, pause_max),
        restore_ms: rng.range(0, pause_max),
        peer_timeout_ms: if apply_ms + pause_max == 0 {
            6_000
        } else {
            2_000
        },
    };
    let steps = (0..steps.range(1, 3)).map(|_| match apply_ms {
        0 if pause_max == 0 => Step::SlowDigest {
            millis: steps.range(300, 2_900),
        },
        0 => Step::Absence,
        _ => Step::Flood {
            node: steps.index(voters),
            commands: steps.range(1, 4_000 / apply_ms).min(800),
        },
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
    let window_bytes = if setup.apply_ms == 0 { 2_000 } else { 1 << 20 };
    let peer_timeout = ms(setup.peer_timeout_ms);
    let mut cluster = Cluster::builder(setup.seed, setup.voters)
        .spare_nodes(setup.spare_nodes)
        .settings(move |it| {
            (it.window_bytes, it.segment_bytes) = (window_bytes, 4_096);
            it.peer_timeout = peer_timeout;
        })
        .save_time(ms(setup.save_ms))
        .restore_time(ms(setup.restore_ms))
        .build();
    cluster.run_for(ms(3_000));
    let (leader, nodes) = (
        cluster.leader().expect("all nodes serve"),
        setup.voters + setup.spare_nodes,
    );
    for node in (0..nodes).filter(|node| *node == leader || setup.are_followers_slow) {
        cluster.set_apply_time(node, ms(setup.apply_ms));
    }
    let flood = |cluster: &mut Cluster, node, commands, bytes| {
        (0..commands).for_each(|_| _ = cluster.submit_once(node, Command::direct(bytes)));
    };
    flood(&mut cluster, leader, 1, 0);
    for step in steps {
        match *step {
            Step::Flood { node, commands } => flood(&mut cluster, node, commands, 0),
            Step::SlowDigest { millis } => {
                cluster.set_digest_time(leader, ms(millis));
                let began = cluster.committed().len();
                for _ in 0..20 {
                    flood(&mut cluster, leader, 1, 0);
                    cluster.run_for(ms(millis / 2));
                }
                let commands = cluster.committed()[began..].iter();
                let delayed = commands
                    .filter(|it| it.applied > it.submitted + ms(millis / 3))
                    .count();
                // One digest delays two commands, and a slow link may delay others.
                require!(
                    SteadyLeader,
                    delayed <= 6,
                    "digests of {millis} ms have delayed {delayed} of 20 commands"
                );
            }
            Step::Absence => {
                cluster.inflict(Fault::Crash(nodes - 1 - usize::from(leader == nodes - 1)));
                for _ in 0..5 {
                    flood(&mut cluster, leader, 4, 900);
                    cluster.run_for(ms(200));
                }
            }
        }
        cluster.recover();
        cluster.run_for(ms(3_000));
        flood(&mut cluster, leader, 1, 0);
        cluster.recover();
        let mut epochs =
            Vec::from_iter(cluster.committed().iter().map(|it| it.context.zxid.epoch()));
        epochs.dedup();
        require!(
            SteadyLeader,
            epochs.len() == 1,
            "{step:?} has caused an election"
        );
    }
}
