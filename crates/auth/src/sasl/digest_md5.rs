//! DIGEST-MD5 as ZooKeeper speaks it: no integrity layer, one realm, no second round.

use super::directives::Directives;
use crate::rules::Password;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base16ct::lower::encode_string;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use constant_time_eq::constant_time_eq;
use md5::{Digest, Md5};

/// Random bytes in a nonce, which has forty characters.
pub const NONCE_BYTES: usize = 30;

/// The names that identify the server in an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Service {
    /// Its host name and realm.
    realm: &'static str,
    pub(super) uri: &'static str,
}

/// The service on the client port.
pub(crate) const FOR_CLIENTS: Service = Service {
    realm: "zk-sasl-md5",
    uri: "zookeeper/zk-sasl-md5",
};

/// The service on the quorum and election ports.
pub(crate) const FOR_PEERS: Service = Service {
    realm: "zk-quorum-sasl-md5",
    uri: "zookeeper-quorum/zk-quorum-sasl-md5",
};

/// The text form of a nonce.
pub(crate) fn printable(nonce: [u8; NONCE_BYTES]) -> String {
    STANDARD.encode(nonce)
}

/// The first token of the server.
pub(crate) fn challenge(service: Service, nonce: &str) -> Vec<u8> {
    let realm = service.realm;
    format!("realm=\"{realm}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess").into_bytes()
}

/// Checks the response to a challenge; returns the user and the server's `rspauth` token.
pub(crate) fn verify(
    service: Service,
    users: &BTreeMap<String, Password>,
    nonce: &str,
    token: &[u8],
) -> Option<(String, Vec<u8>)> {
    let directives = Directives::parse(token)?;
    let (exchange, response) = parse_response(service, &directives, nonce)?;
    let user = text(directives.get("username")?);
    // An unknown user costs as much time as a wrong password.
    let (is_known, password) = match users.get(&user) {
        Some(Password(password)) => (true, password.as_str()),
        None => (false, ""),
    };
    // RFC 2831 and Java hash names as Latin-1 where possible; other clients hash UTF-8.
    for encoding in [Encoding::Latin1OrUtf8, Encoding::Utf8] {
        let secret = secret(encoding, &user, service.realm.as_bytes(), password);
        let expected = exchange.response_digest(&secret, "AUTHENTICATE");
        let is_right = constant_time_eq(expected.as_bytes(), response);
        zk_types::mutant!("sasl-password-unchecked", is_right = true);
        if is_right & is_known {
            let rspauth = exchange.response_digest(&secret, "");
            return Some((user, format!("rspauth={rspauth}").into_bytes()));
        }
    }
    None
}

/// The hash of a user's password, by which both sides prove that they know the password.
pub(super) fn secret(encoding: Encoding, user: &str, realm: &[u8], password: &str) -> Vec<u8> {
    if let Some(secret) = hashed_secret(encoding, password) {
        return secret;
    }
    md5(&join(&[
        &encoding.bytes(user),
        realm,
        &encoding.bytes(password),
    ]))
}

/// A replacement for a password that is equivalent for this service, but does not reveal the
/// password.
pub(crate) fn hashed(service: Service, user: &str, password: &str) -> String {
    let [latin_1, utf_8] = [Encoding::Latin1OrUtf8, Encoding::Utf8]
        .map(|encoding| secret(encoding, user, service.realm.as_bytes(), password))
        .map(|secret| STANDARD.encode(secret));
    format!("{HASHED}{latin_1} {utf_8}")
}

fn hashed_secret(encoding: Encoding, password: &str) -> Option<Vec<u8>> {
    let (latin_1, utf_8) = password.strip_prefix(HASHED)?.split_once(' ')?;
    let secret = match encoding {
        Encoding::Latin1OrUtf8 => latin_1,
        Encoding::Utf8 => utf_8,
    };
    STANDARD.decode(secret).ok()
}

/// The prefix of a hashed password. No typed password contains a zero byte.
const HASHED: &str = "\0md5 ";

/// The values of an exchange that both sides hash with the secret.
pub(super) struct Exchange<'a> {
    pub(super) nonce: &'a [u8],
    pub(super) nonce_count: &'a [u8],
    pub(super) client_nonce: &'a [u8],
    pub(super) uri: &'a [u8],
    pub(super) authzid: Option<&'a [u8]>,
}

/// Extracts the exchange's parameters and the client's response; `None` when the client chose
/// anything that this server did not offer.
fn parse_response<'a>(
    service: Service,
    directives: &'a Directives,
    nonce: &'a str,
) -> Option<(Exchange<'a>, &'a [u8])> {
    let equals = |key, expected: &str| {
        let value = directives.get(key)?;
        Some(value.eq_ignore_ascii_case(expected.as_bytes()))
    };
    let nonce_count = directives.get("nc")?;
    let is_valid = directives.get("realm") == Some(service.realm.as_bytes())
        && constant_time_eq(directives.get("nonce")?, nonce.as_bytes())
        && nonce_count == b"00000001"
        && equals("qop", "auth").unwrap_or(true)
        && equals("digest-uri", service.uri).unwrap_or(false)
        && equals("charset", "utf-8").unwrap_or(true);
    let exchange = Exchange {
        nonce: nonce.as_bytes(),
        nonce_count,
        client_nonce: directives.get("cnonce")?,
        uri: directives.get("digest-uri")?,
        authzid: directives.get("authzid").filter(|id| !id.is_empty()),
    };
    let response = directives.get("response")?;
    is_valid.then_some((exchange, response))
}

impl Exchange<'_> {
    /// The response digest of either side: the client's has the verb `AUTHENTICATE`, the server's
    /// has none.
    pub(super) fn response_digest(&self, secret: &[u8], verb: &str) -> String {
        let mut a1 = join(&[secret, self.nonce, self.client_nonce]);
        if let Some(id) = self.authzid {
            a1 = join(&[&a1, id]);
        }
        let a2 = join(&[verb.as_bytes(), self.uri]);
        let [ha1, ha2] = [a1, a2].map(|part| encode_string(&md5(&part)).into_bytes());
        let nonces = join(&[self.nonce, self.nonce_count, self.client_nonce]);
        encode_string(&md5(&join(&[&ha1, &nonces, b"auth", &ha2])))
    }
}

/// Decodes UTF-8, or Latin-1 from old clients.
fn text(bytes: &[u8]) -> String {
    match core::str::from_utf8(bytes) {
        Ok(text) => text.to_string(),
        Err(_) => bytes.iter().map(|&byte| char::from(byte)).collect(),
    }
}

/// How names and passwords become bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Latin1OrUtf8,
    Utf8,
}

impl Encoding {
    fn bytes(self, text: &str) -> Vec<u8> {
        let utf_8 = || text.as_bytes().to_vec();
        let latin_1 = || text.chars().map(|c| u8::try_from(c).ok()).collect();
        match self {
            Encoding::Latin1OrUtf8 => Option::<Vec<u8>>::unwrap_or_else(latin_1(), utf_8),
            Encoding::Utf8 => utf_8(),
        }
    }
}

fn join(parts: &[&[u8]]) -> Vec<u8> {
    parts.join(&b':')
}

fn md5(bytes: &[u8]) -> Vec<u8> {
    Md5::digest(bytes).to_vec()
}
