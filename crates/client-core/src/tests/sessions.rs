//! Handshakes, timeouts, resumption and expiry (`client-protocol.md` §2, §10.3 and §13), and the
//! session lease: the time (`certain_until`) before which the session cannot expire.

use super::harness::*;
use crate::*;
use core::assert_matches;
use core::time::Duration;
use std::string::String;
use std::vec;
use std::vec::Vec;
use zk_proto::{ConnectRequest, ConnectResponse, OpCode, Request, Xid, reply};
use zk_types::{ErrorCode, Instant, Op, SessionId, Zxid};

fn handshake(frame: &[u8]) -> ConnectRequest<'_> {
    ConnectRequest::decode(frame).unwrap()
}

fn end_of(outputs: &[Output]) -> Option<End> {
    outputs.iter().find_map(|output| {
        if let Output::State(ConnectionState::Over(end)) = output {
            return Some(*end);
        }
        None
    })
}

fn loss_of(outputs: &[Output]) -> Option<Loss> {
    outputs.iter().find_map(|output| {
        if let Output::ConnectionLost { loss, .. } = output {
            return Some(*loss);
        }
        None
    })
}

#[test]
fn the_first_handshake_has_no_session_id_or_zxid() {
    let mut harness = Harness::new(config());
    let frame = harness.connect();
    assert_eq!(
        handshake(&frame),
        ConnectRequest {
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: 9_000,
            session: SessionId::NONE,
            password: Some(&[0; 16]),
            read_only: Some(false),
        }
    );
    harness.accept();
    assert_eq!(harness.client.session_id(), SESSION);
    assert_eq!(harness.client.password(), PASSWORD);
    assert_eq!(harness.client.session_timeout(), TIMEOUT);
    assert_eq!(harness.client.state(), ConnectionState::Connected);
}

#[test]
fn every_server_is_tried_before_any_is_tried_again() {
    let mut harness = Harness::new(config());
    let mut tried = Vec::new();
    for _ in 0..3 {
        let outputs = harness.wait();
        let [Output::Connect { server }] = outputs[..] else {
            panic!("{outputs:?}")
        };
        tried.push(server);
        assert_eq!(
            loss_of(&harness.step(Input::ConnectFailed)),
            Some(Loss::ConnectFailed)
        );
    }
    tried.sort_unstable();
    assert_eq!(tried, [0, 1, 2]);
}

#[test]
fn a_session_is_resumed_with_its_password_and_the_last_zxid_of_a_reply() {
    let mut harness = Harness::connected(config());
    harness.exchange(get("/a"), reply_data("x"));
    let (_, sent) = harness.send_request(ClientRequest::Delete {
        path: "/a".into(),
        version: None,
    });
    harness.reply_ok(Xid::PING);
    harness.send_event(EventKind::NodeDeleted, "/a");
    assert_eq!(
        harness.client.last_zxid_seen(),
        Zxid(40),
        "neither pings nor events count"
    );
    let mut wire = Vec::new();
    reply::void(&mut wire, sent.xid(), Zxid(41));
    harness.receive(&wire);
    harness.step(Input::Closed);
    let frame = harness.connect();
    let handshake = handshake(&frame);
    assert_eq!(handshake.session, SESSION);
    assert_eq!(handshake.password, Some(&PASSWORD[..]));
    assert_eq!(handshake.last_zxid_seen, Zxid(41));
}

#[test]
fn a_saved_session_is_resumed() {
    let saved = SavedSession {
        id: SessionId(5),
        password: vec![1, 2],
    };
    let mut harness = Harness::new(ClientConfig {
        session: Some(saved),
        ..config()
    });
    let frame = harness.connect();
    assert_eq!(handshake(&frame).session, SessionId(5));
    assert_eq!(handshake(&frame).password, Some(&[1, 2][..]));
}

#[test]
fn a_refusal_is_the_end_of_the_session() {
    let mut harness = Harness::connected(config());
    harness.step(Input::Closed);
    harness.connect();
    let (waiting, _) = harness.request(get("/a"));
    let outputs = harness.accept_with(ConnectResponse::refusal(Some(false)));
    assert_eq!(end_of(&outputs), Some(End::Expired));
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(
        replies(&outputs),
        [(waiting, Err(ClientError::SessionExpired))]
    );
    assert_eq!(event(&outputs).0.state, KeeperState::Expired);
    assert_eq!(harness.client.next_deadline(), None);
    let (late, outputs) = harness.request(get("/a"));
    assert_eq!(
        replies(&outputs),
        [(late, Err(ClientError::SessionExpired))]
    );
}

#[test]
fn a_handshake_reply_with_another_session_id_means_expiry() {
    let saved = SavedSession {
        id: SessionId(5),
        password: vec![1, 2],
    };
    let mut harness = Harness::new(ClientConfig {
        session: Some(saved),
        ..config()
    });
    harness.connect();
    assert_eq!(end_of(&harness.accept()), Some(End::Expired));
}

#[test]
fn an_idle_client_pings_at_a_third_of_the_timeout_and_disconnects_at_two_thirds() {
    let mut harness = Harness::connected(config());
    let start = harness.now;
    let outputs = harness.wait();
    assert_eq!(harness.now.since(start), TIMEOUT / 3);
    assert_eq!(sent(&outputs)[0].xid(), Xid::PING);
    assert_eq!(sent(&outputs)[0].request(), Request::Ping);
    harness.reply_ok(Xid::PING);
    let last_received = harness.now;
    assert_eq!(sent(&harness.wait())[0].request(), Request::Ping);
    let outputs = harness.wait();
    assert_eq!(harness.now.since(last_received), TIMEOUT * 2 / 3);
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(loss_of(&outputs), Some(Loss::ReadTimeout));
    assert_eq!(event(&outputs).0.state, KeeperState::Disconnected);
}

#[test]
fn a_request_takes_the_place_of_a_ping() {
    let mut harness = Harness::connected(config());
    harness.advance(TIMEOUT / 4);
    let asked = harness.now;
    harness.exchange(get("/a"), reply_data("x"));
    assert_eq!(harness.client.next_deadline(), Some(asked + TIMEOUT / 3));
}

#[test]
fn a_handshake_timeout_moves_on_to_the_next_server() {
    let mut harness = Harness::new(config());
    harness.connect();
    let start = harness.now;
    let outputs = harness.wait();
    assert_eq!(
        harness.now.since(start),
        TIMEOUT / 3,
        "the timeout is shared by three servers"
    );
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(loss_of(&outputs), Some(Loss::HandshakeTimeout));
    assert_matches!(harness.wait()[..], [Output::Connect { .. }]);
}

#[test]
fn only_replies_through_the_leader_extend_the_lease() {
    let mut harness = Harness::connected(config());
    let opened = harness.now;
    let lease_end = Some(opened + TIMEOUT * 2 / 3);
    assert_eq!(harness.client.certain_until(), lease_end);
    harness.wait();
    harness.reply_ok(Xid::PING);
    harness.exchange(get("/a"), reply_data("x"));
    let (_, sync) = harness.send_request(ClientRequest::Sync { path: "/".into() });
    harness.reply_err(sync.xid(), ErrorCode::NotReadOnly);
    // A server that has lost its leader could send all these replies.
    assert_eq!(harness.client.certain_until(), lease_end);

    // The server may not have reported the ping yet, so only the handshake counts as a renewal.
    sync_now(&mut harness);
    assert_eq!(
        harness.client.certain_until(),
        Some(opened + TIMEOUT * 11 / 12)
    );
    harness.advance(TIMEOUT * 7 / 24);
    sync_now(&mut harness);
    let pinged = opened + TIMEOUT / 3;
    assert_eq!(
        harness.client.certain_until(),
        Some(pinged + TIMEOUT * 11 / 12)
    );
}

#[test]
fn after_a_pause_a_sync_extends_the_lease_only_once_the_session_is_reported() {
    let mut harness = Harness::connected(config());
    // The client is paused, and then reads its socket before it checks its timers.
    harness.advance(TIMEOUT);
    harness.reply_ok(Xid::PING);
    let has_lease = |harness: &Harness| harness.client.certain_until() > Some(harness.now);
    sync_now(&mut harness);
    assert!(!has_lease(&harness));
    harness.advance(TIMEOUT / 4);
    sync_now(&mut harness);
    assert!(!has_lease(&harness));
    harness.advance(TIMEOUT / 12);
    sync_now(&mut harness);
    assert!(has_lease(&harness));
}

#[test]
fn a_busy_client_keeps_its_lease_when_replies_take_a_quarter_of_the_timeout() {
    let mut harness = Harness::connected(config());
    let mut asked = std::collections::VecDeque::new();
    for _ in 0..100 {
        harness.advance(TIMEOUT / 24);
        let (_, sync) = harness.send_request(ClientRequest::Sync { path: "/".into() });
        asked.push_back(sync.xid());
        if asked.len() > 6 {
            let mut wire = Vec::new();
            reply::path(&mut wire, asked.pop_front().unwrap(), Zxid(41), "/");
            harness.receive(&wire);
        }
        assert!(harness.client.certain_until() > Some(harness.now));
    }
}

fn sync_now(harness: &mut Harness) {
    harness.exchange(ClientRequest::Sync { path: "/".into() }, |out, xid| {
        reply::path(out, xid, Zxid(41), "/");
    });
}

#[test]
fn resuming_extends_the_lease_only_after_a_quorum_operation() {
    let mut harness = Harness::connected(config());
    let lease_end = harness.client.certain_until();
    harness.advance(TIMEOUT / 4);
    harness.step(Input::Closed);
    harness.connect();
    let resumed = harness.now;
    harness.accept();
    // A deposed leader would accept the handshake too.
    assert_eq!(harness.client.certain_until(), lease_end);
    sync_now(&mut harness);
    assert_eq!(
        harness.client.certain_until(),
        Some(resumed + TIMEOUT * 2 / 3)
    );
}

#[test]
fn the_shortest_granted_timeout_bounds_the_lease() {
    for granted in [TIMEOUT / 3, TIMEOUT * 3] {
        let mut harness = Harness::connected(config());
        harness.step(Input::Closed);
        harness.connect();
        let mut response = accepted();
        response.timeout_ms = i32::try_from(granted.as_millis()).unwrap();
        harness.accept_with(response);
        let bound = Some(harness.now + granted.min(TIMEOUT) * 2 / 3);
        assert!(harness.client.certain_until() <= bound);
        sync_now(&mut harness);
        assert_eq!(harness.client.certain_until(), bound);
    }
}

#[test]
fn a_read_only_server_does_not_extend_the_lease() {
    let read_only_servers = ReadOnlyServers::Accepted;
    let mut harness = Harness::connected(ClientConfig {
        read_only_servers,
        ..config()
    });
    let lease_end = harness.client.certain_until();
    harness.advance(TIMEOUT / 4);
    harness.step(Input::Closed);
    harness.connect();
    let mut response = accepted();
    response.read_only = Some(true);
    let outputs = harness.accept_with(response);
    assert!(outputs.contains(&Output::State(ConnectionState::ConnectedReadOnly)));
    assert_eq!(harness.client.certain_until(), lease_end);
}

/// Fails every connection attempt until the client terminates or `duration` has passed.
fn fail_for(harness: &mut Harness, duration: Duration) -> Option<End> {
    let until = harness.now + duration;
    let mut rounds = 0..1_000_000;
    while harness.now < until && harness.client.next_deadline().is_some() {
        assert!(rounds.next().is_some(), "the deadline never moves on");
        let outputs = harness.wait();
        if end_of(&outputs).is_some() {
            return end_of(&outputs);
        }
        if matches!(outputs[..], [Output::Connect { .. }]) {
            harness.step(Input::ConnectFailed);
        }
    }
    None
}

#[test]
fn a_session_without_a_server_is_given_up_after_five_thirds_of_its_timeout() {
    let mut harness = Harness::connected(config());
    let last_received = harness.now;
    harness.step(Input::Closed);
    assert_eq!(fail_for(&mut harness, TIMEOUT * 10), Some(End::Expired));
    assert_eq!(harness.now.since(last_received), TIMEOUT * 5 / 3);
}

#[test]
fn a_closed_handshake_is_no_answer() {
    let mut harness = Harness::connected(config());
    harness.exchange(get("/a"), reply_data("x"));
    harness.step(Input::Closed);
    let mut rounds = 0..100_000;
    while let [Output::Connect { .. }] = harness.wait()[..] {
        assert!(rounds.next().is_some(), "the client never stops dialling");
        assert!(harness.now < Instant::ZERO + TIMEOUT * 2);
        let outputs = harness.step(Input::Connected);
        assert_matches!(&outputs[..], [Output::Send(it)] if handshake(&it[4..]).session == SESSION);
        harness.step(Input::Closed);
    }
    assert_eq!(harness.client.state(), ConnectionState::Over(End::Expired));
    assert_eq!(harness.now, Instant::ZERO + TIMEOUT * 5 / 3);
}

#[test]
fn a_client_that_keeps_trying_never_gives_its_session_up() {
    let unreachable = Unreachable::KeepTrying;
    let mut harness = Harness::connected(ClientConfig {
        unreachable,
        ..config()
    });
    harness.step(Input::Closed);
    assert_eq!(fail_for(&mut harness, TIMEOUT * 10), None);
}

#[test]
fn a_client_without_a_session_never_expires() {
    let mut harness = Harness::new(config());
    assert_eq!(fail_for(&mut harness, TIMEOUT * 10), None);
}

#[test]
fn a_session_from_a_read_only_server_is_not_resumed() {
    let read_only_servers = ReadOnlyServers::Accepted;
    let mut harness = Harness::new(ClientConfig {
        read_only_servers,
        ..config()
    });
    let frame = harness.connect();
    assert_eq!(handshake(&frame).read_only, Some(true));
    let mut response = accepted();
    response.session = SessionId(9);
    response.read_only = Some(true);
    let outputs = harness.accept_with(response);
    assert!(outputs.contains(&Output::State(ConnectionState::ConnectedReadOnly)));
    assert_eq!(event(&outputs).0.state, KeeperState::ConnectedReadOnly);
    harness.step(Input::Closed);
    let frame = harness.connect();
    assert_eq!(handshake(&frame).session, SessionId::NONE);
    harness.accept();
    harness.step(Input::Closed);
    let frame = harness.connect();
    assert_eq!(handshake(&frame).session, SESSION);
}

#[test]
fn closing_asks_the_server_and_waits_for_its_answer() {
    let mut harness = Harness::connected(config());
    let (earlier, read) = harness.send_request(get("/a"));
    let outputs = harness.step(Input::Close);
    assert_eq!(
        sent(&outputs)[0].request(),
        Request::Write(Op::CloseSession)
    );
    let close = sent(&outputs)[0].xid();
    let (late, outputs) = harness.request(get("/a"));
    assert_eq!(replies(&outputs), [(late, Err(ClientError::Closed))]);
    let mut wire = Vec::new();
    reply::data(&mut wire, read.xid(), Zxid(3), Some(b"x"), &STAT);
    assert_eq!(replies(&harness.receive(&wire)), [(earlier, Ok(data("x")))]);
    let outputs = harness.reply_ok(close);
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(end_of(&outputs), Some(End::Closed));
}

#[test]
fn closing_without_a_server_ends_at_once() {
    let mut harness = Harness::new(config());
    let (waiting, _) = harness.request(get("/a"));
    let outputs = harness.step(Input::Close);
    assert_eq!(end_of(&outputs), Some(End::Closed));
    assert_eq!(replies(&outputs), [(waiting, Err(ClientError::Closed))]);
}

#[test]
fn a_closing_client_does_not_reconnect() {
    let mut harness = Harness::connected(config());
    let (ticket, _) = harness.send_request(get("/a"));
    harness.step(Input::Close);
    let outputs = harness.step(Input::Closed);
    assert_eq!(end_of(&outputs), Some(End::Closed));
    assert_eq!(replies(&outputs), [connection_loss(ticket)]);
}

#[test]
fn rejected_credentials_end_the_session() {
    let mut harness = Harness::connected(config());
    let auth = Auth {
        scheme: String::from("digest"),
        auth: b"a:b".to_vec(),
    };
    let outputs = harness.step(Input::AddAuth(auth.clone()));
    assert_eq!(sent(&outputs)[0].xid(), Xid::AUTH);
    assert!(
        harness.step(Input::AddAuth(auth)).is_empty(),
        "duplicate credentials are not sent"
    );
    harness.reply_ok(Xid::AUTH);
    let (ticket, _) = harness.send_request(get("/a"));
    let outputs = harness.reply_err(Xid::AUTH, ErrorCode::AuthFailed);
    assert_eq!(end_of(&outputs), Some(End::AuthFailed));
    assert_eq!(replies(&outputs), [connection_loss(ticket)]);
    assert_eq!(event(&outputs).0.state, KeeperState::AuthFailed);
}

#[test]
fn a_new_connection_sends_credentials_then_watches_then_requests() {
    let auths = vec![Auth {
        scheme: String::from("digest"),
        auth: b"a:b".to_vec(),
    }];
    let mut harness = Harness::connected(ClientConfig { auths, ..config() });
    let watch = Some(Watcher::Session);
    harness.exchange(
        ClientRequest::GetData {
            path: "/w".into(),
            watch,
        },
        reply_data("x"),
    );
    harness.step(Input::Closed);
    harness.request(get("/a"));
    harness.connect();
    harness.request(get("/b"));
    let outputs = harness.accept();
    let sent = sent(&outputs);
    let opcodes: Vec<i32> = sent.iter().map(|sent| sent.header.opcode).collect();
    let expected = [
        OpCode::Auth,
        OpCode::SetWatches,
        OpCode::GetData,
        OpCode::GetData,
    ];
    assert_eq!(opcodes, expected.map(OpCode::code));
    assert_eq!(
        sent[3].request(),
        Request::GetData {
            path: Some("/b".into()),
            watch: false
        }
    );
}

#[test]
fn a_client_dials_at_once_and_once_only() {
    let mut harness = Harness::new(config());
    assert_eq!(harness.client.next_deadline(), Some(Instant::ZERO));
    assert_matches!(harness.step(Input::Timeout)[..], [Output::Connect { .. }]);
    assert!(harness.step(Input::Timeout).is_empty());
}

/// Vivarium's own lease hides these bugs from the simulator. They matter with other servers.
#[cfg(mutants)]
#[test]
fn mutants_of_the_lease_are_killed() {
    let tests: [(&str, fn()); 2] = [
        (
            "certain-by-the-request-itself",
            after_a_pause_a_sync_extends_the_lease_only_once_the_session_is_reported,
        ),
        (
            "resume-extends-the-lease",
            resuming_extends_the_lease_only_after_a_quorum_operation,
        ),
    ];
    for (name, test) in tests {
        zk_types::activate_mutant(name);
        let outcome = std::panic::catch_unwind(test);
        zk_types::activate_mutant("");
        assert!(outcome.is_err(), "{name} survives");
        std::println!("{name}: killed");
    }
}
