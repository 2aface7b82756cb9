//! The hosts that a certificate names.
//!
//! Source: ZooKeeper `ZKHostnameVerifier`.

use crate::asn1::{SEQUENCE, encode};
use crate::certificate::{ADDRESS, ALTERNATIVE_NAMES, Certificate, DNS};
use crate::subject::values_of;
use der::asn1::ObjectIdentifier;
use std::fmt;
use std::net::IpAddr;

#[derive(Clone, Debug, Default)]
pub(crate) struct HostNames {
    pub(crate) hosts: Vec<String>,
    pub(crate) addresses: Vec<IpAddr>,
}

impl HostNames {
    /// The DNS names and IP addresses among the alternative names, or the common name if there are
    /// none.
    pub(crate) fn of(certificate: &Certificate<'_>) -> HostNames {
        HostNames::with_subject(certificate, certificate.subject)
    }

    /// Like [`HostNames::of`], but takes the common name from `subject`.
    pub(crate) fn with_subject(certificate: &Certificate<'_>, subject: &[u8]) -> HostNames {
        let Ok(mut names) = HostNames::alternative(certificate) else {
            return HostNames::default();
        };
        if names.is_empty()
            && let Some(common) = values_of(subject, COMMON_NAME).pop()
        {
            let is_of_host = |char: char| char.is_ascii_alphanumeric() || "-._*".contains(char);
            if let Ok(address) = common.parse() {
                names.addresses.push(address);
            } else if !common.is_empty() && common.chars().all(is_of_host) {
                names.hosts.push(common);
            }
        }
        names
    }

    /// The DNS names and IP addresses among the alternative names.
    pub(crate) fn alternative(certificate: &Certificate<'_>) -> Result<HostNames, &'static str> {
        let mut names = HostNames::default();
        for (form, name) in certificate.members(ALTERNATIVE_NAMES)? {
            if form == DNS {
                names.hosts.push(String::from_utf8_lossy(name).into_owned());
            } else if form == ADDRESS {
                let v4 = <[u8; 4]>::try_from(name).map(IpAddr::from);
                let v6 = <[u8; 16]>::try_from(name).map(IpAddr::from);
                names.addresses.extend(v4.or(v6));
            }
        }
        Ok(names)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.addresses.is_empty()
    }

    /// Whether there is an address, or a name with a domain.
    pub(crate) fn is_qualified(&self) -> bool {
        !self.addresses.is_empty() || self.hosts.iter().any(|host| host.contains('.'))
    }

    /// Whether one of the names matches a host name or an address, without a DNS lookup.
    pub(crate) fn matches(&self, host: &str) -> bool {
        match address_of(host) {
            Some(address) => self.addresses.contains(&address),
            None => self.hosts.iter().any(|name| matches(name, host)),
        }
    }

    /// As the value of a `SubjectAltName` extension.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let hosts = self
            .hosts
            .iter()
            .map(|host| encode(DNS, &[host.as_bytes()]));
        let addresses = self.addresses.iter().map(|address| match address {
            IpAddr::V4(address) => encode(ADDRESS, &[&address.octets()]),
            IpAddr::V6(address) => encode(ADDRESS, &[&address.octets()]),
        });
        encode(
            SEQUENCE,
            &[&hosts.chain(addresses).flatten().collect::<Vec<u8>>()],
        )
    }
}

impl fmt::Display for HostNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return f.write_str("no host");
        }
        let hosts = self
            .hosts
            .iter()
            .map(|host| host.replace(char::is_control, "?"));
        let addresses = self.addresses.iter().map(IpAddr::to_string);
        f.write_str(&hosts.chain(addresses).collect::<Vec<_>>().join(", "))
    }
}

pub(crate) fn address_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// A star in the first label stands for all or part of that label.
fn matches(name: &str, host: &str) -> bool {
    let normal = |name: &str| name.trim_end_matches('.').to_ascii_lowercase();
    let (name, host) = (normal(name), normal(host));
    match name.split_once('*') {
        Some((before, after)) if !before.contains('.') => host
            .strip_circumfix(before, after)
            .is_some_and(|starred| !starred.contains('.')),
        _ => name == host,
    }
}

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_at_most_one_label() {
        assert!(matches("zk1.example.org", "ZK1.example.org."));
        for name in ["*.example.org", "zk*.example.org", "*1.example.org"] {
            assert!(matches(name, "zk1.example.org"), "{name}");
            for host in ["example.org", "a.zk1.example.org", "zk1.example.com"] {
                assert!(!matches(name, host), "{name} for {host}");
            }
        }
        assert!(matches("*.zk-headless", "zk-0.zk-headless"));
        assert!(!matches("zk1.*.org", "zk1.example.org"));
        assert!(!matches("zk*k.example.org", "zk.example.org"));
    }

    #[test]
    fn a_host_name_never_matches_an_address() {
        let names = HostNames {
            hosts: vec!["*.0.0.1".to_owned(), "10.0.0.1".to_owned()],
            addresses: vec!["::1".parse().unwrap()],
        };
        assert!(!names.matches("10.0.0.1"));
        assert!(names.matches("[0:0::1]"));
    }
}
