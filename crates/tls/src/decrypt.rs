//! Password-based decryption of keys and certificates, and MAC verification of PKCS #12 stores.
//!
//! Sources: RFC 8018 for PBES2, which today's tools write; RFC 7292, appendix B, for what Java 8
//! and OpenSSL 1 wrote.

use crate::asn1::{DerReader, SEQUENCE, as_der};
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

/// Decrypts bytes with the scheme in an `AlgorithmIdentifier`.
pub(crate) fn decrypt(
    mut algorithm: DerReader<'_>,
    encrypted: &[u8],
    password: &str,
) -> Result<Vec<u8>, &'static str> {
    let name = algorithm.oid()?;
    let mut parameters = algorithm.inner()?;
    if name == PBES2 {
        let key = parameters.inner()?;
        let mut cipher = parameters.inner()?;
        let (name, iv) = (cipher.oid()?, cipher.bytes()?);
        let key = |length| pbkdf2_key(key, password, length);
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
    let derive = |purpose, length| {
        let hash = &digest::SHA1_FOR_LEGACY_USE_ONLY;
        derive(hash, purpose, password, salt, rounds, length)
    };
    let iv = derive(PURPOSE_IV, 8);
    match name {
        SHA1_AND_TRIPLE_DES => decrypt_cbc::<TdesEde3>(&derive(PURPOSE_KEY, 24), &iv, encrypted),
        SHA1_AND_RC2_128 => decrypt_cbc::<Rc2>(&derive(PURPOSE_KEY, 16), &iv, encrypted),
        SHA1_AND_RC2_40 => decrypt_cbc::<Rc2>(&derive(PURPOSE_KEY, 5), &iv, encrypted),
        SHA1_AND_RC4_128 => decrypt_rc4(&derive(PURPOSE_KEY, 16), encrypted),
        SHA1_AND_RC4_40 => decrypt_rc4(&derive(PURPOSE_KEY, 5), encrypted),
        _ => Err(UNSUPPORTED),
    }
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
    let mut hash = mac_data.inner()?;
    let algorithm = match hash.inner()?.oid()? {
        SHA1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        SHA256 => hmac::HMAC_SHA256,
        SHA384 => hmac::HMAC_SHA384,
        SHA512 => hmac::HMAC_SHA512,
        _ => return Err(UNSUPPORTED),
    };
    let expected = hash.bytes()?;
    let salt = mac_data.bytes()?;
    let rounds = match mac_data.is_empty() {
        true => NonZeroU32::MIN,
        false => rounds(mac_data.number()?)?,
    };
    let hash = algorithm.digest_algorithm();
    let key = derive(hash, PURPOSE_MAC, password, salt, rounds, hash.output_len());
    let key = hmac::Key::new(algorithm, &key);
    Ok(hmac::verify(&key, content, expected).is_ok())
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

fn pbkdf2_key(
    mut derivation: DerReader<'_>,
    password: &str,
    length: usize,
) -> Result<Vec<u8>, &'static str> {
    if derivation.oid()? != PBKDF2 {
        return Err(UNSUPPORTED);
    }
    let mut parameters = derivation.inner()?;
    let (salt, rounds) = (parameters.bytes()?, rounds(parameters.number()?)?);
    let mut algorithm = pbkdf2::PBKDF2_HMAC_SHA1;
    while !parameters.is_empty() {
        // Skip the optional key length, which the cipher implies.
        let Ok(name) = parameters.inner()?.oid() else {
            continue;
        };
        algorithm = match name {
            HMAC_SHA1 => pbkdf2::PBKDF2_HMAC_SHA1,
            HMAC_SHA256 => pbkdf2::PBKDF2_HMAC_SHA256,
            HMAC_SHA384 => pbkdf2::PBKDF2_HMAC_SHA384,
            HMAC_SHA512 => pbkdf2::PBKDF2_HMAC_SHA512,
            _ => return Err(UNSUPPORTED),
        };
    }
    let mut key = vec![0; length];
    pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut key);
    Ok(key)
}

/// Derives key material as in RFC 7292, appendix B.2. The comments use its notation.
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
const PURPOSE_KEY: u8 = 1;
const PURPOSE_IV: u8 = 2;
const PURPOSE_MAC: u8 = 3;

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

const WRONG_PASSWORD: &str = "its password is wrong, or the file is damaged";
const UNSUPPORTED: &str = "its encryption algorithm is not supported; encrypt it again with AES-CBC and SHA-256, \
                       the default of `openssl pkcs12 -export` and of keytool";
