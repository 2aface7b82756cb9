use super::*;
use alloc::string::ToString;
use alloc::vec;
use proptest::prelude::*;

fn rules(user: &str, password: &str, required: bool) -> PeerAuthRules {
    let pair = |user: &str, password: &str| (user.to_string(), Password(password.to_string()));
    PeerAuthRules {
        login: Some(pair(user, password)),
        users: [pair("zk", "secret")].into(),
        required,
        ..PeerAuthRules::default()
    }
}

/// The rules of a server that uses only Kerberos.
fn by_kerberos() -> PeerAuthRules {
    PeerAuthRules {
        required: true,
        service: Some("zk/_HOST@R".to_owned()),
        realm: Some("R".to_owned()),
        ..PeerAuthRules::default()
    }
}

/// A fake Kerberos library, whose ticket is the application tag followed by the principal.
fn library(principal: &str, token: &[u8]) -> PeerKerberosAnswer {
    match token {
        b"" => PeerKerberosAnswer::Token([b"\x60", principal.as_bytes()].concat()),
        b"layers" => PeerKerberosAnswer::Last(b"none".to_vec()),
        b"none" => PeerKerberosAnswer::Proven(principal.to_owned()),
        [b'\x60', ..] => PeerKerberosAnswer::Token(b"layers".to_vec()),
        _ => PeerKerberosAnswer::Refused("it is no ticket".to_owned()),
    }
}

/// Runs an exchange one byte at a time. Returns the last steps of the dialling and the accepting server.
fn exchange(dialling: &PeerAuthRules, accepting: &PeerAuthRules) -> (PeerStep, PeerStep) {
    exchange_as("zk/zk1@R", dialling, accepting)
}

fn exchange_as(
    principal: &str,
    dialling: &PeerAuthRules,
    accepting: &PeerAuthRules,
) -> (PeerStep, PeerStep) {
    let answered = |proof: &mut PeerProof, rules: &PeerAuthRules, step: PeerStep| {
        let PeerStep::Ask(token) = step else {
            return step;
        };
        proof.answered(rules, library(principal, &token), |host| host == "zk1")
    };
    let (mut one, mut up) = if dialling.service.is_some() {
        let mut proof = PeerProof::with_ticket();
        let first = answered(&mut proof, dialling, PeerStep::Ask(Vec::new()));
        (proof, sent(&first).to_vec())
    } else {
        PeerProof::dialled([1; NONCE_BYTES])
    };
    let mut other = PeerProof::accepted([2; NONCE_BYTES]);
    let mut ends = (PeerStep::GoOn(Vec::new()), PeerStep::GoOn(Vec::new()));
    while !up.is_empty() {
        let mut down = Vec::new();
        for byte in core::mem::take(&mut up) {
            let step = other.step(accepting, &[byte]);
            ends.1 = answered(&mut other, accepting, step);
            down.extend_from_slice(sent(&ends.1));
        }
        for byte in down {
            let step = one.step(dialling, &[byte]);
            ends.0 = answered(&mut one, dialling, step);
            up.extend_from_slice(sent(&ends.0));
        }
        if !matches!(ends.0, PeerStep::GoOn(_)) {
            break;
        }
    }
    ends
}

fn sent(step: &PeerStep) -> &[u8] {
    match step {
        PeerStep::GoOn(send) | PeerStep::Over { send, .. } | PeerStep::Refused { send, .. } => send,
        PeerStep::Ask(_) => b"",
    }
}

fn why(step: &PeerStep) -> &str {
    match step {
        PeerStep::Refused { why, .. } => why,
        PeerStep::GoOn(_) | PeerStep::Ask(_) | PeerStep::Over { .. } => "",
    }
}

#[test]
fn servers_with_the_same_password_authenticate_each_other() {
    let same = rules("zk", "secret", true);
    let (one, other) = exchange(&same, &same);
    assert!(matches!(one, PeerStep::Over { .. }), "{one:?}");
    assert!(matches!(other, PeerStep::Over { .. }), "{other:?}");
}

#[test]
fn a_wrong_user_or_password_fails_at_both_ends() {
    for (user, password) in [("zk", "wrong"), ("eve", "secret"), ("eve", "")] {
        let (one, other) = exchange(&rules(user, password, true), &rules("zk", "secret", true));
        assert!(matches!(one, PeerStep::Refused { .. }), "{one:?}");
        assert!(matches!(other, PeerStep::Refused { .. }), "{other:?}");
    }
}

#[test]
fn an_unauthenticated_peer_is_rejected_only_if_authentication_is_required() {
    let handshake = b"\0\0\0\x25greeting";
    for required in [false, true] {
        let mut proof = PeerProof::accepted([2; NONCE_BYTES]);
        let step = proof.step(&rules("zk", "secret", required), handshake);
        if required {
            assert!(matches!(step, PeerStep::Refused { .. }), "{step:?}");
        } else {
            let (send, rest) = (Vec::new(), handshake.to_vec());
            assert_eq!(step, PeerStep::Over { send, rest });
        }
    }
}

#[test]
fn a_ticket_for_a_members_host_is_accepted() {
    let (one, other) = exchange(&by_kerberos(), &by_kerberos());
    assert!(matches!(one, PeerStep::Over { .. }), "{one:?}");
    let success = b"\x5F\x24\x35\x01\x35\x01\xED\xCC\0\0\0\x01\xff\xff\xff\xff";
    let (send, rest) = (success.to_vec(), Vec::new());
    assert_eq!(other, PeerStep::Over { send, rest });
}

#[test]
fn other_principals_are_rejected_with_the_reason() {
    for (principal, reason) in [
        ("zk/elsewhere@R", "no `server.N` line has the host"),
        ("zk1@R", "no `server.N` line has the host"),
        ("zk/zk1@ELSEWHERE", "only principals of the realm R"),
        ("zk/zk1", "only principals of the realm R"),
    ] {
        let (one, other) = exchange_as(principal, &by_kerberos(), &by_kerberos());
        assert!(why(&one).contains("its log says why"), "{one:?}");
        assert!(why(&other).contains(principal), "{other:?}");
        assert!(why(&other).contains(reason), "{other:?}");
    }
}

#[test]
fn a_mechanism_mismatch_is_explained() {
    let password = rules("zk", "secret", true);
    let (_, other) = exchange(&password, &by_kerberos());
    assert!(
        why(&other).contains("takes Kerberos tickets alone"),
        "{other:?}"
    );
    let (_, other) = exchange(&by_kerberos(), &password);
    assert!(why(&other).contains("no Krb5LoginModule"), "{other:?}");
    let both = PeerAuthRules {
        realm: Some("R".to_owned()),
        ..password.clone()
    };
    for dialling in [password, by_kerberos()] {
        let (one, other) = exchange(&dialling, &both);
        assert!(matches!(one, PeerStep::Over { .. }), "{one:?}");
        assert!(matches!(other, PeerStep::Over { .. }), "{other:?}");
    }
}

#[test]
fn success_before_the_last_token_is_refused() {
    let rules = by_kerberos();
    let mut proof = PeerProof::with_ticket();
    let ticket = library("zk/zk1@R", b"");
    let step = proof.answered(&rules, ticket, |_| true);
    assert!(matches!(step, PeerStep::GoOn(_)), "{step:?}");
    let step = proof.step(&rules, &done_without_token());
    assert!(why(&step).contains("at the wrong time"), "{step:?}");
}

#[test]
fn nothing_may_follow_a_token_before_its_answer() {
    let ticket = packet(Status::InProgress, b"\x60zk/zk1@R");
    for cut in [0, 1] {
        let mut proof = PeerProof::accepted([2; NONCE_BYTES]);
        let bytes = [&ticket[..], &ticket[..cut]].concat();
        let mut step = proof.step(&by_kerberos(), &bytes);
        if cut == 0 {
            assert!(matches!(step, PeerStep::Ask(_)), "{step:?}");
            step = proof.step(&by_kerberos(), &ticket[..1]);
        }
        assert!(why(&step).contains("does not wait"), "{step:?}");
    }
}

#[test]
fn the_host_placeholder_becomes_the_dialled_host() {
    let service = |service: &str| {
        let service = Some(service.to_owned());
        let rules = PeerAuthRules {
            service,
            ..PeerAuthRules::default()
        };
        rules.service_at("ZK2.example.org").unwrap_or_default()
    };
    assert_eq!(service("zk/_HOST@R"), "zk/zk2.example.org@R");
    assert_eq!(service("zk/localhost@R"), "zk/localhost@R");
    assert_eq!(PeerAuthRules::default().service_at("zk2"), None);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_bytes_never_authenticate(
        tokens in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 0..5),
        is_framed: bool,
        is_ticket: bool,
    ) {
        let rules = PeerAuthRules {
            realm: Some("R".to_owned()),
            ..rules("zk", "secret", true)
        };
        let mut proof = PeerProof::accepted([2; NONCE_BYTES]);
        for token in tokens {
            let token = if is_ticket { [vec![APPLICATION_TAG], token].concat() } else { token };
            let bytes = if is_framed { packet(Status::InProgress, &token) } else { token };
            let mut step = proof.step(&rules, &bytes);
            if let PeerStep::Ask(token) = step {
                step = proof.answered(&rules, PeerKerberosAnswer::Token(token), |_| true);
            }
            let is_over = matches!(step, PeerStep::Over { .. });
            prop_assert!(!is_over);
            if !matches!(step, PeerStep::GoOn(_)) {
                break;
            }
        }
    }
}
