//! Which TLS handshakes are evicted when too many are unfinished. All shells share this code.

use crate::support::tls::{TlsClient, connector, stores, with_tls};
use crate::support::{reserve_port, serve};
use shell_std::{PeerEncryption, PeerListen};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use tls::Connector;

/// Opens more silent connections than the server allows, and returns once the first has been
/// evicted.
fn idle_clients(address: SocketAddr) -> Vec<TcpStream> {
    let connect = |number: usize| {
        // macOS queues only 128 connections. An answer shows that the earlier ones were accepted.
        if !cfg!(target_os = "linux") && number % 100 == 99 {
            let mut probe = TcpStream::connect(address).unwrap();
            probe.write_all(b"ruok").unwrap();
            probe.read_exact(&mut [0; 4]).unwrap();
        }
        TcpStream::connect(address).unwrap()
    };
    let mut idle_clients: Vec<TcpStream> = (0..1_100).map(connect).collect();
    assert_eq!(idle_clients[0].read(&mut [0]).unwrap(), 0);
    idle_clients
}

/// Sends the ClientHello, and waits for the server's answer.
fn begin_handshake(address: SocketAddr, connector: &Connector) -> TlsClient {
    let mut client = TlsClient::new(address, connector);
    client.flush().unwrap();
    client.socket.peek(&mut [0]).unwrap();
    client
}

/// Such a flood happens when another server stops, and all its clients reconnect to this one.
#[test]
fn a_handshake_that_has_begun_is_not_evicted_by_new_connections() {
    let home = tempfile::tempdir().unwrap();
    let server = serve(with_tls(home.path()));
    let client = begin_handshake(server.client_address(), &connector());
    let _idle = idle_clients(server.client_address());
    let mut client = client.handshake().unwrap();
    client.write_all(b"ruok").unwrap();
    let mut reply = [0; 4];
    client.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"imok");
    server.stop().unwrap();
}

#[test]
fn unfinished_handshakes_do_not_block_new_clients() {
    let home = tempfile::tempdir().unwrap();
    let server = serve(with_tls(home.path()));
    let (address, connector) = (server.client_address(), connector());
    let begin = |_| begin_handshake(address, &connector).socket;
    let _begun: Vec<TcpStream> = (0..1_000).map(begin).collect();

    let client = TlsClient::new(address, &connector);
    let connect = |_| TcpStream::connect(address).unwrap();
    let _later: Vec<TcpStream> = (0..20).map(connect).collect();
    client.handshake().unwrap();
    server.stop().unwrap();
}

#[test]
fn a_flood_of_clients_does_not_block_peer_handshakes() {
    let (home, quorum) = (tempfile::tempdir().unwrap(), reserve_port());
    let mut settings = with_tls(home.path());
    settings.peer_listen = Some(PeerListen {
        quorum: quorum.address(),
        election: (Ipv4Addr::LOCALHOST, 0).into(),
    });
    let peers = PeerEncryption::new(stores("server.jks", "trust.jks"));
    settings.encryption.peers = Some(peers.unwrap());
    let server = serve(settings);
    let peer = TlsClient::new(quorum.address(), &connector());
    let _idle = idle_clients(server.client_address());
    peer.handshake().unwrap();
    server.stop().unwrap();
}
