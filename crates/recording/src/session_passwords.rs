//! Keeps session passwords out of a recording. The recording has no session secrets, so its replay
//! derives passwords with Apache's function. Handshakes are therefore recorded as that server would
//! have seen them: with Apache's password where the real one was the derived one, and with a wrong
//! one where it was not. Of random passwords, the recording has only the hashes, as the log does.

use core::ops::Range;
use replica::io::Output;
use replica::{ConnId, PasswordGenerator, PasswordHash, SessionSecrets, Settings};
use std::collections::BTreeMap;
use zk_types::{SessionId, WallTime};

/// Offsets in the frames of a handshake, including the length prefix. In both, the session id is
/// followed by the password's length and the password.
const REQUEST_SESSION: usize = 20;
const REQUEST_PASSWORD: Range<usize> = 32..48;
const RESPONSE_SESSION: usize = 12;
const RESPONSE_PASSWORD: Range<usize> = 24..40;

/// Replaces the passwords in handshakes.
pub(crate) struct SessionPasswords {
    secrets: SessionSecrets,
    apache: SessionSecrets,
    /// Draws the same passwords as the server, but earlier.
    generator: Option<PasswordGenerator>,
    handshakes: BTreeMap<ConnId, Handshake>,
}

#[derive(Default)]
struct Handshake {
    /// The first bytes of the connection, up to the end of the password.
    head: Vec<u8>,
    is_answered: bool,
}

/// Client input as it is recorded.
pub(crate) struct Replaced {
    pub(crate) bytes: Vec<u8>,
    /// The hash of the presented password, if it ends in these bytes.
    pub(crate) hash: Option<PasswordHash>,
}

impl Default for SessionPasswords {
    fn default() -> Self {
        SessionPasswords {
            secrets: SessionSecrets::apache(),
            apache: SessionSecrets::apache(),
            generator: None,
            handshakes: BTreeMap::new(),
        }
    }
}

/// Shows no password.
impl core::fmt::Debug for SessionPasswords {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("SessionPasswords").finish_non_exhaustive()
    }
}

impl SessionPasswords {
    pub(crate) fn new(settings: &Settings, started: WallTime) -> Self {
        SessionPasswords {
            secrets: settings.session_secrets.clone(),
            generator: Some(PasswordGenerator::new(settings, started)),
            ..SessionPasswords::default()
        }
    }

    /// The hash of one more password that the server would draw. It draws at most one for each
    /// connection.
    pub(crate) fn draw(&mut self) -> Option<PasswordHash> {
        Some(PasswordHash::of(&self.generator.as_mut()?.draw()))
    }

    pub(crate) fn forget(&mut self, conn: ConnId) {
        self.handshakes.remove(&conn);
    }

    /// Returns what to record, if `bytes` contains part of a connect request's password.
    pub(crate) fn replace_in_input(&mut self, conn: ConnId, bytes: &[u8]) -> Option<Replaced> {
        let head = &mut self.handshakes.entry(conn).or_default().head;
        let before = head.len();
        if before == REQUEST_PASSWORD.end {
            return None;
        }
        head.extend(bytes.iter().take(REQUEST_PASSWORD.end - before));
        let (session, length) = session_and_length(head, REQUEST_SESSION)?;
        let start = REQUEST_PASSWORD.start;
        let arrived = before.max(start)..head.len().min(start.saturating_add(length));
        // A four-letter word does not begin with zero.
        if arrived.is_empty() || head[0] != 0 {
            return None;
        }
        // The password may arrive in pieces, so only its last byte can carry the verdict.
        let mut substitute = self.apache.issue(session);
        if !self.secrets.accepts(session, &head[start..]) {
            substitute[REQUEST_PASSWORD.len() - 1] ^= 1;
        }
        let mut copy = bytes.to_vec();
        for at in arrived {
            copy[at - before] = substitute[at - start];
        }
        let password = <&[u8; 16]>::try_from(&head[start..]).ok();
        let hash = password.filter(|_| session != SessionId::NONE);
        let hash = hash.map(PasswordHash::of);
        Some(Replaced { bytes: copy, hash })
    }

    /// Returns the output to record, if `output` begins with a successful connect response.
    pub(crate) fn replace_in_output(&mut self, output: &Output) -> Option<Output> {
        let Output::ClientSend { conn, bytes } = output else {
            return None;
        };
        if core::mem::replace(&mut self.handshakes.get_mut(conn)?.is_answered, true) {
            return None;
        }
        let (session, length) = session_and_length(bytes, RESPONSE_SESSION)?;
        // The frame's length, with or without `readOnly`, and the protocol version.
        let is_response = matches!(bytes[..8], [0, 0, 0, 36 | 37, 0, 0, 0, 0])
            && length == RESPONSE_PASSWORD.len()
            && bytes.len() >= RESPONSE_PASSWORD.end
            && session != SessionId::NONE;
        is_response.then(|| {
            let mut bytes = bytes.clone();
            bytes[RESPONSE_PASSWORD].copy_from_slice(&self.apache.issue(session));
            Output::ClientSend { conn: *conn, bytes }
        })
    }
}

/// The session id at `offset` and the length of the password after it, unless that is null.
fn session_and_length(frame: &[u8], offset: usize) -> Option<(SessionId, usize)> {
    let (session, rest) = frame.get(offset..)?.split_first_chunk()?;
    let length = usize::try_from(i32::from_be_bytes(*rest.first_chunk()?)).ok()?;
    Some((SessionId(i64::from_be_bytes(*session)), length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use replica::SessionSecret;

    const SESSION: SessionId = SessionId(77);

    /// A connect request, and the beginning of the next frame.
    fn request(password: &[u8]) -> Vec<u8> {
        let head = [45, 0, 0, 0, 4_000, 0, 77, 16].map(i32::to_be_bytes);
        [&head.concat(), password, &[0, 0, 0, 0, 8]].concat()
    }

    #[test]
    fn only_the_verdict_on_a_password_and_its_hash_are_recorded_however_it_arrives() {
        let secret = SessionSecret::new(&[1; 16]).unwrap();
        let secrets = SessionSecrets::new(vec![secret]).unwrap();
        let mut settings = Settings::new(zk_types::ServerId(1));
        settings.session_secrets = secrets.clone();
        let apache = SessionSecrets::apache().issue(SESSION);
        let mut refused = apache;
        refused[15] ^= 1;
        for (sent, expected) in [(secrets.issue(SESSION), apache), (apache, refused)] {
            let (hash, sent) = (PasswordHash::of(&sent), request(&sent));
            for size in 1..=sent.len() {
                let mut passwords = SessionPasswords::new(&settings, WallTime(0));
                let mut hashes = Vec::new();
                let pieces = sent.chunks(size).flat_map(|piece| {
                    let copy = passwords.replace_in_input(ConnId(1), piece);
                    hashes.extend(copy.as_ref().and_then(|copy| copy.hash));
                    copy.map_or_else(|| piece.to_vec(), |copy| copy.bytes)
                });
                let recorded: Vec<u8> = pieces.collect();
                assert_eq!(recorded, request(&expected), "in pieces of {size}");
                assert_eq!(hashes, [hash]);
            }
        }
    }
}
