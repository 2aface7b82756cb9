//! Keeps session passwords out of a recording. The recording has no session secrets, so its replay
//! uses Apache's function. Handshakes are therefore recorded as that server would have seen them:
//! with Apache's password where the real one was right, and with a wrong one where it was not.

use core::ops::Range;
use replica::io::Output;
use replica::{ConnId, SessionSecrets};
use std::collections::BTreeMap;
use zk_types::SessionId;

/// Offsets in the frames of a handshake, including the length prefix. In both, the session id is
/// followed by the password's length and the password.
const REQUEST_SESSION: usize = 20;
const REQUEST_PASSWORD: Range<usize> = 32..48;
const RESPONSE_SESSION: usize = 12;
const RESPONSE_PASSWORD: Range<usize> = 24..40;

/// Replaces the passwords in handshakes.
#[derive(Default)]
pub(crate) struct SessionPasswords {
    secrets: SessionSecrets,
    apache: SessionSecrets,
    /// The first bytes of each connection, up to the end of the password.
    heads: BTreeMap<ConnId, Vec<u8>>,
}

/// Shows no password.
impl core::fmt::Debug for SessionPasswords {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("SessionPasswords").finish_non_exhaustive()
    }
}

impl SessionPasswords {
    pub(crate) fn new(secrets: SessionSecrets) -> Self {
        SessionPasswords {
            secrets,
            ..SessionPasswords::default()
        }
    }

    pub(crate) fn forget(&mut self, conn: ConnId) {
        self.heads.remove(&conn);
    }

    /// Returns the copy to record, if `bytes` contains part of a connect request's password.
    pub(crate) fn replace_in_input(&mut self, conn: ConnId, bytes: &[u8]) -> Option<Vec<u8>> {
        let head = self.heads.entry(conn).or_default();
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
        Some(copy)
    }

    /// Returns the output to record, if `output` begins with a successful connect response.
    pub(crate) fn replace_in_output(&self, output: &Output) -> Option<Output> {
        let Output::ClientSend { conn, bytes } = output else {
            return None;
        };
        let (session, length) = session_and_length(bytes, RESPONSE_SESSION)?;
        // The frame's length, with or without `readOnly`, and the protocol version.
        let is_response = matches!(bytes[..8], [0, 0, 0, 36 | 37, 0, 0, 0, 0])
            && length == RESPONSE_PASSWORD.len()
            && *bytes.get(RESPONSE_PASSWORD)? == self.secrets.issue(session);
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
    fn only_the_verdict_on_a_password_is_recorded_however_it_arrives() {
        let secret = SessionSecret::new(&[1; 16]).unwrap();
        let secrets = SessionSecrets::new(vec![secret]).unwrap();
        let apache = SessionSecrets::default().issue(SESSION);
        let mut refused = apache;
        refused[15] ^= 1;
        for (sent, expected) in [(secrets.issue(SESSION), apache), (apache, refused)] {
            let sent = request(&sent);
            for size in 1..=sent.len() {
                let mut passwords = SessionPasswords::new(secrets.clone());
                let pieces = sent.chunks(size).flat_map(|piece| {
                    let copy = passwords.replace_in_input(ConnId(1), piece);
                    copy.unwrap_or_else(|| piece.to_vec())
                });
                let recorded: Vec<u8> = pieces.collect();
                assert_eq!(recorded, request(&expected), "in pieces of {size}");
            }
        }
    }
}
