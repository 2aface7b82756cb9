//! Path validation by webpki, for certificates that webpki would not read.
//!
//! webpki enforces the profile of the Web PKI, and company CAs do not follow it: they issue version
//! 1 leaves, leaves with `CA:TRUE`, critical policies and PSS signatures with any salt. So webpki
//! gets a *normalised* copy of each certificate, which has only what path validation needs. It
//! builds the path, and checks dates and constraints on host names. Every certificate is copied, so
//! webpki's other checks, and its list of distrusted CA keys, never apply.
//!
//! The issuer did not sign the copy. Its signature field therefore holds the whole original, and
//! [`OriginalSignature`] verifies that. This is sound because a copy is a function of its original,
//! and webpki sees nothing but copies.

use crate::asn1::{BIT_STRING, BOOLEAN, INTEGER, MALFORMED, OCTET_STRING, OID, SEQUENCE, encode};
use crate::certificate::{
    ALTERNATIVE_NAMES, BASIC_CONSTRAINTS, Certificate, EXTENDED_KEY_USAGE, KEY_USAGE,
    NAME_CONSTRAINTS,
};
use crate::names::HostNames;
use crate::refusal::Rejection;
use crate::signature::{Algorithm, PublicKey};
use crate::subject::{canonical, comparable};
use crate::{constraints, policy};
use der::{DateTime, Encode};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
    TrustAnchor, UnixTime,
};
use std::sync::OnceLock;
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage, VerifiedPath, anchor_from_trusted_cert};
use x509_cert::time::Time;

/// The CAs at which a path may end.
#[derive(Debug, Default)]
pub(crate) struct Anchors {
    normalised: Vec<TrustAnchor<'static>>,
    /// In the same order.
    originals: Vec<Vec<u8>>,
}

impl Anchors {
    /// Adds a CA, unless its extensions are malformed.
    pub(crate) fn add(&mut self, authority: &Certificate<'_>) {
        if let Ok(copy) = normalise(authority, Role::Authority)
            && let Ok(anchor) = anchor_from_trusted_cert(&copy)
        {
            self.normalised.push(anchor.to_owned());
            self.originals.push(authority.der.to_vec());
        }
    }

    /// Looks for a valid path from `leaf` to an anchor. `checks_host` says that the leaf's names
    /// will be matched with a host.
    pub(crate) fn verify(
        &self,
        leaf: &Certificate<'_>,
        intermediates: &[Certificate<'_>],
        checks_host: bool,
        now: UnixTime,
    ) -> Result<(), Rejection> {
        let (originals, copies): (Vec<_>, Vec<_>) = intermediates
            .iter()
            .filter(|original| original.is_ca(false))
            .filter_map(|original| Some((original, normalise(original, Role::Authority).ok()?)))
            .unzip();
        let signatures = OriginalSignature::default();
        let check_originals = |found: &VerifiedPath<'_>| {
            let mut anchors = self.normalised.iter();
            let at = anchors.position(|anchor| std::ptr::eq(anchor, found.anchor()));
            let anchor = Certificate::parse(&self.originals[at.expect("webpki was given it")]);
            let anchor = anchor.expect("it was parsed before");
            let mut path = vec![leaf];
            path.extend(found.intermediate_certificates().map(|used| {
                let at = copies.iter().position(|copy| *copy == used.der());
                originals[at.expect("webpki was given it")]
            }));
            if !path.iter().all(|it| understands_extensions(it)) {
                return Err(webpki::Error::UnsupportedCriticalExtension);
            }
            if !has_allowed_length(&path) {
                return Err(webpki::Error::PathLenConstraintViolated);
            }
            if policy::is_satisfied(&path) != Ok(true) {
                return Err(POLICY_VIOLATED);
            }
            path.push(&anchor);
            match constraints::are_satisfied(&path) {
                Ok(true) => Ok(()),
                Ok(false) => Err(webpki::Error::NameConstraintViolation),
                Err(_) => Err(webpki::Error::MalformedNameConstraint),
            }
        };
        let copy = normalise(leaf, Role::Leaf { checks_host }).map_err(Rejection::Invalid)?;
        let verified = EndEntityCert::try_from(&copy).and_then(|copy| {
            let path = copy.verify_for_usage(
                &[&signatures],
                &self.normalised,
                &copies,
                now,
                // Copies have no extended key usage, so any will do.
                KeyUsage::server_auth(),
                None,
                Some(&check_originals),
            );
            path.map(drop)
        });
        verified.map_err(|error| match (&error, signatures.unsupported.get()) {
            (webpki::Error::InvalidSignatureForPublicKey, Some(why)) => {
                Rejection::InvalidChain(why)
            }
            _ => rejection(&error),
        })
    }
}

#[derive(Clone, Copy)]
enum Role {
    Leaf { checks_host: bool },
    Authority,
}

fn normalise(
    original: &Certificate<'_>,
    role: Role,
) -> Result<CertificateDer<'static>, &'static str> {
    let mut extensions = Vec::new();
    let mut add = |id: &[u8], value: &[u8]| {
        let fields = [encode(OID, &[id]), encode(OCTET_STRING, &[value])];
        extensions.extend(encode(SEQUENCE, &[&fields.concat()]));
    };
    let mut names = HostNames::alternative(original)?;
    match role {
        Role::Leaf { checks_host } => {
            // A common name that stands for a host must not be a way around a host constraint. As
            // in OpenSSL, a name such as `app` is otherwise not taken for a host.
            let subject = comparable(original.subject).unwrap_or_default();
            let all = HostNames::with_subject(original, &subject);
            if checks_host || all.is_qualified() {
                names = all;
            }
        }
        Role::Authority => {
            // Without a path length, because webpki would count a CA that renews its key.
            add(BASIC_CONSTRAINTS, &[SEQUENCE, 3, BOOLEAN, 1, 0xff]);
            if let Some(constraints) = constraints::host_constraints(original)? {
                add(NAME_CONSTRAINTS, &constraints);
            }
        }
    }
    if !names.is_empty() {
        add(ALTERNATIVE_NAMES, &names.encode());
    }
    let extensions = match extensions.is_empty() {
        true => extensions,
        false => encode(0xa3, &[&encode(SEQUENCE, &[&extensions])]),
    };
    let algorithm = encode(SEQUENCE, &[ORIGINAL]);
    let wrap = |bytes| encode(BIT_STRING, &[&[0], bytes]);
    let time = |seconds: &u64| {
        let time = DateTime::from_unix_duration(Duration::from_secs(*seconds));
        time.and_then(|time| Time::from(time).to_der())
            .map_err(|_| MALFORMED)
    };
    let period = original.period()?;
    let version_3 = [0xa0, 3, INTEGER, 1, 2];
    let fields: [&[u8]; 8] = [
        &version_3,
        &encode(INTEGER, &[&[1]]),
        &algorithm,
        &encode(SEQUENCE, &[&canonical(original.issuer)]),
        &encode(SEQUENCE, &[&time(period.start())?, &time(period.end())?]),
        &encode(SEQUENCE, &[&canonical(original.subject)]),
        &encode(SEQUENCE, &[&algorithm, &wrap(original.public_key)]),
        &extensions,
    ];
    let fields = encode(SEQUENCE, &fields);
    Ok(encode(SEQUENCE, &[&fields, &algorithm, &wrap(original.der)]).into())
}

/// Whether no CA of a path, leaf first, has more CAs below it than it allows.
fn has_allowed_length(path: &[&Certificate<'_>]) -> bool {
    (1..path.len()).all(|height| {
        let below = path[1..height].iter().filter(|it| !it.is_self_issued());
        let limit = path[height]
            .basic_constraints()
            .and_then(|(_, limit)| limit);
        limit.is_none_or(|limit| below.count() <= limit.into())
    })
}

/// Whether every critical extension is a known one. Not all of them are enforced: a leaf's key
/// usage, a CA's extended key usage, policy qualifiers and distribution points are ignored.
fn understands_extensions(certificate: &Certificate<'_>) -> bool {
    let mut critical = certificate
        .extensions
        .iter()
        .filter(|(_, it)| it.is_critical);
    critical.all(|(id, _)| UNDERSTOOD.contains(id))
}

/// The one signature algorithm of normalised certificates.
#[derive(Debug, Default)]
struct OriginalSignature {
    /// Why a signature could not be checked at all.
    unsupported: OnceLock<&'static str>,
}

impl SignatureVerificationAlgorithm for OriginalSignature {
    fn verify_signature(
        &self,
        issuer_key: &[u8],
        _copy: &[u8],
        original: &[u8],
    ) -> Result<(), InvalidSignature> {
        let verifies = Certificate::parse(original).and_then(|original| {
            let (key, algorithm) = (PublicKey::parse(issuer_key)?, Algorithm::of(&original)?);
            Ok(key.verifies(algorithm, original.signed, original.signature))
        });
        if let Err(why) = verifies {
            self.unsupported.get_or_init(|| why);
        }
        (verifies == Ok(true)).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(ORIGINAL)
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(ORIGINAL)
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others are kinds of malformed input"
)]
fn rejection(error: &webpki::Error) -> Rejection {
    use webpki::Error;
    Rejection::Invalid(match error {
        Error::CertExpired { .. } => return Rejection::Expired,
        Error::CertNotValidYet { .. } => return Rejection::NotYetValid,
        Error::UnknownIssuer => return Rejection::UnknownIssuer,
        Error::InvalidSignatureForPublicKey => {
            "its signature, or one in its chain, was not made by the trusted CA of that name"
        }
        Error::NameConstraintViolation => {
            "it has a name that the name constraints of its CA forbid, or that cannot be compared with them"
        }
        Error::UnknownRevocationStatus => {
            "a CA in its chain requires a certificate policy that it lacks"
        }
        Error::PathLenConstraintViolated => "its chain is longer than a CA in it allows",
        Error::UnsupportedCriticalExtension => {
            "it, or a CA in its chain, has a critical extension that is not supported"
        }
        Error::MaximumPathDepthExceeded
        | Error::MaximumPathBuildCallsExceeded
        | Error::MaximumSignatureChecksExceeded => "its chain has more than six intermediate CAs",
        _ => "it, or a CA in its chain, is malformed",
    })
}

/// The content of the `AlgorithmIdentifier` in a copy: the example arc 2.999, which never leaves
/// this module.
const ORIGINAL: &[u8] = &[OID, 2, 0x88, 0x37];

const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
const POLICIES: &[u8] = &[0x55, 0x1d, 32];
const POLICY_MAPPINGS: &[u8] = &[0x55, 0x1d, 33];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 0x1d, 54];
const UNDERSTOOD: [&[u8]; 10] = [
    KEY_USAGE,
    EXTENDED_KEY_USAGE,
    ALTERNATIVE_NAMES,
    BASIC_CONSTRAINTS,
    NAME_CONSTRAINTS,
    CRL_DISTRIBUTION_POINTS,
    POLICIES,
    POLICY_MAPPINGS,
    POLICY_CONSTRAINTS,
    INHIBIT_ANY_POLICY,
];

/// webpki has no error for policies. It cannot raise this one itself, because no revocation list is
/// passed to it.
const POLICY_VIOLATED: webpki::Error = webpki::Error::UnknownRevocationStatus;
