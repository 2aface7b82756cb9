//! A server without a quorum, and clients that accept read-only service. Source:
//! `client-protocol.md` §10.3.

use crate::refusals::assert_explained;
use crate::support::*;
use replica::{ConnId, LocalSessions, ReadOnlyMode};
use std::time::Duration;
use zk_proto::{ConnectRequest, ConnectResponse, Request, Response};
use zk_types::{Op, SessionId, Zxid};

/// Long enough for a leader to notice the loss of its quorum and enter read-only mode.
const UNTIL_READ_ONLY: Duration = Duration::from_secs(12);

struct Survivor {
    ensemble: Ensemble,
    index: usize,
    /// A session known to all servers, and the session's password.
    earlier_session: (SessionId, Vec<u8>),
}

impl Survivor {
    /// Starts three servers, creates `/a`, and stops both followers.
    fn new(mode: ReadOnlyMode) -> Self {
        let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
            config.sessions.read_only = mode;
        });
        ensemble.advance(TICK);
        let index = ensemble.leader();
        let mut client = connect(&mut ensemble, index);
        ensemble.ask(index, &mut client, &create("/a", b"1", 0));
        for other in [(index + 1) % 3, (index + 2) % 3] {
            ensemble.stop_server(other);
        }
        ensemble.advance(UNTIL_READ_ONLY);
        assert!(!ensemble.is_open(index, client.conn), "it lost its quorum");
        Survivor {
            ensemble,
            index,
            earlier_session: (client.session, client.password.clone()),
        }
    }

    fn handshake(&mut self, request: ConnectRequest<'_>) -> (ConnId, Vec<u8>) {
        let mut bytes = Vec::new();
        request.encode(&mut bytes);
        self.ensemble.handshake(self.index, &bytes)
    }

    fn connect_read_only(&mut self) -> Client {
        let (conn, answer) = self.handshake(read_only_request());
        let response = ConnectResponse::decode(&answer[4..]).expect("a connect response");
        assert_eq!(response.read_only, Some(true));
        Client::from_response(conn, &answer).expect("a reader is served")
    }

    fn ask(&mut self, client: &mut Client, request: &Request<'_>) -> Vec<Received> {
        self.ensemble.ask(self.index, client, request)
    }
}

fn read_only_request() -> ConnectRequest<'static> {
    ConnectRequest {
        last_zxid_seen: Zxid::ZERO,
        timeout_ms: 4_000,
        session: SessionId::NONE,
        password: Some(&[0; 16]),
        read_only: Some(true),
    }
}

#[test]
fn no_client_is_served_if_read_only_mode_is_off() {
    let mut survivor = Survivor::new(ReadOnlyMode::Off);
    let (conn, answer) = survivor.handshake(read_only_request());
    assert_eq!(answer, b"");
    assert!(!survivor.ensemble.is_open(survivor.index, conn));
    assert_eq!(
        survivor.ensemble.four_letters(survivor.index, b"isro"),
        "null"
    );
}

#[test]
fn a_reader_reads_what_was_applied_and_writes_nothing() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let mut client = survivor.connect_read_only();
    let received = survivor.ask(&mut client, &get("/a", true));
    let Response::Data { data, .. } = received[0].response() else {
        panic!("data")
    };
    assert_eq!(data.as_deref(), Some(&b"1"[..]));
    let at = received[0].zxid();
    let sync = sync("/");
    let multi = Request::Write(Op::Multi(Vec::new()));
    for request in [create("/b", b"", 0), set("/a", b"2", -1), sync, multi] {
        let received = survivor.ask(&mut client, &request);
        assert_eq!(
            (received[0].err(), received[0].zxid()),
            (NOT_READ_ONLY, at),
            "{request:?}"
        );
    }
    assert_eq!(survivor.ask(&mut client, &Request::Ping)[0].err(), 0);
    assert_eq!(survivor.ask(&mut client, &Request::WhoAmI)[0].err(), 0);
    let end = survivor.ask(&mut client, &Request::Write(Op::CloseSession));
    assert_eq!((end[0].err(), end[0].zxid()), (0, at));
    assert!(!survivor.ensemble.is_open(survivor.index, client.conn));
}

#[test]
fn a_wiped_server_does_not_enter_read_only_mode() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let index = survivor.index;
    survivor.ensemble.stop_server(index);
    *survivor.ensemble.disk(index) = MemoryDisk::default();
    survivor.ensemble.start_server(index);
    survivor.ensemble.advance(UNTIL_READ_ONLY);
    let (conn, answer) = survivor.handshake(read_only_request());
    assert_eq!(answer, b"");
    assert!(!survivor.ensemble.is_open(index, conn));
    assert_eq!(survivor.ensemble.four_letters(index, b"isro"), "null");
}

#[test]
fn writers_global_sessions_and_clients_that_are_ahead_are_closed() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let (session, password) = survivor.earlier_session.clone();
    let writer = ConnectRequest {
        read_only: Some(false),
        ..read_only_request()
    };
    let old_client = ConnectRequest {
        read_only: None,
        ..read_only_request()
    };
    let earlier_session = ConnectRequest {
        session,
        password: Some(&password),
        ..read_only_request()
    };
    let ahead = ConnectRequest {
        last_zxid_seen: Zxid(i64::MAX.cast_unsigned()),
        ..read_only_request()
    };
    for request in [writer, old_client, earlier_session, ahead] {
        let (conn, answer) = survivor.handshake(request);
        assert_eq!(answer, b"");
        assert!(!survivor.ensemble.is_open(survivor.index, conn));
    }
}

#[test]
fn a_read_only_session_resumes_only_with_its_password() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let client = survivor.connect_read_only();
    let again = ConnectRequest {
        session: client.session,
        password: Some(&client.password),
        ..read_only_request()
    };
    let (_, answer) = survivor.handshake(again);
    let response = ConnectResponse::decode(&answer[4..]).expect("a connect response");
    assert_eq!(
        (response.session, response.read_only),
        (client.session, Some(true))
    );
    let before = survivor.ensemble.is_open(survivor.index, client.conn);
    assert!(!before, "the connection before is closed");
    let mut ended = survivor.connect_read_only();
    survivor.ask(&mut ended, &Request::Write(zk_types::Op::CloseSession));
    for (session, password) in [
        (client.session, vec![7; 16]),
        (ended.session, ended.password),
    ] {
        let outsider = ConnectRequest {
            session,
            password: Some(&password),
            ..read_only_request()
        };
        let (_, answer) = survivor.handshake(outsider);
        let response = ConnectResponse::decode(&answer[4..]).expect("a connect response");
        assert!(response.is_refusal());
        assert_eq!(response.read_only, Some(true));
    }
}

#[test]
fn a_local_session_goes_on_at_its_server_without_a_quorum_and_writes_again_with_one() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.sessions.read_only = ReadOnlyMode::On;
        config.sessions.local = LocalSessions::Always;
        config.session_timeout_max = Duration::from_secs(40);
    });
    ensemble.advance(TICK);
    let index = ensemble.leader();
    let client = connect(&mut ensemble, index);
    let earlier_session = (client.session, client.password);
    for other in [(index + 1) % 3, (index + 2) % 3] {
        ensemble.stop_server(other);
    }
    ensemble.advance(UNTIL_READ_ONLY);
    let mut survivor = Survivor {
        ensemble,
        index,
        earlier_session: earlier_session.clone(),
    };
    let (conn, answer) = survivor.handshake(ConnectRequest {
        session: earlier_session.0,
        password: Some(&earlier_session.1),
        ..read_only_request()
    });
    let mut reader = Client::from_response(conn, &answer).expect("the session goes on");
    assert_eq!(reader.session, earlier_session.0);
    for _ in 0..3 {
        survivor.ensemble.advance(Duration::from_millis(3_000));
        assert_eq!(survivor.ask(&mut reader, &Request::Ping)[0].err(), 0);
    }
    let received = survivor.ask(&mut reader, &create("/b", b"", 0));
    assert_eq!(received[0].err(), NOT_READ_ONLY);

    let ensemble = &mut survivor.ensemble;
    ensemble.start_server((index + 1) % 3);
    ensemble.wait_until_all_serve();
    assert!(!ensemble.is_open(index, conn));
    let mut writer = ensemble
        .connect(index, earlier_session.0, &earlier_session.1)
        .expect("the session goes on");
    let received = ensemble.ask(index, &mut writer, &create("/b", b"", 0));
    assert_eq!(received[0].err(), 0);
}

#[test]
fn a_silent_reader_is_closed_after_its_timeout() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let client = survivor.connect_read_only();
    survivor.ensemble.advance(Duration::from_millis(3_900));
    assert!(survivor.ensemble.is_open(survivor.index, client.conn));
    survivor.ensemble.advance(Duration::from_millis(1_000));
    assert!(!survivor.ensemble.is_open(survivor.index, client.conn));
}

#[test]
fn read_only_sessions_end_when_the_quorum_returns() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let client = survivor.connect_read_only();
    let (index, ensemble) = (survivor.index, &mut survivor.ensemble);
    ensemble.start_server((index + 1) % 3);
    ensemble.wait_until_all_serve();
    assert!(!ensemble.is_open(index, client.conn));
    assert_eq!(ensemble.four_letters(index, b"isro"), "rw");
    let back = ensemble.connect(index, client.session, &client.password);
    assert!(back.is_none());
    let mut writer = ensemble
        .connect(
            index,
            survivor.earlier_session.0,
            &survivor.earlier_session.1,
        )
        .expect("the session of before is still there");
    let received = ensemble.ask(index, &mut writer, &create("/b", b"", 0));
    assert_eq!(received[0].err(), 0);
}

#[test]
fn four_letter_words_report_read_only_mode() {
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let _client = survivor.connect_read_only();
    let (index, ensemble) = (survivor.index, &mut survivor.ensemble);
    assert_eq!(ensemble.four_letters(index, b"isro"), "ro");
    let srvr = ensemble.four_letters(index, b"srvr");
    let lines: Vec<&str> = srvr.lines().collect();
    assert_eq!(lines[1], "READ-ONLY mode; serving only read-only clients");
    assert!(lines.contains(&"Mode: read-only"), "{srvr}");
    assert!(!ensemble.four_letters(index, b"conf").contains("membership"));
    let mntr = ensemble.four_letters(index, b"mntr");
    assert!(mntr.contains("zk_server_state\tread-only\n"), "{mntr}");
    assert!(mntr.contains("zk_local_sessions\t1\n"), "{mntr}");
}

#[test]
fn refusals_without_a_quorum_name_read_only_mode() {
    let assert_named = |survivor: &mut Survivor, text: &str| {
        assert_explained(&mut survivor.ensemble.notices(survivor.index), text);
    };
    let mut survivor = Survivor::new(ReadOnlyMode::Off);
    survivor.handshake(read_only_request());
    assert_named(&mut survivor, "set readonlymode.enabled=true");
    let mut survivor = Survivor::new(ReadOnlyMode::On);
    let (earlier, password) = survivor.earlier_session.clone();
    for (session, text) in [
        (earlier, "cannot resume a session"),
        (SessionId(77), "cannot resume a session"),
        (survivor.connect_read_only().session, "password is wrong"),
    ] {
        survivor.handshake(ConnectRequest {
            session,
            password: Some(&password),
            ..read_only_request()
        });
        assert_named(&mut survivor, text);
    }
    survivor.handshake(ConnectRequest {
        read_only: Some(false),
        ..read_only_request()
    });
    assert_named(&mut survivor, "serves only reads");
    let mut client = survivor.connect_read_only();
    survivor.ask(&mut client, &create("/b", b"", 0));
    assert_named(&mut survivor, "serves only reads");
}
