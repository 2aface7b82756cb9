//! Distinguished names. A subject is formatted exactly as Java does it, because ACLs of the scheme
//! `x509` hold that text.
//!
//! Source: RFC 2253, and `X500Principal.getName()` where the two differ: `=` and `#` are escaped
//! wherever they stand.

use crate::asn1::{DerReader, OCTET_STRING, OID, SEQUENCE, encode};
use crate::certificate::Certificate;
use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Decode, Encode, Tag, Tagged};
use x509_cert::attr::AttributeTypeAndValue as Attribute;
use x509_cert::name::Name;

/// The relative distinguished names of a name, each with its attributes.
fn parse(name: &[u8]) -> Result<Vec<Vec<Attribute>>, der::Error> {
    let name = Name::from_der(name)?;
    Ok(name
        .iter_rdn()
        .map(|part| part.iter().cloned().collect())
        .collect())
}

/// A DER certificate's subject in RFC 2253 form, such as `CN=app,O=Example`; `None` if it cannot be
/// parsed.
pub fn subject_of(certificate: &[u8]) -> Option<String> {
    let subject = parse(Certificate::parse(certificate).ok()?.subject).ok()?;
    let mut names: Vec<String> = Vec::new();
    for name in &subject {
        let parts: Vec<String> = name.iter().map(attribute).collect();
        names.push(parts.join("+"));
    }
    names.reverse();
    Some(names.join(","))
}

/// A name as it is compared with name constraints; `None` if it cannot be parsed.
///
/// RFC 5280 allows a `UniversalString`, but `x509-cert` cannot read one, so it becomes UTF-8 here.
pub(crate) fn comparable(name: &[u8]) -> Option<Vec<u8>> {
    let members = |bytes| DerReader::of(bytes).and_then(DerReader::all).ok();
    let [(SEQUENCE, parts)] = members(name)?[..] else {
        return None;
    };
    let mut converted = Vec::new();
    for (tag, part) in members(parts)? {
        let mut attributes = Vec::new();
        for (tag, fields) in members(part)? {
            let kind = DerReader::of(fields).ok()?.raw_tlv().ok()?;
            let value = universal_as_utf8(&fields[kind.len()..])?;
            attributes.extend(encode(tag, &[kind, &value]));
        }
        converted.extend(encode(tag, &[&attributes]));
    }
    Some(encode(SEQUENCE, &[&converted])).filter(|name| parse(name).is_ok())
}

/// Converts an encoded `UniversalString` to a `UTF8String`, and leaves other values as they are.
fn universal_as_utf8(value: &[u8]) -> Option<Vec<u8>> {
    let [UNIVERSAL_STRING, rest @ ..] = value else {
        return Some(value.to_vec());
    };
    // The library refuses the tag itself.
    let retagged = [&[OCTET_STRING], rest].concat();
    let units = AnyRef::from_der(&retagged).ok()?.value().chunks(4);
    let chars = units.map(|unit| char::from_u32(u32::from_be_bytes(unit.try_into().ok()?)));
    let text = chars.collect::<Option<String>>()?;
    Some(encode(UTF8_STRING, &[text.as_bytes()]))
}

/// The values of one attribute type in a distinguished name, the most specific one last.
pub(crate) fn values_of(name: &[u8], kind: ObjectIdentifier) -> Vec<String> {
    let name = parse(name).unwrap_or_default();
    let found = name
        .iter()
        .flatten()
        .filter(|attribute| attribute.oid == kind);
    found.filter_map(text).collect()
}

/// An encoding of a distinguished name that ignores case, spacing and string types (RFC 5280 §7.1).
/// A name is in the subtree of another if its encoding starts with the other's. A name that cannot
/// be parsed keeps its bytes, so check it with [`comparable`] before testing for a subtree.
pub(crate) fn canonical(name: &[u8]) -> Vec<u8> {
    let Ok(parsed) = parse(name) else {
        return name.to_vec();
    };
    let attribute = |attribute: &Attribute| {
        let value = match text(attribute) {
            Some(text) => {
                let words: Vec<&str> = text.split_whitespace().collect();
                encode(OCTET_STRING, &[words.join(" ").to_lowercase().as_bytes()])
            }
            None => attribute.value.to_der().unwrap_or_default(),
        };
        [encode(OID, &[attribute.oid.as_bytes()]), value].concat()
    };
    let mut encoded = Vec::new();
    for part in &parsed {
        let mut attributes: Vec<Vec<u8>> = part.iter().map(attribute).collect();
        attributes.sort();
        encoded.extend(encode(SEQUENCE, &[&attributes.concat()]));
    }
    encoded
}

fn attribute(attribute: &Attribute) -> String {
    let oid = attribute.oid.to_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid);
    match (keyword, text(attribute)) {
        (Some((_, keyword)), Some(text)) => format!("{keyword}={}", escape(&text)),
        (keyword, _) => {
            let name = keyword.map_or(oid.as_str(), |(_, keyword)| keyword);
            let value = attribute.value.to_der().unwrap_or_default();
            format!("{name}=#{:x}", base16ct::HexDisplay(&value))
        }
    }
}

/// The value, if it has a string type.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other types are no texts"
)]
fn text(attribute: &Attribute) -> Option<String> {
    let value = attribute.value.value();
    match attribute.value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => {
            Some(String::from_utf8_lossy(value).into_owned())
        }
        Tag::TeletexString => Some(value.iter().map(|byte| char::from(*byte)).collect()),
        Tag::BmpString => {
            let units = value.as_chunks().0.iter().copied().map(u16::from_be_bytes);
            let chars = char::decode_utf16(units);
            Some(chars.map(|char| char.unwrap_or('\u{fffd}')).collect())
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let begin = text.len() - text.trim_start_matches(' ').len();
    let end = text.trim_end_matches(' ').len();
    for (at, char) in text.char_indices() {
        let is_outer_space = char == ' ' && (at < begin || at >= end);
        if is_outer_space || ",=+<>#;\"\\".contains(char) {
            escaped.push('\\');
        }
        if char == '\0' {
            escaped.push_str("\\00");
        } else {
            escaped.push(char);
        }
    }
    escaped
}

const UTF8_STRING: u8 = 0x0c;
const UNIVERSAL_STRING: u8 = 0x1c;

const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
    use std::sync::LazyLock;

    const SET: u8 = 0x31;

    static KEY: LazyLock<KeyPair> = LazyLock::new(|| KeyPair::generate().unwrap());

    /// Splits a subject into its unescaped attributes, in reverse order.
    fn names(subject: &str) -> Vec<(String, String)> {
        let mut names = vec![String::new()];
        let mut chars = subject.chars();
        while let Some(char) = chars.next() {
            let name = names.last_mut().unwrap();
            match char {
                ',' => names.push(String::new()),
                '\\' => match chars.next().unwrap() {
                    '0' if chars.next() == Some('0') => name.push('\0'),
                    escaped => name.push(escaped),
                },
                char => name.push(char),
            }
        }
        let pair = |name: &String| {
            name.split_once('=')
                .map(|(key, text)| (key.into(), text.into()))
        };
        names.iter().rev().filter_map(pair).collect()
    }

    #[test]
    fn a_name_has_sets_of_attributes_and_nothing_else() {
        let [common, unit] = [3, 11].map(|last| encode(OID, &[&[0x55, 4, last]]));
        let text = |text: &str| encode(0x0c, &[text.as_bytes()]);
        let pair = |oid: &[u8], value| encode(SEQUENCE, &[oid, &text(value)]);
        let both = encode(SET, &[&pair(&common, "a"), &pair(&unit, "b")]);
        let name = encode(SEQUENCE, &[&both, &encode(SET, &[&pair(&common, "c")])]);
        let shown = |part: &Vec<Attribute>| part.iter().map(attribute).collect::<Vec<_>>();
        let parts: Vec<_> = parse(&name).unwrap().iter().map(shown).collect();
        assert_eq!(parts, [vec!["CN=a", "OU=b"], vec!["CN=c"]]);

        let three_fields = encode(SEQUENCE, &[&common, &text("a"), &text("b")]);
        for wrong in [
            [&name[..], &[0, 0]].concat(),
            name[..name.len() - 1].to_vec(),
            encode(SEQUENCE, &[&pair(&common, "a")]),
            encode(SEQUENCE, &[&encode(SET, &[&three_fields])]),
        ] {
            assert!(parse(&wrong).is_err(), "{wrong:02x?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn every_name_can_be_read_back(unit in "\\PC{1,12}", common in "[ ,=+<>#;\"\\\\a\0é]{1,12}") {
            let mut params = CertificateParams::default();
            params.distinguished_name = DistinguishedName::new();
            params.distinguished_name.push(DnType::OrganizationalUnitName, unit.as_str());
            params.distinguished_name.push(DnType::CommonName, common.as_str());
            let certificate = params.self_signed(&*KEY).unwrap();
            let subject = subject_of(certificate.der()).unwrap();
            let expected = [("OU".to_owned(), unit), ("CN".to_owned(), common)];
            prop_assert_eq!(names(&subject), expected);
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = subject_of(&bytes);
            let _ = subject_of(&[&[0x30, 0x81, 0x80, 0x30, 0x60][..], &bytes].concat());
        }
    }
}
