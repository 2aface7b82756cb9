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
    let codes: Vec<i32> = server
        .receive(&mut client)
        .iter()
        .map(Received::err)
        .collect();
    assert_eq!(codes, [0, 0]);
    let mut anonymous = server.connect();
    assert_eq!(server.ask(&mut anonymous, &get("/g", false))[0].err(), -102);
}

/// Authenticates with the digest scheme, and returns the error code.
fn add_auth(server: &mut Standalone, conn: ConnId, credentials: &str) -> i32 {
    server.code(conn, AUTH, &[int(0), text("digest"), text(credentials)])
}

/// An `auth` ACL with a null id, as kazoo sends it.
fn auth_with_null_id() -> Vec<u8> {
    [int(1), int(31), text("auth"), null()].concat()
}

/// The encoded ACL from `getACL`, without the Stat.
fn get_acl(server: &mut Standalone, conn: ConnId, path: &str) -> Vec<u8> {
    let reply = server.call(conn, GET_ACL, &[text(path)]);
    assert_eq!(reply.err, 0);
    reply.body[..reply.body.len() - 68].to_vec()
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
        let sent = server.send(conn, &frame(-4, AUTH, &[int(0), scheme, credentials]));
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
        assert_eq!(server.code(conn, AUTH, &credentials), 0);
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
        assert_eq!(server.code(conn, CREATE, &record), 0);
        let list = get_acl(&mut server, conn, &path);
        assert_eq!(
            to_hex(&list),
            to_hex(&acl(&[(31, "digest", id)])),
            "{credentials}"
        );
    }
}

#[test]
fn an_auth_acl_needs_an_identity_other_than_ip() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let record = [text("/a"), text(""), auth_with_null_id(), int(0)];
    assert_eq!(server.code(conn, CREATE, &record), -114);
    assert_eq!(server.code(conn, AUTH, &[int(0), text("ip"), text("")]), 0);
    assert_eq!(server.code(conn, CREATE, &record), -114);
}

#[test]
fn acls_are_validated_and_deduplicated() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let null_scheme = [int(1), int(31), null(), text("x")].concat();
    let null_id = [int(1), int(31), text("digest"), null()].concat();
    let null_id_of_nothing = [int(1), int(31), text("nonsense"), null()].concat();
    let twice_null = [
        int(2),
        int(31),
        text("auth"),
        null(),
        int(31),
        text("auth"),
        null(),
    ]
    .concat();
    let cases = [
        (null(), -114),
        (int(0), -114),
        (null_scheme, -114),
        (null_id, -5),
        (null_id_of_nothing, -114),
        (twice_null, -5),
        (acl(&[(31, "world", "someone")]), -114),
        (acl(&[(31, "digest", "a:b:c")]), -114),
        (acl(&[(31, "ip", "1.2.3.4.5")]), -114),
        (acl(&[(31, "super", "")]), -114),
        (acl(&[(31, "nonsense", "x")]), -114),
    ];
    for (list, code) in cases {
        let record = [text("/a"), text(""), list.clone(), int(0)];
        assert_eq!(server.code(conn, CREATE, &record), code, "{list:?}");
        assert_eq!(
            server.code(conn, SET_ACL, &[text("/"), list, int(-1)]),
            code
        );
    }
    let list = acl(&[
        (0, "world", "anyone"),
        (31, "ip", "127.0.0.0/8"),
        (0x7fff_ffff, "digest", "a:b"),
        (31, "ip", "127.0.0.0/8"),
    ]);
    let record = [text("/a"), text(""), list, int(0)];
    assert_eq!(server.code(conn, CREATE, &record), 0);
    let kept = acl(&[
        (0, "world", "anyone"),
        (31, "ip", "127.0.0.0/8"),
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
        (31, "digest", id),
        (1, "world", "anyone"),
        (16, "ip", "9.9.9.9"),
    ]);
    let record = [text("/a"), text(""), list.clone(), int(0)];
    assert_eq!(server.code(owner, CREATE, &record), 0);
    assert_eq!(get_acl(&mut server, owner, "/a"), list);
    let redacted = acl(&[
        (31, "digest", "u:x"),
        (1, "world", "anyone"),
        (16, "ip", "9.9.9.9"),
    ]);
    assert_eq!(get_acl(&mut server, reader, "/a"), redacted);
    let administered = acl(&[(31, "digest", id), (16, "world", "anyone")]);
    let record = [text("/b"), text(""), administered.clone(), int(0)];
    assert_eq!(server.code(owner, CREATE, &record), 0);
    assert_eq!(server.code(reader, GET_DATA, &[text("/b"), vec![0]]), -102);
    assert_eq!(get_acl(&mut server, reader, "/b"), administered);
    let neither = [text("/c"), text(""), acl(&[(31, "digest", id)]), int(0)];
    assert_eq!(server.code(owner, CREATE, &neither), 0);
    assert_eq!(server.code(reader, GET_ACL, &[text("/c")]), -102);
}

#[test]
fn each_operation_needs_its_documented_permission() {
    let mut server = Standalone::start();
    let (owner, other) = (server.connect().conn, server.connect().conn);
    assert_eq!(add_auth(&mut server, owner, "u:p"), 0);
    let id = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";
    for granted in [1, 2, 4, 8, 16] {
        let path = format!("/n{granted}");
        let child = format!("{path}/child");
        let list = acl(&[(31, "digest", id), (granted, "world", "anyone")]);
        let record = [text(&path), text(""), list, int(0)];
        assert_eq!(server.code(owner, CREATE, &record), 0);
        let make_child = [text(&child), text(""), open(), int(0)];
        assert_eq!(server.code(owner, CREATE, &make_child), 0);
        let another = [text(format!("{path}/x")), text(""), open(), int(0)];
        let same_list = acl(&[(31, "digest", id), (granted, "world", "anyone")]);
        let needs = [
            (1, GET_DATA, vec![text(&path), vec![0]]),
            (1, EXISTS, vec![text(&path), vec![0]]),
            (1, GET_CHILDREN, vec![text(&path), vec![0]]),
            (1, GET_CHILDREN2, vec![text(&path), vec![0]]),
            (1, COUNT_CHILDREN, vec![text(&path)]),
            (1 | 16, GET_ACL, vec![text(&path)]),
            (2, SET_DATA, vec![text(&path), text(""), int(-1)]),
            (4, CREATE, another.to_vec()),
            (8, DELETE, vec![text(&child), int(-1)]),
            (16, SET_ACL, vec![text(&path), same_list, int(-1)]),
        ];
        for (needed, opcode, record) in needs {
            let expected = if needed & granted == 0 { -102 } else { 0 };
            let code = server.code(other, opcode, &record);
            assert_eq!(code, expected, "opcode {opcode} with {granted}");
        }
        for (opcode, record) in [
            (SYNC, vec![text(&path)]),
            (ADD_WATCH, vec![text(&path), int(0)]),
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
    assert_eq!(server.code(owner, CREATE, &record), 0);
    assert_eq!(server.code(root, GET_DATA, &[text("/a"), vec![0]]), -102);
    assert_eq!(add_auth(&mut server, root, "super:secret"), 0);
    assert_eq!(server.code(root, GET_DATA, &[text("/a"), vec![0]]), 0);
    let config_node = [text("/zookeeper/config"), text("x"), int(-1)];
    assert_eq!(server.code(owner, SET_DATA, &config_node), -102);
    assert_eq!(server.code(root, SET_DATA, &config_node), 0);
    let record = [text("/b"), text(""), auth_with_null_id(), int(0)];
    assert_eq!(server.code(root, CREATE, &record), 0);
    let digest = acl(&[(31, "digest", "super:lK75jTNcA+U9vtVEw5vB51mj/w4=")]);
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
    assert_eq!(server.code(conn, PING, &[]), 0);
}

#[test]
fn identities_belong_to_a_connection_and_not_to_its_session() {
    let mut server = Standalone::start();
    let client = server.connect();
    assert_eq!(add_auth(&mut server, client.conn, "u:p"), 0);
    let record = [text("/a"), text(""), auth_with_null_id(), int(0)];
    assert_eq!(server.code(client.conn, CREATE, &record), 0);
    let back = server
        .connect_as(client.session, &client.password)
        .expect("it is resumed");
    assert_eq!(
        server.code(back.conn, GET_DATA, &[text("/a"), vec![0]]),
        -102
    );
    assert_eq!(add_auth(&mut server, back.conn, "u:p"), 0);
    assert_eq!(server.code(back.conn, GET_DATA, &[text("/a"), vec![0]]), 0);
}
