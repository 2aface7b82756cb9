//! The settings of TLS: ports, certificates and trust.
//!
//! Source: `operations.md` §9.

use super::auth::providers;
use super::secure_port::{has_client_tls, has_secure_port, secure_address};
use super::server_config::ServerConfig;
use super::settings::{ConfigError, Settings, Warning};
use super::values::{config_error, strict_boolean};
use replica::{CertificateRules, ServerLine};
use shell_core::{Accepts, ClientEncryption, Encryption, PeerEncryption, TlsWarning};
use std::net::SocketAddr;
use tls::{ClientAuth, TlsOptions};

/// The TLS settings, before any store is read.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct EncryptionSettings {
    /// For clients; `None` without TLS.
    pub clients: Option<ClientTls>,
    /// Between servers; `None` without TLS.
    pub peers: Option<PeerTls>,
    /// How client certificates authenticate.
    pub certificates: CertificateRules,
}

/// TLS for clients.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientTls {
    /// Certificates and trust (`ssl.*`).
    pub options: TlsOptions,
    /// Whether `clientPort` accepts TLS, plain text or both.
    pub client_port: Accepts,
    /// `secureClientPort`, with `secureClientPortAddress` if that is set.
    pub secure_port: Option<(Option<String>, u16)>,
}

/// TLS between servers.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PeerTls {
    /// Certificates and trust (`ssl.quorum.*`).
    pub options: TlsOptions,
    /// Dial other servers by TLS (`sslQuorum`).
    pub dials: bool,
    /// What the quorum and election ports accept (`portUnification`).
    pub accepts: Accepts,
    /// Whether host names are checked only because there is no trust store.
    is_check_implied: bool,
}

/// TLS of a port that speaks HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PortTls {
    /// Certificates and trust.
    pub options: TlsOptions,
    /// Whether the port accepts TLS, plain text or both.
    pub accepts: Accepts,
}

impl PortTls {
    /// Whether plain text is refused.
    pub fn is_only_tls(&self) -> bool {
        self.accepts == Accepts::Tls
    }

    /// Reads the TLS settings whose keys start with `prefix`.
    pub(super) fn build(
        settings: &Settings,
        prefix: &str,
        needs_certificates: bool,
        accepts: Accepts,
    ) -> Result<PortTls, ConfigError> {
        let mut options = options(settings, prefix)?;
        if needs_certificates && options.trust_store.is_none() {
            return Err(config_error(format!(
                "client certificates are required, but no trust store is configured; set \
                 {prefix}trustStore.location"
            )));
        }
        options.client_auth = if needs_certificates {
            ClientAuth::Need
        } else {
            ClientAuth::None
        };
        Ok(PortTls { options, accepts })
    }
}

impl EncryptionSettings {
    /// Checks the settings of `server`.
    ///
    /// # Errors
    /// For an invalid or unsupported value. A TLS port never falls back to plain text.
    pub fn build(
        settings: &Settings,
        server: &ServerConfig,
    ) -> Result<EncryptionSettings, ConfigError> {
        // Without `clientPort`, a plaintext port may still come from a `server.N` line, even on a
        // standalone server.
        let address = (server.client_host.clone(), server.client_port);
        let has_plain_port =
            settings.get("clientPort").is_some() || secure_address(settings)? != Some(address);
        let clients = client_tls(settings, has_plain_port)?;
        let super_user = settings.get("X509AuthenticationProvider.superUser");
        let mut certificates = CertificateRules::default();
        // A TLS port that asks for certificates also enables the scheme, at the start.
        certificates.offered = providers(settings)?.x509;
        // Ignore an empty value, which would make every certificate without a subject the super
        // user.
        certificates.supers = super_user
            .into_iter()
            .filter(|(name, _)| !name.is_empty())
            .map(|(name, _)| name.to_owned())
            .collect();
        Ok(EncryptionSettings {
            clients,
            peers: peer_tls(settings, server.own_line())?,
            certificates,
        })
    }

    /// Returns a warning if the settings read as if plaintext were accepted and it is not, or the
    /// reverse.
    pub(crate) fn plaintext_warning(&self, settings: &Settings, port: u16) -> Option<Warning> {
        let clients = self.clients.as_ref()?;
        let is_unified = settings.is_on("client.portUnification") == Some(true);
        if is_unified && clients.client_port == Accepts::Tls {
            return Some(Warning::actionable(format!(
                "client.portUnification has no effect: port {port} is the secureClientPort, which accepts only \
                 TLS; remove client.portUnification, or name the port only as clientPort to accept plaintext too"
            )));
        }
        (port == 0 && clients.secure_port.is_some()).then(|| {
            Warning::actionable(
                "clientPort=0 opens a plaintext port with a random number beside the TLS port; to accept only \
                 TLS, remove clientPort",
            )
        })
    }

    /// Returns a warning if client certificates are requested but there is no trust store.
    pub(crate) fn trust_store_warning(&self) -> Option<Warning> {
        TlsWarning::for_clients(&self.clients.as_ref()?.options).map(|_| {
            Warning::actionable(
                "no certificate of a client is trusted, because ssl.trustStore.location is not set: name \
                 the authority of your clients there, or set ssl.clientAuth=none",
            )
        })
    }

    /// Returns a warning if servers use TLS with each other, but there is no trust store.
    pub(crate) fn peer_trust_warning(&self) -> Option<Warning> {
        TlsWarning::for_peers(&self.peers.as_ref()?.options).map(|_| {
            Warning::actionable(
                "any CA of the system can admit a server to this ensemble, because ssl.quorum.trustStore.location \
                 is not set: name the authority of your servers there",
            )
        })
    }

    /// Returns a warning if any server certificate from a trusted CA could join the ensemble,
    /// because host names cannot be verified. There is no warning if the operator disabled that
    /// check.
    pub fn trusts_any_peer(&self, loaded: &Encryption, server: &ServerConfig) -> Option<Warning> {
        TlsWarning::for_hosts(loaded.peers.as_ref()?, &hosts(server)).map(|_| {
            Warning::actionable(
                "any server certificate from a CA in ssl.quorum.trustStore can join this ensemble, because this \
                 server's certificate names no host of a server.N line; use certificates for those hosts and set \
                 ssl.quorum.hostnameVerification=true, or set it to false if that CA signs for this ensemble alone",
            )
        })
    }

    /// Checks that the system's CAs are not trusted for any host.
    ///
    /// # Errors
    /// If there is no trust store, and host names are not checked or cannot be.
    pub fn check_peer_trust(
        &self,
        loaded: &Encryption,
        server: &ServerConfig,
    ) -> Result<(), ConfigError> {
        let (Some(settings), Some(peers)) = (&self.peers, &loaded.peers) else {
            return Ok(());
        };
        let why = if peers.trusts_any_host() {
            "a check of host names is turned off"
        } else if settings.is_check_implied && !peers.acceptor().names_one_of(&hosts(server)) {
            "this server's certificate names no host of a server.N line"
        } else {
            return Ok(());
        };
        let incoming = match settings.options.check_peer_host {
            true => "",
            false => " and ssl.quorum.clientHostnameVerification=true",
        };
        Err(config_error(format!(
            "sslQuorum=true would trust every CA of the system for any host, because there is no trust store and \
             {why}; name the authority of your servers in ssl.quorum.trustStore.location, or use certificates for \
             the members' hosts and set ssl.quorum.hostnameVerification=true{incoming}"
        )))
    }

    /// Reads the certificates. `resolve` finds the address of `secureClientPort`.
    ///
    /// # Errors
    /// When a store cannot be used, or the address is not known.
    #[deny(
        unused_variables,
        reason = "a setting that is parsed must be passed on"
    )]
    pub fn load<E: From<tls::TlsError>>(
        &self,
        resolve: impl Fn(Option<&str>, u16) -> Result<SocketAddr, E>,
    ) -> Result<Encryption, E> {
        let EncryptionSettings {
            clients,
            peers,
            // These are settings of the replica.
            certificates: _,
        } = self;
        let mut encryption = Encryption::default();
        if let Some(ClientTls {
            options,
            client_port,
            secure_port,
        }) = clients
        {
            let mut loaded = ClientEncryption::new(options.clone())?;
            loaded.client_port = *client_port;
            if let Some((host, port)) = secure_port {
                loaded.secure_port = Some(resolve(host.as_deref(), *port)?);
            }
            encryption.clients = Some(loaded);
        }
        if let Some(PeerTls {
            options,
            dials,
            accepts,
            // This is for `check_peer_trust`.
            is_check_implied: _,
        }) = peers
        {
            let mut loaded = PeerEncryption::new(options.clone())?;
            loaded.dials = *dials;
            loaded.accepts = *accepts;
            encryption.peers = Some(loaded);
        }
        Ok(encryption)
    }
}

fn hosts(server: &ServerConfig) -> Vec<String> {
    server
        .servers
        .iter()
        .map(|line| line.host.clone())
        .collect()
}

fn client_tls(settings: &Settings, has_plain_port: bool) -> Result<Option<ClientTls>, ConfigError> {
    if !has_client_tls(settings, has_plain_port) {
        return Ok(None);
    }
    let secure_port = if has_secure_port(settings, has_plain_port) {
        secure_address(settings)?
    } else {
        None
    };
    // Unification left on after a move to TLS must not admit clients without a certificate.
    let client_port = if !has_plain_port {
        Accepts::Tls
    } else if settings.is_on("client.portUnification") == Some(true) {
        Accepts::Both
    } else {
        Accepts::Plain
    };
    Ok(Some(ClientTls {
        options: options(settings, "ssl.")?,
        client_port,
        secure_port: secure_port.filter(|_| has_plain_port),
    }))
}

fn peer_tls(settings: &Settings, own: Option<&ServerLine>) -> Result<Option<PeerTls>, ConfigError> {
    if own.is_none() {
        // A standalone server has no connections to others.
        return Ok(None);
    }
    let dials = strict_boolean(settings, "sslQuorum")? == Some(true);
    let is_unified = strict_boolean(settings, "portUnification")? == Some(true);
    if !dials && !is_unified {
        return Ok(None);
    }
    let mut options = options(settings, "ssl.quorum.")?;
    let asked = settings.get("ssl.quorum.hostnameVerification");
    let mut is_check_implied = false;
    if asked.is_none_or(|(value, _)| value.is_empty()) {
        // As in Apache ZooKeeper, whose default mode leaves out this check between servers.
        let is_default = settings.is_on("fips-mode") == Some(false);
        // With the system's CAs, only its host tells a member from the owner of any other domain.
        is_check_implied = !is_default && dials && options.trust_store.is_none();
        options.check_server_name = is_default || is_check_implied;
    }
    Ok(Some(PeerTls {
        options,
        dials,
        is_check_implied,
        accepts: if is_unified {
            Accepts::Both
        } else {
            Accepts::Tls
        },
    }))
}

fn options(settings: &Settings, prefix: &str) -> Result<TlsOptions, ConfigError> {
    let get = |key: &str| {
        let value = settings.get(&format!("{prefix}{key}"));
        value.map(|(value, _)| value.to_owned())
    };
    let options =
        TlsOptions::read(get).map_err(|error| config_error(format!("{prefix}{error}")))?;
    if options.key_store.is_none() {
        return Err(config_error(format!(
            "TLS needs a certificate: set {prefix}keyStore.location"
        )));
    }
    Ok(options)
}
