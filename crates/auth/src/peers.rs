//! Authentication between servers: before the first frame, the dialling server authenticates with a
//! password (DIGEST-MD5) or a Kerberos ticket.
//!
//! ```text
//! dialling server                           accepting server
//!   empty token ───────────────────────────▶
//!                 ◀─────────────────────────── realm, nonce
//!   user, cnonce, response ────────────────▶
//!                 ◀─────────────────────────── success, rspauth
//!
//!   ticket ────────────────────────────────▶
//!                 ◀─────────────────────────── layers that the server offers: none
//!   the chosen layer ──────────────────────▶
//!                 ◀─────────────────────────── success
//! ```
//!
//! Source: `operations.md` §10.3; Apache `SaslQuorumAuthLearner.java`, `SaslQuorumAuthServer.java`.

mod packet;
#[cfg(test)]
mod tests;

use crate::principal::Principal;
use crate::rules::{Password, hash_passwords};
use crate::sasl::digest_md5::{self, FOR_PEERS};
use crate::{ChallengeAnswer, NONCE_BYTES};
use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use packet::{HEAD_BYTES, MAGIC, Status, done_without_token, packet, read};
use serde::{Deserialize, Serialize};

/// Settings for authentication between servers, which is off by default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerAuthRules {
    /// The user and password that this server presents when it dials another
    /// (`quorum.auth.learnerRequireSasl`).
    pub login: Option<(String, Password)>,
    /// The users accepted from dialling servers. Empty if passwords are not accepted.
    pub users: BTreeMap<String, Password>,
    /// Whether an unauthenticated peer is rejected (`quorum.auth.serverRequireSasl`).
    pub required: bool,
    /// The service for which this server presents a Kerberos ticket when it dials another, instead
    /// of a password (`quorum.auth.kerberos.servicePrincipal`). The host `_HOST` stands for the
    /// host of the dialled server.
    #[serde(default)]
    pub service: Option<String>,
    /// The Kerberos realm whose principals are accepted. `None` if tickets are not accepted.
    #[serde(default)]
    pub realm: Option<String>,
}

impl PeerAuthRules {
    /// Replaces the passwords with equivalent hashes.
    #[must_use]
    pub fn without_passwords(mut self) -> PeerAuthRules {
        if let Some((user, Password(password))) = &mut self.login {
            *password = digest_md5::hashed(FOR_PEERS, user, password);
        }
        hash_passwords(FOR_PEERS, &mut self.users);
        self
    }

    /// Whether this server handles authentication on accepted connections.
    pub fn accept_proofs(&self) -> bool {
        self.required || !self.users.is_empty() || self.realm.is_some()
    }

    /// The service principal of the server at `host`. `None` if this server does not use Kerberos
    /// to dial.
    pub fn service_at(&self, host: &str) -> Option<String> {
        let service = self.service.as_deref()?;
        let Some(Principal {
            service: name,
            host: Some("_HOST"),
            realm: Some(realm),
        }) = Principal::parse(service)
        else {
            return Some(service.to_owned());
        };
        Some(format!("{name}/{}@{realm}", host.to_lowercase()))
    }

    /// The reason to reject a principal, unless it has the right realm and a member's host.
    fn rejection_reason(
        &self,
        name: &str,
        is_member_host: impl FnOnce(&str) -> bool,
    ) -> Option<String> {
        let realm = self.realm.as_deref().unwrap_or_default();
        let principal = Principal::parse(name);
        if principal.and_then(|principal| principal.realm) != Some(realm) {
            return Some(format!(
                "it is {name}, and only principals of the realm {realm} are servers here"
            ));
        }
        let host = principal.and_then(|principal| principal.host);
        if host.is_some_and(is_member_host) {
            return None;
        }
        Some(format!(
            "it is {name}, and no `server.N` line has the host of this principal: name a principal such as \
             zkquorum/HOST@{realm} in its section QuorumLearner, with the HOST of its own line"
        ))
    }
}

/// The authentication exchange on one connection.
#[derive(Clone, Debug)]
pub struct PeerProof {
    state: Awaiting,
    /// The start of an incomplete packet.
    buffer: Vec<u8>,
    /// Random for each connection.
    nonce: [u8; NONCE_BYTES],
}

#[derive(Clone, Debug)]
enum Awaiting {
    /// The dialling server waits for the challenge.
    Challenge,
    /// The dialling server has answered the challenge, and waits for the peer to authenticate in
    /// return.
    Rspauth(ChallengeAnswer),
    /// The accepting server waits for the first packet.
    FirstPacket,
    /// The accepting server waits for the answer to its challenge.
    Response,
    /// Waits for the Kerberos library to produce the next token.
    Library(Role),
    /// Waits for the peer's next Kerberos token.
    Token(Role),
    /// The dialling server has sent its last token, and waits for the success.
    Success,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Dialling,
    Accepting,
}

/// The result of one step of the exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerStep {
    /// Continue: send these bytes to the peer. They are empty while a received packet is
    /// incomplete.
    GoOn(Vec<u8>),
    /// Pass this token to the Kerberos library, and its answer to [`PeerProof::answered`].
    Ask(Vec<u8>),
    /// The exchange succeeded, and frames may follow.
    Over {
        /// The last bytes for the other server.
        send: Vec<u8>,
        /// Bytes received after the exchange.
        rest: Vec<u8>,
    },
    /// The connection is to be closed.
    Refused {
        /// The last bytes for the other server.
        send: Vec<u8>,
        /// The reason, as a sentence.
        why: String,
    },
}

/// The Kerberos library's answer to a peer's token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PeerKerberosAnswer {
    /// The next token for the other server, which has to answer it.
    Token(Vec<u8>),
    /// The last token of a dialling server. The accepting server has proved that it is the service.
    Last(Vec<u8>),
    /// The dialling server is this principal.
    Proven(String),
    /// The ticket is missing or invalid, for this reason.
    Refused(String),
}

impl PeerProof {
    /// Starts a DIGEST-MD5 exchange on a dialled connection, and returns the first bytes to send.
    pub fn dialled(nonce: [u8; NONCE_BYTES]) -> (PeerProof, Vec<u8>) {
        (
            PeerProof::new(Awaiting::Challenge, nonce),
            packet(Status::InProgress, b""),
        )
    }

    /// Starts a Kerberos exchange on a dialled connection. The Kerberos library produces the first
    /// token.
    pub fn with_ticket() -> PeerProof {
        PeerProof::new(Awaiting::Library(Role::Dialling), [0; NONCE_BYTES])
    }

    /// Starts an exchange on an accepted connection.
    pub fn accepted(nonce: [u8; NONCE_BYTES]) -> PeerProof {
        PeerProof::new(Awaiting::FirstPacket, nonce)
    }

    fn new(state: Awaiting, nonce: [u8; NONCE_BYTES]) -> PeerProof {
        let buffer = Vec::new();
        PeerProof {
            state,
            buffer,
            nonce,
        }
    }

    /// Whether the exchange is waiting for the local Kerberos library.
    pub fn awaits_library(&self) -> bool {
        matches!(self.state, Awaiting::Library(_))
    }

    /// After [`PeerStep::Over`]: whether the peer has authenticated. It may skip the exchange unless
    /// that is [required](PeerAuthRules::required).
    pub fn has_authenticated(&self) -> bool {
        !matches!(self.state, Awaiting::FirstPacket)
    }

    /// Processes bytes from the peer. They need not end at a packet boundary.
    pub fn step(&mut self, rules: &PeerAuthRules, bytes: &[u8]) -> PeerStep {
        self.buffer.extend_from_slice(bytes);
        let prefix_bytes = self.buffer.len().min(MAGIC.len());
        // Bytes without the SASL magic number mean that the peer skipped authentication.
        if self.buffer[..prefix_bytes] != MAGIC[..prefix_bytes] {
            let is_required = rules.required;
            zk_types::mutant!("unauthenticated-peer-admitted", is_required = false);
            return match self.state {
                Awaiting::FirstPacket if !is_required => self.finish(Vec::new()),
                Awaiting::FirstPacket => refused(
                    "it proves nothing, and quorum.auth.serverRequireSasl=true demands a proof",
                ),
                Awaiting::Challenge
                | Awaiting::Rspauth(_)
                | Awaiting::Response
                | Awaiting::Library(_)
                | Awaiting::Token(_)
                | Awaiting::Success => refused("it does not take part in quorum.auth"),
            };
        }
        if self.awaits_library() {
            return refused("it does not wait for the answer to its last token");
        }
        let (status, token) = match read(&self.buffer) {
            Ok(Some(packet)) => {
                let (status, token) = (packet.status, packet.token.to_vec());
                self.buffer.drain(..HEAD_BYTES + token.len());
                (status, token)
            }
            Ok(None) => return PeerStep::GoOn(Vec::new()),
            Err(()) => return refused("its proof cannot be read"),
        };
        if status == Status::Failed {
            return refused(match self.state {
                Awaiting::Challenge | Awaiting::Rspauth(_) => {
                    "it refuses the user or the password of quorum.auth.learner"
                }
                Awaiting::Token(Role::Dialling) | Awaiting::Success => {
                    "it refuses the Kerberos ticket of this server, and its log says why"
                }
                Awaiting::FirstPacket
                | Awaiting::Response
                | Awaiting::Library(_)
                | Awaiting::Token(Role::Accepting) => "it gave up its proof, and its log says why",
            });
        }
        match &self.state {
            Awaiting::Challenge => {
                let login = rules.login.as_ref();
                let answer = login.and_then(|(user, Password(password))| {
                    ChallengeAnswer::for_service(FOR_PEERS, user, password, self.nonce, &token)
                });
                let Some(answer) = answer else {
                    return refused("its challenge is not DIGEST-MD5");
                };
                let send = packet(Status::InProgress, &answer.token);
                self.state = Awaiting::Rspauth(answer);
                PeerStep::GoOn(send)
            }
            Awaiting::Rspauth(answer) if status == Status::Done && answer.is_mutual(&token) => {
                self.finish(Vec::new())
            }
            Awaiting::Rspauth(_) => refused("it does not know the password itself"),
            Awaiting::FirstPacket if token.first() == Some(&APPLICATION_TAG) => {
                if rules.realm.is_none() {
                    return refused(
                        "it shows a Kerberos ticket, and quorum.auth.server has no Krb5LoginModule",
                    );
                }
                self.pass_to_library(Role::Accepting, token)
            }
            Awaiting::FirstPacket if rules.users.is_empty() && rules.realm.is_some() => {
                refused("it proves a password, and quorum.auth.server takes Kerberos tickets alone")
            }
            Awaiting::FirstPacket => {
                self.state = Awaiting::Response;
                let nonce = digest_md5::printable(self.nonce);
                let challenge = digest_md5::challenge(FOR_PEERS, &nonce);
                PeerStep::GoOn(packet(Status::InProgress, &challenge))
            }
            Awaiting::Response => {
                let nonce = digest_md5::printable(self.nonce);
                match digest_md5::verify(FOR_PEERS, &rules.users, &nonce, &token) {
                    Some((_, rspauth)) => self.finish(packet(Status::Done, &rspauth)),
                    None => refused("its user or its password is not one of quorum.auth.server"),
                }
            }
            Awaiting::Token(role) if status == Status::InProgress => {
                let role = *role;
                self.pass_to_library(role, token)
            }
            Awaiting::Success if status == Status::Done => self.finish(Vec::new()),
            Awaiting::Token(_) | Awaiting::Success | Awaiting::Library(_) => {
                refused("it ends the exchange of Kerberos at the wrong time")
            }
        }
    }

    /// Processes the Kerberos library's answer. `is_member_host` checks whether a host belongs to a
    /// member.
    pub fn answered(
        &mut self,
        rules: &PeerAuthRules,
        answer: PeerKerberosAnswer,
        is_member_host: impl FnOnce(&str) -> bool,
    ) -> PeerStep {
        let Awaiting::Library(role) = self.state else {
            return PeerStep::GoOn(Vec::new());
        };
        match (role, answer) {
            (_, PeerKerberosAnswer::Token(token)) => {
                self.state = Awaiting::Token(role);
                PeerStep::GoOn(packet(Status::InProgress, &token))
            }
            (Role::Dialling, PeerKerberosAnswer::Last(token)) => {
                self.state = Awaiting::Success;
                PeerStep::GoOn(packet(Status::InProgress, &token))
            }
            (Role::Accepting, PeerKerberosAnswer::Proven(name)) => {
                match rules.rejection_reason(&name, is_member_host) {
                    Some(why) => refused(why),
                    None => self.finish(done_without_token()),
                }
            }
            (_, PeerKerberosAnswer::Refused(why)) => refused(why),
            (_, PeerKerberosAnswer::Last(_) | PeerKerberosAnswer::Proven(_)) => {
                refused("the library of Kerberos took one end of the exchange for the other")
            }
        }
    }

    /// Hands a token to the Kerberos library. Nothing may follow the token before the answer to it.
    fn pass_to_library(&mut self, role: Role, token: Vec<u8>) -> PeerStep {
        if !self.buffer.is_empty() {
            return refused("it does not wait for the answer to its last token");
        }
        self.state = Awaiting::Library(role);
        PeerStep::Ask(token)
    }

    fn finish(&mut self, send: Vec<u8>) -> PeerStep {
        let rest = core::mem::take(&mut self.buffer);
        PeerStep::Over { send, rest }
    }
}

/// Fails the exchange. In the reason, "it" is the peer, and a "proof" is its authentication.
fn refused(why: impl Into<String>) -> PeerStep {
    PeerStep::Refused {
        send: packet(Status::Failed, b""),
        why: why.into(),
    }
}

/// `[APPLICATION 0]`, the first byte of an initial Kerberos token. The initial DIGEST-MD5 token is
/// empty. Source: RFC 2743 §3.1.
const APPLICATION_TAG: u8 = 0x60;
