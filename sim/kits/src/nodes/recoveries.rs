//! Runs in which an operator restores backups, refounds the cluster, and mislays volumes and files.

use super::service::Command;
use super::{Cluster, rule_of};
use crate::verdict::{self, Played, require};
use serde::{Deserialize, Serialize};
use sim_core::{Fault, ms};
use sim_environment::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use zab_node::{Snapshot, Zxid};

#[derive(Debug)]
struct Setup {
    seed: u64,
    voters: usize,
}

/// A set of nodes has a bit for each.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// A backup while commands are under way.
    Backup(usize),
    /// Ten minutes later, the latest backup is restored on these nodes.
    Restore(u8),
    /// It is restored on one node of the running cluster.
    RestoreByMistake(usize),
    /// All nodes start again, and these have no volumes.
    Unmount(u8),
    /// All nodes start again without their manifests, which return after so many milliseconds.
    HideManifests(u64),
    /// All other nodes lose their disks. As the manual says, a new backup follows.
    Refound(usize),
    Elect,
}

pub(super) fn play(rng: &mut Rng, steps: &mut Rng, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    let setup = Setup {
        seed: rng.below(1 << 32),
        voters: rng.pick(&[1, 1, 2, 3, 3, 3, 5]),
    };
    let first = Step::Backup(steps.index(setup.voters));
    let later = (0..steps.range(1, 6)).map(|_| {
        let (node, all) = (steps.index(setup.voters), u8::MAX);
        let some = u8::try_from(steps.below(32)).expect("it fits") | 1 << node;
        let nodes = steps.pick(&[1 << node, some, all]);
        match steps.below(13) {
            0 => Step::Backup(node),
            1..5 => Step::Restore(nodes),
            5 => Step::RestoreByMistake(node),
            6..9 => Step::Unmount(nodes),
            9 if setup.voters > 1 => Step::HideManifests(steps.range(0, 5_000)),
            9 => Step::Unmount(all),
            10..12 => Step::Refound(node),
            _ => Step::Elect,
        }
    });
    let steps = [first].into_iter().chain(later).collect();
    let run = |steps: &[Step]| run(&setup, steps);
    verdict::play(format!("{setup:?}"), steps, run, rule_of, may_shrink)
}

fn run(setup: &Setup, steps: &[Step]) {
    let mut cluster = Cluster::new(setup.seed, setup.voters);
    let all = || 0..setup.voters;
    let members = |set: u8| Vec::from_iter(all().filter(|node| set & 1 << node != 0));
    // How many commands the latest backup holds.
    let mut saved = None;
    let mut highest = write(&mut cluster, setup.voters);
    for step in steps {
        match (*step, saved) {
            (Step::Backup(node), _) => saved = Some(back_up(&mut cluster, setup.voters, node)),
            (Step::Restore(nodes), Some(saved)) => {
                cluster.advance_clock(Duration::from_mins(10));
                cluster.restore("backup", &members(nodes));
                cluster.recover();
                let states =
                    Vec::from_iter(all().map(|node| cluster.read(node).map(|it| it.applied)));
                let are_saved = states.iter().flatten().all(|it| *it == saved as u64);
                require!(
                    Restored,
                    are_saved,
                    "the backup has {saved} commands, and the nodes {states:?}"
                );
            }
            (Step::RestoreByMistake(node), Some(_)) => cluster.restore_by_mistake("backup", node),
            (Step::Restore(_) | Step::RestoreByMistake(_), None) => continue,
            (Step::Unmount(nodes), _) => {
                start_without_volumes(&mut cluster, setup.voters, &members(nodes));
            }
            (Step::HideManifests(millis), _) => cluster.hide_files("manifest", ms(millis)),
            (Step::Refound(node), _) => {
                cluster.refound(node);
                cluster.recover();
                saved = Some(back_up(&mut cluster, setup.voters, node));
            }
            (Step::Elect, _) => cluster.inflict(Fault::Crash(cluster.leader().unwrap_or(0))),
        }
        let next = write(&mut cluster, setup.voters);
        require!(
            Restored,
            next > highest,
            "after {step:?}, zxid {next} follows {highest}"
        );
        highest = next;
    }
    cluster.settle();
}

/// Returns how many commands the backup holds.
fn back_up(cluster: &mut Cluster, voters: usize, node: usize) -> usize {
    (0..voters).for_each(|node| _ = cluster.submit_once(node, Command::direct(300)));
    let zxid = cluster.block_on(async move |handles| handles.get(node).backup("backup").await);
    require!(CallOutcome, zxid.is_ok(), "a backup ends with {zxid:?}");
    check_careless_versions(cluster.peek(node).expect("it runs"));
    let zxid = zxid.unwrap_or_default();
    cluster
        .committed()
        .partition_point(|it| it.context.zxid <= zxid)
}

/// Recovers, writes at each node, and returns the last zxid.
fn write(cluster: &mut Cluster, nodes: usize) -> Zxid {
    cluster.recover();
    (0..nodes).for_each(|node| _ = cluster.submit_once(node, Command::direct(0)));
    cluster.recover();
    cluster
        .committed()
        .last()
        .map_or_default(|it| it.context.zxid)
}

/// The cluster checks that no read shows an empty state.
fn start_without_volumes(cluster: &mut Cluster, voters: usize, unmounted: &[usize]) {
    (0..voters).for_each(|node| cluster.inflict(Fault::Crash(node)));
    unmounted.iter().for_each(|node| cluster.unmount(*node));
    cluster.inflict(Fault::Heal);
    cluster.run_for(ms(8_000));
    (0..voters).for_each(|node| _ = cluster.read(node));
    if 2 * unmounted.len() < voters {
        cluster.recover();
    }
    unmounted.iter().for_each(|node| cluster.mount(*node));
}

/// A version that has renamed `skew`, which is 0, and one that has dropped `notes`.
fn check_careless_versions(state: &impl Snapshot) {
    #[derive(Default, Serialize, Deserialize)]
    struct Renamed {
        applied: u64,
        notes: BTreeMap<u64, String>,
        lease: Option<(u8, Duration)>,
        #[serde(default = "one")]
        tilt: u8,
    }
    #[derive(Default, Serialize, Deserialize)]
    struct Dropped {
        applied: u64,
    }
    fn one() -> u8 {
        1
    }
    let piece = state.save().next().expect("it is saved in one piece");
    for (field, restored) in [
        ("`skew`", Renamed::default().restore(&piece)),
        ("`notes`", Dropped::default().restore(&piece)),
    ] {
        let is_named = restored
            .as_ref()
            .is_err_and(|it| it.to_string().contains(field));
        require!(
            SafeDeploy,
            is_named,
            "a version without {field} reads the state with {restored:?}"
        );
    }
}
