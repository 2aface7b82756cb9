//! Matches a certificate with a host when one has a name and the other an address.
//!
//! The owner of a DNS name can point it at any address. So a certificate's name is resolved only to
//! confirm the connection's source address, and never to decide whether it belongs to a member.
//!
//! Source: ZooKeeper `ZKTrustManager`.

use crate::names::{HostNames, address_of};
use std::io;
use std::net::{IpAddr, ToSocketAddrs};

pub(crate) trait Dns {
    fn addresses(&self, host: &str) -> Vec<IpAddr>;
    fn name(&self, address: IpAddr) -> Option<String>;
}

/// The system's resolver. It blocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resolver {
    pub(crate) allows_reverse: bool,
}

impl Dns for Resolver {
    fn addresses(&self, host: &str) -> Vec<IpAddr> {
        let found = (host, 0).to_socket_addrs().into_iter().flatten();
        found.map(|address| address.ip()).collect()
    }

    #[cfg(not(feature = "system"))]
    fn name(&self, _: IpAddr) -> Option<String> {
        None
    }

    #[cfg(feature = "system")]
    fn name(&self, address: IpAddr) -> Option<String> {
        self.allows_reverse
            .then(|| dns_lookup::lookup_addr(&address).ok())?
    }
}

/// Whether a certificate names a configured host, an address of that host, or the name of that
/// address.
pub(crate) fn matches_host(names: &HostNames, host: &str, dns: &impl Dns) -> bool {
    names.matches(host)
        || match address_of(host) {
            Some(_) if names.hosts.is_empty() => false,
            Some(address) => dns.name(address).is_some_and(|name| names.matches(&name)),
            None if names.addresses.is_empty() => false,
            None => dns
                .addresses(host)
                .iter()
                .any(|it| names.addresses.contains(it)),
        }
}

/// The part of [`crate::Acceptor::check_host`] that needs DNS.
#[derive(Debug)]
#[must_use = "the connection is not authenticated until the lookup succeeds"]
pub struct HostLookup {
    pub(crate) names: HostNames,
    pub(crate) from: IpAddr,
    pub(crate) expected: Expected,
    pub(crate) resolver: Resolver,
}

/// The kind of peer that the port accepts.
#[derive(Debug)]
pub(crate) enum Expected {
    Client,
    /// A member with one of these hosts.
    Member(Vec<String>),
    /// A member with one of these hosts, or a server that is about to join.
    MemberOrNew(Vec<String>),
}

impl HostLookup {
    /// Makes the DNS queries, which may block for seconds.
    ///
    /// # Errors
    /// When the certificate does not match. Close the connection then.
    pub fn run(self) -> io::Result<()> {
        self.succeeds(&self.resolver).ok_or_else(|| self.refusal())
    }

    fn succeeds(&self, dns: &impl Dns) -> bool {
        let HostLookup { names, from, .. } = self;
        let cert_matches_source = || matches_host(names, &from.to_string(), dns);
        let resolves_to_source = || {
            let hosts = names.hosts.iter().filter(|host| !host.contains('*'));
            // With `allowReverseDnsLookup=false`, DNS must not vouch for a name that no member has.
            self.resolver.allows_reverse
                && hosts
                    .take(LOOKUPS_MAX)
                    .any(|host| dns.addresses(host).contains(from))
        };
        let cert_matches_member =
            |members: &[String]| members.iter().any(|host| matches_host(names, host, dns));
        let is_source = |host: &String| match address_of(host) {
            Some(address) => address == *from,
            None => dns.addresses(host).contains(from),
        };
        match &self.expected {
            Expected::Client => cert_matches_source(),
            Expected::Member(members) => {
                cert_matches_member(members)
                    || (members.iter().any(is_source)
                        && (cert_matches_source() || resolves_to_source()))
            }
            Expected::MemberOrNew(members) => {
                cert_matches_source() || resolves_to_source() || cert_matches_member(members)
            }
        }
    }

    pub(crate) fn refusal(&self) -> io::Error {
        let HostLookup { names, from, .. } = self;
        let remedy = "issue a certificate for the host in its server.N line, or set \
                      ssl.quorum.clientHostnameVerification=false";
        io::Error::other(match self.expected {
            Expected::Client => {
                format!("its certificate is for {names}, not for its address {from}")
            }
            Expected::Member(_) => {
                format!("its certificate is for {names}, not for a member's host; {remedy}")
            }
            Expected::MemberOrNew(_) => format!(
                "its certificate is for {names}, not for a member's host or its address {from}; {remedy}"
            ),
        })
    }
}

/// How many of a certificate's names are resolved.
const LOOKUPS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    /// Only 10.0.0.1 has reverse DNS, and the owner of `evil.test` points it at that address.
    struct FakeDns;

    impl Dns for FakeDns {
        fn addresses(&self, host: &str) -> Vec<IpAddr> {
            let last = match host {
                "zk1.test" | "evil.test" => 1,
                "zk2.test" | "alias.test" => 2,
                "new.test" => 4,
                _ => return Vec::new(),
            };
            vec![[10, 0, 0, last].into()]
        }

        fn name(&self, address: IpAddr) -> Option<String> {
            (address == IpAddr::from([10, 0, 0, 1])).then(|| "zk1.test".to_owned())
        }
    }

    fn admits(name: &str, from: u8, expected: Expected) -> bool {
        lookup(name, from, expected).succeeds(&FakeDns)
    }

    fn lookup(name: &str, from: u8, expected: Expected) -> HostLookup {
        let mut names = HostNames::default();
        match address_of(name) {
            Some(address) => names.addresses.push(address),
            None => names.hosts.push(name.to_owned()),
        }
        HostLookup {
            names,
            from: [10, 0, 0, from].into(),
            expected,
            resolver: Resolver {
                allows_reverse: true,
            },
        }
    }

    #[test]
    fn a_dialling_server_must_match_a_member_or_its_source_address() {
        let members = || vec!["10.0.0.1".to_owned(), "zk2.test".to_owned()];
        for (name, from, is_member, may_join) in [
            ("10.0.0.1", 9, true, true),
            ("zk1.test", 9, true, true),
            ("zk2.test", 9, true, true),
            ("10.0.0.2", 9, true, true),
            ("alias.test", 2, true, true),
            ("alias.test", 9, false, false),
            ("new.test", 4, false, true),
            ("10.0.0.4", 4, false, true),
            ("new.test", 2, false, false),
            ("evil.test", 9, false, false),
            ("unknown.test", 1, false, false),
        ] {
            let outcomes = [
                Expected::Member(members()),
                Expected::MemberOrNew(members()),
            ];
            let outcomes = outcomes.map(|expected| admits(name, from, expected));
            assert_eq!(outcomes, [is_member, may_join], "{name} from {from}");
        }
    }

    #[test]
    fn without_reverse_lookups_only_the_hosts_of_members_are_resolved() {
        let members = || vec!["zk2.test".to_owned()];
        for (name, is_admitted) in [
            ("alias.test", false),
            ("zk2.test", true),
            ("10.0.0.2", true),
        ] {
            for expected in [
                Expected::Member(members()),
                Expected::MemberOrNew(members()),
            ] {
                let mut lookup = lookup(name, 2, expected);
                lookup.resolver.allows_reverse = false;
                assert_eq!(lookup.succeeds(&FakeDns), is_admitted, "{name}");
            }
        }
    }

    #[test]
    fn a_client_is_matched_by_its_address_or_by_reverse_dns() {
        assert!(admits("10.0.0.2", 2, Expected::Client));
        assert!(admits("*.test", 1, Expected::Client));
        assert!(!admits("zk2.test", 2, Expected::Client));
    }
}
