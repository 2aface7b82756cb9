//! The one table of metrics. `mntr` and other exporters print the table.
//!
//! Source: `operations.md` §8, for names and kinds.

use super::Report;
use super::counts::Latency;
use super::metric::{Metric, MetricValue, advanced, basic, counter, gauge, row, text};
use super::server::Server;
use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::vec::Vec;
use zab_core::{LearnerState, LearnerSummary, Role};
use zk_types::PeerRole;
use znode_tree::Limit;

/// All metrics in the order of `mntr`.
///
/// Many monitoring scripts read the first 2 048 bytes of the answer and no more. As with Apache, the numbers of the
/// ensemble are among them.
pub(super) fn metrics(report: &Report, server: &Server<'_>) -> Vec<Metric> {
    let mut rows = about_the_server(server);
    rows.extend(traffic(report, server));
    rows.extend(contents(server));
    if !server.is_standalone() {
        rows.extend(ensemble(report, server));
    }
    rows.extend(quotas(server));
    rows.extend(counters(report, server));
    rows.extend(distributions(report, server));
    rows
}

fn about_the_server(server: &Server<'_>) -> Vec<Metric> {
    let version = &server.config.facts.version;
    let mut rows = Vec::from([
        text(
            "version",
            "The version of Apache that this one speaks for.",
            version,
        ),
        text(
            "server_state",
            "What the server is to its clients.",
            server.state(),
        ),
    ]);
    if !server.is_standalone() {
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
        rows.push(text(
            "peer_state",
            "What the server is to the others.",
            phase,
        ));
    }
    rows
}

fn traffic(report: &Report, server: &Server<'_>) -> [Metric; 18] {
    let (clients, order) = (&server.clients, &server.order);
    let latency: &Latency = &order.counts.latency;
    let mean = MetricValue::Decimal(latency.mean_tenthousandths_ms(), 4);
    let dropped = MetricValue::Decimal(clients.dropped_ppm.into(), 6);
    let [last, min, max] = order.counts.responses.last_min_max();
    let uptime = server.now.since(report.started).as_millis();
    let (open, open_max) = report.descriptors;
    [
        row(
            "avg_latency",
            "ms",
            "Mean time from a request to its answer.",
            mean,
        ),
        gauge(
            "min_latency",
            "ms",
            "Shortest time from a request to its answer.",
            latency.min_ms(),
        ),
        gauge(
            "max_latency",
            "ms",
            "Longest time from a request to its answer.",
            latency.max_ms(),
        ),
        gauge(
            "packets_received",
            "frames",
            "Frames that clients sent.",
            clients.counts.received,
        ),
        gauge(
            "packets_sent",
            "frames",
            "Answers and events that were sent.",
            order.counts.sent,
        ),
        gauge(
            "num_alive_connections",
            "connections",
            "Open connections.",
            clients.connections,
        ),
        gauge(
            "outstanding_requests",
            "requests",
            "Requests without an answer.",
            order.awaited,
        ),
        gauge("uptime", "ms", "Time since the server started.", uptime),
        gauge(
            "open_file_descriptor_count",
            "descriptors",
            "Open file descriptors.",
            open,
        ),
        gauge(
            "max_file_descriptor_count",
            "descriptors",
            "File descriptors that may be open.",
            open_max,
        ),
        row(
            "connection_drop_probability",
            "",
            "Share of new connections that is closed.",
            dropped,
        ),
        gauge(
            "last_client_response_size",
            "bytes",
            "Length of the last answer.",
            last,
        ),
        gauge(
            "min_client_response_size",
            "bytes",
            "Length of the shortest answer.",
            min,
        ),
        gauge(
            "max_client_response_size",
            "bytes",
            "Length of the longest answer.",
            max,
        ),
        gauge(
            "outstanding_tls_handshake",
            "connections",
            "TLS handshakes under way.",
            0,
        ),
        gauge(
            "auth_failed_count",
            "clients",
            "Clients that did not prove who they are.",
            clients.counts.auth_failed,
        ),
        gauge(
            "non_mtls_remote_conn_count",
            "connections",
            "Connections without TLS from elsewhere.",
            clients.in_plain_text[0],
        ),
        gauge(
            "non_mtls_local_conn_count",
            "connections",
            "Connections without TLS from this machine.",
            clients.in_plain_text[1],
        ),
    ]
}

fn contents(server: &Server<'_>) -> [Metric; 8] {
    let state = &server.state;
    let tree = state.tree;
    let local = server.clients.local_sessions;
    [
        gauge(
            "znode_count",
            "nodes",
            "Nodes of the tree.",
            tree.node_count(),
        ),
        gauge(
            "watch_count",
            "watches",
            "Watches of this server's clients.",
            state.watches,
        ),
        gauge(
            "ephemerals_count",
            "nodes",
            "Ephemeral nodes.",
            tree.ephemeral_count(),
        ),
        gauge(
            "approximate_data_size",
            "bytes",
            "Bytes of all paths and data.",
            tree.approximate_data_size(),
        ),
        gauge(
            "global_sessions",
            "sessions",
            "Sessions that every server knows.",
            state.sessions.len(),
        ),
        gauge(
            "local_sessions",
            "sessions",
            "Sessions that this server alone knows.",
            local,
        ),
        gauge("tree_digest", "", "Digest of the tree.", tree.digest()),
        gauge(
            "last_processed_zxid",
            "",
            "The last transaction that was applied.",
            state.applied.0,
        ),
    ]
}

/// Limits and usage of all quotas below one top-level node, summed; −1 stands for no limit, and is
/// summed too.
fn quotas(server: &Server<'_>) -> [Metric; 5] {
    let mut sums: BTreeMap<&str, [i64; 4]> = BTreeMap::new();
    for quota in server.state.tree.quotas() {
        let mut names = quota.path.split('/');
        let name = names.nth(1).expect("a quota is not of the root");
        let limit = |limit: Option<Limit>| limit.map_or(-1, Limit::value);
        let numbers = [
            limit(quota.limits.count),
            limit(quota.limits.bytes),
            quota.count,
            quota.bytes,
        ];
        for (sum, number) in sums.entry(name).or_default().iter_mut().zip(numbers) {
            *sum = sum.saturating_add(number);
        }
    }
    let of = |which: usize| {
        let by_node = sums.iter();
        let by_node = by_node.map(|(name, sums)| (name.to_string(), sums[which].into()));
        MetricValue::GaugeByNode(by_node.collect())
    };
    let refused = server.leader.counts.quota_refusals.iter();
    let refused = refused.map(|(name, count)| (name.to_string(), *count));
    let refused = MetricValue::CounterByNode(refused.collect());
    [
        row(
            "quota_count_limit_per_namespace",
            "nodes",
            "Nodes that quotas allow.",
            of(0),
        ),
        row(
            "quota_bytes_limit_per_namespace",
            "bytes",
            "Bytes that quotas allow.",
            of(1),
        ),
        row(
            "quota_count_usage_per_namespace",
            "nodes",
            "Nodes below quotas.",
            of(2),
        ),
        row(
            "quota_bytes_usage_per_namespace",
            "bytes",
            "Bytes below quotas.",
            of(3),
        ),
        row(
            "quota_exceeded_error_per_namespace",
            "requests",
            "Writes that a quota refused.",
            refused,
        ),
    ]
}

fn counters(report: &Report, server: &Server<'_>) -> [Metric; 25] {
    let clients = server.clients.counts;
    let (leader, state) = (server.leader.counts, server.state.counts);
    let expired = clients.sessions_expired + leader.sessions_expired;
    let throttled = server.clients.throttled;
    let bytes_sent = server.order.counts.response_bytes;
    [
        counter(
            "commit_count",
            "transactions",
            "Transactions that were applied.",
            state.committed,
        ),
        counter(
            "proposal_count",
            "transactions",
            "Transactions that this leader proposed.",
            leader.proposed,
        ),
        counter(
            "diff_count",
            "learners",
            "Learners that were synchronised by records.",
            report.roles.diffs,
        ),
        counter(
            "snap_count",
            "learners",
            "Learners that were synchronised by a snapshot.",
            report.roles.snapshots,
        ),
        counter(
            "learner_proposal_received_count",
            "transactions",
            "Proposals that a leader sent.",
            state.proposals_received,
        ),
        counter(
            "learner_commit_received_count",
            "transactions",
            "Transactions that were applied while following.",
            state.committed_as_follower,
        ),
        counter(
            "revalidate_count",
            "sessions",
            "Sessions that this leader was asked about.",
            leader.sessions_judged,
        ),
        counter(
            "response_bytes",
            "bytes",
            "Bytes of answers and events.",
            bytes_sent,
        ),
        counter(
            "connection_drop_count",
            "connections",
            "Connections that their clients ended.",
            clients.dropped,
        ),
        counter(
            "cnxn_closed_without_zk_server_running",
            "connections",
            "Connections closed because nobody was served.",
            clients.unserved,
        ),
        counter(
            "looking_count",
            "elections",
            "Times that the server looked for a leader.",
            report.roles.looked,
        ),
        counter(
            "connection_request_count",
            "connections",
            "Connections that came.",
            clients.connected,
        ),
        counter(
            "connection_rejected",
            "connections",
            "Connections closed because there were too many.",
            clients.rejected,
        ),
        counter(
            "connection_revalidate_count",
            "sessions",
            "Sessions that clients brought here again.",
            clients.resumed,
        ),
        counter(
            "bytes_received_count",
            "bytes",
            "Bytes that clients sent.",
            clients.bytes_received,
        ),
        counter(
            "stale_sessions_expired",
            "sessions",
            "Sessions that were silent for too long.",
            expired,
        ),
        counter(
            "sessionless_connections_expired",
            "connections",
            "Connections closed because they asked for no session.",
            clients.silent,
        ),
        counter(
            "throttled_ops",
            "requests",
            "Requests refused because they waited too long.",
            clients.throttled_refused,
        ),
        counter(
            "request_throttle_wait_count",
            "requests",
            "Requests that waited because too many were under way.",
            clients.throttled,
        ),
        gauge(
            "request_throttle_queue_size",
            "requests",
            "Requests that wait because too many are under way.",
            throttled,
        ),
        counter(
            "stale_requests_dropped",
            "requests",
            "Requests that outlived the timeout of their session.",
            clients.throttled_dropped,
        ),
        counter(
            "large_requests_rejected",
            "requests",
            "Large requests that were one too many.",
            server.order.counts.large_rejected,
        ),
        counter(
            "ensemble_auth_success",
            "clients",
            "Clients that named this ensemble.",
            clients.ensemble.right,
        ),
        counter(
            "ensemble_auth_fail",
            "clients",
            "Clients that named another ensemble.",
            clients.ensemble.wrong,
        ),
        counter(
            "ensemble_auth_skip",
            "clients",
            "Clients that named an ensemble where none is configured.",
            clients.ensemble.unchecked,
        ),
    ]
}

fn distributions(report: &Report, server: &Server<'_>) -> [Metric; 12] {
    let (roles, state) = (&report.roles, server.state.counts);
    let (order, fired) = (server.order.counts, &state.fired);
    let proposals = &server.leader.counts.latency;
    [
        basic(
            "fsynctime",
            "ms",
            "Time of a sync of the disk.",
            &state.syncs,
        ),
        basic(
            "snapshottime",
            "ms",
            "Time of a snapshot of the state.",
            &state.snapshots,
        ),
        basic(
            "election_time",
            "ms",
            "Time of an election.",
            &roles.elections,
        ),
        basic(
            "unavailable_time",
            "ms",
            "Time without service.",
            &roles.unavailable,
        ),
        basic(
            "leader_unavailable_time",
            "ms",
            "Time without service until this server led.",
            &roles.leader_unavailable,
        ),
        basic(
            "node_created_watch_count",
            "watches",
            "Watches that a creation fired.",
            &fired.created,
        ),
        basic(
            "node_deleted_watch_count",
            "watches",
            "Watches that a deletion fired.",
            &fired.deleted,
        ),
        basic(
            "node_changed_watch_count",
            "watches",
            "Watches that new data fired.",
            &fired.changed,
        ),
        basic(
            "node_children_watch_count",
            "watches",
            "Watches that a change of children fired.",
            &fired.children,
        ),
        advanced(
            "readlatency",
            "ms",
            "Time from a read to its answer.",
            &order.reads,
        ),
        advanced(
            "updatelatency",
            "ms",
            "Time from a write to its answer.",
            &order.updates,
        ),
        advanced(
            "proposal_latency",
            "ms",
            "Time from a proposal until it is applied.",
            proposals,
        ),
    ]
}

/// Durations in full, under names of our own.
pub(super) fn durations(server: &Server<'_>) -> [Metric; 4] {
    let (order, state) = (server.order.counts, server.state.counts);
    let proposals = &server.leader.counts.proposal_times;
    let times = |name, help, times| row(name, "seconds", help, MetricValue::Durations(times));
    [
        times(
            "vivarium_read_seconds",
            "Time from a read to its answer.",
            (&order.read_times).into(),
        ),
        times(
            "vivarium_write_seconds",
            "Time from a write to its answer.",
            (&order.update_times).into(),
        ),
        times(
            "vivarium_proposal_seconds",
            "Time from a proposal until this leader has applied it.",
            proposals.into(),
        ),
        times(
            "vivarium_log_sync_seconds",
            "Time of a sync of the disk.",
            (&state.sync_times).into(),
        ),
    ]
}

fn ensemble(report: &Report, server: &Server<'_>) -> Vec<Metric> {
    let size = server.membership.voters().count();
    let mut rows = Vec::from([gauge(
        "quorum_size",
        "servers",
        "Voters of the ensemble.",
        size,
    )]);
    if server.leads() {
        rows.extend(leading(report, server));
    } else if server.has_observer_masters && !server.observes() {
        rows.push(synced_observers(server));
    }
    if let Role::Following { leader, .. } = server.zab.role
        && server.observes()
    {
        rows.push(gauge(
            "observer_master_id",
            "",
            "The number of the server that this observer follows.",
            leader.0,
        ));
    }
    rows
}

/// How many of its learners have caught up, with a vote and without one.
fn synced(server: &Server<'_>) -> [usize; 2] {
    let is_observer = |learner: &&LearnerSummary| {
        let member = server.membership.get(learner.server);
        member.is_some_and(|member| member.role == PeerRole::Observer)
    };
    let is_synced = |learner: &&LearnerSummary| learner.state == LearnerState::Synced;
    let synced = server.zab.learners.iter().filter(is_synced);
    let observers = synced.clone().filter(is_observer).count();
    [synced.count() - observers, observers]
}

fn synced_observers(server: &Server<'_>) -> Metric {
    gauge(
        "synced_observers",
        "servers",
        "Observers that have caught up.",
        synced(server)[1],
    )
}

fn leading(report: &Report, server: &Server<'_>) -> [Metric; 10] {
    let learners = &server.zab.learners;
    let since = report.leading.unwrap_or(server.now);
    let [last, min, max] = server.leader.counts.proposals.last_min_max();
    [
        gauge(
            "learners",
            "servers",
            "Servers that follow this one.",
            learners.len(),
        ),
        gauge(
            "followers",
            "servers",
            "As `learners`, by its name in version 3.4.",
            learners.len(),
        ),
        gauge(
            "synced_followers",
            "servers",
            "Voters that have caught up.",
            synced(server)[0],
        ),
        gauge(
            "synced_non_voting_followers",
            "servers",
            "Followers without a vote that have caught up.",
            0,
        ),
        synced_observers(server),
        gauge(
            "pending_syncs",
            "requests",
            "Syncs of clients without an answer.",
            server.zab.syncs,
        ),
        gauge(
            "leader_uptime",
            "ms",
            "Time since this server leads.",
            server.now.since(since).as_millis(),
        ),
        gauge(
            "last_proposal_size",
            "bytes",
            "Length of the last proposal.",
            last,
        ),
        gauge(
            "min_proposal_size",
            "bytes",
            "Length of the shortest proposal.",
            min,
        ),
        gauge(
            "max_proposal_size",
            "bytes",
            "Length of the longest proposal.",
            max,
        ),
    ]
}
