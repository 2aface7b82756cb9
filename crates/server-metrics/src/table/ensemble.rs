//! The metrics that a standalone server does not have.

use crate::Report;
use crate::metric::{Metric, gauge, text};
use crate::server::Server;
use crate::status::Availability;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use zab_core::{LearnerState, LearnerSummary, Role};
use zk_types::PeerRole;

pub(super) fn peer_state(server: &Server<'_>) -> Metric {
    let phase = match server.zab.role {
        Role::Looking => "looking",
        Role::LeadingPrepare { epoch: None } => "leading - discovery",
        Role::LeadingPrepare { epoch: Some(_) } => "leading - synchronization",
        Role::Leading { .. } => "leading - broadcast",
        Role::FollowingPrepare { .. } if server.observes() => "observing - synchronization",
        Role::FollowingPrepare { .. } => "following - synchronization",
        Role::Following { .. } if server.observes() => "observing - broadcast",
        Role::Following { .. } => "following - broadcast",
    };
    text("peer_state", "The server's role and ZAB phase.", phase)
}

#[rustfmt::skip]
pub(super) fn gauges(report: &Report, server: &Server<'_>) -> Vec<Metric> {
    let mut rows = vec![gauge("quorum_size", "servers", "Voters in the ensemble.", server.membership.voters().count())];
    let learners = server.zab.learners.len();
    let [followers, observers] = synced(server);
    let synced_observers = gauge("synced_observers", "servers", "Observers that have caught up.", observers);
    if server.leads() {
        let uptime = server.now.since(report.leading_since.unwrap_or(server.now)).as_millis();
        let [last, min, max] = server.leader.counts.proposals.last_min_max();
        rows.extend([
            gauge("learners", "servers", "Connected followers and observers.", learners),
            gauge("followers", "servers", "The name of `learners` in ZooKeeper 3.4.", learners),
            gauge("synced_followers", "servers", "Followers that have caught up.", followers),
            gauge("synced_non_voting_followers", "servers", "Non-voting followers that have caught up.", 0),
            synced_observers,
            gauge("pending_syncs", "requests", "Sync requests that have no reply yet.", server.zab.syncs),
            gauge("leader_uptime", "ms", "Time since this server became the leader.", uptime),
            gauge("last_proposal_size", "bytes", "Size of the last proposal.", last),
            gauge("min_proposal_size", "bytes", "Size of the smallest proposal.", min),
            gauge("max_proposal_size", "bytes", "Size of the largest proposal.", max),
        ]);
    } else if server.has_observer_masters && !server.observes() {
        rows.push(synced_observers);
    }
    if let Role::Following { leader, .. } = server.zab.role && server.observes() {
        rows.push(gauge("observer_master_id", "", "ID of the server that this observer follows.", leader.0));
    }
    rows
}

#[rustfmt::skip]
pub(super) fn availability(availability: &Availability) -> Vec<Metric> {
    let reason = availability.reason.as_ref().map_or("nothing", |reason| &reason.name);
    let small: Vec<String> = availability.small_voters.iter().map(ToString::to_string).collect();
    let small = if small.is_empty() { "none".into() } else { small.join(",") };
    let mut rows = vec![text("waiting_for", "Why the server does not serve, or has no vote.", reason)];
    if let Some(spare) = availability.spare_voters {
        rows.push(gauge("spare_voters", "servers", "How many more voters the ensemble can lose.", spare));
        rows.push(text("small_voters", "The voters whose memory is below the data limit.", &small));
    }
    rows
}

/// The numbers of followers and of observers that have caught up.
fn synced(server: &Server<'_>) -> [usize; 2] {
    let is_observer = |learner: &&LearnerSummary| {
        let member = server.membership.get(learner.server);
        member.is_some_and(|member| member.role == PeerRole::Observer)
    };
    let is_synced = |learner: &&LearnerSummary| learner.state == LearnerState::Synced;
    let synced = server.zab.learners.iter().filter(is_synced);
    let observers = synced.clone().filter(is_observer).count();
    // A rolling restart waits for this figure, so a voter that has no vote yet must not count.
    let has_part = |learner: &&LearnerSummary| {
        learner.counted || server.membership.get(learner.server).is_none()
    };
    let followers = synced.filter(|it| !is_observer(it) && has_part(it));
    [followers.count(), observers]
}
