//! The usual run: requests and tasks, while faults strike and an operator changes the cluster.

use super::callers::Calls;
use super::clocks::Wrong;
use super::service::{Action, Command};
use super::subscribers::Subscribers;
use super::{Cluster, after_faults, clocks, rule_of};
use crate::verdict::{self, Played, draw, require};
use sim_core::{Fault, Outcome, ms};
use sim_environment::{Rng, SECOND};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use zab_node::RequestId;

/// The `request_bytes_max` and `command_bytes_max` of a run with tight limits.
pub(super) const TIGHT_BYTES: usize = 1_000;

#[derive(Debug)]
pub(super) struct Setup {
    seed: u64,
    pub(super) voters: usize,
    spare_nodes: usize,
    apply_ms: u64,
    /// How long it takes to save, hash and restore the state.
    pause_ms: [u64; 3],
    /// If this is set, so are [`TIGHT_BYTES`].
    pub(super) requests_max: Option<usize>,
    /// Without tasks, the nodes have no drivers.
    has_tasks: bool,
    change_capacity: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    WaitMicros(u64),
    Inflict(Fault),
    CrashLeader,
    PauseLeader,
    IsolateLeader,
    /// Requests that go straight to the nodes, drawn from this seed.
    Burst(u64),
    AdvanceClockMs(u64),
    ShiftClockMs(usize, i64),
    Add {
        at: usize,
        member: usize,
    },
    Remove {
        at: usize,
        member: usize,
    },
    ShutDown(usize),
    FillDisk(usize),
    AvoidLeading(usize, bool),
    /// A node is cut off with commands under way, until it needs a snapshot.
    Lag(usize),
    /// A node restarts without a leader, as soon as it has applied a command.
    RestartAfterCommand(usize),
}

pub(super) fn play(setup: &mut Rng, rng: &mut Rng, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    let setup = Setup::draw(setup);
    let steps = draw_steps(setup.nodes(), rng);
    let run = |steps: &[Step]| run(&setup, steps);
    verdict::play(format!("{setup:?}"), steps, run, rule_of, may_shrink)
}

impl Setup {
    fn draw(rng: &mut Rng) -> Setup {
        let seed = rng.below(1 << 32);
        let (voters, spare_nodes) =
            rng.pick(&[(3, 0), (3, 0), (3, 0), (1, 2), (2, 1), (3, 1), (5, 0)]);
        // Up to four of the seed's failover timeouts, which is twice its peer timeout.
        let pause_max = failover_ms(seed) * rng.pick(&[0, 0, 0, 0, 1, 4]);
        Setup {
            seed,
            voters,
            spare_nodes,
            apply_ms: rng.pick(&[0, 0, 2]),
            pause_ms: [(); 3].map(|()| rng.range(0, pause_max)),
            requests_max: rng.pick(&[None, None, Some(2), Some(6)]),
            has_tasks: rng.percent(75),
            change_capacity: rng.pick(&[4, 4_096]),
        }
    }

    pub(super) fn nodes(&self) -> usize {
        self.voters + self.spare_nodes
    }

    fn build(&self) -> Cluster {
        let ([save, digest, restore], requests_max) = (self.pause_ms.map(ms), self.requests_max);
        let skips_trials = self.seed % 4 == 1;
        let builder = Cluster::builder(self.seed, self.voters).settings(move |it| {
            it.skips_trials = skips_trials;
            if let Some(requests_max) = requests_max {
                it.requests_max = requests_max;
                (it.request_bytes_max, it.command_bytes_max) = (TIGHT_BYTES, TIGHT_BYTES);
            }
        });
        let builder = builder
            .spare_nodes(self.spare_nodes)
            .apply_time(ms(self.apply_ms));
        let mut cluster = (builder
            .save_time(save)
            .digest_time(digest)
            .restore_time(restore))
        .build();
        cluster.set_change_capacity(self.change_capacity);
        cluster
    }
}

/// The `failover_timeout` that `Cluster` gives this seed. Its `peer_timeout` is twice as long.
fn failover_ms(seed: u64) -> u64 {
    if seed.is_multiple_of(3) { 1_000 } else { 150 }
}

fn draw_steps(nodes: usize, rng: &mut Rng) -> Vec<Step> {
    // Short lists too, because a later election ends some mistakes before they show.
    let count = if rng.percent(50) { 1..4 } else { 4..16 };
    let mut steps = Vec::new();
    let mut faults = draw(&sim_core::faults(nodes, count), rng);
    // A node whose clock is wrong comes to lead, while it has commands to send again.
    if rng.percent(20) {
        faults.retain(|fault| !matches!(fault, Fault::StepClock(..)));
        let (wrong, burst) = (
            Step::ShiftClockMs(rng.index(nodes), 86_400_000),
            Step::Burst(rng.below(1 << 32)),
        );
        steps.extend([
            wrong,
            burst,
            Step::WaitMicros(SECOND),
            Step::PauseLeader,
            burst,
        ]);
        steps.extend([Step::WaitMicros(3 * SECOND), Step::Inflict(Fault::Heal)]);
    }
    if rng.percent(15) {
        steps.push(Step::RestartAfterCommand(rng.index(nodes)));
    }
    for fault in faults {
        steps.extend([Step::Burst(rng.below(1 << 32)), Step::Inflict(fault)]);
        for _ in 0..2 {
            let (at, member) = (rng.index(nodes), rng.index(nodes));
            steps.push(Step::Burst(rng.below(1 << 32)));
            steps.extend(match rng.below(40) {
                0..2 => Some(Step::CrashLeader),
                2 => Some(Step::PauseLeader),
                3..5 => Some(Step::IsolateLeader),
                5..8 => Some(Step::AdvanceClockMs(rng.log_uniform(1, 86_400_000))),
                8 => Some(Step::ShiftClockMs(
                    at,
                    rng.below(120_000).cast_signed() - 60_000,
                )),
                9..12 => Some(Step::Add { at, member }),
                12..14 => Some(Step::Remove { at, member }),
                14..16 => Some(Step::ShutDown(at)),
                16..20 => Some(Step::Inflict(Fault::Heal)),
                20..22 => Some(Step::AvoidLeading(at, rng.percent(70))),
                22..25 => Some(Step::Lag(at)),
                25..27 => Some(Step::FillDisk(at)),
                _ => None,
            });
            steps.push(Step::WaitMicros(rng.log_uniform(10_000, 2 * SECOND)));
        }
    }
    steps
}

fn run(setup: &Setup, steps: &[Step]) {
    let mut cluster = setup.build();
    let (calls, subscribers) = (Rc::new(Calls::new(setup)), Rc::new(Subscribers::default()));
    if setup.has_tasks {
        calls.start(&mut cluster, setup.nodes());
        subscribers.start(&mut cluster, setup.nodes());
    }
    let mut requests = Vec::new();
    for step in steps {
        take(*step, &mut cluster, setup.nodes(), &calls, &mut requests);
    }
    calls.end();
    // Longer pauses may cause an election at any time.
    if setup.has_tasks && setup.pause_ms == [0; 3] {
        after_faults::check(&mut cluster, setup, &calls, &subscribers);
    }
    // Each leader that takes such a snapshot is replaced, so a node that needs one may never catch
    // up. The operator does what the nodes' warnings say.
    let [save_ms, digest_ms, _] = setup.pause_ms;
    if save_ms + digest_ms >= 2 * failover_ms(setup.seed) {
        cluster.raise_timeouts(ms(2 * (save_ms + digest_ms)));
    }
    cluster.settle();
    // A timer may have fired since the last reads.
    let requested = cluster
        .committed()
        .iter()
        .rfind(|it| it.command.action != Action::Expire);
    let applied = requested.map_or(0, |it| it.reply.applied);
    for node in 0..setup.nodes() {
        let shown = cluster.read_stale(node).map(|(state, _)| state.applied);
        require!(
            NodeRecovery,
            shown >= Some(applied),
            "node {node} shows {shown:?} of {applied} commands"
        );
    }
    calls.check(cluster.committed());
    subscribers.check(cluster.committed());
    let wrong_clocks = BTreeSet::from_iter(steps.iter().filter_map(|step| {
        let (Step::ShiftClockMs(node, _) | Step::Inflict(Fault::StepClock(node, _))) = step else {
            return None;
        };
        Some(node)
    }));
    let has_two_voters =
        setup.voters > 1 && !steps.iter().any(|it| matches!(it, Step::Remove { .. }));
    clocks::check(
        cluster.committed(),
        match wrong_clocks.len() {
            0 => Wrong::None,
            1 if has_two_voters => Wrong::One,
            _ => Wrong::Any,
        },
    );
}

fn take(
    step: Step,
    cluster: &mut Cluster,
    nodes: usize,
    calls: &Calls,
    requests: &mut Vec<RequestId>,
) {
    let leader = cluster.leader().unwrap_or(0);
    match step {
        Step::WaitMicros(micros) => cluster.run_for(Duration::from_micros(micros)),
        Step::Inflict(fault) => cluster.inflict(fault),
        Step::CrashLeader => cluster.inflict(Fault::Crash(leader)),
        Step::PauseLeader => cluster.inflict(Fault::Pause(leader)),
        Step::IsolateLeader => cluster.inflict(Fault::Isolate(leader)),
        Step::Burst(seed) => burst(cluster, nodes, requests, &mut Rng::new(seed, 0, 0)),
        Step::AdvanceClockMs(millis) => {
            calls.advanced.update(|it| it + ms(millis));
            cluster.advance_clock(ms(millis));
        }
        Step::ShiftClockMs(node, millis) => cluster.step_clock(node, millis),
        Step::Add { at, member } => _ = cluster.add_member(at, member),
        Step::Remove { at, member } => _ = cluster.remove_member(at, member),
        Step::Lag(node) => {
            // The first command's trial lets the later ones leave.
            cluster.submit_once(node, Command::direct(0));
            cluster.run_for(ms(100));
            cluster.submit_once(node, Command::direct(0));
            cluster.run_for(ms(1));
            cluster.inflict(Fault::Isolate(node));
            for sender in [node, node, (node + 1) % nodes, (node + 1) % nodes] {
                cluster.submit_once(
                    sender,
                    Command::direct(if sender == node { 0 } else { 300 }),
                );
            }
            cluster.run_for(ms(1_000));
            cluster.inflict(Fault::Heal);
        }
        Step::RestartAfterCommand(node) => {
            let id = cluster.submit_once(node, Command::direct(0));
            for _ in 0..100 {
                if *cluster.outcome(id) == Outcome::Pending {
                    cluster.run_for(ms(2));
                }
            }
            [Fault::Crash, Fault::Restart]
                .into_iter()
                .for_each(|fault| cluster.inflict(fault(node)));
        }
        Step::FillDisk(node) => cluster.fill_disk(node),
        Step::ShutDown(node) => cluster.shut_down(node),
        Step::AvoidLeading(node, avoids) => cluster.avoid_leading(node, avoids),
    }
}

/// The gaps are short enough for a request to be at any stage. `own` are the requests of bursts,
/// because tasks cancel their own calls.
fn burst(cluster: &mut Cluster, nodes: usize, own: &mut Vec<RequestId>, rng: &mut Rng) {
    own.retain(|id| *cluster.outcome(*id) == Outcome::Pending);
    for _ in 0..rng.below(20) {
        let node = rng.index(nodes);
        match rng.below(100) {
            0..48 => own.push(cluster.submit_once(node, Command::direct(rng.pick(&[0, 0, 300])))),
            48..58 => own.push(cluster.submit(node, Command::direct(0))),
            58..63 => own.push(cluster.begin_read(node)),
            63 => own.push(cluster.backup(node, "backup")),
            64..74 => own.last().into_iter().for_each(|id| cluster.cancel(*id)),
            74..88 if !own.is_empty() => cluster.cancel(rng.pick(own)),
            _ => _ = cluster.read_stale(node),
        }
        if rng.percent(40) {
            cluster.run_for(Duration::from_micros(rng.log_uniform(1, 10_000)));
        }
    }
}
