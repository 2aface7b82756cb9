//! SASL authentication, against the server implementation in `auth`.

use super::harness::*;
use crate::*;
use auth::{AuthRules, Authenticator, Conversation, NONCE_BYTES, Password, SaslAnswer, SaslRules};
use core::assert_matches;
use std::format;
use std::vec::Vec;
use zk_proto::{Request, reply};
use zk_types::{ErrorCode, Zxid};

fn bob(password: &str) -> ClientConfig {
    ClientConfig {
        auths: [Auth::sasl("bob", password)].into(),
        ..config()
    }
}

/// A server's side of one exchange.
struct Server {
    authenticator: Authenticator,
    conversation: Conversation,
}

impl Server {
    fn new() -> Server {
        let users = [("bob".into(), Password("pa:ss".into()))].into();
        let sasl = Some(SaslRules {
            users,
            ..SaslRules::default()
        });
        let rules = AuthRules {
            sasl,
            ..AuthRules::default()
        };
        Server {
            authenticator: Authenticator::new(rules),
            conversation: Conversation::default(),
        }
    }

    /// Answers the token among some outputs.
    fn answer(&mut self, harness: &mut Harness, outputs: &[Output]) -> Vec<Output> {
        let sent = sent(outputs);
        let [token] = &sent[..] else {
            panic!("{sent:?}")
        };
        let Request::Sasl { token: Some(bytes) } = token.request() else {
            panic!("{token:?}")
        };
        let mut wire = Vec::new();
        let (server, conversation) = (&mut self.authenticator, &mut self.conversation);
        match server.step(conversation, [3; NONCE_BYTES], &bytes) {
            SaslAnswer::Token(answer) | SaslAnswer::Proven { token: answer, .. } => {
                reply::sasl(&mut wire, token.xid(), Zxid::ZERO, Some(&answer));
            }
            SaslAnswer::NoToken => reply::sasl(&mut wire, token.xid(), Zxid::ZERO, None),
            SaslAnswer::Refused(code) => reply::sasl_refused(&mut wire, token.xid(), code),
        }
        harness.receive(&wire)
    }
}

#[test]
fn requests_wait_until_sasl_completes() {
    let mut harness = Harness::new(bob("pa:ss"));
    harness.connect();
    let first = harness.accept();
    assert_eq!(harness.client.state(), ConnectionState::Connecting);
    let (_, early) = harness.request(get("/a"));
    assert_eq!(early, []);
    let mut server = Server::new();
    let second = server.answer(&mut harness, &first);
    assert_eq!(harness.client.state(), ConnectionState::Connecting);
    let served = server.answer(&mut harness, &second);
    assert_eq!(harness.client.state(), ConnectionState::Connected);
    let sent = sent(&served);
    assert_matches!(sent[0].request(), Request::GetData { .. }, "{sent:?}");
}

#[test]
fn no_ping_is_sent_during_sasl() {
    let mut harness = Harness::new(bob("pa:ss"));
    harness.connect();
    harness.accept();
    let outputs = harness.wait();
    assert!(outputs.contains(&Output::Disconnect), "{outputs:?}");
}

#[test]
fn a_wrong_password_ends_the_client() {
    let mut harness = Harness::new(bob("wrong"));
    harness.connect();
    let first = harness.accept();
    let (ticket, _) = harness.request(get("/a"));
    let mut server = Server::new();
    let second = server.answer(&mut harness, &first);
    let refused = server.answer(&mut harness, &second);
    assert_eq!(replies(&refused), [(ticket, Err(ClientError::AuthFailed))]);
    assert_eq!(
        harness.client.state(),
        ConnectionState::Over(End::AuthFailed)
    );
}

#[test]
fn authentication_fails_against_a_server_without_sasl() {
    let mut harness = Harness::new(bob("pa:ss"));
    harness.connect();
    let first = harness.accept();
    let mut server = Server::new();
    server.authenticator = Authenticator::new(AuthRules::default());
    server.answer(&mut harness, &first);
    assert_eq!(
        harness.client.state(),
        ConnectionState::Over(End::AuthFailed)
    );
}

#[test]
fn the_client_disconnects_if_mutual_authentication_fails() {
    let mut harness = Harness::new(bob("pa:ss"));
    harness.connect();
    let first = harness.accept();
    let second = Server::new().answer(&mut harness, &first);
    let mut wire = Vec::new();
    let token = b"rspauth=00000000000000000000000000000000";
    reply::sasl(&mut wire, sent(&second)[0].xid(), Zxid::ZERO, Some(token));
    let outputs = harness.receive(&wire);
    assert_eq!(outputs[0], Output::Disconnect);
    assert_eq!(harness.client.state(), ConnectionState::Connecting);
}

#[test]
fn sasl_added_later_runs_on_the_current_and_the_next_connection() {
    let mut harness = Harness::connected(config());
    let (before, asked) = harness.send_request(get("/a"));
    let first = harness.step(Input::AddAuth(Auth::sasl("bob", "pa:ss")));
    let (_, behind) = harness.request(get("/b"));
    assert_eq!(behind, []);
    // Apache's servers answer the token first.
    let mut server = Server::new();
    let second = server.answer(&mut harness, &first);
    let refused = harness.reply_err(asked.xid(), ErrorCode::NoNode);
    assert_eq!(replies(&refused)[0].0, before);
    let served = server.answer(&mut harness, &second);
    assert_matches!(sent(&served)[0].request(), Request::GetData { .. });
    let again = harness.reconnect();
    assert_matches!(again[..], [ref token] if matches!(token.request(), Request::Sasl { .. }));
}

#[test]
fn debug_output_omits_passwords() {
    let secret = "correct horse";
    let bytes = format!("{:?}", secret.as_bytes());
    let bytes = bytes.trim_matches(['[', ']']);
    let saved = SavedSession {
        id: SESSION,
        password: secret.into(),
    };
    let config = ClientConfig {
        auths: [Auth::sasl("bob", secret)].into(),
        session: Some(saved.clone()),
        ..config()
    };
    let auth = Auth::sasl("bob", secret);
    let mut debug = format!(
        "{config:?} {saved:?} {auth:?} {:?}",
        Input::AddAuth(auth.clone())
    );
    let mut harness = Harness::new(config);
    harness.wait();
    harness.client.handle(harness.now, Input::Connected);
    debug += &format!("{:?}", harness.client);
    while let Some(output) = harness.client.poll_output() {
        debug += &format!("{output:?}");
    }
    assert!(!debug.contains(secret) && !debug.contains(bytes), "{debug}");
    assert!(debug.contains("Send("), "{debug}");
}
