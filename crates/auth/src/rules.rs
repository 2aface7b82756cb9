//! Client authentication settings.

use crate::digest::DigestAlgorithm;
use crate::principal::PrincipalShape;
use crate::sasl::digest_md5::{self, FOR_CLIENTS, Service};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// Accepted authentication schemes, and the mandatory ones.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AuthRules {
    /// The hash of the scheme `digest`; `None` disables the scheme.
    pub digest: Option<DigestAlgorithm>,
    /// The superuser's digest identity (`DigestAuthenticationProvider.superDigest`).
    pub super_digest: Option<String>,
    /// The scheme `sasl`; `None` disables the scheme.
    pub sasl: Option<SaslRules>,
    /// Names that the scheme `ensemble` accepts.
    pub ensemble: EnsembleNames,
    /// A connection must authenticate by one of these schemes before any request; empty without
    /// mandatory authentication (`enforce.auth.schemes`, `sessionRequireClientSASLAuth`).
    pub enforced_schemes: Vec<String>,
}

impl AuthRules {
    /// Replaces the passwords with equivalent hashes.
    #[must_use]
    pub fn without_passwords(mut self) -> AuthRules {
        if let Some(sasl) = &mut self.sasl {
            hash_passwords(FOR_CLIENTS, &mut sasl.users);
        }
        self
    }
}

/// Replaces the passwords with hashes that are equivalent for `service`.
pub(crate) fn hash_passwords(service: Service, users: &mut BTreeMap<String, Password>) {
    for (user, Password(password)) in users {
        *password = digest_md5::hashed(service, user, password);
    }
}

impl Default for AuthRules {
    fn default() -> Self {
        AuthRules {
            digest: Some(DigestAlgorithm::Sha1),
            super_digest: None,
            sasl: None,
            ensemble: EnsembleNames::NotOffered,
            enforced_schemes: Vec::new(),
        }
    }
}

/// Users of the scheme `sasl`, and their rights.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SaslRules {
    /// Passwords by user; each user is a [`crate::Principal`].
    pub users: BTreeMap<String, Password>,
    /// The superusers' ids (`superUser`, `superUser.N`).
    pub supers: BTreeSet<String>,
    /// The parts of a user's name that remain in the identity.
    pub shape: PrincipalShape,
    /// Rights of a client after a failed authentication.
    pub after_failure: AfterFailure,
    /// ACL entries for this id apply to every `sasl` user (`letAnySaslUserDoX`).
    pub anybody: Option<String>,
}

/// Rights of a client after a failed SASL exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AfterFailure {
    /// None: the connection closes.
    #[default]
    Close,
    /// Those of an unauthenticated client (`allowSaslFailedClients`).
    GoOn,
}

/// Names that the scheme `ensemble` accepts (`ensembleAuthName`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnsembleNames {
    /// The scheme is disabled.
    #[default]
    NotOffered,
    /// Every name.
    Any,
    /// Only these names.
    Only(BTreeSet<String>),
}

/// A password; `Debug` hides it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}
