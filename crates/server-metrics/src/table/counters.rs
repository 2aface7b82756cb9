//! The `mntr` counters: totals since the server's start or the last `srst`. `order` is the request
//! and reply queue.

use crate::Report;
use crate::metric::{Metric, counter, gauge};
use crate::server::Server;
use alloc::vec;
use alloc::vec::Vec;

#[rustfmt::skip]
pub(super) fn counters(report: &Report, server: &Server<'_>) -> Vec<Metric> {
    let (clients, order, roles) = (server.clients.counts, server.order.counts, &report.roles);
    let (leader, state) = (server.leader.counts, server.state.counts);
    let expired = clients.sessions_expired + leader.sessions_expired;
    vec![
        counter("commit_count", "transactions", "Transactions applied.", state.committed),
        counter("proposal_count", "transactions", "Transactions proposed as leader.", leader.proposed),
        counter("diff_count", "learners", "Learners synchronised from the log.", roles.diffs),
        counter("snap_count", "learners", "Learners synchronised from a snapshot.", roles.snapshots),
        counter("learner_proposal_received_count", "transactions", "Proposals received.", state.proposals_received),
        counter("learner_commit_received_count", "transactions", "Transactions applied as a learner.", state.committed_as_follower),
        counter("digest_mismatches_count", "comparisons", "Comparisons in which the servers' tree digests differed.", state.digest_mismatches),
        counter("corrupt_files_count", "files", "Snapshots and log segments that a start or the scrub found corrupt.", state.corrupt_files),
        gauge("undo_reach_seconds", "seconds", "How far back the log reaches, at least.", report.undo_since.map_or(0, |at| server.now.since(at).as_secs())),
        counter("revalidate_count", "sessions", "Sessions revalidated as leader.", leader.sessions_judged),
        counter("response_bytes", "bytes", "Size of all replies and watch events.", order.response_bytes),
        counter("connection_drop_count", "connections", "Connections closed by their clients.", clients.dropped),
        counter("cnxn_closed_without_zk_server_running", "connections", "Connections closed while not serving.", clients.unserved),
        counter("looking_count", "elections", "Elections started.", roles.elections_started),
        counter("connection_request_count", "connections", "Incoming client connections.", clients.connected),
        counter("connection_rejected", "connections", "Connections rejected by a connection limit.", clients.rejected),
        counter("connection_revalidate_count", "sessions", "Sessions resumed on this server.", clients.resumed),
        counter("bytes_received_count", "bytes", "Bytes received from clients.", clients.bytes_received),
        counter("stale_sessions_expired", "sessions", "Sessions expired.", expired),
        counter("sessionless_connections_expired", "connections", "Connections closed without a handshake.", clients.silent),
        counter("throttled_ops", "requests", "Throttled requests rejected after waiting too long.", clients.throttled_refused),
        counter("request_throttle_wait_count", "requests", "Requests delayed by the throttle.", clients.throttled),
        gauge("request_throttle_queue_size", "requests", "Requests waiting in the throttle.", server.clients.throttled),
        counter("stale_requests_dropped", "requests", "Requests that outlived their session timeout.", clients.throttled_dropped),
        counter("large_requests_rejected", "requests", "Requests rejected by the limit on large requests.", order.large_rejected),
        counter("connections_held", "connections", "Connections held because the server lost its leader.", order.held),
        counter("held_connections_closed", "connections", "Held connections that had to be closed.", order.held_closed),
        counter("watch_history_gaps", "reconnects", "Reconnects after which persistent watches may have missed events.", order.watch_gaps),
        counter("ensemble_auth_success", "clients", "Clients that named this ensemble.", clients.ensemble.right),
        counter("ensemble_auth_fail", "clients", "Clients that named another ensemble.", clients.ensemble.wrong),
        counter("ensemble_auth_skip", "clients", "Clients that named an ensemble where none is configured.", clients.ensemble.unchecked),
    ]
}
