//! The scheme `sasl`, with DIGEST-MD5 as its only mechanism.
//!
//! ```text
//! client                                    server
//!   empty token ───────────────────────────▶
//!                 ◀─────────────────────────── realm, nonce
//!   user, cnonce, response ────────────────▶
//!                 ◀─────────────────────────── rspauth: the server knows the password too
//! ```
//!
//! Source: RFC 2831; `client-protocol.md` §8.7; what ZooKeeper 3.9.5 on Java 17 accepts and sends.

mod client;
pub(crate) mod digest_md5;
mod directives;

use crate::authenticator::{Authenticator, identity};
use crate::principal::Principal;
use crate::rules::{AfterFailure, SaslRules};
use alloc::string::String;
use alloc::vec::Vec;
use digest_md5::FOR_CLIENTS;
use zk_types::{ErrorCode, Identity};

pub use client::ChallengeAnswer;
pub use digest_md5::NONCE_BYTES;

/// Longest accepted token, in bytes.
const TOKEN_BYTES_MAX: usize = 4_096;

/// One connection's exchange.
#[derive(Clone, Debug, Default)]
pub struct Conversation {
    state: State,
    /// How many of the client's tokens got no token in reply.
    unanswered: u32,
}

#[derive(Clone, Debug, Default)]
enum State {
    #[default]
    Initial,
    Challenged {
        nonce: String,
    },
    Finished,
}

/// The reply to a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaslAnswer {
    /// A token; the exchange goes on.
    Token(Vec<u8>),
    /// The last token, and the client's identities.
    Proven {
        /// The token.
        token: Vec<u8>,
        /// The client's identities.
        identities: Vec<Identity>,
    },
    /// No token and no error: the client continues with its earlier identities.
    NoToken,
    /// An error and no token, and the connection is closed.
    Refused(ErrorCode),
}

impl Authenticator {
    /// Processes a client's token. Pass a new random `nonce` to each call.
    ///
    /// A server without SASL users answers the first token without a token, as Apache does, and
    /// refuses the second. Some clients mistake the empty reply for a challenge and would continue
    /// forever.
    pub fn step(
        &self,
        conversation: &mut Conversation,
        nonce: [u8; NONCE_BYTES],
        token: &[u8],
    ) -> SaslAnswer {
        let Some(rules) = &self.rules.sasl else {
            return conversation.no_token_or_refuse(ErrorCode::AuthFailed);
        };
        match core::mem::replace(&mut conversation.state, State::Finished) {
            // The contents of the first token are ignored, as in Java.
            State::Initial if token.len() <= TOKEN_BYTES_MAX => {
                let nonce = digest_md5::printable(nonce);
                let challenge = digest_md5::challenge(FOR_CLIENTS, &nonce);
                conversation.state = State::Challenged { nonce };
                return SaslAnswer::Token(challenge);
            }
            State::Challenged { nonce } => {
                if let Some(answer) = authenticate(rules, &nonce, token) {
                    return answer;
                }
            }
            State::Initial | State::Finished => {}
        }
        self.unproven(conversation)
    }

    /// Whether a client can authenticate with DIGEST-MD5.
    pub fn has_sasl_users(&self) -> bool {
        self.rules.sasl.is_some()
    }

    /// The reply after a failed DIGEST-MD5 or Kerberos authentication.
    pub fn unproven(&self, conversation: &mut Conversation) -> SaslAnswer {
        let after_failure = self.rules.sasl.as_ref().map(|rules| rules.after_failure);
        let enforced = &self.rules.enforced_schemes;
        let is_enforced = enforced.iter().any(|scheme| scheme == "sasl");
        match (is_enforced, after_failure.unwrap_or_default()) {
            (true, _) => SaslAnswer::Refused(ErrorCode::SessionClosedRequireSaslAuth),
            (false, AfterFailure::GoOn) => conversation.no_token_or_refuse(ErrorCode::AuthFailed),
            (false, AfterFailure::Close) => SaslAnswer::Refused(ErrorCode::AuthFailed),
        }
    }

    /// The identities of an authenticated Kerberos principal. `None` if the name is malformed or
    /// SASL is disabled.
    pub fn of_principal(&self, name: &str) -> Option<Vec<Identity>> {
        identities_of(self.rules.sasl.as_ref()?, name)
    }

    /// As [`Authenticator::of_principal`], for a server in `realm`. A principal of another realm,
    /// which the KDC trusts, keeps its full name: shortened, it could equal a local user. An
    /// anonymous ticket is rejected.
    pub fn of_principal_in(&self, name: &str, realm: Option<&str>) -> Option<Vec<Identity>> {
        let (rules, principal) = (self.rules.sasl.as_ref()?, Principal::parse(name)?);
        if (principal.service, principal.host) == ("WELLKNOWN", Some("ANONYMOUS")) {
            None
        } else if realm.is_none() || principal.realm == realm {
            self.of_principal(name)
        } else {
            principal.realm.map(|_| identities(rules, name.into()))
        }
    }
}

impl Conversation {
    fn no_token_or_refuse(&mut self, error: ErrorCode) -> SaslAnswer {
        self.unanswered += 1;
        if self.unanswered == 1 {
            SaslAnswer::NoToken
        } else {
            SaslAnswer::Refused(error)
        }
    }
}

/// Verifies the client's response. It ignores `authzid`, with which Apache lets a user with a realm
/// assume any name.
fn authenticate(rules: &SaslRules, nonce: &str, token: &[u8]) -> Option<SaslAnswer> {
    let (user, token) = digest_md5::verify(FOR_CLIENTS, &rules.users, nonce, token)?;
    let identities = identities_of(rules, &user)?;
    Some(SaslAnswer::Proven { token, identities })
}

/// The identities of an authenticated user.
fn identities_of(rules: &SaslRules, user: &str) -> Option<Vec<Identity>> {
    Some(identities(
        rules,
        Principal::parse(user)?.shaped(rules.shape),
    ))
}

fn identities(rules: &SaslRules, id: String) -> Vec<Identity> {
    let mut identities = Vec::new();
    if rules.supers.contains(&id) {
        identities.push(identity("super", String::new()));
    }
    identities.push(identity("sasl", id));
    identities
}

#[cfg(test)]
mod tests;
