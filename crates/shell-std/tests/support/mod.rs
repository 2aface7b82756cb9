//! Settings, ports and raw clients for the tests.

pub(crate) mod settings;
pub(crate) mod tls;

use settings::standalone;
use shell_core::{BoundPort, Listener, PeerListen, ServerSettings};
use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// A port that no other test gets.
pub(crate) struct ReservedPort {
    address: SocketAddr,
    /// Bound but not listening, so that only a server of this process can take the port. `None`
    /// where that server could not bind it too, as on macOS.
    _held: Option<BoundPort>,
}

impl ReservedPort {
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

pub(crate) fn reserve_port() -> ReservedPort {
    static RELEASED: Mutex<BTreeSet<SocketAddr>> = Mutex::new(BTreeSet::new());
    let bind = |address| BoundPort::bind(Listener::Client, address);
    loop {
        let bound = bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let address = bound.address();
        let _held = bind(address).is_ok().then_some(bound);
        if _held.is_some() || RELEASED.lock().unwrap().insert(address) {
            return ReservedPort { address, _held };
        }
    }
}

/// A standalone server that listens on this quorum port, and requires other servers to
/// authenticate.
pub(crate) fn with_quorum_port(home: &Path, quorum: &ReservedPort) -> ServerSettings {
    let mut settings = standalone(home);
    settings.peer_listen = Some(PeerListen {
        quorum: quorum.address(),
        election: (Ipv4Addr::LOCALHOST, 0).into(),
    });
    settings.replica.peer_auth.required = true;
    settings
}

pub(crate) fn serve(settings: ServerSettings) -> shell_std::Server {
    let server = shell_std::Server::spawn(settings).unwrap();
    assert!(server.wait_until_serving(settings::TIMEOUT));
    server
}

/// Hides a data directory behind another, as a mount would. Returns the one file of the other.
pub(crate) fn mount_other_data(data: &Path) -> PathBuf {
    let volume = data.with_extension("volume");
    fs::create_dir_all(volume.join("vivarium-1")).unwrap();
    fs::write(volume.join("vivarium-1/promise"), "other").unwrap();
    fs::rename(data, data.with_extension("hidden")).unwrap();
    fs::rename(volume, data).unwrap();
    data.join("vivarium-1/promise")
}

pub(crate) fn framed(body: &[u8]) -> Vec<u8> {
    [&u32::try_from(body.len()).unwrap().to_be_bytes(), body].concat()
}

/// Protocol 0, no zxid seen, 30 s, session 0, a password of 16 zeros, not read-only.
pub(crate) fn connect_request() -> Vec<u8> {
    let (timeout, password) = (30_000_i32.to_be_bytes(), 16_i32.to_be_bytes());
    framed(&[&[0; 12][..], &timeout, &[0; 8], &password, &[0; 17]].concat())
}

/// A `getData("/large")` frame: the xid, opcode 4, the path's length, the path, and no watch.
pub(crate) fn get_large(xid: i32) -> Vec<u8> {
    let header = [xid, 4, 6].map(i32::to_be_bytes);
    framed(&[header.as_flattened(), b"/large\0"].concat())
}
