//! Identities of the scheme `ip`: an address or a subnet.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// A subnet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Range {
    address: IpAddr,
    bits: u32,
}

impl Range {
    /// Parses an IPv4 or IPv6 address with an optional `/bits` suffix.
    ///
    /// Source: `client-protocol.md` §8.3.
    pub(crate) fn parse(text: &str) -> Option<Range> {
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(bits)),
            None => (text, None),
        };
        let (address, bits_max) = if address.contains(':') {
            (IpAddr::V6(parse_v6(address)?), 128)
        } else {
            (IpAddr::V4(parse_v4(address)?), 32)
        };
        let bits = match bits {
            Some(bits) => parse_digits(bits)?,
            None => bits_max,
        };
        (bits <= bits_max).then_some(Range { address, bits })
    }

    /// Whether the subnet contains a client's address.
    pub(crate) fn covers(self, address: IpAddr) -> bool {
        let shared = match (self.address, address.to_canonical()) {
            (IpAddr::V4(ours), IpAddr::V4(theirs)) => {
                (u32::from(ours) ^ u32::from(theirs)).leading_zeros()
            }
            (IpAddr::V6(ours), IpAddr::V6(theirs)) => {
                (u128::from(ours) ^ u128::from(theirs)).leading_zeros()
            }
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return false,
        };
        zk_types::mutant!("subnet-one-bit-wider", shared = shared + 1);
        shared >= self.bits
    }
}

/// Four decimal numbers; leading zeros are allowed, as they are in Apache.
fn parse_v4(text: &str) -> Option<Ipv4Addr> {
    let mut octets = [0; 4];
    let mut parts = text.split('.');
    for octet in &mut octets {
        *octet = u8::try_from(parse_digits(parts.next()?)?).ok()?;
    }
    parts.next().is_none().then(|| Ipv4Addr::from(octets))
}

/// Rejects an embedded IPv4 address.
fn parse_v6(text: &str) -> Option<Ipv6Addr> {
    if text.contains('.') {
        None
    } else {
        text.parse().ok()
    }
}

fn parse_digits(text: &str) -> Option<u32> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_an_address_with_or_without_bits() {
        for text in [
            "1.2.3.4",
            "0.0.0.0/0",
            "10.0.0.0/8",
            "::1",
            "fe80::/10",
            "1:2:3:4:5:6:7:8/128",
        ] {
            assert!(Range::parse(text).is_some(), "{text}");
        }
        for text in [
            "",
            "1.2.3",
            "1.2.3.4.5",
            "1.2.3.256",
            "1.2.3.4/33",
            "1.2.3.4/",
            "1.2.3.4/-1",
            "a.b.c.d",
            "::/129",
            "::ffff:1.2.3.4",
            "1::2::3",
            "1.2.3.4/+8",
            "fe80::1%eth0",
            "1.2.3.4/8/8",
        ] {
            assert!(Range::parse(text).is_none(), "{text}");
        }
    }

    fn covers(range: &str, address: &str) -> bool {
        let range = Range::parse(range).expect("valid test input");
        range.covers(address.parse().expect("valid test input"))
    }

    #[test]
    fn a_range_covers_the_addresses_that_share_its_bits() {
        for (range, address) in [
            ("1.2.3.4", "1.2.3.4"),
            ("1.2.3.4", "::ffff:1.2.3.4"),
            ("10.1.2.3/8", "10.200.0.1"),
            ("0.0.0.0/0", "255.255.255.255"),
            ("192.168.1.128/25", "192.168.1.200"),
            ("::/0", "::1"),
            ("fe80::/10", "febf::1"),
        ] {
            assert!(covers(range, address), "{range} {address}");
        }
        for (range, address) in [
            ("1.2.3.4", "1.2.3.5"),
            ("10.0.0.0/8", "11.0.0.0"),
            ("192.168.1.128/25", "192.168.1.127"),
            ("0.0.0.0/0", "::1"),
            ("::/0", "1.2.3.4"),
            ("fe80::/10", "fec0::1"),
        ] {
            assert!(!covers(range, address), "{range} {address}");
        }
    }
}
