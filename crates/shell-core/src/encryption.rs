//! The TLS settings of each port, and the certificates.

use crate::ports::Accepts;
use std::net::SocketAddr;
use tls::{Acceptor, ClientAuth, Connector, Stores, TlsError, TlsOptions};

/// What is encrypted. By default nothing is.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Encryption {
    /// The client ports.
    pub clients: Option<ClientEncryption>,
    /// The quorum and election ports.
    pub peers: Option<PeerEncryption>,
}

/// TLS for clients.
#[derive(Debug)]
#[non_exhaustive]
pub struct ClientEncryption {
    /// What [`crate::ServerSettings::client_address`] accepts.
    pub client_port: Accepts,
    /// A second client port that accepts only TLS (`secureClientPort`).
    pub secure_port: Option<SocketAddr>,
    stores: Stores,
    acceptor: Acceptor,
}

impl ClientEncryption {
    /// Reads the certificates. By default the client port accepts only TLS, and only from clients
    /// whose certificates [`TlsOptions::trust_store`] vouches for.
    ///
    /// # Errors
    /// If a store cannot be used.
    pub fn new(options: TlsOptions) -> Result<ClientEncryption, TlsError> {
        let acceptor = Acceptor::new(&options)?;
        Ok(ClientEncryption {
            client_port: Accepts::Tls,
            secure_port: None,
            stores: Stores::new(options),
            acceptor,
        })
    }

    /// Accepts connections with the current certificates.
    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }

    /// Reloads the certificates for new connections. Returns `None` if no file has changed.
    pub fn reload(&mut self) -> Option<Result<(), TlsError>> {
        self.stores.changed(|_| self.acceptor.reload())
    }
}

/// TLS between servers.
#[derive(Debug)]
#[non_exhaustive]
pub struct PeerEncryption {
    /// Dial other servers by TLS (`sslQuorum`).
    pub dials: bool,
    /// What the quorum port and the election port accept.
    pub accepts: Accepts,
    stores: Stores,
    acceptor: Acceptor,
    connector: Connector,
}

impl PeerEncryption {
    /// Reads the certificates. By default servers use only TLS with each other.
    ///
    /// # Errors
    /// If a store cannot be used.
    pub fn new(mut options: TlsOptions) -> Result<PeerEncryption, TlsError> {
        // Anybody who owns a domain has a certificate for the host from which they connect, and
        // could then claim a member's ID.
        options.admits_new_peers &= !trusts_system(&options);
        let acceptor = Acceptor::for_peers(&options)?;
        let connector = Connector::for_peers(&options)?;
        Ok(PeerEncryption {
            dials: true,
            accepts: Accepts::Tls,
            stores: Stores::new(options),
            acceptor,
            connector,
        })
    }

    /// Accepts connections with the current certificates.
    pub fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }

    /// Whether the certificate of a server that dials must name a host, in an ensemble with these
    /// hosts.
    pub fn verifies_hosts(&self, members: &[String]) -> bool {
        self.acceptor.checks_peer_hosts(members)
    }

    /// Whether TLS is meant to keep other servers out, but a certificate of a public CA for an
    /// unrelated host would pass, in either direction. A server refuses to start then.
    #[doc(hidden)]
    pub fn trusts_any_host(&self) -> bool {
        let options = self.acceptor.options();
        let checks_incoming = options.check_peer_host || options.client_auth == ClientAuth::None;
        (self.dials || self.accepts == Accepts::Tls)
            && trusts_system(options)
            && !(options.check_server_name && checks_incoming)
    }

    /// Without reconfiguration, no unlisted server has a reason to connect.
    pub(crate) fn admit_only_members(&mut self) {
        let options = self.acceptor.options();
        // With only this check, certificates may name the servers' source addresses instead of
        // their listed hosts.
        let names_sources = options.check_client_address && !options.check_server_name;
        if !names_sources {
            self.acceptor.admit_only_members();
        }
    }

    /// Connects with the current certificates, if this server dials by TLS.
    pub fn connector(&self) -> Option<Connector> {
        self.dials.then(|| self.connector.clone())
    }

    /// As [`ClientEncryption::reload`].
    pub fn reload(&mut self) -> Option<Result<(), TlsError>> {
        let reload = |_: &TlsOptions| self.acceptor.reload().and(self.connector.reload());
        self.stores.changed(reload)
    }
}

fn trusts_system(options: &TlsOptions) -> bool {
    options.trust_store.is_none() && options.trusts_system
}
