//! The sessions at the start of a snapshot: a postcard list of `(id, timeout)`. Release 0.1.12 reads
//! nothing else there, so what concerns passwords has a form that it reads and ignores:
//!
//! - Three entries with the hash of a session's password precede its own. The last entry for an id
//!   wins.
//! - If new sessions get random passwords, the list's length has a needless last byte of zero.

use alloc::vec::Vec;
use session::{PasswordHash, Sessions};
use zk_types::{SessionId, mutant};

/// The maximum encoded size of a session.
pub(super) const SESSION_BYTES_MAX: u64 = 64;

/// The bit of a varint's byte which says that another follows.
const MORE: u8 = 0x80;

pub(super) fn encode(sessions: &Sessions, has_random_passwords: bool) -> Vec<u8> {
    let mut entries = Vec::with_capacity(sessions.len() + 3 * sessions.hashed());
    for ((id, timeout_ms), hash) in sessions.iter().zip(sessions.password_hashes()) {
        mutant!("snapshot-forgets-the-passwords", hash = None);
        if let Some(hash) = hash {
            let (words, _) = hash.0.as_chunks();
            entries.extend(words.iter().map(|word| (id, i32::from_be_bytes(*word))));
        }
        entries.push((id, timeout_ms));
    }
    mutant!(
        "snapshot-forgets-a-session",
        if let Some(&(first, _)) = entries.first() {
            entries.retain(|(id, _)| *id != first);
        }
    );
    let mut bytes = postcard::to_vec(&entries).expect("a session table is always encodable");
    if has_random_passwords {
        let last = last_byte_of_length(&bytes).expect("a list begins with its length");
        bytes[last] |= MORE;
        bytes.insert(last + 1, 0);
    }
    bytes
}

/// The arguments of [`encode`], and the bytes after the list. `None` if it is malformed.
pub(super) fn decode(bytes: &[u8]) -> Option<(Sessions, bool, &[u8])> {
    let (entries, rest) = postcard::take_from_bytes::<Vec<(SessionId, i32)>>(bytes).ok()?;
    let mut sessions = Sessions::new();
    for group in entries.chunk_by(|one, next| one.0 == next.0) {
        let (&(id, timeout_ms), words) = group.split_last()?;
        if words.is_empty() {
            sessions.open(id, timeout_ms);
        } else {
            let words = <&[_; 3]>::try_from(words).ok()?;
            let words = words.map(|(_, word)| word.to_be_bytes());
            let hash = PasswordHash(words.as_flattened().try_into().ok()?);
            sessions.open_with_hash(id, timeout_ms, hash);
        }
    }
    let last = last_byte_of_length(bytes)?;
    Some((sessions, last > 0 && bytes[last] == 0, rest))
}

fn last_byte_of_length(list: &[u8]) -> Option<usize> {
    list.iter().position(|byte| byte & MORE == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How 0.1.12 reads the list.
    fn decode_as_released(bytes: &[u8]) -> (Sessions, &[u8]) {
        let (entries, rest) = postcard::take_from_bytes::<Vec<(SessionId, i32)>>(bytes).unwrap();
        (Sessions::from_entries(entries), rest)
    }

    #[test]
    fn both_releases_read_every_table() {
        for count in [0, 1, 2, 128, 7_000] {
            let ids = (0..count).map(|id| SessionId(i64::MIN + id));
            let plain = Sessions::from_entries(ids.clone().map(|id| (id, 4_000)));
            let mut hashed = plain.clone();
            for id in ids.step_by(2) {
                let password = i128::from(id.0).to_be_bytes();
                hashed.open_with_hash(id, 4_000, PasswordHash::of(&password));
            }
            for (sessions, is_random) in [(&plain, true), (&hashed, false), (&hashed, true)] {
                let bytes = [&encode(sessions, is_random)[..], b"rest"].concat();
                assert!(bytes.len() as u64 <= 6 + count.cast_unsigned() * SESSION_BYTES_MAX);
                let rest = &b"rest"[..];
                assert_eq!(decode(&bytes), Some((sessions.clone(), is_random, rest)));
                assert_eq!(decode_as_released(&bytes), (plain.clone(), rest));
            }
            let released = postcard::to_vec(&Vec::from_iter(plain.iter())).unwrap();
            assert_eq!(encode(&plain, false), released);
            assert_eq!(decode(&released), Some((plain, false, &[][..])));
        }
    }

    #[test]
    fn a_part_of_a_hash_is_malformed() {
        for count in [2, 3, 5] {
            let entries = alloc::vec![(SessionId(1), 4_000); count];
            assert_eq!(decode(&postcard::to_vec(&entries).unwrap()), None);
        }
    }
}
