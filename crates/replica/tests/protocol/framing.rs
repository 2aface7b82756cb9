//! Frames and malformed bytes. Source: `client-protocol.md` §1.

use crate::support::*;
use replica::io::Input;
use replica::{ConnId, Notice, Unserved};
use std::assert_matches;
use std::net::IpAddr;
use std::time::Duration;
use zk_proto::{AuthPacket, Request};

#[test]
fn an_unknown_opcode_is_answered_in_order_and_closes_the_connection() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let mut bytes = client.encode(&create("/a", b"", 0));
    bytes.extend([0, 0, 0, 8, 0, 0, 0, 9, 0, 0, 0, 99]);
    server.deliver(client.conn, &bytes);
    server.run();
    let sent = server.sent.remove(&client.conn).expect("both answers");
    let tail = &sent[sent.len() - 16..];
    assert_eq!(tail[..4], [0, 0, 0, 9]);
    assert_eq!(tail[4..12], [0xff; 8]);
    assert_eq!(tail[12..], UNIMPLEMENTED.to_be_bytes());
    assert!(server.closed.contains(&client.conn));
}

#[test]
fn garbage_closes_only_its_own_connection() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    for bytes in [
        &b"GET / HTTP/1.1\r\n"[..],
        &[0xff; 64],
        &[0x7f, 0xff, 0xff, 0xff],
        &[0; 12],
    ] {
        let conn = server.connect_raw();
        server.input(Input::ClientBytes { conn, bytes });
        server.run();
        assert!(server.closed.contains(&conn), "{bytes:?}");
        assert!(!server.sent.contains_key(&conn), "{bytes:?}");
    }
    server.assert_ok(&mut client, &create("/a", b"", 0));
}

#[test]
fn a_frame_that_is_too_long_is_reported() {
    let mut server = Standalone::start();
    let client = server.connect();
    let bytes = &(64_i32 << 20).to_be_bytes();
    server.deliver(client.conn, bytes);
    server.run();
    assert!(server.closed.contains(&client.conn));
    let Some(Notice::ClientClosed { why, .. }) = server.next_notice() else {
        panic!("nothing was reported");
    };
    assert_matches!(why, Unserved::Length { length, .. } if length == 64 << 20);
}

#[test]
fn a_connection_without_a_handshake_times_out() {
    let mut server = Standalone::start();
    let conn = server.connect_raw();
    server.advance(Duration::from_secs(9));
    assert!(!server.closed.contains(&conn));
    server.advance(Duration::from_secs(2));
    assert!(server.closed.contains(&conn));
}

#[test]
fn the_sixty_first_connection_of_an_address_is_refused_and_reported() {
    let mut server = Standalone::start();
    let conns: Vec<_> = (0..61).map(|_| server.connect_raw()).collect();
    server.advance(Duration::from_millis(200));
    assert_eq!(server.closed, [conns[60]]);
    let ip = IpAddr::from([127, 0, 0, 1]);
    let refused = Notice::ConnectionRefused { ip, open: 60 };
    assert_eq!(server.next_notice(), Some(refused));
}

#[test]
fn a_client_at_its_limit_can_replace_all_connections_at_once() {
    let mut server = Standalone::start();
    let mut open: Vec<ConnId> = (0..60).map(|_| server.connect_raw()).collect();
    for round in 0..4 {
        let new: Vec<ConnId> = (0..60).map(|_| server.connect_raw()).collect();
        if round % 2 == 1 {
            // A batch that began before the clients closed.
            server.run();
        }
        let frame = connect_request(zk_types::SessionId::NONE, &[0; 16]);
        server.deliver(new[0], &frame);
        for conn in open {
            server.input(Input::ClientClosed { conn });
        }
        server.run();
        assert!(server.sent.contains_key(&new[0]), "it has its session");
        server.advance(Duration::from_millis(200));
        assert_eq!(server.closed, [], "in round {round}");
        open = new;
    }
}

#[test]
fn one_address_has_no_more_connections_waiting_than_it_may_have_open() {
    let mut server = Standalone::start();
    let conns: Vec<ConnId> = (0..121).map(|_| server.connect_raw()).collect();
    assert_eq!(server.closed, [conns[120]]);
}

#[test]
fn requests_after_a_fatal_error_are_not_executed() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let mut bytes = client.encode(&create("/x", b"", 0));
    bytes.extend(client.encode(&Request::Auth(AuthPacket {
        scheme: Some("nonsense".into()),
        auth: None,
    })));
    bytes.extend(client.encode(&create("/y", b"", 0)));
    server.deliver(client.conn, &bytes);
    server.run();
    assert_eq!(server.receive_codes(&mut client), [0, AUTH_FAILED]);
    assert!(server.closed.contains(&client.conn));
    let mut other = server.connect();
    server.assert_ok(&mut other, &get("/x", false));
    server.assert_code(&mut other, &get("/y", false), NO_NODE);
}

#[test]
fn any_byte_but_zero_asks_for_a_watch() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.create_node(conn, "/a");
    server.call_ok(conn, GET_DATA, &[text("/a"), vec![7]]);
    let sent = server.send(conn, &frame(2, SET_DATA, &[text("/a"), text("x"), int(-1)]));
    assert_eq!(replies(&sent)[0].xid, -1, "the watch fires");
}

#[test]
fn null_and_empty_data_are_different_and_survive_a_restart() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    for (path, data) in [("/null", null()), ("/empty", text(""))] {
        let record = [text(path), data, world_acl(), int(0)];
        server.call_ok(conn, CREATE, &record);
    }
    for _ in 0..2 {
        let conn = server.connect().conn;
        for (path, length) in [("/null", -1), ("/empty", 0)] {
            let reply = server.call(conn, GET_DATA, &[text(path), no_watch()]);
            assert_eq!(int_at(&reply.body, 0), length, "{path}");
            assert_eq!(int_at(&reply.body, 4 + 52), 0, "dataLength of {path}");
        }
        server = server.restart(config());
    }
}

#[test]
fn malformed_utf8_is_not_a_marshalling_error() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.call_fails(conn, EXISTS, &[text(b"/\xff"), no_watch()], NO_NODE);
    let record = [text(b"/\xff"), text(""), world_acl(), int(0)];
    let actual = server.code(conn, CREATE, &record);
    assert_eq!(actual, BAD_ARGUMENTS, "U+FFFD is in no path");
    // Java writes a character above the BMP as two surrogates of three bytes each.
    let surrogates = [
        text(b"/\xed\xa0\xbd\xed\xb8\x80"),
        text(""),
        world_acl(),
        int(0),
    ];
    server.call_fails(conn, CREATE, &surrogates, BAD_ARGUMENTS);
}

#[test]
fn a_negative_count_other_than_minus_one_is_an_empty_vector() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    for count in [-1, -5, 0] {
        let record = [text("/a"), text(""), int(count), int(0)];
        let actual = server.code(conn, CREATE, &record);
        assert_eq!(actual, INVALID_ACL, "no entries: {count}");
    }
    let watches = [long(0), int(-5), int(-5), int(-5)];
    server.call_ok(conn, SET_WATCHES, &watches);
}

#[test]
fn a_huge_count_is_a_marshalling_error_and_nothing_worse() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let record = [text("/a"), text(""), int(i32::MAX), int(0)];
    server.call_fails(conn, CREATE, &record, MARSHALLING_ERROR);
    server.call_fails(
        conn,
        SET_WATCHES,
        &[long(0), int(i32::MAX)],
        MARSHALLING_ERROR,
    );
    assert!(!server.is_closed(conn));
}

#[test]
fn trailing_bytes_in_a_request_are_ignored() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let record = [text("/a"), text(""), world_acl(), int(0), text("and more")];
    server.call_ok(conn, CREATE, &record);
    server.call_ok(conn, PING, &[text("a ping with a body")]);
}

#[test]
fn a_frame_over_the_limit_closes_the_connection_but_keeps_the_session() {
    let mut server = Standalone::start();
    let client = server.connect();
    let conn = client.conn;
    let longest = [&b"/"[..], &vec![b'x'; 1_048_575 - 8 - 4 - 1 - 1]].concat();
    let code = server.code(conn, EXISTS, &[text(&longest), no_watch()]);
    assert_eq!(code, NO_NODE, "the largest frame there is");
    let sent = server.send(conn, &int(1_048_576));
    assert_eq!(sent, [], "no reply");
    assert!(server.is_closed(conn));
    assert!(
        server
            .connect_as(client.session, &client.password)
            .is_some(),
        "the session goes on"
    );
}

#[test]
fn invalid_frame_lengths_close_without_a_reply() {
    let mut server = Standalone::start();
    for length in [-1, i32::MIN, 0, 1, 7] {
        let conn = server.connect().conn;
        let body = vec![0; usize::try_from(length).unwrap_or(0)];
        let sent = server.send(conn, &[int(length), body].concat());
        assert_eq!(sent, [], "{length}");
        assert!(server.is_closed(conn), "{length}");
    }
}

#[test]
fn a_word_of_four_letters_is_a_length_once_a_session_is_open() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    assert_eq!(server.send(conn, b"ruok"), []);
    assert!(server.is_closed(conn));
}

#[test]
fn internal_and_undefined_opcodes_are_unimplemented() {
    let mut server = Standalone::start();
    let before = {
        let conn = server.connect().conn;
        server.create_node(conn, "/c");
        server.replica.applied().0
    };
    for (count, opcode) in [13, 0, -1, 20, -10, 10, 23, 99, i32::MIN]
        .into_iter()
        .enumerate()
    {
        let conn = server.connect().conn;
        let reply = server.call(conn, opcode, &[text("/c"), int(0)]);
        assert_eq!(
            (reply.xid, reply.zxid, reply.err),
            (1, -1, UNIMPLEMENTED),
            "{opcode}"
        );
        assert_eq!(reply.body, [], "{opcode}");
        assert!(server.is_closed(conn), "{opcode}");
        let sessions = u64::try_from(count).expect("few") + 1;
        assert_eq!(server.replica.applied().0, before + sessions, "{opcode}");
    }
}

#[test]
fn a_record_that_ends_early_is_a_marshalling_error_without_a_body() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let before = server.replica.applied();
    let record_ops = [
        1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 14, 15, 16, 17, 18, 19, 21, 22, 101, 103, 104, 105, 106,
    ];
    for opcode in record_ops {
        let reply = server.call(conn, opcode, &[vec![0, 0]]);
        assert_eq!(
            (reply.err, reply.body),
            (MARSHALLING_ERROR, vec![]),
            "{opcode}"
        );
        let reply = server.call(conn, opcode, &[int(i32::MAX)]);
        assert_eq!(
            (reply.err, reply.body),
            (MARSHALLING_ERROR, vec![]),
            "{opcode}"
        );
    }
    assert!(!server.is_closed(conn), "and the connection goes on");
    assert_eq!(server.replica.applied(), before, "no zxid is taken");
}

#[test]
fn a_truncated_auth_or_sasl_packet_closes_without_a_reply() {
    let mut server = Standalone::start();
    for opcode in [AUTH, SASL] {
        let conn = server.connect().conn;
        assert_eq!(server.send(conn, &frame(1, opcode, &[vec![0, 0]])), []);
        assert!(server.is_closed(conn), "{opcode}");
    }
}

#[test]
fn a_null_path_is_a_marshalling_error_except_in_set_data_and_set_acl() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let cases = [
        (
            CREATE,
            vec![null(), text(""), world_acl(), int(0)],
            MARSHALLING_ERROR,
        ),
        (DELETE, vec![null(), int(-1)], MARSHALLING_ERROR),
        (EXISTS, vec![null(), no_watch()], MARSHALLING_ERROR),
        (GET_DATA, vec![null(), no_watch()], MARSHALLING_ERROR),
        (SET_DATA, vec![null(), text(""), int(-1)], BAD_ARGUMENTS),
        (GET_ACL, vec![null()], MARSHALLING_ERROR),
        (SET_ACL, vec![null(), world_acl(), int(-1)], BAD_ARGUMENTS),
        (GET_CHILDREN, vec![null(), no_watch()], MARSHALLING_ERROR),
        (GET_CHILDREN2, vec![null(), no_watch()], MARSHALLING_ERROR),
        (COUNT_CHILDREN, vec![null()], MARSHALLING_ERROR),
    ];
    for (opcode, record, code) in cases {
        assert_eq!(server.code(conn, opcode, &record), code, "{opcode}");
    }
    let sync = server.call(conn, SYNC, &[null()]);
    assert_eq!((sync.err, sync.body), (0, null()), "sync echoes even that");
    let actual = server.code(conn, GET_EPHEMERALS, &[null()]);
    assert_eq!(actual, 0, "no prefix means all");
}

#[test]
fn a_server_without_a_quorum_rejects_clients() {
    let mut config = config();
    config.members = (1..=3)
        .map(|id| {
            (
                zk_types::ServerId(id),
                format!("host{id}:2888:3888:participant"),
            )
        })
        .collect();
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let conn = server.connect_raw();
    let sent = server.send(conn, &connect_request(zk_types::SessionId::NONE, &[0; 16]));
    assert_eq!(sent, []);
    assert!(!server.is_closed(conn), "it has only just started");
    server.advance(std::time::Duration::from_millis(500));
    assert!(server.is_closed(conn));
}

#[test]
fn one_connection_too_many_is_refused() {
    let mut config = config();
    config.connections_max = 2;
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let conns: Vec<_> = (0..3).map(|_| server.connect_raw()).collect();
    server.advance(Duration::from_millis(200));
    assert_eq!(server.closed, [conns[2]]);
}
