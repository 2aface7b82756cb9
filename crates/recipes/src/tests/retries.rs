//! The delays and the limits of retries.

use super::*;
use crate::retries::{RetryLimit, Shape, conflict_delay};
use client_core::{Create, CreateMode, CreateReply};
use core::time::Duration;

const LOST: Result<Response, ClientError> = Err(ClientError::ConnectionLoss);

fn write(bytes: usize) -> Shape {
    Shape::of(&ClientRequest::SetData {
        path: "/a".to_owned(),
        data: Some(vec![0; bytes - "/a".len()]),
        version: None,
    })
}

fn after_losses(mut limit: RetryLimit, shape: Shape, losses: usize) -> RetryLimit {
    for _ in 0..losses {
        limit.on_result(shape, &LOST);
    }
    limit
}

#[test]
fn the_delay_after_conflicts_doubles_up_to_two_seconds() {
    let half = |conflicts| conflict_delay(conflicts, Duration::from_millis(10), 128).as_millis();
    assert_eq!([1, 2, 3, 40].map(half), [40, 80, 160, 1000]);
}

#[test]
fn only_requests_above_the_limit_count_and_are_refused() {
    let mut small_losses = after_losses(RetryLimit::default(), write(1024), 5);
    assert_eq!(small_losses.check(write(1025)), Ok(()));
    let mut large_losses = after_losses(RetryLimit::default(), write(1025), 5);
    assert_eq!(large_losses.check(write(1024)), Ok(()));
    let (bytes, limit) = (1025, 1024);
    let too_long = Err(ClientError::TooLong { bytes, limit });
    assert_eq!(large_losses.check(write(1025)), too_long);
}

#[test]
fn a_creation_counts_with_its_acl_and_a_deletion_does_not_count() {
    let create = MultiOp::Create(Create {
        path: "/a".to_owned(),
        data: Some(vec![0; 2000]),
        acl: Acl::open().to_vec(),
        mode: CreateMode::Persistent,
        reply: CreateReply::Path,
    });
    let (path, version) = ("/a".repeat(1000), None);
    let (bytes, limit) = (2034, 1024);
    for (op, expected) in [
        (create, Err(ClientError::TooLong { bytes, limit })),
        (MultiOp::Delete { path, version }, Ok(())),
    ] {
        let shape = Shape::of(&ClientRequest::Multi(vec![op]));
        let mut limit = after_losses(RetryLimit::default(), shape, 5);
        assert_eq!(limit.check(shape), expected);
    }
}
