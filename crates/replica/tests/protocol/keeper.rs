//! ClickHouse Keeper's extensions. Source: `docs/formats/client-extensions.md`.

use crate::support::*;
use replica::io::Input;
use std::assert_matches;
use zk_proto::{
    KeeperRead, KeeperResult, ListFilter, OpCode, OpResult, PageRequest, ReadOp, ReplyHeader,
    Request, Response,
};
use zk_types::{
    CreateCall, CreateOp, ErrorCode, KeeperOp, Op, Perms, RawAcl, SessionId, Stat, WallTime, Zxid,
};

fn create_if_not_exists(path: &str, flags: i32) -> Op<'_> {
    Op::Create(CreateOp {
        call: CreateCall::IfNotExists,
        path: Some(path.into()),
        data: Some(b"x".into()),
        acl: open_acl(),
        flags,
        ttl_ms: -1,
    })
}

fn delete_recursive(path: &str, nodes_max: u32) -> Op<'_> {
    Op::Keeper(KeeperOp::DeleteRecursive {
        path: Some(path.into()),
        nodes_max,
    })
}

fn try_delete(path: &str, version: i32) -> Op<'_> {
    Op::Keeper(KeeperOp::TryDelete {
        path: Some(path.into()),
        version,
    })
}

fn check_not_exists(path: &str) -> Op<'_> {
    Op::Keeper(KeeperOp::CheckNotExists {
        path: Some(path.into()),
        version: -1,
    })
}

fn list(path: &str, filter: ListFilter) -> Request<'_> {
    Request::Keeper(KeeperRead::List {
        path: Some(path.into()),
        watch: false,
        filter,
    })
}

/// The only reply, as its `Debug` text or its error code.
fn reply_text(received: &[Received]) -> String {
    assert_eq!(received.len(), 1, "{received:?}");
    match received[0].err() {
        0 => format!("{:?}", received[0].response()),
        err => format!("{err}"),
    }
}

fn only_code(received: &[Received]) -> i32 {
    assert_eq!(received.len(), 1, "{received:?}");
    received[0].err()
}

/// A client that has enabled the extensions by reading the feature flags.
fn keeper_client(server: &mut Standalone) -> Client {
    let mut client = server.connect();
    server.ask(&mut client, &get("/keeper/feature_flags", false));
    client
}

fn with_tree() -> (Standalone, Client) {
    let mut server = Standalone::start();
    let mut client = keeper_client(&mut server);
    for path in ["/a", "/a/b", "/a/b/c", "/a/d"] {
        server.ask(&mut client, &create(path, b"data", 0));
    }
    server.ask(&mut client, &create("/a/e", b"", EPHEMERAL));
    (server, client)
}

#[test]
fn keeper_flags_and_version_are_readable_but_not_listed() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let data = |received: &[Received]| {
        let Response::Data { data, .. } = received[0].response() else {
            panic!("data")
        };
        data.expect("it is not null").to_vec()
    };
    let flags = server.ask(&mut client, &get("/keeper/feature_flags", false));
    assert_eq!(data(&flags), [0b1111_1111, 0b1111_1110]);
    let bytes_max = server.ask(&mut client, &get("/keeper/max_request_size", false));
    assert_eq!(data(&bytes_max), b"67108864");
    let version = server.ask(&mut client, &get("/keeper/api_version", false));
    assert_eq!(data(&version), b"3");
    let children = get_children("/", false);
    assert_eq!(
        reply_text(&server.ask(&mut client, &children)),
        r#"Names(["zookeeper"])"#,
        "no list shows them"
    );
    assert_eq!(
        server.ask(&mut client, &get("/keeper", false))[0].err(),
        NO_NODE,
        "the parent does not exist, so that clients create it"
    );
    for path in ["/keeper", "/keeper/own"] {
        server.assert_ok(&mut client, &create(path, b"", 0));
    }
}

#[test]
fn multi_read_extensions_need_the_feature_flags_to_be_read() {
    let (mut server, _) = with_tree();
    let mut client = server.connect();
    let reads = Request::MultiRead(vec![
        ReadOp::Exists {
            path: Some("/a/d".into()),
            watch: true,
        },
        ReadOp::Exists {
            path: Some("/none".into()),
            watch: true,
        },
        ReadOp::Keeper(KeeperRead::List {
            path: Some("/a".into()),
            watch: true,
            filter: ListFilter::Ephemeral,
        }),
    ]);
    let received = server.ask(&mut client, &reads);
    assert_eq!(only_code(&received), MARSHALLING_ERROR);
    server.ask(&mut client, &get("/keeper/feature_flags", false));
    let received = server.ask(&mut client, &reads);
    let Response::Multi(results) = received[0].response() else {
        panic!("results")
    };
    assert_matches!(results[0], OpResult::Exists { .. });
    assert_eq!(
        results[1],
        OpResult::Keeper(KeeperResult::FailedRead(OpCode::Exists, ErrorCode::NoNode)),
        "the others are answered nevertheless"
    );
    assert_matches!(&results[2], OpResult::GetChildren2 { children, .. } if children[..] == ["e"]);
    let received = server.ask(&mut client, &set("/a/d", b"new", -1));
    assert_eq!(event_of(&received[0]), "NodeDataChanged /a/d");
    let received = server.ask(&mut client, &create("/none", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeCreated /none");
}

#[test]
fn reading_the_keeper_parent_enables_no_extensions() {
    let (mut server, _) = with_tree();
    let mut client = server.connect();
    server.ask(&mut client, &get("/keeper", false));
    let reads = Request::MultiRead(vec![ReadOp::GetData {
        path: Some("/none".into()),
        watch: false,
    }]);
    let received = server.ask(&mut client, &reads);
    let failed = vec![OpResult::Failed(ErrorCode::NoNode)];
    assert_eq!(received[0].response(), Response::Multi(failed));
}

#[test]
fn keeper_operations_are_unknown_until_the_flags_are_read() {
    let (mut server, _) = with_tree();
    let mut client = server.connect();
    server.ask(&mut client, &get("/vivarium/features", false));
    for part in [
        create_if_not_exists("/new", 0),
        delete_recursive("/a", 100),
        try_delete("/a/d", -1),
        check_not_exists("/none"),
    ] {
        let Request::Write(first) = create("/first", b"", 0) else {
            panic!("a creation is a write")
        };
        let multi = Request::Write(Op::Multi(vec![first, part]));
        let received = server.ask(&mut client, &multi);
        assert_eq!(only_code(&received), MARSHALLING_ERROR);
    }
    for request in [
        Request::Write(delete_recursive("/a", 100)),
        Request::Write(create_if_not_exists("/new", 0)),
        list("/a", ListFilter::All),
    ] {
        let mut client = server.connect();
        let received = server.ask(&mut client, &request);
        assert_eq!(received[0].err(), UNIMPLEMENTED);
        assert_eq!(received[0].zxid(), ReplyHeader::NO_ZXID);
        assert!(server.closed.contains(&client.conn), "{request:?}");
    }
    server.assert_ok(&mut client, &get("/a/d", false));
    server.assert_code(&mut client, &get("/first", false), NO_NODE);
}

#[test]
fn children_are_listed_by_their_kind() {
    let (mut server, mut client) = with_tree();
    let mut names = |filter| {
        let received = server.ask(&mut client, &list("/a", filter));
        let Response::NamesStat { mut names, stat } = received[0].response() else {
            panic!("names")
        };
        assert_eq!(stat.num_children, 3);
        names.sort();
        names.join(" ")
    };
    assert_eq!(names(ListFilter::All), "b d e");
    assert_eq!(names(ListFilter::Persistent), "b d");
    assert_eq!(names(ListFilter::Ephemeral), "e");
}

#[test]
fn children_are_listed_with_their_stats_and_data() {
    let (mut server, mut client) = with_tree();
    let mut details = |stats, data| {
        let request = Request::Keeper(KeeperRead::ListWithStatsAndData {
            path: Some("/a/b".into()),
            watch: false,
            filter: ListFilter::All,
            stats,
            data,
        });
        let received = server.ask(&mut client, &request);
        let Response::Details(details) = received[0].response() else {
            panic!("details")
        };
        assert_eq!(details.names, ["c"]);
        (
            details.stats.iter().map(|stat| stat.data_length).collect(),
            details.data.iter().flatten().map(|data| data.len()).sum(),
        )
    };
    assert_eq!(details(false, false), (vec![], 0));
    assert_eq!(details(true, false), (vec![4], 0));
    assert_eq!(details(true, true), (vec![4], 4));
}

#[test]
fn listings_respect_acls() {
    let (mut server, mut client) = with_tree();
    server.ask(&mut client, &get("/vivarium/features", false));
    for path in ["/a/secret", "/secret"] {
        let owner = RawAcl {
            perms: Perms::ALL,
            scheme: Some("digest".into()),
            id: Some("somebody:else".into()),
        };
        let op = Op::Create(CreateOp {
            call: CreateCall::Create,
            path: Some(path.into()),
            data: Some(b"secret".into()),
            acl: Some(vec![owner]),
            flags: 0,
            ttl_ms: -1,
        });
        assert_eq!(
            reply_text(&server.ask(&mut client, &Request::Write(op)))[..5],
            *"Path("
        );
    }
    let page = |path: &'static str| {
        Request::GetChildrenPage(PageRequest {
            path: Some(path.into()),
            watch: false,
            names_max: 4,
            before: 0,
            after: None,
        })
    };
    let in_full = |path: &'static str, stats, data| {
        Request::Keeper(KeeperRead::ListWithStatsAndData {
            path: Some(path.into()),
            watch: false,
            filter: ListFilter::All,
            stats,
            data,
        })
    };
    let recursive = |path: &'static str| {
        Request::Keeper(KeeperRead::ListRecursive {
            path: Some(path.into()),
            paths_max: 100,
        })
    };
    for (request, code) in [
        (page("/secret"), NO_AUTH),
        (list("/secret", ListFilter::All), NO_AUTH),
        (in_full("/secret", false, false), NO_AUTH),
        (recursive("/secret"), NO_AUTH),
        (page("/a"), 0),
        (list("/a", ListFilter::All), 0),
        (in_full("/a", false, false), 0),
        (in_full("/a", true, false), NO_AUTH),
        (in_full("/a", false, true), NO_AUTH),
        (list("/a", ListFilter::Persistent), NO_AUTH),
    ] {
        let received = server.ask(&mut client, &request);
        assert_eq!(received[0].err(), code, "{request:?}");
    }
    let paths = reply_text(&server.ask(&mut client, &recursive("/a")));
    assert!(
        paths.contains("/a/b/c") && !paths.contains("secret"),
        "{paths}"
    );
}

#[test]
fn descendants_are_listed_parents_first_and_no_more_than_asked_for() {
    let (mut server, mut client) = with_tree();
    let mut paths = |paths_max| {
        let request = Request::Keeper(KeeperRead::ListRecursive {
            path: Some("/a".into()),
            paths_max,
        });
        let received = server.ask(&mut client, &request);
        let Response::Names(names) = received[0].response() else {
            panic!("names")
        };
        names.into_iter().map(|name| name.into_owned()).collect()
    };
    let mut all: Vec<String> = paths(100);
    assert_eq!(all.pop().as_deref(), Some("/a/b/c"), "it is the deepest");
    all.sort();
    assert_eq!(all, ["/a/b", "/a/d", "/a/e"]);
    assert_eq!(paths(2).len(), 2);
}

#[test]
fn a_multi_read_may_list_descendants() {
    let (mut server, mut client) = with_tree();
    let list = |path: &'static str, paths_max| {
        ReadOp::Keeper(KeeperRead::ListRecursive {
            path: Some(path.into()),
            paths_max,
        })
    };
    let reads = vec![list("/a/b", 9), list("/a", 2), list("/none", 9)];
    let received = server.ask(&mut client, &Request::MultiRead(reads));
    let Response::Multi(results) = received[0].response() else {
        panic!("results")
    };
    let children = vec!["/a/b/c".into()];
    assert_eq!(results[0], OpResult::GetChildren { children });
    assert_matches!(&results[1], OpResult::GetChildren { children } if children.len() == 2);
    let failed = KeeperResult::FailedRead(OpCode::ListRecursive, ErrorCode::NoNode);
    assert_eq!(results[2], OpResult::Keeper(failed));
}

/// The paths that an answer lists, sorted.
fn listed(received: &[Received]) -> Vec<String> {
    let Response::Names(names) = received[0].response() else {
        panic!("names")
    };
    let mut names: Vec<String> = names.into_iter().map(|name| name.into_owned()).collect();
    names.sort();
    names
}

#[test]
fn a_list_of_very_many_descendants_lets_others_be_served_meanwhile() {
    let mut server = Standalone::start();
    create_children(&mut server, 150_000, 6);
    let (mut client, mut other) = (keeper_client(&mut server), server.connect());
    let list = Request::Keeper(KeeperRead::ListRecursive {
        path: Some("/wide".into()),
        paths_max: u32::MAX,
    });
    for (client, request) in [(&mut client, &list), (&mut other, &get("/wide", false))] {
        let bytes = client.encode(request);
        let conn = client.conn;
        server.deliver(conn, &bytes);
    }
    server.input(Input::BatchEnd);
    assert_eq!(server.receive(&mut other).len(), 1);
    assert!(
        server.receive(&mut client).is_empty(),
        "there is more to list"
    );
    server.run();
    let received = server.receive(&mut client);
    let all = listed(&received);
    assert_eq!((all.len(), &*all[0]), (150_000, "/wide/000000"));

    // The first client has not read its reply, so a second one would pause it.
    let mut client = keeper_client(&mut server);
    let mut both = client.encode(&list);
    both.extend(client.encode(&delete("/wide/000000")));
    server.deliver(client.conn, &both);
    server.advance(std::time::Duration::ZERO);
    let received = server.receive(&mut client);
    assert_eq!(received.len(), 2);
    assert_eq!(listed(&received[..1])[0], "/wide/000000");
}

#[test]
fn keeper_clients_create_ttl_nodes_and_containers_without_extended_types() {
    let mut config = config();
    config.extended_types = false;
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let (mut keeper, mut other) = (keeper_client(&mut server), server.connect());
    let create = |path: &'static str, call, flags| {
        Op::Create(CreateOp {
            call,
            path: Some(path.into()),
            data: None,
            acl: open_acl(),
            flags,
            ttl_ms: if call == CreateCall::Ttl { 60_000 } else { -1 },
        })
    };
    let ttl = |path| create(path, CreateCall::Ttl, TTL);
    let mut ask = |client: &mut Client, op| server.ask(client, &Request::Write(op))[0].clone();
    assert_eq!(ask(&mut other, ttl("/a")).err(), UNIMPLEMENTED);
    for op in [ttl("/a"), create("/c", CreateCall::Container, CONTAINER)] {
        let received = ask(&mut keeper, op);
        assert_matches!(received.response(), Response::PathStat { .. });
    }
    let multi = |path| Op::Multi(vec![create("/m", CreateCall::Create, 0), ttl(path)]);
    let failed = |code| OpResult::Failed(code);
    assert_eq!(
        ask(&mut other, multi("/b")).response(),
        Response::Multi(vec![OpResult::RolledBack, failed(ErrorCode::Unimplemented)])
    );
    let received = ask(&mut keeper, multi("/b"));
    let Response::Multi(results) = received.response() else {
        panic!("results")
    };
    assert_matches!(results[1], OpResult::Create2 { .. });
}

#[test]
fn a_recursive_delete_is_atomic_and_fires_every_watch() {
    let (mut server, mut client) = with_tree();
    let mut other = keeper_client(&mut server);
    let watch = Request::AddWatch {
        path: Some("/a".into()),
        mode: zk_proto::AddWatchMode::PersistentRecursive,
    };
    server.ask(&mut other, &watch);
    let delete = Request::Write(delete_recursive("/a", 4));
    let received = server.ask(&mut client, &delete);
    assert_eq!(only_code(&received), NOT_EMPTY, "there are five");
    let delete = Request::Write(delete_recursive("/a", 5));
    assert_eq!(reply_text(&server.ask(&mut client, &delete)), "Void");
    let events: Vec<String> = server
        .receive(&mut other)
        .iter()
        .map(|received| event_of(received).to_owned())
        .collect();
    assert_eq!(
        events,
        ["/a/e", "/a/d", "/a/b/c", "/a/b", "/a"].map(|path| format!("NodeDeleted {path}"))
    );
    let received = server.ask(&mut client, &get("/a", false));
    assert_eq!(only_code(&received), NO_NODE);
    assert_eq!(
        reply_text(&server.ask(&mut client, &delete)),
        "Void",
        "what is gone may be deleted again"
    );
    let delete = Request::Write(delete_recursive("/zookeeper", 100));
    assert_eq!(only_code(&server.ask(&mut client, &delete)), BAD_ARGUMENTS);
}

#[test]
fn create_if_not_exists_is_idempotent() {
    let mut server = Standalone::start();
    let mut client = keeper_client(&mut server);
    for _ in 0..2 {
        let request = Request::Write(create_if_not_exists("/a", 0));
        assert_eq!(
            reply_text(&server.ask(&mut client, &request)),
            r#"Path(Some("/a"))"#
        );
    }
    for (path, flags, err) in [("/a/s-", 2, "-8"), ("/none/b", 0, "-101")] {
        let request = Request::Write(create_if_not_exists(path, flags));
        assert_eq!(reply_text(&server.ask(&mut client, &request)), err);
    }
}

#[test]
fn try_delete_succeeds_when_it_cannot_delete() {
    let (mut server, mut client) = with_tree();
    for (path, version) in [("/a", -1), ("/a/d", 7), ("/none", -1), ("/none/b", -1)] {
        let request = Request::Write(try_delete(path, version));
        assert_eq!(reply_text(&server.ask(&mut client, &request)), "Void");
    }
    let request = Request::Write(try_delete("/a/d", 0));
    assert_eq!(reply_text(&server.ask(&mut client, &request)), "Void");
    let received = server.ask(&mut client, &get("/a/d", false));
    assert_eq!(only_code(&received), NO_NODE);
}

#[test]
fn checks_work_as_reads_and_as_guards_in_a_multi() {
    let (mut server, mut client) = with_tree();
    let not_exists = |path: &'static str, version| {
        Request::Keeper(KeeperRead::CheckNotExists {
            path: Some(path.into()),
            version,
        })
    };
    for (path, version, answer) in [("/a", -1, "-110"), ("/a", 3, "Void"), ("/none", -1, "Void")] {
        let received = server.ask(&mut client, &not_exists(path, version));
        assert_eq!(reply_text(&received), answer);
    }
    let any = Stat {
        czxid: Zxid(u64::MAX),
        mzxid: Zxid(u64::MAX),
        ctime: WallTime(-1),
        mtime: WallTime(-1),
        version: -1,
        cversion: -1,
        aversion: -1,
        ephemeral_owner: SessionId(-1),
        data_length: -1,
        num_children: -1,
        pzxid: Zxid(u64::MAX),
    };
    let check_stat = |num_children| Stat {
        num_children,
        ..any
    };
    let guarded = |stat| {
        Request::Write(Op::Multi(vec![
            check_not_exists("/new"),
            create_if_not_exists("/a", 0),
            create_if_not_exists("/a/b/new", 0),
            Op::Keeper(KeeperOp::CheckStat {
                path: Some("/a/b".into()),
                version: -1,
                stat,
            }),
            try_delete("/a", -1),
            delete_recursive("/a/b", 9),
            check_not_exists("/a/b"),
        ]))
    };
    let received = server.ask(&mut client, &guarded(check_stat(1)));
    let Response::Multi(results) = received[0].response() else {
        panic!("results")
    };
    assert_eq!(
        results[3],
        OpResult::Failed(zk_types::ErrorCode::BadVersion),
        "the part before it has made a second child"
    );
    let received = server.ask(&mut client, &guarded(check_stat(2)));
    let created = |path: &'static str| KeeperResult::CreateIfNotExists { path: path.into() };
    let expected = [
        KeeperResult::CheckNotExists,
        created("/a"),
        created("/a/b/new"),
        KeeperResult::CheckStat,
        KeeperResult::TryDelete,
        KeeperResult::DeleteRecursive,
        KeeperResult::CheckNotExists,
    ];
    assert_eq!(
        received[0].response(),
        Response::Multi(expected.map(OpResult::Keeper).to_vec())
    );
    let check = Request::Keeper(KeeperRead::CheckStat {
        path: Some("/a".into()),
        version: 0,
        stat: check_stat(2),
    });
    assert_eq!(reply_text(&server.ask(&mut client, &check)), "Void");
    let received = server.ask(&mut client, &get("/a/b", false));
    assert_eq!(only_code(&received), NO_NODE);
}

#[test]
fn keeper_transactions_survive_a_restart() {
    let (mut server, mut client) = with_tree();
    server.ask(
        &mut client,
        &Request::Write(Op::Multi(vec![
            delete_recursive("/a/b", 9),
            create_if_not_exists("/kept", 0),
            try_delete("/a/d", -1),
            check_not_exists("/a/d"),
        ])),
    );
    let mut server = server.restart(config());
    let mut client = keeper_client(&mut server);
    for (path, answer) in [("/a/b", "-101"), ("/a/d", "-101"), ("/a/b/c", "-101")] {
        assert_eq!(
            reply_text(&server.ask(&mut client, &get(path, false))),
            answer
        );
    }
    server.assert_ok(&mut client, &get("/kept", false));
}

/// Creates `/wide` with `count` children.
fn create_children(server: &mut Standalone, count: usize, name_length: usize) {
    let mut client = keeper_client(server);
    server.ask(&mut client, &create("/wide", b"", 0));
    let paths: Vec<String> = (0..count)
        .map(|child| format!("/wide/{child:0>name_length$}"))
        .collect();
    for some in paths.chunks(800_000 / (name_length + 60)) {
        let ops = some.iter().map(|path| create_if_not_exists(path, 0));
        let made = server.ask(&mut client, &Request::Write(Op::Multi(ops.collect())));
        assert_eq!(made[0].err(), 0);
        let (conn, bytes) = (client.conn, usize::MAX);
        server.input(Input::ClientSent { conn, bytes });
    }
}

#[test]
fn a_multi_read_that_visits_too_many_children_is_rejected() {
    let mut server = Standalone::start();
    let mut client = keeper_client(&mut server);
    create_children(&mut server, 5_000, 4);
    let mut lists = |count| {
        let list = ReadOp::Keeper(KeeperRead::List {
            path: Some("/wide".into()),
            watch: false,
            filter: ListFilter::Ephemeral,
        });
        let parts = (0..count).map(|_| list.clone()).collect();
        server.ask(&mut client, &Request::MultiRead(parts))[0].err()
    };
    assert_eq!(lists(400), 0);
    assert_eq!(lists(450), MARSHALLING_ERROR);
}

#[test]
fn a_list_with_stats_counts_names_and_stats_too() {
    let mut server = Standalone::start();
    let mut client = keeper_client(&mut server);
    create_children(&mut server, 2_065, 64_986);
    let with = |stats, data| {
        Request::Keeper(KeeperRead::ListWithStatsAndData {
            path: Some("/wide".into()),
            watch: false,
            filter: ListFilter::All,
            stats,
            data,
        })
    };
    server.assert_code(&mut client, &with(true, false), MARSHALLING_ERROR);
    server.assert_ok(&mut client, &with(false, true));
}

#[test]
fn keeper_clients_may_send_longer_multi_reads() {
    let mut server = Standalone::start();
    let (mut keeper, mut other) = (keeper_client(&mut server), server.connect());
    let part = ReadOp::GetData {
        path: Some("/missing".into()),
        watch: false,
    };
    let many = Request::MultiRead(vec![part; 60_000]);
    let received = server.ask(&mut keeper, &many);
    let Response::Multi(results) = received[0].response() else {
        panic!("results")
    };
    assert_eq!(results.len(), 60_000);
    assert!(server.ask(&mut other, &many).is_empty());
    let path = format!("/{}", "a".repeat(1_100_000));
    let received = server.ask(&mut keeper, &get(&path, false));
    assert_eq!(only_code(&received), BAD_ARGUMENTS);
    let data = vec![7; 1_100_000];
    let received = server.ask(&mut keeper, &create("/large", &data, 0));
    assert_eq!(only_code(&received), BAD_ARGUMENTS);
    assert_eq!(server.closed, [other.conn], "the Keeper client stays");
}

#[test]
fn incomplete_long_frames_share_a_memory_limit() {
    let mut server = Standalone::start();
    let clients: Vec<Client> = (0..3).map(|_| keeper_client(&mut server)).collect();
    let mut begun = int(64 << 20);
    begun.resize(60 << 20, 0);
    for (client, sent) in clients.iter().zip([60 << 20, 40 << 20, 40 << 20]) {
        assert!(server.closed.is_empty());
        assert!(server.send(client.conn, &begun[..sent]).is_empty());
    }
    assert_eq!(server.closed, [clients[0].conn]);
    let sent = server.send(clients[1].conn, &begun[..1 << 20]);
    assert!(sent.is_empty() && server.closed.len() == 1, "there is room");
}

#[test]
fn a_multi_read_that_is_refused_sets_no_watch() {
    let (mut server, mut client) = with_tree();
    server.ask(&mut client, &create("/big", &[7; 1_000_000], 0));
    let watched = ReadOp::Exists {
        path: Some("/a".into()),
        watch: true,
    };
    let big = ReadOp::GetData {
        path: Some("/big".into()),
        watch: false,
    };
    let parts = [vec![watched], vec![big; 135]].concat();
    let received = server.ask(&mut client, &Request::MultiRead(parts));
    assert_eq!(only_code(&received), MARSHALLING_ERROR);
    let received = server.ask(&mut client, &set("/a", b"new", -1));
    assert_eq!(received.len(), 1, "only the answer: {received:?}");
}
