//! Password-based decryption of keys and certificates, and MAC verification of PKCS #12 stores.
//!
//! Sources: RFC 8018 for PBES2, which today's tools write; RFC 7292, appendix B, for what Java 8
//! and OpenSSL 1 wrote; RFC 9579 for PBMAC1.

use crate::asn1::{DerReader, INTEGER, OID, SEQUENCE, as_der};
use crate::hashes::Hash;
use aes::{Aes128, Aes192, Aes256};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use der::asn1::ObjectIdentifier;
use des::{Des, TdesEde3};
use md5::{Digest, Md5};
use rc2::Rc2;
use rc4::{Rc4, StreamCipher};
use std::num::NonZeroU32;

/// Decrypts bytes with the scheme in an `AlgorithmIdentifier`.
pub(crate) fn decrypt(
    mut algorithm: DerReader<'_>,
    encrypted: &[u8],
    password: &str,
) -> Result<Vec<u8>, &'static str> {
    let name = algorithm.oid()?;
    let mut parameters = algorithm.inner()?;
    if name == PBES2 {
        // Java 8 to 10 repeat the whole algorithm identifier in the place of the parameters.
        if parameters.optional(OID)?.is_some() {
            parameters = parameters.inner()?;
        }
        let key = parameters.inner()?;
        let mut cipher = parameters.inner()?;
        let (name, iv) = (cipher.oid()?, cipher.bytes()?);
        let key = |length| pbkdf2_key(key, password, Some(length));
        return match name {
            AES_128 => decrypt_cbc::<Aes128>(&key(16)?, iv, encrypted),
            AES_192 => decrypt_cbc::<Aes192>(&key(24)?, iv, encrypted),
            AES_256 => decrypt_cbc::<Aes256>(&key(32)?, iv, encrypted),
            TRIPLE_DES => decrypt_cbc::<TdesEde3>(&key(24)?, iv, encrypted),
            _ => Err(UNSUPPORTED),
        };
    }
    let (salt, rounds) = (parameters.bytes()?, rounds(parameters.number()?)?);
    if name == MD5_AND_DES {
        // PBKDF1.
        let first = Md5::new().chain_update(password).chain_update(salt);
        let hash = (1..rounds.get()).fold(first.finalize(), |hash, _| Md5::digest(hash));
        return decrypt_cbc::<Des>(&hash[..8], &hash[8..], encrypted);
    }
    let decrypt_with = |password: Vec<u8>| {
        let derive = |purpose, length| derive(Hash::SHA1, purpose, &password, salt, rounds, length);
        let (key, iv) = (|length| derive(PURPOSE_KEY, length), derive(PURPOSE_IV, 8));
        match name {
            SHA1_AND_TRIPLE_DES => decrypt_cbc::<TdesEde3>(&key(24), &iv, encrypted),
            SHA1_AND_RC2_128 => decrypt_cbc::<Rc2>(&key(16), &iv, encrypted),
            SHA1_AND_RC2_40 => decrypt_cbc::<Rc2>(&key(5), &iv, encrypted),
            SHA1_AND_RC4_128 => decrypt_rc4(&key(16), encrypted),
            SHA1_AND_RC4_40 => decrypt_rc4(&key(5), encrypted),
            _ => Err(UNSUPPORTED),
        }
    };
    let mut attempts = encodings(password).map(decrypt_with);
    let outcome = attempts.find(|outcome| *outcome != Err(WRONG_PASSWORD));
    outcome.unwrap_or(Err(WRONG_PASSWORD))
}

/// The bytes that PKCS #12 derives keys from: UTF-16 with a terminator. For an empty password, some
/// tools leave the terminator out, so both are tried, as in Java.
fn encodings(password: &str) -> impl Iterator<Item = Vec<u8>> {
    let terminated = password.encode_utf16().chain([0]);
    let terminated = terminated.flat_map(u16::to_be_bytes).collect();
    std::iter::once(terminated).chain(password.is_empty().then(Vec::new))
}

/// Decrypts a PEM block in OpenSSL's traditional format. `info` is its `DEK-Info` header:
/// `CIPHER,IV`.
pub(crate) fn decrypt_traditional(
    info: &str,
    encrypted: &[u8],
    password: &str,
) -> Result<Vec<u8>, &'static str> {
    let (cipher, iv) = info.split_once(',').ok_or(WRONG_PASSWORD)?;
    let iv = base16ct::mixed::decode_vec(iv).map_err(|_| WRONG_PASSWORD)?;
    let salt = iv.get(..8).ok_or(WRONG_PASSWORD)?;
    // `EVP_BytesToKey` with MD5 and one round.
    let first = Md5::digest([password.as_bytes(), salt].concat());
    let second = Md5::digest([&first[..], password.as_bytes(), salt].concat());
    let key = [first, second].concat();
    match cipher {
        "AES-128-CBC" => decrypt_cbc::<Aes128>(&key[..16], &iv, encrypted),
        "AES-192-CBC" => decrypt_cbc::<Aes192>(&key[..24], &iv, encrypted),
        "AES-256-CBC" => decrypt_cbc::<Aes256>(&key, &iv, encrypted),
        "DES-EDE3-CBC" => decrypt_cbc::<TdesEde3>(&key[..24], &iv, encrypted),
        _ => Err(UNSUPPORTED),
    }
}

/// Whether a PKCS #12 store's MAC is valid for its content and this password.
pub(crate) fn verify_mac(
    mut mac_data: DerReader<'_>,
    content: &[u8],
    password: &str,
) -> Result<bool, &'static str> {
    let mut digest = mac_data.inner()?;
    let (mut algorithm, expected) = (digest.inner()?, digest.bytes()?);
    let name = algorithm.oid()?;
    if name == PBMAC1 {
        let mut parameters = algorithm.inner()?;
        let key = pbkdf2_key(parameters.inner()?, password, None)?;
        let hash = Hash::named(parameters.inner()?.oid()?).ok_or(UNSUPPORTED)?;
        return Ok(hash.keyed(&key)(content) == expected);
    }
    let hash = Hash::named(name).ok_or(UNSUPPORTED)?;
    let salt = mac_data.bytes()?;
    let rounds = match mac_data.is_empty() {
        true => NonZeroU32::MIN,
        false => rounds(mac_data.number()?)?,
    };
    let length = hash.digest(&[]).len();
    Ok(encodings(password).any(|password| {
        let key = derive(hash, PURPOSE_MAC, &password, salt, rounds, length);
        hash.keyed(&key)(content) == expected
    }))
}

fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    encrypted: &[u8],
) -> Result<Vec<u8>, &'static str> {
    let cipher = Decryptor::<C>::new_from_slices(key, iv).map_err(|_| WRONG_PASSWORD)?;
    let plaintext = cipher.decrypt_padded_vec::<Pkcs7>(encrypted);
    require_sequence(plaintext.map_err(|_| WRONG_PASSWORD)?)
}

fn decrypt_rc4(key: &[u8], encrypted: &[u8]) -> Result<Vec<u8>, &'static str> {
    let mut plaintext = encrypted.to_vec();
    let mut cipher = Rc4::new_from_slice(key).map_err(|_| WRONG_PASSWORD)?;
    cipher.apply_keystream(&mut plaintext);
    require_sequence(plaintext)
}

/// Detects a wrong password. Padding alone lets one in 256 pass, and RC4 has none.
fn require_sequence(plaintext: Vec<u8>) -> Result<Vec<u8>, &'static str> {
    let is_sequence = plaintext.first() == Some(&SEQUENCE) && as_der(&plaintext).is_ok();
    is_sequence.then_some(plaintext).ok_or(WRONG_PASSWORD)
}

/// Derives a key as in RFC 8018, section 5.2. The parameters state its length, unless a cipher
/// implies one.
fn pbkdf2_key(
    mut derivation: DerReader<'_>,
    password: &str,
    implied_length: Option<usize>,
) -> Result<Vec<u8>, &'static str> {
    if derivation.oid()? != PBKDF2 {
        return Err(UNSUPPORTED);
    }
    let mut parameters = derivation.inner()?;
    let (salt, rounds) = (parameters.bytes()?, rounds(parameters.number()?)?);
    let stated_length = match parameters.optional(INTEGER)? {
        // A short key would let a wrong password pass, and a long one takes long to derive.
        Some(&[length @ 20..=127] | &[0, length @ 128..=255]) => Some(usize::from(length)),
        _ => None,
    };
    let length = implied_length.or(stated_length).ok_or(UNSUPPORTED)?;
    let hash = match parameters.is_empty() {
        true => Hash::SHA1,
        false => Hash::named(parameters.inner()?.oid()?).ok_or(UNSUPPORTED)?,
    };
    let hmac = hash.keyed(password.as_bytes());
    let block = |number: u32| {
        let mut last = hmac(&[salt, &number.to_be_bytes()].concat());
        let mut block = last.clone();
        for _ in 1..rounds.get() {
            last = hmac(&last);
            for (byte, next) in block.iter_mut().zip(&last) {
                *byte ^= next;
            }
        }
        block
    };
    Ok((1..).flat_map(block).take(length).collect())
}

/// Derives key material as in RFC 7292, appendix B.2. The comments use its notation.
fn derive(
    hash: Hash,
    purpose: u8,
    password: &[u8],
    salt: &[u8],
    rounds: NonZeroU32,
    length: usize,
) -> Vec<u8> {
    let block = hash.block_bytes();
    let fill = |bytes: &[u8]| -> Vec<u8> {
        let length = bytes.len().next_multiple_of(block);
        bytes.iter().copied().cycle().take(length).collect()
    };
    // I = S || P
    let mut input = [fill(salt), fill(password)].concat();
    let mut derived = Vec::new();
    while derived.len() < length {
        let mut last = hash.digest(&[&vec![purpose; block][..], &input].concat());
        for _ in 1..rounds.get() {
            last = hash.digest(&last);
        }
        derived.extend_from_slice(&last);
        // I_j = (I_j + B + 1) mod 2^v
        let addend: Vec<u8> = last.into_iter().cycle().take(block).collect();
        for part in input.chunks_mut(block) {
            let mut carry = 1;
            for (byte, addend) in part.iter_mut().zip(&addend).rev() {
                let sum = u16::from(*byte) + u16::from(*addend) + carry;
                [_, *byte] = sum.to_be_bytes();
                carry = sum >> 8;
            }
        }
    }
    derived.truncate(length);
    derived
}

fn rounds(number: u32) -> Result<NonZeroU32, &'static str> {
    let number = NonZeroU32::new(number).filter(|number| number.get() <= ROUNDS_MAX);
    number.ok_or("its iteration count is zero or above 5,000,000")
}

/// Java's limit: a corrupt count would take hours. A fuzzer should not spend its time on hashing.
const ROUNDS_MAX: u32 = if cfg!(fuzzing) { 16 } else { 5_000_000 };
const PURPOSE_KEY: u8 = 1;
const PURPOSE_IV: u8 = 2;
const PURPOSE_MAC: u8 = 3;

const PBES2: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.13");
const PBKDF2: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.12");
const PBMAC1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.14");
const AES_128: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.1.2");
const AES_192: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.1.22");
const AES_256: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.1.42");
const TRIPLE_DES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.3.7");
const MD5_AND_DES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.3");
const SHA1_AND_RC4_128: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.1");
const SHA1_AND_RC4_40: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.2");
const SHA1_AND_TRIPLE_DES: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.3");
const SHA1_AND_RC2_128: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.5");
const SHA1_AND_RC2_40: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.6");

const WRONG_PASSWORD: &str = "its password is wrong, or the file is damaged";
const UNSUPPORTED: &str = "its encryption algorithm is not supported; encrypt it again with AES-CBC and SHA-256, \
                       the default of `openssl pkcs12 -export` and of keytool";
