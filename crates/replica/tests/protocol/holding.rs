//! Client connections are *held* (kept open) during an election, and lost writes are resubmitted.
//! Source: `zab/reads.md` §14.1.

use crate::reconfig::reconfig;
use crate::support::*;
use replica::{Config, HoldFailure, LocalSessions, Notice, ReadOnlyMode};
use std::time::Duration;
use zab_core::Role;
use zk_proto::Request;
use zk_types::{Op, SessionId};

/// The session timeout that clients of an [`Ensemble`] are granted.
const TIMEOUT: Duration = Duration::from_secs(4);
const MARGIN: Duration = Duration::from_millis(10);

/// An ensemble with a client at one server.
struct Fixture {
    ensemble: Ensemble,
    server: usize,
    client: Client,
}

impl Fixture {
    fn at(mut ensemble: Ensemble, server: usize) -> Self {
        ensemble.advance(TICK);
        let client = connect(&mut ensemble, server);
        Fixture {
            ensemble,
            server,
            client,
        }
    }

    fn at_follower(ensemble: Ensemble) -> Self {
        let server = (ensemble.leader() + 1) % ensemble.len();
        Fixture::at(ensemble, server)
    }

    fn of_three() -> Self {
        Fixture::at_follower(Ensemble::start(3, NO_SNAPSHOTS, 1))
    }

    fn with(configure: impl Fn(&mut Config)) -> Self {
        Fixture::at_follower(Ensemble::start_with(3, NO_SNAPSHOTS, 1, configure))
    }

    fn other_follower(&self) -> usize {
        3 - self.ensemble.leader() - self.server
    }

    /// The client's server forwards requests, and no other server runs.
    fn send(&mut self, requests: &[Request<'_>]) {
        let bytes = requests.iter().flat_map(|one| self.client.encode(one));
        let bytes: Vec<u8> = bytes.collect();
        self.ensemble.send(self.server, self.client.conn, &bytes);
    }

    fn kill_leader(&mut self) -> usize {
        let leader = self.ensemble.leader();
        self.ensemble.stop_server(leader);
        self.ensemble.wait_until_all_serve();
        leader
    }

    /// Suspends the client's server while the others run `meanwhile`.
    fn while_suspended(&mut self, meanwhile: impl FnOnce(&mut Ensemble)) {
        let suspended = self.ensemble.suspend(self.server);
        self.ensemble.run();
        meanwhile(&mut self.ensemble);
        self.ensemble.resume(self.server, suspended);
        self.ensemble.wait_until_all_serve();
    }

    /// The error codes of the replies since the last call.
    fn codes(&mut self) -> Vec<i32> {
        self.ensemble.run();
        let received = self.ensemble.receive(self.server, &mut self.client);
        received.iter().map(Received::err).collect()
    }

    fn is_open(&self) -> bool {
        self.ensemble.is_open(self.server, self.client.conn)
    }

    fn has_node(&mut self, path: &str) -> bool {
        self.ensemble
            .replica(self.server)
            .tree()
            .stat(path)
            .is_some()
    }

    /// The reported hold outcomes: the number of resubmitted writes, or why connections were
    /// closed.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other notice counts")]
    fn outcomes(&mut self) -> Vec<Result<usize, HoldFailure>> {
        let notices = self.ensemble.notices(self.server).into_iter();
        let outcomes = notices.filter_map(|notice| match notice {
            Notice::ConnectionsKept { resubmitted, .. } => Some(Ok(resubmitted)),
            Notice::ConnectionsClosed { why, .. } => Some(Err(why)),
            _ => None,
        });
        outcomes.collect()
    }

    fn assert_closed(&mut self, why: HoldFailure) {
        assert!(!self.is_open());
        assert_eq!(self.ensemble.sent(self.server, self.client.conn), []);
        assert_eq!(self.outcomes(), [Err(why)]);
    }
}

fn stop_leader(ensemble: &mut Ensemble) {
    ensemble.stop_server(ensemble.leader());
}

#[test]
fn requests_that_were_lost_with_the_leader_are_resubmitted_once_and_in_order() {
    let observed = Fixture::at(Ensemble::start_with_observers(3, 1, NO_SNAPSHOTS, 1), 3);
    for mut fixture in [Fixture::of_three(), observed] {
        let both = [create("/a/b", b"", 0), set("/a", b"", 1)].map(|request| {
            let Request::Write(op) = request else {
                unreachable!("both are writes");
            };
            op
        });
        fixture.send(&[
            get("/a", false),
            create("/a", b"", 0),
            set("/a", b"", 0),
            get("/a/b", false),
            Request::Write(Op::Multi(both.into())),
            set("/a", b"", 0),
            sync("/"),
            get("/a/b", false),
        ]);
        fixture.kill_leader();
        assert_eq!(
            fixture.codes(),
            [NO_NODE, 0, 0, NO_NODE, 0, BAD_VERSION, 0, 0]
        );
        assert!(fixture.has_node("/a/b"));
        assert_eq!(fixture.outcomes(), [Ok(4)]);
        let mntr = fixture.ensemble.four_letters(fixture.server, b"mntr");
        assert!(mntr.contains("zk_connections_held\t1\n"), "{mntr}");
        assert!(mntr.contains("zk_held_connections_closed\t0\n"), "{mntr}");
    }
}

#[test]
fn writes_committed_during_a_disconnect_are_answered_and_not_repeated() {
    for meanwhile in [stop_leader, |_: &mut Ensemble| ()] {
        let mut fixture = Fixture::of_three();
        fixture.send(&[create("/a", b"", 0), get("/b", false), create("/b", b"", 0)]);
        fixture.while_suspended(meanwhile);
        assert_eq!(fixture.codes(), [0, NO_NODE, 0]);
        assert_eq!(fixture.outcomes(), [Ok(0)]);
    }
}

#[test]
fn a_lost_refusal_before_an_applied_write_is_worked_out_again() {
    let mut fixture = Fixture::of_three();
    fixture.send(&[
        create("/a", b"", 0),
        set("/a", b"", 1),
        get("/b", false),
        create("/b", b"", 0),
        // The first `set` would succeed after this one.
        set("/a", b"", 0),
        create("/b", b"", 0),
    ]);
    fixture.while_suspended(stop_leader);
    assert_eq!(
        fixture.codes(),
        [0, BAD_VERSION, NO_NODE, 0, 0, NODE_EXISTS]
    );
    assert_eq!(fixture.outcomes(), [Ok(1)]);
}

#[test]
fn a_lost_refusal_that_no_longer_holds_closes_the_connection() {
    let mut fixture = Fixture::of_three();
    let other_follower = fixture.other_follower();
    let mut other = connect(&mut fixture.ensemble, other_follower);
    fixture.send(&[delete("/a")]);
    let bytes = other.encode(&create("/a", b"", 0));
    fixture.ensemble.send(other_follower, other.conn, &bytes);
    fixture.send(&[create("/b", b"", 0)]);
    fixture.while_suspended(stop_leader);
    fixture.assert_closed(HoldFailure::UnknownOutcome);
    assert!(fixture.has_node("/a") && fixture.has_node("/b"));
}

#[test]
pub(crate) fn a_deposed_leader_keeps_its_clients_and_resubmits_rejected_writes() {
    let ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let (old, other) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
    let mut fixture = Fixture::at(ensemble, old);
    let mut writer = connect(&mut fixture.ensemble, other);
    let suspended = fixture.ensemble.suspend(old);
    fixture.ensemble.wait_until_all_serve();
    let created = fixture
        .ensemble
        .ask(other, &mut writer, &create("/a", b"", 0));
    assert_eq!(created[0].err(), 0);
    fixture.ensemble.resume(old, suspended);
    fixture.send(&[set("/a", b"", 0), get("/a", false), create("/b", b"", 0)]);
    fixture.ensemble.wait_until_all_serve();
    assert_eq!(fixture.codes(), [0, 0, 0]);
    assert_eq!(fixture.outcomes(), [Ok(2)]);
}

#[test]
fn watches_fire_for_what_was_missed() {
    let mut fixture = Fixture::of_three();
    let other_follower = fixture.other_follower();
    let mut other = connect(&mut fixture.ensemble, other_follower);
    fixture.send(&[get("/", true)]);
    assert_eq!(fixture.codes(), [0]);
    fixture.while_suspended(|ensemble| {
        ensemble.ask(other_follower, &mut other, &set("/", b"", -1));
        stop_leader(ensemble);
    });
    let received = fixture
        .ensemble
        .receive(fixture.server, &mut fixture.client);
    let events: Vec<_> = received.iter().map(event_of).collect();
    assert_eq!(events, ["NodeDataChanged /"]);
}

#[test]
fn closing_a_session_is_answered_whether_or_not_the_old_leader_got_to_it() {
    for was_applied in [false, true] {
        let mut fixture = Fixture::of_three();
        fixture.send(&[
            create("/e", b"", EPHEMERAL),
            Request::Write(Op::CloseSession),
        ]);
        if was_applied {
            fixture.while_suspended(stop_leader);
        } else {
            fixture.kill_leader();
        }
        assert_eq!(fixture.codes(), [0, 0]);
        assert!(!fixture.is_open() && !fixture.has_node("/e"));
    }
}

#[test]
fn a_handshake_in_flight_is_completed_by_the_next_leader() {
    for (resumes, was_applied) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut fixture = Fixture::of_three();
        let other_follower = fixture.other_follower();
        let earlier = connect(&mut fixture.ensemble, other_follower);
        let bytes = match resumes {
            true => connect_request(earlier.session, &earlier.password),
            false => connect_request(SessionId::NONE, &[0; 16]),
        };
        let (conn, _) = fixture.ensemble.handshake(fixture.server, &[]);
        fixture.ensemble.send(fixture.server, conn, &bytes);
        if was_applied {
            fixture.while_suspended(stop_leader);
        } else {
            fixture.kill_leader();
        }
        let answer = fixture.ensemble.sent(fixture.server, conn);
        fixture.client = Client::from_response(conn, &answer).expect("it is granted");
        assert_eq!(fixture.client.session == earlier.session, resumes);
        fixture.send(&[create("/e", b"", EPHEMERAL)]);
        assert_eq!(fixture.codes(), [0]);
        let sessions = fixture.ensemble.replica(fixture.server).sessions().len();
        assert_eq!(sessions, if resumes { 2 } else { 3 });
    }
}

#[test]
fn the_upgrade_of_a_local_session_is_repeated_with_its_write() {
    let mut fixture = Fixture::with(|config| config.sessions.local = LocalSessions::UntilEphemeral);
    fixture.send(&[
        create("/p", b"", 0),
        create("/e", b"", EPHEMERAL),
        create("/f", b"", EPHEMERAL),
    ]);
    fixture.kill_leader();
    assert_eq!(fixture.codes(), [0, 0, 0]);
    let sessions = fixture.ensemble.replica(fixture.server).sessions();
    assert!(sessions.contains(fixture.client.session));
}

#[test]
pub(crate) fn the_old_writes_of_a_session_that_moved_under_an_earlier_leader_are_dropped() {
    let mut fixture = Fixture::of_three();
    let (server, other_follower) = (fixture.server, fixture.other_follower());
    let suspended = fixture.ensemble.suspend(server);
    let (session, password) = (fixture.client.session, fixture.client.password.clone());
    let moved = fixture.ensemble.connect(other_follower, session, &password);
    let mut moved = moved.expect("it is resumed");
    let received = fixture
        .ensemble
        .ask(other_follower, &mut moved, &get("/a", false));
    assert_eq!(received[0].err(), NO_NODE);
    // Only the old leader knows the owner, and only the log outlives it.
    stop_leader(&mut fixture.ensemble);
    fixture.ensemble.resume(server, suspended);
    fixture.send(&[create("/a", b"", 0)]);
    fixture.ensemble.wait_until_all_serve();
    assert!(!fixture.is_open() && !fixture.has_node("/a"));
    let received = fixture
        .ensemble
        .ask(other_follower, &mut moved, &create("/a", b"", 0));
    assert_eq!(received[0].err(), 0);
}

#[test]
fn a_connection_survives_two_elections_of_which_its_server_misses_the_first() {
    let mut fixture = Fixture::at(Ensemble::start(5, NO_SNAPSHOTS, 1), 0);
    assert_ne!(fixture.ensemble.leader(), 0);
    fixture.send(&[create("/a", b"", 0)]);
    fixture.while_suspended(|ensemble| {
        stop_leader(ensemble);
        ensemble.wait_until_all_serve();
        stop_leader(ensemble);
    });
    assert_eq!(fixture.codes(), [0]);
    assert_eq!(fixture.outcomes(), [Ok(0)]);
}

#[test]
fn nothing_is_answered_without_a_leader_and_the_sync_limit_ends_the_hold() {
    let mut fixture = Fixture::of_three();
    fixture.ensemble.stop_server(fixture.other_follower());
    stop_leader(&mut fixture.ensemble);
    fixture.send(&[Request::Ping, get("/", false)]);
    // `syncLimit` ends before two thirds of the timeout.
    fixture.ensemble.advance(TICK * 5 - MARGIN);
    assert!(fixture.is_open());
    fixture.ensemble.advance(MARGIN * 2);
    fixture.assert_closed(HoldFailure::Timeout);
}

#[test]
fn a_server_that_was_out_of_touch_for_long_holds_nothing() {
    let mut fixture = Fixture::of_three();
    let suspended = fixture.ensemble.suspend(fixture.server);
    fixture.ensemble.advance(TIMEOUT * 2 / 3);
    fixture.ensemble.resume(fixture.server, suspended);
    fixture.ensemble.advance(MARGIN);
    fixture.assert_closed(HoldFailure::Timeout);
}

#[test]
fn a_client_that_only_pings_is_held_however_old_its_connection_is() {
    let mut fixture = Fixture::of_three();
    for _ in 0..9 {
        fixture.send(&[Request::Ping]);
        fixture.ensemble.advance(TIMEOUT / 3);
    }
    fixture.ensemble.four_letters(fixture.server, b"crst");
    fixture.kill_leader();
    assert_eq!(fixture.outcomes(), [Ok(0)]);
}

#[test]
fn broken_links_do_not_keep_a_silent_client_alive() {
    let mut fixture = Fixture::of_three();
    for _ in 0..10 {
        fixture.ensemble.advance(TIMEOUT / 4);
        fixture.while_suspended(|_| ());
    }
    assert!(
        fixture
            .ensemble
            .replica(fixture.server)
            .sessions()
            .is_empty()
    );
}

#[test]
fn a_snapshot_closes_held_connections() {
    let storage = Storage {
        snapshot_txns: 5,
        window_bytes_max: 1_000,
    };
    let mut fixture = Fixture::at_follower(Ensemble::start(3, storage, 1));
    let other_follower = fixture.other_follower();
    let mut other = connect(&mut fixture.ensemble, other_follower);
    fixture.send(&[create("/a", b"", 0)]);
    fixture.while_suspended(|ensemble| {
        stop_leader_and_restart(ensemble);
        for _ in 0..20 {
            ensemble.ask(other_follower, &mut other, &set("/", &[0; 200], -1));
        }
    });
    fixture.assert_closed(HoldFailure::Snapshot);
}

fn stop_leader_and_restart(ensemble: &mut Ensemble) {
    let leader = ensemble.leader();
    ensemble.stop_server(leader);
    ensemble.start_server(leader);
    ensemble.wait_until_all_serve();
}

#[test]
fn read_only_mode_closes_held_connections() {
    let mut fixture = Fixture::with(|config| {
        config.sessions.read_only = ReadOnlyMode::On;
        config.session_timeout_max = Duration::from_secs(10);
    });
    fixture.ensemble.stop_server(fixture.other_follower());
    stop_leader(&mut fixture.ensemble);
    fixture.ensemble.advance(Duration::from_secs(2) + MARGIN);
    fixture.assert_closed(HoldFailure::NotServing);
}

#[test]
fn a_leader_that_does_not_log_moves_closes_connections_when_it_comes_and_when_it_goes() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    ensemble.switch_off_holding(1);
    ensemble.stop_server(1);
    ensemble.start_server(1);
    ensemble.wait_until_all_serve();
    let mut fixture = Fixture::at(ensemble, 0);
    fixture.send(&[create("/a", b"", 0)]);
    let first = fixture.kill_leader();
    assert_eq!(fixture.ensemble.leader(), 1);
    fixture.assert_closed(HoldFailure::UnsupportedLeader);
    assert!(!fixture.has_node("/a"));
    fixture.ensemble.start_server(first);
    fixture.client = connect(&mut fixture.ensemble, 0);
    fixture.kill_leader();
    fixture.assert_closed(HoldFailure::UnsupportedLeader);
}

#[test]
fn an_observer_resubmits_nothing_that_its_old_master_may_still_relay() {
    let mut ensemble = crate::observers::with_observer_masters();
    let mut idle = connect(&mut ensemble, 3);
    let mut fixture = Fixture::at(ensemble, 3);
    let master = crate::observers::master(&fixture.ensemble);
    fixture.send(&[create("/a", b"", 0)]);
    fixture.ensemble.stop_server(master);
    fixture.ensemble.wait_until_all_serve();
    assert_eq!(
        fixture.outcomes(),
        [Ok(0), Err(HoldFailure::UnknownOutcome)]
    );
    assert!(!fixture.is_open());
    let received = fixture.ensemble.ask(3, &mut idle, &get("/a", false));
    assert_eq!(received[0].err(), NO_NODE);
}

#[test]
fn the_rollover_of_the_zxid_counter_goes_unnoticed() {
    for servers in [1, 3] {
        let ensemble =
            Ensemble::start_with(servers, NO_SNAPSHOTS, 1, |config| config.counter_max = 7);
        let mut fixture = Fixture::at_follower(ensemble);
        let writes: Vec<_> = (0..30).map(|version| set("/", b"", version)).collect();
        fixture.send(&writes);
        fixture.ensemble.advance(TICK);
        assert_eq!(fixture.codes(), [0; 30]);
        assert!(fixture.ensemble.applied().epoch().0 > 4);
    }
}

#[test]
fn removing_the_leader_goes_unnoticed_at_other_servers() {
    let mut fixture = Fixture::at_follower(Ensemble::start_growing(3, 3, NO_SNAPSHOTS, 1));
    let leader = fixture.ensemble.leader();
    let mut operator = connect(&mut fixture.ensemble, fixture.server);
    let leaving = (leader + 1).to_string();
    let ensemble = &mut fixture.ensemble;
    let (code, _) = reconfig(
        ensemble,
        fixture.server,
        &mut operator,
        None,
        Some(&leaving),
    );
    assert_eq!(code, 0);
    fixture.send(&[create("/a", b"", 0)]);
    fixture.ensemble.wait_until_all_serve();
    let role = fixture.ensemble.replica(leader).role();
    assert!(!matches!(role, Role::Leading { .. }));
    assert_eq!(fixture.codes(), [0]);
}
