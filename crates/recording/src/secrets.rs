//! Passwords in what clients send. A recording has asterisks in their place, and the digests that they prove.

use core::ops::Range;
use replica::ConnId;
use replica::auth::DigestAlgorithm;
use std::collections::BTreeMap;

/// Follows the frames of all clients.
#[derive(Debug, Default)]
pub(crate) struct Secrets {
    algorithm: Option<DigestAlgorithm>,
    streams: BTreeMap<ConnId, Stream>,
}

/// What one client sends.
#[derive(Debug, Default)]
struct Stream {
    /// The first frame is over. It opens the session and names no operation.
    has_handshake: bool,
    /// A frame as far as it has arrived, unless it is known to be no proof.
    frame: Vec<u8>,
    /// Missing bytes of a frame that is no proof.
    passing: usize,
}

impl Secrets {
    pub(crate) fn new(algorithm: Option<DigestAlgorithm>) -> Secrets {
        Secrets {
            algorithm,
            streams: BTreeMap::new(),
        }
    }

    pub(crate) fn forget(&mut self, conn: ConnId) {
        self.streams.remove(&conn);
    }

    /// The digests of the proofs that end in `bytes`; and the bytes without passwords, if they have any.
    pub(crate) fn hide(&mut self, conn: ConnId, bytes: &[u8]) -> (Vec<String>, Option<Vec<u8>>) {
        let stream = self.streams.entry(conn).or_default();
        let (mut digests, mut hidden) = (Vec::new(), None);
        let mut at = 0;
        while at < bytes.len() {
            if stream.passing > 0 {
                let taken = stream.passing.min(bytes.len() - at);
                stream.passing -= taken;
                at += taken;
            } else if !stream.is_proof() {
                stream.frame.push(bytes[at]);
                at += 1;
                stream.judge();
            } else {
                let before = stream.frame.len();
                let missing = stream.length().saturating_sub(before);
                let end = bytes.len().min(at + missing);
                stream.frame.extend_from_slice(&bytes[at..end]);
                let secret = secret(&stream.frame);
                if secret.end > before {
                    let hidden = hidden.get_or_insert_with(|| bytes.to_vec());
                    let start = secret.start.max(before) - before + at;
                    hidden[start..secret.end - before + at].fill(b'*');
                }
                at = end;
                if stream.frame.len() >= stream.length() {
                    let digest = self.algorithm.and_then(|it| digest(it, &stream.frame));
                    digests.extend(digest);
                    stream.frame.clear();
                }
            }
        }
        (digests, hidden)
    }
}

impl Stream {
    /// Whether the frame is known to be a proof.
    fn is_proof(&self) -> bool {
        self.has_handshake && self.frame.len() >= HEADER
    }

    /// Lets the frame pass once it is known to be no proof. A four-letter word passes as a very long frame.
    fn judge(&mut self) {
        let known = if self.has_handshake { HEADER } else { 4 };
        if self.frame.len() == known && number(&self.frame, OPERATION) != Some(PROOF) {
            self.passing = self.length().saturating_sub(known);
            self.frame.clear();
            self.has_handshake = true;
        }
    }

    /// The length of the frame, with the field that says it.
    fn length(&self) -> usize {
        number(&self.frame, 0).map_or(0, |length| length.cast_unsigned() as usize + 4)
    }
}

/// The scheme of a proof, and the place of its credentials as far as they have arrived.
fn credentials(frame: &[u8]) -> Option<(&[u8], Range<usize>)> {
    let scheme = SCHEME + 4..SCHEME + 4 + length(frame, SCHEME)?;
    let start = scheme.end + 4;
    let end = start + length(frame, scheme.end)?;
    Some((&frame[scheme], start..end.min(frame.len())))
}

/// The place of the password, as far as it has arrived.
fn secret(frame: &[u8]) -> Range<usize> {
    match credentials(frame) {
        None => 0..0,
        Some((b"ip" | b"ensemble", _)) => 0..0,
        Some((b"digest", place)) => {
            let user = frame[place.clone()].iter().position(|byte| *byte == b':');
            user.map_or(0..0, |user| place.start + user + 1..place.end)
        }
        Some((_, place)) => place,
    }
}

fn digest(algorithm: DigestAlgorithm, frame: &[u8]) -> Option<String> {
    let (scheme, place) = credentials(frame)?;
    let proof = String::from_utf8_lossy(&frame[place]);
    (scheme == b"digest").then(|| algorithm.id_of(&proof))
}

fn length(frame: &[u8], at: usize) -> Option<usize> {
    usize::try_from(number(frame, at)?).ok()
}

fn number(frame: &[u8], at: usize) -> Option<i32> {
    let bytes = frame.get(at..)?.first_chunk()?;
    Some(i32::from_be_bytes(*bytes))
}

/// Length, xid and operation.
const HEADER: usize = 12;
const OPERATION: usize = 8;
/// Where the name of the scheme begins, behind a number that means nothing.
const SCHEME: usize = 16;
/// The operation of packets that prove something.
const PROOF: i32 = 100;

#[cfg(test)]
mod tests {
    use super::*;

    const CONN: ConnId = ConnId(1);

    fn frame(parts: &[&[u8]]) -> Vec<u8> {
        let body = parts.concat();
        let length = u32::try_from(body.len()).unwrap().to_be_bytes();
        [&length[..], &body].concat()
    }

    fn proof(scheme: &str, credentials: &str) -> Vec<u8> {
        let scheme = frame(&[scheme.as_bytes()]);
        let credentials = frame(&[credentials.as_bytes()]);
        let head = [-4, PROOF, 0].map(i32::to_be_bytes).concat();
        frame(&[&head, &scheme, &credentials])
    }

    /// What is recorded of a client that sends everything in pieces of `size` bytes.
    fn recorded(sent: &[u8], size: usize) -> (Vec<String>, Vec<u8>) {
        let mut secrets = Secrets::new(Some(DigestAlgorithm::Sha1));
        let (mut digests, mut recorded) = (Vec::new(), Vec::new());
        for piece in sent.chunks(size) {
            let (more, hidden) = secrets.hide(CONN, piece);
            digests.extend(more);
            recorded.extend(hidden.unwrap_or_else(|| piece.to_vec()));
        }
        (digests, recorded)
    }

    #[test]
    fn passwords_become_asterisks_and_digests_however_they_arrive() {
        let handshake = frame(&[&[0; 44]]);
        let ping = frame(&[&[(-2), 11].map(i32::to_be_bytes).concat()]);
        let sent = |password: &str, token: &str| {
            let digest = proof("digest", &format!("bob:{password}"));
            let others = [proof("ensemble", "a:b"), proof("token", token)].concat();
            [&handshake[..], &ping, &digest, &ping, &others, &ping].concat()
        };
        let bytes = sent("se:cret", "abc");
        for size in 1..=bytes.len() {
            let (digests, recorded) = recorded(&bytes, size);
            assert_eq!(digests, [DigestAlgorithm::Sha1.id_of("bob:se:cret")]);
            assert_eq!(recorded, sent("*******", "***"), "in pieces of {size}");
        }
    }

    #[test]
    fn words_and_frames_of_nonsense_pass() {
        let no_scheme = [12, -4, PROOF, 0].map(i32::to_be_bytes).concat();
        let null = [20, -4, PROOF, 0, -1, -1].map(i32::to_be_bytes).concat();
        let handshake = frame(&[&[0; 44]]);
        for nonsense in [b"ruok".to_vec(), vec![0; 40], no_scheme, null] {
            for sent in [nonsense.clone(), [&handshake[..], &nonsense].concat()] {
                assert_eq!(recorded(&sent, 7), (Vec::new(), sent));
            }
        }
    }
}
