//! Tests of the reference model of the tree.

use super::*;
use crate::acl::perms;
use crate::wire::Request;

const SESSION: i64 = 7;
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
const SEQUENTIAL: i32 = 2;
const CONTAINER: i32 = 4;

fn delete(path: &str) -> Request {
    let path = path.into();
    Request::Delete { path, version: -1 }
}

fn create(path: &str, flags: i32) -> Request {
    Request::Create {
        path: path.into(),
        data: None,
        flags,
        acl: Acl::default(),
        may_exist: false,
        with_stat: false,
        ttl_ms: -1,
    }
}

fn perform(model: &mut Model, zxid: u64, request: &Request) -> Answer {
    let (change, answer) = model.expect(Writer::new(SESSION, &Caller::default(), zxid, 0), request);
    model.apply(SESSION, zxid, 0, &change).unwrap();
    answer
}

fn with_session() -> Model {
    let mut model = Model::new(0);
    model
        .apply(SESSION, 1, 0, &Change::CreateSession { timeout_ms: 9 })
        .unwrap();
    model
}

#[test]
fn a_fresh_root_looks_as_documented() {
    let stat = Model::new(0).node("/").unwrap().stat();
    assert_eq!((stat.cversion, stat.children), (-1, 1));
}

#[test]
fn sequential_names_count_every_creation_and_no_deletion() {
    let mut model = with_session();
    perform(&mut model, 2, &create("/a", PERSISTENT));
    perform(&mut model, 3, &create("/a/plain", PERSISTENT));
    perform(&mut model, 4, &delete("/a/plain"));
    let answer = perform(&mut model, 5, &create("/a/s-", SEQUENTIAL));
    let path = "/a/s-0000000001".into();
    assert_eq!(answer, Answer::Created { path, stat: None });
}

#[test]
fn a_failed_multi_leaves_nothing_and_says_which_part_failed() {
    let mut model = with_session();
    let multi = Request::Multi(
        ["/a", "/a", "/b"]
            .map(|path| create(path, PERSISTENT))
            .into(),
    );
    let answer = perform(&mut model, 2, &multi);
    let results = vec![Err(0), Err(code::NODE_EXISTS), Err(code::LATER_OPERATION)];
    assert_eq!(answer, Answer::Multi(results));
    assert!(model.node("/a").is_none());
}

#[test]
fn the_end_of_a_session_must_take_exactly_its_ephemerals() {
    let mut model = with_session();
    perform(&mut model, 2, &create("/e", EPHEMERAL));
    let wrong = Change::CloseSession { paths: Vec::new() };
    assert!(model.clone().apply(SESSION, 3, 0, &wrong).is_err());
    let right = Change::CloseSession {
        paths: vec!["/e".into()],
    };
    model.apply(SESSION, 3, 0, &right).unwrap();
    assert_eq!(model.changes_of("/e"), [2, 3]);
    assert!(model.node("/e").is_none());
}

#[test]
fn create_and_delete_check_the_acl_of_the_parent() {
    let mut model = with_session();
    perform(&mut model, 2, &create("/a", PERSISTENT));
    let restrict = Request::SetAcl {
        path: "/a".into(),
        acl: Acl::world(perms::READ | perms::ADMIN),
        version: -1,
    };
    perform(&mut model, 3, &restrict);
    assert_eq!(model.node("/a").unwrap().aversion, 1);
    let denied = Answer::Error(code::NO_AUTH);
    assert_eq!(perform(&mut model, 4, &create("/a/b", PERSISTENT)), denied);
    // The parent's ACL is checked before the node's existence.
    assert_eq!(perform(&mut model, 5, &delete("/a/none")), denied);
    assert_eq!(perform(&mut model, 6, &delete("/a")), Answer::Void);
}

#[test]
fn only_an_emptied_container_may_be_reaped() {
    let mut model = with_session();
    perform(&mut model, 2, &create("/plain", PERSISTENT));
    perform(&mut model, 3, &create("/container", CONTAINER));
    let reap = |path: &str| Change::Reap { path: path.into() };
    for path in ["/plain", "/container"] {
        assert!(model.apply(0, 4, 0, &reap(path)).is_err(), "{path}");
    }
    perform(&mut model, 5, &create("/container/c", PERSISTENT));
    assert!(model.apply(0, 6, 0, &reap("/container")).is_err());
    perform(&mut model, 7, &delete("/container/c"));
    assert!(model.apply(0, 8, 0, &reap("/container")).is_ok());
}
