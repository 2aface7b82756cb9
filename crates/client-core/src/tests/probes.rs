//! Servers that close every handshake of a session.

use super::harness::*;
use crate::*;
use core::time::Duration;
use zk_proto::{ConnectRequest, ConnectResponse};
use zk_types::{Instant, Zxid};

/// Runs until the client gives up, or for ten timeouts.
fn turned_away(has_quorum: impl Fn(Duration) -> bool) -> Harness {
    let mut harness = Harness::connected(config());
    harness.exchange(get("/a"), reply_data("x"));
    harness.step(Input::Closed);
    while harness.now < Instant::ZERO + TIMEOUT * 10
        && let [Output::Connect { .. }] = harness.wait()[..]
        && let [Output::Send(frame)] = &harness.step(Input::Connected)[..]
    {
        let request = ConnectRequest::decode(&frame[4..]).unwrap();
        let is_ahead = request.last_zxid_seen > Zxid::ZERO;
        assert_eq!(is_ahead, request.session == SESSION);
        if !is_ahead && has_quorum(harness.now.since(Instant::ZERO)) {
            harness.accept_with(ConnectResponse::refusal(Some(false)));
        } else {
            harness.step(Input::Closed);
        }
    }
    harness
}

#[test]
fn a_client_gives_up_on_servers_that_have_lost_their_data() {
    for outage in [Duration::ZERO, TIMEOUT * 5] {
        let harness = turned_away(|time| time >= outage);
        assert_eq!(harness.client.state(), ConnectionState::Over(End::Expired));
        let waited = harness.now.since(Instant::ZERO) - outage;
        assert!((TIMEOUT..TIMEOUT * 3).contains(&waited), "{waited:?}");
    }
}

#[test]
fn a_session_outlasts_a_lost_quorum_even_if_one_probe_is_answered() {
    for quorum_ends in [Duration::ZERO, TIMEOUT * 3 / 2] {
        let harness = turned_away(|time| time < quorum_ends);
        assert_eq!(harness.client.state(), ConnectionState::Connecting);
    }
}
