//! Builds the rustls server and client configurations from [`TlsOptions`].
//!
//! Neither side resumes TLS sessions. A resumed handshake copies the certificates of an earlier one
//! and calls no verifier, so a certificate would keep authenticating after it has expired.

use crate::certificate::Purpose;
use crate::error::TlsError;
use crate::hosts::{Expected, HostLookup, Resolver};
use crate::names::HostNames;
use crate::options::{ClientAuth, Store, TlsOptions};
use crate::own::LocalCerts;
use crate::refusal::explain;
use crate::session::Session;
use crate::subject::subject_of;
use crate::trust::{PeerPolicy, PeerVerifier};
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use std::net::IpAddr;
use std::sync::Arc;
use std::{fmt, io};

/// The server side of TLS connections.
#[derive(Clone)]
pub struct Acceptor {
    config: Arc<ServerConfig>,
    loaded: Arc<LoadedStores>,
}

/// The client side of TLS connections.
#[derive(Clone)]
pub struct Connector {
    config: Arc<ClientConfig>,
    loaded: Arc<LoadedStores>,
}

/// The keys and trusted certificates that were loaded from the stores.
#[derive(Clone)]
struct LoadedStores {
    options: TlsOptions,
    /// What this side's certificate is for.
    purpose: Purpose,
    policy: PeerPolicy,
    local_certs: Option<Arc<LocalCerts>>,
    /// `None` if the other side is not asked for a certificate.
    trust: Option<Arc<PeerVerifier>>,
}

impl LoadedStores {
    fn read(
        options: &TlsOptions,
        purpose: Purpose,
        policy: PeerPolicy,
    ) -> Result<LoadedStores, TlsError> {
        let local_certs = |store: &Store| LocalCerts::read(store, purpose).map(Arc::new);
        let verifies_peer = purpose != Purpose::Server || options.client_auth != ClientAuth::None;
        let trust = || PeerVerifier::read(options, policy).map(Arc::new);
        Ok(LoadedStores {
            options: options.clone(),
            purpose,
            policy,
            local_certs: options.key_store.as_ref().map(local_certs).transpose()?,
            trust: verifies_peer.then(trust).transpose()?,
        })
    }

    /// Reloads each store independently: a bad key store must not hold back a new revocation list.
    fn reread(&self) -> (LoadedStores, Result<(), TlsError>) {
        let (mut new, mut outcome) = (self.clone(), Ok(()));
        if let (Some(local_certs), Some(store)) = (&mut new.local_certs, &self.options.key_store) {
            outcome = local_certs
                .reread(store, self.purpose)
                .map(|read| *local_certs = Arc::new(read));
        }
        if let Some(trust) = &mut new.trust {
            let read = PeerVerifier::read(&self.options, self.policy);
            outcome = read.map(|read| *trust = Arc::new(read)).and(outcome);
        }
        (new, outcome)
    }
}

impl Acceptor {
    /// Reads the stores, for a port that clients connect to. Without a trust store, no client's
    /// certificate is trusted, whatever [`TlsOptions::trusts_system`] says.
    ///
    /// # Errors
    /// When a store cannot be used, or no key store is set.
    pub fn new(options: &TlsOptions) -> Result<Acceptor, TlsError> {
        // A public CA issues certificates to anybody who owns a domain, and a client's name is
        // compared with nothing.
        let options = TlsOptions {
            trusts_system: false,
            ..options.clone()
        };
        Acceptor::read(&options, Purpose::Client, options.check_client_address)
    }

    /// Reads the stores, for a port that other servers connect to. Their certificates must be valid
    /// for a server as well as for a client. Call [`Acceptor::check_host`] after each handshake.
    ///
    /// # Errors
    /// As [`Acceptor::new`].
    pub fn for_peers(options: &TlsOptions) -> Result<Acceptor, TlsError> {
        Acceptor::read(options, Purpose::QuorumPeer, options.check_peer_host)
    }

    fn read(
        options: &TlsOptions,
        purpose: Purpose,
        checks_host: bool,
    ) -> Result<Acceptor, TlsError> {
        let policy = PeerPolicy {
            purpose,
            client_auth: options.client_auth,
            checks_host,
            resolver: None,
        };
        Acceptor::from_stores(LoadedStores::read(options, Purpose::Server, policy)?)
    }

    fn from_stores(loaded: LoadedStores) -> Result<Acceptor, TlsError> {
        let Some(local_certs) = loaded.local_certs.clone() else {
            return Err(TlsError::Settings(
                "a port with TLS needs a certificate: set keyStore.location".to_owned(),
            ));
        };
        let mut provider = provider(&loaded.options)?;
        // rustls prefers P-384, which nearly all clients offer, but its handshake takes a server 15
        // times as long.
        provider.kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];
        let builder = ServerConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(&versions(&loaded.options)?)
            .map_err(|_| no_suite())?;
        let builder = match loaded.trust.clone() {
            Some(trust) => builder.with_client_cert_verifier(trust),
            None => builder.with_no_client_auth(),
        };
        loaded.options.expiry.set(local_certs.expiry());
        let mut config = builder.with_cert_resolver(local_certs);
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Acceptor {
            config: Arc::new(config),
            loaded: Arc::new(loaded),
        })
    }

    /// Reads the stores again, for new connections. A certificate that is expired or not valid yet
    /// does not replace a valid one.
    ///
    /// # Errors
    /// When the key store, or the trust store with the revocation lists, cannot be used. That part
    /// stays as it was, and the other part is still replaced.
    pub fn reload(&mut self) -> Result<(), TlsError> {
        let (loaded, outcome) = self.loaded.reread();
        *self = Acceptor::from_stores(loaded)?;
        outcome
    }

    /// The options in force.
    #[doc(hidden)]
    pub fn options(&self) -> &TlsOptions {
        &self.loaded.options
    }

    /// Clears [`TlsOptions::admits_new_peers`], also for later reloads.
    #[doc(hidden)]
    pub fn admit_only_members(&mut self) {
        Arc::make_mut(&mut self.loaded).options.admits_new_peers = false;
    }

    /// Whether a peer with the same options accepts the key usage of one of our certificates.
    #[doc(hidden)]
    pub fn has_usage_for_peers(&self) -> bool {
        let mut own = self.loaded.local_certs.iter().flat_map(|it| it.leaves());
        own.any(|leaf| match &self.loaded.trust {
            Some(trust) => trust.allows_usage(&leaf),
            None => leaf.allows(Purpose::Server),
        })
    }

    /// The rustls configuration, for use with an adapter such as `tokio-rustls`.
    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Starts a session for a newly accepted connection.
    pub fn session(&self) -> Session {
        let connection = rustls::ServerConnection::new(self.config.clone());
        Session::new(connection.expect("the settings were checked").into())
    }

    /// Whether a client's certificate may be used from this address, without a DNS lookup.
    /// `session` has finished its handshake.
    pub fn may_come_from(&self, session: &Session, address: IpAddr) -> bool {
        !self.loaded.options.check_client_address
            || (session.peer_names()).is_none_or(|names| names.matches(&address.to_string()))
    }

    /// The subject of a client's chain, leaf first, if this acceptor would admit it from that
    /// address without a DNS lookup. The caller must know from a handshake of its own that the
    /// client has the private key.
    pub fn subject_of_trusted(&self, chain: &[CertificateDer<'_>], from: IpAddr) -> Option<String> {
        let ((leaf, rest), trust) = (chain.split_first()?, self.loaded.trust.as_ref()?);
        let names = HostNames::of(&trust.check(leaf, rest, UnixTime::now()).ok()?);
        let matches_address = !self.loaded.options.check_client_address
            || names.matches(&from.to_canonical().to_string());
        subject_of(leaf).filter(|_| matches_address)
    }

    /// Whether [`Acceptor::check_host`] verifies the host names of connecting servers. Unless the
    /// options decide, it does so if our own certificate names one of `members`, since the others'
    /// then probably name their hosts too.
    pub fn checks_peer_hosts(&self, members: &[String]) -> bool {
        let LoadedStores {
            options,
            policy,
            trust,
            ..
        } = &*self.loaded;
        let is_required = options.check_server_name || options.check_client_address;
        policy.purpose == Purpose::QuorumPeer
            && policy.checks_host
            && trust.is_some()
            && (is_required || self.names_one_of(members))
    }

    /// Whether our own certificate names one of these hosts.
    #[doc(hidden)]
    pub fn names_one_of(&self, hosts: &[String]) -> bool {
        let own = self.loaded.local_certs.as_deref();
        own.is_some_and(|own| hosts.iter().any(|host| own.names(host)))
    }

    /// Checks that the other side's certificate belongs to its host, after the handshake of a
    /// connection from `from`. A server's certificate must name one of the hosts in `members`, or
    /// `from` if new servers are admitted. A client's must name `from` if the options say so.
    ///
    /// Returns `None` if the check has passed, and a lookup if DNS has to decide.
    ///
    /// # Errors
    /// When the check has failed.
    pub fn check_host(
        &self,
        session: &Session,
        from: IpAddr,
        members: &[String],
    ) -> io::Result<Option<HostLookup>> {
        let (options, from) = (&self.loaded.options, from.to_canonical());
        let is_client = self.loaded.policy.purpose == Purpose::Client;
        let is_exempt = match is_client {
            true => self.may_come_from(session, from),
            false => !self.checks_peer_hosts(members),
        };
        let Some(names) = (!is_exempt).then(|| session.peer_names()).flatten() else {
            return Ok(None);
        };
        let expected = if is_client {
            Expected::Client
        } else if members.iter().any(|host| names.matches(host)) {
            return Ok(None);
        } else if options.admits_new_peers {
            Expected::MemberOrNew(members.to_vec())
        } else {
            Expected::Member(members.to_vec())
        };
        let allows_reverse = options.reverse_lookup.unwrap_or(!is_client);
        let lookup = HostLookup {
            names,
            from,
            expected,
            resolver: Resolver { allows_reverse },
        };
        match is_client && !allows_reverse {
            true => Err(lookup.refusal()),
            false => Ok(Some(lookup)),
        }
    }
}

impl Connector {
    /// Reads the stores, for a client.
    ///
    /// # Errors
    /// When a store cannot be used.
    pub fn new(options: &TlsOptions) -> Result<Connector, TlsError> {
        Connector::read(options, Purpose::Client, None)
    }

    /// Reads the stores, for a server that dials others. A dialled host name also matches a
    /// certificate for its address, and the reverse, so a handshake may block on DNS.
    ///
    /// # Errors
    /// When a store cannot be used.
    pub fn for_peers(options: &TlsOptions) -> Result<Connector, TlsError> {
        let allows_reverse = options.reverse_lookup.unwrap_or(true);
        Connector::read(
            options,
            Purpose::QuorumPeer,
            Some(Resolver { allows_reverse }),
        )
    }

    fn read(
        options: &TlsOptions,
        purpose: Purpose,
        resolver: Option<Resolver>,
    ) -> Result<Connector, TlsError> {
        let policy = PeerPolicy {
            purpose: Purpose::Server,
            client_auth: options.client_auth,
            checks_host: options.check_server_name,
            resolver,
        };
        Connector::from_stores(LoadedStores::read(options, purpose, policy)?)
    }

    fn from_stores(loaded: LoadedStores) -> Result<Connector, TlsError> {
        let mut provider = provider(&loaded.options)?;
        // The ClientHello has a key share for the first of these, which is P-384 in the library. An
        // acceptor would ask for another one, and each connection would take one more round trip.
        provider.kx_groups = vec![
            ring::kx_group::X25519,
            ring::kx_group::SECP256R1,
            ring::kx_group::SECP384R1,
        ];
        let trust = loaded
            .trust
            .clone()
            .expect("a server always has a certificate");
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(&versions(&loaded.options)?)
            .map_err(|_| no_suite())?
            .dangerous()
            .with_custom_certificate_verifier(trust);
        let mut config = match loaded.local_certs.clone() {
            Some(local_certs) => builder.with_client_cert_resolver(local_certs),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(Connector {
            config: Arc::new(config),
            loaded: Arc::new(loaded),
        })
    }

    /// As [`Acceptor::reload`].
    ///
    /// # Errors
    /// As [`Acceptor::reload`].
    pub fn reload(&mut self) -> Result<(), TlsError> {
        let (loaded, outcome) = self.loaded.reread();
        *self = Connector::from_stores(loaded)?;
        outcome
    }

    /// Starts a session with `host`, which is a host name or an IP address.
    ///
    /// # Errors
    /// When `host` is neither.
    pub fn session(&self, host: &str) -> Result<Session, TlsError> {
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            TlsError::Settings(format!("{host} is not a valid host name or address"))
        })?;
        let connection = rustls::ClientConnection::new(self.config.clone(), name);
        let connection =
            connection.map_err(|error| TlsError::Settings(explain(&error, "server")))?;
        Ok(Session::new(connection.into()))
    }
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Acceptor").field(self.options()).finish()
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}

fn no_suite() -> TlsError {
    let why = "no suite in ciphersuites belongs to an enabled TLS version; add one, or change enabledProtocols";
    TlsError::Settings(why.to_owned())
}

/// The crypto provider, restricted to the configured cipher suites.
#[expect(
    deprecated,
    reason = "ring builds in seconds with any C compiler; the other provider adds key exchanges that no client \
              of ZooKeeper asks for yet"
)]
fn provider(options: &TlsOptions) -> Result<CryptoProvider, TlsError> {
    let mut provider = ring::default_provider();
    let wanted = &options.cipher_suites;
    if !wanted.is_empty() {
        provider.cipher_suites.retain(|suite| {
            // rustls has its own prefix for the suites of TLS 1.3.
            let name = suite
                .suite()
                .as_str()
                .unwrap_or_default()
                .replace("TLS13_", "TLS_");
            wanted
                .iter()
                .any(|wanted| name.eq_ignore_ascii_case(wanted))
        });
        if provider.cipher_suites.is_empty() {
            return Err(TlsError::Settings(format!(
                "none of the cipher suites {} is supported; leave ciphersuites out to enable all safe ones",
                wanted.join(",")
            )));
        }
    }
    Ok(provider)
}

fn versions(options: &TlsOptions) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    let wanted = |name: &str| {
        let names = &options.protocols;
        names.is_empty() || names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name))
    };
    let all = [
        ("TLSv1.3", &rustls::version::TLS13),
        ("TLSv1.2", &rustls::version::TLS12),
    ];
    let versions: Vec<_> = all
        .into_iter()
        .filter(|(name, _)| wanted(name))
        .map(|(_, version)| version)
        .collect();
    if versions.is_empty() {
        return Err(TlsError::Settings(format!(
            "{} is not supported; use TLSv1.2 or TLSv1.3",
            options.protocols.join(",")
        )));
    }
    Ok(versions)
}
