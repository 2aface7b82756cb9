//! Parses ZooKeeper connect strings.

use zk_types::{PathError, ZnodePath};

/// The parts of a connection string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// Servers as `host:port`. Names are resolved on each connection attempt.
    pub servers: Vec<String>,
    /// The node that the client sees as the root.
    pub chroot: Option<ZnodePath>,
}

/// Why a connect string is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The connection string names no server.
    #[error("the connect string contains no server")]
    Empty,
    /// A port is not a number from 1 to 65535.
    #[error("`{0}` has no valid port")]
    Port(String),
    /// The chroot is not a valid path.
    #[error("invalid chroot: {0}")]
    Chroot(PathError),
}

impl Addresses {
    /// Parses `host:port,host:port/chroot`. The port defaults to 2181. An IPv6 address with a port
    /// needs brackets.
    ///
    /// # Errors
    /// See [`AddressError`].
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        let (servers, chroot) = match text.find('/') {
            None => (text, None),
            Some(at) => (&text[..at], Some(&text[at..])),
        };
        let chroot = chroot
            .map(ZnodePath::parse)
            .transpose()
            .map_err(AddressError::Chroot)?;
        let servers = servers
            .split(',')
            .map(str::trim)
            .filter(|server| !server.is_empty())
            .map(with_port)
            .collect::<Result<Vec<String>, AddressError>>()?;
        if servers.is_empty() {
            return Err(AddressError::Empty);
        }
        Ok(Addresses { servers, chroot })
    }
}

fn with_port(server: &str) -> Result<String, AddressError> {
    let is_bare_v6 = !server.starts_with('[') && server.matches(':').count() > 1;
    if is_bare_v6 {
        return Ok(format!("[{server}]:{PORT_DEFAULT}"));
    }
    match server.rsplit_once(':') {
        Some((_, port)) if !port.ends_with(']') => match port.parse::<u16>() {
            Ok(1..) => Ok(server.to_owned()),
            Ok(0) | Err(_) => Err(AddressError::Port(server.to_owned())),
        },
        Some(_) | None => Ok(format!("{server}:{PORT_DEFAULT}")),
    }
}

const PORT_DEFAULT: u16 = 2181;

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn servers(text: &str) -> Vec<String> {
        Addresses::parse(text).unwrap().servers
    }

    #[test]
    fn servers_and_chroot_are_parsed() {
        let addresses = Addresses::parse("a:1, b:2 ,c/app/x").unwrap();
        assert_eq!(addresses.servers, ["a:1", "b:2", "c:2181"]);
        assert_eq!(addresses.chroot, Some(ZnodePath::parse("/app/x").unwrap()));
        assert_eq!(
            Addresses::parse("a/").unwrap().chroot,
            Some(ZnodePath::root())
        );
    }

    #[test]
    fn ipv6_addresses_are_parsed() {
        assert_eq!(
            servers("::1,[::1]:5,[fe80::2]"),
            ["[::1]:2181", "[::1]:5", "[fe80::2]:2181"]
        );
    }

    #[test]
    fn invalid_connect_strings_are_rejected() {
        assert_eq!(Addresses::parse(" ,"), Err(AddressError::Empty));
        assert_eq!(
            Addresses::parse("a:0"),
            Err(AddressError::Port("a:0".into()))
        );
        assert_eq!(
            Addresses::parse("a:99999"),
            Err(AddressError::Port("a:99999".into()))
        );
        assert_matches!(Addresses::parse("a/x/"), Err(AddressError::Chroot(_)));
    }
}
