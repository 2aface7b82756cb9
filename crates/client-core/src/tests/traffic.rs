//! Requests and replies: order, loss, bounds, chroot.

use super::harness::*;
use crate::*;
use core::assert_matches;
use std::format;
use std::string::String;
use std::vec;
use std::vec::Vec;
use zk_proto::{KeeperResult, OpCode, OpResult, ReplyHeader, Request, Xid, reply};
use zk_types::{Acl, CreateCall, ErrorCode, Op, PathError, Perms, ZnodePath, Zxid};

fn create(path: &str, mode: CreateMode) -> Create {
    Create {
        path: path.into(),
        data: Some(b"x".to_vec()),
        acl: vec![Acl::world(Perms::ALL)],
        mode,
        reply: CreateReply::Path,
    }
}

fn below_app() -> ClientConfig {
    ClientConfig {
        chroot: Some(ZnodePath::parse("/app").unwrap()),
        ..config()
    }
}

#[test]
fn requests_are_pipelined_and_answered_in_order() {
    let mut harness = Harness::connected(config());
    let (first, one) = harness.send_request(get("/a"));
    let (second, two) = harness.send_request(get("/b"));
    assert!(one.xid() < two.xid());
    let mut wire = Vec::new();
    reply::data(&mut wire, one.xid(), Zxid(2), Some(b"a"), &STAT);
    reply::error(&mut wire, two.xid(), Zxid(2), ErrorCode::NoNode);
    let (head, tail) = wire.split_at(30);
    assert_eq!(harness.receive(head), []);
    assert_eq!(
        replies(&harness.receive(tail)),
        [
            (first, Ok(data("a"))),
            (second, Err(ClientError::Server(ErrorCode::NoNode)))
        ]
    );
}

#[test]
fn in_flight_requests_fail_on_disconnect_and_are_not_resent() {
    let mut harness = Harness::connected(config());
    let (first, _) = harness.send_request(get("/a"));
    let (second, _) = harness.send_request(get("/b"));
    let outputs = harness.step(Input::Closed);
    assert_eq!(
        replies(&outputs),
        [connection_loss(first), connection_loss(second)]
    );
    harness.connect();
    assert!(sent(&harness.accept()).is_empty());
}

#[test]
fn queued_requests_survive_failed_connection_attempts() {
    let mut harness = Harness::new(config());
    let (ticket, outputs) = harness.request(get("/a"));
    assert!(outputs.is_empty());
    harness.wait();
    harness.step(Input::ConnectFailed);
    harness.connect();
    let sent = sent(&harness.accept());
    let mut wire = Vec::new();
    reply::data(&mut wire, sent[0].xid(), Zxid(2), Some(b"a"), &STAT);
    assert_eq!(replies(&harness.receive(&wire)), [(ticket, Ok(data("a")))]);
}

#[test]
fn one_request_too_many_is_refused_and_not_sent() {
    let mut harness = Harness::connected(ClientConfig {
        requests_max: 1,
        ..config()
    });
    let (_, sent) = harness.send_request(get("/a"));
    let (refused, outputs) = harness.request(get("/b"));
    let error = ClientError::TooManyRequests { limit: 1 };
    assert_eq!(replies(&outputs), [(refused, Err(error))]);
    assert_eq!(outputs.len(), 1);
    harness.reply_err(sent.xid(), ErrorCode::NoNode);
    harness.send_request(get("/c"));
}

#[test]
fn an_oversized_request_is_rejected_locally() {
    let mut harness = Harness::connected(ClientConfig {
        frame_bytes_max: 50,
        ..config()
    });
    let write = |bytes| ClientRequest::SetData {
        path: "/a".into(),
        data: Some(vec![0; bytes]),
        version: None,
    };
    let (_, outputs) = harness.request(write(50 - 22));
    assert_eq!(sent(&outputs).len(), 1);
    let (refused, outputs) = harness.request(write(50 - 21));
    let error = ClientError::TooLong {
        bytes: 51,
        limit: 50,
    };
    assert_eq!(replies(&outputs), [(refused, Err(error))]);
}

#[test]
fn a_list_may_be_longer_than_any_request() {
    let mut harness = Harness::connected(ClientConfig {
        frame_bytes_max: 100,
        ..config()
    });
    let names: Vec<String> = (0..100).map(|number| format!("item-{number}")).collect();
    let request = ClientRequest::GetChildren {
        path: "/queue".into(),
        watch: None,
    };
    let (ticket, outputs) = harness.exchange(request, |out, xid| {
        reply::names_stat(out, xid, Zxid(40), &names, &STAT);
    });
    let children = Response::Children { names, stat: STAT };
    assert_eq!(replies(&outputs), [(ticket, Ok(children))]);
}

#[test]
#[should_panic(expected = "give each request a new ticket")]
fn the_ticket_of_an_unanswered_request_cannot_be_reused() {
    let mut harness = Harness::connected(config());
    let (ticket, _) = harness.send_request(get("/a"));
    let request = get("/b");
    harness.step(Input::Request { ticket, request });
}

#[test]
fn the_parent_of_the_root_is_above_the_chroot_or_missing() {
    let request = || ClientRequest::GetParentAcl { path: "/".into() };
    let mut harness = Harness::connected(ClientConfig {
        chroot: ZnodePath::parse("/a/b").ok(),
        ..config()
    });
    let (_, sent) = harness.send_request(request());
    let path = Some("/a".into());
    assert_eq!(sent.request(), Request::GetAcl { path });
    let (ticket, outputs) = Harness::connected(config()).request(request());
    let missing = Err(ClientError::Server(ErrorCode::NoNode));
    assert_eq!(replies(&outputs), [(ticket, missing)]);
}

#[test]
fn an_invalid_path_is_rejected_locally() {
    let mut harness = Harness::connected(config());
    let (ticket, outputs) = harness.request(get("/a/"));
    let error = ClientError::Path(PathError::TrailingSlash);
    assert_eq!(replies(&outputs), [(ticket, Err(error))]);
    let request = ClientRequest::Create(create("/a/", CreateMode::PersistentSequential));
    harness.send_request(request);
}

#[test]
fn a_reply_to_another_request_ends_the_connection() {
    let mut harness = Harness::connected(config());
    let (ticket, sent) = harness.send_request(get("/a"));
    let outputs = harness.reply_ok(Xid(sent.xid().0 + 1));
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(replies(&outputs), [connection_loss(ticket)]);
    let mut harness = Harness::connected(config());
    assert_eq!(
        harness.reply_ok(Xid(1))[0],
        Output::Disconnect,
        "nothing was asked"
    );
}

#[test]
fn a_malformed_reply_fails_all_in_flight_requests() {
    let mut harness = Harness::connected(config());
    let (first, sent) = harness.send_request(get("/a"));
    let (second, _) = harness.send_request(get("/b"));
    let outputs = harness.reply_ok(sent.xid());
    assert_eq!(
        replies(&outputs),
        [connection_loss(first), connection_loss(second)]
    );
    assert!(outputs.contains(&Output::Disconnect));
}

#[test]
fn an_unknown_error_code_is_passed_on() {
    let mut harness = Harness::connected(config());
    let (ticket, sent) = harness.send_request(get("/a"));
    let mut wire = Vec::new();
    reply::error(&mut wire, sent.xid(), Zxid(2), ErrorCode::NoNode);
    wire[16..20].copy_from_slice(&(-999_i32).to_be_bytes());
    assert_eq!(
        replies(&harness.receive(&wire)),
        [(ticket, Err(ClientError::UnknownCode(-999)))]
    );
}

#[test]
fn exists_returns_none_for_a_missing_node() {
    let mut harness = Harness::connected(config());
    let request = ClientRequest::Exists {
        path: "/a".into(),
        watch: None,
    };
    let (ticket, sent) = harness.send_request(request);
    let outputs = harness.reply_err(sent.xid(), ErrorCode::NoNode);
    assert_eq!(replies(&outputs), [(ticket, Ok(Response::Exists(None)))]);
}

#[test]
fn a_reply_carries_the_servers_zxid() {
    let mut harness = Harness::connected(config());
    let (_, outputs) = harness.exchange(get("/a"), reply_data("x"));
    assert_matches!(
        outputs[..],
        [Output::Reply {
            zxid: Some(Zxid(40)),
            ..
        }]
    );
}

#[test]
fn a_negative_zxid_is_ignored() {
    let mut harness = Harness::connected(config());
    let (_, sent) = harness.send_request(get("/a"));
    let mut wire = Vec::new();
    reply::error(
        &mut wire,
        sent.xid(),
        ReplyHeader::NO_ZXID,
        ErrorCode::Unimplemented,
    );
    harness.receive(&wire);
    assert_eq!(harness.client.last_zxid_seen(), Zxid::ZERO);
}

#[test]
fn each_mode_of_a_creation_has_its_opcode_and_flags() {
    let mut harness = Harness::connected(config());
    for (mode, call, flags, ttl) in [
        (CreateMode::Persistent, CreateCall::Create, 0, -1),
        (CreateMode::Ephemeral, CreateCall::Create, 1, -1),
        (CreateMode::PersistentSequential, CreateCall::Create, 2, -1),
        (CreateMode::EphemeralSequential, CreateCall::Create, 3, -1),
        (CreateMode::Container, CreateCall::Container, 4, -1),
        (CreateMode::Ttl(9), CreateCall::Ttl, 5, 9),
        (CreateMode::TtlSequential(9), CreateCall::Ttl, 6, 9),
    ] {
        let (_, sent) = harness.send_request(ClientRequest::Create(create("/a", mode)));
        let Request::Write(Op::Create(op)) = sent.request() else {
            panic!("a creation")
        };
        assert_eq!(
            (op.call, op.flags, op.ttl_ms),
            (call, flags, ttl),
            "{mode:?}"
        );
    }
    let with_stat = Create {
        reply: CreateReply::PathAndStat,
        ..create("/a", CreateMode::Persistent)
    };
    let (_, sent) = harness.send_request(ClientRequest::Create(with_stat));
    assert_eq!(sent.header.opcode, OpCode::Create2.code());
}

#[test]
fn a_chroot_is_added_to_requests_and_stripped_from_replies() {
    let mut harness = Harness::connected(below_app());
    let (ticket, sent) =
        harness.send_request(ClientRequest::Create(create("/a", CreateMode::Persistent)));
    let Request::Write(Op::Create(op)) = sent.request() else {
        panic!("a creation")
    };
    assert_eq!(op.path.as_deref(), Some("/app/a"));
    let mut wire = Vec::new();
    reply::path(&mut wire, sent.xid(), Zxid(2), "/app/a");
    let created = Response::Created {
        path: String::from("/a"),
        stat: None,
    };
    assert_eq!(replies(&harness.receive(&wire)), [(ticket, Ok(created))]);

    let numbered = create("/", CreateMode::PersistentSequential);
    let (_, sent) = harness.send_request(ClientRequest::Create(numbered));
    let Request::Write(Op::Create(op)) = sent.request() else {
        panic!("a creation")
    };
    assert_eq!(op.path.as_deref(), Some("/app/"), "not beside the chroot");
    harness.reply_err(sent.xid(), ErrorCode::NoNode);

    let (_, sent) = harness.send_request(get("/"));
    assert_eq!(
        sent.request(),
        Request::GetData {
            path: Some("/app".into()),
            watch: false
        }
    );
    harness.reply_err(sent.xid(), ErrorCode::NoNode);

    let ephemerals = ClientRequest::GetEphemerals {
        prefix: String::from("/"),
    };
    let (ticket, sent) = harness.send_request(ephemerals);
    assert_eq!(
        sent.request(),
        Request::GetEphemerals {
            prefix: Some("/app/".into())
        }
    );
    let mut wire = Vec::new();
    reply::names(&mut wire, sent.xid(), Zxid(2), ["/app/e"]);
    let expected = Response::Ephemerals(vec![String::from("/e")]);
    assert_eq!(replies(&harness.receive(&wire)), [(ticket, Ok(expected))]);
}

#[test]
fn a_chroot_holds_inside_a_multi() {
    let mut harness = Harness::connected(below_app());
    let ops = vec![
        MultiOp::Create(create("/a", CreateMode::Persistent)),
        MultiOp::Check {
            path: "/b".into(),
            version: Some(3),
        },
    ];
    let (ticket, sent) = harness.send_request(ClientRequest::Multi(ops));
    let Request::Write(Op::Multi(ops)) = sent.request() else {
        panic!("a multi")
    };
    assert_matches!(&ops[0], Op::Create(op) if op.path.as_deref() == Some("/app/a"));
    assert_eq!(
        ops[1],
        Op::Check {
            path: Some("/app/b".into()),
            version: 3
        }
    );
    let results = [
        OpResult::Create {
            path: "/app/a".into(),
        },
        OpResult::Check,
    ];
    let mut wire = Vec::new();
    reply::multi(&mut wire, sent.xid(), Zxid(2), &results);
    let created = PartResponse::Created {
        path: String::from("/a"),
        stat: None,
    };
    let expected = Response::Multi(vec![Ok(created), Ok(PartResponse::Done)]);
    assert_eq!(replies(&harness.receive(&wire)), [(ticket, Ok(expected))]);
}

#[test]
fn a_failed_multi_reports_each_operation() {
    let mut harness = Harness::connected(config());
    let ops = vec![
        MultiOp::Delete {
            path: "/a".into(),
            version: None
        };
        3
    ];
    let (ticket, sent) = harness.send_request(ClientRequest::Multi(ops));
    let results = [
        OpResult::RolledBack,
        OpResult::Failed(ErrorCode::NoNode),
        OpResult::Failed(ErrorCode::RuntimeInconsistency),
    ];
    let mut wire = Vec::new();
    reply::multi(&mut wire, sent.xid(), Zxid(2), &results);
    let expected = Response::Multi(vec![
        Err(PartError::RolledBack),
        Err(PartError::Failed(ErrorCode::NoNode)),
        Err(PartError::Failed(ErrorCode::RuntimeInconsistency)),
    ]);
    assert_eq!(replies(&harness.receive(&wire)), [(ticket, Ok(expected))]);
}

#[test]
fn a_clickhouse_keeper_read_error_fails_only_its_part_of_a_multi_read() {
    let mut harness = Harness::connected(config());
    let read = |path: &str| MultiReadOp::GetData { path: path.into() };
    let (ticket, sent) =
        harness.send_request(ClientRequest::MultiRead(vec![read("/a"), read("/b")]));
    let results = [
        OpResult::Keeper(KeeperResult::FailedRead(OpCode::GetData, ErrorCode::NoNode)),
        OpResult::GetData {
            data: None,
            stat: STAT,
        },
    ];
    let mut wire = Vec::new();
    reply::multi(&mut wire, sent.xid(), Zxid(2), &results);
    let read = PartResponse::Data {
        data: None,
        stat: STAT,
    };
    let expected = Response::Multi(vec![Err(PartError::Failed(ErrorCode::NoNode)), Ok(read)]);
    assert_eq!(replies(&harness.receive(&wire)), [(ticket, Ok(expected))]);
}
