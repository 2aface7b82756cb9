//! Connections through a change of leader. Source: `zab.md` §14.1.

use crate::reconfig::{change, connect};
use crate::support::*;
use replica::{Config, HoldFailure, LocalSessions, Notice, ReadOnlyMode};
use std::time::Duration;
use zab_core::Role;
use zk_proto::Request;
use zk_types::{Op, SessionId};

const STORAGE: Storage = Storage {
    snapshot_txns: 100_000,
    window_bytes_max: 1 << 20,
};

/// The session timeout that clients of an [`Ensemble`] are granted.
const TIMEOUT: Duration = Duration::from_secs(4);
const MOMENT: Duration = Duration::from_millis(10);
const NO_NODE: i32 = -101;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;

/// An ensemble with a client at one server.
struct Scene {
    ensemble: Ensemble,
    at: usize,
    client: Client,
}

impl Scene {
    fn at(mut ensemble: Ensemble, at: usize) -> Self {
        ensemble.pass(TICK);
        let client = connect(&mut ensemble, at);
        Scene {
            ensemble,
            at,
            client,
        }
    }

    fn at_follower(ensemble: Ensemble) -> Self {
        let at = (ensemble.leader() + 1) % ensemble.len();
        Scene::at(ensemble, at)
    }

    fn of_three() -> Self {
        Scene::at_follower(Ensemble::start(3, STORAGE, 1))
    }

    fn with(configure: impl Fn(&mut Config)) -> Self {
        Scene::at_follower(Ensemble::start_with(3, STORAGE, 1, configure))
    }

    /// The follower that is not the client's server.
    fn third(&self) -> usize {
        3 - self.ensemble.leader() - self.at
    }

    /// The client's server forwards requests, and no other server runs.
    fn send(&mut self, requests: &[Request<'_>]) {
        let bytes = requests.iter().flat_map(|one| self.client.encode(one));
        let bytes: Vec<u8> = bytes.collect();
        self.ensemble.send(self.at, self.client.conn, &bytes);
    }

    fn kill_leader(&mut self) -> usize {
        let leader = self.ensemble.leader();
        self.ensemble.stop_server(leader);
        self.ensemble.wait_until_all_serve();
        leader
    }

    /// The other servers go on, and the client's server hears nothing of it until `meanwhile` is over.
    fn unheard(&mut self, meanwhile: impl FnOnce(&mut Ensemble)) {
        let suspended = self.ensemble.suspend(self.at);
        self.ensemble.run();
        meanwhile(&mut self.ensemble);
        self.ensemble.resume(self.at, suspended);
        self.ensemble.wait_until_all_serve();
    }

    /// The error codes of the replies since the last call.
    fn codes(&mut self) -> Vec<i32> {
        self.ensemble.run();
        let heard = self.ensemble.hear(self.at, &mut self.client);
        heard.iter().map(Heard::err).collect()
    }

    fn is_open(&self) -> bool {
        self.ensemble.is_open(self.at, self.client.conn)
    }

    fn has(&mut self, path: &str) -> bool {
        self.ensemble.replica(self.at).tree().stat(path).is_some()
    }

    /// What the client's server has reported: the number of resubmitted writes, or why it closed connections.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other notice counts")]
    fn outcomes(&mut self) -> Vec<Result<usize, HoldFailure>> {
        let notices = self.ensemble.notices(self.at).into_iter();
        let outcomes = notices.filter_map(|notice| match notice {
            Notice::ConnectionsKept { resubmitted, .. } => Some(Ok(resubmitted)),
            Notice::ConnectionsClosed { why, .. } => Some(Err(why)),
            _ => None,
        });
        outcomes.collect()
    }

    fn assert_closed(&mut self, why: HoldFailure) {
        assert!(!self.is_open());
        assert_eq!(self.ensemble.sent(self.at, self.client.conn), []);
        assert_eq!(self.outcomes(), [Err(why)]);
    }
}

fn stop_leader(ensemble: &mut Ensemble) {
    ensemble.stop_server(ensemble.leader());
}

fn sync() -> Request<'static> {
    let path = Some("/".into());
    Request::Sync { path }
}

#[test]
fn requests_that_were_lost_with_the_leader_are_resubmitted_once_and_in_order() {
    let observed = Scene::at(Ensemble::start_observed((3, 1), STORAGE, 1), 3);
    for mut scene in [Scene::of_three(), observed] {
        let both = [create("/a/b", b"", 0), set("/a", b"", 1)].map(|request| {
            let Request::Write(op) = request else {
                unreachable!("both are writes");
            };
            op
        });
        scene.send(&[
            get("/a", false),
            create("/a", b"", 0),
            set("/a", b"", 0),
            get("/a/b", false),
            Request::Write(Op::Multi(both.into())),
            set("/a", b"", 0),
            sync(),
            get("/a/b", false),
        ]);
        scene.kill_leader();
        assert_eq!(
            scene.codes(),
            [NO_NODE, 0, 0, NO_NODE, 0, BAD_VERSION, 0, 0]
        );
        assert!(scene.has("/a/b"));
        assert_eq!(scene.outcomes(), [Ok(4)]);
        let mntr = scene.ensemble.word(scene.at, b"mntr");
        assert!(mntr.contains("zk_connections_held\t1\n"), "{mntr}");
        assert!(mntr.contains("zk_held_connections_closed\t0\n"), "{mntr}");
    }
}

#[test]
fn writes_that_were_applied_unheard_are_answered_and_not_repeated() {
    for meanwhile in [stop_leader, |_: &mut Ensemble| ()] {
        let mut scene = Scene::of_three();
        scene.send(&[create("/a", b"", 0), get("/b", false), create("/b", b"", 0)]);
        scene.unheard(meanwhile);
        assert_eq!(scene.codes(), [0, NO_NODE, 0]);
        assert_eq!(scene.outcomes(), [Ok(0)]);
    }
}

#[test]
fn a_lost_refusal_before_an_applied_write_is_worked_out_again() {
    let mut scene = Scene::of_three();
    scene.send(&[
        create("/a", b"", 0),
        set("/a", b"", 1),
        get("/b", false),
        create("/b", b"", 0),
        // The first `set` would succeed after this one.
        set("/a", b"", 0),
        create("/b", b"", 0),
    ]);
    scene.unheard(stop_leader);
    assert_eq!(scene.codes(), [0, BAD_VERSION, NO_NODE, 0, 0, NODE_EXISTS]);
    assert_eq!(scene.outcomes(), [Ok(1)]);
}

#[test]
fn a_lost_refusal_that_no_longer_holds_closes_the_connection() {
    let mut scene = Scene::of_three();
    let third = scene.third();
    let mut other = connect(&mut scene.ensemble, third);
    scene.send(&[delete("/a")]);
    let bytes = other.encode(&create("/a", b"", 0));
    scene.ensemble.send(third, other.conn, &bytes);
    scene.send(&[create("/b", b"", 0)]);
    scene.unheard(stop_leader);
    scene.assert_closed(HoldFailure::UnknownOutcome);
    assert!(scene.has("/a") && scene.has("/b"));
}

#[test]
pub(crate) fn a_deposed_leader_keeps_its_clients_and_takes_back_its_refusals() {
    let ensemble = Ensemble::start(3, STORAGE, 1);
    let (old, other) = (ensemble.leader(), (ensemble.leader() + 1) % 3);
    let mut scene = Scene::at(ensemble, old);
    let mut writer = connect(&mut scene.ensemble, other);
    let suspended = scene.ensemble.suspend(old);
    scene.ensemble.wait_until_all_serve();
    let created = scene
        .ensemble
        .ask(other, &mut writer, &create("/a", b"", 0));
    assert_eq!(created[0].err(), 0);
    scene.ensemble.resume(old, suspended);
    scene.send(&[set("/a", b"", 0), get("/a", false), create("/b", b"", 0)]);
    scene.ensemble.wait_until_all_serve();
    assert_eq!(scene.codes(), [0, 0, 0]);
    assert_eq!(scene.outcomes(), [Ok(2)]);
}

#[test]
fn watches_fire_for_what_was_missed() {
    let mut scene = Scene::of_three();
    let third = scene.third();
    let mut other = connect(&mut scene.ensemble, third);
    scene.send(&[get("/", true)]);
    assert_eq!(scene.codes(), [0]);
    scene.unheard(|ensemble| {
        ensemble.ask(third, &mut other, &set("/", b"", -1));
        stop_leader(ensemble);
    });
    let heard = scene.ensemble.hear(scene.at, &mut scene.client);
    let events: Vec<_> = heard.iter().map(event_of).collect();
    assert_eq!(events, ["NodeDataChanged /"]);
}

#[test]
fn closing_a_session_is_answered_whether_or_not_the_old_leader_got_to_it() {
    for was_applied in [false, true] {
        let mut scene = Scene::of_three();
        scene.send(&[create("/e", b"", 1), Request::Write(Op::CloseSession)]);
        if was_applied {
            scene.unheard(stop_leader);
        } else {
            scene.kill_leader();
        }
        assert_eq!(scene.codes(), [0, 0]);
        assert!(!scene.is_open() && !scene.has("/e"));
    }
}

#[test]
fn a_handshake_in_flight_is_completed_by_the_next_leader() {
    for (resumes, was_applied) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut scene = Scene::of_three();
        let third = scene.third();
        let earlier = connect(&mut scene.ensemble, third);
        let bytes = match resumes {
            true => greeting(earlier.session, &earlier.password),
            false => greeting(SessionId::NONE, &[0; 16]),
        };
        let (conn, _) = scene.ensemble.greet(scene.at, &[]);
        scene.ensemble.send(scene.at, conn, &bytes);
        if was_applied {
            scene.unheard(stop_leader);
        } else {
            scene.kill_leader();
        }
        let answer = scene.ensemble.sent(scene.at, conn);
        scene.client = Client::welcomed(conn, &answer).expect("it is granted");
        assert_eq!(scene.client.session == earlier.session, resumes);
        scene.send(&[create("/e", b"", 1)]);
        assert_eq!(scene.codes(), [0]);
        let sessions = scene.ensemble.replica(scene.at).sessions().len();
        assert_eq!(sessions, if resumes { 2 } else { 3 });
    }
}

#[test]
fn the_upgrade_of_a_local_session_is_repeated_with_its_write() {
    let mut scene = Scene::with(|config| config.sessions.local = LocalSessions::UntilEphemeral);
    scene.send(&[
        create("/p", b"", 0),
        create("/e", b"", 1),
        create("/f", b"", 1),
    ]);
    scene.kill_leader();
    assert_eq!(scene.codes(), [0, 0, 0]);
    let sessions = scene.ensemble.replica(scene.at).sessions();
    assert!(sessions.contains(scene.client.session));
}

#[test]
pub(crate) fn the_old_writes_of_a_session_that_moved_under_an_earlier_leader_are_dropped() {
    let mut scene = Scene::of_three();
    let (at, third) = (scene.at, scene.third());
    let suspended = scene.ensemble.suspend(at);
    let (session, password) = (scene.client.session, scene.client.password.clone());
    let moved = scene.ensemble.connect(third, session, &password);
    let mut moved = moved.expect("it is resumed");
    let heard = scene.ensemble.ask(third, &mut moved, &get("/a", false));
    assert_eq!(heard[0].err(), NO_NODE);
    // Only the old leader knows the owner, and only the log outlives it.
    stop_leader(&mut scene.ensemble);
    scene.ensemble.resume(at, suspended);
    scene.send(&[create("/a", b"", 0)]);
    scene.ensemble.wait_until_all_serve();
    assert!(!scene.is_open() && !scene.has("/a"));
    let heard = scene.ensemble.ask(third, &mut moved, &create("/a", b"", 0));
    assert_eq!(heard[0].err(), 0);
}

#[test]
fn a_connection_survives_two_elections_of_which_its_server_misses_the_first() {
    let mut scene = Scene::at(Ensemble::start(5, STORAGE, 1), 0);
    assert_ne!(scene.ensemble.leader(), 0);
    scene.send(&[create("/a", b"", 0)]);
    scene.unheard(|ensemble| {
        stop_leader(ensemble);
        ensemble.wait_until_all_serve();
        stop_leader(ensemble);
    });
    assert_eq!(scene.codes(), [0]);
    assert_eq!(scene.outcomes(), [Ok(0)]);
}

#[test]
fn nothing_is_answered_without_a_leader_and_a_third_of_the_timeout_is_the_limit() {
    let mut scene = Scene::of_three();
    scene.ensemble.stop_server(scene.third());
    stop_leader(&mut scene.ensemble);
    scene.send(&[Request::Ping, get("/", false)]);
    scene.ensemble.pass(TIMEOUT / 3 - MOMENT);
    assert!(scene.is_open());
    scene.ensemble.pass(MOMENT * 2);
    scene.assert_closed(HoldFailure::Timeout);
}

#[test]
fn a_server_that_was_out_of_touch_for_long_holds_nothing() {
    let mut scene = Scene::of_three();
    let suspended = scene.ensemble.suspend(scene.at);
    scene.ensemble.pass(TIMEOUT * 2 / 3);
    scene.ensemble.resume(scene.at, suspended);
    scene.ensemble.run();
    scene.assert_closed(HoldFailure::Timeout);
}

#[test]
fn a_client_that_only_pings_is_held_however_old_its_connection_is() {
    let mut scene = Scene::of_three();
    for _ in 0..9 {
        scene.send(&[Request::Ping]);
        scene.ensemble.pass(TIMEOUT / 3);
    }
    scene.ensemble.word(scene.at, b"crst");
    scene.kill_leader();
    assert_eq!(scene.outcomes(), [Ok(0)]);
}

#[test]
fn broken_links_do_not_keep_a_silent_client_alive() {
    let mut scene = Scene::of_three();
    for _ in 0..10 {
        scene.ensemble.pass(TIMEOUT / 4);
        scene.unheard(|_| ());
    }
    assert!(scene.ensemble.replica(scene.at).sessions().is_empty());
}

#[test]
fn a_snapshot_closes_held_connections() {
    let storage = Storage {
        snapshot_txns: 5,
        window_bytes_max: 1_000,
    };
    let mut scene = Scene::at_follower(Ensemble::start(3, storage, 1));
    let third = scene.third();
    let mut other = connect(&mut scene.ensemble, third);
    scene.send(&[create("/a", b"", 0)]);
    scene.unheard(|ensemble| {
        stop_leader_and_restart(ensemble);
        for _ in 0..20 {
            ensemble.ask(third, &mut other, &set("/", &[0; 200], -1));
        }
    });
    scene.assert_closed(HoldFailure::Snapshot);
}

fn stop_leader_and_restart(ensemble: &mut Ensemble) {
    let leader = ensemble.leader();
    ensemble.stop_server(leader);
    ensemble.start_server(leader);
    ensemble.wait_until_all_serve();
}

#[test]
fn read_only_mode_closes_held_connections() {
    let mut scene = Scene::with(|config| {
        config.sessions.read_only = ReadOnlyMode::On;
        config.session_timeout_max = Duration::from_secs(10);
    });
    scene.ensemble.stop_server(scene.third());
    stop_leader(&mut scene.ensemble);
    scene.ensemble.pass(Duration::from_secs(2) + MOMENT);
    scene.assert_closed(HoldFailure::NotServing);
}

#[test]
fn a_leader_that_does_not_log_moves_closes_connections_when_it_comes_and_when_it_goes() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    ensemble.switch_off_holding(1);
    ensemble.stop_server(1);
    ensemble.start_server(1);
    ensemble.wait_until_all_serve();
    let mut scene = Scene::at(ensemble, 0);
    scene.send(&[create("/a", b"", 0)]);
    let first = scene.kill_leader();
    assert_eq!(scene.ensemble.leader(), 1);
    scene.assert_closed(HoldFailure::UnsupportedLeader);
    assert!(!scene.has("/a"));
    scene.ensemble.start_server(first);
    scene.client = connect(&mut scene.ensemble, 0);
    scene.kill_leader();
    scene.assert_closed(HoldFailure::UnsupportedLeader);
}

#[test]
fn an_observer_resubmits_nothing_that_its_old_master_may_still_relay() {
    let mut ensemble = crate::observers::fed();
    let mut idle = connect(&mut ensemble, 3);
    let mut scene = Scene::at(ensemble, 3);
    let master = crate::observers::master(&scene.ensemble);
    scene.send(&[create("/a", b"", 0)]);
    scene.ensemble.stop_server(master);
    scene.ensemble.wait_until_all_serve();
    assert_eq!(scene.outcomes(), [Ok(0), Err(HoldFailure::UnknownOutcome)]);
    assert!(!scene.is_open());
    let heard = scene.ensemble.ask(3, &mut idle, &get("/a", false));
    assert_eq!(heard[0].err(), NO_NODE);
}

#[test]
fn the_rollover_of_the_zxid_counter_goes_unnoticed() {
    for servers in [1, 3] {
        let ensemble = Ensemble::start_with(servers, STORAGE, 1, |config| config.counter_max = 7);
        let mut scene = Scene::at_follower(ensemble);
        let writes: Vec<_> = (0..30).map(|version| set("/", b"", version)).collect();
        scene.send(&writes);
        scene.ensemble.pass(TICK);
        assert_eq!(scene.codes(), [0; 30]);
        assert!(scene.ensemble.applied().epoch().0 > 4);
    }
}

#[test]
fn removing_the_leader_goes_unnoticed_at_other_servers() {
    let mut scene = Scene::at_follower(Ensemble::start_growing(3, 3, STORAGE, 1));
    let leader = scene.ensemble.leader();
    let mut operator = connect(&mut scene.ensemble, scene.at);
    let leaving = (leader + 1).to_string();
    let asker = (scene.at, &mut operator);
    let (code, _) = change(&mut scene.ensemble, asker, None, Some(&leaving));
    assert_eq!(code, 0);
    scene.send(&[create("/a", b"", 0)]);
    scene.ensemble.wait_until_all_serve();
    let role = scene.ensemble.replica(leader).role();
    assert!(!matches!(role, Role::Leading { .. }));
    assert_eq!(scene.codes(), [0]);
}
