//! Tests SASL between servers. `PeerProof` is one side of the exchange; `GoOn` means continue, and
//! `Over` success.

use super::*;
use alloc::string::ToString;
use alloc::vec;
use core::assert_matches;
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
fn fake_kerberos(principal: &str, token: &[u8]) -> PeerKerberosAnswer {
    match token {
        b"" => PeerKerberosAnswer::Token([b"\x60", principal.as_bytes()].concat()),
        b"layers" => PeerKerberosAnswer::Last(b"none".to_vec()),
        b"none" => PeerKerberosAnswer::Proven(principal.to_owned()),
        [b'\x60', ..] => PeerKerberosAnswer::Token(b"layers".to_vec()),
        _ => PeerKerberosAnswer::Refused("it is no ticket".to_owned()),
    }
}

/// Runs an exchange one byte at a time. Returns the last steps of the dialling and the accepting
/// server.
fn exchange(dialling: &PeerAuthRules, accepting: &PeerAuthRules) -> (PeerStep, PeerStep) {
    exchange_as("zk/zk1@R", dialling, accepting)
}

fn exchange_as(
    principal: &str,
    dialling: &PeerAuthRules,
    accepting: &PeerAuthRules,
) -> (PeerStep, PeerStep) {
    let answered = |auth: &mut PeerProof, rules: &PeerAuthRules, step: PeerStep| {
        let PeerStep::Ask(token) = step else {
            return step;
        };
        auth.answered(rules, fake_kerberos(principal, &token), |host| {
            host == "zk1"
        })
    };
    let (mut dialler, mut to_acceptor) = if dialling.service.is_some() {
        let mut auth = PeerProof::with_ticket();
        let first = answered(&mut auth, dialling, PeerStep::Ask(Vec::new()));
        (auth, sent(&first).to_vec())
    } else {
        PeerProof::dialled([1; NONCE_BYTES])
    };
    let mut acceptor = PeerProof::accepted([2; NONCE_BYTES]);
    let mut dialler_step = PeerStep::GoOn(Vec::new());
    let mut acceptor_step = dialler_step.clone();
    let mut rounds = 0..100;
    while !to_acceptor.is_empty() {
        assert!(rounds.next().is_some(), "the exchange never ends");
        let mut to_dialler = Vec::new();
        for byte in core::mem::take(&mut to_acceptor) {
            let step = acceptor.step(accepting, &[byte]);
            acceptor_step = answered(&mut acceptor, accepting, step);
            to_dialler.extend_from_slice(sent(&acceptor_step));
        }
        for byte in to_dialler {
            let step = dialler.step(dialling, &[byte]);
            dialler_step = answered(&mut dialler, dialling, step);
            to_acceptor.extend_from_slice(sent(&dialler_step));
        }
        if !matches!(dialler_step, PeerStep::GoOn(_)) {
            break;
        }
    }
    (dialler_step, acceptor_step)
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
    let (dialler, acceptor) = exchange(&same, &same);
    assert_matches!(dialler, PeerStep::Over { .. });
    assert_matches!(acceptor, PeerStep::Over { .. });
}

#[test]
fn a_wrong_user_or_password_fails_at_both_ends() {
    for (user, password) in [("zk", "wrong"), ("eve", "secret"), ("eve", "")] {
        let (dialler, acceptor) =
            exchange(&rules(user, password, true), &rules("zk", "secret", true));
        assert_matches!(dialler, PeerStep::Refused { .. });
        assert_matches!(acceptor, PeerStep::Refused { .. });
    }
}

#[test]
fn an_unauthenticated_peer_is_rejected_only_if_authentication_is_required() {
    let handshake = b"\0\0\0\x25greeting";
    for required in [false, true] {
        let mut auth = PeerProof::accepted([2; NONCE_BYTES]);
        let step = auth.step(&rules("zk", "secret", required), handshake);
        if required {
            assert_matches!(step, PeerStep::Refused { .. });
        } else {
            let (send, rest) = (Vec::new(), handshake.to_vec());
            assert_eq!(step, PeerStep::Over { send, rest });
        }
    }
}

#[test]
fn a_ticket_for_a_members_host_is_accepted() {
    let (dialler, acceptor) = exchange(&by_kerberos(), &by_kerberos());
    assert_matches!(dialler, PeerStep::Over { .. });
    let success = b"\x5F\x24\x35\x01\x35\x01\xED\xCC\0\0\0\x01\xff\xff\xff\xff";
    let (send, rest) = (success.to_vec(), Vec::new());
    assert_eq!(acceptor, PeerStep::Over { send, rest });
}

#[test]
fn other_principals_are_rejected_with_the_reason() {
    for (principal, reason) in [
        ("zk/elsewhere@R", "no `server.N` line has the host"),
        ("zk1@R", "no `server.N` line has the host"),
        ("zk/zk1@ELSEWHERE", "only principals of the realm R"),
        ("zk/zk1", "only principals of the realm R"),
    ] {
        let (dialler, acceptor) = exchange_as(principal, &by_kerberos(), &by_kerberos());
        assert!(why(&dialler).contains("its log says why"), "{dialler:?}");
        assert!(why(&acceptor).contains(principal), "{acceptor:?}");
        assert!(why(&acceptor).contains(reason), "{acceptor:?}");
    }
}

#[test]
fn a_mechanism_mismatch_is_explained() {
    let password = rules("zk", "secret", true);
    let (_, acceptor) = exchange(&password, &by_kerberos());
    assert!(
        why(&acceptor).contains("takes Kerberos tickets alone"),
        "{acceptor:?}"
    );
    let (_, acceptor) = exchange(&by_kerberos(), &password);
    assert!(
        why(&acceptor).contains("no Krb5LoginModule"),
        "{acceptor:?}"
    );
    let both = PeerAuthRules {
        realm: Some("R".to_owned()),
        ..password.clone()
    };
    for dialling in [password, by_kerberos()] {
        let (dialler, acceptor) = exchange(&dialling, &both);
        assert_matches!(dialler, PeerStep::Over { .. });
        assert_matches!(acceptor, PeerStep::Over { .. });
    }
}

#[test]
fn success_before_the_last_token_is_refused() {
    let rules = by_kerberos();
    let mut auth = PeerProof::with_ticket();
    let ticket = fake_kerberos("zk/zk1@R", b"");
    let step = auth.answered(&rules, ticket, |_| true);
    assert_matches!(step, PeerStep::GoOn(_));
    let step = auth.step(&rules, &done_without_token());
    assert!(why(&step).contains("at the wrong time"), "{step:?}");
}

#[test]
fn nothing_may_follow_a_token_before_its_answer() {
    let ticket = packet(Status::InProgress, b"\x60zk/zk1@R");
    for cut in [0, 1] {
        let mut auth = PeerProof::accepted([2; NONCE_BYTES]);
        let bytes = [&ticket[..], &ticket[..cut]].concat();
        let mut step = auth.step(&by_kerberos(), &bytes);
        if cut == 0 {
            assert_matches!(step, PeerStep::Ask(_));
            step = auth.step(&by_kerberos(), &ticket[..1]);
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
        let mut auth = PeerProof::accepted([2; NONCE_BYTES]);
        for token in tokens {
            let token = if is_ticket { [vec![APPLICATION_TAG], token].concat() } else { token };
            let bytes = if is_framed { packet(Status::InProgress, &token) } else { token };
            let mut step = auth.step(&rules, &bytes);
            if let PeerStep::Ask(token) = step {
                step = auth.answered(&rules, PeerKerberosAnswer::Token(token), |_| true);
            }
            let is_over = matches!(step, PeerStep::Over { .. });
            prop_assert!(!is_over);
            if !matches!(step, PeerStep::GoOn(_)) {
                break;
            }
        }
    }
}
