//! Connects to other servers, and caches their addresses.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6, TcpStream, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

/// The last addresses that each host resolved to, for when DNS fails. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Addresses(Arc<Mutex<BTreeMap<String, Vec<IpAddr>>>>);

impl Addresses {
    /// Whether the host has resolved before.
    pub fn knows(&self, host: &str) -> bool {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.contains_key(host)
    }

    /// The cached addresses, for when a lookup times out.
    ///
    /// # Errors
    /// If there are none.
    pub fn without_lookup(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        self.after_lookup(host, Err(io::ErrorKind::TimedOut.into()))
    }

    /// The addresses of a successful lookup, IPv4 first as in Java. After a failed lookup, the
    /// addresses of the last successful one.
    ///
    /// # Errors
    /// The lookup's error, if the host has never resolved.
    pub fn after_lookup(
        &self,
        host: &str,
        found: io::Result<Vec<IpAddr>>,
    ) -> io::Result<Vec<IpAddr>> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let why = match found {
            Ok(mut addresses) if !addresses.is_empty() => {
                addresses.sort_by_key(IpAddr::is_ipv6);
                known.insert(host.to_owned(), addresses.clone());
                return Ok(addresses);
            }
            Ok(_) => io::Error::new(io::ErrorKind::NotFound, "the name has no address"),
            Err(error) => error,
        };
        known.get(host).cloned().ok_or(why)
    }
}

/// Connects to one of the host's addresses, or to the fallback.
pub(crate) fn connect(
    cache: &Addresses,
    host: &str,
    port: u16,
    fallback: Option<IpAddr>,
) -> io::Result<TcpStream> {
    if let Ok(ip) = host.parse::<IpAddr>()
        && fallback.is_none_or(|fallback| fallback == ip)
    {
        return TcpStream::connect_timeout(&(ip, port).into(), DIAL_TIMEOUT);
    }
    let mut addresses = match (resolve(cache, host), fallback) {
        (Err(error), None) => return Err(error),
        (found, _) => found.unwrap_or_default(),
    };
    addresses.extend(fallback.filter(|fallback| !addresses.contains(fallback)));
    let scope = scope_of(host);
    let addresses = addresses.into_iter().map(|ip| match ip {
        IpAddr::V6(ip) if ip.is_unicast_link_local() => {
            SocketAddrV6::new(ip, port, 0, scope).into()
        }
        IpAddr::V4(_) | IpAddr::V6(_) => SocketAddr::new(ip, port),
    });
    first_to_connect(addresses, |address| {
        TcpStream::connect_timeout(&address, DIAL_TIMEOUT)
    })
}

/// The interface in an address such as `fe80::1%eth0`, or 0.
fn scope_of(host: &str) -> u32 {
    let found = host.contains('%').then(|| (host, 0).to_socket_addrs());
    match found.and_then(|found| found.ok()?.next()) {
        Some(SocketAddr::V6(address)) => address.scope_id(),
        Some(SocketAddr::V4(_)) | None => 0,
    }
}

/// Runs the attempts side by side, as in RFC 8305, so that an address at which nothing answers
/// costs only its head start. Without one, a nearer machine at the last address would always win.
fn first_to_connect<T: Send + 'static>(
    addresses: impl Iterator<Item = SocketAddr>,
    connect: fn(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let (sender, outcomes) = mpsc::channel();
    let mut last_error = io::ErrorKind::NotFound.into();
    for address in addresses {
        let sender = sender.clone();
        // If another attempt has won, this one's connection is dropped.
        thread::Builder::new().spawn(move || drop(sender.send(connect(address))))?;
        match outcomes.recv_timeout(HEAD_START) {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => last_error = error,
            Err(_) => {}
        }
    }
    drop(sender);
    for outcome in outcomes {
        match outcome {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// Resolves on another thread, because the system's resolver has no timeout parameter.
fn resolve(cache: &Addresses, host: &str) -> io::Result<Vec<IpAddr>> {
    let timeout = match cache.knows(host) {
        true => CACHED_LOOKUP_TIMEOUT,
        false => DIAL_TIMEOUT,
    };
    let (answer, answered) = mpsc::channel();
    let (shared, name) = (cache.clone(), host.to_owned());
    let thread = thread::Builder::new().name("look-up".to_owned());
    thread.spawn(move || {
        let found = (zk_types::without_needless_zone(&name), 0).to_socket_addrs();
        let addresses = found.map(|found| found.map(|address| address.ip()).collect());
        // After a timeout, the result only serves the next dial.
        let _ = answer.send(shared.after_lookup(&name, addresses));
    })?;
    let cached = |_| cache.without_lookup(host);
    answered.recv_timeout(timeout).unwrap_or_else(cached)
}

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
const HEAD_START: Duration = Duration::from_millis(100);
/// Short, because a follower waits only a tick for its leader.
const CACHED_LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_keeps_its_addresses_while_lookups_fail() {
        let addresses = Addresses::default();
        let failed = || Err(io::ErrorKind::TimedOut.into());
        let unknown = addresses.after_lookup("zoo1", failed()).unwrap_err();
        assert_eq!(unknown.kind(), io::ErrorKind::TimedOut);
        let [six, four] = ["::1", "127.0.0.1"].map(|text| text.parse().unwrap());
        let found = addresses.after_lookup("zoo1", Ok(vec![six, four]));
        assert_eq!(found.unwrap(), [four, six]);
        assert!(addresses.knows("zoo1"));
        assert_eq!(
            addresses.after_lookup("zoo1", failed()).unwrap(),
            [four, six]
        );
        assert_eq!(
            addresses.after_lookup("zoo1", Ok(vec![])).unwrap(),
            [four, six]
        );
    }

    #[test]
    fn an_address_that_never_answers_does_not_hold_up_the_next() {
        let addresses = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let connected = first_to_connect(addresses.into_iter(), |address| match address.port() {
            1 => loop {
                thread::park();
            },
            2 => Err(io::ErrorKind::ConnectionRefused.into()),
            port => Ok(port),
        });
        assert_eq!(connected.unwrap(), 3);
    }

    // Only Linux names its loopback interface `lo`.
    #[test]
    #[cfg(target_os = "linux")]
    fn a_link_local_address_keeps_its_interface() {
        assert_eq!(["fe80::1%lo", "fe80::1%7", "::1"].map(scope_of), [1, 7, 0]);
    }

    #[test]
    fn the_fallback_address_is_dialled_if_the_host_is_unreachable() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = server.local_addr().unwrap().port();
        let names = Addresses::default();
        let dial = |seen| connect(&names, "127.0.0.2", port, seen);
        assert!(dial(None).is_err());
        let found = dial(Some(IpAddr::from([127, 0, 0, 1]))).unwrap();
        assert_eq!(found.peer_addr().unwrap(), server.local_addr().unwrap());
    }
}
