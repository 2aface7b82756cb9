//! The address that a port binds to. An empty one means loopback: a template with an unset variable
//! must not open a port to other machines.

use super::settings::{Settings, Warning};
use std::net::IpAddr;
use zk_types::{Member, is_wildcard_host};

pub(crate) const LOOPBACK: &str = "127.0.0.1";

const KEYS: [&str; 4] = [
    "clientPortAddress",
    "secureClientPortAddress",
    "metricsProvider.httpHost",
    "admin.serverAddress",
];

/// The host that `key` names; `None` if the key is not set, or stands for all addresses.
pub(crate) fn listen_host<'s>(settings: &'s Settings, key: &str) -> Option<&'s str> {
    match settings.value(key)? {
        host if is_empty_host(host) => Some(LOOPBACK),
        host if is_wildcard_host(host) => None,
        host => Some(host.trim_matches(['[', ']'])),
    }
}

/// The host of a port in this server's `server.N` line. If the line names none, `key` applies.
pub(crate) fn listed_host<'h>(settings: &'h Settings, key: &str, listed: &'h str) -> &'h str {
    let named = listen_host(settings, key).filter(|_| is_wildcard_host(listed));
    named.unwrap_or(listed)
}

pub(crate) fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    address.is_ok_and(|it| it.is_loopback()) || host.eq_ignore_ascii_case("localhost")
}

pub(crate) fn has_empty_host(settings: &Settings, key: &str) -> bool {
    settings.value(key).is_some_and(is_empty_host)
}

pub(crate) fn is_empty_host(host: &str) -> bool {
    host.trim_matches(['[', ']', ' ', '\t']).is_empty()
}

/// Fills in the empty client hosts of a `server.N` line, as in `zk1:2888:3888;:2181`.
pub(crate) fn with_client_hosts(line: &str) -> String {
    line.replace(";:", &format!(";{LOOPBACK}:"))
}

/// A warning for each key with an empty address.
pub(crate) fn empty_host_warnings(settings: &Settings) -> impl Iterator<Item = Warning> {
    KEYS.into_iter().filter_map(|key| {
        let (host, place) = settings.get(key)?;
        is_empty_host(host).then(|| empty_host_warning(&format!("{place}: {key}")))
    })
}

/// A warning for each port that this server's line opens to all, but that a key keeps on loopback.
/// A reconfiguration sets that key even for `0.0.0.0`, because that is also how the log stores
/// a line without a host.
pub(crate) fn kept_host_warnings(settings: &Settings, own: &Member) -> Vec<Warning> {
    let listed = own.client.iter().chain(&own.secure_client);
    let ports = listed
        .filter(|it| is_wildcard_host(&it.host))
        .map(|it| it.port);
    let warnings = ports.filter_map(|port| {
        let key = match settings.number("secureClientPort") == Some(port.into()) {
            true => "secureClientPortAddress",
            false => "clientPortAddress",
        };
        let host = settings.value(key).filter(|it| is_loopback(it))?;
        Some(Warning::actionable(format!(
            "{key} keeps port {port} on {host}, although this server's server.N line stands for all \
             addresses; delete the key to open the port, or name that host in the line"
        )))
    });
    warnings.collect()
}

pub(crate) fn empty_host_warning(subject: &str) -> Warning {
    Warning::actionable(format!(
        "{subject} is empty, which means loopback ({LOOPBACK}); to accept connections from other \
         machines, set an address, or 0.0.0.0 for all"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{STANDALONE, build};
    use crate::{Place, secure_port::secure_address};

    #[test]
    fn an_empty_address_means_loopback_with_a_warning() {
        for key in KEYS {
            let (_, warnings) = build(&format!("{STANDALONE}{key}=\n")).unwrap();
            let expected = format!("line 3: {key} is empty");
            assert!(
                warnings.iter().any(|it| it.text.starts_with(&expected)),
                "{key}"
            );
        }
        for lines in [
            "clientPort=9\nclientPortAddress=",
            "clientPort=9\nclientPortAddress=[]",
            "clientPort=9\nclientPortAddress=\nserver.1=a:1:2;9",
            "clientPortAddress=\nserver.1=a:1:2;9",
            "server.1=a:1:2;:9",
            "secureClientPort=9\nsecureClientPortAddress=",
        ] {
            let (config, warnings) = build(&format!("dataDir=/d\n{lines}\n")).unwrap();
            assert_eq!(config.client_host.as_deref(), Some(LOOPBACK), "{lines}");
            assert!(
                warnings.iter().any(|it| it.text.contains("is empty")),
                "{lines}"
            );
        }
    }

    #[test]
    fn a_loopback_address_beside_a_line_without_a_host_is_refused_if_it_has_its_own_port() {
        let file = "dataDir=/d\nclientPortAddress=127.0.0.1\nserver.1=a:1:2;9\n";
        assert_eq!(build(file).unwrap().0.client_host.unwrap(), LOOPBACK);
        let error = build(&format!("{file}clientPort=9\n")).unwrap_err();
        assert!(error.to_string().contains("but 0.0.0.0:9"), "{error}");
    }

    #[test]
    fn a_key_that_keeps_a_listed_port_on_loopback_is_named_at_each_start() {
        let warns = |lines: &str| {
            let (_, warnings) = build(&format!("dataDir=/d\n{lines}\n")).unwrap();
            (warnings.iter()).any(|it| it.matters && it.text.contains("PortAddress keeps"))
        };
        assert!(warns(
            "clientPortAddress=localhost\nserver.1=a:1:2;0.0.0.0:9"
        ));
        assert!(warns(
            "secureClientPort=8\nsecureClientPortAddress=::1\nserver.1=a:1:2;9;8"
        ));
        assert!(!warns("clientPortAddress=localhost\nclientPort=9"));
        assert!(!warns("server.1=a:1:2;localhost:9"));
        let only_tls = "secureClientPort=9\nserver.1=a:1:2;9";
        assert!(warns(&format!("{only_tls}\nsecureClientPortAddress=::1")));
        assert!(!warns(&format!("{only_tls}\nclientPortAddress=::1")));
    }

    #[test]
    fn an_empty_address_needs_no_port() {
        let mut settings = Settings::default();
        settings.set("secureClientPortAddress", "", Place::Define);
        assert_eq!(secure_address(&settings), Ok(None));
    }
}
