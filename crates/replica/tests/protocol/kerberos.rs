//! Authentication of clients by Kerberos, with a shell that accepts every ticket. Source:
//! `operations.md` §10.2.

use crate::refusals::assert_explained;
use crate::support::*;
use replica::auth::{AfterFailure, AuthRules, PrincipalShape, SaslRules};
use replica::io::Input;
use replica::{Config, KerberosAnswer, Settings};
use std::time::Duration;
use zk_proto::{Request, Response, Xid};

fn server() -> Standalone {
    server_with(AfterFailure::Close, &[])
}

fn server_with(after_failure: AfterFailure, enforced: &[&str]) -> Standalone {
    Standalone::start_on(
        MemoryDisk::default(),
        settings(after_failure, enforced, config()),
    )
}

fn settings(after_failure: AfterFailure, enforced: &[&str], config: Config) -> Settings {
    let sasl = SaslRules {
        shape: PrincipalShape {
            without_host: false,
            without_realm: true,
        },
        after_failure,
        ..SaslRules::default()
    };
    let auth = AuthRules {
        sasl: Some(sasl),
        enforced_schemes: enforced.iter().map(ToString::to_string).collect(),
        ..AuthRules::default()
    };
    let mut settings = Settings::from(Config { auth, ..config });
    settings.kerberos.offered = true;
    settings.kerberos.realm = Some("EXAMPLE.ORG".to_owned());
    settings
}

fn sasl(token: &'static [u8]) -> Request<'static> {
    Request::Sasl {
        token: Some(token.into()),
    }
}

/// Sends a token, supplies the shell's answer, and returns the frames that the client receives.
fn ask(
    server: &mut Standalone,
    client: &mut Client,
    token: &'static [u8],
    answer: &KerberosAnswer,
) -> Vec<Received> {
    assert!(server.ask(client, &sasl(token)).is_empty());
    answer_token(server, client, token, answer)
}

/// Answers the only token that the shell has been given.
fn answer_token(
    server: &mut Standalone,
    client: &mut Client,
    token: &[u8],
    answer: &KerberosAnswer,
) -> Vec<Received> {
    assert_eq!(server.tokens.len(), 1);
    let asked = server.tokens.pop_front().expect("a token");
    assert_eq!((asked.conn, &asked.token[..]), (client.conn, token));
    server.input(Input::ClientKerberos {
        conn: client.conn,
        answer: answer.clone(),
    });
    server.run();
    server.receive(client)
}

const TICKET: &[u8] = b"\x60ticket";

#[test]
fn a_ticket_makes_its_principal_an_identity() {
    let mut server = server();
    let mut client = server.connect();
    let offer = KerberosAnswer::Token(b"layers".to_vec());
    let received = ask(&mut server, &mut client, TICKET, &offer);
    assert_eq!(
        received[0].response(),
        Response::Sasl(Some(b"layers"[..].into()))
    );
    let received = ask(&mut server, &mut client, b"none", &alice());
    assert_eq!(received[0].response(), Response::Sasl(None));
    let who = server.ask(&mut client, &Request::WhoAmI);
    let who = format!("{:?}", who[0].response());
    assert!(
        who.contains("\"sasl\"") && who.contains("\"alice\""),
        "{who}"
    );
}

/// Sends requests in one piece, and returns the frames that the client receives.
fn pipeline(server: &mut Standalone, client: &mut Client, all: &[Request<'_>]) -> Vec<Received> {
    let bytes: Vec<u8> = all.iter().flat_map(|one| client.encode(one)).collect();
    let sent = server.send(client.conn, &bytes);
    client.decode(&sent)
}

fn alice() -> KerberosAnswer {
    KerberosAnswer::Proven("alice@EXAMPLE.ORG".to_owned())
}

#[test]
fn requests_and_tokens_wait_for_the_token_before_them() {
    let mut server = server_with(AfterFailure::Close, &["sasl"]);
    let mut client = server.connect();
    let requests = [
        sasl(TICKET),
        sasl(b"none"),
        create("/a", b"", 0),
        get("/a", false),
    ];
    assert!(pipeline(&mut server, &mut client, &requests).is_empty());
    let offer = KerberosAnswer::Token(b"layers".to_vec());
    assert_eq!(
        answer_token(&mut server, &mut client, TICKET, &offer).len(),
        1
    );
    let received = answer_token(&mut server, &mut client, b"none", &alice());
    assert_eq!(received[0].response(), Response::Sasl(None));
    assert_eq!(Vec::from_iter(received.iter().map(Received::err)), [0; 3]);
}

#[test]
fn a_throttled_request_waits_for_its_login_and_delays_nobody_else() {
    let mut config = config();
    config.limits.requests_max = 1;
    let settings = settings(AfterFailure::Close, &[], config);
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let (mut client, mut other) = (server.connect(), server.connect());
    let requests = [create("/a", b"", 0), sasl(TICKET), Request::WhoAmI];
    assert_eq!(pipeline(&mut server, &mut client, &requests).len(), 1);
    server.assert_ok(&mut other, &create("/b", b"", 0));
    let received = answer_token(&mut server, &mut client, TICKET, &alice());
    let who = format!("{:?}", received[1].response());
    assert!(who.contains("\"alice\""), "{who}");
}

#[test]
fn a_write_behind_a_refused_token_never_runs() {
    let mut server = server();
    let (mut client, mut other) = (server.connect(), server.connect());
    pipeline(
        &mut server,
        &mut client,
        &[sasl(TICKET), create("/a", b"", 0)],
    );
    let received = answer_token(&mut server, &mut client, TICKET, &KerberosAnswer::Refused);
    assert_eq!(received[0].err(), AUTH_FAILED);
    server.assert_ok(&mut other, &create("/a", b"", 0));
}

#[test]
fn an_overdue_ping_waits_for_a_login() {
    let mut server = server();
    let mut client = server.connect();
    let mut bytes = client.encode(&sasl(TICKET));
    // Tells the client's decoder to expect the reply.
    client.encode(&Request::Ping);
    Request::Ping.encode(Xid::PING, &mut bytes);
    assert!(server.send(client.conn, &bytes).is_empty());
    server.advance(Duration::from_secs(6));
    assert!(server.receive(&mut client).is_empty());
    assert_eq!(
        answer_token(&mut server, &mut client, TICKET, &alice()).len(),
        2
    );
}

#[test]
fn a_principal_of_another_realm_keeps_its_realm() {
    let mut server = server();
    let mut client = server.connect();
    let alice = KerberosAnswer::Proven("alice@ELSEWHERE.ORG".to_owned());
    assert_eq!(ask(&mut server, &mut client, TICKET, &alice)[0].err(), 0);
    let who = server.ask(&mut client, &Request::WhoAmI);
    let who = format!("{:?}", who[0].response());
    assert!(who.contains("\"alice@ELSEWHERE.ORG\""), "{who}");
}

#[test]
fn a_principal_above_the_limit_on_identities_is_explained() {
    let mut server = server();
    let mut client = server.connect();
    let long = KerberosAnswer::Proven(format!("{}@EXAMPLE.ORG", "a".repeat(64 << 10)));
    assert_eq!(
        ask(&mut server, &mut client, TICKET, &long)[0].err(),
        AUTH_FAILED
    );
    assert_explained(&mut server.notices, "of 64 KiB in total");
}

#[test]
fn a_refused_or_anonymous_ticket_ends_the_connection() {
    for answer in [
        KerberosAnswer::Refused,
        KerberosAnswer::Proven("WELLKNOWN/ANONYMOUS@WELLKNOWN:ANONYMOUS".to_owned()),
    ] {
        let mut server = server();
        let mut client = server.connect();
        let received = ask(&mut server, &mut client, TICKET, &answer);
        assert_eq!(received[0].err(), AUTH_FAILED);
        assert!(server.closed.contains(&client.conn));
    }
}

#[test]
fn an_invalid_ticket_keeps_the_connection_unless_sasl_is_enforced() {
    let refused = KerberosAnswer::Refused;
    let mut server = server_with(AfterFailure::GoOn, &[]);
    let mut client = server.connect();
    let received = ask(&mut server, &mut client, TICKET, &refused);
    assert_eq!(received[0].err(), 0);
    assert_eq!(received[0].response(), Response::Sasl(None));
    server.assert_ok(&mut client, &Request::WhoAmI);
    assert!(!server.closed.contains(&client.conn));

    let mut server = server_with(AfterFailure::GoOn, &["sasl"]);
    let mut client = server.connect();
    let received = ask(&mut server, &mut client, TICKET, &refused);
    assert_eq!(received[0].err(), AUTH_REQUIRED);
    assert!(server.closed.contains(&client.conn));
}

#[test]
fn an_unsolicited_kerberos_answer_is_ignored() {
    let mut server = server();
    let mut client = server.connect();
    server.input(Input::ClientKerberos {
        conn: client.conn,
        answer: alice(),
    });
    server.run();
    assert!(server.receive(&mut client).is_empty());
}
