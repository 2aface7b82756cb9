//! Stat fields, sequential names, znode types and quotas. Source: `client-protocol.md` §6.

use crate::support::*;
use replica::ConnId;
use std::time::Duration;
use zk_proto::Response;

#[test]
fn a_created_node_is_read_back_with_its_stat() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let created = server.ask(&mut client, &create("/a", b"v1", 0));
    assert_eq!(created[0].response(), Response::Path(Some("/a".into())));
    let read = server.ask(&mut client, &get("/a", false));
    let Response::Data { data, stat } = read[0].response() else {
        panic!("data")
    };
    assert_eq!(data.as_deref(), Some(&b"v1"[..]));
    assert_eq!(
        (stat.version, stat.data_length, stat.num_children),
        (0, 2, 0)
    );
    assert_eq!(stat.czxid, stat.mzxid);
}

/// The Stat of a node, as 68 bytes.
fn stat(server: &mut Standalone, conn: ConnId, path: &str) -> Vec<u8> {
    let reply = server.call(conn, EXISTS, &[text(path), no_watch()]);
    assert_eq!(reply.err, 0, "{path} exists");
    reply.body
}

/// version, cversion, aversion, dataLength and numChildren of a node.
fn stat_counters(server: &mut Standalone, conn: ConnId, path: &str) -> [i32; 5] {
    let stat = stat(server, conn, path);
    [VERSION, CVERSION, AVERSION, DATA_LENGTH, NUM_CHILDREN].map(|at| int_at(&stat, at))
}

/// The path that a creation was answered with.
fn created(server: &mut Standalone, conn: ConnId, path: &str, flags: i32) -> String {
    let reply = server.call(conn, CREATE, &create_record(path, flags));
    assert_eq!(reply.err, 0, "{path} is created");
    String::from_utf8(reply.body[4..].to_vec()).expect("a path")
}

#[test]
fn a_fresh_server_has_the_documented_nodes() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    assert_eq!(stat_counters(&mut server, conn, "/"), [0, -1, 0, 0, 1]);
    assert_eq!(
        stat_counters(&mut server, conn, "/zookeeper"),
        [0, -2, 0, 0, 2]
    );
    assert_eq!(stat_counters(&mut server, conn, "/zookeeper/quota"), [0; 5]);
    assert_eq!(
        stat_counters(&mut server, conn, "/zookeeper/config"),
        [0, 0, -1, 0, 0]
    );
    for path in ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
        let bytes = stat(&mut server, conn, path);
        assert_eq!(long_at(&bytes, CZXID), 0, "czxid of {path}");
        let reply = server.call(conn, GET_ACL, &[text(path)]);
        let perms = if path.ends_with("config") { 1 } else { 31 };
        assert_eq!(
            reply.body[..27],
            acl(&[(perms, "world", "anyone")]),
            "{path}"
        );
    }
}

#[test]
fn built_in_znodes_accept_data_and_children() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.set_data(conn, "/", "x");
    server.set_data(conn, "/zookeeper", "x");
    server.create_node(conn, "/zookeeper/foo");
    server.call_ok(conn, DELETE, &[text("/zookeeper/foo"), int(-1)]);
    assert_eq!(
        stat_counters(&mut server, conn, "/zookeeper"),
        [1, 0, 0, 1, 2]
    );
}

#[test]
fn each_write_updates_only_its_documented_stat_fields() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.create_node(conn, "/p");
    let p = long_at(&stat(&mut server, conn, "/p"), CZXID);
    let time = wall(server.now).0;
    server.advance(Duration::from_millis(500));
    server.create_node(conn, "/p/a");
    let parent = stat(&mut server, conn, "/p");
    assert_eq!(long_at(&parent, MZXID), p, "mzxid of the parent stays");
    assert_eq!(long_at(&parent, MTIME), time, "and its mtime");
    assert_eq!(long_at(&parent, PZXID), p + 1, "its pzxid does not");
    assert_eq!(stat_counters(&mut server, conn, "/p"), [0, 1, 0, 0, 1]);
    let child = stat(&mut server, conn, "/p/a");
    assert_eq!(
        [CZXID, MZXID, PZXID].map(|at| long_at(&child, at)),
        [p + 1; 3]
    );
    assert_eq!(
        [CTIME, MTIME].map(|at| long_at(&child, at)),
        [time + 500; 2]
    );

    server.advance(Duration::from_millis(500));
    server.set_data(conn, "/p/a", "");
    let child = stat(&mut server, conn, "/p/a");
    assert_eq!(
        [CZXID, MZXID, PZXID].map(|at| long_at(&child, at)),
        [p + 1, p + 2, p + 1]
    );
    assert_eq!(
        [CTIME, MTIME].map(|at| long_at(&child, at)),
        [time + 500, time + 1_000]
    );
    assert_eq!(
        stat_counters(&mut server, conn, "/p/a"),
        [1, 0, 0, 0, 0],
        "the same data"
    );

    server.call_ok(conn, SET_ACL, &[text("/p/a"), world_acl(), int(-1)]);
    let after = stat(&mut server, conn, "/p/a");
    assert_eq!(int_at(&after, AVERSION), 1);
    assert_eq!(
        (&after[..AVERSION], &after[EPHEMERAL_OWNER..]),
        (&child[..AVERSION], &child[EPHEMERAL_OWNER..])
    );

    server.call_ok(conn, DELETE, &[text("/p/a"), int(-1)]);
    let parent = stat(&mut server, conn, "/p");
    assert_eq!(long_at(&parent, PZXID), p + 4);
    assert_eq!(stat_counters(&mut server, conn, "/p"), [0, 2, 0, 0, 0]);
}

#[test]
fn a_suffix_counts_creations_of_any_kind_and_is_shared_by_all_prefixes() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.create_node(conn, "/p");
    assert_eq!(
        created(&mut server, conn, "/p/x-", SEQUENTIAL),
        "/p/x-0000000000"
    );
    server.create_node(conn, "/p/plain");
    server.call_ok(conn, DELETE, &[text("/p/plain"), int(-1)]);
    assert_eq!(
        created(&mut server, conn, "/p/y-", EPHEMERAL_SEQUENTIAL),
        "/p/y-0000000002"
    );
    assert_eq!(
        created(&mut server, conn, "/p/", SEQUENTIAL),
        "/p/0000000003"
    );
    assert_eq!(
        created(&mut server, conn, "/p", SEQUENTIAL),
        "/p0000000001",
        "the root's"
    );
    let failing = [create_record("/p/z-", SEQUENTIAL).concat(), text("/none")];
    let parts = [
        multi_header(CREATE),
        failing[0].clone(),
        multi_header(DELETE),
        failing[1].clone(),
        int(-1),
        multi_end(),
    ];
    assert_eq!(server.code(conn, MULTI, &parts), 0, "it fails in its parts");
    assert_eq!(
        created(&mut server, conn, "/p/z-", SEQUENTIAL),
        "/p/z-0000000004"
    );
    for path in ["/q", "/q/1", "/q/2", "/q/3", "/q/4", "/q/5"] {
        server.call_ok(conn, CREATE, &create_record(path, PERSISTENT));
    }
    server.call_ok(conn, DELETE, &[text("/q/1"), int(-1)]);
    assert_eq!(stat_counters(&mut server, conn, "/q"), [0, 6, 0, 0, 4]);
    assert_eq!(
        created(&mut server, conn, "/q/", SEQUENTIAL),
        "/q/0000000005"
    );
}

#[test]
fn ephemerals_have_an_owner_and_no_children() {
    let mut server = Standalone::start();
    let client = server.connect();
    let conn = client.conn;
    server.call_ok(conn, CREATE, &create_record("/e", EPHEMERAL));
    assert_eq!(
        long_at(&stat(&mut server, conn, "/e"), EPHEMERAL_OWNER),
        client.session.0
    );
    for flags in 0..5 {
        server.call_fails(
            conn,
            CREATE,
            &create_record("/e/x", flags),
            NO_CHILDREN_FOR_EPHEMERALS,
        );
    }
    server.call_ok(conn, CREATE_CONTAINER, &create_record("/c", PERSISTENT));
    let actual = server.code(conn, CREATE, &create_record("/c/e", EPHEMERAL));
    assert_eq!(actual, 0, "below a container");
}

#[test]
fn closing_a_session_deletes_its_ephemerals_in_one_transaction() {
    let mut server = Standalone::start();
    let (owner, other) = (server.connect().conn, server.connect().conn);
    server.create_node(other, "/p");
    for path in ["/p/a", "/p/b", "/c"] {
        server.call_ok(owner, CREATE, &create_record(path, EPHEMERAL));
    }
    let end = server.call(owner, CLOSE_SESSION, &[]);
    for path in ["/p/a", "/p/b", "/c"] {
        server.call_fails(other, EXISTS, &[text(path), no_watch()], NO_NODE);
    }
    for path in ["/p", "/"] {
        assert_eq!(
            long_at(&stat(&mut server, other, path), PZXID),
            end.zxid,
            "{path}"
        );
    }
    assert_eq!(
        server.replica.applied().0,
        u64::try_from(end.zxid).expect("a zxid")
    );
}

#[test]
fn containers_and_ttl_nodes_show_no_owner_and_are_reaped_when_due() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.call_ok(conn, CREATE_CONTAINER, &create_record("/c", PERSISTENT));
    server.call_ok(conn, CREATE, &create_record("/flag", CONTAINER));
    let ttl = [text("/t"), text(""), world_acl(), int(5), long(1_000)];
    server.call_ok(conn, CREATE_TTL, &ttl);
    server.call_ok(conn, CREATE_CONTAINER, &create_record("/empty", PERSISTENT));
    for path in ["/c", "/flag", "/t", "/empty"] {
        assert_eq!(
            long_at(&stat(&mut server, conn, path), EPHEMERAL_OWNER),
            0,
            "{path}"
        );
    }
    for parent in ["/c", "/flag", "/t"] {
        let child = format!("{parent}/x");
        server.create_node(conn, &child);
    }
    let live_for = |server: &mut Standalone, seconds: u64| {
        for _ in 0..seconds / 5 {
            server.advance(Duration::from_secs(5));
            server.send(conn, &frame(PING_XID, PING, &[]));
        }
    };
    live_for(&mut server, 125);
    for path in ["/c", "/flag", "/t"] {
        server.call_ok(conn, DELETE, &[text(format!("{path}/x")), int(-1)]);
    }
    server.call_ok(conn, ADD_WATCH, &[text("/c"), int(MODE_PERSISTENT)]);
    live_for(&mut server, 125);
    for path in ["/c", "/flag", "/t"] {
        let actual = server.code(conn, EXISTS, &[text(path), no_watch()]);
        assert_eq!(actual, NO_NODE, "{path}");
    }
    let actual = server.code(conn, EXISTS, &[text("/empty"), no_watch()]);
    assert_eq!(actual, 0, "a container that never had a child stays");
}

#[test]
fn a_quota_counts_what_is_below_its_path() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    server.create_node(conn, "/q");
    server.create_node(conn, "/q/before");
    server.set_data(conn, "/q/before", "12345");
    for path in ["/zookeeper/quota/q", "/zookeeper/quota/q/zookeeper_limits"] {
        let record = [text(path), text("count=2,bytes=-1"), world_acl(), int(0)];
        server.call_ok(conn, CREATE, &record);
    }
    let stats = "/zookeeper/quota/q/zookeeper_stats";
    let record = [text(stats), text("count=0,bytes=0"), world_acl(), int(0)];
    server.call_ok(conn, CREATE, &record);
    let usage = |server: &mut Standalone| {
        let reply = server.call(conn, GET_DATA, &[text(stats), no_watch()]);
        let length = usize::try_from(int_at(&reply.body, 0)).expect("data");
        let stat = &reply.body[4 + length..];
        assert_eq!(int_at(stat, VERSION), 0, "its version stays");
        String::from_utf8(reply.body[4..4 + length].to_vec()).expect("text")
    };
    assert_eq!(usage(&mut server), "count=2,bytes=5");
    server.create_node(conn, "/q/more");
    server.set_data(conn, "/q/more", "123");
    assert_eq!(
        usage(&mut server),
        "count=3,bytes=8",
        "a soft limit only logs"
    );
}

#[test]
fn a_hard_limit_refuses_where_quotas_are_enforced() {
    let mut config = config();
    config.enforce_quota = true;
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let conn = server.connect().conn;
    server.create_node(conn, "/q");
    server.create_node(conn, "/zookeeper/quota/q");
    let limits = "count=-1,bytes=-1=;byteHardLimit=4;countHardLimit=2";
    for (name, data) in [("zookeeper_limits", limits), ("zookeeper_stats", "")] {
        let path = format!("/zookeeper/quota/q/{name}");
        let record = [text(path), text(data), world_acl(), int(0)];
        server.call_ok(conn, CREATE, &record);
    }
    server.create_node(conn, "/q/a");
    server.call_fails(
        conn,
        CREATE,
        &create_record("/q/b", PERSISTENT),
        QUOTA_EXCEEDED,
    );
    server.call_fails(
        conn,
        SET_DATA,
        &[text("/q/a"), text("12345"), int(9)],
        QUOTA_EXCEEDED,
    );
    server.call_fails(
        conn,
        SET_DATA,
        &[text("/q/a"), text("1234"), int(9)],
        BAD_VERSION,
    );
    server.set_data(conn, "/q/a", "1234");
}
