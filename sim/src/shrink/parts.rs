//! Removes and simplifies faults, requests, clients and servers. `try_change` keeps a change if the
//! run still fails.

use super::Shrinker;
use crate::shrink::ddmin::ddmin;
use client_core::ClientRequest;
use sim_script::fault::Fault;
use sim_script::scenario::{drop_unknown_machines, unknown_machine};
use sim_script::script::{Ask, Script};
use std::collections::BTreeSet;

/// Gaps and durations below this many microseconds are not worth shortening.
const GAP_MIN: u64 = 20_000;

impl Shrinker<'_> {
    pub(super) fn shrink_faults(&mut self) {
        let faults = self.best.faults.clone();
        ddmin(faults, &mut |kept| {
            self.try_change(|script| script.faults = kept.to_vec())
        });
    }

    pub(super) fn shrink_ops(&mut self) {
        let clients: Vec<usize> = (0..self.best.knobs.clients).collect();
        ddmin(clients, &mut |kept| {
            self.try_change(|script| script.ops.retain(|op| kept.contains(&op.client)))
        });
        let ops = self.best.ops.clone();
        ddmin(ops, &mut |kept| {
            self.try_change(|script| script.ops = kept.to_vec())
        });
    }

    pub(super) fn shrink_ensemble(&mut self) {
        let active: BTreeSet<usize> = self.best.ops.iter().map(|op| op.client).collect();
        if active.len() < self.best.knobs.clients {
            self.try_change(|script| {
                for op in &mut script.ops {
                    op.client = active.range(..op.client).count();
                }
                script.knobs.clients = active.len().max(1);
                drop_faults_of_removed_machines(script);
            });
        }
        for servers in 1..self.best.knobs.servers {
            let is_smaller = self.try_change(|script| {
                script.knobs.servers = servers;
                script.knobs.observers = script.knobs.observers.min(servers - 1);
                script.knobs.initialized_servers = script.knobs.initialized_servers.min(servers);
                for injection in &mut script.faults {
                    if let Fault::Reconfig { roles } = &mut injection.fault {
                        roles.truncate(servers);
                    }
                }
                // The remaining voters might all have weight 0.
                let voters = script.knobs.voters();
                let weights = &mut script.knobs.weights;
                if weights.iter().take(voters).all(|weight| *weight == 0) {
                    weights.clear();
                }
                drop_faults_of_removed_machines(script);
            });
            if is_smaller {
                break;
            }
        }
    }

    /// Shortens data, multis and durations.
    pub(super) fn simplify(&mut self) {
        for index in 0..self.best.ops.len() {
            let mut simpler = self.best.ops[index].clone();
            if simplify(&mut simpler.ask) {
                self.try_change(|script| script.ops[index] = simpler);
            }
        }
        for index in 0..self.best.faults.len() {
            self.try_change(|script| {
                if let Some(crash) = script.faults[index].fault.crash_mut() {
                    crash.key = 0;
                }
            });
            for fault in shorter(&self.best.faults[index].fault) {
                if self.try_change(|script| script.faults[index].fault = fault) {
                    break;
                }
            }
        }
    }

    /// Shortens the gaps between operations and faults.
    pub(super) fn close_gaps(&mut self) {
        let mut index = 0;
        while let Some(at) = times(&self.best).get(index).copied() {
            let before = index
                .checked_sub(1)
                .map_or(0, |index| times(&self.best)[index]);
            let gap = at - before;
            let steps = [gap.saturating_sub(1_000), gap / 2, gap / 4];
            for by in steps {
                if gap < GAP_MIN || self.try_change(|script| move_earlier(script, at, by)) {
                    break;
                }
            }
            index += 1;
        }
    }
}

fn times(script: &Script) -> Vec<u64> {
    let ops = script.ops.iter().map(|op| op.at);
    let mut times: Vec<u64> = ops
        .chain(script.faults.iter().map(|injection| injection.at))
        .collect();
    times.sort();
    times.dedup();
    times
}

/// Moves everything from `from` on earlier by `by`.
fn move_earlier(script: &mut Script, from: u64, by: u64) {
    let at = script.ops.iter_mut().map(|op| &mut op.at);
    let at = at.chain(script.faults.iter_mut().map(|injection| &mut injection.at));
    for time in at.filter(|time| **time >= from) {
        *time -= by;
    }
    script.knobs.faults_end = script.knobs.faults_end.saturating_sub(by).max(1_000);
}

/// Shortens a request's data, or drops the last operation of a multi. Returns whether the request
/// changed.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other requests cannot be simplified"
)]
fn simplify(ask: &mut Ask) -> bool {
    let Ask::Request(request) = ask else {
        return false;
    };
    let short = Some(b"x".to_vec());
    match request {
        ClientRequest::Create(create) if create.data != short => create.data = short,
        ClientRequest::SetData { data, .. } if *data != short => *data = short,
        ClientRequest::Multi(parts) if parts.len() > 1 => {
            parts.pop();
        }
        _ => return false,
    }
    true
}

/// Shorter versions of a fault, the shortest first.
fn shorter(fault: &Fault) -> Vec<Fault> {
    let divided = [8, 2].into_iter().filter_map(|by| {
        let mut shorter = fault.clone();
        let length = shorter.durations_mut().last()?;
        *length /= by;
        (*length > GAP_MIN).then_some(shorter)
    });
    divided.collect()
}

fn drop_faults_of_removed_machines(script: &mut Script) {
    script.faults.retain_mut(|it| {
        drop_unknown_machines(&mut it.fault, &script.knobs);
        unknown_machine(&it.fault, &script.knobs).is_none()
    });
}
