//! Runs in which remote clients take leases through `Once`, and send their calls again at any time
//! and to any node.

use super::rule_of;
use super::service::{Action, Command, LEASE, STUCK_OWNER, Service};
use crate::verdict::{self, Played, draw, require};
use sim_core::internal::Entry;
use sim_core::{Cluster, Fault, Outcome, ms};
use sim_environment::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use zab_node::{Once, once};

/// With the default timeouts.
const TICK: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Inflict(Fault),
    /// New calls and retries, drawn from this seed.
    Calls(u64),
}

pub(super) fn play(rng: &mut Rng, steps: &mut Rng, may_shrink: &mut dyn FnMut() -> bool) -> Played {
    let (seed, voters) = (rng.below(1 << 32) * 3, rng.pick(&[1, 3, 3, 5]));
    let faults = draw(&sim_core::faults(voters, 1..6), steps).into_iter();
    let steps = faults.flat_map(|fault| [Step::Calls(steps.below(1 << 32)), Step::Inflict(fault)]);
    let run = |steps: &[Step]| run(Cluster::new(seed, voters), voters, steps);
    verdict::play(
        format!("seed {seed}, {voters} voters"),
        steps.collect(),
        run,
        rule_of,
        may_shrink,
    )
}

fn run(mut cluster: Cluster<Once<Service>>, nodes: usize, steps: &[Step]) {
    let registrations =
        [0, nodes - 1].map(|node| cluster.submit_once(node, once::Command::Register));
    cluster.recover();
    let mut clients = registrations.map(|id| match cluster.outcome(id) {
        Outcome::Applied(once::Reply::Registered(client)) => client.clone(),
        other @ (Outcome::Pending | _) => panic!("a registration ends with {other:?}"),
    });
    let mut calls = Vec::new();
    for step in steps {
        let rng = &mut match *step {
            Step::Calls(seed) => Rng::new(seed, 0, 0),
            Step::Inflict(fault) => {
                cluster.inflict(fault);
                continue;
            }
        };
        for _ in 0..rng.range(1, 12) {
            if calls.is_empty() || rng.percent(50) {
                let action = Action::Acquire {
                    owner: rng.pick(&[0, 1, STUCK_OWNER]),
                };
                calls.push(clients[rng.index(2)].call(Command::new(0, action)));
            }
            let age = rng.pick(&[0, 0, 0, 1, 3]).min(calls.len() - 1);
            cluster.submit_once(rng.index(nodes), calls[calls.len() - 1 - age].clone());
            cluster.run_for(ms(rng.log_uniform(1, 2_000)));
        }
    }
    check_expiry(&mut cluster);
    let applied = cluster.settle().applied;
    check_retries(cluster.committed(), applied);
    check_repeats(cluster.committed());
}

/// Nothing but the timer ends the last lease, and then the cluster writes nothing more.
fn check_expiry(cluster: &mut Cluster<Once<Service>>) {
    cluster.recover();
    cluster.run_for(ms(5_000));
    cluster.submit_once(
        0,
        once::Command::Direct(Command::new(0, Action::Acquire { owner: 2 })),
    );
    cluster.run_for(ms(5_000));
    // A stuck timer may have fired once more, just behind the grant.
    let mut latest = cluster.committed().iter().rev();
    let (last, granted) = latest
        .next()
        .zip(latest.find(|it| !is_expiry(it)))
        .expect("there are commands");
    let (granted, ended) = (granted.context, last.context);
    let is_on_time = ended.zxid.epoch() != granted.zxid.epoch()
        || (LEASE..=LEASE + TICK).contains(&ended.elapsed.saturating_sub(granted.elapsed));
    require!(
        NodeTimer,
        is_expiry(last) && is_on_time,
        "after {granted:?}, the last command is {:?} at {ended:?}",
        last.command
    );
}

fn is_expiry(entry: &Entry<Once<Service>>) -> bool {
    entry.command == once::Command::Direct(Command::new(0, Action::Expire))
}

fn check_repeats(committed: &[Entry<Once<Service>>]) {
    // The timer that follows a grant may be for the lease before, if that grant was not yet applied.
    for [before, first, second] in committed.array_windows() {
        let (earlier, later) = (first.context, second.context);
        if [before, first, second].into_iter().all(is_expiry)
            && earlier.zxid.epoch() == later.zxid.epoch()
        {
            let has_waited = later.elapsed + ms(1) >= earlier.elapsed + TICK;
            require!(
                NodeTimer,
                has_waited,
                "a timer fired at {earlier:?} and at {later:?}"
            );
        }
    }
}

/// `applied` is how many commands the service itself has seen.
fn check_retries(committed: &[Entry<Once<Service>>], applied: u64) {
    let (mut replies, mut direct) = (BTreeMap::new(), 0);
    for Entry { command, reply, .. } in committed {
        direct += usize::from(matches!(command, once::Command::Direct(_)));
        if let once::Command::Call(client, _) = command {
            let call = (client.id, client.number);
            let is_outdated = replies
                .range((call.0, call.1 + 1)..(call.0, u64::MAX))
                .next()
                .is_some();
            let is_right = match reply.clone().applied() {
                Some(reply) => !is_outdated && *replies.entry(call).or_insert(reply) == reply,
                None => is_outdated,
            };
            require!(
                RemoteRetry,
                is_right,
                "{command:?} gets {reply:?} after {replies:?}"
            );
        }
    }
    let expected = (replies.len() + direct) as u64;
    require!(
        RemoteRetry,
        applied == expected,
        "{expected} commands had {applied} effects"
    );
}
