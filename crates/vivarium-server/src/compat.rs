//! Fills in deprecated settings, which existing [`crate::Builder::adjust`] closures may edit.
#![expect(deprecated, reason = "this module supports the deprecated API")]

use crate::ports::Ports;
use shell_std::{PeerAddress, ServerSettings};
use zk_types::ServerId;

pub(crate) fn fill_peers(settings: &mut ServerSettings, ports: &Ports) {
    let me = settings.replica.config.me;
    let servers = (1..).map(ServerId).zip(&ports.servers);
    for (id, ports) in servers.filter(|(id, _)| *id != me) {
        let address = PeerAddress {
            host: "127.0.0.1".to_owned(),
            quorum_port: ports.quorum,
            election_port: ports.election,
        };
        settings.peers.insert(id, address);
    }
}
