//! Certificates, and a blocking TLS client.

use super::settings::standalone;
use shell_core::{Accepts, ClientEncryption, ServerSettings};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use tls::{Connector, Session, TlsOptions};

pub(crate) fn stores(own: &str, trusted: &str) -> TlsOptions {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../tls/tests/stores");
    let path = |name: &str| Some(folder.join(name).display().to_string());
    TlsOptions::read(|key| match key {
        "keyStore.location" => path(own),
        "trustStore.location" => path(trusted),
        "keyStore.password" | "trustStore.password" => Some("changeit".to_owned()),
        _ => None,
    })
    .unwrap()
}

/// A standalone server whose client port accepts TLS and plain text.
pub(crate) fn with_tls(home: &Path) -> ServerSettings {
    let mut settings = standalone(home);
    let mut clients = ClientEncryption::new(stores("server.jks", "trust.jks")).unwrap();
    clients.client_port = Accepts::Both;
    settings.encryption.clients = Some(clients);
    settings
}

/// Has a certificate that the servers trust.
pub(crate) fn connector() -> Connector {
    Connector::new(&stores("client.p12", "trust.p12")).unwrap()
}

pub(crate) struct TlsClient {
    pub(crate) socket: TcpStream,
    pub(crate) session: Session,
}

impl TlsClient {
    /// Connects, but sends nothing yet.
    pub(crate) fn new(address: SocketAddr, connector: &Connector) -> TlsClient {
        TlsClient {
            socket: TcpStream::connect(address).unwrap(),
            session: connector.session("localhost").unwrap(),
        }
    }

    pub(crate) fn handshake(mut self) -> io::Result<TlsClient> {
        self.session.shake_hands(&mut self.socket)?;
        Ok(self)
    }

    /// The content of the next TLS record. The session must hold no unread bytes.
    pub(crate) fn read_record(&mut self) -> Vec<u8> {
        let mut record = vec![0; 5];
        self.socket.read_exact(&mut record).unwrap();
        let length = usize::from(u16::from_be_bytes([record[3], record[4]]));
        record.resize(5 + length, 0);
        self.socket.read_exact(&mut record[5..]).unwrap();
        let mut content = vec![0; length];
        let read = self
            .session
            .read(&mut io::Cursor::new(record), &mut content);
        content.truncate(read.unwrap());
        content
    }

    pub(crate) fn read_frame(&mut self) -> Vec<u8> {
        let mut length = [0; 4];
        self.read_exact(&mut length).unwrap();
        let mut frame = vec![0; usize::try_from(u32::from_be_bytes(length)).unwrap()];
        self.read_exact(&mut frame).unwrap();
        frame
    }
}

impl Read for TlsClient {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.session.read(&mut self.socket, buffer)
    }
}

impl Write for TlsClient {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.session.write(&mut self.socket, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.session.flush(&mut self.socket)
    }
}
