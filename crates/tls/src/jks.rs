//! Java's JKS key store format: a magic number, big-endian records, and a password-keyed SHA-1
//! hash. Private keys are encrypted with a SHA-1 keystream.
//!
//! Source: the class comments of `sun.security.provider.JavaKeyStore` and `KeyProtector`.

use crate::pem;
use pkcs8::der::asn1::{AnyRef, OctetStringRef};
use pkcs8::der::{Decode, Error, Reader as _};
use sha1::{Digest, Sha1};

/// The entries of a store. Certificates are DER.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Entries {
    pub(crate) keys: Vec<KeyEntry>,
    pub(crate) trusted: Vec<Vec<u8>>,
}

/// A PKCS #8 private key (`None` if the store's password does not decrypt it) and its chain, leaf
/// first.
pub(crate) type KeyEntry = (Option<Vec<u8>>, Vec<Vec<u8>>);

pub(crate) fn is_jks(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC)
}

/// Reads a store. Without a password the hash of the store is not checked, and no key is decrypted.
pub(crate) fn read(bytes: &[u8], password: Option<&str>) -> Result<Entries, &'static str> {
    let mut rest = Reader(bytes);
    let _magic = rest.u32()?;
    let version = rest.u32()?;
    if !matches!(version, 1 | 2) {
        return Err("its version is unknown");
    }
    let mut entries = Entries::default();
    for _ in 0..rest.u32()? {
        let kind = rest.u32()?;
        let _alias = rest.text()?;
        let _made_at = rest.take(8)?;
        match kind {
            PRIVATE_KEY => {
                let encrypted = rest.block()?;
                let length = rest.u32()?;
                let mut chain = Vec::new();
                for _ in 0..length {
                    chain.push(rest.certificate(version)?);
                }
                let key = password.and_then(|password| decrypt_key(encrypted, password).ok());
                entries.keys.push((key, chain));
            }
            TRUSTED => entries.trusted.push(rest.certificate(version)?),
            _ => return Err("it holds an entry that is neither a key nor a certificate"),
        }
    }
    // Like Java, this ignores what follows the hash, such as a newline.
    let content = &bytes[..bytes.len() - rest.0.len()];
    if let Some(password) = password
        && rest.take(HASH_BYTES)? != mac(content, password)
    {
        return Err("its password is wrong, or the file is damaged");
    }
    Ok(entries)
}

/// The hash that follows the content of a store.
fn mac(content: &[u8], password: &str) -> [u8; HASH_BYTES] {
    let hash = Sha1::new()
        .chain_update(utf_16(password))
        .chain_update(SALT)
        .chain_update(content);
    hash.finalize().into()
}

/// Decrypts a private key, which is stored as a salt, the key XORed with a hash chain, and a
/// checksum.
fn decrypt_key(encrypted: &[u8], password: &str) -> Result<Vec<u8>, &'static str> {
    let outer = AnyRef::from_der(encrypted).map_err(|_| MALFORMED)?;
    let data: &OctetStringRef = outer
        .sequence(|reader| {
            let _algorithm: AnyRef<'_> = reader.decode()?;
            reader.decode()
        })
        .map_err(|_: Error| MALFORMED)?;
    let data = data.as_bytes();
    if data.len() < 2 * HASH_BYTES {
        return Err(MALFORMED);
    }
    let (salt, data) = data.split_at(HASH_BYTES);
    let (ciphertext, checksum) = data.split_at(data.len() - HASH_BYTES);
    let password = utf_16(password);
    let mut key = Vec::with_capacity(ciphertext.len());
    let mut last = salt.to_vec();
    for block in ciphertext.chunks(HASH_BYTES) {
        let hash = Sha1::new().chain_update(&password).chain_update(&last);
        last = hash.finalize().to_vec();
        key.extend(block.iter().zip(&last).map(|(byte, hash)| byte ^ hash));
    }
    let expected = Sha1::new().chain_update(&password).chain_update(&key);
    if expected.finalize()[..] != *checksum {
        return Err(MALFORMED);
    }
    Ok(key)
}

fn utf_16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], &'static str> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(MALFORMED)?;
        self.0 = rest;
        Ok(taken)
    }

    fn u32(&mut self) -> Result<u32, &'static str> {
        let bytes = self.take(4)?;
        Ok(bytes
            .iter()
            .fold(0, |sum, byte| sum << 8 | u32::from(*byte)))
    }

    fn block(&mut self) -> Result<&'a [u8], &'static str> {
        let length = self.u32()?;
        self.take(usize::try_from(length).map_err(|_| MALFORMED)?)
    }

    /// Reads a string with a two-byte length prefix.
    fn text(&mut self) -> Result<&'a [u8], &'static str> {
        let length = self.take(2)?;
        self.take(usize::from(length[0]) << 8 | usize::from(length[1]))
    }

    fn certificate(&mut self, version: u32) -> Result<Vec<u8>, &'static str> {
        // keytool writes `X.509`, and cert-manager `X509`. Java accepts both, in any case.
        if version == 2 && !matches!(&self.text()?.to_ascii_uppercase()[..], b"X.509" | b"X509") {
            return Err(
                "it holds a certificate whose type is neither X.509 nor X509; \
                        create the store again with keytool, or use a PEM file",
            );
        }
        pem::stored_certificate(self.block()?)
    }
}

const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const PRIVATE_KEY: u32 = 1;
const TRUSTED: u32 = 2;
const SALT: &[u8] = b"Mighty Aphrodite";
const HASH_BYTES: usize = 20;
const MALFORMED: &str = "the file is damaged: it ends early, or a length in it is wrong";

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Writes a store as Java does.
    fn store(entries: &Entries, password: &str) -> Vec<u8> {
        store_with_type(entries, password, "X.509")
    }

    fn store_with_type(entries: &Entries, password: &str, name: &str) -> Vec<u8> {
        let name = [&[0, u8::try_from(name.len()).unwrap()], name.as_bytes()].concat();
        let number = |number: usize| u32::try_from(number).unwrap().to_be_bytes().to_vec();
        let block = |bytes: &[u8]| [number(bytes.len()), bytes.to_vec()].concat();
        let head = |kind| [number(kind), b"\0\x01a".to_vec(), vec![0; 8]].concat();
        let certificate = |bytes: &Vec<u8>| [name.clone(), block(bytes)].concat();
        let count = entries.keys.len() + entries.trusted.len();
        let mut store = [MAGIC.to_vec(), number(2), number(count)].concat();
        for (key, chain) in &entries.keys {
            let chain: Vec<_> = chain.iter().map(certificate).collect();
            let encrypted = match key {
                Some(key) => encrypt_key(key, password),
                None => encrypt_key(b"key", "the password of this key alone"),
            };
            store.extend([head(1), block(&encrypted)].concat());
            store.extend([number(chain.len()), chain.concat()].concat());
        }
        for trusted in &entries.trusted {
            store.extend([head(2), certificate(trusted)].concat());
        }
        let hash = Sha1::new()
            .chain_update(utf_16(password))
            .chain_update(SALT)
            .chain_update(&store);
        [&store[..], &hash.finalize()[..]].concat()
    }

    /// The reverse of [`decrypt_key`].
    fn encrypt_key(key: &[u8], password: &str) -> Vec<u8> {
        let password = utf_16(password);
        let (mut last, mut ciphertext) = (vec![7; HASH_BYTES], Vec::new());
        for block in key.chunks(HASH_BYTES) {
            let hash = Sha1::new().chain_update(&password).chain_update(&last);
            last = hash.finalize().to_vec();
            ciphertext.extend(block.iter().zip(&last).map(|(byte, hash)| byte ^ hash));
        }
        let checksum = Sha1::new().chain_update(&password).chain_update(key);
        let data = [&[7; HASH_BYTES][..], &ciphertext, &checksum.finalize()[..]].concat();
        let value = |tag: u8, content: &[u8]| {
            let length = u16::try_from(content.len()).unwrap().to_be_bytes();
            let length = match length {
                [0, short @ ..128] => vec![short],
                [0, long] => vec![0x81, long],
                [high, low] => vec![0x82, high, low],
            };
            [&[tag][..], &length, content].concat()
        };
        value(0x30, &[value(0x30, &[]), value(0x04, &data)].concat())
    }

    fn trusting(certificate: &[u8]) -> Entries {
        Entries {
            keys: Vec::new(),
            trusted: vec![certificate.to_vec()],
        }
    }

    #[test]
    fn the_certificate_type_is_spelt_in_any_way_that_java_accepts() {
        let entries = trusting(&[0x30, 0]);
        let read_as = |name| read(&store_with_type(&entries, "p", name), Some("p"));
        for name in ["X.509", "X509", "x.509", "x509"] {
            assert_eq!(read_as(name).as_ref(), Ok(&entries), "{name}");
        }
        assert!(read_as("SDSI").unwrap_err().contains("X509"));
    }

    #[test]
    fn a_certificate_in_a_store_may_be_pem() {
        let pem = b"-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        let store = store(&trusting(pem), "p");
        assert_eq!(read(&store, Some("p")), Ok(trusting(&[0x30, 0])));
    }

    #[test]
    fn bytes_after_the_end_of_a_store_are_ignored() {
        let entries = trusting(&[0x30, 0]);
        let store = [store(&entries, "p"), b"\n".to_vec()].concat();
        assert_eq!(read(&store, Some("p")), Ok(entries));
    }

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(any::<u8>(), 0..300)
    }

    fn entries() -> impl Strategy<Value = Entries> {
        let chain = || proptest::collection::vec(bytes(), 0..3);
        let keys = proptest::collection::vec((proptest::option::of(bytes()), chain()), 0..3);
        (keys, chain()).prop_map(|(keys, trusted)| Entries { keys, trusted })
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_store_is_read_as_it_was_written(entries in entries(), password in "[^\\p{C}]{0,9}") {
            let store = store(&entries, &password);
            prop_assert!(read(&store, Some(&(password.clone() + "x"))).is_err());
            prop_assert_eq!(read(&store, Some(&password)), Ok(entries));
        }

        #[test]
        fn a_damaged_store_is_refused(entries in entries(), at: usize, bit in 0..8_u32) {
            let mut store = store(&entries, "changeit");
            let at = at % store.len();
            store[at] ^= 1 << bit;
            // The magic number only identifies the format.
            prop_assert!(at < MAGIC.len() || read(&store, Some("changeit")).is_err());
            let _ = read(&store, None);
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes in bytes()) {
            let _ = read(&[&MAGIC[..], &[0, 0, 0, 2], &bytes].concat(), None);
        }
    }
}
