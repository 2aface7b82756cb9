//! Authentication of clients by Kerberos, with a shell that accepts every ticket. Source:
//! `operations.md` §10.2.

use crate::refusals::assert_explained;
use crate::support::*;
use replica::auth::{AfterFailure, AuthRules, PrincipalShape, SaslRules};
use replica::io::Input;
use replica::{Config, KerberosAnswer, Settings};
use zk_proto::{Request, Response};

fn server() -> Standalone {
    server_with(AfterFailure::Close, &[])
}

fn server_with(after_failure: AfterFailure, enforced: &[&str]) -> Standalone {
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
    let mut settings = Settings::from(Config { auth, ..config() });
    settings.kerberos.offered = true;
    settings.kerberos.realm = Some("EXAMPLE.ORG".to_owned());
    Standalone::start_on(MemoryDisk::default(), settings)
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
    let alice = KerberosAnswer::Proven("alice@EXAMPLE.ORG".to_owned());
    let received = ask(&mut server, &mut client, b"none", &alice);
    assert_eq!(received[0].response(), Response::Sasl(None));
    let who = server.ask(&mut client, &Request::WhoAmI);
    let who = format!("{:?}", who[0].response());
    assert!(
        who.contains("\"sasl\"") && who.contains("\"alice\""),
        "{who}"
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
    let alice = KerberosAnswer::Proven("alice@EXAMPLE.ORG".to_owned());
    server.input(Input::ClientKerberos {
        conn: client.conn,
        answer: alice,
    });
    server.run();
    assert!(server.receive(&mut client).is_empty());
}
