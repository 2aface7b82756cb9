//! How a probe authenticates, or fails to.

use crate::workload::raw::Message;
use sim_core::internal::Rng;
use sim_oracles::evidence::KEEPER_FLAGS;
use sim_oracles::login::digest_md5::{FOR_CLIENTS, FOR_PEERS, Response};
use sim_oracles::wire::Tap;
use sim_script::policy::{ENSEMBLE, Policy, SASL_SUPER, SASL_USERS, SUPER_LOGIN, TICKET};
use std::collections::VecDeque;

/// The `digest` credentials of probes. Any password is accepted, but gives another identity.
pub(super) const LOGINS: [&str; 7] = [
    "alice:wonderland",
    "client:password",
    "alice:wonderland",
    "alice:guess",
    "super:guess",
    SUPER_LOGIN,
    SUPER_LOGIN,
];

/// What a Kerberos library may say of a client.
const PRINCIPALS: [&[u8]; 9] = [
    b"as alice@SIM",
    b"as bob/host@SIM",
    b"as root@SIM",
    b"as root/host@SIM",
    b"as WELLKNOWN/ANONYMOUS@SIM",
    b"as root@OTHER",
    b"as root@SIMULATED",
    b"as alice",
    b"no context",
];

/// One request before a probe's work.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Packet(&'static str, &'static str),
    /// A token of DIGEST-MD5 that does not depend on the server's.
    Sasl(&'static [u8]),
    /// The response of a user to the server's challenge.
    Respond(&'static str, &'static str, Flaw),
    Kerberos(&'static [u8]),
    ReadKeeperFlags,
}

/// What is special about a response to a challenge.
#[derive(Clone, Copy, Debug)]
pub(super) enum Flaw {
    None,
    /// The response is to another connection's challenge.
    Replayed,
    SecondUse,
    OtherService,
    /// The client asks to act as the super user. The server must ignore that.
    Impersonates,
}

/// Draws the steps of one connection. Most succeed, because a rejected probe tests nothing else.
pub(super) fn draw(rng: &mut Rng, policy: Policy) -> VecDeque<Step> {
    let mut steps = VecDeque::new();
    if policy.required.sasl && rng.percent(50) {
        steps.extend(digest_md5(rng));
    } else if policy.required.digest && rng.percent(70) {
        steps.push_back(Step::Packet("digest", rng.pick(&LOGINS)));
    }
    for _ in 0..rng.pick(&[0, 1, 1, 1, 2, 3]) {
        match rng.below(10) {
            0..4 => steps.push_back(Step::Packet("digest", rng.pick(&LOGINS))),
            4..7 => steps.extend(digest_md5(rng)),
            7 | 8 if rng.percent(15) => steps.push_back(Step::Kerberos(b"\x60forged")),
            7 | 8 => steps.extend([TICKET, rng.pick(&PRINCIPALS)].map(Step::Kerberos)),
            _ => steps.push_back(rng.pick(&[
                Step::Packet("ip", "10.0.1.1"),
                Step::Packet("x509", "CN=root"),
                Step::Packet("ensemble", ENSEMBLE),
                Step::Packet("ensemble", ""),
                Step::Packet("ensemble", "another"),
                Step::Packet("sasl", "root"),
                Step::Packet("super", ""),
            ])),
        }
    }
    if rng.percent(60) {
        steps.push_back(Step::ReadKeeperFlags);
    }
    steps
}

fn digest_md5(rng: &mut Rng) -> Vec<Step> {
    let (user, password) = rng.pick(&SASL_USERS);
    let right = Step::Respond(user, password, Flaw::None);
    let response = match rng.below(16) {
        0 => Step::Respond(user, "guess", Flaw::None),
        1 => Step::Respond("nobody", "", Flaw::None),
        2 => Step::Respond(user, password, Flaw::Replayed),
        3 => Step::Respond(user, password, Flaw::SecondUse),
        4 => Step::Respond(user, password, Flaw::OtherService),
        5 => Step::Sasl(b"username=\"root\""),
        6 | 7 => Step::Respond(user, password, Flaw::Impersonates),
        _ => right,
    };
    let mut steps = vec![Step::Sasl(b""), response];
    // A challenge allows one attempt.
    steps.extend(rng.percent(15).then_some(right));
    steps
}

impl Step {
    /// Whether the protocol forbids other requests until the reply has come.
    pub(super) fn needs_its_reply(self) -> bool {
        matches!(self, Step::Kerberos(_) | Step::ReadKeeperFlags)
    }

    pub(super) fn message(self, tap: &Tap) -> Message {
        match self {
            Step::Packet(scheme, auth) => Message::new(100).int(0).text(scheme).text(auth),
            Step::Sasl(token) | Step::Kerberos(token) => Message::new(102).buffer(token),
            Step::Respond(user, password, flaw) => {
                let nonce = tap.logins.nonce().unwrap_or_default();
                let mut response = Response::new(FOR_CLIENTS, user, nonce);
                match flaw {
                    Flaw::None => {}
                    Flaw::Replayed => response.nonce = "of another connection",
                    Flaw::SecondUse => response.count = "00000002",
                    Flaw::OtherService => response.uri = FOR_PEERS.1,
                    Flaw::Impersonates => response.authzid = Some(SASL_SUPER),
                }
                Message::new(102).buffer(&response.token(password))
            }
            Step::ReadKeeperFlags => Message::new(4).text(KEEPER_FLAGS).flag(false),
        }
    }
}
