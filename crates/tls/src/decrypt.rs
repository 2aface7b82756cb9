//! What a password opens: encrypted keys and certificates, and the hash that proves a whole store.
//!
//! Sources: RFC 8018 for PBES2, which today's tools write; RFC 7292, appendix B, for what Java 8 and
//! OpenSSL 1 wrote.

use crate::asn1::{SEQUENCE, Values, as_der};
use aes::{Aes128, Aes192, Aes256};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use der::asn1::ObjectIdentifier;
use des::{Des, TdesEde3};
use md5::{Digest, Md5};
use rc2::Rc2;
use rc4::{Rc4, StreamCipher};
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;

/// Decrypts bytes by the algorithm that stands beside them.
pub(crate) fn decrypt(
    mut algorithm: Values<'_>,
    hidden: &[u8],
    password: &str,
) -> Result<Vec<u8>, &'static str> {
    let name = algorithm.oid()?;
    let mut parameters = algorithm.inner()?;
    if name == PBES2 {
        let key = parameters.inner()?;
        let mut cipher = parameters.inner()?;
        let (name, iv) = (cipher.oid()?, cipher.bytes()?);
        let key = |length| stretch(key, password, length);
        return match name {
            AES_128 => open::<Aes128>(&key(16)?, iv, hidden),
            AES_192 => open::<Aes192>(&key(24)?, iv, hidden),
            AES_256 => open::<Aes256>(&key(32)?, iv, hidden),
            TRIPLE_DES => open::<TdesEde3>(&key(24)?, iv, hidden),
            _ => Err(UNKNOWN),
        };
    }
    let (salt, rounds) = (parameters.bytes()?, rounds(parameters.number()?)?);
    if name == MD5_AND_DES {
        // PBKDF1.
        let first = Md5::new().chain_update(password).chain_update(salt);
        let hash = (1..rounds.get()).fold(first.finalize(), |hash, _| Md5::digest(hash));
        return open::<Des>(&hash[..8], &hash[8..], hidden);
    }
    let derive = |purpose, length| {
        let hash = &digest::SHA1_FOR_LEGACY_USE_ONLY;
        derive(hash, purpose, password, salt, rounds, length)
    };
    let iv = derive(IV, 8);
    match name {
        SHA1_AND_TRIPLE_DES => open::<TdesEde3>(&derive(KEY, 24), &iv, hidden),
        SHA1_AND_RC2_128 => open::<Rc2>(&derive(KEY, 16), &iv, hidden),
        SHA1_AND_RC2_40 => open::<Rc2>(&derive(KEY, 5), &iv, hidden),
        SHA1_AND_RC4_128 => open_rc4(&derive(KEY, 16), hidden),
        SHA1_AND_RC4_40 => open_rc4(&derive(KEY, 5), hidden),
        _ => Err(UNKNOWN),
    }
}

/// Decrypts a PEM block in OpenSSL's traditional format. `info` is its `DEK-Info` header: `CIPHER,IV`.
pub(crate) fn decrypt_traditional(
    info: &str,
    hidden: &[u8],
    password: &str,
) -> Result<Vec<u8>, &'static str> {
    let (cipher, iv) = info.split_once(',').ok_or(WRONG)?;
    let byte = |at| u8::from_str_radix(iv.get(at..at + 2)?, 16).ok();
    let iv: Option<Vec<u8>> = (0..iv.len()).step_by(2).map(byte).collect();
    let iv = iv.ok_or(WRONG)?;
    let salt = iv.get(..8).ok_or(WRONG)?;
    // `EVP_BytesToKey` with MD5 and one round.
    let first = Md5::digest([password.as_bytes(), salt].concat());
    let second = Md5::digest([&first[..], password.as_bytes(), salt].concat());
    let key = [first, second].concat();
    match cipher {
        "AES-128-CBC" => open::<Aes128>(&key[..16], &iv, hidden),
        "AES-192-CBC" => open::<Aes192>(&key[..24], &iv, hidden),
        "AES-256-CBC" => open::<Aes256>(&key, &iv, hidden),
        "DES-EDE3-CBC" => open::<TdesEde3>(&key[..24], &iv, hidden),
        _ => Err(UNKNOWN),
    }
}

/// Whether the hash behind a PKCS #12 store is that of its content and this password.
pub(crate) fn is_signed(
    mut signature: Values<'_>,
    content: &[u8],
    password: &str,
) -> Result<bool, &'static str> {
    let mut hash = signature.inner()?;
    let algorithm = match hash.inner()?.oid()? {
        SHA1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        SHA256 => hmac::HMAC_SHA256,
        SHA384 => hmac::HMAC_SHA384,
        SHA512 => hmac::HMAC_SHA512,
        _ => return Err(UNKNOWN),
    };
    let expected = hash.bytes()?;
    let salt = signature.bytes()?;
    let rounds = match signature.is_empty() {
        true => NonZeroU32::MIN,
        false => rounds(signature.number()?)?,
    };
    let hash = algorithm.digest_algorithm();
    let key = derive(hash, MAC, password, salt, rounds, hash.output_len());
    let key = hmac::Key::new(algorithm, &key);
    Ok(hmac::verify(&key, content, expected).is_ok())
}

fn open<C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    hidden: &[u8],
) -> Result<Vec<u8>, &'static str> {
    let cipher = Decryptor::<C>::new_from_slices(key, iv).map_err(|_| WRONG)?;
    let clear = cipher.decrypt_padded_vec::<Pkcs7>(hidden);
    one_value(clear.map_err(|_| WRONG)?)
}

fn open_rc4(key: &[u8], hidden: &[u8]) -> Result<Vec<u8>, &'static str> {
    let mut clear = hidden.to_vec();
    let mut cipher = Rc4::new_from_slice(key).map_err(|_| WRONG)?;
    cipher.apply_keystream(&mut clear);
    one_value(clear)
}

/// Padding alone lets one wrong password in 256 pass, and RC4 has none.
fn one_value(clear: Vec<u8>) -> Result<Vec<u8>, &'static str> {
    let is_sequence = clear.first() == Some(&SEQUENCE) && as_der(&clear).is_ok();
    is_sequence.then_some(clear).ok_or(WRONG)
}

/// A key by PBKDF2.
fn stretch(
    mut derivation: Values<'_>,
    password: &str,
    length: usize,
) -> Result<Vec<u8>, &'static str> {
    if derivation.oid()? != PBKDF2 {
        return Err(UNKNOWN);
    }
    let mut parameters = derivation.inner()?;
    let (salt, rounds) = (parameters.bytes()?, rounds(parameters.number()?)?);
    let mut algorithm = pbkdf2::PBKDF2_HMAC_SHA1;
    while !parameters.is_empty() {
        // The length of the key may stand before the hash; the cipher says it, too.
        let Ok(name) = parameters.inner()?.oid() else {
            continue;
        };
        algorithm = match name {
            HMAC_SHA1 => pbkdf2::PBKDF2_HMAC_SHA1,
            HMAC_SHA256 => pbkdf2::PBKDF2_HMAC_SHA256,
            HMAC_SHA384 => pbkdf2::PBKDF2_HMAC_SHA384,
            HMAC_SHA512 => pbkdf2::PBKDF2_HMAC_SHA512,
            _ => return Err(UNKNOWN),
        };
    }
    let mut key = vec![0; length];
    pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut key);
    Ok(key)
}

/// Key material by RFC 7292, appendix B.2, whose names the comments have.
fn derive(
    hash: &'static digest::Algorithm,
    purpose: u8,
    password: &str,
    salt: &[u8],
    rounds: NonZeroU32,
    length: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let fill = |bytes: &[u8]| -> Vec<u8> {
        let length = bytes.len().next_multiple_of(block);
        bytes.iter().copied().cycle().take(length).collect()
    };
    let password: Vec<u8> = password
        .encode_utf16()
        .chain([0])
        .flat_map(u16::to_be_bytes)
        .collect();
    // I = S || P
    let mut input = [fill(salt), fill(&password)].concat();
    let mut derived = Vec::new();
    while derived.len() < length {
        let mut context = digest::Context::new(hash);
        context.update(&vec![purpose; block]);
        context.update(&input);
        let mut last = context.finish();
        for _ in 1..rounds.get() {
            last = digest::digest(hash, last.as_ref());
        }
        derived.extend(last.as_ref());
        // I_j = (I_j + B + 1) mod 2^v
        let addend = last
            .as_ref()
            .iter()
            .copied()
            .cycle()
            .take(block)
            .collect::<Vec<u8>>();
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
const KEY: u8 = 1;
const IV: u8 = 2;
const MAC: u8 = 3;

const PBES2: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.13");
const PBKDF2: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.12");
const AES_128: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.1.2");
const AES_192: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.1.22");
const AES_256: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.1.42");
const TRIPLE_DES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.3.7");
const HMAC_SHA1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.2.7");
const HMAC_SHA256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.2.9");
const HMAC_SHA384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.2.10");
const HMAC_SHA512: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.2.11");
const SHA1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.14.3.2.26");
const SHA256: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.1");
const SHA384: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.2");
const SHA512: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.3");
const MD5_AND_DES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.3");
const SHA1_AND_RC4_128: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.1");
const SHA1_AND_RC4_40: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.2");
const SHA1_AND_TRIPLE_DES: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.3");
const SHA1_AND_RC2_128: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.5");
const SHA1_AND_RC2_40: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.1.6");

const WRONG: &str = "its password is wrong, or the file is damaged";
const UNKNOWN: &str = "its encryption algorithm is not supported; encrypt it again with AES-CBC and SHA-256, \
                       the default of `openssl pkcs12 -export` and of keytool";
