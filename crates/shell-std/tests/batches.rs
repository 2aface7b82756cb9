//! Tests in which batch (one iteration of the server loop) a server handles disconnects.

use crate::support::settings::standalone;
use crate::support::{reserve_port, serve, with_quorum_port};
use shell_std::Server;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc::{self, Sender};

/// More disconnects than the server normally handles in two batches.
const IDLE_CLIENTS: usize = 40;

#[test]
fn ended_connections_make_room_at_once_for_one_that_waits() {
    let home = tempfile::tempdir().unwrap();
    let mut settings = standalone(home.path());
    settings.replica.config.connections_per_ip_max = u32::try_from(IDLE_CLIENTS).unwrap();
    let server = serve(settings);
    let old = idle_clients(&server);
    let (pause, _) = next_batch(&server, None);
    drop(old);
    let new = TcpStream::connect(server.client_address()).unwrap();
    let (pause, _) = next_batch(&server, Some(pause));
    let (pause, ports) = next_batch(&server, Some(pause));
    assert_eq!(ports, [new.local_addr().unwrap().port()]);
    drop(pause);
    server.stop().unwrap();
}

#[test]
fn peer_messages_are_handled_during_a_mass_disconnect() {
    let home = tempfile::tempdir().unwrap();
    let quorum = reserve_port();
    let server = serve(with_quorum_port(home.path(), &quorum));
    let mut other = TcpStream::connect(quorum.address()).unwrap();
    let clients = idle_clients(&server);
    let (pause, _) = next_batch(&server, None);
    other.write_all(b"no token").unwrap();
    other.shutdown(Shutdown::Write).unwrap();
    drop(clients);
    let (pause, _) = next_batch(&server, Some(pause));
    let (pause, _) = next_batch(&server, Some(pause));
    // The batch that saw all these events has ended, so the refusal has been sent.
    other.set_nonblocking(true).unwrap();
    other.read_exact(&mut [0; 16]).unwrap();
    drop(pause);
    server.stop().unwrap();
}

/// Silent clients that the server has accepted.
fn idle_clients(server: &Server) -> Vec<TcpStream> {
    let connect = |_| TcpStream::connect(server.client_address()).unwrap();
    let clients: Vec<_> = (0..IDLE_CLIENTS).map(connect).collect();
    while next_batch(server, None).1.len() < IDLE_CLIENTS {}
    clients
}

/// Resumes the server from the pause `before`, and pauses it in its next batch, after it has read
/// its sockets. Returns a sender that resumes it when dropped, and its clients' ports.
fn next_batch(server: &Server, before: Option<Sender<()>>) -> (Sender<()>, Vec<u16>) {
    let (stop, stopped) = mpsc::channel();
    let (resume, resumed) = mpsc::channel();
    server.inspector().inspect(move |replica| {
        let clients = replica.client_connections();
        let ports: Vec<u16> = clients.iter().map(|client| client.port).collect();
        stop.send(ports).unwrap();
        // No message ever comes; the end of the channel ends the wait.
        let _ = resumed.recv();
    });
    drop(before);
    let ports = stopped.recv().unwrap();
    (resume, ports)
}
