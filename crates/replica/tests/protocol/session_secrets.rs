//! Session passwords that an earlier release has derived from secrets.

use crate::passwords::before_the_switch;
use crate::support::*;
use replica::{LocalSessions, ReadOnlyMode, SessionSecret, SessionSecrets, Settings};
use std::time::Duration;
use zk_proto::ConnectRequest;
use zk_types::{SessionId, Zxid};

/// Each number stands for a secret, and zero for Apache's function.
fn secrets(numbers: &[u8]) -> SessionSecrets {
    let secret = |number: &u8| match number {
        0 => SessionSecret::APACHE,
        _ => SessionSecret::new(&[*number; 16]).expect("it is long enough"),
    };
    SessionSecrets::new(numbers.iter().map(secret).collect()).expect("there is a secret")
}

fn restart(ensemble: &mut Ensemble, index: usize, numbers: &[u8]) {
    ensemble.stop_server(index);
    ensemble.set_session_secrets(index, secrets(numbers));
    ensemble.start_server(index);
    ensemble.wait_until_all_serve();
}

fn handshake(
    ensemble: &mut Ensemble,
    index: usize,
    session: SessionId,
    password: &[u8],
) -> Option<Client> {
    let request = ConnectRequest {
        last_zxid_seen: Zxid::ZERO,
        timeout_ms: 40_000,
        session,
        password: Some(password),
        read_only: Some(true),
    };
    let mut bytes = Vec::new();
    request.encode(&mut bytes);
    let (conn, answer) = ensemble.handshake(index, &bytes);
    Client::from_response(conn, &answer)
}

#[test]
fn a_session_cannot_be_taken_over_with_its_id_alone() {
    for local in [LocalSessions::Never, LocalSessions::UntilEphemeral] {
        let mut settings = Settings::from(config());
        settings.config.sessions.local = local;
        settings.session_secrets = secrets(&[1]);
        let mut server = Standalone::start_on(MemoryDisk::default(), settings);
        let owner = before_the_switch(|| server.connect());
        let guess = secrets(&[0]).issue(owner.session);
        assert!(server.connect_as(owner.session, &guess).is_none());
        assert!(!server.closed.contains(&owner.conn));
        assert!(server.connect_as(owner.session, &owner.password).is_some());
    }
}

#[test]
fn a_session_survives_two_changes_of_the_secret() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let opened = before_the_switch(|| handshake(&mut ensemble, 0, SessionId::NONE, &[0; 16]));
    let mut client = opened.expect("a session");
    let session = client.session;
    for (old, new) in [(0, 1), (1, 2)] {
        for numbers in [&[old, new][..], &[new, old], &[new]] {
            for index in 0..3 {
                restart(&mut ensemble, index, numbers);
                for next in [index, (index + 1) % 3] {
                    client = handshake(&mut ensemble, next, session, &client.password)
                        .expect("every server accepts what any server has issued");
                }
            }
            assert_eq!(client.password, secrets(numbers).issue(session));
        }
        for index in 0..3 {
            let dropped = secrets(&[old]).issue(session);
            assert!(handshake(&mut ensemble, index, session, &dropped).is_none());
        }
        assert!(ensemble.is_open(0, client.conn));
    }
}

#[test]
fn a_read_only_session_needs_its_password_too() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.sessions.read_only = ReadOnlyMode::On;
    });
    before_the_switch(|| {
        connect(&mut ensemble, 0);
        restart(&mut ensemble, 0, &[1]);
    });
    ensemble.stop_server(1);
    ensemble.stop_server(2);
    ensemble.advance(Duration::from_secs(30));
    let owner = handshake(&mut ensemble, 0, SessionId::NONE, &[0; 16]).expect("a session");
    let guess = secrets(&[0]).issue(owner.session);
    assert!(handshake(&mut ensemble, 0, owner.session, &guess).is_none());
    assert!(ensemble.is_open(0, owner.conn));
    assert!(handshake(&mut ensemble, 0, owner.session, &owner.password).is_some());
}
