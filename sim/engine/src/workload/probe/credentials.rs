//! Draws the valid and invalid credentials that a probe (see the parent module) sends at the start
//! of a connection.

use crate::workload::raw::Message;
use sim_environment::Rng;
use sim_model::evidence::KEEPER_FLAGS;
use sim_model::login::digest_md5::{FOR_CLIENTS, FOR_PEERS, Response};
use sim_model::wire::{Tap, opcode};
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

/// Tokens that tell the simulated Kerberos library which principal to report, or to fail.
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

/// A request that a probe sends before its ordinary requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum SetupStep {
    /// An auth packet with a scheme and credentials.
    AddAuth(&'static str, &'static str),
    /// A fixed DIGEST-MD5 token.
    Sasl(&'static [u8]),
    /// The response to the server's challenge, computed from a user name and a password.
    Respond(&'static str, &'static str, Flaw),
    Kerberos(&'static [u8]),
    ReadKeeperFlags,
}

/// A deliberate defect in a DIGEST-MD5 response.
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
pub(super) fn draw(rng: &mut Rng, policy: Policy) -> VecDeque<SetupStep> {
    let mut steps = VecDeque::new();
    if policy.required.sasl && rng.percent(50) {
        steps.extend(digest_md5(rng));
    } else if policy.required.digest && rng.percent(70) {
        steps.push_back(SetupStep::AddAuth("digest", rng.pick(&LOGINS)));
    }
    for _ in 0..rng.pick(&[0, 1, 1, 1, 2, 3]) {
        match rng.below(10) {
            0..4 => steps.push_back(SetupStep::AddAuth("digest", rng.pick(&LOGINS))),
            4..7 => steps.extend(digest_md5(rng)),
            7 | 8 if rng.percent(15) => steps.push_back(SetupStep::Kerberos(b"\x60forged")),
            7 | 8 => steps.extend([TICKET, rng.pick(&PRINCIPALS)].map(SetupStep::Kerberos)),
            _ => steps.push_back(rng.pick(&[
                SetupStep::AddAuth("ip", "10.0.1.1"),
                SetupStep::AddAuth("x509", "CN=root"),
                SetupStep::AddAuth("ensemble", ENSEMBLE),
                SetupStep::AddAuth("ensemble", ""),
                SetupStep::AddAuth("ensemble", "another"),
                SetupStep::AddAuth("sasl", "root"),
                SetupStep::AddAuth("super", ""),
            ])),
        }
    }
    if rng.percent(60) {
        steps.push_back(SetupStep::ReadKeeperFlags);
    }
    steps
}

fn digest_md5(rng: &mut Rng) -> Vec<SetupStep> {
    let (user, password) = rng.pick(&SASL_USERS);
    let correct = SetupStep::Respond(user, password, Flaw::None);
    let response = match rng.below(16) {
        0 => SetupStep::Respond(user, "guess", Flaw::None),
        1 => SetupStep::Respond("nobody", "", Flaw::None),
        2 => SetupStep::Respond(user, password, Flaw::Replayed),
        3 => SetupStep::Respond(user, password, Flaw::SecondUse),
        4 => SetupStep::Respond(user, password, Flaw::OtherService),
        5 => SetupStep::Sasl(b"username=\"root\""),
        6 | 7 => SetupStep::Respond(user, password, Flaw::Impersonates),
        _ => correct,
    };
    let mut steps = vec![SetupStep::Sasl(b""), response];
    // A challenge allows one attempt.
    steps.extend(rng.percent(15).then_some(correct));
    steps
}

impl SetupStep {
    /// ClickHouse waits for the flags (`initFeatureFlags`). A login is no reason to wait: Java over
    /// Netty sends requests right behind its last token (`ZooKeeperSaslClient.respondToServer`).
    pub(super) fn must_await_reply(self) -> bool {
        matches!(self, SetupStep::ReadKeeperFlags)
    }

    pub(super) fn message(self, tap: &Tap) -> Message {
        match self {
            SetupStep::AddAuth(scheme, auth) => {
                Message::new(opcode::AUTH).int(0).text(scheme).text(auth)
            }
            SetupStep::Sasl(token) | SetupStep::Kerberos(token) => {
                Message::new(opcode::SASL).buffer(token)
            }
            SetupStep::Respond(user, password, flaw) => {
                let nonce = tap.logins.nonce().unwrap_or_default();
                let mut response = Response::new(FOR_CLIENTS, user, nonce);
                match flaw {
                    Flaw::None => {}
                    Flaw::Replayed => response.nonce = "of another connection",
                    Flaw::SecondUse => response.count = "00000002",
                    Flaw::OtherService => response.uri = FOR_PEERS.1,
                    Flaw::Impersonates => response.authzid = Some(SASL_SUPER),
                }
                Message::new(opcode::SASL).buffer(&response.token(password))
            }
            SetupStep::ReadKeeperFlags => Message::new(opcode::GET_DATA)
                .text(KEEPER_FLAGS)
                .flag(false),
        }
    }
}
