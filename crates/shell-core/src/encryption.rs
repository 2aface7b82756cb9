//! Settings of TLS by port, and the certificates.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use tls::{Acceptor, Connector, Session, Stores, TlsError, TlsOptions};

/// What is encrypted. By default nothing is.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Encryption {
    /// For clients.
    pub clients: Option<ClientEncryption>,
    /// Between servers.
    pub peers: Option<PeerEncryption>,
}

/// How clients are encrypted.
#[derive(Debug)]
#[non_exhaustive]
pub struct ClientEncryption {
    /// What [`crate::ServerSettings::client_address`] takes.
    pub client_port: Accepts,
    /// A port of its own that takes nothing but TLS (`secureClientPort`).
    pub secure_port: Option<SocketAddr>,
    stores: Stores,
    acceptor: Acceptor,
}

impl ClientEncryption {
    /// Reads the certificates. The client port takes nothing but TLS until told otherwise.
    ///
    /// # Errors
    /// When a store cannot be used.
    pub fn new(options: TlsOptions) -> Result<ClientEncryption, TlsError> {
        let acceptor = Acceptor::new(&options)?;
        Ok(ClientEncryption {
            client_port: Accepts::Tls,
            secure_port: None,
            stores: Stores::new(options),
            acceptor,
        })
    }

    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }

    /// Takes changed files into use for new connections; `None` when nothing changed.
    pub fn refresh(&mut self) -> Option<Result<(), TlsError>> {
        self.stores.changed(|_| self.acceptor.reload())
    }
}

/// TLS between servers.
#[derive(Debug)]
#[non_exhaustive]
pub struct PeerEncryption {
    /// Dial other servers by TLS (`sslQuorum`).
    pub dials: bool,
    /// What the quorum port and the election port take.
    pub accepts: Accepts,
    stores: Stores,
    acceptor: Acceptor,
    connector: PeerConnector,
}

impl PeerEncryption {
    /// Reads the certificates. There is nothing but TLS between servers until told otherwise.
    ///
    /// # Errors
    /// When a store cannot be used.
    pub fn new(options: TlsOptions) -> Result<PeerEncryption, TlsError> {
        let acceptor = Acceptor::for_peers(&options)?;
        let connector = Connector::for_peers(&options)?;
        Ok(PeerEncryption {
            dials: true,
            accepts: Accepts::Tls,
            stores: Stores::new(options),
            acceptor,
            connector: PeerConnector(Arc::new(Mutex::new(connector))),
        })
    }

    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }

    /// Whether the certificate of a server that dials must name a host, in an ensemble with these hosts.
    pub fn verifies_hosts(&self, members: &[String]) -> bool {
        self.acceptor.checks_peer_hosts(members)
    }

    /// The connector for dialling other servers by TLS.
    pub fn connector(&self) -> Option<PeerConnector> {
        self.dials.then(|| self.connector.clone())
    }

    /// As [`ClientEncryption::refresh`].
    pub fn refresh(&mut self) -> Option<Result<(), TlsError>> {
        self.stores.changed(|_| {
            // Without the lock, so that dialling goes on while the files are read.
            let mut connector = self.connector.lock().clone();
            let outcome = self.acceptor.reload().and(connector.reload());
            *self.connector.lock() = connector;
            outcome
        })
    }
}

/// Connects to other servers by TLS; replaced when the certificates change.
#[derive(Clone, Debug)]
pub struct PeerConnector(Arc<Mutex<Connector>>);

impl PeerConnector {
    pub fn session(&self, host: &str) -> Result<Session, TlsError> {
        let connector = self.lock().clone();
        connector.session(host)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Connector> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a port takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Accepts {
    /// Plain text.
    #[default]
    Plain,
    /// TLS.
    Tls,
    /// Either, as the first bytes of a connection say (`portUnification`).
    Both,
}

impl fmt::Display for Accepts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Accepts::Plain => "plain text",
            Accepts::Tls => "TLS",
            Accepts::Both => "TLS and plain text",
        })
    }
}
