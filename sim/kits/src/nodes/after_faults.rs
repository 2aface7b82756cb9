//! What must work once the cluster has recovered. Under faults, almost any call may fail or wait.

use super::Cluster;
use super::callers::Calls;
use super::faults::{Setup, TIGHT_BYTES};
use super::service::{Action, Command};
use super::subscribers::Subscribers;
use crate::verdict::require;
use futures::future::{join, join_all, join3};
use sim_core::{Outcome, ms};
use std::collections::BTreeSet;
use std::rc::Rc;
use zab_driver::{MemberAddress, RequestError, ServerId, StopReason};

pub(super) fn check(
    cluster: &mut Cluster,
    setup: &Setup,
    calls: &Rc<Calls>,
    subscribers: &Subscribers,
) {
    cluster.recover();
    (0..setup.nodes()).for_each(|node| cluster.avoid_leading(node, false));
    // A link that a partition has delayed can still cause an election after the first recovery.
    for _ in 0..2 {
        cluster.recover();
        cluster.run_for(ms(3_000));
    }
    let node = cluster.committed().len() % setup.nodes();
    if let Some(requests_max) = setup.requests_max {
        check_limits(cluster, node, requests_max);
    }
    let voters = change_members(cluster, node, setup.nodes());
    for node in 0..setup.nodes() {
        cluster.submit_once(node, Command::direct(0));
    }
    cluster.run_for(ms(1_500));
    check_watchers(cluster, subscribers, &voters);
    shut_down(cluster, node, Rc::clone(calls));
}

/// Earlier requests must have given all their room back.
fn check_limits(cluster: &mut Cluster, node: usize, requests_max: usize) {
    // Each list fills one limit.
    for sizes in [vec![0; requests_max + 1], vec![TIGHT_BYTES - 100, 100, 0]] {
        let ids = Vec::from_iter(
            sizes
                .iter()
                .map(|it| cluster.submit(node, Command::direct(*it))),
        );
        cluster.recover();
        let outcomes = Vec::from_iter(ids.iter().map(|id| cluster.outcome(*id)));
        let (last, others) = outcomes.split_last().expect("there are requests");
        let are_applied = others.iter().all(|it| matches!(it, Outcome::Applied(_)));
        require!(
            CallOutcome,
            are_applied && **last == Outcome::Failed(RequestError::Busy),
            "node {node} answers commands of the sizes {sizes:?} with {outcomes:?}"
        );
    }
}

/// Adds a node that has no vote, or else removes `node`. Returns the new voters.
fn change_members(cluster: &mut Cluster, node: usize, nodes: usize) -> BTreeSet<ServerId> {
    cluster.block_on(async move |handles| {
        let (handle, own) = (handles.get(node), ServerId(node as u64));
        let voters = || BTreeSet::from_iter(handle.status().borrow().members.keys().copied());
        let mut expected = voters();
        let added = (0..nodes as u64)
            .map(ServerId)
            .find(|id| !expected.contains(id));
        expected.extend(added);
        expected.retain(|id| added.is_some() || *id != own);
        let result = loop {
            let result = match added {
                Some(id) => {
                    let (host, quorum_port, election_port) = (format!("node{id}"), 1, 2);
                    handle
                        .add_member(
                            id,
                            MemberAddress {
                                host,
                                quorum_port,
                                election_port,
                            },
                        )
                        .await
                }
                None => handle.remove_member(own).await,
            };
            // A slow link can keep a voter's answer for longer than the leader waits.
            if !matches!(
                result,
                Err(zab_driver::Error::Request(RequestError::NoQuorum))
            ) {
                break result;
            }
        };
        // The change may cost the node its leader.
        let is_unknown = matches!(
            result,
            Err(zab_driver::Error::Request(RequestError::OutcomeUnknown))
        );
        require!(
            CallOutcome,
            result.is_ok() || is_unknown,
            "the change to {expected:?} ends with {result:?}"
        );
        require!(
            NodeStatus,
            is_unknown || voters() == expected,
            "node {node} shows {:?}, not {expected:?}",
            voters()
        );
        zab_driver::sleep(ms(3_000)).await;
        voters()
    })
}

fn check_watchers(cluster: &Cluster, subscribers: &Subscribers, voters: &BTreeSet<ServerId>) {
    let (committed, leader) = (cluster.committed(), cluster.leader());
    let last = committed
        .last()
        .expect("commands were submitted")
        .context
        .zxid;
    let statuses = subscribers.statuses.borrow();
    for (node, status) in statuses.iter() {
        let followers = if leader == Some(*node) {
            statuses.len() - 1
        } else {
            0
        };
        let is_current = status.leader == leader.map(|it| ServerId(it as u64))
            && status.members.keys().eq(voters)
            && status.applied >= last
            && status.need.is_none()
            && status.lag.values().eq(&vec![0; followers]);
        require!(
            NodeStatus,
            is_current,
            "node {leader:?} leads {voters:?} after {last}, but a watcher has {status:?}"
        );
    }
    for (node, known) in subscribers.check(committed) {
        let count = committed.len();
        require!(
            Subscription,
            known == count,
            "the subscriber at node {node} knows {known} of {count} commands"
        );
    }
}

/// The calls from before a shutdown finish, and later ones fail.
fn shut_down(cluster: &mut Cluster, node: usize, calls: Rc<Calls>) {
    cluster.block_on(async move |handles| {
        let handle = handles.get(node);
        let command = || calls.submit(&handle, Action::note(0));
        let reads = join_all([true, false].map(|is_stale| calls.read(&handle, is_stale)));
        let ((reply, reads), ended, late) = join3(join(command(), reads), handle.shutdown(), command()).await;
        let is_orderly = ended.is_ok() && matches!(handle.stopped().await, StopReason::ShutDown);
        require!(CallOutcome, reply.is_some() && reads[0] && is_orderly && late.is_none(),
            "around the shutdown of node {node}: {reply:?}, reads {reads:?}, {ended:?}, and then {late:?}");
    });
}
