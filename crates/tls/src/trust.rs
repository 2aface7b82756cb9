//! Decides whether the other side's certificate is trusted: it chains to a CA in the trust store,
//! or is in the trust store itself, and nothing on the way is revoked.

use crate::certificate::{Certificate, Purpose};
use crate::error::TlsError;
use crate::hosts::{Resolver, matches_host};
use crate::names::HostNames;
use crate::options::{ClientAuth, TlsOptions};
use crate::path::Anchors;
use crate::refusal::{Rejection, rejected};
use crate::revocation::Revoked;
use crate::signature::{self, Algorithm, PublicKey};
use crate::store::{StoreContents, unreadable, unusable};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use text_file::read_at_most;

/// The size limit of the revocation lists, which grow with the number of certificates.
const REVOCATIONS_MIB_MAX: u64 = 256;

/// Verifies the certificates of servers or of clients.
#[derive(Debug)]
pub(crate) struct PeerVerifier {
    trusted: Vec<Vec<u8>>,
    anchors: Anchors,
    /// Sent as hints, from which a client chooses its certificate.
    subjects: Vec<DistinguishedName>,
    revoked: Revoked,
    policy: PeerPolicy,
}

/// The requirements on the peer's certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerPolicy {
    pub(crate) purpose: Purpose,
    pub(crate) client_auth: ClientAuth,
    /// The certificate's names are matched with a host: a server's in the handshake, and a client's
    /// after it.
    pub(crate) checks_host: bool,
    /// Resolves a dialled host that the certificate does not name; `None` where a handshake must
    /// not block.
    pub(crate) resolver: Option<Resolver>,
}

impl PeerVerifier {
    pub(crate) fn read(options: &TlsOptions, policy: PeerPolicy) -> Result<PeerVerifier, TlsError> {
        let trusted = match &options.trust_store {
            Some(store) => StoreContents::read(store)?
                .trusted()
                .map_err(unusable(&store.path))?,
            #[cfg(not(feature = "system"))]
            None if options.trusts_system => {
                let why = "the system's CAs need the feature `system` of the crate `tls`";
                return Err(TlsError::Settings(why.to_owned()));
            }
            #[cfg(feature = "system")]
            None if options.trusts_system => {
                let system = rustls_native_certs::load_native_certs().certs;
                system.iter().map(|der| der.to_vec()).collect()
            }
            None => Vec::new(),
        };
        let revoked = match &options.revocation_lists {
            Some(path) => {
                let file = read_at_most(path, REVOCATIONS_MIB_MAX).map_err(unreadable(path))?;
                Revoked::parse(file).map_err(unusable(path))?
            }
            None => Revoked::default(),
        };
        Ok(PeerVerifier::new(trusted, revoked, policy))
    }

    pub(crate) fn new(trusted: Vec<Vec<u8>>, revoked: Revoked, policy: PeerPolicy) -> PeerVerifier {
        let (mut anchors, mut subjects) = (Anchors::default(), Vec::new());
        for certificate in trusted.iter().flat_map(|der| Certificate::parse(der)) {
            subjects.push(certificate.subject.to_vec().into());
            // The owner of an anchor can issue itself any name, so a version 3 certificate must be a
            // CA to become one. Version 1 cannot say what it is, and always does, as in Java.
            if certificate.is_ca(true) && !revoked.contains(&certificate) {
                anchors.add(&certificate);
            }
        }
        PeerVerifier {
            trusted,
            anchors,
            subjects,
            revoked,
            policy,
        }
    }

    pub(crate) fn check<'a>(
        &self,
        leaf: &'a [u8],
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Certificate<'a>, Rejection> {
        let leaf = Certificate::parse(leaf).map_err(Rejection::Invalid)?;
        PublicKey::parse(leaf.public_key).map_err(Rejection::Invalid)?;
        if self.revoked.contains(&leaf) {
            return Err(Rejection::Revoked);
        }
        if self.trusts_directly(&leaf) {
            let period = leaf.period().map_err(Rejection::Invalid)?;
            if now.as_secs() < *period.start() {
                return Err(Rejection::NotYetValid);
            } else if now.as_secs() > *period.end() {
                return Err(Rejection::Expired);
            }
        } else {
            let sent = intermediates.iter().flat_map(|der| Certificate::parse(der));
            let (revoked, good): (Vec<_>, Vec<_>) = sent.partition(|it| self.revoked.contains(it));
            match self
                .anchors
                .verify(&leaf, &good, self.policy.checks_host, now)
            {
                Err(Rejection::UnknownIssuer) if !revoked.is_empty() => {
                    return Err(Rejection::Revoked);
                }
                verified => verified?,
            }
        }
        match self.allows_usage(&leaf) {
            true => Ok(leaf),
            false => Err(Rejection::WrongPurpose(self.policy.purpose)),
        }
    }

    /// Like Java, skips the extended key usage check for a directly trusted certificate, unless it
    /// claims to be a quorum peer.
    pub(crate) fn allows_usage(&self, leaf: &Certificate<'_>) -> bool {
        match (self.trusts_directly(leaf), self.policy.purpose) {
            (true, Purpose::QuorumPeer) => leaf.allows(Purpose::Server),
            (true, Purpose::Server | Purpose::Client) => true,
            (false, purpose) => leaf.allows(purpose),
        }
    }

    fn trusts_directly(&self, leaf: &Certificate<'_>) -> bool {
        self.trusted.iter().any(|der| der == leaf.der)
    }
}

fn check_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
    is_tls13: bool,
) -> Result<HandshakeSignatureValid, Error> {
    let key = Certificate::parse(certificate).and_then(|it| PublicKey::parse(it.public_key));
    let verifies = key.is_ok_and(|key| {
        let algorithm = Algorithm::of_scheme(signed.scheme, key.kind, is_tls13);
        algorithm.is_some_and(|algorithm| key.verifies(algorithm, message, signed.signature()))
    });
    let rejection = Rejection::Invalid("the handshake was not signed with its key");
    match verifies {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(rejected(certificate, rejection)),
    }
}

/// The methods that rustls asks of both verifiers.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            check_signature(message, certificate, signed, false)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            check_signature(message, certificate, signed, true)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            signature::schemes()
        }
    };
}

impl ClientCertVerifier for PeerVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.policy.client_auth == ClientAuth::Need
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let checked = self.check(leaf, intermediates, now);
        checked.map_err(|rejection| rejected(leaf, rejection))?;
        Ok(ClientCertVerified::assertion())
    }

    handshake_signatures!();
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let checked = self.check(leaf, intermediates, now);
        let names = HostNames::of(&checked.map_err(|rejection| rejected(leaf, rejection))?);
        let host = host.to_str();
        let is_resolved = |resolver| matches_host(&names, &host, &resolver);
        if self.policy.checks_host
            && !names.matches(&host)
            && !self.policy.resolver.is_some_and(is_resolved)
        {
            let host = host.into_owned();
            return Err(rejected(leaf, Rejection::WrongHost { names, host }));
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signatures!();
}
