//! Reads keys and certificates from key stores and trust stores.

use crate::error::TlsError;
use crate::options::{Password, Store, StoreKind};
use crate::pem;
#[cfg(feature = "key-stores")]
use crate::{asn1::DerReader, certificate::Certificate, decrypt, jks, pkcs12, subject::canonical};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer, PrivateSec1KeyDer};
use std::path::Path;
use text_file::{as_utf8, decode, read_file, read_password};

/// A private key with its certificate chain, leaf first.
pub(crate) struct KeyEntry {
    pub(crate) chain: Vec<Vec<u8>>,
    pub(crate) key: PrivateKeyDer<'static>,
}

/// The bytes of a store, and its password.
pub(crate) struct StoreContents {
    pub(crate) kind: Option<StoreKind>,
    pub(crate) bytes: Vec<u8>,
    pub(crate) password: Option<String>,
}

enum Format {
    Pem,
    #[cfg(feature = "key-stores")]
    Pkcs12,
    #[cfg(feature = "key-stores")]
    Jks,
}

impl StoreContents {
    pub(crate) fn read(store: &Store) -> Result<StoreContents, TlsError> {
        let password = match &store.password {
            Password::None => None,
            Password::Given(password) => Some(password.clone()),
            Password::File(path) => Some(read_password(path).map_err(unreadable(path))?.text),
        };
        let mut bytes = Vec::new();
        for path in store.key_path.iter().chain([&store.path]) {
            let file = read_file(path).map_err(unreadable(path))?;
            pem::check_encoding(&decode(&file)).map_err(unusable(path))?;
            // No binary store begins with a byte-order mark.
            bytes.extend_from_slice(&as_utf8(&file));
        }
        Ok(StoreContents {
            kind: store.kind(),
            bytes,
            password,
        })
    }

    /// Java reads JKS and PKCS #12 under either name, and `keytool` writes PKCS #12 to any `.jks`.
    fn format(&self) -> Result<Format, &'static str> {
        match self.kind {
            Some(StoreKind::Pem) | None => Ok(Format::Pem),
            #[cfg(feature = "key-stores")]
            Some(StoreKind::Jks | StoreKind::Pkcs12) if jks::is_jks(&self.bytes) => Ok(Format::Jks),
            #[cfg(feature = "key-stores")]
            Some(StoreKind::Jks | StoreKind::Pkcs12) => Ok(Format::Pkcs12),
            #[cfg(not(feature = "key-stores"))]
            Some(StoreKind::Jks | StoreKind::Pkcs12) => Err(NEEDS_FEATURE),
        }
    }

    /// The keys that the password opens, in the order of the store.
    pub(crate) fn keys(&self) -> Result<Vec<KeyEntry>, &'static str> {
        #[cfg(feature = "key-stores")]
        let password = self.password.as_deref().unwrap_or_default();
        #[cfg(feature = "key-stores")]
        let entry = |key: Vec<u8>, chain| KeyEntry {
            chain,
            key: PrivateKeyDer::Pkcs8(key.into()),
        };
        let (keys, locked_key): (Vec<KeyEntry>, _) = match self.format()? {
            #[cfg(feature = "key-stores")]
            Format::Jks => {
                let keys = jks::read(&self.bytes, Some(password))?.keys;
                let locked = (!keys.is_empty()).then_some(OTHER_PASSWORD);
                let keys = keys
                    .into_iter()
                    .map(|(key, chain)| Some(entry(key?, chain)));
                (keys.flatten().collect(), locked)
            }
            #[cfg(feature = "key-stores")]
            Format::Pkcs12 => {
                let archive = pkcs12::read(&self.bytes, password)?;
                let keys = archive.keys.into_iter().map(|key| {
                    let chain = chain_of(&key, &archive.certificates);
                    entry(key.der, chain)
                });
                (keys.collect(), archive.locked_key)
            }
            Format::Pem => {
                let text = decode(&self.bytes);
                let chain = pem::certificates(&text)?;
                let block = pem::blocks(&text, "PRIVATE KEY").next();
                let key = block.map(|block| self.key_of(&block)).transpose()?;
                (Vec::from_iter(key.map(|key| KeyEntry { chain, key })), None)
            }
        };
        match keys.is_empty() {
            true => Err(locked_key.unwrap_or("it holds no private key")),
            false => Ok(keys),
        }
    }

    fn key_of(&self, block: &pem::Block<'_>) -> Result<PrivateKeyDer<'static>, &'static str> {
        let password = self.password.as_deref();
        let password = password.ok_or("its private key is encrypted, and no password is set");
        let key = block.decode()?;
        let key = match block.header("DEK-Info") {
            None if block.label != "ENCRYPTED PRIVATE KEY" => key,
            #[cfg(feature = "key-stores")]
            Some(info) => decrypt::decrypt_traditional(info, &key, password?)?,
            #[cfg(feature = "key-stores")]
            None => {
                let mut fields = DerReader::of(&key)?.inner()?;
                decrypt::decrypt(fields.inner()?, fields.bytes()?, password?)?
            }
            #[cfg(not(feature = "key-stores"))]
            _ => return password.and(Err(NEEDS_FEATURE)),
        };
        // Apache expects PKCS #8 under any label, so the content decides.
        Ok(match (PrivateKeyDer::try_from(&key[..]), block.label) {
            (Ok(known), _) => known.clone_key(),
            (Err(_), "RSA PRIVATE KEY") => PrivatePkcs1KeyDer::from(key).into(),
            (Err(_), "EC PRIVATE KEY") => PrivateSec1KeyDer::from(key).into(),
            (Err(_), _) => PrivateKeyDer::Pkcs8(key.into()),
        })
    }

    /// The trusted certificates. They include the certificate of a key, but not the rest of its
    /// chain.
    pub(crate) fn trusted(&self) -> Result<Vec<Vec<u8>>, &'static str> {
        #[cfg(feature = "key-stores")]
        let password = self.password.as_deref();
        let trusted: Vec<_> = match self.format()? {
            #[cfg(feature = "key-stores")]
            Format::Jks => {
                let entries = jks::read(&self.bytes, password)?;
                let own = entries.keys.into_iter();
                let own = own.filter_map(|(_, chain)| chain.into_iter().next());
                entries.trusted.into_iter().chain(own).collect()
            }
            #[cfg(feature = "key-stores")]
            Format::Pkcs12 => {
                let archive = pkcs12::read(&self.bytes, password.unwrap_or_default())?;
                // OpenSSL marks no certificate as trusted; in a store without keys all of them are.
                let all = archive.keys.is_empty() && archive.locked_key.is_none();
                let certificates = archive.certificates.into_iter();
                certificates
                    .filter(|entry| all || entry.is_trusted || entry.key_id.is_some())
                    .map(|entry| entry.der)
                    .collect()
            }
            Format::Pem => pem::certificates(&decode(&self.bytes))?,
        };
        match trusted.is_empty() {
            true => Err("it holds no certificate to trust"),
            false => Ok(trusted),
        }
    }
}

/// Builds a key's chain, leaf first, by following issuer names. PKCS #12 stores certificates
/// unordered.
#[cfg(feature = "key-stores")]
fn chain_of(key: &pkcs12::Entry, certificates: &[pkcs12::Entry]) -> Vec<Vec<u8>> {
    // As in Java, the ID counts before the alias. Among equals, the first certificate wins.
    let likeness = |entry: &&pkcs12::Entry| {
        let has_id = key.key_id.is_some() && entry.key_id == key.key_id;
        (has_id, key.alias.is_some() && entry.alias == key.alias)
    };
    let Some(leaf) = certificates.iter().rev().max_by_key(likeness) else {
        return Vec::new();
    };
    let parsed = certificates.iter().map(|it| Certificate::parse(&it.der));
    let mut rest: Vec<_> = parsed
        .flatten()
        .map(|it| (canonical(it.subject), it))
        .collect();
    // Prefer the latest expiry, because a renewed CA has the same name as its predecessor.
    rest.sort_by_key(|(_, it)| std::cmp::Reverse(it.period().map(|it| *it.end()).ok()));
    let (mut chain, mut last) = (vec![leaf.der.clone()], Certificate::parse(&leaf.der).ok());
    while let Some(child) = last.take().filter(|it| it.issuer != it.subject) {
        let issuer = canonical(child.issuer);
        if let Some(at) = rest.iter().position(|(subject, _)| *subject == issuer) {
            let (_, parent) = rest.remove(at);
            chain.push(parent.der.to_vec());
            last = Some(parent);
        }
    }
    chain
}

pub(crate) fn unreadable(path: &Path) -> impl FnOnce(std::io::Error) -> TlsError {
    let path = path.to_owned();
    move |source| TlsError::Unreadable { path, source }
}

pub(crate) fn unusable<W: Into<String>>(path: &Path) -> impl FnOnce(W) -> TlsError {
    let path = path.to_owned();
    move |why| TlsError::Store {
        path,
        why: why.into(),
    }
}

#[cfg(not(feature = "key-stores"))]
const NEEDS_FEATURE: &str = "reading it needs the feature `key-stores` of the crate `tls`";
#[cfg(feature = "key-stores")]
const OTHER_PASSWORD: &str =
    "its private key has another password than the store; change it with `keytool -keypasswd`";

#[cfg(test)]
#[cfg(feature = "key-stores")]
mod tests {
    use super::*;
    use crate::asn1::{OCTET_STRING, OID, SEQUENCE, encode};
    use der::asn1::ObjectIdentifier;

    /// A sequence of an OID and a value with this tag.
    fn named(name: &str, tag: u8, value: &[u8], rest: &[u8]) -> Vec<u8> {
        let name = encode(OID, &[ObjectIdentifier::new_unwrap(name).as_bytes()]);
        encode(SEQUENCE, &[&name, &encode(tag, &[value]), rest])
    }

    /// An unencrypted PKCS #12 store with one key and two certificates, which have no `localKeyId`.
    #[test]
    fn a_key_finds_its_certificate_by_its_friendly_name_in_any_case() {
        let bag = |kind: &str, value: &[u8], letter: u8| {
            let name = named("1.2.840.113549.1.9.20", 0x31, &[0x1e, 2, 0, letter], &[]);
            let kind = format!("1.2.840.113549.1.12.10.1.{kind}");
            named(&kind, 0xa0, value, &encode(0x31, &[&name]))
        };
        let certificate = |number| {
            let der = [OCTET_STRING, 3, SEQUENCE, 1, number];
            named("1.2.840.113549.1.9.22.1", 0xa0, &der, &[])
        };
        let data = |content: &[&[u8]]| {
            let content = encode(OCTET_STRING, &[&encode(SEQUENCE, content)]);
            named("1.2.840.113549.1.7.1", 0xa0, &content, &[])
        };
        let bags = data(&[
            &bag("3", &certificate(1), b'a'),
            &bag("3", &certificate(2), b'b'),
            &bag("1", &[SEQUENCE, 0], b'B'),
        ]);
        let contents = StoreContents {
            kind: Some(StoreKind::Pkcs12),
            bytes: encode(SEQUENCE, &[&[2, 1, 3], &data(&[&bags])]),
            password: None,
        };
        assert_eq!(contents.keys().unwrap()[0].chain, [[SEQUENCE, 1, 2]]);
    }

    #[test]
    fn a_store_may_have_an_empty_password_and_names_an_unreadable_line() {
        let home = tempfile::tempdir().unwrap();
        let [pem, password] = ["a.pem", "password"].map(|name| home.path().join(name));
        let get = |key: &str| match key {
            "keyStore.location" => Some(pem.display().to_string()),
            "keyStore.passwordPath" => Some(password.display().to_string()),
            _ => None,
        };
        let store = crate::TlsOptions::read(get).unwrap().key_store.unwrap();
        let read = |pem_bytes: &[u8], password_bytes: &[u8]| {
            std::fs::write(&pem, pem_bytes).unwrap();
            std::fs::write(&password, password_bytes).unwrap();
            let contents = StoreContents::read(&store).map_err(|error| error.to_string());
            contents.map(|contents| contents.password.unwrap())
        };
        let block = b"# \xe9\0\n-----BEGIN CERTIFICATE-----\n";
        assert_eq!(read(block, b"\n").as_deref(), Ok(""));
        let error = read(block, b"p\xe9").unwrap_err();
        assert!(
            error.contains("password: line 1: the text is not UTF-8"),
            "{error}"
        );
        let error = read(&block.map(|byte| [byte, 0]).concat(), b"").unwrap_err();
        assert!(
            error.contains("a.pem: line 2: the text has a NUL"),
            "{error}"
        );
    }
}
