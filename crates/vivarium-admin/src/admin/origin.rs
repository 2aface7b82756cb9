//! Checks of the address under which a request came.
//!
//! They prevent DNS rebinding: a web page can point its own host name at this machine, and a
//! browser would then let it read the responses. The `Host` header still has the page's host name.

use std::net::IpAddr;

/// Whether only this machine reaches a port on `host`.
pub(super) fn is_loopback(host: Option<&str>) -> bool {
    host.is_some_and(|host| {
        let ip = host.parse::<IpAddr>();
        ip.map_or(host == "localhost", |ip| ip.is_loopback())
    })
}

/// Whether the `Host` header is an IP address, `localhost` or absent. DNS rebinding can produce
/// none of these.
pub(super) fn is_safe_host_header(host: Option<&str>) -> bool {
    let Some(host) = host else {
        return true;
    };
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_matches(['[', ']']);
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_host_names_are_rejected() {
        for host in [
            "localhost:8080",
            "LOCALHOST",
            "127.0.0.1:1",
            "[::1]:8080",
            "[::1]",
            "10.0.0.1",
        ] {
            assert!(is_safe_host_header(Some(host)), "{host}");
        }
        for host in [
            "evil.example:8080",
            "localhost.evil.example",
            "",
            "127.0.0.1.evil.example",
        ] {
            assert!(!is_safe_host_header(Some(host)), "{host}");
        }
        assert!(is_safe_host_header(None));
    }

    #[test]
    fn only_loopback_addresses_are_local() {
        for (host, is_local) in [
            (Some("127.0.0.1"), true),
            (Some("::1"), true),
            (Some("localhost"), true),
            (Some("10.0.0.1"), false),
            (Some("zoo1"), false),
            (None, false),
        ] {
            assert_eq!(is_loopback(host), is_local, "{host:?}");
        }
    }
}
