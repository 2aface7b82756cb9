//! Parses PKCS #12 stores, which hold keys and certificates in "bags", most of them encrypted.
//!
//! Source: RFC 7292. The attribute that marks trusted certificates is a Java extension.

use crate::asn1::{DerReader, OCTET_STRING, as_der};
use crate::decrypt::{decrypt, verify_mac};
use crate::pem;
use der::asn1::ObjectIdentifier;

/// The decrypted contents of a store.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    /// PKCS #8 private keys.
    pub(crate) keys: Vec<Entry>,
    pub(crate) certificates: Vec<Entry>,
    /// Why a key was skipped. It may have a password of its own.
    pub(crate) locked_key: Option<&'static str>,
}

#[derive(Debug, Default)]
pub(crate) struct Entry {
    pub(crate) der: Vec<u8>,
    /// The `localKeyId`, which pairs a key with its certificate.
    pub(crate) key_id: Option<Vec<u8>>,
    /// The `friendlyName` in lower case, which also pairs them.
    pub(crate) alias: Option<String>,
    /// Whether the certificate has Java's trust attribute.
    pub(crate) is_trusted: bool,
}

pub(crate) fn read(bytes: &[u8], password: &str) -> Result<Archive, &'static str> {
    let bytes = as_der(bytes)?;
    let mut store = DerReader::of(&bytes)?.inner()?;
    let _version = store.number()?;
    let mut content = store.inner()?;
    if content.oid()? != DATA {
        return Err(PUBLIC_KEY_MODE);
    }
    let content = content.inner()?.bytes()?;
    // Java writes no MAC for a store without a password.
    if !store.is_empty() && !verify_mac(store.inner()?, content, password)? {
        return Err("its password is wrong, or the file is damaged");
    }
    let mut archive = Archive::default();
    let safes = as_der(content)?;
    let mut safes = DerReader::of(&safes)?.inner()?;
    while !safes.is_empty() {
        let mut content = safes.inner()?;
        let kind = content.oid()?;
        let mut content = content.inner()?;
        if kind == DATA {
            archive.read_bags(content.bytes()?, password)?;
        } else if kind == ENCRYPTED_DATA {
            let mut content = content.inner()?;
            let _version = content.number()?;
            let mut encrypted = content.inner()?;
            let _kind = encrypted.oid()?;
            let plaintext = decrypt(encrypted.inner()?, &encrypted.string()?, password)?;
            archive.read_bags(&plaintext, password)?;
        } else {
            return Err(PUBLIC_KEY_MODE);
        }
    }
    Ok(archive)
}

impl Archive {
    /// Adds the keys and certificates of one `SafeContents`.
    fn read_bags(&mut self, content: &[u8], password: &str) -> Result<(), &'static str> {
        let content = as_der(content)?;
        let mut bags = DerReader::of(&content)?.inner()?;
        while !bags.is_empty() {
            let mut bag = bags.inner()?;
            let kind = bag.oid()?;
            let mut value = bag.inner()?;
            let mut entry = Entry::default();
            if !bag.is_empty() {
                entry.read_attributes(bag.inner()?)?;
            }
            match kind {
                KEY => {
                    entry.der = value.raw_tlv()?.to_vec();
                    self.keys.push(entry);
                }
                ENCRYPTED_KEY => {
                    let mut value = value.inner()?;
                    match decrypt(value.inner()?, value.bytes()?, password) {
                        Ok(der) => self.keys.push(Entry { der, ..entry }),
                        Err(why) => self.locked_key = Some(why),
                    }
                }
                CERTIFICATE => {
                    let mut value = value.inner()?;
                    // As in Java, the value's tag decides, and not the name of its type.
                    let _type = value.raw_tlv()?;
                    let bytes = value.inner()?.optional(OCTET_STRING)?;
                    let bytes = bytes.ok_or("it holds a certificate that is not X.509")?;
                    entry.der = pem::stored_certificate(bytes)?;
                    self.certificates.push(entry);
                }
                // Revocation lists and secret keys are ignored.
                _ => {}
            }
        }
        Ok(())
    }
}

impl Entry {
    fn read_attributes(&mut self, mut attributes: DerReader<'_>) -> Result<(), &'static str> {
        while !attributes.is_empty() {
            let mut attribute = attributes.inner()?;
            // A name that the library cannot represent is as unknown as any other.
            match attribute.oid() {
                Ok(KEY_ID) => self.key_id = Some(attribute.inner()?.bytes()?.to_vec()),
                Ok(FRIENDLY_NAME) => {
                    let (units, _) = attribute.inner()?.bytes()?.as_chunks();
                    let units = Vec::from_iter(units.iter().copied().map(u16::from_be_bytes));
                    self.alias = Some(String::from_utf16_lossy(&units).to_lowercase());
                }
                Ok(TRUSTED) => self.is_trusted = true,
                _ => {}
            }
        }
        Ok(())
    }
}

const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
const ENCRYPTED_DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.6");
const KEY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.1");
const ENCRYPTED_KEY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");
const CERTIFICATE: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.3");
const FRIENDLY_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.20");
const KEY_ID: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.21");
const TRUSTED: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113894.746875.1.1");

const PUBLIC_KEY_MODE: &str = "it is protected by a public key, not by a password";

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const STORE: &[u8] = include_bytes!("../tests/stores/java-8.p12");

    /// Re-encodes DER as Bouncy Castle writes it: with indefinite lengths, and long strings in
    /// segments.
    fn as_ber(der: &[u8]) -> Vec<u8> {
        let (mut rest, mut ber) = (der, Vec::new());
        while let [tag, length, after @ ..] = rest {
            let (digits, after) = after.split_at(length.saturating_sub(0x80).into());
            let length = match digits {
                [] => usize::from(*length),
                digits => digits
                    .iter()
                    .fold(0, |length, digit| length << 8 | usize::from(*digit)),
            };
            let (content, after) = after.split_at(length);
            ber.extend(match *tag {
                tag @ (0x30 | 0x31 | 0xa0) => indefinite(tag, &as_ber(content)),
                tag @ (0x04 | 0x80) if length > 100 => indefinite(tag | 0x20, &pieces(content)),
                _ => rest[..rest.len() - after.len()].to_vec(),
            });
            rest = after;
        }
        ber
    }

    fn indefinite(tag: u8, content: &[u8]) -> Vec<u8> {
        [&[tag, 0x80][..], content, &[0, 0]].concat()
    }

    fn pieces(content: &[u8]) -> Vec<u8> {
        let piece =
            |piece: &[u8]| [&[0x04, u8::try_from(piece.len()).unwrap()][..], piece].concat();
        content.chunks(100).flat_map(piece).collect()
    }

    #[test]
    fn a_store_of_bouncy_castle_is_read_like_any_other() {
        let mut store = DerReader::of(STORE).unwrap().inner().unwrap();
        let version = store.raw_tlv().unwrap();
        let mut content = store.inner().unwrap();
        let kind = content.raw_tlv().unwrap();
        let content = content.inner().unwrap().bytes().unwrap();
        // The MAC is omitted, because it covers the original encoding.
        let content = indefinite(0xa0, &indefinite(0x24, &pieces(&as_ber(content))));
        let content = indefinite(0x30, &[kind, &content[..]].concat());
        let store = indefinite(0x30, &[version, &content[..]].concat());
        let expected = read(STORE, "changeit").unwrap();
        assert_eq!(expected.keys.len(), 1);
        let archive = read(&store, "changeit").unwrap();
        assert_eq!(format!("{archive:?}"), format!("{expected:?}"));
    }

    /// Java 8 to 10 repeat the whole algorithm identifier of PBES2 in the place of its parameters.
    #[test]
    fn the_parameters_of_pbes2_may_be_wrapped_twice() {
        let pem = include_str!("../tests/stores/client.pem");
        let block = crate::pem::blocks(pem, "PRIVATE KEY").next().unwrap();
        let block = block.decode().unwrap();
        let mut fields = DerReader::of(&block).unwrap().inner().unwrap();
        let (algorithm, encrypted) = (fields.raw_tlv().unwrap(), fields.bytes().unwrap());
        let once = || DerReader::of(algorithm).unwrap().inner().unwrap();
        let twice = [once().raw_tlv().unwrap(), algorithm].concat();
        let expected = decrypt(once(), encrypted, "changeit").unwrap();
        let key = decrypt(DerReader::of(&twice).unwrap(), encrypted, "changeit");
        assert_eq!(key, Ok(expected));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn a_store_with_a_changed_byte_is_read_or_refused(at in 0..STORE.len(), byte: u8) {
            let mut store = STORE.to_vec();
            store[at] = byte;
            let _ = read(&store, "changeit");
        }
    }
}
