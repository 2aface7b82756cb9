//! ACLs and identities. Source: `client-protocol.md` §8.

use crate::support::*;
use replica::ConnId;
use zk_proto::{AuthPacket, Request};
use zk_types::{CreateCall, CreateOp, Op, Perms, RawAcl};

#[test]
fn an_auth_packet_applies_to_later_requests_in_the_same_batch() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let acl = Some(vec![RawAcl {
        perms: Perms::ALL,
        scheme: Some("auth".into()),
        id: None,
    }]);
    let auth = Request::Auth(AuthPacket {
        scheme: Some("digest".into()),
        auth: Some((&b"user:pass"[..]).into()),
    });
    let guarded = Request::Write(Op::Create(CreateOp {
        call: CreateCall::Create,
        path: Some("/g".into()),
        data: None,
        acl,
        flags: 0,
        ttl_ms: -1,
    }));
    let mut bytes = client.encode(&auth);
    bytes.extend(client.encode(&guarded));
    server.deliver(client.conn, &bytes);
    server.run();
    assert_eq!(server.receive_codes(&mut client), [0, 0]);
    let mut anonymous = server.connect();
    server.assert_code(&mut anonymous, &get("/g", false), NO_AUTH);
}

/// Authenticates with the digest scheme, and returns the error code.
fn add_auth(server: &mut Standalone, conn: ConnId, credentials: &str) -> i32 {
    server.code(conn, AUTH, &[int(0), text("digest"), text(credentials)])
}

/// An `auth` ACL with a null id, as kazoo sends it.
fn auth_with_null_id() -> Vec<u8> {
    [int(1), int(PERM_ALL), text("auth"), null()].concat()
}

/// The encoded ACL from `getACL`, without the Stat.
fn get_acl(server: &mut Standalone, conn: ConnId, path: &str) -> Vec<u8> {
    let reply = server.call(conn, GET_ACL, &[text(path)]);
    assert_eq!(reply.err, 0);
    reply.body[..reply.body.len() - STAT_BYTES].to_vec()
}

#[test]
fn failed_authentication_is_answered_and_closes_the_connection() {
    let mut server = Standalone::start();
    for (scheme, credentials) in [
        (text("nonsense"), text("x")),
        (text("world"), text("anyone")),
        (text("digest"), null()),
        (null(), text("x")),
    ] {
        let conn = server.connect().conn;
        let sent = server.send(conn, &frame(AUTH_XID, AUTH, &[int(0), scheme, credentials]));
        assert_bytes(&sent, "00000010 fffffffc 0000000000000000 ffffff8d");
        assert!(server.is_closed(conn));
    }
}

#[test]
fn an_auth_packet_may_be_repeated_and_its_type_is_ignored() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    for kind in [0, 7, -1] {
        let credentials = [int(kind), text("digest"), text("u:p")];
        server.call_ok(conn, AUTH, &credentials);
    }
    let who = server.call(conn, WHO_AM_I, &[]);
    assert_eq!(int_at(&who.body, 0), 2, "the address and one digest");
}

#[test]
fn a_digest_needs_no_colon_and_its_password_may_have_one() {
    let mut server = Standalone::start();
    for (credentials, id) in [
        ("user:pass", "user:smGaoVKd/cQkjm7b88GyorAUz20="),
        ("bob:x:y", "bob:lhink82101n43lhTdv3U19eNadY="),
        ("u:p", "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ="),
        ("nocolon", "nocolon:Ra+cHr2ZoHvBjtNArFGNGlVie4g="),
    ] {
        let conn = server.connect().conn;
        assert_eq!(add_auth(&mut server, conn, credentials), 0);
        let path = format!("/{}", credentials.replace(':', "-"));
        let record = [text(&path), text(""), auth_with_null_id(), int(0)];
        server.call_ok(conn, CREATE, &record);
        let list = get_acl(&mut server, conn, &path);
        assert_eq!(
            to_hex(&list),
            to_hex(&acl(&[(PERM_ALL, "digest", id)])),
            "{credentials}"
        );
    }
}

#[test]
fn an_auth_acl_needs_an_identity_other_than_ip() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let record = [text("/a"), text(""), auth_with_null_id(), int(0)];
    server.call_fails(conn, CREATE, &record, INVALID_ACL);
    server.call_ok(conn, AUTH, &[int(0), text("ip"), text("")]);
    server.call_fails(conn, CREATE, &record, INVALID_ACL);
}

#[test]
fn acls_are_validated_and_deduplicated() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let null_scheme = [int(1), int(PERM_ALL), null(), text("x")].concat();
    let null_id = [int(1), int(PERM_ALL), text("digest"), null()].concat();
    let unknown_scheme = [int(1), int(PERM_ALL), text("nonsense"), null()].concat();
    let entry = [int(PERM_ALL), text("auth"), null()].concat();
    let twice_null = [int(2), entry.repeat(2)].concat();
    let cases = [
        (null(), INVALID_ACL),
        (int(0), INVALID_ACL),
        (null_scheme, INVALID_ACL),
        (null_id, MARSHALLING_ERROR),
        (unknown_scheme, INVALID_ACL),
        (twice_null, MARSHALLING_ERROR),
        (acl(&[(PERM_ALL, "world", "someone")]), INVALID_ACL),
        (acl(&[(PERM_ALL, "digest", "a:b:c")]), INVALID_ACL),
        (acl(&[(PERM_ALL, "ip", "1.2.3.4.5")]), INVALID_ACL),
        (acl(&[(PERM_ALL, "super", "")]), INVALID_ACL),
        (acl(&[(PERM_ALL, "nonsense", "x")]), INVALID_ACL),
    ];
    for (list, code) in cases {
        let record = [text("/a"), text(""), list.clone(), int(0)];
        assert_eq!(server.code(conn, CREATE, &record), code, "{list:?}");
        server.call_fails(conn, SET_ACL, &[text("/"), list, int(-1)], code);
    }
    let list = acl(&[
        (0, "world", "anyone"),
        (PERM_ALL, "ip", "127.0.0.0/8"),
        (0x7fff_ffff, "digest", "a:b"),
        (PERM_ALL, "ip", "127.0.0.0/8"),
    ]);
    let record = [text("/a"), text(""), list, int(0)];
    server.call_ok(conn, CREATE, &record);
    let kept = acl(&[
        (0, "world", "anyone"),
        (PERM_ALL, "ip", "127.0.0.0/8"),
        (0x7fff_ffff, "digest", "a:b"),
    ]);
    assert_eq!(get_acl(&mut server, conn, "/a"), kept);
}

#[test]
fn digests_are_redacted_without_admin_permission() {
    let mut server = Standalone::start();
    let (owner, reader) = (server.connect().conn, server.connect().conn);
    assert_eq!(add_auth(&mut server, owner, "u:p"), 0);
    let id = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";
    let list = acl(&[
        (PERM_ALL, "digest", id),
        (PERM_READ, "world", "anyone"),
        (PERM_ADMIN, "ip", "9.9.9.9"),
    ]);
    let record = [text("/a"), text(""), list.clone(), int(0)];
    server.call_ok(owner, CREATE, &record);
    assert_eq!(get_acl(&mut server, owner, "/a"), list);
    let redacted = acl(&[
        (PERM_ALL, "digest", "u:x"),
        (PERM_READ, "world", "anyone"),
        (PERM_ADMIN, "ip", "9.9.9.9"),
    ]);
    assert_eq!(get_acl(&mut server, reader, "/a"), redacted);
    let administered = acl(&[(PERM_ALL, "digest", id), (PERM_ADMIN, "world", "anyone")]);
    let record = [text("/b"), text(""), administered.clone(), int(0)];
    server.call_ok(owner, CREATE, &record);
    server.call_fails(reader, GET_DATA, &[text("/b"), no_watch()], NO_AUTH);
    assert_eq!(get_acl(&mut server, reader, "/b"), administered);
    let neither = [
        text("/c"),
        text(""),
        acl(&[(PERM_ALL, "digest", id)]),
        int(0),
    ];
    server.call_ok(owner, CREATE, &neither);
    server.call_fails(reader, GET_ACL, &[text("/c")], NO_AUTH);
}

#[test]
fn each_operation_needs_its_documented_permission() {
    let mut server = Standalone::start();
    let (owner, other) = (server.connect().conn, server.connect().conn);
    assert_eq!(add_auth(&mut server, owner, "u:p"), 0);
    let id = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";
    for granted in [PERM_READ, PERM_WRITE, PERM_CREATE, PERM_DELETE, PERM_ADMIN] {
        let path = format!("/n{granted}");
        let child = format!("{path}/child");
        let list = acl(&[(PERM_ALL, "digest", id), (granted, "world", "anyone")]);
        let record = [text(&path), text(""), list, int(0)];
        server.call_ok(owner, CREATE, &record);
        let make_child = create_record(&child, PERSISTENT);
        server.call_ok(owner, CREATE, &make_child);
        let another = [text(format!("{path}/x")), text(""), world_acl(), int(0)];
        let same_list = acl(&[(PERM_ALL, "digest", id), (granted, "world", "anyone")]);
        let needs = [
            (PERM_READ, GET_DATA, vec![text(&path), no_watch()]),
            (PERM_READ, EXISTS, vec![text(&path), no_watch()]),
            (PERM_READ, GET_CHILDREN, vec![text(&path), no_watch()]),
            (PERM_READ, GET_CHILDREN2, vec![text(&path), no_watch()]),
            (PERM_READ, COUNT_CHILDREN, vec![text(&path)]),
            (PERM_READ | PERM_ADMIN, GET_ACL, vec![text(&path)]),
            (PERM_WRITE, SET_DATA, vec![text(&path), text(""), int(-1)]),
            (PERM_CREATE, CREATE, another.to_vec()),
            (PERM_DELETE, DELETE, vec![text(&child), int(-1)]),
            (PERM_ADMIN, SET_ACL, vec![text(&path), same_list, int(-1)]),
        ];
        for (needed, opcode, record) in needs {
            let expected = if needed & granted == 0 { NO_AUTH } else { 0 };
            let code = server.code(other, opcode, &record);
            assert_eq!(code, expected, "opcode {opcode} with {granted}");
        }
        for (opcode, record) in [
            (SYNC, vec![text(&path)]),
            (ADD_WATCH, vec![text(&path), int(MODE_PERSISTENT)]),
            (GET_EPHEMERALS, vec![text(&path)]),
        ] {
            assert_eq!(server.code(other, opcode, &record), 0, "{opcode}");
        }
    }
}

#[test]
fn the_super_user_bypasses_acls_and_auth_expands_to_its_digest() {
    let mut config = config();
    config.auth.super_digest = Some("super:lK75jTNcA+U9vtVEw5vB51mj/w4=".into());
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let (owner, root) = (server.connect().conn, server.connect().conn);
    assert_eq!(add_auth(&mut server, owner, "u:p"), 0);
    let record = [text("/a"), text(""), auth_with_null_id(), int(0)];
    server.call_ok(owner, CREATE, &record);
    server.call_fails(root, GET_DATA, &[text("/a"), no_watch()], NO_AUTH);
    assert_eq!(add_auth(&mut server, root, "super:secret"), 0);
    server.call_ok(root, GET_DATA, &[text("/a"), no_watch()]);
    let config_node = [text("/zookeeper/config"), text("x"), int(-1)];
    server.call_fails(owner, SET_DATA, &config_node, NO_AUTH);
    server.call_ok(root, SET_DATA, &config_node);
    let record = [text("/b"), text(""), auth_with_null_id(), int(0)];
    server.call_ok(root, CREATE, &record);
    let digest = acl(&[(PERM_ALL, "digest", "super:lK75jTNcA+U9vtVEw5vB51mj/w4=")]);
    assert_eq!(get_acl(&mut server, root, "/b"), digest);
}

#[test]
fn who_am_i_omits_password_hashes() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    assert_eq!(add_auth(&mut server, conn, "user:pass"), 0);
    let who = server.call(conn, WHO_AM_I, &[]);
    let expected = [
        int(2),
        text("ip"),
        text("127.0.0.1"),
        text("digest"),
        text("user"),
    ];
    assert_eq!(to_hex(&who.body), to_hex(&expected.concat()));
}

#[test]
fn unconfigured_sasl_returns_a_null_token_and_keeps_the_connection() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let reply = server.call(conn, SASL, &[text("")]);
    assert_eq!((reply.zxid, reply.err, reply.body), (0, 0, null()));
    server.call_ok(conn, PING, &[]);
}

#[test]
fn identities_belong_to_a_connection_and_not_to_its_session() {
    let mut server = Standalone::start();
    let client = server.connect();
    assert_eq!(add_auth(&mut server, client.conn, "u:p"), 0);
    let record = [text("/a"), text(""), auth_with_null_id(), int(0)];
    server.call_ok(client.conn, CREATE, &record);
    let back = server
        .connect_as(client.session, &client.password)
        .expect("it is resumed");
    server.call_fails(back.conn, GET_DATA, &[text("/a"), no_watch()], NO_AUTH);
    assert_eq!(add_auth(&mut server, back.conn, "u:p"), 0);
    server.call_ok(back.conn, GET_DATA, &[text("/a"), no_watch()]);
}
