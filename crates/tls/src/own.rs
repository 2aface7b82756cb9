//! Loads our own certificates from the key store, and chooses the one to present in each handshake.
//!
//! Source: Java's `PKIX` key manager, which prefers a certificate that is valid and fits the
//! handshake.

use crate::certificate::{Certificate, Purpose};
use crate::error::TlsError;
use crate::keys;
use crate::names::HostNames;
use crate::options::Store;
use crate::signature::PublicKey;
use crate::store::{KeyEntry, StoreContents, unusable};
use der::DateTime;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::UnixTime;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The usable entries of a key store; at least one.
#[derive(Debug)]
pub(crate) struct LocalCerts(Vec<Candidate>);

#[derive(Debug)]
struct Candidate {
    key: Arc<CertifiedKey>,
    fits_purpose: bool,
    /// When both the certificate and the intermediate CA that issued it are valid.
    validity: RangeInclusive<u64>,
    names: HostNames,
    /// The issuers of all certificates in the chain.
    issuers: Vec<Vec<u8>>,
}

impl LocalCerts {
    pub(crate) fn read(store: &Store, purpose: Purpose) -> Result<LocalCerts, TlsError> {
        LocalCerts::of(&StoreContents::read(store)?, purpose).map_err(unusable(&store.path))
    }

    pub(crate) fn of(
        contents: &StoreContents,
        purpose: Purpose,
    ) -> Result<LocalCerts, &'static str> {
        let (mut candidates, mut failure) = (Vec::new(), None);
        for entry in contents.keys()? {
            match Candidate::of(entry, purpose) {
                Ok(candidate) => candidates.push(candidate),
                Err(why) => failure = failure.or(Some(why)),
            }
        }
        match failure {
            Some(why) if candidates.is_empty() => Err(why),
            _ => Ok(LocalCerts(candidates)),
        }
    }

    /// Reads the store again. A certificate that is not valid now does not replace one that is.
    pub(crate) fn reread(&self, store: &Store, purpose: Purpose) -> Result<LocalCerts, TlsError> {
        let (new, now) = (LocalCerts::read(store, purpose)?, UnixTime::now().as_secs());
        let validity = &new.best(now).validity;
        if validity.contains(&now) || !self.best(now).validity.contains(&now) {
            Ok(new)
        } else if now < *validity.start() {
            Err(TlsError::NotYetValid {
                path: store.path.clone(),
                from: date(*validity.start()),
            })
        } else {
            let why = format!(
                "its certificate expired on {}; renew it",
                date(*validity.end())
            );
            Err(unusable(&store.path)(why))
        }
    }

    /// When the last suitable certificate expires.
    pub(crate) fn expiry(&self) -> u64 {
        *self.best(UnixTime::now().as_secs()).validity.end()
    }

    /// Whether a certificate names this host.
    pub(crate) fn names(&self, host: &str) -> bool {
        let mut suitable = self.0.iter().filter(|it| it.fits_purpose);
        suitable.any(|it| it.names.matches(host))
    }

    /// The certificate of each entry, without its issuers.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = Certificate<'_>> {
        (self.0.iter()).flat_map(|it| Certificate::parse(&it.key.cert[0]))
    }

    fn best(&self, now: u64) -> &Candidate {
        self.highest_ranked(|it| {
            (
                it.fits_purpose,
                it.validity.contains(&now),
                *it.validity.end(),
            )
        })
    }

    /// Even a certificate that does not fit is sent: the other side then logs what is wrong with
    /// it.
    fn choose(
        &self,
        schemes: &[SignatureScheme],
        is_wanted: impl Fn(&Candidate) -> bool,
    ) -> Arc<CertifiedKey> {
        let now = UnixTime::now().as_secs();
        let chosen = self.highest_ranked(|it| {
            let can_sign = it.key.key.choose_scheme(schemes).is_some();
            (
                can_sign,
                it.fits_purpose,
                it.validity.contains(&now),
                is_wanted(it),
            )
        });
        Arc::clone(&chosen.key)
    }

    /// The first of the candidates with the highest rank.
    fn highest_ranked<R: Ord>(&self, rank: impl Fn(&Candidate) -> R) -> &Candidate {
        let first = self.0.iter().min_by_key(|it| Reverse(rank(it)));
        first.expect("there is at least one")
    }
}

impl Candidate {
    fn of(entry: KeyEntry, purpose: Purpose) -> Result<Candidate, &'static str> {
        let (leaf, rest) =
            (entry.chain.split_first()).ok_or("its private key has no certificate")?;
        let leaf = Certificate::parse(leaf)?;
        let rest: Vec<_> = rest
            .iter()
            .flat_map(|der| Certificate::parse(der))
            .collect();
        let key = keys::load(&entry.key, PublicKey::parse(leaf.public_key)?)?;
        let mut validity = leaf.period()?;
        // A root's dates do not count, and CAs further up may be unused cross-certificates.
        let issuers = rest
            .iter()
            .filter(|it| it.subject == leaf.issuer && it.subject != it.issuer);
        if let Some(end) = issuers
            .flat_map(Certificate::period)
            .map(|it| *it.end())
            .max()
        {
            validity = *validity.start()..=end.min(*validity.end());
        }
        Ok(Candidate {
            fits_purpose: leaf.allows(purpose),
            validity,
            names: HostNames::of(&leaf),
            issuers: rest
                .iter()
                .chain([&leaf])
                .map(|it| it.issuer.to_vec())
                .collect(),
            key: Arc::new(CertifiedKey::new(
                entry.chain.into_iter().map(Into::into).collect(),
                key,
            )),
        })
    }
}

impl ResolvesServerCert for LocalCerts {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let is_named = |it: &Candidate| {
            hello
                .server_name()
                .is_some_and(|host| it.names.matches(host))
        };
        Some(self.choose(hello.signature_schemes(), is_named))
    }
}

impl ResolvesClientCert for LocalCerts {
    fn resolve(&self, trusted: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let is_trusted =
            |it: &Candidate| it.issuers.iter().any(|name| trusted.contains(&&name[..]));
        Some(self.choose(schemes, is_trusted))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn date(seconds: u64) -> String {
    let date = DateTime::from_unix_duration(Duration::from_secs(seconds));
    date.expect("it was parsed as a date").to_string()
}
