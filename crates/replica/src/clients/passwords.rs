//! Issues and checks session passwords. A session has a *random* password if its table has a hash
//! of it, and otherwise one that is *derived* from its id.

use crate::api::ConnId;
use crate::passwords::PasswordGenerator;
use crate::settings::Settings;
use alloc::collections::{BTreeMap, VecDeque};
use core::fmt;
use session::{PASSWORD_BYTES, PasswordHash, SessionSecrets};
use zk_types::{SessionId, WallTime, mutant};

/// A password that was drawn, or that a client has presented. It is kept only during a handshake.
#[derive(Clone, Copy)]
pub(super) struct Password {
    bytes: [u8; PASSWORD_BYTES],
    pub(super) hash: PasswordHash,
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

#[derive(Clone)]
pub(crate) struct Passwords {
    secrets: SessionSecrets,
    generator: PasswordGenerator,
    /// Only in replays, which have hashes in place of passwords.
    recorded: Option<RecordedHashes>,
}

#[derive(Clone, Default)]
pub(crate) struct RecordedHashes {
    /// Of the next passwords that the recorded server drew.
    pub(crate) drawn: VecDeque<PasswordHash>,
    /// Of the passwords that clients presented to it.
    pub(crate) presented: BTreeMap<ConnId, PasswordHash>,
}

impl Passwords {
    pub(crate) fn new(settings: &Settings, started: WallTime) -> Passwords {
        Passwords {
            secrets: settings.session_secrets.clone(),
            generator: PasswordGenerator::new(settings, started),
            recorded: None,
        }
    }

    /// Makes this a replay.
    pub(super) fn recorded(&mut self) -> &mut RecordedHashes {
        self.recorded.get_or_insert_default()
    }

    /// A password for a new session. Call it at most once for a connection, because a recording has
    /// no more hashes than that. `None` if the recording has none.
    pub(super) fn draw(&mut self) -> Option<Password> {
        let bytes = self.generator.draw();
        let hash = match &mut self.recorded {
            None => PasswordHash::of(&bytes),
            Some(recorded) => recorded.drawn.pop_front()?,
        };
        Some(Password { bytes, hash })
    }

    /// The password in a connect request. `None` if it has the wrong length.
    pub(super) fn presented(&mut self, conn: ConnId, bytes: Option<&[u8]>) -> Option<Password> {
        let bytes = bytes?.try_into().ok()?;
        let recorded = self.recorded.as_mut();
        let recorded = recorded.and_then(|recorded| recorded.presented.remove(&conn));
        let hash = recorded.unwrap_or_else(|| PasswordHash::of(&bytes));
        Some(Password { bytes, hash })
    }

    /// Whether `presented` is the password of a session whose table has `hash`. Both comparisons
    /// take constant time.
    pub(super) fn accepts(
        &self,
        session: SessionId,
        hash: Option<PasswordHash>,
        presented: Option<Password>,
    ) -> bool {
        let Some(presented) = presented else {
            return false;
        };
        mutant!("password-not-checked", return true);
        let is_derived = || self.secrets.accepts(session, &presented.bytes);
        mutant!(
            "derived-password-opens-any-session",
            if is_derived() {
                return true;
            }
        );
        hash.map_or_else(is_derived, |hash| hash == presented.hash)
    }

    /// The password for a connect response. A derived one is always the current one, so that old
    /// secrets can be dropped.
    pub(super) fn issue(
        &self,
        session: SessionId,
        random: Option<Password>,
    ) -> [u8; PASSWORD_BYTES] {
        // A recording has every response as if its password were derived.
        let random = random.filter(|_| self.recorded.is_none());
        random.map_or_else(|| self.secrets.issue(session), |password| password.bytes)
    }
}
