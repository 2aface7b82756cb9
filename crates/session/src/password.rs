//! The password of a session.

use constant_time_eq::constant_time_eq_n;
use siphasher::sip128::SipHasher24;
use zk_types::SessionId;

/// Length of a session's password.
pub const PASSWORD_BYTES: usize = 16;

/// The hash of a random password, which servers store and replicate in its place. `==` takes the
/// same time however much of two hashes is equal.
///
/// ```
/// use session::{PasswordHash, SessionId, Sessions};
///
/// let (id, password) = (SessionId(7), *b"16 random bytes.");
/// let mut sessions = Sessions::new();
/// sessions.open_with_hash(id, 4_000, PasswordHash::of(&password));
///
/// assert_eq!(sessions.password_hash(id), Some(PasswordHash::of(&password)));
/// assert_ne!(sessions.password_hash(id), Some(PasswordHash::of(&session::password(id))));
/// ```
#[derive(Clone, Copy, Debug)]
pub struct PasswordHash(pub [u8; PasswordHash::BYTES]);

impl PasswordHash {
    /// The length of a hash. A guess is accepted with a probability of 2⁻⁹⁶.
    pub const BYTES: usize = 12;

    /// The first bytes of the 128-bit SipHash-2-4 of the empty message, with the password as the
    /// key. That hides a random key, but no password that a person has chosen.
    pub fn of(password: &[u8; PASSWORD_BYTES]) -> PasswordHash {
        let hash = SipHasher24::new_with_key(password).hash(&[]).as_bytes();
        PasswordHash(*hash.first_chunk().expect("the whole hash has 16 bytes"))
    }
}

impl PartialEq for PasswordHash {
    fn eq(&self, other: &PasswordHash) -> bool {
        constant_time_eq_n(&self.0, &other.0)
    }
}

impl Eq for PasswordHash {}

/// The password of a session, computed from the id: equal on all servers, and not a secret.
///
/// The same function as in Apache: `java.util.Random(id XOR 0xB3415C00).nextBytes(16)`. Source:
/// `client-protocol.md` §2.3.
#[expect(
    clippy::little_endian_bytes,
    reason = "Java's generator gives the low byte out first"
)]
pub fn password(id: SessionId) -> [u8; PASSWORD_BYTES] {
    let mut random = JavaRandom::new(id.0.cast_unsigned() ^ 0xB341_5C00);
    let mut bytes = [0; PASSWORD_BYTES];
    for word in bytes.as_chunks_mut().0 {
        *word = random.next_word().to_le_bytes();
    }
    bytes
}

/// `java.util.Random`: a linear congruential generator of 48 bits.
struct JavaRandom(u64);

impl JavaRandom {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;
    const MASK: u64 = (1 << 48) - 1;

    fn new(seed: u64) -> Self {
        JavaRandom((seed ^ Self::MULTIPLIER) & Self::MASK)
    }

    fn next_word(&mut self) -> u32 {
        self.0 = self.0.wrapping_mul(Self::MULTIPLIER).wrapping_add(0xB) & Self::MASK;
        u32::try_from(self.0 >> 16).expect("a shift by 16 leaves 32 of 48 bits")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes are stored, so they must never change. This is SipHash's first test vector.
    #[test]
    fn a_hash_is_the_truncated_siphash_of_nothing() {
        let key = 0x0001_0203_0405_0607_0809_0a0b_0c0d_0e0f_u128.to_be_bytes();
        let hex = base16ct::lower::encode_string(&PasswordHash::of(&key).0);
        assert_eq!(hex, "a3817f04ba25a8e66df67214");
    }

    #[test]
    fn the_passwords_are_those_of_apache() {
        for (id, expected) in [
            (0x0100_000c_6e5f_0000, "5324f2e2e43ad570e9b6e347cd7fb874"),
            (0x0100_0011_81ee_0000, "d0d468031dae2aff2efc564e2efca475"),
            (0x0100_0019_6788_0000, "0a9aa1f3cfc30066f82414cb30d60c4b"),
        ] {
            let hex = base16ct::lower::encode_string(&password(SessionId(id)));
            assert_eq!(hex, expected);
        }
    }
}
