//! Runs each recipe's state machine against scripted replies, for cases that are clearer here than
//! in a simulation.

mod cache;
mod defaults;
mod deleted_nodes;
mod driver;
mod endings;
mod races;
mod retries;
mod run;
mod server;
mod stories;
mod unknown_codes;

use crate::*;
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use client_core::{ClientError, ClientRequest, MultiOp, PartError, PartResponse, Response};
use core::assert_matches;
use zk_types::{Acl, ErrorCode, SessionId, Stat, WallTime, Zxid};

const STAT: Stat = Stat {
    czxid: Zxid(7),
    mzxid: Zxid(7),
    ctime: WallTime(0),
    mtime: WallTime(0),
    version: 0,
    cversion: 0,
    aversion: 0,
    ephemeral_owner: SessionId(1),
    data_length: 0,
    num_children: 0,
    pzxid: Zxid(7),
};

/// Asserts that `test` fails with a mutant, and prints the line that `cargo xtask simulate mutants`
/// looks for.
#[cfg(mutants)]
fn assert_killed(mutant: &'static str, test: fn()) {
    extern crate std;
    zk_types::activate_mutant(mutant);
    let outcome = std::panic::catch_unwind(test);
    zk_types::activate_mutant("");
    assert!(outcome.is_err(), "{mutant} survives");
    std::println!("{mutant}: killed");
}

fn contender() -> Contender {
    Contender::new(Place {
        directory: "/lock".to_owned(),
        claim: Claim::Lock,
        token: "me".to_owned(),
        data: Vec::new(),
        acl: Acl::open().to_vec(),
    })
}

fn next_request(machine: &mut impl Recipe) -> (Ask, ClientRequest) {
    let mut rounds = 0..10_000;
    loop {
        assert!(rounds.next().is_some(), "the recipe sends no request");
        match machine.poll_output() {
            Some(Output::Request { ask, request }) => return (ask, request),
            Some(Output::Unwatch { .. }) => {}
            None => panic!("expected a request"),
        }
    }
}

/// Answers the next request.
fn answer(machine: &mut impl Recipe, result: Result<Response, ClientError>) -> ClientRequest {
    let (ask, request) = next_request(machine);
    machine.handle(Input::Answer { ask, result });
    request
}

fn created(numbers: [&str; 2]) -> Result<Response, ClientError> {
    let created = numbers.map(|name| {
        let path = ["/lock/_c_me", name].concat();
        Ok(PartResponse::Created { path, stat: None })
    });
    Ok(Response::Multi(created.into()))
}

fn node_created() -> Result<Response, ClientError> {
    let path = String::new();
    Ok(Response::Created { path, stat: None })
}

fn children(names: &[&str]) -> Result<Response, ClientError> {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    Ok(Response::Children { names, stat: STAT })
}

fn data(data: &[u8]) -> Result<Response, ClientError> {
    let data = Some(data.to_vec());
    Ok(Response::Data { data, stat: STAT })
}

const SUFFIXES: [&str; 2] = ["-lock-0000000001", "__lock__0000000002"];

#[test]
fn after_a_lost_answer_a_contender_looks_for_its_nodes() {
    let mut contender = contender();
    answer(&mut contender, Err(ClientError::ConnectionLoss));
    let sync = answer(&mut contender, Ok(Response::Done));
    assert_matches!(sync, ClientRequest::Sync { .. });
    let own = ["_c_me-lock-0000000001", "_c_me__lock__0000000002"];
    answer(&mut contender, children(&own));
    let read = answer(&mut contender, data(b""));
    assert_matches!(read, ClientRequest::GetData { .. });
    let held = Standing::Held {
        fence: Zxid(7),
        is_revoked: false,
    };
    assert_eq!(contender.standing(), held);
}

#[test]
fn a_missing_directory_is_made_from_the_first_parent_that_exists() {
    let mut contender = Contender::new(Place {
        directory: "/a/b/c".to_owned(),
        claim: Claim::Latch,
        token: "me".to_owned(),
        data: Vec::new(),
        acl: Acl::open().to_vec(),
    });
    let no_node = zk_types::ErrorCode::NoNode;
    let failed = Err(client_core::PartError::Failed(no_node));
    answer(&mut contender, Ok(Response::Multi(vec![failed])));
    let missing = || Err(ClientError::Server(no_node));
    let ok = node_created;
    let answers = [missing(), missing(), ok(), ok(), ok()];
    let paths = answers.map(|result| {
        let request = answer(&mut contender, result);
        let ClientRequest::Create(create) = request else {
            panic!("{request:?}")
        };
        create.path
    });
    assert_eq!(paths, ["/a/b/c", "/a/b", "/a", "/a/b", "/a/b/c"]);
    let (_, request) = next_request(&mut contender);
    assert_matches!(request, ClientRequest::Multi(_));
}

#[test]
fn a_missing_chroot_node_is_created_too() {
    let mut contender = contender();
    let failed = Err(PartError::Failed(ErrorCode::NoNode));
    answer(&mut contender, Ok(Response::Multi(vec![failed])));
    let missing = || Err(ClientError::Server(ErrorCode::NoNode));
    let paths = [missing(), node_created(), node_created()].map(|result| {
        let request = answer(&mut contender, result);
        let ClientRequest::Create(create) = request else {
            panic!("{request:?}")
        };
        create.path
    });
    assert_eq!(paths, ["/lock", "/", "/lock"]);
    let (_, request) = next_request(&mut contender);
    assert_matches!(request, ClientRequest::Multi(_));
}

#[test]
fn releasing_during_the_create_deletes_the_new_nodes() {
    let mut contender = contender();
    contender.release();
    answer(&mut contender, created(SUFFIXES));
    let (ask, request) = next_request(&mut contender);
    let ClientRequest::Multi(deletions) = request else {
        panic!("{request:?}")
    };
    assert_eq!(deletions.len(), 2);
    let result = Ok(Response::Multi(vec![Ok(PartResponse::Done); 2]));
    contender.handle(Input::Answer { ask, result });
    assert!(contender.is_over());
    assert_eq!(contender.standing(), Standing::Released);
}

#[test]
fn a_contender_that_fails_leaves_no_node_in_the_queue() {
    let mut contender = contender();
    answer(&mut contender, created(SUFFIXES));
    let refusal = ClientError::Server(ErrorCode::NoAuth);
    let list = answer(&mut contender, Err(refusal));
    assert_matches!(list, ClientRequest::GetChildren { .. });
    assert_eq!(contender.standing(), Standing::Failed(refusal));
    let deleted = Ok(Response::Multi(vec![Ok(PartResponse::Done); 2]));
    let deletion = answer(&mut contender, deleted);
    assert_matches!(deletion, ClientRequest::Multi(_));
    assert!(contender.is_over());
}

#[test]
fn a_contender_that_may_not_read_its_predecessor_watches_the_directory() {
    let mut contender = contender();
    answer(&mut contender, created(SUFFIXES));
    let own = ["_c_me-lock-0000000001", "_c_me__lock__0000000002"];
    let names = ["other__lock__0000000000", own[0], own[1]];
    answer(&mut contender, children(&names));
    answer(&mut contender, Err(ClientError::Server(ErrorCode::NoAuth)));
    let (ask, list) = next_request(&mut contender);
    let watches = matches!(list, ClientRequest::GetChildren { watch: Some(_), .. });
    assert!(watches, "{list:?}");
    let result = children(&names);
    contender.handle(Input::Answer { ask, result });
    assert!(contender.poll_output().is_none(), "it waits");

    contender.handle(Input::WatchEnded { ask });
    answer(&mut contender, children(&own));
    answer(&mut contender, data(b""));
    assert_matches!(contender.standing(), Standing::Held { .. });
}

#[test]
fn a_contender_that_may_not_delete_its_nodes_stops_retrying() {
    let mut contender = contender();
    answer(&mut contender, created(SUFFIXES));
    contender.release();
    let (_, list) = next_request(&mut contender);
    assert_matches!(list, ClientRequest::GetChildren { .. });
    let refused = PartError::Failed(ErrorCode::NoAuth);
    answer(&mut contender, Ok(Response::Multi(vec![Err(refused)])));
    assert!(contender.is_over());
    assert_eq!(contender.standing(), Standing::Released);
}

#[test]
fn a_release_is_retried_after_too_many_requests() {
    let mut contender = contender();
    contender.release();
    answer(&mut contender, created(SUFFIXES));
    answer(
        &mut contender,
        Err(ClientError::TooManyRequests { limit: 1 }),
    );
    let sync = answer(&mut contender, Ok(Response::Done));
    assert_matches!(sync, ClientRequest::Sync { .. });
    answer(&mut contender, children(&["_c_me-lock-0000000001"]));
    let (_, request) = next_request(&mut contender);
    assert_matches!(request, ClientRequest::Multi(_));
}

fn member() -> Presence {
    let acl = Acl::open().to_vec();
    let mut member = Presence::new("/group/me", b"old".to_vec(), acl, STAT.ephemeral_owner);
    let path = "/group/me".to_owned();
    answer(&mut member, Ok(Response::Created { path, stat: None }));
    member
}

#[test]
fn a_node_keeps_its_data_when_new_data_are_refused() {
    let mut member = member();
    let exists = || Ok(Response::Exists(Some(STAT)));
    answer(&mut member, exists());
    member.set_data(b"new".to_vec());
    answer(&mut member, exists());
    let refusal = ClientError::Server(ErrorCode::QuotaExceeded);
    let update = answer(&mut member, Err(refusal));
    assert_matches!(update, ClientRequest::SetData { .. });
    answer(&mut member, exists());
    assert_eq!(member.seat(), Seat::Present);
    assert!(member.poll_output().is_none() && !member.is_up_to_date());
    assert_eq!(member.accepted(), Some(&b"old"[..]));
    assert_eq!(member.refusal(), Some(refusal));

    member.set_data(b"newer".to_vec());
    answer(&mut member, exists());
    answer(&mut member, Ok(Response::Set(STAT)));
    answer(&mut member, exists());
    assert!(member.is_up_to_date());
}

/// Rejects the first create and accepts the second. Returns the data of both.
fn refused_once(member: &mut Presence) -> [Option<Vec<u8>>; 2] {
    let refusal = ClientError::Server(ErrorCode::QuotaExceeded);
    let path = "/group/me".to_owned();
    let created = Ok(Response::Created { path, stat: None });
    [Err(refusal), created].map(|result| {
        let ClientRequest::Create(create) = answer(member, result) else {
            panic!("expected a create")
        };
        answer(member, Ok(Response::Exists(None)));
        create.data
    })
}

#[test]
fn a_recreated_node_falls_back_to_the_last_accepted_data() {
    let expected = [&b"new"[..], b"old"].map(|data| Some(data.to_vec()));
    let mut deleted = member();
    answer(&mut deleted, Ok(Response::Exists(Some(STAT))));
    deleted.set_data(b"new".to_vec());
    answer(&mut deleted, Ok(Response::Exists(Some(STAT))));
    let missing = ClientError::Server(ErrorCode::NoNode);
    answer(&mut deleted, Err(missing));
    answer(&mut deleted, Ok(Response::Exists(None)));
    assert_eq!(refused_once(&mut deleted), expected);

    let acl = Acl::open().to_vec();
    let next = Presence::new("/group/me", b"new".to_vec(), acl, STAT.ephemeral_owner);
    let mut next = next.or_older(Some(b"old".to_vec()));
    assert_eq!(refused_once(&mut next), expected);
}

#[test]
fn a_member_that_fails_leaves_no_node_in_the_group() {
    let mut member = member();
    let refusal = ClientError::Server(ErrorCode::NoAuth);
    answer(&mut member, Err(refusal));
    assert_eq!(member.seat(), Seat::Failed(refusal));
    let deletion = answer(&mut member, Ok(Response::Done));
    assert_matches!(deletion, ClientRequest::Delete { .. });
    assert!(member.is_over());
    assert_eq!(member.seat(), Seat::Failed(refusal));
}

#[test]
fn a_recreated_barrier_still_releases_earlier_waiters() {
    let mut gate = Gate::new("/barrier");
    answer(&mut gate, Ok(Response::Done));
    let (ask, _) = next_request(&mut gate);
    let result = Ok(Response::Exists(Some(STAT)));
    gate.handle(Input::Answer { ask, result });
    gate.handle(Input::WatchEnded { ask });
    answer(&mut gate, Ok(Response::Exists(Some(STAT))));
    assert_eq!(gate.outcome(), None, "only its data have changed");
    let next = Stat {
        czxid: Zxid(9),
        ..STAT
    };
    gate.handle(Input::WatchEnded { ask: Ask(2) });
    answer(&mut gate, Ok(Response::Exists(Some(next))));
    assert_eq!(gate.outcome(), Some(Ok(())));
}

#[test]
fn a_new_counter_is_one_that_curator_can_read() {
    let acl = Acl::open().to_vec();
    let mut addition = Addition::new("/a/count", Form::Int, 1, "me", acl);
    let missing = || Err(ClientError::Server(ErrorCode::NoNode));
    answer(&mut addition, missing());
    let path = String::new();
    let made = Ok(Response::Created { path, stat: None });
    let created = [missing(), made.clone(), made].map(|result| {
        let ClientRequest::Create(create) = answer(&mut addition, result) else {
            panic!("expected a create")
        };
        (create.path, create.data)
    });
    let zero = ("/a/count".to_owned(), Some(vec![0_u8; 4]));
    let parent = ("/a".to_owned(), Some(Vec::new()));
    assert_eq!(created, [zero.clone(), parent, zero]);
}

#[test]
fn an_item_that_its_consumer_may_not_read_is_given_back() {
    let mut consumer = Consumer::new("/queue", "me", Acl::open().to_vec());
    answer(&mut consumer, children(&["entry-100-0000000000"]));
    answer(&mut consumer, children(&[]));
    let done = Ok(PartResponse::Done);
    answer(&mut consumer, Ok(Response::Multi(vec![done; 2])));
    let refusal = ClientError::Server(ErrorCode::NoAuth);
    answer(&mut consumer, Err(refusal));
    let returned = ClientRequest::Delete {
        path: "/queue/taken/entry-100-0000000000".to_owned(),
        version: None,
    };
    assert_eq!(answer(&mut consumer, Ok(Response::Done)), returned);
    assert!(consumer.is_over());
    assert_eq!(consumer.delivery(), Delivery::Failed(refusal));
}

#[test]
fn an_unreadable_claim_belongs_to_another_consumer() {
    let mut consumer = Consumer::new("/queue", "me", Acl::open().to_vec());
    answer(&mut consumer, children(&["entry-100-0000000000"]));
    answer(&mut consumer, children(&[]));
    answer(&mut consumer, Err(ClientError::ConnectionLoss));
    answer(&mut consumer, Ok(Response::Done));
    answer(&mut consumer, Err(ClientError::Server(ErrorCode::NoAuth)));
    assert_eq!(consumer.delivery(), Delivery::Waiting);
    let list = next_request(&mut consumer).1;
    assert_matches!(list, ClientRequest::GetChildren { .. });
}

/// A consumer that has taken an item.
fn holder() -> Consumer {
    let mut consumer = Consumer::new("/queue", "me", Acl::open().to_vec());
    answer(&mut consumer, children(&["entry-100-0000000000"]));
    answer(&mut consumer, children(&[]));
    let done = Ok(PartResponse::Done);
    answer(&mut consumer, Ok(Response::Multi(vec![done; 2])));
    answer(&mut consumer, data(b"work"));
    consumer
}

/// The connection may be lost after the item was returned, and another consumer may have the item
/// since.
#[test]
fn a_retried_return_keeps_the_next_consumers_claim() {
    for (claim, is_own) in [(&b"me"[..], true), (b"other", false)] {
        let mut consumer = holder();
        consumer.give_back();
        answer(&mut consumer, Err(ClientError::ConnectionLoss));
        answer(&mut consumer, Ok(Response::Done));
        let (ask, _) = next_request(&mut consumer);
        let result = data(claim);
        consumer.handle(Input::Answer { ask, result });
        let returned = Output::Request {
            ask: Ask(ask.0 + 1),
            request: ClientRequest::Delete {
                path: "/queue/taken/entry-100-0000000000".to_owned(),
                version: None,
            },
        };
        assert_eq!(consumer.poll_output(), is_own.then_some(returned));
        assert_eq!(consumer.is_over(), !is_own);
    }
}

#[test]
fn acknowledging_after_a_lost_claim_keeps_the_next_consumers_claim() {
    let mut consumer = holder();
    consumer.acknowledge();
    let missing = ErrorCode::NoNode;
    let parts = vec![Err(PartError::RolledBack), Err(PartError::Failed(missing))];
    answer(&mut consumer, Ok(Response::Multi(parts)));
    answer(&mut consumer, Ok(Response::Done));
    let (ask, _) = next_request(&mut consumer);
    let result = data(b"other");
    consumer.handle(Input::Answer { ask, result });
    assert_eq!(consumer.poll_output(), None);
    let failure = ClientError::Server(missing);
    assert_eq!(consumer.delivery(), Delivery::Failed(failure));
}

#[test]
fn a_lease_that_its_holder_may_not_watch_is_returned() {
    let mut lease = unknown_codes::first_in_the_queue();
    let path = "/pool/_c_me".to_owned();
    answer(&mut lease, Ok(Response::Created { path, stat: None }));
    let refusal = ClientError::Server(ErrorCode::NoAuth);
    answer(&mut lease, Err(refusal));
    let returned = ClientRequest::Delete {
        path: "/pool/_c_me".to_owned(),
        version: None,
    };
    assert_eq!(next_request(&mut lease).1, returned);
    assert_eq!(lease.tenure(), Tenure::Failed(refusal));
}

#[test]
fn a_participant_that_fails_is_counted_no_longer() {
    let acl = Acl::open().to_vec();
    let mut participant = Participant::new("/job", 2, "me", Vec::new(), acl);
    answer(&mut participant, children(&["_c_me_of_2", "_c_other"]));
    let refusal = ClientError::Server(ErrorCode::NoAuth);
    answer(&mut participant, Err(refusal));
    let withdrawn = ClientRequest::Delete {
        path: "/job/_c_me_of_2".to_owned(),
        version: None,
    };
    assert_eq!(answer(&mut participant, Ok(Response::Done)), withdrawn);
    assert!(participant.is_over());
    assert_eq!(participant.attendance(), Attendance::Failed(refusal));
}

#[test]
fn a_double_barrier_leaves_the_data_of_its_node_alone() {
    let acl = Acl::open().to_vec();
    let mut participant = Participant::new("/job", 1, "me", Vec::new(), acl);
    answer(&mut participant, children(&["_c_me_of_1"]));
    answer(&mut participant, data(b"what to do"));
    answer(&mut participant, children(&["_c_me_of_1"]));
    let (_, request) = next_request(&mut participant);
    let ClientRequest::Multi(parts) = request else {
        panic!("{request:?}")
    };
    let unchanged = MultiOp::SetData {
        path: "/job".to_owned(),
        data: Some(b"what to do".to_vec()),
        version: Some(STAT.version),
    };
    assert_eq!(parts[0], unchanged);
}

#[test]
fn a_holder_sees_a_revocation_request() {
    let mut contender = contender();
    answer(&mut contender, created(SUFFIXES));
    answer(
        &mut contender,
        children(&["_c_me-lock-0000000001", "_c_me__lock__0000000002"]),
    );
    let (ask, _) = next_request(&mut contender);
    let result = data(b"");
    contender.handle(Input::Answer { ask, result });
    contender.handle(Input::WatchEnded { ask });
    answer(&mut contender, data(REVOKE));
    let revoked = Standing::Held {
        fence: Zxid(7),
        is_revoked: true,
    };
    assert_eq!(contender.standing(), revoked);
}
