//! Several operations in one request. Source: `client-protocol.md` §9.

use crate::support::*;
use zk_proto::{Request, Response};
use zk_types::{Op, Zxid};

#[test]
fn a_failed_multi_reports_each_part_and_changes_nothing() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    let Request::Write(make_b) = create("/b", b"", 0) else {
        unreachable!()
    };
    let multi = Request::Write(Op::Multi(vec![
        make_b,
        Op::Check {
            path: Some("/a".into()),
            version: 7,
        },
        Op::Delete {
            path: Some("/a".into()),
            version: -1,
        },
    ]));
    let received = server.ask(&mut client, &multi);
    let Response::Multi(results) = received[0].response() else {
        panic!("results")
    };
    let text = format!("{results:?}");
    assert_eq!(
        text,
        "[RolledBack, Failed(BadVersion), Failed(RuntimeInconsistency)]"
    );
    server.assert_code(&mut client, &get("/b", false), NO_NODE);
}

fn create_op(path: &str, flags: i32) -> Vec<u8> {
    [text(path), text(""), world_acl(), int(flags)].concat()
}

/// The type and error of each result, read as a client would.
fn result_headers(body: &[u8]) -> Vec<(i32, i32)> {
    let mut results = Vec::new();
    let mut at = 0;
    loop {
        let (kind, done, err) = (int_at(body, at), body[at + 4], int_at(body, at + 5));
        at += 9;
        if done != 0 {
            assert_eq!((kind, err, at), (-1, -1, body.len()), "the terminator");
            return results;
        }
        let length = |at: usize| usize::try_from(int_at(body, at)).unwrap_or(0);
        at += match kind {
            CREATE => 4 + length(at),
            CREATE2 => 4 + length(at) + STAT_BYTES,
            SET_DATA => STAT_BYTES,
            GET_DATA => 4 + length(at) + STAT_BYTES,
            ERROR_RESULT => {
                assert_eq!(int_at(body, at), err, "header and body agree");
                4
            }
            GET_CHILDREN => {
                let names = length(at);
                (0..names).fold(4, |used, _| used + 4 + length(at + used))
            }
            DELETE | CHECK => 0,
            _ => panic!("no result has type {kind}"),
        };
        results.push((kind, err));
    }
}

#[test]
fn an_empty_multi_is_answered_with_its_end_and_takes_a_zxid() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let before = server.replica.applied();
    let reply = server.call(conn, MULTI, &[multi_end()]);
    assert_eq!((reply.err, reply.body), (0, multi_end()));
    assert_eq!(Some(server.replica.applied()), before.successor());
    let reply = server.call(conn, MULTI_READ, &[multi_end()]);
    assert_eq!((reply.err, reply.body), (0, multi_end()));
}

#[test]
fn the_type_of_a_result_follows_its_operation_and_kind() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let ttl = |path: &str, flags| [create_op(path, flags), long(9_000)].concat();
    let parts = [
        (CREATE, create_op("/1", PERSISTENT), CREATE),
        (CREATE2, create_op("/15", PERSISTENT), CREATE2),
        (CREATE_CONTAINER, create_op("/19", PERSISTENT), CREATE2),
        (CREATE, create_op("/1-4", CONTAINER), CREATE2),
        (CREATE2, create_op("/15-4", CONTAINER), CREATE2),
        (CREATE_TTL, ttl("/21", TTL), CREATE2),
        (CREATE_TTL, ttl("/21-0", 0), CREATE),
        (CREATE_TTL, ttl("/21-4", CONTAINER), CREATE2),
        (SET_DATA, [text("/1"), text("x"), int(0)].concat(), SET_DATA),
        (CHECK, [text("/1"), int(1)].concat(), CHECK),
        (DELETE, [text("/1"), int(1)].concat(), DELETE),
    ];
    let mut record = Vec::new();
    let mut expected = Vec::new();
    for (opcode, part, kind) in parts {
        record.extend([multi_header(opcode), part]);
        expected.push((kind, 0));
    }
    record.push(multi_end());
    let reply = server.call(conn, MULTI, &record);
    assert_eq!(reply.err, 0);
    assert_eq!(result_headers(&reply.body), expected);
    for path in ["/19", "/1-4", "/15-4", "/21", "/21-0", "/21-4"] {
        let shown = server.call(conn, EXISTS, &[text(path), no_watch()]).body;
        assert_eq!(long_at(&shown, EPHEMERAL_OWNER), 0, "{path} has no owner");
    }
}

#[test]
fn the_error_field_of_a_header_is_ignored() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let header = [int(1), vec![0], int(77)].concat();
    let last = [int(99), vec![1], int(77)].concat();
    let reply = server.call(conn, MULTI, &[header, create_op("/a", PERSISTENT), last]);
    assert_eq!(result_headers(&reply.body), [(CREATE, 0)]);
}

#[test]
fn a_malformed_operation_fails_the_whole_multi_without_a_body() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let before = server.replica.applied();
    let null_list = [text("/x"), text(""), null(), int(0)].concat();
    let bad_parts = [
        [multi_header(GET_DATA), text("/"), no_watch()].concat(),
        [multi_header(GET_CHILDREN), text("/"), no_watch()].concat(),
        [multi_header(EXISTS), text("/"), no_watch()].concat(),
        [multi_header(SET_ACL), text("/"), world_acl(), int(-1)].concat(),
        [multi_header(MULTI), multi_end()].concat(),
        [multi_header(20), text("/")].concat(),
        [multi_header(CLOSE_SESSION)].concat(),
        [multi_header(99)].concat(),
        [multi_header(CREATE), create_op("/x", 7)].concat(),
        [multi_header(CREATE), create_op("/x", TTL)].concat(),
        [multi_header(CREATE2), create_op("/x", SEQUENTIAL_TTL)].concat(),
        [multi_header(CREATE), null_list].concat(),
        [multi_header(CREATE), text("/x")].concat(),
        [multi_header(DELETE), null(), int(-1)].concat(),
    ];
    for bad_part in bad_parts {
        let record = [
            multi_header(CREATE),
            create_op("/a", PERSISTENT),
            bad_part.clone(),
            multi_end(),
        ];
        let reply = server.call(conn, MULTI, &record);
        assert_eq!(
            (reply.err, reply.body),
            (MARSHALLING_ERROR, vec![]),
            "{bad_part:?}"
        );
    }
    assert_eq!(server.replica.applied(), before);
    let bad_flags = [create_op("/x", 9), long(-1)].concat();
    let reply = server.call(
        conn,
        MULTI,
        &[multi_header(CREATE_TTL), bad_flags, multi_end()],
    );
    assert_eq!(
        result_headers(&reply.body),
        [(ERROR_RESULT, BAD_ARGUMENTS)],
        "this fails only its own operation"
    );
}

#[test]
fn each_operation_sees_those_before_it() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let record = [
        multi_header(CREATE),
        create_op("/p", PERSISTENT),
        multi_header(CREATE),
        create_op("/p/s-", SEQUENTIAL),
        multi_header(CREATE),
        create_op("/p/s-", SEQUENTIAL),
        multi_header(SET_DATA),
        [text("/p"), text("x"), int(0)].concat(),
        multi_header(DELETE),
        [text("/p/s-0000000000"), int(0)].concat(),
        multi_header(CREATE),
        create_op("/p/s-0000000000", PERSISTENT),
        multi_end(),
    ];
    let reply = server.call(conn, MULTI, &record);
    let kinds: Vec<i32> = result_headers(&reply.body)
        .iter()
        .map(|(kind, _)| *kind)
        .collect();
    assert_eq!(kinds, [CREATE, CREATE, CREATE, SET_DATA, DELETE, CREATE]);
    let zxid = Zxid(u64::try_from(reply.zxid).expect("a zxid"));
    for path in ["/p", "/p/s-0000000000", "/p/s-0000000001"] {
        let stat = server.replica.tree().stat(path).expect("it exists");
        assert_eq!(stat.czxid, zxid, "one zxid for all: {path}");
    }
}

#[test]
fn an_ephemeral_of_the_same_multi_may_have_no_children() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let record = [
        multi_header(CREATE),
        create_op("/e", EPHEMERAL),
        multi_header(CREATE),
        create_op("/e/x", PERSISTENT),
        multi_end(),
    ];
    let reply = server.call(conn, MULTI, &record);
    assert_eq!(
        result_headers(&reply.body),
        [
            (ERROR_RESULT, 0),
            (ERROR_RESULT, NO_CHILDREN_FOR_EPHEMERALS)
        ]
    );
}

#[test]
fn multi_read_operations_fail_individually_and_must_be_reads() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let secret = [
        text("/s"),
        text(""),
        acl(&[(PERM_WRITE, "world", "anyone")]),
        int(0),
    ];
    server.call_ok(conn, CREATE, &secret);
    let before = server.replica.applied();
    let read = |opcode, path: &str| [multi_header(opcode), text(path), no_watch()].concat();
    let record = [
        read(GET_DATA, "/none"),
        read(GET_CHILDREN, "/"),
        read(GET_DATA, "/s"),
        read(GET_DATA, "/zookeeper/config"),
        read(GET_CHILDREN, "/none"),
        multi_end(),
    ];
    let reply = server.call(conn, MULTI_READ, &record);
    assert_eq!(reply.err, 0);
    let expected = [
        (ERROR_RESULT, NO_NODE),
        (GET_CHILDREN, 0),
        (ERROR_RESULT, NO_AUTH),
        (GET_DATA, 0),
        (ERROR_RESULT, NO_NODE),
    ];
    assert_eq!(result_headers(&reply.body), expected);
    assert_eq!(server.replica.applied(), before, "it takes no zxid");
    for bad_part in [create_op("/x", PERSISTENT), vec![]] {
        let record = [
            read(GET_CHILDREN, "/"),
            multi_header(CREATE),
            bad_part,
            multi_end(),
        ];
        server.call_fails(conn, MULTI_READ, &record, MARSHALLING_ERROR);
    }
}
