//! The guarantees that a three-server ensemble gives its clients. Source: `client-protocol.md`
//! §2.6, §3.3 and §10.

use crate::support::*;
use replica::Config;
use std::time::Duration;
use zk_proto::{Request, Response};
use zk_types::{Op, SessionId, Zxid};

fn three_servers() -> Ensemble {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    ensemble.advance(TICK);
    ensemble
}

fn follower(ensemble: &Ensemble) -> usize {
    (ensemble.leader() + 1) % 3
}

#[test]
fn resuming_a_session_elsewhere_closes_its_old_connection() {
    let mut ensemble = three_servers();
    let (leader, follower) = (ensemble.leader(), follower(&ensemble));
    let third = 3 - leader - follower;
    for (from, to) in [(leader, follower), (follower, leader), (follower, third)] {
        let mut old = connect(&mut ensemble, from);
        let before = ensemble.applied();
        let mut new = ensemble
            .connect(to, old.session, &old.password)
            .expect("it is resumed");
        assert!(
            !ensemble.is_open(from, old.conn),
            "the old connection is closed"
        );
        assert!(ensemble.receive(from, &mut old).is_empty());
        assert_eq!(Some(ensemble.applied()), before.successor(), "it is logged");
        let received = ensemble.ask(to, &mut new, &create(&format!("/{from}{to}"), b"", 0));
        assert_eq!(received[0].err(), 0);
    }
}

#[test]
pub(crate) fn a_deposed_leader_sends_no_errors_based_on_stale_state() {
    let mut ensemble = three_servers();
    let (old, other) = (ensemble.leader(), follower(&ensemble));
    let mut stale_client = connect(&mut ensemble, old);
    let mut writer = connect(&mut ensemble, other);
    ensemble.ask(other, &mut writer, &create("/lock", b"", 0));
    let again = create("/lock", b"", 0);
    assert_eq!(
        ensemble.ask(old, &mut stale_client, &again)[0].err(),
        NODE_EXISTS
    );

    let suspended = ensemble.suspend(old);
    ensemble.wait_until_all_serve();
    let mut writer = ensemble
        .connect(other, writer.session, &writer.password)
        .expect("it is resumed");
    let gone = ensemble.ask(other, &mut writer, &delete("/lock"));
    assert_eq!(gone[0].err(), 0);
    let new_client = connect(&mut ensemble, other);

    ensemble.resume(old, suspended);
    let bytes = stale_client.encode(&again);
    ensemble.send(old, stale_client.conn, &bytes);
    assert_eq!(ensemble.receive(old, &mut stale_client).len(), 0);
    let moved = ensemble.connect(old, new_client.session, &new_client.password);
    assert!(moved.is_some(), "the session is not reported as expired");
    let received = ensemble.receive(old, &mut stale_client);
    assert_eq!(received[0].err(), 0, "the new leader decides");
}

#[test]
fn ephemerals_move_with_their_session_and_go_with_it() {
    let mut ensemble = three_servers();
    let (leader, follower) = (ensemble.leader(), follower(&ensemble));
    let mut owner = connect(&mut ensemble, follower);
    let mut other = connect(&mut ensemble, leader);
    assert_eq!(
        ensemble.ask(follower, &mut owner, &create("/e", b"", EPHEMERAL))[0].err(),
        0
    );
    let mut owner = ensemble
        .connect(leader, owner.session, &owner.password)
        .expect("it is resumed");
    assert_eq!(
        ensemble.ask(leader, &mut other, &exists("/e", true))[0].err(),
        0
    );
    let end = Request::Write(Op::CloseSession);
    assert_eq!(ensemble.ask(leader, &mut owner, &end)[0].err(), 0);
    assert_eq!(
        event_of(&ensemble.receive(leader, &mut other)[0]),
        "NodeDeleted /e"
    );
}

#[test]
fn a_session_that_is_closed_on_one_server_is_unknown_on_all() {
    let mut ensemble = three_servers();
    let (leader, follower) = (ensemble.leader(), follower(&ensemble));
    let mut client = connect(&mut ensemble, follower);
    ensemble.ask(follower, &mut client, &Request::Write(Op::CloseSession));
    for index in [leader, follower] {
        let back = ensemble.connect(index, client.session, &client.password);
        assert!(back.is_none(), "it is over");
    }
    let wrong = connect(&mut ensemble, leader);
    let outsider = ensemble.connect(follower, wrong.session, &[1; 16]);
    assert!(outsider.is_none(), "followers check passwords too");
    assert!(ensemble.is_open(leader, wrong.conn));
}

#[test]
fn a_write_through_a_follower_is_answered_with_its_zxid_and_seen_by_the_next_read_there() {
    let mut ensemble = three_servers();
    let follower = follower(&ensemble);
    let mut client = connect(&mut ensemble, follower);
    let before = ensemble.applied();
    let mut bytes = client.encode(&create("/a", b"", 0));
    bytes.extend(client.encode(&exists("/a", false)));
    bytes.extend(client.encode(&set("/a", b"", 7)));
    bytes.extend(client.encode(&get("/a", false)));
    ensemble.send(follower, client.conn, &bytes);
    ensemble.run();
    let received = ensemble.receive(follower, &mut client);
    let codes: Vec<i32> = received.iter().map(Received::err).collect();
    assert_eq!(codes, [0, 0, BAD_VERSION, 0]);
    let next = before.successor().expect("a zxid");
    assert!(received.iter().all(|reply| reply.zxid() == next));
}

#[test]
fn a_watch_fires_on_the_server_where_it_was_set() {
    let mut ensemble = three_servers();
    let (leader, follower) = (ensemble.leader(), follower(&ensemble));
    let mut watcher = connect(&mut ensemble, follower);
    let mut writer = connect(&mut ensemble, leader);
    assert_eq!(
        ensemble.ask(follower, &mut watcher, &exists("/a", true))[0].err(),
        NO_NODE
    );
    ensemble.ask(leader, &mut writer, &create("/a", b"", 0));
    let received = ensemble.receive(follower, &mut watcher);
    assert_eq!(event_of(&received[0]), "NodeCreated /a");
}

#[test]
fn a_sync_is_answered_with_its_path_everywhere_and_takes_no_zxid() {
    let mut ensemble = three_servers();
    let before = ensemble.applied();
    for index in 0..3 {
        let mut client = connect(&mut ensemble, index);
        let sync = sync("/not/there");
        let received = ensemble.ask(index, &mut client, &sync);
        assert_eq!(
            received[0].response(),
            Response::Path(Some("/not/there".into()))
        );
    }
    assert_eq!(ensemble.applied(), Zxid(before.0 + 3), "three sessions");
}

#[test]
fn a_new_leader_keeps_every_session() {
    let mut ensemble = three_servers();
    let leader = ensemble.leader();
    let clients: Vec<(usize, Client)> = (0..3)
        .map(|index| (index, connect(&mut ensemble, index)))
        .collect();
    ensemble.stop_server(leader);
    ensemble.wait_until_all_serve();
    let to = ensemble.leader();
    for (index, client) in &clients {
        assert_eq!(ensemble.is_open(*index, client.conn), *index != leader);
        ensemble
            .connect(to, client.session, &client.password)
            .expect("it is resumed");
    }
}

#[test]
fn a_handshake_waits_for_the_next_leader_but_not_for_long() {
    for has_quorum_soon in [true, false] {
        let mut ensemble = three_servers();
        let (leader, follower) = (ensemble.leader(), follower(&ensemble));
        let third = 3 - leader - follower;
        ensemble.stop_server(third);
        ensemble.stop_server(leader);
        let (conn, answer) =
            ensemble.handshake(follower, &connect_request(SessionId::NONE, &[0; 16]));
        assert_eq!(answer, b"");
        assert!(ensemble.is_open(follower, conn));
        assert_eq!(ensemble.four_letters(follower, b"ruok"), "imok");
        if has_quorum_soon {
            ensemble.start_server(third);
        }
        ensemble.advance(Duration::from_millis(490));
        assert!(ensemble.is_open(follower, conn));
        ensemble.advance(Duration::from_millis(20));
        assert_eq!(ensemble.is_open(follower, conn), has_quorum_soon);
        let is_answered = !ensemble.sent(follower, conn).is_empty();
        assert_eq!(is_answered, has_quorum_soon);
    }
}

#[test]
fn elections_and_rejoins_need_no_timeout() {
    let mut ensemble = three_servers();
    for _ in 0..3 {
        let gone = ensemble.leader();
        ensemble.stop_server(gone);
        let before = ensemble.now;
        ensemble.wait_until_all_serve();
        assert_eq!(ensemble.now, before, "two agree without waiting");
        ensemble.advance(Duration::from_secs(5));
        let before = ensemble.now;
        ensemble.start_server(gone);
        ensemble.wait_until_all_serve();
        assert_eq!(ensemble.now, before, "it finds the leader at once");
    }
}

#[test]
fn a_new_leader_continues_a_sessions_timeout() {
    let mut ensemble = three_servers();
    let follower = follower(&ensemble);
    let client = connect(&mut ensemble, follower);
    ensemble.advance(Duration::from_millis(2_000));
    ensemble.stop_server(ensemble.leader());
    ensemble.wait_until_all_serve();
    ensemble.advance(Duration::from_millis(2_400));
    let replicas: Vec<_> = ensemble.replicas().collect();
    assert!(
        replicas
            .iter()
            .all(|replica| replica.sessions().contains(client.session))
    );
    ensemble.advance(Duration::from_millis(1_000));
    assert!(
        ensemble
            .replicas()
            .all(|replica| !replica.sessions().contains(client.session))
    );
}

#[test]
fn the_members_are_shown_in_the_configuration_node() {
    let mut ensemble = three_servers();
    let mut client = connect(&mut ensemble, 0);
    let received = ensemble.ask(0, &mut client, &get("/zookeeper/config", false));
    let Response::Data {
        data: Some(data),
        stat,
    } = received[0].response()
    else {
        panic!("data")
    };
    let text = String::from_utf8(data.to_vec()).expect("text");
    let lines: Vec<&str> = text.split('\n').collect();
    assert_eq!(lines.len(), 4);
    assert_eq!(lines[0], "server.1=host0:2888:3888:participant");
    assert_eq!(lines[3], "version=0", "the version is last");
    assert_eq!((stat.version, stat.aversion, stat.cversion), (-1, -1, 0));
    assert!(stat.mtime.0 > 0, "set when the server starts");
}

#[test]
fn each_server_reports_its_role() {
    let mut ensemble = three_servers();
    let leader = ensemble.leader();
    for index in 0..3 {
        let srvr = ensemble.four_letters(index, b"srvr");
        let mntr = ensemble.four_letters(index, b"mntr");
        assert_eq!(ensemble.four_letters(index, b"isro"), "rw");
        if index == leader {
            assert!(srvr.contains("\nMode: leader\n"), "{srvr}");
            let last = srvr.lines().last().expect("a line");
            assert!(last.starts_with("Proposal sizes last/min/max: "), "{last}");
            for line in [
                "zk_server_state\tleader",
                "zk_peer_state\tleading - broadcast",
                "zk_quorum_size\t3",
                "zk_learners\t2",
                "zk_synced_followers\t2",
            ] {
                assert!(mntr.lines().any(|one| one == line), "{line}: {mntr}");
            }
            // Some monitoring scripts read only the first 2,048 bytes.
            let first = &mntr[..2_048];
            for name in [
                "followers",
                "synced_followers",
                "pending_syncs",
                "max_proposal_size",
            ] {
                assert!(first.contains(&format!("\nzk_{name}\t")), "{name}: {first}");
            }
        } else {
            assert!(srvr.contains("\nMode: follower\n"), "{srvr}");
            assert!(!srvr.contains("Proposal sizes"), "{srvr}");
            let state = "zk_peer_state\tfollowing - broadcast";
            assert!(mntr.lines().any(|one| one == state), "{mntr}");
        }
    }
}

#[test]
fn a_sync_does_not_wait_for_a_heartbeat_after_followers_change() {
    let mut ensemble = three_servers();
    let leader = ensemble.leader();
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    ensemble.stop_server(first);
    ensemble.start_server(first);
    ensemble.wait_until_all_serve();
    ensemble.stop_server(second);
    let mut client = connect(&mut ensemble, leader);
    let sync = sync("/");
    let received = ensemble.ask(leader, &mut client, &sync);
    assert_eq!(received.len(), 1, "no time has passed");
}

#[test]
fn a_server_can_receive_a_snapshot_while_writing_its_own() {
    for seed in 0..20 {
        let storage = Storage {
            snapshot_txns: 5,
            window_bytes_max: 1_000,
        };
        let configure = |config: &mut Config| config.segment_bytes = 1 << 20;
        let mut ensemble = Ensemble::start_with(3, storage, seed, configure);
        let (leader, slow) = (ensemble.leader(), follower(&ensemble));
        let mut client = connect(&mut ensemble, leader);
        let mut ask = |ensemble: &mut Ensemble, request: &Request<'_>| {
            assert_eq!(ensemble.ask(leader, &mut client, request)[0].err(), 0);
        };
        let paths: Vec<String> = (0..100).map(|number| format!("/{number:0100}")).collect();
        for path in &paths {
            ask(&mut ensemble, &create(path, b"", 0));
        }
        // The slow server begins a snapshot that makes no progress, and another snapshot is due.
        ensemble.set_slow(Some(slow));
        for _ in 0..15 {
            ask(&mut ensemble, &set("/", b"", -1));
        }
        // The leader's snapshot is much smaller, so it finishes first.
        ensemble.set_partitioned(Some(slow));
        for path in &paths {
            ask(&mut ensemble, &delete(path));
        }
        ensemble.set_partitioned(None);
        ensemble.wait_until_all_serve();
        ensemble.set_slow(None);
        let before = ensemble.applied();
        for _ in 0..15 {
            ask(&mut ensemble, &set("/", b"", -1));
        }
        ensemble.stop_server(slow);
        let newest = ensemble.disk(slow).newest_snapshot();
        assert!(newest > before, "it takes snapshots again: {newest:?}");
    }
}
