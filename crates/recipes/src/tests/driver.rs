//! The rules that the driver adds to every recipe.

use super::*;
use crate::retries::SessionLimit;
use client_core::{ChaCha8Rng, Client, ClientConfig, Output as SessionOutput, SeedableRng};
use client_core::{EventKind, KeeperState};
use core::assert_matches;
use core::time::Duration;
use zk_types::Instant;

const LOST: Result<Response, ClientError> = Err(ClientError::ConnectionLoss);
const NOW: Instant = Instant::ZERO;

fn request(driver: &mut Driver<impl Recipe>) -> Option<(Ask, ClientRequest)> {
    let mut rounds = 0..10_000;
    loop {
        assert!(rounds.next().is_some(), "the recipe sends no request");
        if let DriverOutput::Request { ask, request } = driver.poll_output_without_renewal(NOW)? {
            return Some((ask, request));
        }
    }
}

fn reply(driver: &mut Driver<impl Recipe>, result: Result<Response, ClientError>) -> ClientRequest {
    let (ask, request) = request(driver).unwrap();
    driver.handle(NOW, DriverInput::Answer { ask, result });
    request
}

/// Waits out the delay before a retry, and returns it.
fn delay(driver: &mut Driver<impl Recipe>) -> Duration {
    assert_eq!(request(driver), None);
    let due = driver.next_deadline().unwrap();
    driver.handle(due, DriverInput::Timeout);
    due.since(NOW)
}

/// Runs against a server that closes the connection over what `is_fatal`, and counts how often.
fn losses(driver: &mut Driver<impl Recipe>, is_fatal: fn(&ClientRequest) -> bool) -> usize {
    let mut losses = 0;
    let mut rounds = 0..100_000;
    while let Some((ask, request)) = request(driver).filter(|_| losses < 100) {
        assert!(rounds.next().is_some(), "the recipe never stops sending");
        losses += usize::from(is_fatal(&request));
        let result = if is_fatal(&request) {
            LOST
        } else if let ClientRequest::Exists { .. } = request {
            Ok(Response::Exists(None))
        } else if let ClientRequest::GetChildren { .. } = request {
            children(&[])
        } else if let ClientRequest::GetData { .. } = request {
            data(b"")
        } else if let ClientRequest::Multi(_) = request {
            let missing = Err(PartError::Failed(ErrorCode::NoNode));
            Ok(Response::Multi(vec![missing]))
        } else {
            Ok(Response::Done)
        };
        driver.handle(NOW, DriverInput::Answer { ask, result });
    }
    losses
}

fn transaction() -> Transaction {
    Transaction::new("/marks", "me", Vec::new(), Acl::open().to_vec())
}

#[test]
fn the_lease_is_renewed_for_a_lock_but_not_for_a_cache_or_a_producer() {
    /// The length of the first frame that a connected, idle session sends.
    fn first_frame(mut driver: Driver<impl Recipe>) -> usize {
        let mut session = Client::new(ClientConfig::new(1), ChaCha8Rng::from_seed([0; 32]));
        let mut rounds = 0..10_000;
        while driver.poll_output(NOW, &mut session).is_some() {
            assert!(rounds.next().is_some(), "the outputs never end");
        }
        let mut grant = [36, 0, 10_000, 0, 7, 16].map(i32::to_be_bytes).concat();
        grant.extend([0; 16]);
        for input in [
            client_core::Input::Timeout,
            client_core::Input::Connected,
            client_core::Input::Bytes(&grant),
        ] {
            session.handle(NOW, input);
            let mut rounds = 0..10_000;
            while session.poll_output().is_some() {
                assert!(rounds.next().is_some(), "the outputs never end");
            }
        }
        let due = session.next_deadline().unwrap();
        session.handle(due, client_core::Input::Timeout);
        let Some(SessionOutput::Send(frame)) = session.poll_output() else {
            panic!("expected a ping or a sync")
        };
        frame.len()
    }
    let (ping, sync) = (12, 17);
    assert_eq!(first_frame(Driver::new(contender(), 0)), sync);
    assert_eq!(first_frame(Driver::new(Cache::new("/a", 0), 0)), ping);
    let producer = Producer::new("/q", 0, "me", Vec::new(), Vec::new());
    assert_eq!(first_frame(Driver::new(producer, 0)), ping);
}

#[test]
fn overload_delays_a_retry_longer_and_longer() {
    let mut driver = Driver::new(Gate::new("/a"), 0);
    for millis in [10, 20, 40, 80, 160, 320, 500, 500] {
        reply(&mut driver, Err(ClientError::TooManyRequests { limit: 1 }));
        assert_eq!(delay(&mut driver).as_millis(), millis);
    }
    reply(&mut driver, Ok(Response::Done));
    reply(
        &mut driver,
        Err(ClientError::Server(ErrorCode::ThrottledOp)),
    );
    assert_eq!(delay(&mut driver).as_millis(), 10);
}

#[test]
fn conflicts_after_the_first_delay_a_retry_at_random() {
    let delays = [1, 2].map(|seed| {
        let addition = Addition::new("/n", Form::Text, 1, "me", Acl::open().to_vec());
        let mut driver = Driver::new(addition, seed);
        for _ in 0..2 {
            reply(&mut driver, data(b"1"));
            let conflict = Err(PartError::Failed(ErrorCode::BadVersion));
            reply(&mut driver, Ok(Response::Multi(vec![conflict])));
        }
        delay(&mut driver)
    });
    assert_ne!(delays[0], delays[1]);
}

#[test]
fn a_release_outlasts_read_only_servers_and_lost_connections() {
    let mut driver = Driver::new(contender(), 0);
    driver.update(Contender::release);
    reply(&mut driver, created(SUFFIXES));
    for _ in 0..20 {
        reply(
            &mut driver,
            Err(ClientError::Server(ErrorCode::NotReadOnly)),
        );
        assert_eq!(delay(&mut driver).as_millis(), 500);
    }
    assert_eq!(losses(&mut driver, |_| true), 100);
}

#[test]
fn only_a_large_item_is_given_up() {
    for (bytes, expected) in [(2_000, 5), (900, 100)] {
        let producer = Producer::new("/q", 0, "me", vec![0; bytes], Acl::open().to_vec());
        let is_multi = |request: &_| matches!(request, ClientRequest::Multi(_));
        assert_eq!(losses(&mut Driver::new(producer, 0), is_multi), expected);
    }
}

#[test]
fn a_request_that_the_server_does_not_know_ends_as_a_lost_connection() {
    let lost = ClientError::ConnectionLoss;
    let is_multi = |request: &_| matches!(request, ClientRequest::Multi(_));
    let mut cache = Driver::new(Cache::new("/a", 0), 0);
    assert_eq!(losses(&mut cache, |_| true), 8);
    assert_eq!(cache.recipe().failure(), Some(lost));

    let mut commit = Driver::new(transaction(), 0);
    assert_eq!(losses(&mut commit, is_multi), 8);
    assert_eq!(commit.recipe().verdict(), Some(&Verdict::Failed(lost)));

    let addition = Addition::new("/n", Form::Text, 1, "me", Acl::open().to_vec());
    let mut addition = Driver::new(addition, 0);
    assert_eq!(losses(&mut addition, is_multi), 8);
    assert_eq!(addition.recipe().sum(), Some(Sum::Failed(lost)));

    let mut lock = Driver::new(contender().in_container(), 0);
    let is_create = |request: &_| matches!(request, ClientRequest::Create(_));
    assert_eq!(losses(&mut lock, is_create), 8);
    assert_eq!(lock.recipe().standing(), Standing::Failed(lost));
    assert!(lock.is_over());
}

#[test]
fn neither_a_request_that_was_once_answered_nor_the_search_for_an_outcome_is_given_up() {
    assert_eq!(losses(&mut Driver::new(transaction(), 0), |_| true), 100);
    let mut cache = Driver::new(Cache::new("/a", 0), 0);
    reply(&mut cache, Ok(Response::Done));
    cache.handle(NOW, DriverInput::WatchEnded { ask: Ask(0) });
    assert_eq!(losses(&mut cache, |_| true), 100);
}

#[test]
fn only_sessions_that_end_early_are_limited() {
    let (mut limit, timeout) = (SessionLimit::default(), Duration::from_secs(10));
    assert!((0..100).all(|_| limit.allows_another(timeout, timeout)));
    let allowed = (0..100).take_while(|_| limit.allows_another(timeout / 2, timeout));
    assert_eq!(allowed.count(), 7);
}

#[test]
fn a_stopped_recipe_cleans_up_only_if_a_server_may_have_seen_it() {
    for is_withdrawn in [true, false] {
        let mut driver = Driver::new(contender(), 0);
        let (ask, _) = request(&mut driver).unwrap();
        if is_withdrawn {
            driver.handle(NOW, DriverInput::Withdrawn { ask });
        }
        driver.stop(Contender::release);
        assert_eq!(driver.is_over(), is_withdrawn);
        assert_eq!(request(&mut driver).is_none(), is_withdrawn);
    }
}

#[test]
fn the_watch_of_a_finished_recipe_is_removed() {
    let mut driver = Driver::new(Cache::new("/a", 0), 0);
    reply(&mut driver, Ok(Response::Done));
    driver.update(Cache::close);
    let outputs = [(); 2].map(|()| driver.poll_output_without_renewal(NOW));
    assert_eq!(outputs, [Some(DriverOutput::Unwatch { ask: Ask(0) }), None]);
}

#[test]
fn a_commit_without_a_stat_reads_its_zxid_and_is_never_repeated() {
    let committed = Verdict::Committed {
        zxid: STAT.czxid,
        parts: vec![PartResponse::Done],
    };
    let unknown = Verdict::Failed(ClientError::ConnectionLoss);
    for (marker, expected) in [(Some(STAT), committed), (None, unknown)] {
        let (path, version) = ("/a".to_owned(), None);
        let ops = vec![MultiOp::Delete { path, version }];
        let mut commit = Transaction::new("/marks", "me", ops, Acl::open().to_vec());
        let (path, stat) = (String::new(), None);
        let parts = vec![
            Ok(PartResponse::Done),
            Ok(PartResponse::Created { path, stat }),
        ];
        for result in [Ok(Response::Multi(parts)), LOST, Ok(Response::Done)] {
            answer(&mut commit, result);
            assert_eq!(commit.verdict(), None);
        }
        answer(&mut commit, Ok(Response::Exists(marker)));
        assert_eq!(commit.verdict(), Some(&expected));
    }
}

#[test]
fn a_node_whose_data_changes_during_each_request_is_written_recreated_and_reports_a_refusal() {
    let mut presence = Presence::new("/a", Vec::new(), Acl::open().to_vec(), SessionId(1));
    let mut load = 0;
    let mut busy = |presence: &mut Presence, result| {
        let (ask, request) = next_request(presence);
        load += 1;
        presence.set_data(vec![load]);
        presence.handle(Input::Answer { ask, result });
        request
    };
    let (exists, refused) = (
        Response::Exists(Some(STAT)),
        ClientError::Server(ErrorCode::NoAuth),
    );
    busy(&mut presence, node_created());
    for result in [Err(refused), Ok(Response::Set(STAT))] {
        busy(&mut presence, Ok(exists.clone()));
        let write = busy(&mut presence, result.clone());
        assert_matches!(write, ClientRequest::SetData { .. });
        assert_eq!(presence.last_refusal(), result.err());
    }
    busy(&mut presence, Ok(Response::Exists(None)));
    let create = busy(&mut presence, node_created());
    assert_matches!(create, ClientRequest::Create(_));
}

#[test]
fn a_request_is_expected_until_its_reply_or_the_end_of_its_watch() {
    let expected = |driver: &Driver<Gate>| [0, 1, 2, 3, 4].map(|ask| driver.expects(Ask(ask)));
    let mut driver = Driver::new(Gate::new("/a"), 0);
    let (ask, _) = request(&mut driver).unwrap();
    assert!(driver.expects(ask));
    let result = Ok(Response::Done);
    driver.handle(NOW, DriverInput::Answer { ask, result });
    reply(&mut driver, LOST);
    reply(&mut driver, Ok(Response::Done));
    reply(&mut driver, Ok(Response::Exists(Some(STAT))));
    assert_eq!(expected(&driver), [false, false, false, true, false]);
    driver.handle(NOW, DriverInput::WatchEnded { ask: Ask(3) });
    reply(&mut driver, Ok(Response::Exists(None)));
    assert_eq!(expected(&driver), [false, false, false, false, true]);
    assert_eq!(request(&mut driver), None);
    assert_eq!(expected(&driver), [false; 5]);
}

#[test]
fn a_withdrawn_request_is_repeated_after_a_delay_and_has_no_watch() {
    let mut driver = Driver::new(Gate::new("/a"), 0);
    reply(&mut driver, Ok(Response::Done));
    let (ask, _) = request(&mut driver).unwrap();
    driver.handle(NOW, DriverInput::Withdrawn { ask });
    let event = &server::event(EventKind::NodeDeleted, KeeperState::SyncConnected, "/a");
    driver.handle(NOW, DriverInput::Event { ask, event });
    driver.handle(NOW, DriverInput::WatchEnded { ask });
    assert_eq!(delay(&mut driver).as_millis(), 10);
    assert!(request(&mut driver).is_some());
}

#[test]
fn a_second_stop_does_not_cancel_the_clean_up_of_the_first() {
    let mut driver = Driver::new(contender(), 0);
    request(&mut driver).unwrap();
    driver.stop(Contender::release);
    driver.stop(Contender::release);
    assert!(request(&mut driver).is_some());
}
