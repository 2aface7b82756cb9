//! Random session passwords, and the switch to them.

use crate::support::*;
use replica::{LocalSessions, ReadOnlyMode, SessionSecrets};
use std::time::Duration;
use zk_proto::ConnectRequest;
use zk_types::{SessionId, Zxid};

const EPHEMERAL: i32 = 1;
/// The longest timeout that an [`Ensemble`] grants.
const TIMEOUT: Duration = Duration::from_secs(4);
const SNAPSHOTS: Storage = Storage {
    snapshot_txns: 4,
    window_bytes_max: 256,
};

/// The password that follows from the id.
fn guess(session: SessionId) -> [u8; 16] {
    SessionSecrets::apache().issue(session)
}

fn is_random(client: &Client) -> bool {
    client.password != guess(client.session)
}

#[track_caller]
fn assert_only_the_owner_resumes(ensemble: &mut Ensemble, index: usize, owner: &Client) {
    let session = owner.session;
    assert!(ensemble.connect(index, session, &guess(session)).is_none());
    let resumed = ensemble.connect(index, session, &owner.password);
    assert_eq!(resumed.expect("the session lives").password, owner.password);
}

/// Runs `part` under leaders that keep to derived passwords, as one of 0.2.0 does until it has seen
/// every member. A mutant stands in for that, and is on only in its own thread.
#[cfg(mutants)]
pub(crate) fn before_the_switch<T: Send>(part: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            zk_types::activate_mutant("password-follows-from-the-id");
            part()
        });
        thread.join().expect("this part of the test passes")
    })
}

/// Writes until the log's start is in snapshots.
fn take_snapshots(ensemble: &mut Ensemble, client: &mut Client) {
    for node in 0..30 {
        let received = ensemble.ask(0, client, &create(&format!("/n{node}"), b"", 0));
        assert_eq!(received[0].err(), 0);
    }
}

/// Stops all servers, and starts the first two.
fn restart_a_quorum(ensemble: &mut Ensemble) {
    (0..ensemble.len()).for_each(|index| ensemble.stop_server(index));
    (0..2).for_each(|index| ensemble.start_server(index));
    ensemble.wait_until_all_serve();
}

#[test]
pub(crate) fn a_standalone_server_issues_random_passwords_also_on_released_data() {
    for disk in [MemoryDisk::default(), crate::released_data::released()] {
        let mut server = Standalone::start_on(disk, config());
        let (owner, other) = (server.connect(), server.connect());
        for wrong in [&guess(owner.session)[..], &other.password] {
            assert!(server.connect_as(owner.session, wrong).is_none());
        }
        assert!(!server.closed.contains(&owner.conn));
        let mut server = server.restart(config());
        assert!(server.connect_as(owner.session, &owner.password).is_some());
    }
}

#[test]
fn a_new_ensemble_issues_random_passwords_at_once_and_logs_no_switch() {
    let mut ensemble = Ensemble::start_with_observers(3, 1, NO_SNAPSHOTS, 1);
    restart_a_quorum(&mut ensemble);
    assert!(ensemble.applied().is_marker());
    let owner = connect(&mut ensemble, 0);
    assert_only_the_owner_resumes(&mut ensemble, 1, &owner);
}

#[test]
pub(crate) fn a_hash_is_in_the_snapshot_that_a_server_loads_or_is_sent() {
    let mut ensemble = Ensemble::start(3, SNAPSHOTS, 1);
    ensemble.stop_server(2);
    ensemble.wait_until_all_serve();
    let mut owner = connect(&mut ensemble, 0);
    take_snapshots(&mut ensemble, &mut owner);
    restart_a_quorum(&mut ensemble);
    ensemble.start_server(2);
    ensemble.wait_until_all_serve();
    for index in 0..3 {
        assert_only_the_owner_resumes(&mut ensemble, index, &owner);
    }
}

#[cfg(mutants)]
#[test]
fn learners_obey_a_leader_that_has_not_switched() {
    for (local, has_masters) in [
        (LocalSessions::Never, false),
        (LocalSessions::Never, true),
        (LocalSessions::UntilEphemeral, true),
    ] {
        let (mut ensemble, older) = before_the_switch(|| {
            let mut ensemble = Ensemble::build(3, 1, NO_SNAPSHOTS, 1, |config| {
                config.sessions.local = local;
                config.session_timeout_max = Duration::from_secs(40);
            });
            if has_masters {
                ensemble.use_observer_masters();
            }
            let older = [0, 1, 2, 3].map(|index| {
                let mut client = connect(&mut ensemble, index);
                let path = format!("/{index}");
                let lock = create(&path, b"", EPHEMERAL);
                assert_eq!(ensemble.ask(index, &mut client, &lock)[0].err(), 0);
                client
            });
            (ensemble, older)
        });
        assert!(!older.iter().any(is_random));
        let leader = ensemble.leader();
        ensemble.stop_server(leader);
        ensemble.start_server(leader);
        ensemble.wait_until_all_serve();
        for index in 0..4 {
            assert!(is_random(&connect(&mut ensemble, index)));
            for client in &older {
                let resumed = ensemble.connect(index, client.session, &client.password);
                assert_eq!(resumed.expect("it lives").password, client.password);
            }
        }
    }
}

#[cfg(mutants)]
#[test]
pub(crate) fn a_leader_logs_a_missing_switch_even_with_a_member_absent() {
    let mut ensemble = before_the_switch(|| {
        let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
            config.sessions.read_only = ReadOnlyMode::On;
        });
        assert!(!is_random(&connect(&mut ensemble, 0)));
        ensemble
    });
    restart_a_quorum(&mut ensemble);
    assert!(is_random(&connect(&mut ensemble, 0)));
    // Without a leader, only the log tells a server what to issue.
    (0..2).for_each(|index| ensemble.stop_server(index));
    ensemble.start_server(0);
    ensemble.advance(Duration::from_secs(10));
    let (conn, answer) = ensemble.handshake(0, &read_only_connect(SessionId::NONE, &[0; 16]));
    assert!(is_random(
        &Client::from_response(conn, &answer).expect("a session")
    ));
}

#[test]
fn a_local_session_keeps_its_password_when_it_becomes_global() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.sessions.local = LocalSessions::UntilEphemeral;
    });
    for index in 0..3 {
        let mut owner = connect(&mut ensemble, index);
        let (wrong, path) = (guess(owner.session), format!("/lock-{index}"));
        assert!(ensemble.connect(index, owner.session, &wrong).is_none());
        let lock = create(&path, b"", EPHEMERAL);
        assert_eq!(ensemble.ask(index, &mut owner, &lock)[0].err(), 0);
        assert_only_the_owner_resumes(&mut ensemble, (index + 1) % 3, &owner);
    }
}

/// The owner of a session at the leader, and a follower that has not applied its opening.
fn owner_and_lagging_follower() -> (Ensemble, Client, usize) {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let (leader, lagging) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
    ensemble.apply_behind_disk(lagging);
    ensemble.set_hung(Some(lagging));
    let owner = connect(&mut ensemble, leader);
    assert!(!ensemble.replica(lagging).sessions().contains(owner.session));
    (ensemble, owner, lagging)
}

#[test]
pub(crate) fn a_lagging_server_catches_up_before_it_checks_a_password() {
    for is_right in [false, true] {
        let (mut ensemble, owner, lagging) = owner_and_lagging_follower();
        let (leader, wrong) = (ensemble.leader(), guess(owner.session));
        let password = if is_right {
            &owner.password[..]
        } else {
            &wrong
        };
        let request = connect_request(owner.session, password);
        let (conn, answer) = ensemble.handshake(lagging, &request);
        assert!(answer.is_empty() && ensemble.is_open(leader, owner.conn));
        ensemble.set_hung(None);
        ensemble.advance(TICK);
        let answer = ensemble.sent(lagging, conn);
        assert_eq!(Client::from_response(conn, &answer).is_some(), is_right);
        assert_eq!(ensemble.is_open(leader, owner.conn), !is_right);
    }
}

#[test]
fn a_server_that_cannot_catch_up_closes_the_connection_without_a_reply() {
    let (mut ensemble, owner, lagging) = owner_and_lagging_follower();
    let request = connect_request(owner.session, &owner.password);
    let (conn, mut answer) = ensemble.handshake(lagging, &request);
    ensemble.set_partitioned(Some(lagging));
    ensemble.advance(TIMEOUT);
    answer.extend(ensemble.sent(lagging, conn));
    assert!(answer.is_empty() && !ensemble.is_open(lagging, conn));
}

#[test]
fn guesses_do_not_renew_a_session() {
    let (mut ensemble, owner, lagging) = owner_and_lagging_follower();
    let (leader, wrong) = (ensemble.leader(), guess(owner.session));
    for _ in 0..6 {
        for index in [leader, lagging] {
            ensemble.handshake(index, &connect_request(owner.session, &wrong));
        }
        ensemble.advance(TIMEOUT / 4);
    }
    assert!(!ensemble.replica(leader).sessions().contains(owner.session));
}

#[test]
pub(crate) fn a_read_only_server_reports_no_expiry_of_a_session_that_it_has_missed() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.sessions.read_only = ReadOnlyMode::On;
    });
    let (leader, isolated) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
    ensemble.set_partitioned(Some(isolated));
    ensemble.advance(Duration::from_secs(10));
    let mut handshake = |index, session, password: &[u8]| {
        ensemble.handshake(index, &read_only_connect(session, password))
    };
    let [owner, reader] = [leader, isolated].map(|index| {
        let (conn, answer) = handshake(index, SessionId::NONE, &[0; 16]);
        Client::from_response(conn, &answer).expect("a session")
    });
    assert!(is_random(&reader));
    let (conn, answer) = handshake(isolated, owner.session, &owner.password);
    assert!(answer.is_empty() && !ensemble.is_open(isolated, conn));
}

#[test]
fn a_read_only_server_reports_the_expiry_of_another_servers_read_only_session() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.sessions.read_only = ReadOnlyMode::On;
    });
    ensemble.set_partitioned(Some(0));
    ensemble.advance(Duration::from_secs(10));
    assert_expires_at_a_read_only_server(&mut ensemble);
}

#[test]
fn a_read_only_server_reports_the_expiry_of_another_servers_local_session() {
    for local in [LocalSessions::Always, LocalSessions::UntilEphemeral] {
        let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
            config.sessions.read_only = ReadOnlyMode::On;
            config.sessions.local = local;
        });
        assert_expires_at_a_read_only_server(&mut ensemble);
    }
}

fn read_only_connect(session: SessionId, password: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    ConnectRequest {
        last_zxid_seen: Zxid::ZERO,
        timeout_ms: 4_000,
        session,
        password: Some(password),
        read_only: Some(true),
    }
    .encode(&mut bytes);
    bytes
}

/// Opens a session at the first server, and presents it to the second once that is isolated.
fn assert_expires_at_a_read_only_server(ensemble: &mut Ensemble) {
    let (conn, answer) = ensemble.handshake(0, &read_only_connect(SessionId::NONE, &[0; 16]));
    let reader = Client::from_response(conn, &answer).expect("a session");
    ensemble.set_partitioned(Some(1));
    ensemble.advance(Duration::from_secs(10));
    // kazoo presents its session until a server says that it has expired.
    let (conn, answer) =
        ensemble.handshake(1, &read_only_connect(reader.session, &reader.password));
    assert!(!answer.is_empty() && Client::from_response(conn, &answer).is_none());
}
