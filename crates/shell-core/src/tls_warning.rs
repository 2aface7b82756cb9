//! TLS settings that trust nobody, or more than their owner may think.

#[cfg(feature = "tls")]
use tls::{ClientAuth, TlsOptions};

/// A doubtful TLS setting, reported at every start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TlsWarning {
    /// Clients are asked for certificates, and there is no trust store.
    #[error(
        "no certificate of a client is trusted, because `TlsOptions::trust_store` is not set: name the authority \
         of your clients there, or set `client_auth` to `ClientAuth::None`"
    )]
    NoClientTrusted,
    /// TLS between servers has no trust store, and trusts the system's CAs.
    #[error(
        "any CA of the system can admit a server to this ensemble, because the `TlsOptions::trust_store` for peers \
         is not set: name the authority of your servers there"
    )]
    SystemAdmitsPeers,
    /// TLS between servers has no trust store, and does not trust the system's CAs either.
    #[error(
        "no certificate of another server is trusted, because the `TlsOptions::trust_store` for peers is not set: \
         name the authority of your servers there"
    )]
    NoPeerTrusted,
    /// The hosts of servers that connect cannot be verified.
    #[error(
        "any server certificate from a trusted CA can join this ensemble, because this server's certificate names \
         no member's host; use certificates for those hosts and set `TlsOptions::check_server_name`, or clear \
         `check_peer_host` if that CA signs for this ensemble alone"
    )]
    PeerHostsUnverified,
    /// Peers refuse this server's certificate. Also reported after a reload, because the open
    /// connections hide that until the next election.
    #[error(
        "other servers will refuse this server's certificate, so the next election may fail: its extended key \
         usage needs both serverAuth and clientAuth; replace the certificate"
    )]
    WrongKeyUsage,
}

#[cfg(feature = "tls")]
impl TlsWarning {
    /// The warning for a client port with these options.
    #[doc(hidden)]
    pub fn for_clients(options: &TlsOptions) -> Option<TlsWarning> {
        let is_asked = options.client_auth != ClientAuth::None;
        (is_asked && options.trust_store.is_none()).then_some(TlsWarning::NoClientTrusted)
    }

    /// The warning about whom a server with these options trusts as its peers.
    #[doc(hidden)]
    pub fn for_peers(options: &TlsOptions) -> Option<TlsWarning> {
        match (&options.trust_store, options.trusts_system) {
            (Some(_), _) => None,
            (None, true) => Some(TlsWarning::SystemAdmitsPeers),
            (None, false) => Some(TlsWarning::NoPeerTrusted),
        }
    }

    /// The warning about the certificate that this server shows its peers.
    #[doc(hidden)]
    pub fn for_usage(peers: &crate::PeerEncryption) -> Option<TlsWarning> {
        (!peers.acceptor().has_usage_for_peers()).then_some(TlsWarning::WrongKeyUsage)
    }

    /// The warning about the hosts of peers, in an ensemble with these hosts. There is none if
    /// that check was turned off on purpose.
    #[doc(hidden)]
    pub fn for_hosts(peers: &crate::PeerEncryption, hosts: &[String]) -> Option<TlsWarning> {
        let options = peers.acceptor().options();
        let is_wanted = options.check_peer_host && options.client_auth != ClientAuth::None;
        (is_wanted && !peers.verifies_hosts(hosts)).then_some(TlsWarning::PeerHostsUnverified)
    }
}
