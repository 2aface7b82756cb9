//! SASL DIGEST-MD5, written from RFC 2831.

use md5::{Digest, Md5};

/// The realm and the `digest-uri` of the client port.
pub const FOR_CLIENTS: (&str, &str) = ("zk-sasl-md5", "zookeeper/zk-sasl-md5");

/// The same for the quorum and election ports.
pub const FOR_PEERS: (&str, &str) = ("zk-quorum-sasl-md5", "zookeeper-quorum/zk-quorum-sasl-md5");

/// The `nc` of the first response to a challenge.
const FIRST: &str = "00000001";

/// A client's response to a challenge, without the hash.
#[derive(Clone, Copy, Debug)]
pub struct Response<'a> {
    pub user: &'a str,
    pub realm: &'a str,
    pub uri: &'a str,
    pub nonce: &'a str,
    pub count: &'a str,
    pub cnonce: &'a str,
    pub authzid: Option<&'a str>,
}

impl<'a> Response<'a> {
    /// A correct response.
    pub fn new((realm, uri): (&'a str, &'a str), user: &'a str, nonce: &'a str) -> Self {
        Response {
            user,
            realm,
            uri,
            nonce,
            count: FIRST,
            cnonce: "cnonce",
            authzid: None,
        }
    }

    /// The response in a token, and its hash.
    pub(super) fn read(token: &'a [u8]) -> Option<(Self, &'a str)> {
        let get = |key| directive(token, key);
        let response = Response {
            user: get("username")?,
            realm: get("realm")?,
            uri: get("digest-uri")?,
            nonce: get("nonce")?,
            count: get("nc")?,
            cnonce: get("cnonce")?,
            authzid: get("authzid"),
        };
        Some((response, get("response")?))
    }

    /// Whether this is the first response to this challenge of the client port.
    pub(super) fn answers(&self, nonce: &str) -> bool {
        (self.realm, self.uri) == FOR_CLIENTS && self.nonce == nonce && self.count == FIRST
    }

    /// The token of a client that knows this password.
    pub fn token(&self, password: &str) -> Vec<u8> {
        let Response {
            user,
            realm,
            uri,
            nonce,
            count,
            cnonce,
            authzid,
        } = self;
        let hash = self.hash(password, "AUTHENTICATE");
        let authzid = authzid.map_or_default(|id| format!(",authzid=\"{id}\""));
        let token = format!(
            "username=\"{user}\",realm=\"{realm}\",nonce=\"{nonce}\",nc={count},cnonce=\"{cnonce}\",\
             digest-uri=\"{uri}\",response={hash},qop=auth{authzid}"
        );
        token.into_bytes()
    }

    /// The client's hash has the method `AUTHENTICATE`, the server's has none.
    pub(super) fn hash(&self, password: &str, method: &str) -> String {
        let Response { nonce, cnonce, .. } = self;
        let mut a1 = Md5::digest(format!("{}:{}:{password}", self.user, self.realm)).to_vec();
        a1.extend(format!(":{nonce}:{cnonce}").bytes());
        a1.extend(
            self.authzid
                .iter()
                .flat_map(|id| format!(":{id}").into_bytes()),
        );
        let (a1, a2) = (hex(a1), hex(format!("{method}:{}", self.uri)));
        hex(format!("{a1}:{nonce}:{}:{cnonce}:auth:{a2}", self.count))
    }
}

/// The value of a directive. No value in a run contains a comma or a quote.
pub fn directive<'t>(token: &'t [u8], key: &str) -> Option<&'t str> {
    let mut directives = str::from_utf8(token).ok()?.split(',');
    let value = directives.find_map(|each| each.strip_prefix(key)?.strip_prefix('='))?;
    Some(value.trim_matches('"'))
}

fn hex(bytes: impl AsRef<[u8]>) -> String {
    format!("{:032x}", u128::from_be_bytes(Md5::digest(bytes).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hashes_are_those_of_the_example_in_the_rfc() {
        let service = ("elwood.innosoft.com", "imap/elwood.innosoft.com");
        let response = Response {
            cnonce: "OA6MHXh6VqTrRk",
            ..Response::new(service, "chris", "OA6MG9tEQGm2hh")
        };
        let token = response.token("secret");
        let (read, hash) = Response::read(&token).unwrap();
        assert_eq!(hash, "d388dad90d4bbd760a152321f2143af7");
        assert_eq!(read.hash("secret", ""), "ea40f60335c427b5527b84dbabcdfffd");
    }
}
