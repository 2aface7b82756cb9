//! Closing a session that may own ephemeral znodes.

use super::harness::*;
use crate::*;
use zk_proto::{ConnectResponse, Request};
use zk_types::Op;

fn owner(unreachable: Unreachable) -> Harness {
    let mut harness = Harness::connected(ClientConfig {
        unreachable,
        ..config()
    });
    harness.send_request(ClientRequest::Create(Create {
        path: "/lock".into(),
        data: None,
        acl: Acl::open().to_vec(),
        mode: CreateMode::Ephemeral,
        reply: CreateReply::Path,
    }));
    harness
}

#[test]
fn closing_between_two_connections_sends_what_waits_and_closes_the_session() {
    let mut harness = owner(Unreachable::GiveUp);
    harness.step(Input::Closed);
    harness.request(get("/a"));
    assert!(harness.step(Input::Close).is_empty());
    assert_eq!(harness.client.certain_until(), None);
    harness.connect();
    harness.step(Input::Closed);
    harness.connect();
    let sent = sent(&harness.accept());
    assert_eq!(sent.len(), 2);
    assert_eq!(sent[1].request(), Request::Write(Op::CloseSession));
    harness.reply_err(sent[0].xid(), ErrorCode::NoNode);
    harness.reply_ok(sent[1].xid());
    assert_eq!(harness.client.state(), ConnectionState::Over(End::Closed));
}

#[test]
fn a_lost_close_is_repeated_until_the_session_is_gone() {
    let mut harness = owner(Unreachable::GiveUp);
    harness.step(Input::Close);
    assert_eq!(
        harness.reconnect()[0].request(),
        Request::Write(Op::CloseSession)
    );
    harness.step(Input::Closed);
    harness.connect();
    harness.accept_with(ConnectResponse::refusal(Some(false)));
    assert_eq!(harness.client.state(), ConnectionState::Over(End::Closed));
}

#[test]
fn closing_takes_at_most_one_timeout_without_a_server() {
    for unreachable in [Unreachable::GiveUp, Unreachable::KeepTrying] {
        let mut harness = owner(unreachable);
        harness.step(Input::Closed);
        harness.step(Input::Close);
        let mut rounds = 0..10_000;
        while let [Output::Connect { .. }] = harness.wait()[..] {
            assert!(rounds.next().is_some(), "the client never stops dialling");
            assert!(harness.now < Instant::ZERO + TIMEOUT);
            harness.step(Input::ConnectFailed);
        }
        assert_eq!(harness.client.state(), ConnectionState::Over(End::Closed));
        assert_eq!(harness.now, Instant::ZERO + TIMEOUT);
    }
}

#[test]
fn a_saved_session_is_closed_only_once_it_has_been_resumed() {
    let saved = || ClientConfig {
        session: Some(SavedSession {
            id: Harness::connected(config()).client.session_id(),
            password: alloc::vec![1, 2],
        }),
        ..config()
    };
    let mut harness = Harness::new(saved());
    harness.connect();
    harness.step(Input::Close);
    assert_eq!(harness.client.state(), ConnectionState::Over(End::Closed));

    let mut harness = Harness::connected(saved());
    harness.step(Input::Closed);
    harness.step(Input::Close);
    harness.connect();
    let sent = sent(&harness.accept());
    assert_eq!(sent[0].request(), Request::Write(Op::CloseSession));
}
