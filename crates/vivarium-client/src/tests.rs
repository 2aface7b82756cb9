//! The client against a small server on a real socket.

mod old_servers;
mod server;

use crate::recipes::KeptNode;
use crate::*;
use futures::StreamExt;
use server::{FakeServer, Reaction};
use std::assert_matches;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use zk_proto::{ChildrenPage, OpCode, Request, WatcherEvent, reply};

async fn connect(server: &FakeServer) -> Client {
    Client::open(&server.address(), ConnectSettings::default())
        .await
        .unwrap()
}

/// Serves reads of `/a`, fails other reads with `NoNode`, and acknowledges all other requests.
fn basic_handler(seen: &server::Received<'_>, out: &mut Vec<u8>) -> Reaction {
    if let Request::GetData { path, .. } = seen.request() {
        if path.as_deref() == Some("/a") {
            reply::data(out, seen.xid, Zxid(1), Some(b"x"), &server::STAT);
        } else {
            reply::error(out, seen.xid, Zxid(1), ErrorCode::NoNode);
        }
    } else {
        reply::void(out, seen.xid, Zxid(1));
    }
    Reaction::Continue
}

#[tokio::test]
async fn a_response_is_typed_and_an_error_names_its_path() {
    let server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    let node = client.get_data("/a").await.unwrap();
    assert_eq!((node.data, node.stat), (b"x".to_vec(), server::STAT));
    let error = client.get_data("/b").await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NoNode));
    assert!(!error.is_outcome_unknown());
    assert_eq!(error.to_string(), "get_data /b: the node does not exist");
    let error = Error {
        path: String::new(),
        ..error
    };
    assert_eq!(error.to_string(), "get_data: the node does not exist");
    assert_eq!(client.session().state, ConnectionState::Connected);
    assert_eq!(client.session().server, Some(server.address()));
}

#[tokio::test]
async fn many_requests_of_many_handles_are_in_flight_at_once() {
    let server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    let reads = (0..500).map(|_| {
        let client = client.clone();
        async move { client.get_data("/a").await }
    });
    let results = futures::future::join_all(reads).await;
    assert!(results.iter().all(Result::is_ok));
}

/// As [`basic_handler`], but fires each watch as soon as it is set.
fn firing_handler(seen: &server::Received<'_>, out: &mut Vec<u8>) -> Reaction {
    basic_handler(seen, out);
    let watches = matches!(
        seen.request(),
        Request::GetData { watch: true, .. } | Request::AddWatch { .. } | Request::SetWatches(_)
    );
    if watches {
        let (kind, state) = (EventKind::NodeDataChanged, KeeperState::SyncConnected);
        WatcherEvent {
            kind,
            state,
            path: "/a".into(),
        }
        .encode(Zxid(2), out);
    }
    Reaction::Continue
}

#[tokio::test]
async fn a_one_shot_watch_yields_one_event_and_ends() {
    let server = FakeServer::start(firing_handler).await;
    let client = connect(&server).await;
    let mut events = client.events().await;
    let (_, watch) = client.get_data_and_watch("/a").await.unwrap();
    let seen: Vec<WatchedEvent> = watch.collect().await;
    assert_eq!(seen.len(), 1);
    assert_eq!(
        (seen[0].kind, seen[0].path.as_str()),
        (EventKind::NodeDataChanged, "/a")
    );
    assert_eq!(events.next().await, Some(seen[0].clone()));
}

#[tokio::test]
async fn a_persistent_watch_survives_a_reconnect() {
    let server = FakeServer::start(|seen, out| {
        firing_handler(seen, out);
        if matches!(seen.request(), Request::Sync { .. }) {
            return Reaction::HangUp;
        }
        Reaction::Continue
    })
    .await;
    let client = connect(&server).await;
    let mut watch = client
        .add_watch("/a", AddWatchMode::Persistent)
        .await
        .unwrap();
    assert!(watch.next().await.is_some());
    let lost = client.sync("/").await.unwrap_err();
    assert_eq!(lost.cause, ClientError::ConnectionLoss);
    assert!(lost.is_outcome_unknown());
    assert!(
        watch.next().await.is_some(),
        "armed again, it sees the next event"
    );
    assert!(client.get_data("/a").await.is_ok());
}

#[tokio::test]
async fn a_persistent_watch_is_removed_when_its_stream_is_dropped() {
    let mut server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    let watch = client
        .add_watch("/a", AddWatchMode::Persistent)
        .await
        .unwrap();
    assert_eq!(server.next_opcode().await, OpCode::AddWatch);
    drop(watch);
    assert_eq!(server.next_opcode().await, OpCode::RemoveWatches);
}

#[tokio::test]
async fn the_watch_of_a_cancelled_request_is_removed() {
    let mut server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    let adding = client.add_watch("/a", AddWatchMode::Persistent);
    assert!(futures::poll!(std::pin::pin!(adding)).is_pending());
    assert_eq!(server.next_opcode().await, OpCode::AddWatch);
    assert_eq!(server.next_opcode().await, OpCode::RemoveWatches);
}

#[tokio::test]
async fn closing_sends_close_session_and_ends_every_stream() {
    let mut server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    let mut events = client.events().await;
    let mut watch = client
        .add_watch("/a", AddWatchMode::Persistent)
        .await
        .unwrap();
    assert_eq!(server.next_opcode().await, OpCode::AddWatch);
    client.close().await;
    assert_eq!(server.next_opcode().await, OpCode::CloseSession);
    assert_eq!(watch.next().await, None);
    assert_eq!(events.next().await.unwrap().state, KeeperState::Closed);
    assert_eq!(events.next().await, None);
    assert_eq!(client.events().await.next().await, None);
    let late = client.get_data("/a").await.unwrap_err();
    assert_eq!(late.cause, ClientError::Closed);
}

#[tokio::test]
async fn the_session_ends_with_its_last_handle() {
    let mut server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    let other = client.clone();
    drop(client);
    assert!(other.get_data("/a").await.is_ok());
    assert_eq!(server.next_opcode().await, OpCode::GetData);
    drop(other);
    assert_eq!(server.next_opcode().await, OpCode::CloseSession);
}

#[tokio::test]
async fn an_unreachable_server_is_skipped() {
    let server = FakeServer::start(basic_handler).await;
    let absent = FakeServer::unused_address().await;
    let addresses = format!("{absent},{}", server.address());
    for _ in 0..4 {
        let client = Client::open(&addresses, ConnectSettings::default())
            .await
            .unwrap();
        assert!(client.get_data("/a").await.is_ok());
    }
}

#[tokio::test]
async fn open_fails_without_a_reachable_server() {
    let absent = FakeServer::unused_address().await;
    let connect_within = Duration::from_millis(50);
    let options = ConnectSettings {
        connect_within,
        ..ConnectSettings::default()
    };
    let error = Client::open(&absent, options).await.unwrap_err();
    assert_matches!(error, OpenError::Unserved(_), "{error}");
    let error = Client::open("", ConnectSettings::default())
        .await
        .unwrap_err();
    assert_eq!(error, OpenError::Address(AddressError::Empty));
}

async fn reason(servers: &str) -> Reason {
    let error = Client::open(servers, ConnectSettings::default()).await;
    let Err(OpenError::Unserved(faults)) = error else {
        panic!("{error:?}")
    };
    assert_eq!(faults[0].server, servers);
    faults[0].reason.clone()
}

#[tokio::test]
async fn open_reports_a_reason_for_each_server() {
    let absent = FakeServer::unused_address().await;
    assert_eq!(reason(&absent).await, Reason::Refused);
    // No resolver is asked for a label that is too long.
    let nameless = format!("{}:2181", "x".repeat(64));
    assert_matches!(reason(&nameless).await, Reason::NoSuchName(_));
    for (answer, expected) in [
        (
            "This ZooKeeper instance is not currently serving requests\n",
            Reason::NoQuorum,
        ),
        (
            "Zookeeper version: 3.9\nMode: read-only\n",
            Reason::ReadOnly,
        ),
        ("Zookeeper version: 3.9\nMode: leader\n", Reason::TurnedAway),
        ("", Reason::Closed),
    ] {
        let address = FakeServer::without_sessions("", answer).await;
        assert_eq!(reason(&address).await, expected, "{answer}");
    }
    let mail = FakeServer::without_sessions("220 mail.example.org ESMTP\r\n", "").await;
    assert_eq!(reason(&mail).await, Reason::OtherProtocol);
    let both = format!("{absent},{mail}");
    let opened = Client::open(&both, ConnectSettings::default()).await;
    let error = opened.unwrap_err();
    let expected = format!(
        "cannot connect to {absent}: connection refused; {mail}: the reply is not ZooKeeper's client protocol; check \
         that this is the client port"
    );
    assert_eq!(error.to_string(), expected);
}

#[tokio::test]
async fn open_reports_a_silent_server_even_with_a_short_timeout() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = listener.local_addr().unwrap().to_string();
    let options = ConnectSettings {
        connect_within: Duration::from_millis(50),
        ..ConnectSettings::default()
    };
    let error = Client::open(&silent, options).await.unwrap_err();
    let expected = format!("{silent}: {}", Reason::NoAnswer);
    assert!(error.to_string().contains(&expected), "{error}");
}

#[tokio::test]
async fn a_client_goes_on_trying_after_all_servers_failed() {
    let absent = FakeServer::unused_address().await;
    let client = Client::start(&absent, ConnectSettings::default()).unwrap();
    client.connected().await.unwrap_err();
    let server = FakeServer::start_at(&absent, basic_handler).await;
    assert!(client.get_data("/a").await.is_ok());
    assert_eq!(client.faults().await, []);
    drop(server);
}

#[tokio::test]
async fn debug_output_omits_passwords() {
    let server = FakeServer::start(basic_handler).await;
    let client = connect(&server).await;
    assert_eq!(client.session().password, [7; 16]);
    let shown = format!("{client:?} {:?}", client.session());
    assert!(!shown.contains("7, 7"), "{shown}");
}

#[tokio::test]
async fn a_refused_session_is_an_error() {
    let server = FakeServer::refusing().await;
    let saved = SavedSession {
        id: SessionId(9),
        password: vec![0; 16],
    };
    let options = ConnectSettings {
        session: Some(saved),
        ..ConnectSettings::default()
    };
    let error = Client::open(&server.address(), options).await.unwrap_err();
    assert_eq!(error, OpenError::Expired);
}

#[tokio::test]
async fn a_multi_error_names_the_failed_operation() {
    let server = FakeServer::start(|seen, out| {
        let results = [
            zk_proto::OpResult::RolledBack,
            zk_proto::OpResult::Failed(ErrorCode::BadVersion),
        ];
        reply::multi(out, seen.xid, Zxid(1), &results);
        Reaction::Continue
    })
    .await;
    let client = connect(&server).await;
    let ops = vec![
        MultiOp::Delete {
            path: "/a".into(),
            version: None,
        },
        MultiOp::Check {
            path: "/b".into(),
            version: Some(3),
        },
    ];
    let error = client.multi(ops).await.unwrap_err();
    let (path, code) = ("/b".to_owned(), ErrorCode::BadVersion);
    assert_eq!(
        error,
        MultiError::Part {
            index: 1,
            path,
            code
        }
    );
}

/// A server that has no quorum at first, and ends the first session at its first write.
fn flaky_handler(seen: &server::Received<'_>, out: &mut Vec<u8>) -> Reaction {
    static HAS_QUORUM: AtomicBool = AtomicBool::new(false);
    static HAS_ENDED: AtomicBool = AtomicBool::new(false);
    let request = seen.request();
    if let Request::Exists { .. } = request {
        let stat = Stat {
            ephemeral_owner: SessionId(7),
            ..server::STAT
        };
        reply::stat(out, seen.xid, Zxid(1), &stat);
    } else if let Request::Sync { .. } = request {
        if HAS_QUORUM.swap(true, Ordering::Relaxed) {
            reply::path(out, seen.xid, Zxid(1), "/");
        } else {
            reply::error(out, seen.xid, Zxid(1), ErrorCode::NotReadOnly);
        }
    } else if HAS_ENDED.swap(true, Ordering::Relaxed) {
        reply::path(out, seen.xid, Zxid(1), "/here");
    } else {
        reply::error(out, seen.xid, Zxid(1), ErrorCode::SessionExpired);
    }
    Reaction::Continue
}

#[tokio::test]
async fn a_kept_node_waits_for_a_quorum_and_for_the_next_session() {
    let server = FakeServer::start(flaky_handler).await;
    let client = connect(&server).await;
    let node = KeptNode::create(&client, "/here", b"", &Acl::open()).await;
    assert!(node.unwrap().is_there());
}

/// A directory of 257 children that lists two pages with a child each.
fn paging(seen: &server::Received<'_>, out: &mut Vec<u8>) -> Reaction {
    let stat = Stat {
        num_children: 257,
        ..server::STAT
    };
    let page = |name: &'static str, next| ChildrenPage {
        names: vec![name.into()],
        stat,
        next,
    };
    let request = seen.request();
    if let Request::Exists { .. } = request {
        reply::stat(out, seen.xid, Zxid(1), &stat);
    } else if let Request::GetData { path, .. } = request {
        assert_eq!(path.as_deref(), Some("/vivarium/features"), "no chroot");
        let features = Some(&b"children-pages\n"[..]);
        reply::data(out, seen.xid, Zxid(1), features, &server::STAT);
    } else if let Request::GetChildrenPage(asked) = request {
        if asked.before == 0 {
            assert_eq!(asked.after, None);
            reply::page(out, seen.xid, Zxid(1), &page("b", 7));
        } else {
            assert_eq!((asked.before, asked.after.as_deref()), (7, Some("b")));
            reply::page(out, seen.xid, Zxid(1), &page("a", 0));
        }
    } else {
        reply::void(out, seen.xid, Zxid(1));
    }
    Reaction::Continue
}

#[tokio::test]
async fn many_children_are_listed_in_pages_by_a_server_that_knows_them() {
    let server = FakeServer::start(paging).await;
    let address = format!("{}/app", server.address());
    let client = Client::open(&address, ConnectSettings::default())
        .await
        .unwrap();
    let children = client.get_many_children("/d").await.unwrap();
    assert_eq!(children.names, ["b", "a"]);
}

/// A server without pages. The request for its features is refused.
fn unpaged(seen: &server::Received<'_>, out: &mut Vec<u8>, refusal: ErrorCode) -> Reaction {
    if let Request::GetChildren2 { .. } = seen.request() {
        reply::names_stat(out, seen.xid, Zxid(1), ["a", "b"], &server::STAT);
    } else if let Request::GetData { .. } = seen.request() {
        reply::error(out, seen.xid, Zxid(1), refusal);
    } else {
        return paging(seen, out);
    }
    Reaction::Continue
}

#[tokio::test]
async fn many_children_are_listed_at_once_by_any_other_server() {
    for server in [
        FakeServer::start(|seen, out| unpaged(seen, out, ErrorCode::NoNode)).await,
        FakeServer::start(|seen, out| unpaged(seen, out, ErrorCode::NoAuth)).await,
    ] {
        let client = connect(&server).await;
        let children = client.get_many_children("/d").await.unwrap();
        assert_eq!(children.names, ["a", "b"]);
    }
}

#[tokio::test]
async fn the_search_for_an_outcome_waits_out_a_read_only_server() {
    static HAS_QUORUM: AtomicBool = AtomicBool::new(false);
    let server = FakeServer::start(|seen, out| {
        if let Request::Write(_) = seen.request() {
            return Reaction::HangUp;
        } else if let Request::Exists { .. } = seen.request() {
            reply::stat(out, seen.xid, Zxid(1), &server::STAT);
        } else if HAS_QUORUM.swap(true, Ordering::Relaxed) {
            reply::path(out, seen.xid, Zxid(1), "/");
        } else {
            reply::error(out, seen.xid, Zxid(1), ErrorCode::NotReadOnly);
        }
        Reaction::Continue
    });
    let server = server.await;
    let transaction = crate::recipes::Transaction::new(&connect(&server).await, "/");
    let transaction = transaction.acl(&Acl::open());
    assert_eq!(transaction.commit().await.unwrap().zxid, server::STAT.czxid);
}
