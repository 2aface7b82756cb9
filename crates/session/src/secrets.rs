//! Session passwords that are derived from ids, for sessions without a [`crate::PasswordHash`].

use crate::password::{PASSWORD_BYTES, password};
use alloc::vec;
use alloc::vec::Vec;
use constant_time_eq::constant_time_eq;
use core::fmt;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zk_types::SessionId;

/// One way to derive passwords from session ids. `Debug` hides the secret.
#[derive(Clone)]
#[non_exhaustive]
pub struct SessionSecret(Option<Hmac<Sha256>>);

impl SessionSecret {
    /// Apache's function, [`password`], which anybody can compute.
    pub const APACHE: SessionSecret = SessionSecret(None);

    /// The length of the shortest secret. Every client knows one id with its password, and can test
    /// guesses against them offline.
    pub const BYTES_MIN: usize = 16;

    /// A password is the first 16 bytes of the HMAC-SHA256 of the big-endian id, with `secret` as
    /// the key. Returns `None` if `secret` is shorter than [`Self::BYTES_MIN`].
    pub fn new(secret: &[u8]) -> Option<SessionSecret> {
        let mac = Hmac::new_from_slice(secret).ok()?;
        (secret.len() >= Self::BYTES_MIN).then_some(SessionSecret(Some(mac)))
    }

    /// Whether this is [`Self::APACHE`].
    pub fn is_apache(&self) -> bool {
        self.0.is_none()
    }

    fn password(&self, id: SessionId) -> [u8; PASSWORD_BYTES] {
        let Some(mac) = self.0.clone() else {
            return password(id);
        };
        let hash = mac.chain_update(id.0.to_be_bytes()).finalize().into_bytes();
        *hash.first_chunk().expect("SHA-256 has 32 bytes")
    }
}

impl fmt::Debug for SessionSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = if self.is_apache() { "apache" } else { "…" };
        write!(f, "SessionSecret({shown})")
    }
}

/// The secrets of a server. The first issues passwords, and all are accepted, so that servers can
/// change to a new secret one at a time. A random password needs no secret: see
/// [`crate::PasswordHash`].
///
/// Every server must accept the secret that any other issues with, also after a restart. Otherwise
/// a client that reconnects loses its session.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SessionSecrets(Vec<SessionSecret>);

impl SessionSecrets {
    /// Returns `None` if there is no secret.
    pub fn new(secrets: Vec<SessionSecret>) -> Option<SessionSecrets> {
        (!secrets.is_empty()).then_some(SessionSecrets(secrets))
    }

    /// [`SessionSecret::APACHE`] alone, with which anybody can take over any session.
    pub fn apache() -> SessionSecrets {
        SessionSecrets(vec![SessionSecret::APACHE])
    }

    /// The password for a new or resumed session.
    pub fn issue(&self, id: SessionId) -> [u8; PASSWORD_BYTES] {
        self.0[0].password(id)
    }

    /// Whether any of the secrets gives this password. The time taken does not reveal how much of
    /// it is right.
    #[must_use]
    pub fn accepts(&self, id: SessionId, password: &[u8]) -> bool {
        self.0.iter().fold(false, |is_accepted, secret| {
            is_accepted | constant_time_eq(&secret.password(id), password)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::format;

    const ID: SessionId = SessionId(0x0100_000c_6e5f_0000);

    fn secret(byte: u8) -> SessionSecret {
        SessionSecret::new(&[byte; 16]).unwrap()
    }

    /// Servers of different releases must agree. The value is from Python's `hmac` module.
    #[test]
    fn a_password_is_the_truncated_hmac_of_the_id() {
        let password = u128::from_be_bytes(secret(b'a').password(ID));
        assert_eq!(
            format!("{password:032x}"),
            "8fff0796586bf1868341172ddbbe2057"
        );
    }

    #[test]
    fn the_first_secret_issues_and_all_are_accepted() {
        let secrets = SessionSecrets::new(vec![secret(1), secret(2)]).unwrap();
        let issued = secrets.issue(ID);
        assert_eq!(issued, secret(1).password(ID));
        assert!(secrets.accepts(ID, &issued));
        assert!(secrets.accepts(ID, &secret(2).password(ID)));
        assert!(!secrets.accepts(SessionId(ID.0 + 1), &issued));
        let longer = [&issued[..], &[0]].concat();
        let unlisted = secret(3).password(ID);
        for wrong in [&unlisted[..], &password(ID), &issued[..15], &longer, &[]] {
            assert!(!secrets.accepts(ID, wrong), "{wrong:?}");
        }
    }

    #[test]
    fn the_function_of_apache_needs_no_secret() {
        assert_eq!(SessionSecrets::apache().issue(ID), password(ID));
    }

    #[test]
    fn a_short_secret_and_an_empty_list_are_refused() {
        assert!(SessionSecret::new(&[1; 15]).is_none());
        assert!(SessionSecrets::new(Vec::new()).is_none());
    }

    #[test]
    fn debug_output_hides_the_secret() {
        assert_eq!(format!("{:?}", secret(1)), "SessionSecret(…)");
    }
}
