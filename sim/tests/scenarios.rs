//! Short end-to-end tests with one fault each. A [`Stage`] is a simulated ensemble that a test
//! drives step by step, while the simulator checks its invariants.

use client_core::{ClientError, ClientRequest, Create, CreateMode, CreateReply, Response};
use sim::{Locality, ReadOnly, Stage, StageOptions};
use std::assert_matches;
use zk_types::{Acl, ErrorCode, Perms};

fn create(path: &str, mode: CreateMode) -> ClientRequest {
    ClientRequest::Create(Create {
        path: path.to_owned(),
        data: Some(path.as_bytes().to_vec()),
        acl: vec![Acl::world(Perms::ALL)],
        mode,
        reply: CreateReply::Path,
    })
}

fn exists(path: &str) -> ClientRequest {
    ClientRequest::Exists {
        path: path.to_owned(),
        watch: None,
    }
}

fn sync() -> ClientRequest {
    ClientRequest::Sync {
        path: "/".to_owned(),
    }
}

fn is_present(stage: &mut Stage, client: usize, path: &str) -> bool {
    retry(stage, client, &sync());
    let response = retry(stage, client, &exists(path));
    let Response::Exists(found) = response else {
        panic!("{response:?} answers an exists");
    };
    found.is_some()
}

/// Retries a request after each connection loss.
fn retry(stage: &mut Stage, client: usize, request: &ClientRequest) -> Response {
    for _ in 0..20 {
        if let Ok(response) = stage.ask(client, request.clone()) {
            return response;
        }
    }
    panic!("{request:?} was never answered");
}

#[test]
fn an_isolated_leader_is_replaced_and_nothing_acknowledged_is_lost() {
    let mut stage = Stage::new(1, StageOptions::default());
    stage
        .ask(0, create("/before", CreateMode::Persistent))
        .unwrap();
    let old = stage.leader();
    stage.isolate(old);
    stage.work_ms(8_000);
    stage.settle();
    assert!(is_present(&mut stage, 1, "/before"));
    stage.finish();
}

#[test]
fn acknowledged_writes_survive_a_power_loss_of_all_servers() {
    let mut stage = Stage::new(2, StageOptions::default());
    stage.work_ms(2_000);
    stage
        .ask(0, create("/before", CreateMode::Persistent))
        .unwrap();
    for server in 0..3 {
        stage.cut_power(server);
    }
    stage.pass_ms(1_000);
    for server in 0..3 {
        stage.start(server);
    }
    stage.settle();
    retry(&mut stage, 1, &sync());
    assert!(is_present(&mut stage, 1, "/before"));
    stage.finish();
}

#[test]
fn a_follower_that_dies_while_it_catches_up_catches_up_later() {
    for effects in [5, 20, 60, 150] {
        let mut stage = Stage::new(3, StageOptions::default());
        let follower = stage.follower();
        stage.cut_power(follower);
        stage.work_ms(3_000);
        stage.start(follower);
        stage.cut_power_after(follower, effects);
        stage.work_ms(3_000);
        stage.start(follower);
        stage.settle();
        stage.finish();
    }
}

#[test]
fn a_wiped_server_of_a_minority_joins_again() {
    let mut stage = Stage::new(4, StageOptions::default());
    stage.work_ms(2_000);
    let follower = stage.follower();
    stage.cut_power(follower);
    stage.wipe(follower);
    stage.work_ms(1_000);
    stage.start(follower);
    stage.settle();
    // It votes again, so the ensemble survives the loss of another server.
    stage.pass_ms(2_000);
    let other = (0..3).find(|server| *server != follower).unwrap();
    stage.kill(other);
    retry(
        &mut stage,
        0,
        &create("/after", CreateMode::PersistentSequential),
    );
    stage.start(other);
    stage.settle();
    stage.finish();
}

#[test]
fn a_server_far_behind_catches_up_from_a_snapshot() {
    let options = StageOptions {
        snapshot_txns: 20,
        window_bytes_max: 512,
        ..StageOptions::default()
    };
    let mut stage = Stage::new(5, options);
    let follower = stage.follower();
    stage.kill(follower);
    stage.work_ms(6_000);
    stage.start(follower);
    stage.settle();
    assert!(stage.noted("SNAP") > 0, "a snapshot was sent");
    stage.finish();
}

#[test]
fn the_ephemerals_of_a_silent_client_go_with_its_session() {
    let mut stage = Stage::new(6, StageOptions::default());
    stage
        .ask(0, create("/mine", CreateMode::Ephemeral))
        .unwrap();
    assert!(is_present(&mut stage, 1, "/mine"));
    stage.freeze(0);
    stage.pass_ms(8_000);
    assert!(!is_present(&mut stage, 1, "/mine"));
    stage.finish();
}

#[test]
fn a_session_moves_to_another_server_with_its_ephemerals() {
    let mut stage = Stage::new(7, StageOptions::default());
    stage
        .ask(0, create("/mine", CreateMode::Ephemeral))
        .unwrap();
    let first = stage.server_of(0);
    for _ in 0..10 {
        stage.disconnect(0);
        retry(&mut stage, 0, &exists("/mine"));
        if stage.server_of(0) != first {
            break;
        }
    }
    assert_ne!(stage.server_of(0), first);
    retry(&mut stage, 0, &create("/also-mine", CreateMode::Ephemeral));
    assert!(is_present(&mut stage, 1, "/mine"));
    stage.finish();
}

#[test]
fn a_read_after_a_sync_sees_what_another_client_wrote_before() {
    let mut stage = Stage::new(
        8,
        StageOptions {
            clients: 3,
            ..StageOptions::default()
        },
    );
    for round in 0..20 {
        let path = format!("/round-{round}");
        stage
            .ask(round % 3, create(&path, CreateMode::Persistent))
            .unwrap();
        assert!(is_present(&mut stage, (round + 1) % 3, &path));
    }
    stage.finish();
}

#[test]
fn a_standalone_server_keeps_its_data_across_a_power_loss() {
    let mut stage = Stage::new(
        9,
        StageOptions {
            servers: 1,
            ..StageOptions::default()
        },
    );
    stage
        .ask(0, create("/before", CreateMode::Persistent))
        .unwrap();
    stage.cut_power(0);
    stage.start(0);
    stage.settle();
    retry(&mut stage, 1, &sync());
    assert!(is_present(&mut stage, 1, "/before"));
    stage.finish();
}

fn local(locality: Locality) -> StageOptions {
    StageOptions {
        locality,
        ..StageOptions::default()
    }
}

/// Breaks a client's connection until it is served by a server other than `home`.
fn move_away(stage: &mut Stage, client: usize, home: Option<usize>) {
    for _ in 0..20 {
        stage.disconnect(client);
        retry(stage, client, &exists("/"));
        if stage.server_of(client) != home {
            return;
        }
    }
    panic!("the client never moved to another server");
}

#[test]
fn a_local_session_writes_and_is_known_to_nobody_else() {
    let mut stage = Stage::new(10, local(Locality::Local));
    retry(&mut stage, 0, &create("/a", CreateMode::Persistent));
    assert!(is_present(&mut stage, 1, "/a"));
    assert_eq!(stage.sessions(), (0, 2));
    let refused = stage.ask(0, create("/mine", CreateMode::Ephemeral));
    let code = ErrorCode::EphemeralOnLocalSession;
    assert_eq!(refused.unwrap_err(), ClientError::Server(code));
    stage.finish();
}

#[test]
fn creating_an_ephemeral_makes_a_local_session_global() {
    let mut stage = Stage::new(11, local(Locality::UntilEphemeral));
    for client in [0, 1] {
        retry(&mut stage, client, &exists("/"));
    }
    assert_eq!(stage.sessions(), (0, 2));
    retry(&mut stage, 0, &create("/mine", CreateMode::Ephemeral));
    assert_eq!(stage.sessions(), (1, 1));
    let home = stage.server_of(0);
    move_away(&mut stage, 0, home);
    assert!(is_present(&mut stage, 1, "/mine"));
    stage.freeze(0);
    stage.pass_ms(8_000);
    assert!(!is_present(&mut stage, 1, "/mine"));
    stage.finish();
}

#[test]
fn a_local_session_expires() {
    let mut stage = Stage::new(12, local(Locality::UntilEphemeral));
    for client in [0, 1] {
        retry(&mut stage, client, &exists("/"));
    }
    stage.freeze(0);
    stage.pass_ms(8_000);
    assert_eq!(stage.sessions(), (0, 1));
    stage.finish();
}

#[test]
fn a_minority_is_read_only_until_the_quorum_returns() {
    let options = StageOptions {
        read_only: ReadOnly::On,
        ..StageOptions::default()
    };
    let mut stage = Stage::new(13, options);
    retry(&mut stage, 0, &create("/a", CreateMode::Persistent));
    let survivor = stage.leader();
    for server in (0..3).filter(|server| *server != survivor) {
        stage.kill(server);
    }
    stage.pass_ms(8_000);
    let response = retry(&mut stage, 0, &exists("/a"));
    assert_matches!(response, Response::Exists(Some(_)));
    let refused = stage.ask(0, create("/b", CreateMode::Persistent));
    let code = ErrorCode::NotReadOnly;
    assert_eq!(refused.unwrap_err(), ClientError::Server(code));
    for server in (0..3).filter(|server| *server != survivor) {
        stage.start(server);
    }
    stage.settle();
    stage.pass_ms(2_000);
    retry(&mut stage, 0, &create("/c", CreateMode::Persistent));
    stage.finish();
}
