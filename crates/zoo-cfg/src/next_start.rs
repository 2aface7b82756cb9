//! Tells when a rewritten config file opens a port to more machines, or one that needs a key.
//!
//! A reconfiguration replaces the server's own line, and removes the keys that could contradict it,
//! such as `clientPortAddress`. Both files are read as a start reads them, so the comparison covers
//! every way to name an address.

use crate::listed_secure_port::adopt_listed_secure_port;
use crate::listen_host::is_loopback;
use crate::members::server_lines;
use crate::secure_port::{has_secure_port, secure_address};
use crate::server_config::{client_address, is_same_host};
use crate::{Settings, parse_properties};
use std::path::Path;
use text_file::read_file;
use zk_types::{ServerId, is_wildcard_host};

/// A host, or `None` for all addresses, and a port.
type Address = (Option<String>, u16);

/// Where a server would listen if it started now.
#[derive(Debug)]
pub struct NextStart {
    me: ServerId,
    plain: Option<Address>,
    secure: Option<Address>,
    /// The hosts of the quorum and election ports; empty for all addresses.
    peer_hosts: Vec<String>,
    has_key_store: bool,
}

impl NextStart {
    /// `None` if the server would not start with this config file.
    pub fn read(file: &Path, me: ServerId) -> Option<NextStart> {
        let properties = parse_properties(&read_file(file).ok()?).ok()?;
        let (mut settings, _) = Settings::resolve(&properties, &[]).ok()?;
        adopt_listed_secure_port(&mut settings, &read_file).ok()?;
        let entries = server_lines(&settings, &read_file).ok()?;
        let own = entries.iter().find(|entry| entry.line.id == me);
        let addresses = own.iter().flat_map(|own| &own.member.addresses);
        let mut peer_hosts: Vec<String> = addresses.map(|it| it.host.clone()).collect();
        if settings.is_on("quorumListenOnAllIPs") == Some(true)
            || peer_hosts.iter().any(|host| is_wildcard_host(host))
        {
            peer_hosts.clear();
        }
        let secure = secure_address(&settings).ok()?;
        // Without a plaintext port, this is the TLS port.
        let plain = Some(client_address(&settings, own.map(|own| &own.line)).ok()?);
        let plain = plain.filter(|plain| Some(plain) != secure.as_ref());
        let secure = secure.filter(|_| has_secure_port(&settings, plain.is_some()));
        let named = |(host, port): Address| (host.filter(|host| !is_wildcard_host(host)), port);
        Some(NextStart {
            me,
            plain: plain.map(named),
            secure: secure.map(named),
            peer_hosts,
            has_key_store: settings.get("ssl.keyStore.location").is_some(),
        })
    }

    /// A warning for each port that listens on an address where it did not in `before`. A new port
    /// is compared with the other one. This may look up host names.
    pub fn warnings_since(&self, before: &NextStart) -> Vec<String> {
        let (plain, secure) = (before.plain.as_ref(), before.secure.as_ref());
        let ports = [
            ("client port", &self.plain, plain.or(secure)),
            ("TLS client port", &self.secure, secure.or(plain)),
        ];
        let warnings = ports.into_iter().filter_map(|(name, now, before)| {
            let ((host, port), old) = (now.as_ref()?, before?.0.as_deref()?);
            let new = match host.as_deref() {
                Some(host) if is_covered(host, old) => return None,
                Some(host) => host,
                None => "all addresses",
            };
            let kept = if old.contains(':') {
                format!("[{old}]:{port}")
            } else {
                format!("{old}:{port}")
            };
            Some(format!(
                "from its next restart on, the {name} listens on {new} instead of only {old}, \
                 because the line server.{} now decides its address; to prevent that, run \
                 `reconfig -add` with `{kept}` for that port in the line",
                self.me
            ))
        });
        warnings
            .chain(self.peer_warning(&before.peer_hosts))
            .chain(self.plaintext_warning(before))
            .chain(self.key_store_warning(before))
            .collect()
    }

    fn plaintext_warning(&self, before: &NextStart) -> Option<String> {
        let (_, port) = self.plain.as_ref()?;
        let loses_tls = before.secure.is_some() && self.secure.is_none();
        (before.plain.is_none() || loses_tls).then(|| {
            format!(
                "the line server.{} now makes {port} a plaintext client port; if it is meant for \
                 TLS, set secureClientPort={port} before the next restart",
                self.me
            )
        })
    }

    fn key_store_warning(&self, before: &NextStart) -> Option<String> {
        let (_, port) = self.secure.as_ref()?;
        (before.secure.is_none() && !self.has_key_store).then(|| {
            format!(
                "the line server.{} now makes {port} a TLS port, but the config file has no \
                 ssl.keyStore.location; without a key store, the next start is refused",
                self.me
            )
        })
    }

    /// A reconfiguration never puts a wildcard in place of a host in the server's own line.
    fn peer_warning(&self, before: &[String]) -> Option<String> {
        let is_new = |host: &String| !before.iter().any(|old| is_covered(host, old));
        (!before.is_empty() && self.peer_hosts.iter().any(is_new)).then(|| {
            format!(
                "from its next restart on, the quorum and election ports listen on {} instead of \
                 only {}, because the line server.{} has changed",
                self.peer_hosts.join(" and "),
                before.join(" and "),
                self.me
            )
        })
    }
}

/// Whether a port on `host` is open to no more machines than one on `old`.
fn is_covered(host: &str, old: &str) -> bool {
    is_loopback(host) || is_same_host(host, old)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dynamic_config::write_members;
    use std::fs;
    use zk_types::Membership;

    /// The warnings when server 1, with these keys, gets `after` at the end of its line.
    fn warnings(keys: &str, before: &str, after: &str) -> Vec<String> {
        let (home, me) = (tempfile::tempdir().unwrap(), ServerId(1));
        let (file, data) = (home.path().join("zoo.cfg"), home.path().display());
        let lines = |own| format!("server.1=127.0.0.1:8:9{own}\nserver.2=b:8:9\n");
        fs::write(home.path().join("myid"), "1").unwrap();
        fs::write(&file, format!("dataDir={data}\n{keys}\n{}", lines(before))).unwrap();
        let hosts = NextStart::read(&file, me).unwrap();
        let members = Membership::parse(&(lines(after) + "version=7")).unwrap();
        write_members(&file, me, &members, true).unwrap();
        NextStart::read(&file, me).unwrap().warnings_since(&hosts)
    }

    const PLAIN: &str = "clientPort=1\nclientPortAddress=127.0.0.1";
    const SECURE: &str = "secureClientPort=2\nsecureClientPortAddress=127.0.0.1";

    #[test]
    fn every_way_to_widen_a_port_gives_a_warning() {
        let (plain, secure) = ("the client port listens on", "TLS client port listens on");
        for (keys, before, after, port, host) in [
            (PLAIN, "", ";10.0.0.1:1", plain, "10.0.0.1"),
            (SECURE, ";2", ";1", plain, "all addresses"),
            (PLAIN, "", ";127.0.0.1:1;2", secure, "all addresses"),
        ] {
            let expected = format!("{port} {host} instead of only 127.0.0.1");
            let mut warnings = warnings(keys, before, after);
            warnings.retain(|it| it.contains("listens on"));
            let is_right = matches!(&warnings[..], [only] if only.contains(&expected));
            assert!(is_right, "{keys} {before} {after}: {warnings:?}");
        }
        assert!(warnings("", ";[2001:db8::1]:1", ";3")[0].contains("`[2001:db8::1]:3`"));
        let peers = "election ports listen on 10.0.0.1 and 127.0.0.1 instead of only 127.0.0.1";
        assert!(warnings(PLAIN, "", "|10.0.0.1:8:9")[0].contains(peers));
    }

    #[test]
    fn a_tls_port_that_becomes_the_client_port_of_its_line_stays_tls() {
        let (home, me) = (tempfile::tempdir().unwrap(), ServerId(1));
        let (file, data) = (home.path().join("zoo.cfg"), home.path().display());
        let lines = |own| format!("server.1=a:8:9{own}\nserver.2=b:8:9\nserver.3=c:8:9\n");
        fs::write(home.path().join("myid"), "1").unwrap();
        for (keys, endings, host) in [
            ("", &[";;2", ";2"][..], None),
            ("", &[";1;2", ";2", ";2"], None),
            ("", &[";;2", "", ";2"], None),
            ("", &[";;[::1]:2", ";[::1]:2"], Some("::1")),
            ("", &[";1;[::1]:2", ";2"], Some("::1")),
            ("secureClientPort=2", &[";;3", ";2"], None),
            (SECURE, &[";;2", ";2"], Some("127.0.0.1")),
            ("secureClientPort=2", &[";;2", ";;2", ";2"], None),
        ] {
            for is_member in [true, false] {
                let first = lines(endings[0]);
                fs::write(&file, format!("dataDir={data}\n{keys}\n{first}")).unwrap();
                for (version, ending) in endings.iter().enumerate().skip(1) {
                    let members =
                        Membership::parse(&format!("{}version={version}", lines(*ending)));
                    write_members(&file, me, &members.unwrap(), is_member).unwrap();
                }
                let next = NextStart::read(&file, me).unwrap();
                let only_tls = (None, Some((host.map(str::to_owned), 2)));
                assert_eq!((next.plain, next.secure), only_tls, "{endings:?}");
            }
        }
    }

    #[test]
    fn a_first_plaintext_port_and_a_lost_tls_port_give_a_warning() {
        for (keys, before) in [("secureClientPort=2", ";2"), ("", ";;2"), ("", ";3;2")] {
            let warnings = warnings(keys, before, ";3");
            assert!(warnings[0].contains("3 a plaintext"), "{warnings:?}");
        }
    }

    #[test]
    fn a_first_tls_port_without_a_key_store_gives_a_warning() {
        assert!(warnings("", ";1", ";1;2")[0].contains("no ssl.keyStore.location"));
    }

    #[test]
    fn a_port_that_stays_or_narrows_gives_no_warning() {
        for (keys, before, after) in [
            (PLAIN, "", ""),
            (PLAIN, "", ";127.0.0.1:3"),
            (PLAIN, "", ";1"),
            (PLAIN, "", ";3"),
            ("clientPortAddress=::1", ";1", ";3"),
            ("clientPortAddress=::1", ";1", ""),
            ("", ";localhost:1", ";1"),
            ("", ";:1", ";1"),
            ("ssl.keyStore.location=/a.pem", ";;127.0.0.1:2", ";;2"),
            (SECURE, "", ";;2"),
            (SECURE, ";1;2", ";1;2"),
            ("clientPort=1\nclientPortAddress=", "", ";1"),
            ("clientPort=1\nssl.keyStore.location=/a.pem", "", ";1;2"),
            ("", ";1", ";10.0.0.1:1"),
            ("", ";10.0.0.1:1", ";127.0.0.1:1"),
            (SECURE, "", ";2"),
            (
                "clientPort=1\nquorumListenOnAllIPs=true",
                "",
                "|10.0.0.1:8:9",
            ),
        ] {
            assert_eq!(warnings(keys, before, after), [""; 0], "{keys} {after}");
        }
    }
}
