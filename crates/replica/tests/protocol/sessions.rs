//! Session lifetime, expiry and closing. Source: `client-protocol.md` §2.4 to §2.7.

use crate::support::*;
use replica::Notice;
use replica::io::Input;
use std::time::Duration;
use zk_proto::Request;
use zk_types::Op;

#[test]
fn closing_a_session_removes_its_ephemerals_and_the_connection() {
    let mut server = Standalone::start();
    let mut owner = server.connect();
    let mut other = server.connect();
    server.ask(&mut owner, &create("/e", b"", EPHEMERAL));
    server.ask(&mut other, &exists("/e", true));
    let received = server.ask(&mut owner, &Request::Write(Op::CloseSession));
    assert_eq!(received[0].err(), 0);
    assert!(server.closed.contains(&owner.conn));
    assert_eq!(event_of(&server.receive(&mut other)[0]), "NodeDeleted /e");
    assert!(
        server.connect_as(owner.session, &owner.password).is_none(),
        "the session is over"
    );
}

#[test]
fn a_silent_session_expires_after_its_timeout_and_not_before() {
    let mut server = Standalone::start();
    let mut owner = server.connect();
    let mut other = server.connect();
    server.report_sent(other.conn, 1);
    server.ask(&mut owner, &create("/e", b"", EPHEMERAL));
    let exists = exists("/e", false);
    for _ in 0..3 {
        server.advance(Duration::from_millis(3_330));
        assert_eq!(
            server.ask(&mut other, &exists)[0].err(),
            0,
            "within the timeout"
        );
    }
    server.advance(Duration::from_millis(2_020));
    assert_eq!(
        server.ask(&mut other, &exists)[0].err(),
        NO_NODE,
        "past timeout and tick"
    );
    assert!(server.closed.contains(&owner.conn));
    let expired = Notice::SessionsExpired {
        first: vec![owner.session],
        count: 1,
    };
    assert_eq!(server.next_notice(), Some(expired));
}

#[test]
fn receiving_events_does_not_keep_a_session_alive() {
    let mut server = Standalone::start();
    let mut owner = server.connect();
    let mut other = server.connect();
    server.ask(&mut owner, &create("/e", b"", EPHEMERAL));
    server.ask(&mut other, &create("/busy", b"", 0));
    let watch = Request::AddWatch {
        path: Some("/busy".into()),
        mode: zk_proto::AddWatchMode::Persistent,
    };
    server.ask(&mut owner, &watch);
    for _ in 0..15 {
        server.advance(Duration::from_secs(1));
        server.ask(&mut other, &set("/busy", b"", -1));
        let sent = server.sent.remove(&owner.conn).unwrap_or_default();
        server.report_sent(owner.conn, sent.len());
    }
    server.assert_code(&mut other, &get("/e", false), NO_NODE);
    assert!(server.closed.contains(&owner.conn));
}

#[test]
fn a_process_pause_does_not_expire_active_sessions() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.now += Duration::from_secs(60);
    server.input(Input::Timeout);
    server.run();
    server.assert_ok(&mut client, &Request::Ping);
    server.advance(Duration::from_secs(8));
    assert!(
        !server.closed.contains(&client.conn),
        "it pinged right after the pause"
    );
    server.advance(Duration::from_secs(5));
    assert!(
        server.closed.contains(&client.conn),
        "it was silent for its timeout since"
    );
}

#[test]
fn a_ping_in_time_keeps_a_session_whatever_else_is_due_meanwhile() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    for _ in 0..20 {
        server.advance(Duration::from_millis(9_700));
        server.ask(&mut client, &Request::Ping);
    }
    server.advance(Duration::from_millis(100));
    assert!(!server.closed.contains(&client.conn));
}

#[test]
fn requests_pipelined_after_close_session_are_dropped() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let before = server.replica.applied();
    let mut bytes = client.encode(&Request::Write(Op::CloseSession));
    bytes.extend(client.encode(&Request::Write(Op::Multi(vec![]))));
    bytes.extend(client.encode(&Request::Write(Op::CloseSession)));
    bytes.extend(client.encode(&get("/", false)));
    let sent = server.send(client.conn, &bytes);
    assert_eq!(client.decode(&sent).len(), 1);
    assert!(server.closed.contains(&client.conn));
    assert_eq!(server.replica.applied(), before.successor().unwrap());
}

#[test]
fn close_session_accepts_any_xid() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let zxid = i64::try_from(server.replica.applied().0).expect("a small zxid") + 1;
    let sent = server.send(conn, &frame(0, CLOSE_SESSION, &[]));
    let reply = &replies(&sent)[0];
    assert_eq!((reply.xid, reply.zxid, reply.err), (0, zxid, 0));
    assert_eq!(reply.body, []);
    assert!(server.is_closed(conn));
}

#[test]
fn a_session_outlives_its_connection_and_its_watches_do_not() {
    let mut server = Standalone::start();
    let client = server.connect();
    let other = server.connect().conn;
    let ephemeral = create_record("/e", EPHEMERAL);
    server.call_ok(client.conn, CREATE, &ephemeral);
    server.call_ok(client.conn, GET_DATA, &[text("/e"), watch()]);
    server.input(Input::ClientClosed { conn: client.conn });
    server.advance(Duration::from_secs(3));
    server.call_ok(other, EXISTS, &[text("/e"), no_watch()]);
    let back = server
        .connect_as(client.session, &client.password)
        .expect("it is resumed");
    server.set_data(other, "/e", "x");
    assert!(!server.sent.contains_key(&back.conn), "nothing is watched");
}

#[test]
fn expiry_closes_the_connection_and_fires_watches_on_ephemerals() {
    let mut server = Standalone::start();
    let owner = server.connect();
    let other = server.connect();
    let ephemeral = create_record("/e", EPHEMERAL);
    server.call_ok(owner.conn, CREATE, &ephemeral);
    server.call_ok(owner.conn, GET_CHILDREN, &[text("/"), watch()]);
    server.call_ok(other.conn, GET_DATA, &[text("/e"), watch()]);
    let mut received = Vec::new();
    for _ in 0..7 {
        server.advance(Duration::from_secs(2));
        received.extend(server.send(other.conn, &frame(PING_XID, PING, &[])));
    }
    assert!(server.is_closed(owner.conn));
    let last = server.sent.remove(&owner.conn).unwrap_or_default();
    assert!(
        replies(&last).iter().all(|frame| frame.xid == EVENT_XID),
        "its own events at most"
    );
    let deleted = [int(2), int(3), text("/e")].concat();
    let events: Vec<_> = replies(&received)
        .into_iter()
        .filter(|reply| reply.xid == EVENT_XID)
        .collect();
    assert_eq!(events.len(), 1);
    assert_eq!(events[0].body, deleted);
}

#[test]
fn every_request_keeps_a_session_alive() {
    let mut server = Standalone::start();
    let client = server.connect();
    for _ in 0..8 {
        server.advance(Duration::from_secs(8));
        server.call_ok(client.conn, EXISTS, &[text("/"), no_watch()]);
    }
    assert!(!server.is_closed(client.conn));
}

#[test]
fn sessions_have_their_full_timeout_after_a_restart() {
    let server = Standalone::start();
    let mut server = server.restart(config());
    let client = server.connect();
    server.advance(Duration::from_secs(9));
    let mut server = server.restart(config());
    server.advance(Duration::from_secs(9));
    assert!(server.replica.sessions().contains(client.session));
    assert!(
        server
            .connect_as(client.session, &client.password)
            .is_some()
    );
}

#[test]
fn a_session_that_is_closed_by_its_new_connection_is_over() {
    let mut server = Standalone::start();
    let client = server.connect();
    let new = server
        .connect_as(client.session, &client.password)
        .expect("it is resumed");
    server.call_ok(new.conn, CLOSE_SESSION, &[]);
    assert!(!server.replica.sessions().contains(client.session));
}
