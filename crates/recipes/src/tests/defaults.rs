//! Mistakes that a recipe refuses or survives: two sizes, similar tokens, and a closed ancestor.

use super::run::{Plan, Run};
use super::server::RIVAL;
use super::unknown_codes::{QUEUED, first_in_the_queue};
use super::*;
use crate::machine::{NO_AUTH, NO_NODE, NODE_EXISTS};
use client_core::{PartError, RecipeError};
use core::assert_matches;
use zk_types::{Instant, Perms};

fn lease(pool: &Pool) -> Run<Lease> {
    let lease = Lease::new(pool, "me", Vec::new(), Acl::open().to_vec());
    Run::new(lease, Plan::default())
}

fn other_size(stored: usize, given: usize) -> Tenure {
    let error = RecipeError::SemaphoreSize { stored, given };
    Tenure::Failed(ClientError::Recipe(error))
}

#[test]
fn a_semaphore_stores_its_size_unless_the_directory_has_other_data() {
    for pool in [Pool::new("/pool", 2), Pool::of_curator("/pool", 2)] {
        for (before, after) in [
            (None, &b"2"[..]),
            (Some(&b""[..]), b"2"),
            (Some(b" 2\n"), b" 2\n"),
            (Some(b"notes"), b"notes"),
        ] {
            let mut run = lease(&pool);
            if let Some(before) = before {
                run.server.put(pool.directory(), before);
            }
            assert_eq!(run.settle().tenure(), Tenure::Held);
            assert_eq!(run.server.data(pool.directory()).unwrap(), after);
        }
    }
}

#[test]
fn another_size_is_refused_without_a_wait_and_after_one() {
    const AHEAD: &str = "/pool-__lock__/a__lock__0000000000";
    for is_early in [true, false] {
        let mut run = lease(&Pool::new("/pool", 3));
        run.server.put_as(RIVAL, AHEAD, b"");
        run.server.put("/pool", if is_early { b"1" } else { b"3" });
        if !is_early {
            assert_eq!(run.settle().tenure(), Tenure::Waiting);
            run.server.put("/pool", b"1");
            run.server.remove(AHEAD);
        }
        assert_eq!(run.end().tenure(), other_size(1, 3));
    }
}

#[test]
fn a_client_that_may_not_store_the_size_gets_its_lease() {
    let mut run = lease(&Pool::new("/pool", 1));
    run.server.put("/pool", b"");
    run.run_until(|it| matches!(it, ClientRequest::SetData { .. }));
    let refusal = (run.served.len(), super::run::Fault::Before(NO_AUTH));
    run.plan.faults.push(refusal);
    assert_eq!(run.settle().tenure(), Tenure::Held);
}

#[test]
fn a_semaphore_that_others_name_by_its_root_is_refused() {
    let mut run = lease(&Pool::new("/pool", 2));
    run.server.put("/pool/-__lock__", b"");
    let error = ClientError::Recipe(RecipeError::SemaphoreAtRoot);
    assert_eq!(run.end().tenure(), Tenure::Failed(error));
}

#[test]
fn a_round_of_a_double_barrier_has_one_size() {
    let five = || {
        Run::new(
            Participant::new("/job", 5, "me", Vec::new(), Acl::open().to_vec()),
            Plan::default(),
        )
    };
    let refused = Attendance::Failed(ClientError::Recipe(RecipeError::BarrierSize {
        stored: 2,
        given: 5,
    }));
    let has_joined = |run: &Run<Participant>| run.server.stat("/job/_c_me_of_5").is_some();
    let joins = |it: &ClientRequest| matches!(it, ClientRequest::Multi(_));

    // The other one is there first, or joins at the same time.
    for is_early in [true, false] {
        let mut run = five();
        if !is_early {
            run.run_until(joins);
        }
        run.server.put_as(RIVAL, "/job/_c_a_of_2", b"");
        assert_eq!(run.end().attendance(), refused);
        assert!(!has_joined(&run));
    }

    // The others have entered and left between this one's join and its next listing.
    for (size, expected) in [
        (&b"2"[..], refused),
        (b"5", Attendance::Inside),
        (b"", Attendance::Inside),
    ] {
        let mut run = five();
        run.run_until(joins);
        run.run_until(|it| matches!(it, ClientRequest::GetChildren { .. }));
        assert!(has_joined(&run));
        run.server.put("/job/ready", size);
        assert_eq!(run.settle().attendance(), expected);
    }

    // A later round may have another size.
    let mut run = five();
    run.server.put_as(RIVAL, "/job/_c_a_of_2", b"");
    run.server.put("/job/ready", b"2");
    run.settle();
    run.server.remove("/job/_c_a_of_2");
    assert_eq!(run.settle().attendance(), Attendance::Waiting);
    assert!(has_joined(&run));
}

#[test]
fn a_contender_waits_for_one_whose_token_is_similar_or_the_same() {
    for token in ["me2", "me"] {
        let mut run = Run::new(contender(), Plan::default());
        for name in ["-lock-0000000000", "__lock__0000000001"] {
            let path = ["/lock/_c_", token, name].concat();
            run.server.put_as(RIVAL, &path, b"");
        }
        assert!(run.settle().is_blocked(), "{token}");
    }
    let mut contender = contender();
    answer(&mut contender, Err(ClientError::ConnectionLoss));
    answer(&mut contender, Ok(Response::Done));
    let names = ["_c_me2__lock__0000000000", QUEUED[0], QUEUED[1]];
    answer(&mut contender, children(&names));
    assert!(contender.is_blocked());
}

#[test]
fn a_lease_or_a_put_with_the_token_of_another_fails() {
    let mut lease = first_in_the_queue();
    answer(&mut lease, Err(NODE_EXISTS));
    assert_eq!(lease.tenure(), Tenure::Failed(NODE_EXISTS));

    let producer = Producer::new("/queue", 0, "me", Vec::new(), Vec::new());
    let mut run = Run::new(producer, Plan::default());
    run.server.put_as(RIVAL, "/queue/_t_me", b"");
    assert_eq!(run.end().outcome(), Some(&Err(NODE_EXISTS)));
    assert!(run.server.stat("/queue/_t_me").is_some());
}

#[test]
fn a_put_that_checks_its_permission_to_delete_queues_one_item_after_a_lost_reply() {
    let producer = Producer::new("/queue", 0, "me", Vec::new(), Vec::new());
    let mut run = Run::new(producer.checking_delete(), Plan::default());
    run.server.put("/queue/entries", b"");
    run.plan.faults.push((0, super::run::LOST_REPLY));
    assert_eq!(run.end().outcome(), Some(&Ok(None)));
    assert_eq!(run.server.children("/queue/entries").len(), 1);
}

#[test]
fn a_priority_that_would_sort_wrongly_is_refused() {
    let mut producer = Producer::new("/queue", 1_000, "me", Vec::new(), Vec::new());
    let error = ClientError::Recipe(RecipeError::Priority(1_000));
    assert_eq!(producer.outcome(), Some(&Err(error)));
    assert!(producer.is_over() && producer.poll_output().is_none());
}

fn entries(perms: &[&str], id: &str) -> Vec<Acl> {
    let entry = |letters: &&str| Acl {
        perms: Perms::from_letters(letters).unwrap(),
        scheme: "digest".into(),
        id: id.into(),
    };
    perms.iter().map(entry).collect()
}

fn acl(acl: Vec<Acl>) -> Result<Response, ClientError> {
    Ok(Response::Acl { acl, stat: STAT })
}

/// Takes all requests before it answers any, as in one round trip.
fn round_trip(inheritance: &mut Inheritance, results: &[Result<Response, ClientError>]) {
    let asks: Vec<Ask> = (results.iter())
        .map(|_| next_request(inheritance).0)
        .collect();
    assert_eq!(inheritance.poll_output(), None);
    for (ask, result) in asks.into_iter().zip(results.iter().cloned()) {
        inheritance.handle(Input::Answer { ask, result });
    }
}

#[test]
fn the_nearest_existing_ancestor_decides_in_one_round_trip() {
    let own = entries(&["cr", "dwa"], "ann:hash");
    let refused = |error| Err(ClientError::Recipe(error));
    for (nearest, expected) in [
        (acl(own.clone()), Ok(own)),
        (
            acl(entries(&["r"], "ann:x")),
            refused(RecipeError::MaskedAcl),
        ),
        (Err(NO_AUTH), refused(RecipeError::UnreadableAcl)),
    ] {
        // The sync, `/a/b`, `/a`, `/`, and the chroot's parent.
        for missing in 0..4 {
            let mut results = vec![Ok(Response::Done)];
            results.resize(1 + missing, Err(NO_NODE));
            results.push(nearest.clone());
            results.resize(5, acl(Acl::open().to_vec()));
            let mut inheritance = Inheritance::new(&["/a/b"]);
            round_trip(&mut inheritance, &results);
            assert_eq!(inheritance.acl("/a/b"), Some(expected.clone()));
            assert!(inheritance.is_over());
        }
    }
}

fn inherited_from(root: Vec<Acl>) -> Vec<Acl> {
    let mut inheritance = Inheritance::new(&["/"]);
    round_trip(
        &mut inheritance,
        &[Ok(Response::Done), acl(root), Err(NO_NODE)],
    );
    inheritance.acl("/").unwrap().unwrap()
}

#[test]
fn an_empty_acl_is_inherited_as_the_open_one() {
    assert_eq!(inherited_from(Vec::new()), Acl::open());
}

/// The reply to a multi whose operation `at` fails.
fn failing(at: usize, code: ErrorCode) -> Result<Response, ClientError> {
    let mut parts = vec![Err(PartError::RolledBack); at];
    parts.push(Err(PartError::Failed(code)));
    Ok(Response::Multi(parts))
}

/// A search for `/a` that has found only `/`, where anybody may create and read.
fn below_a_drop_box() -> Inheritance {
    let mut inheritance = Inheritance::new(&["/a"]);
    let root = acl(vec![Acl::world(Perms::CREATE | Perms::READ)]);
    let results = [Ok(Response::Done), Err(NO_NODE), root, Err(NO_NODE)];
    for result in results {
        answer(&mut inheritance, result);
    }
    inheritance
}

#[test]
fn only_the_callers_own_identities_gain_rights() {
    let (works, refused) = (
        failing(5, ErrorCode::NodeExists),
        failing(3, ErrorCode::NoAuth),
    );
    let mut inheritance = below_a_drop_box();
    round_trip(&mut inheritance, &[refused.clone(), works, refused]);
    let acl = inheritance.acl("/a").unwrap().unwrap();
    let acl: Vec<_> = acl
        .iter()
        .map(|it| [it.scheme.clone(), it.perms.letters()])
        .collect();
    assert_eq!(acl, [["world", "cr"], ["auth", "cdrwa"]]);
}

#[test]
fn a_trial_whose_ancestor_has_changed_or_whose_reply_is_lost_starts_again() {
    let changed = [ErrorCode::NodeExists, ErrorCode::NoNode].map(|code| failing(0, code));
    for result in changed
        .into_iter()
        .chain([Err(ClientError::ConnectionLoss)])
    {
        let mut inheritance = below_a_drop_box();
        round_trip(&mut inheritance, &[result.clone(), result.clone(), result]);
        assert_eq!(inheritance.acl("/a"), None);
        assert_matches!(next_request(&mut inheritance).1, ClientRequest::Sync { .. });
    }
}

#[test]
fn an_acl_counts_only_after_a_sync() {
    let (open, closed) = (Acl::open().to_vec(), entries(&["cdrwa"], "ann:hash"));
    let mut inheritance = Inheritance::new(&["/a"]);
    let lost = Err(ClientError::ConnectionLoss);
    let (missing, root) = (Err(NO_NODE), acl(open));
    let stale = [lost, missing.clone(), root.clone(), missing.clone()];
    round_trip(&mut inheritance, &stale);
    assert_eq!(inheritance.acl("/a"), None);
    let current = [Ok(Response::Done), acl(closed.clone()), root, missing];
    round_trip(&mut inheritance, &current);
    assert_eq!(inheritance.acl("/a"), Some(Ok(closed)));
}

#[test]
fn a_read_only_server_ends_the_search_for_an_acl() {
    let mut driver = Driver::new(Inheritance::new(&["/a"]), 0);
    let Some(DriverOutput::Request { ask, .. }) = driver.poll_output_without_renewal(Instant::ZERO)
    else {
        panic!("expected a sync")
    };
    let refusal = ClientError::Server(ErrorCode::NotReadOnly);
    let result = Err(refusal);
    driver.handle(Instant::ZERO, DriverInput::Answer { ask, result });
    assert_eq!(driver.recipe().acl("/a"), Some(Err(refusal)));
}

#[cfg(mutants)]
#[test]
fn the_mutants_that_skip_a_check_are_killed() {
    assert_killed(
        "semaphore-ignores-its-size",
        another_size_is_refused_without_a_wait_and_after_one,
    );
    assert_killed("acl-read-before-the-sync", an_acl_counts_only_after_a_sync);
    assert_killed(
        "inherited-acl-is-widened",
        only_the_callers_own_identities_gain_rights,
    );
    assert_killed(
        "barrier-ignores-other-sizes",
        a_round_of_a_double_barrier_has_one_size,
    );
}
