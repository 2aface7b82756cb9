//! TLS tests that `mod.rs` runs on each shell (the server's I/O layer for one runtime).

use super::plain_text::{connect, create, four_letter_word, replicate};
use super::shells::Shell;
use crate::support::tls::{TlsClient, connector, stores, with_tls};
use crate::support::{connect_request, framed, get_large, reserve_port};
use shell_core::{PeerEncryption, ServerEvent};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;
use tls::Connector;

fn open_session(address: SocketAddr) -> TlsClient {
    let mut client = TlsClient::new(address, &connector()).handshake().unwrap();
    client.write_all(&connect_request()).unwrap();
    assert_eq!(client.read_frame().len(), 37, "a connect response");
    client
}

pub(super) async fn a_certificate_is_an_identity_and_plain_text_shares_its_port(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(with_tls(home.path()));
    // A handshake that stalls within its first TLS record must not delay other clients.
    let mut stalled = TcpStream::connect(server.address).unwrap();
    stalled.write_all(&[0x16, 3, 1]).unwrap();

    let mut client = open_session(server.address);
    let who_am_i = framed(&[0, 0, 0, 1, 0, 0, 0, 107]);
    client.write_all(&who_am_i).unwrap();
    let reply = String::from_utf8_lossy(&client.read_frame()).into_owned();
    let name = r"CN=app\, one \#1,OU=A\+B,O=Example,C=DE";
    assert!(reply.contains("x509") && reply.contains(name), "{reply}");
    assert_eq!(four_letter_word(&server, "ruok").await, "imok");
    server.stop();
}

pub(super) async fn replies_that_exceed_the_socket_buffers_arrive_over_tls(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(with_tls(home.path()));
    let large = vec![7; 500_000];
    create(&connect(&server).await, "/large", &large).await;
    let mut client = open_session(server.address);
    let requests: Vec<u8> = (1..=16).flat_map(get_large).collect();
    client.write_all(&requests).unwrap();
    // By now the server has filled the socket.
    assert_eq!(four_letter_word(&server, "ruok").await, "imok");
    for xid in 1..=16_i32 {
        let reply = client.read_frame();
        assert!(reply[..4] == xid.to_be_bytes() && reply[20..].starts_with(&large));
    }
    server.stop();
}

/// kazoo and Apache's C client read one message each time that their socket is readable.
pub(super) async fn a_tls_record_ends_with_each_message(shell: Shell) {
    let home = tempfile::tempdir().unwrap();
    let server = shell.serve(with_tls(home.path()));
    create(&connect(&server).await, "/large", &vec![7; 100_000]).await;
    let mut client = open_session(server.address);
    let mut get_and_watch = get_large(1);
    *get_and_watch.last_mut().unwrap() = 1;
    // A `setData` with no data and any version.
    let [header, rest] = [&[2, 5, 6][..], &[0, -1]]
        .map(|numbers| Vec::from_iter(numbers.iter().copied().flat_map(i32::to_be_bytes)));
    let clear = framed(&[&header[..], b"/large", &rest].concat());
    let small_reads = (3..=300).flat_map(get_large).collect();
    let requests = [get_and_watch, clear, small_reads].concat();
    client.write_all(&requests).unwrap();
    // The xid of an event is -1.
    for xid in [1, -1].into_iter().chain(2..=300_i32) {
        let mut message = client.read_record();
        let length = u32::from_be_bytes(*message.first_chunk().unwrap());
        let length = 4 + usize::try_from(length).unwrap();
        while message.len() < length {
            message.extend(client.read_record());
        }
        assert_eq!(message[4..8], xid.to_be_bytes());
        assert_eq!(message.len(), length, "a record goes on after xid {xid}");
    }
    server.stop();
}

pub(super) async fn the_secure_port_refuses_plain_text_and_reports_it(shell: Shell) {
    let (home, secure) = (tempfile::tempdir().unwrap(), reserve_port());
    let mut settings = with_tls(home.path());
    settings.encryption.clients.as_mut().unwrap().secure_port = Some(secure.address());
    let (report, refusals) = mpsc::channel();
    settings.events = Box::new(move |event| {
        if let ServerEvent::NoHandshake { from, error, .. } = event {
            let _ = report.send((*from, error.to_string()));
        }
    });
    let server = shell.serve(settings);
    open_session(secure.address());

    let mut plain = TcpStream::connect(secure.address()).unwrap();
    plain.write_all(&connect_request()).unwrap();
    let mut reply = [0; 2];
    plain.read_exact(&mut reply).unwrap();
    assert!(tls::wants_tls(&reply));
    assert_eq!(refusals.recv().unwrap().0, plain.local_addr().unwrap());

    let distrusting = Connector::new(&stores("client.p12", "odd.pem")).unwrap();
    let mut client = TlsClient::new(secure.address(), &distrusting);
    assert!(client.session.shake_hands(&mut client.socket).is_err());
    let (_, why) = refusals.recv().unwrap();
    assert!(why.contains("does not trust the authority"), "{why}");
    server.stop();
}

/// The ports accept only TLS, so this also shows that the servers dial by TLS.
pub(super) async fn an_ensemble_replicates_over_tls(shell: Shell) {
    replicate(shell, |settings| {
        let peers = PeerEncryption::new(stores("server.jks", "trust.jks"));
        settings.encryption.peers = Some(peers.unwrap());
    })
    .await;
}
