//! The `key=value` lists of DIGEST-MD5. Source: RFC 2831 §7.1.

use super::TOKEN_BYTES_MAX;
use alloc::string::String;
use alloc::vec::Vec;

/// The directives of one token, without repetitions.
#[derive(Debug, Default)]
pub(super) struct Directives {
    all: Vec<(String, Vec<u8>)>,
}

impl Directives {
    /// Parses a token; `None` for a malformed list, two values for one key, or a token that is too
    /// long: each key is compared with all before it, and a packet between servers has room for
    /// thousands.
    pub(super) fn parse(token: &[u8]) -> Option<Directives> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let mut rest = Cursor { bytes: token };
        let mut found = Directives::default();
        loop {
            rest.skip(|byte| byte == b',' || is_whitespace(byte));
            if rest.bytes.is_empty() {
                return Some(found);
            }
            let key = rest.take_until(|byte| byte == b'=' || is_whitespace(byte));
            rest.skip(is_whitespace);
            rest.expect(b'=')?;
            rest.skip(is_whitespace);
            let value = if rest.bytes.first() == Some(&b'"') {
                rest.quoted()?
            } else {
                let is_end = |byte| byte == b',' || is_whitespace(byte);
                rest.take_until(is_end).to_vec()
            };
            rest.skip(is_whitespace);
            if !rest.bytes.is_empty() {
                rest.expect(b',')?;
            }
            let key = core::str::from_utf8(key).ok()?.to_ascii_lowercase();
            match found.get(&key) {
                None => found.all.push((key, value)),
                Some(before) if before == value => {}
                Some(_) => return None,
            }
        }
    }

    /// The value of a key.
    pub(super) fn get(&self, key: &str) -> Option<&[u8]> {
        let (_, value) = self.all.iter().find(|(known, _)| known == key)?;
        Some(value)
    }
}

struct Cursor<'a> {
    bytes: &'a [u8],
}

impl<'a> Cursor<'a> {
    fn skip(&mut self, is_skipped: impl Fn(u8) -> bool) {
        self.take_until(|byte| !is_skipped(byte));
    }

    fn take_until(&mut self, is_end: impl Fn(u8) -> bool) -> &'a [u8] {
        let end = self.bytes.iter().position(|&byte| is_end(byte));
        let (taken, rest) = self.bytes.split_at(end.unwrap_or(self.bytes.len()));
        self.bytes = rest;
        taken
    }

    fn expect(&mut self, wanted: u8) -> Option<()> {
        let (&first, rest) = self.bytes.split_first()?;
        self.bytes = rest;
        (first == wanted).then_some(())
    }

    /// The text between quotes; a backslash escapes the next byte.
    fn quoted(&mut self) -> Option<Vec<u8>> {
        self.expect(b'"')?;
        let mut value = Vec::new();
        loop {
            let (&first, rest) = self.bytes.split_first()?;
            self.bytes = rest;
            match first {
                b'"' => return Some(value),
                b'\\' => {
                    let (&escaped, rest) = self.bytes.split_first()?;
                    self.bytes = rest;
                    value.push(escaped);
                }
                other => value.push(other),
            }
        }
    }
}

fn is_whitespace(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn value(token: &[u8], key: &str) -> Option<Vec<u8>> {
        Directives::parse(token)?.get(key).map(<[u8]>::to_vec)
    }

    #[test]
    fn values_may_be_bare_or_quoted() {
        let token = br#"charset=utf-8, username="a,b=\"c\\" , nc=00000001,,REALM="""#;
        assert_eq!(value(token, "charset"), Some(b"utf-8".to_vec()));
        assert_eq!(value(token, "username"), Some(br#"a,b="c\"#.to_vec()));
        assert_eq!(value(token, "nc"), Some(b"00000001".to_vec()));
        assert_eq!(value(token, "realm"), Some(Vec::new()));
        assert_eq!(value(token, "qop"), None);
    }

    #[test]
    fn a_repeated_key_must_have_the_same_value() {
        assert_eq!(value(b"nc=1,nc=1", "nc"), Some(b"1".to_vec()));
        assert!(Directives::parse(b"nc=1,nc=2").is_none());
    }

    #[test]
    fn a_malformed_list_is_rejected() {
        for token in [
            &b"a"[..],
            b"a=\"b",
            b"a=\"b\\",
            b"a=\"b\"c",
            b"a b",
            b"\xff=1",
        ] {
            assert!(Directives::parse(token).is_none(), "{token:?}");
        }
        assert!(Directives::parse(b"").is_some());
    }

    #[test]
    fn a_list_that_is_too_long_is_refused() {
        let longest = [&b"a=\""[..], &[b'x'; TOKEN_BYTES_MAX - 4], b"\""].concat();
        assert!(Directives::parse(&longest).is_some());
        assert!(Directives::parse(&[&longest[..], b","].concat()).is_none());
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_bytes_are_read_or_refused(token in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Directives::parse(&token);
        }

        #[test]
        fn quoted_values_round_trip(text in proptest::collection::vec(any::<u8>(), 0..50)) {
            let mut token = b"key=\"".to_vec();
            for &byte in &text {
                if matches!(byte, b'"' | b'\\') {
                    token.push(b'\\');
                }
                token.push(byte);
            }
            token.push(b'"');
            prop_assert_eq!(value(&token, "key"), Some(text));
        }
    }
}
