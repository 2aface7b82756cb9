//! The order of answers, and their zxids. Source: `client-protocol.md` §3.

use crate::support::*;
use replica::io::Input;
use zk_proto::Response;

#[test]
fn a_pipelined_read_sees_the_write_before_it_and_not_the_one_after() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"0", 0));
    let mut bytes = Vec::new();
    for request in [set("/a", b"1", -1), get("/a", false), set("/a", b"2", -1)] {
        bytes.extend(client.encode(&request));
    }
    server.deliver(client.conn, &bytes);
    server.run();
    let received = server.receive(&mut client);
    assert_eq!(received.len(), 3);
    let Response::Data { data, .. } = received[1].response() else {
        panic!("data")
    };
    assert_eq!(data.as_deref(), Some(&b"1"[..]));
}

#[test]
fn a_reconnected_client_sees_its_in_flight_writes() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let send = |server: &mut Standalone, conn, bytes: &[u8]| {
        server.input(Input::ClientBytes { conn, bytes });
        server.input(Input::BatchEnd);
    };
    let bytes = client.encode(&create("/mine", b"", EPHEMERAL));
    send(&mut server, client.conn, &bytes);
    server.input(Input::ClientClosed { conn: client.conn });

    let conn = server.connect_raw();
    send(
        &mut server,
        conn,
        &connect_request(client.session, &client.password),
    );
    let response = server.sent.remove(&conn).expect("that is answered at once");
    let mut client = Client::from_response(conn, &response).expect("it is resumed");
    let bytes = client.encode(&get("/mine", false));
    send(&mut server, conn, &bytes);
    assert_eq!(server.receive(&mut client).len(), 0, "the write is pending");
    server.run();
    assert_eq!(server.receive(&mut client)[0].err(), 0);
}

#[test]
fn an_event_precedes_the_reply_of_the_write_that_caused_it() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    server.ask(&mut client, &get("/a", true));
    let received = server.ask(&mut client, &set("/a", b"x", -1));
    assert_eq!(event_of(&received[0]), "NodeDataChanged /a");
    assert_eq!(received[1].err(), 0);
    let again = server.ask(&mut client, &set("/a", b"y", -1));
    assert_eq!(again.len(), 1, "a standard watch fires once");
}

#[test]
fn a_failed_write_takes_no_zxid_and_is_answered_in_its_turn() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    let before = server.replica.applied();
    let mut bytes = Vec::new();
    for request in [set("/a", b"1", 0), set("/a", b"2", 0), set("/a", b"3", 1)] {
        bytes.extend(client.encode(&request));
    }
    server.deliver(client.conn, &bytes);
    server.run();
    assert_eq!(server.receive_codes(&mut client), [0, BAD_VERSION, 0]);
    assert_eq!(server.replica.applied().0, before.0 + 2);
}

#[test]
fn sync_echoes_its_path_after_the_writes_before_it() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let mut bytes = client.encode(&create("/a", b"", 0));
    bytes.extend(client.encode(&sync("/any/where")));
    server.deliver(client.conn, &bytes);
    server.run();
    let received = server.receive(&mut client);
    assert_eq!(
        received[1].response(),
        Response::Path(Some("/any/where".into()))
    );
}

#[test]
fn a_ping_is_answered_with_its_own_xid_whatever_was_sent() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    for xid in [-2, 0, 7, i32::MIN] {
        let sent = server.send(conn, &frame(xid, PING, &[]));
        assert_eq!(replies(&sent)[0].xid, -2, "{xid}");
    }
}

#[test]
fn every_other_xid_is_echoed_and_none_is_special() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let auth = [int(0), text("digest"), text("u:p")];
    let set_watches = [long(0), int(0), int(0), int(0)];
    for xid in [0, 0, 5, 5, -1, -2, -4, -8, i32::MAX, i32::MIN] {
        let exists = frame(xid, EXISTS, &[text("/"), no_watch()]);
        let auth = frame(xid, AUTH, &auth);
        let set_watches = frame(xid, SET_WATCHES, &set_watches);
        let sent = server.send(conn, &[exists, auth, set_watches].concat());
        let xids: Vec<i32> = replies(&sent).iter().map(|reply| reply.xid).collect();
        assert_eq!(xids, [xid; 3]);
    }
}

#[test]
fn each_kind_of_reply_has_its_documented_zxid() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let watcher = server.connect().conn;
    server.create_node(conn, "/a");
    server.create_node(conn, "/b");
    let applied = i64::try_from(server.replica.applied().0).expect("a small zxid");
    let reads = [
        (EXISTS, vec![text("/a"), no_watch()]),
        (GET_DATA, vec![text("/none"), no_watch()]),
        (SYNC, vec![text("/")]),
        (PING, vec![]),
        (SET_WATCHES, vec![long(applied), int(0), int(0), int(0)]),
        (ADD_WATCH, vec![text("/x"), int(MODE_PERSISTENT)]),
        (WHO_AM_I, vec![]),
        (RECONFIG, vec![null(), null(), null(), long(-1)]),
    ];
    for (opcode, record) in reads {
        assert_eq!(server.call(conn, opcode, &record).zxid, applied, "{opcode}");
    }
    let auth = [int(0), text("digest"), text("u:p")];
    assert_eq!(server.call(conn, AUTH, &auth).zxid, 0);
    assert_eq!(server.call(conn, SASL, &[text("")]).zxid, 0);
    let refused = server.call(conn, SET_DATA, &[text("/a"), text(""), int(7)]);
    assert_eq!(
        (refused.err, refused.zxid),
        (BAD_VERSION, applied),
        "it takes none"
    );
    server.call_ok(watcher, GET_DATA, &[text("/a"), watch()]);
    let written = server.call(conn, SET_DATA, &[text("/a"), text(""), int(-1)]);
    assert_eq!(written.zxid, applied + 1);
    let event = &replies(&server.sent.remove(&watcher).expect("an event"))[0];
    assert_eq!((event.xid, event.zxid, event.err), (-1, applied + 1, 0));
    assert_eq!(server.call(conn, UNKNOWN_OPCODE, &[]).zxid, -1);
}

#[test]
fn replies_are_in_request_order_including_ping_and_auth() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let create = create_record("/a", PERSISTENT);
    let requests = [
        frame(1, CREATE, &create),
        frame(PING_XID, PING, &[]),
        frame(AUTH_XID, AUTH, &[int(0), text("digest"), text("u:p")]),
        frame(2, GET_DATA, &[text("/a"), no_watch()]),
        frame(3, CREATE, &create),
        frame(4, SYNC, &[text("/")]),
        frame(5, SASL, &[text("")]),
        frame(6, WHO_AM_I, &[]),
        frame(7, UNKNOWN_OPCODE, &[]),
        frame(8, PING, &[]),
    ];
    let sent = server.send(conn, &requests.concat());
    let seen: Vec<(i32, i32)> = replies(&sent)
        .iter()
        .map(|reply| (reply.xid, reply.err))
        .collect();
    let expected = [
        (1, 0),
        (-2, 0),
        (-4, 0),
        (2, 0),
        (3, NODE_EXISTS),
        (4, 0),
        (5, 0),
        (6, 0),
        (7, UNIMPLEMENTED),
    ];
    assert_eq!(seen, expected, "and the last one closes");
    assert!(server.is_closed(conn));
}

#[test]
fn an_event_leaves_before_any_answer_that_shows_its_change() {
    let mut server = Standalone::start();
    let writer = server.connect().conn;
    let reader = server.connect().conn;
    server.create_node(writer, "/a");
    server.call_ok(reader, GET_DATA, &[text("/a"), watch()]);
    server.set_data(writer, "/a", "x");
    server.deliver(reader, &frame(9, GET_DATA, &[text("/a"), no_watch()]));
    server.run();
    let sent = server.sent.remove(&reader).expect("event and answer");
    let xids: Vec<i32> = replies(&sent).iter().map(|reply| reply.xid).collect();
    assert_eq!(xids, [-1, 9]);
}

#[test]
fn a_write_does_not_block_other_sessions_reads() {
    let mut server = Standalone::start();
    let writer = server.connect().conn;
    let reader = server.connect().conn;
    server.deliver(writer, &frame(1, CREATE, &create_record("/a", PERSISTENT)));
    server.deliver(reader, &frame(1, GET_DATA, &[text("/"), no_watch()]));
    server.input(Input::BatchEnd);
    assert!(server.sent.contains_key(&reader), "it waits for no disk");
    assert!(!server.sent.contains_key(&writer), "the write does");
}
