//! The session lease, and deadlines across elections. Source: `zab/leases.md` §15.1 and §15.2.

use crate::support::*;
use std::time::Duration;
use zk_proto::Request;
use zk_types::Op;

/// The session timeout that clients of an [`Ensemble`] are granted.
const TIMEOUT: Duration = Duration::from_secs(4);
const MARGIN: Duration = Duration::from_millis(10);

/// Three servers, a follower, and its client, whose session has just been reported.
fn client_at_follower() -> (Ensemble, usize, Client) {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let follower = (ensemble.leader() + 1) % 3;
    let client = connect(&mut ensemble, follower);
    ensemble.advance(TICK / 2);
    (ensemble, follower, client)
}

fn is_live(ensemble: &mut Ensemble, client: &Client) -> bool {
    let leader = ensemble.replica(ensemble.leader());
    leader.sessions().contains(client.session)
}

/// Whether a server answers a ping while no other server runs.
fn answers_at_once(ensemble: &mut Ensemble, server: usize, client: &mut Client) -> bool {
    let ping = client.encode(&Request::Ping);
    ensemble.send(server, client.conn, &ping);
    !ensemble.receive(server, client).is_empty()
}

#[test]
fn only_a_late_ping_waits_for_the_leader() {
    let (mut ensemble, follower, mut client) = client_at_follower();
    for _ in 0..9 {
        assert!(answers_at_once(&mut ensemble, follower, &mut client));
        ensemble.advance(TIMEOUT / 3);
    }
    ensemble.advance(TIMEOUT / 3);
    assert!(!answers_at_once(&mut ensemble, follower, &mut client));
    ensemble.run();
    assert_eq!(ensemble.receive(follower, &mut client).len(), 1);
}

#[test]
fn a_ping_overtakes_a_write_only_when_its_client_would_time_out() {
    let (mut ensemble, follower, mut client) = client_at_follower();
    assert!(answers_at_once(&mut ensemble, follower, &mut client));
    ensemble.set_hung(Some(follower));
    ensemble.stop_server(3 - follower - ensemble.leader());
    for request in [set("/", b"", -1), Request::Ping] {
        let bytes = client.encode(&request);
        ensemble.send(follower, client.conn, &bytes);
    }
    ensemble.advance(TIMEOUT / 3);
    ensemble.send(follower, client.conn, &client.encode(&Request::Ping));
    ensemble.advance(TIMEOUT / 6 - MARGIN);
    assert!(ensemble.sent(follower, client.conn).is_empty());
    ensemble.advance(TICK / 8 + 2 * MARGIN);
    let pongs = [3, 4].map(|xid| [int(16), int(xid), long(0), int(0)].concat());
    assert_eq!(ensemble.sent(follower, client.conn), pongs.concat());
}

#[test]
fn a_silent_client_gets_its_events_and_expires_on_time() {
    let (mut ensemble, follower, mut client) = client_at_follower();
    ensemble.ask(follower, &mut client, &get("/", true));
    ensemble.advance(TIMEOUT);
    let mut writer = connect(&mut ensemble, follower);
    ensemble.ask(follower, &mut writer, &set("/", b"", -1));
    assert_eq!(ensemble.receive(follower, &mut client).len(), 1);
    ensemble.advance(TICK * 7 / 4);
    assert!(!is_live(&mut ensemble, &client));
}

/// A server, and a client of it that has been silent for `silence`, and has just got an event.
fn client_with_event(servers: usize, silence: Duration) -> (Ensemble, usize, Client) {
    add_client_with_event(Ensemble::start(servers, NO_SNAPSHOTS, 1), silence)
}

fn add_client_with_event(mut ensemble: Ensemble, silence: Duration) -> (Ensemble, usize, Client) {
    let server = (ensemble.leader() + 1) % ensemble.len();
    let mut client = connect(&mut ensemble, server);
    ensemble.ask(server, &mut client, &get("/", true));
    ensemble.advance(silence);
    let mut writer = connect(&mut ensemble, server);
    ensemble.ask(server, &mut writer, &set("/", b"", -1));
    assert_eq!(ensemble.receive(server, &mut client).len(), 1);
    (ensemble, server, client)
}

#[test]
pub(crate) fn a_silent_client_that_got_a_late_event_is_reset_before_its_session_expires() {
    for (servers, sends_half_a_ping) in [(3, false), (3, true), (1, false), (1, true)] {
        let silence = TIMEOUT * 3 / 5;
        let (mut ensemble, server, mut client) = client_with_event(servers, silence);
        if sends_half_a_ping {
            ensemble.send(server, client.conn, &client.encode(&Request::Ping)[..6]);
        }
        ensemble.advance(TIMEOUT - silence - MARGIN);
        assert!(ensemble.is_open(server, client.conn));
        while ensemble.is_open(server, client.conn) {
            ensemble.advance(MARGIN);
            assert!(is_live(&mut ensemble, &client), "{servers} servers");
        }
        assert!(ensemble.was_reset(server, client.conn));
    }
}

#[test]
pub(crate) fn a_close_for_another_reason_is_a_reset_after_a_late_event() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    for server in 0..3 {
        ensemble.switch_off_holding(server);
        ensemble.stop_server(server);
        ensemble.start_server(server);
    }
    ensemble.wait_until_all_serve();
    let (mut ensemble, server, client) = add_client_with_event(ensemble, TIMEOUT * 3 / 5);
    ensemble.stop_server(ensemble.leader());
    ensemble.advance(TIMEOUT / 5);
    assert!(!ensemble.is_open(server, client.conn));
    assert!(ensemble.was_reset(server, client.conn));
}

/// A standalone server whose disk hangs in a write, and a client that watches the written znode.
fn watcher_of_a_hung_write() -> (Ensemble, Client) {
    let mut ensemble = Ensemble::start(1, NO_SNAPSHOTS, 1);
    let (mut client, mut writer) = (connect(&mut ensemble, 0), connect(&mut ensemble, 0));
    ensemble.ask(0, &mut client, &get("/", true));
    ensemble.set_hung(Some(0));
    assert_eq!(ensemble.ask(0, &mut writer, &set("/", b"", -1)).len(), 0);
    (ensemble, client)
}

/// Completes the hung write, and has the server close the client's connection in the same batch.
fn commit_and_close(ensemble: &mut Ensemble, client: &Client) {
    ensemble.complete_hung_write();
    let (conn, bytes) = (client.conn, &int(i32::MAX));
    ensemble.input(0, replica::io::Input::ClientBytes { conn, bytes });
    ensemble.run();
    assert!(!ensemble.is_open(0, conn));
}

#[test]
pub(crate) fn an_orderly_close_sends_an_event_only_within_the_lease() {
    for (silence, events) in [(TIMEOUT / 4, 1), (TIMEOUT * 3 / 5, 0)] {
        let (mut ensemble, mut client) = watcher_of_a_hung_write();
        ensemble.advance(silence);
        commit_and_close(&mut ensemble, &client);
        assert!(!ensemble.was_reset(0, client.conn));
        assert_eq!(ensemble.receive(0, &mut client).len(), events);
    }
}

#[test]
fn a_last_reply_does_not_cancel_a_reset() {
    let (mut ensemble, mut client) = watcher_of_a_hung_write();
    assert_eq!(ensemble.ask(0, &mut client, &set("/", b"", -1)).len(), 0);
    ensemble.advance(TIMEOUT * 2 / 5);
    ensemble.complete_hung_write();
    ensemble.run();
    assert_eq!(ensemble.receive(0, &mut client).len(), 1);
    ensemble.advance(MARGIN);
    commit_and_close(&mut ensemble, &client);
    assert!(ensemble.was_reset(0, client.conn));
}

#[test]
fn a_stop_resets_only_the_connections_that_got_a_late_event() {
    for servers in [3, 1] {
        for (silence, is_late) in [(TIMEOUT * 3 / 5, true), (TIMEOUT / 4, false)] {
            let (mut ensemble, server, client) = client_with_event(servers, silence);
            ensemble.input(server, replica::io::Input::ShutDown);
            assert_eq!(ensemble.was_reset(server, client.conn), is_late);
        }
    }
}

#[test]
fn a_client_that_closes_its_session_after_a_late_event_gets_the_reply() {
    for servers in [3, 1] {
        let (mut ensemble, server, mut client) = client_with_event(servers, TIMEOUT * 3 / 5);
        let replies = ensemble.ask(server, &mut client, &Request::Write(Op::CloseSession));
        assert_eq!(replies.len(), 1);
        assert!(!ensemble.was_reset(server, client.conn));
    }
}

#[test]
pub(crate) fn a_client_that_pings_after_a_late_event_stays_connected() {
    for servers in [3, 1] {
        let (mut ensemble, server, mut client) = client_with_event(servers, TIMEOUT * 3 / 5);
        for _ in 0..4 {
            ensemble.advance(TIMEOUT / 3);
            assert_eq!(ensemble.ask(server, &mut client, &Request::Ping).len(), 1);
        }
        assert!(ensemble.is_open(server, client.conn));
    }
}

#[test]
fn a_silent_client_without_a_late_event_is_closed_in_order() {
    for servers in [3, 1] {
        let (mut ensemble, server, client) = client_with_event(servers, TIMEOUT / 4);
        ensemble.advance(TIMEOUT * 2);
        assert!(!ensemble.is_open(server, client.conn));
        assert!(!ensemble.was_reset(server, client.conn));
    }
}

#[test]
pub(crate) fn a_server_that_is_cut_off_just_before_a_ping_leaves_time_to_move() {
    let (mut ensemble, follower, client) = client_at_follower();
    ensemble.advance(TIMEOUT / 4);
    ensemble.set_partitioned(Some(follower));
    let mut waited = Duration::ZERO;
    let mut rounds = 0..100_000;
    while ensemble.is_open(follower, client.conn) {
        assert!(rounds.next().is_some(), "the connection is never closed");
        ensemble.advance(MARGIN);
        waited += MARGIN;
    }
    assert!(waited <= TIMEOUT * 2 / 3 + MARGIN, "{waited:?}");
    ensemble.advance(TIMEOUT + TICK / 2 - MARGIN - waited);
    assert!(is_live(&mut ensemble, &client));
    ensemble.advance(TICK);
    assert!(!is_live(&mut ensemble, &client));
}

#[test]
fn a_timeout_continues_although_one_leader_after_another_restarts() {
    let (mut ensemble, follower, client) = client_at_follower();
    ensemble.disconnect(follower, client.conn);
    for term in 1..=6 {
        ensemble.advance(TIMEOUT / 4);
        assert!(term > 3 || is_live(&mut ensemble, &client));
        let leader = ensemble.leader();
        ensemble.stop_server(leader);
        ensemble.start_server(leader);
        ensemble.wait_until_all_serve();
    }
    assert!(!is_live(&mut ensemble, &client));
}

#[test]
pub(crate) fn a_timeout_continues_when_a_standalone_server_runs_out_of_zxids() {
    for pause in [Duration::ZERO, TICK + MARGIN] {
        let mut ensemble =
            Ensemble::start_with(1, NO_SNAPSHOTS, 1, |config| config.counter_max = 7);
        let (silent, mut writer) = (connect(&mut ensemble, 0), connect(&mut ensemble, 0));
        for _ in 0..12 {
            ensemble.advance(TIMEOUT / 16);
            ensemble.ask(0, &mut writer, &Request::Ping);
        }
        ensemble.delay_everything(pause);
        let epoch = ensemble.applied().epoch();
        for _ in 0..7 {
            ensemble.ask(0, &mut writer, &set("/", b"", -1));
        }
        assert!(ensemble.applied().epoch() > epoch);
        assert!(is_live(&mut ensemble, &silent), "{pause:?}");
        ensemble.advance(TIMEOUT / 4 + TICK * 3);
        assert!(!is_live(&mut ensemble, &silent), "{pause:?}");
    }
}

#[test]
fn time_without_a_leader_does_not_count() {
    let (mut ensemble, follower, client) = client_at_follower();
    ensemble.advance(TIMEOUT / 2);
    ensemble.stop_server(ensemble.leader());
    ensemble.set_partitioned(Some(follower));
    ensemble.advance(TIMEOUT * 3);
    ensemble.set_partitioned(None);
    ensemble.wait_until_all_serve();
    ensemble.advance(TIMEOUT / 2);
    assert!(is_live(&mut ensemble, &client));
    ensemble.advance(TICK * 2);
    assert!(!is_live(&mut ensemble, &client));
}

#[test]
fn a_leader_that_wakes_up_without_a_quorum_does_not_count_its_pause() {
    let (mut ensemble, follower, client) = client_at_follower();
    let leader = ensemble.leader();
    ensemble.stop_server(3 - leader - follower);
    let suspended = ensemble.suspend(leader);
    ensemble.advance(TIMEOUT / 2);
    ensemble.resume(leader, suspended);
    ensemble.input(leader, replica::io::Input::Timeout);
    ensemble.run();
    ensemble.wait_until_all_serve();
    ensemble.advance(TIMEOUT * 3 / 4);
    assert!(is_live(&mut ensemble, &client));
}

#[test]
pub(crate) fn a_server_that_has_just_started_measures_its_lease_before_it_grants_a_timeout() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.session_timeout_min = 2 * TICK;
    });
    let follower = (ensemble.leader() + 1) % 3;
    ensemble.stop_server(follower);
    ensemble.launch_server(follower);
    ensemble.run_until(|it| it.replica(follower).is_serving());
    assert!(ensemble.replica(follower).is_serving());
    ensemble.delay_everything(TICK);
    let mut request = connect_request(zk_types::SessionId::NONE, &[0; 16]);
    request[16..20].copy_from_slice(&1_000_u32.to_be_bytes());
    let (_, response) = ensemble.handshake(follower, &request);
    let granted_ms = u32::from_be_bytes(response[8..12].try_into().unwrap());
    assert_eq!(u128::from(granted_ms), 7 * TICK.as_millis());

    // The next such session gets no notice of its own.
    let (_, next) = ensemble.handshake(follower, &request);
    assert!(u32::from_be_bytes(next[8..12].try_into().unwrap()) > 1_000);
    let notices = ensemble.notices(follower).into_iter();
    let reported = notices.filter(|it| matches!(it, replica::Notice::TimeoutLengthened { .. }));
    assert_eq!(reported.count(), 1);
}

#[test]
pub(crate) fn a_resumed_session_keeps_its_timeout_also_at_a_server_that_lags() {
    for (asked_ms, lags) in [(1, false), (60_000, false), (1, true), (60_000_u32, true)] {
        let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
            (config.session_timeout_min, config.session_timeout_max) = (TIMEOUT / 2, TIMEOUT * 9);
        });
        let (leader, follower) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
        let asking = |session, password: &[u8], timeout_ms: u32| {
            let mut request = connect_request(session, password);
            request[16..20].copy_from_slice(&timeout_ms.to_be_bytes());
            request
        };
        ensemble.apply_behind_disk(follower);
        ensemble.set_hung(lags.then_some(follower));
        let request = asking(zk_types::SessionId::NONE, &[0; 16], 4_000);
        let (conn, created) = ensemble.handshake(leader, &request);
        let client = Client::from_response(conn, &created).unwrap();
        assert_ne!(
            ensemble
                .replica(follower)
                .sessions()
                .contains(client.session),
            lags
        );
        let request = asking(client.session, &client.password, asked_ms);
        let (conn, mut resumed) = ensemble.handshake(follower, &request);
        ensemble.set_hung(None);
        ensemble.advance(TICK);
        resumed.extend(ensemble.sent(follower, conn));
        assert_eq!(resumed, created);
        ensemble.advance(TIMEOUT * 3 / 4);
        assert!(is_live(&mut ensemble, &client));
        ensemble.advance(TIMEOUT);
        assert!(!is_live(&mut ensemble, &client));
    }
}

#[test]
fn a_server_that_is_starting_holds_its_first_client() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let follower = (ensemble.leader() + 1) % 3;
    ensemble.stop_server(follower);
    ensemble.launch_server(follower);
    let request = connect_request(zk_types::SessionId::NONE, &[0; 16]);
    let (conn, mut response) = ensemble.handshake(follower, &request);
    ensemble.advance(TICK);
    response.extend(ensemble.sent(follower, conn));
    assert!(Client::from_response(conn, &response).is_some());
}

#[test]
fn a_server_that_never_catches_up_shortens_no_timeout() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.session_timeout_min = 2 * TICK;
    });
    let (leader, follower) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
    ensemble.apply_behind_disk(follower);
    ensemble.set_hung(Some(follower));
    let client = connect(&mut ensemble, leader);
    ensemble.handshake(follower, &connect_request(client.session, &client.password));
    ensemble.advance(TIMEOUT * 7 / 8);
    assert!(is_live(&mut ensemble, &client));
}

#[test]
fn an_abandoned_handshake_at_a_lagging_server_does_not_take_the_session_back() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let (leader, lagging) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
    ensemble.apply_behind_disk(lagging);
    ensemble.set_hung(Some(lagging));
    let client = connect(&mut ensemble, leader);
    let request = connect_request(client.session, &client.password);
    let (abandoned, _) = ensemble.handshake(lagging, &request);
    ensemble.disconnect(lagging, abandoned);
    let (current, response) = ensemble.handshake(leader, &request);
    assert!(Client::from_response(current, &response).is_some());
    ensemble.set_hung(None);
    ensemble.advance(TICK);
    assert_eq!(ensemble.sent(lagging, abandoned), b"");
    assert!(ensemble.is_open(leader, current));
}

/// Otherwise the client would give up its lock while the lock's znode still exists, and a new leader
/// could keep the session alive.
///
/// The answer also waits until its leader is confirmed. An earlier write commits first here, which
/// ends that wait.
#[test]
pub(crate) fn a_reconnecting_client_hears_of_its_expiry_only_after_the_commit() {
    for asks_the_leader in [false, true] {
        let (mut ensemble, follower, client) = client_at_follower();
        let leader = ensemble.leader();
        ensemble.disconnect(follower, client.conn);
        ensemble.stop_server(3 - follower - leader);
        ensemble.advance(TIMEOUT - TICK);
        let mut writer = connect(&mut ensemble, leader);
        ensemble.set_hung(Some(follower));
        let write = writer.encode(&set("/", b"", -1));
        ensemble.send(leader, writer.conn, &write);
        ensemble.run();
        while !ensemble.replica(leader).is_closing(client.session) {
            assert!(is_live(&mut ensemble, &client));
            ensemble.advance(TICK / 4);
        }

        let server = if asks_the_leader { leader } else { follower };
        let request = connect_request(client.session, &client.password);
        let (conn, answer) = ensemble.handshake(server, &request);
        assert!(answer.is_empty());
        let before = ensemble.applied();
        while ensemble.applied() == before {
            ensemble.complete_hung_task();
        }
        assert!(is_live(&mut ensemble, &client));
        assert_eq!(ensemble.sent(server, conn), b"");

        ensemble.set_hung(None);
        ensemble.run();
        assert!(!is_live(&mut ensemble, &client));
        let answer = ensemble.sent(server, conn);
        assert!(Client::from_response(conn, &answer).is_none());
    }
}
