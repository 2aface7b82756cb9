//! Client authentication, and its enforcement. Source: `client-protocol.md` §8.3, §8.5, §8.7 and
//! §8.8.

use crate::support::*;
use md5::{Digest, Md5};
use replica::auth::{AuthRules, DigestAlgorithm, EnsembleNames, Password, SaslRules};
use replica::io::Input;
use replica::{Config, Notice, Settings, Unproven};
use zk_proto::{AuthPacket, Request, Response};
use zk_types::{CreateCall, CreateOp, Op, Perms, RawAcl, SessionId};

fn server(auth: AuthRules) -> Standalone {
    let config = Config { auth, ..config() };
    Standalone::start_on(MemoryDisk::default(), config)
}

fn with_users() -> AuthRules {
    let user = |name: &str, password: &str| (name.to_owned(), Password(password.to_owned()));
    AuthRules {
        sasl: Some(SaslRules {
            users: [user("bob", "bobpw"), user("root", "rootpw")].into(),
            supers: ["root".to_owned()].into(),
            ..SaslRules::default()
        }),
        ..AuthRules::default()
    }
}

fn auth<'a>(scheme: &'a str, credentials: &'a [u8]) -> Request<'a> {
    Request::Auth(AuthPacket {
        scheme: Some(scheme.into()),
        auth: Some(credentials.into()),
    })
}

fn sasl(token: &[u8]) -> Request<'_> {
    Request::Sasl {
        token: Some(token.into()),
    }
}

fn create_with_acl(path: &str, scheme: &str, id: &str) -> Request<'static> {
    Request::Write(Op::Create(CreateOp {
        call: CreateCall::Create,
        path: Some(path.to_owned().into()),
        data: None,
        acl: Some(vec![RawAcl {
            perms: Perms::ALL,
            scheme: Some(scheme.to_owned().into()),
            id: Some(id.to_owned().into()),
        }]),
        flags: 0,
        ttl_ms: -1,
    }))
}

/// The answer to a challenge, as RFC 2831 §2.1.2 has it.
fn response(challenge: &[u8], user: &str, password: &str) -> Vec<u8> {
    let challenge = String::from_utf8(challenge.to_vec()).expect("a challenge is text");
    let nonce = challenge.split("nonce=\"").nth(1).expect("a nonce");
    let nonce = nonce.split('"').next().expect("its end");
    let hex = |bytes: &[u8]| base16ct::lower::encode_string(&Md5::digest(bytes));
    let mut a1 = Md5::digest(format!("{user}:zk-sasl-md5:{password}")).to_vec();
    a1.extend_from_slice(format!(":{nonce}:c").as_bytes());
    let a2 = hex(b"AUTHENTICATE:zookeeper/zk-sasl-md5");
    let response = hex(format!("{}:{nonce}:00000001:c:auth:{a2}", hex(&a1)).as_bytes());
    format!(
        "username=\"{user}\",realm=\"zk-sasl-md5\",nonce=\"{nonce}\",nc=00000001,cnonce=\"c\",\
         digest-uri=\"zookeeper/zk-sasl-md5\",response={response},qop=auth"
    )
    .into_bytes()
}

fn token_of(received: &Received) -> Option<Vec<u8>> {
    let Response::Sasl(token) = received.response() else {
        panic!("a token is expected: {received:?}");
    };
    token.map(|token| token.to_vec())
}

/// Runs a DIGEST-MD5 exchange, and returns the last reply.
fn authenticate(
    server: &mut Standalone,
    client: &mut Client,
    user: &str,
    password: &str,
) -> Received {
    let challenge = token_of(&server.ask(client, &sasl(b""))[0]).expect("a challenge");
    let response = response(&challenge, user, password);
    server.ask(client, &sasl(&response)).remove(0)
}

fn who_am_i(server: &mut Standalone, client: &mut Client) -> Vec<(String, String)> {
    let received = server.ask(client, &Request::WhoAmI);
    let Response::WhoAmI(infos) = received[0].response() else {
        panic!("identities are expected: {received:?}");
    };
    let mut pairs: Vec<_> = infos
        .iter()
        .map(|info| (info.scheme.to_string(), info.user.to_string()))
        .collect();
    pairs.sort();
    pairs
}

fn pair(scheme: &str, user: &str) -> (String, String) {
    (scheme.to_owned(), user.to_owned())
}

#[test]
fn a_sasl_user_gains_its_identity_and_its_permissions() {
    let mut server = server(with_users());
    let mut bob = server.connect();
    let received = authenticate(&mut server, &mut bob, "bob", "bobpw");
    assert!(
        token_of(&received)
            .expect("a token")
            .starts_with(b"rspauth=")
    );
    let identities = who_am_i(&mut server, &mut bob);
    assert_eq!(identities, [pair("ip", "127.0.0.1"), pair("sasl", "bob")]);
    server.assert_ok(&mut bob, &create_with_acl("/b", "sasl", "bob"));
    server.assert_ok(&mut bob, &create_with_acl("/h", "sasl", "a/h@R"));
    server.assert_code(
        &mut bob,
        &create_with_acl("/x", "sasl", "a@b@c"),
        INVALID_ACL,
    );
    server.assert_ok(&mut bob, &get("/b", false));
    let mut anonymous = server.connect();
    server.assert_code(&mut anonymous, &get("/b", false), NO_AUTH);
}

#[test]
fn a_sasl_super_user_gains_the_super_identity() {
    let mut server = server(with_users());
    let mut root = server.connect();
    let received = authenticate(&mut server, &mut root, "root", "rootpw");
    assert_eq!(received.err(), 0);
    let identities = who_am_i(&mut server, &mut root);
    assert!(identities.contains(&pair("super", "")), "{identities:?}");
}

#[test]
fn a_wrong_password_closes_the_connection() {
    let mut server = server(with_users());
    let mut eve = server.connect();
    let received = authenticate(&mut server, &mut eve, "bob", "wrong");
    let Received::Reply { header, body, .. } = received else {
        panic!("a reply is expected: {received:?}");
    };
    assert_eq!((header.err, header.zxid.0), (AUTH_FAILED, 0));
    assert_eq!(body, [0xff; 4], "a null token");
    assert_eq!(server.closed, [eve.conn]);
}

#[test]
fn nonces_differ_between_connections() {
    let mut server = server(with_users());
    let mut challenge = || {
        let mut client = server.connect();
        token_of(&server.ask(&mut client, &sasl(b""))[0])
    };
    assert_ne!(challenge(), challenge());
}

#[test]
fn a_server_without_sasl_gives_no_token_once_and_then_closes() {
    let mut server = server(AuthRules::default());
    let mut client = server.connect();
    assert_eq!(token_of(&server.ask(&mut client, &sasl(b""))[0]), None);
    server.assert_ok(&mut client, &get("/", false));
    server.assert_code(&mut client, &sasl(b""), AUTH_FAILED);
    assert_eq!(server.closed, [client.conn]);
    let received = {
        let mut client = server.connect();
        server.ask(&mut client, &create_with_acl("/s", "sasl", "bob"))
    };
    assert_eq!(received[0].err(), INVALID_ACL);
}

#[test]
fn a_null_token_closes_without_a_reply() {
    let mut server = server(with_users());
    let mut client = server.connect();
    let received = server.ask(&mut client, &Request::Sasl { token: None });
    assert!(received.is_empty(), "{received:?}");
    assert_eq!(server.closed, [client.conn]);
}

#[test]
fn enforced_authentication_rejects_all_earlier_requests() {
    let rules = AuthRules {
        enforced_schemes: vec!["sasl".to_owned()],
        ..with_users()
    };
    let requests = [
        get("/", false),
        Request::Ping,
        create("/a", b"", 0),
        Request::Write(Op::CloseSession),
        Request::WhoAmI,
    ];
    for request in requests {
        let mut server = server(rules.clone());
        let mut client = server.connect();
        let received = server.ask(&mut client, &request);
        let Received::Reply { header, body, .. } = &received[0] else {
            panic!("a reply is expected: {received:?}");
        };
        assert_eq!(
            (header.err, header.zxid.0),
            (AUTH_REQUIRED, 0),
            "{request:?}"
        );
        assert!(body.is_empty());
        assert_eq!(server.closed, [client.conn]);
    }
    let mut server = server(rules);
    let mut bob = server.connect();
    server.assert_ok(&mut bob, &auth("digest", b"a:b"));
    assert_eq!(authenticate(&mut server, &mut bob, "bob", "bobpw").err(), 0);
    server.assert_ok(&mut bob, &get("/", false));
    let mut eve = server.connect();
    let received = authenticate(&mut server, &mut eve, "bob", "wrong");
    assert_eq!(received.err(), AUTH_REQUIRED);
    assert_eq!(server.closed, [eve.conn]);
}

#[test]
fn requests_pipelined_after_authentication_are_accepted() {
    let mut server = server(AuthRules {
        enforced_schemes: vec!["digest".to_owned()],
        ..AuthRules::default()
    });
    let mut client = server.connect();
    let mut bytes = client.encode(&auth("digest", b"a:b"));
    bytes.extend(client.encode(&get("/", false)));
    server.deliver(client.conn, &bytes);
    server.run();
    assert_eq!(server.receive_codes(&mut client), [0, 0]);
}

#[test]
fn the_digest_algorithm_is_configurable() {
    let mut server = server(AuthRules {
        digest: Some(DigestAlgorithm::Sha256),
        ..AuthRules::default()
    });
    let mut client = server.connect();
    let id = DigestAlgorithm::Sha256.id_of("user:pass");
    server.assert_ok(&mut client, &create_with_acl("/d", "digest", &id));
    server.assert_code(&mut client, &get("/d", false), NO_AUTH);
    server.assert_ok(&mut client, &auth("digest", b"user:pass"));
    server.assert_ok(&mut client, &get("/d", false));
}

#[test]
fn a_disabled_scheme_is_rejected_in_auth_packets_and_acls() {
    let mut server = server(AuthRules {
        digest: None,
        ..AuthRules::default()
    });
    let mut client = server.connect();
    server.assert_code(
        &mut client,
        &create_with_acl("/d", "digest", "a:b"),
        INVALID_ACL,
    );
    server.assert_code(&mut client, &auth("digest", b"a:b"), AUTH_FAILED);
    assert_eq!(server.closed, [client.conn]);
}

#[test]
fn a_wrong_ensemble_name_closes_without_a_reply() {
    let mut server = server(AuthRules {
        ensemble: EnsembleNames::Only(["east".to_owned()].into()),
        ..AuthRules::default()
    });
    let mut right = server.connect();
    server.assert_ok(&mut right, &auth("ensemble", b"east"));
    let mut wrong = server.connect();
    let received = server.ask(&mut wrong, &auth("ensemble", b"west"));
    assert!(received.is_empty(), "{received:?}");
    assert_eq!(server.closed, [wrong.conn]);
    server.assert_code(
        &mut right,
        &create_with_acl("/e", "ensemble", "east"),
        INVALID_ACL,
    );
    let metrics = server.four_letters("mntr");
    assert!(
        metrics.contains("zk_ensemble_auth_success\t1\n"),
        "{metrics}"
    );
    assert!(metrics.contains("zk_ensemble_auth_fail\t1\n"), "{metrics}");
}

#[test]
fn a_connection_that_waited_for_a_slot_keeps_its_certificate() {
    let mut settings = Settings::from(Config {
        connections_per_ip_max: 1,
        ..config()
    });
    settings.certificates.offered = true;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let before = server.connect_raw();
    let conn = server.connect_raw();
    server.input(Input::ClientCertificate {
        conn,
        subject: "CN=app",
    });
    server.input(Input::ClientClosed { conn: before });
    let answer = server.send(conn, &connect_request(SessionId::NONE, &[0; 16]));
    let mut client = Client::from_response(conn, &answer).expect("a session");
    let known = who_am_i(&mut server, &mut client);
    assert!(known.contains(&pair("x509", "CN=app")), "{known:?}");
}

#[test]
fn every_authentication_failure_is_reported() {
    let mut server = server(AuthRules {
        ensemble: EnsembleNames::Only(["east".to_owned()].into()),
        enforced_schemes: vec!["sasl".to_owned()],
        ..with_users()
    });
    let mut clients: Vec<Client> = (0..4).map(|_| server.connect()).collect();
    server.notices.clear();
    server.ask(&mut clients[0], &auth("world", b"anyone"));
    server.ask(&mut clients[1], &auth("ensemble", b"west"));
    authenticate(&mut server, &mut clients[2], "bob", "wrong");
    server.ask(&mut clients[3], &get("/", false));
    let reported: Vec<Unproven> = server
        .notices
        .iter()
        .filter_map(|event| {
            if let Notice::ClientAuthFailed { what, .. } = event {
                Some(*what)
            } else {
                None
            }
        })
        .collect();
    let all = [
        Unproven::Packet,
        Unproven::Ensemble,
        Unproven::Sasl,
        Unproven::Demanded,
    ];
    assert_eq!(reported, all);
}

#[test]
fn an_x509_auth_packet_needs_a_certificate() {
    let mut settings = Settings::from(config());
    settings.certificates.offered = true;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let (mut bob, mut anonymous) = (server.connect(), server.connect());
    server.input(Input::ClientCertificate {
        conn: bob.conn,
        subject: "CN=bob",
    });
    let x509_auth = auth("x509", b"");
    server.assert_ok(&mut bob, &x509_auth);
    server.assert_code(&mut anonymous, &x509_auth, AUTH_FAILED);
    assert_eq!(server.closed, [anonymous.conn]);
}

#[test]
fn sasl_on_a_server_without_users_is_reported() {
    for (rules, is_reported) in [(AuthRules::default(), true), (with_users(), false)] {
        let mut server = server(rules);
        let mut client = server.connect();
        let token = Some(Vec::new().into());
        server.ask(&mut client, &Request::Sasl { token });
        let is_notice = |it: &Notice| matches!(it, Notice::SaslUnavailable { .. });
        assert_eq!(server.notices.iter().any(is_notice), is_reported);
    }
}
