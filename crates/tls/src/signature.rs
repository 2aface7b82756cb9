//! Verifies the signatures of certificates and handshakes. *ring* does the common combinations of
//! key and hash, and the slower RustCrypto crates do the rest.
//!
//! Source: RFC 4055 for RSA, RFC 5758 for ECDSA, RFC 8446 §4.2.3 for handshakes.

use crate::asn1::{DerReader, INTEGER, MALFORMED, OID};
use crate::certificate::Certificate;
use der::Decode;
use der::asn1::ObjectIdentifier;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::signature::{self as fast, UnparsedPublicKey, VerificationAlgorithm};
use rsa::{BoxedUint, Pss};
use rustls::SignatureScheme;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use x509_cert::spki::SubjectPublicKeyInfoRef;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyType {
    Rsa,
    /// An RSA key that may only make PSS signatures.
    RsaPss,
    P256,
    P384,
    P521,
    Ed25519,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hash {
    Sha224,
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Algorithm(Method);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Pkcs1(Hash),
    /// With the length of the salt.
    Pss(Hash, u32),
    Ecdsa(Hash),
    Ed25519,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PublicKey<'a> {
    pub(crate) kind: KeyType,
    pub(crate) bytes: &'a [u8],
}

impl<'a> PublicKey<'a> {
    /// Parses a `SubjectPublicKeyInfo`. The error says what is not supported.
    pub(crate) fn parse(info: &'a [u8]) -> Result<PublicKey<'a>, &'static str> {
        let info = SubjectPublicKeyInfoRef::from_der(info).map_err(|_| MALFORMED)?;
        let (algorithm, bytes) = (info.algorithm, info.subject_public_key.raw_bytes());
        let kind = match algorithm.oid {
            RSA => KeyType::Rsa,
            PSS => KeyType::RsaPss,
            ED25519 => KeyType::Ed25519,
            EC => match algorithm.parameters_oid() {
                Ok(P256) => KeyType::P256,
                Ok(P384) => KeyType::P384,
                Ok(P521) => KeyType::P521,
                _ => return Err(UNKNOWN_KEY),
            },
            _ => return Err(UNKNOWN_KEY),
        };
        let key = PublicKey { kind, bytes };
        if matches!(kind, KeyType::Rsa | KeyType::RsaPss)
            && !(256..=1024).contains(&key.rsa_numbers()?.0.len())
        {
            return Err("its RSA key does not have 2,048 to 8,192 bits");
        }
        Ok(key)
    }

    /// The modulus and the exponent.
    fn rsa_numbers(&self) -> Result<(&'a [u8], &'a [u8]), &'static str> {
        let mut numbers = DerReader::of(self.bytes)?.inner()?;
        let unsigned = |number: &'a [u8]| number.trim_prefix(&[0]);
        Ok((
            unsigned(numbers.expect(INTEGER)?),
            unsigned(numbers.expect(INTEGER)?),
        ))
    }

    pub(crate) fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        use Hash::{Sha256, Sha384, Sha512};
        use KeyType::{Ed25519, P256, P384, P521, Rsa, RsaPss};
        macro_rules! ecdsa {
            ($curve:ident, $hash:expr) => {{
                let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(self.bytes);
                let signature = $curve::ecdsa::Signature::from_der(signature);
                key.and_then(|key| key.verify_prehash(&$hash.of(message), &signature?))
                    .is_ok()
            }};
        }
        let fast: &dyn VerificationAlgorithm = match (self.kind, algorithm.0) {
            (Rsa, Method::Pkcs1(Sha256)) => &fast::RSA_PKCS1_2048_8192_SHA256,
            (Rsa, Method::Pkcs1(Sha384)) => &fast::RSA_PKCS1_2048_8192_SHA384,
            (Rsa, Method::Pkcs1(Sha512)) => &fast::RSA_PKCS1_2048_8192_SHA512,
            (Rsa | RsaPss, Method::Pss(Sha256, 32)) => &fast::RSA_PSS_2048_8192_SHA256,
            (Rsa | RsaPss, Method::Pss(Sha384, 48)) => &fast::RSA_PSS_2048_8192_SHA384,
            (Rsa | RsaPss, Method::Pss(Sha512, 64)) => &fast::RSA_PSS_2048_8192_SHA512,
            (P256, Method::Ecdsa(Sha256)) => &fast::ECDSA_P256_SHA256_ASN1,
            (P256, Method::Ecdsa(Sha384)) => &fast::ECDSA_P256_SHA384_ASN1,
            (P384, Method::Ecdsa(Sha256)) => &fast::ECDSA_P384_SHA256_ASN1,
            (P384, Method::Ecdsa(Sha384)) => &fast::ECDSA_P384_SHA384_ASN1,
            (Ed25519, Method::Ed25519) => &fast::ED25519,
            (P256, Method::Ecdsa(hash)) => return ecdsa!(p256, hash),
            (P384, Method::Ecdsa(hash)) => return ecdsa!(p384, hash),
            (P521, Method::Ecdsa(hash)) => return ecdsa!(p521, hash),
            (Rsa, Method::Pkcs1(_)) | (Rsa | RsaPss, Method::Pss(..)) => {
                return self.verify_rsa(algorithm.0, message, signature).is_some();
            }
            _ => return false,
        };
        let key = UnparsedPublicKey::new(fast, self.bytes);
        key.verify(message, signature).is_ok()
    }

    fn verify_rsa(&self, method: Method, message: &[u8], signature: &[u8]) -> Option<()> {
        let (modulus, exponent) = self.rsa_numbers().ok()?;
        let [modulus, exponent] = [modulus, exponent].map(BoxedUint::from_be_slice_vartime);
        let key = rsa::PublicKey::new(modulus, exponent).ok()?;
        macro_rules! verify {
            ($scheme:expr, $hash:expr) => {
                key.verify($scheme, &$hash.of(message), signature).ok()
            };
        }
        let Method::Pss(hash, salt) = method else {
            return verify!(rsa::Pkcs1v15Sign::new::<Sha224>(), Hash::Sha224);
        };
        let salt = usize::try_from(salt)
            .ok()
            .filter(|salt| *salt < signature.len())?;
        match hash {
            Hash::Sha224 => verify!(Pss::<Sha224>::new_with_salt(salt), hash),
            Hash::Sha256 => verify!(Pss::<Sha256>::new_with_salt(salt), hash),
            Hash::Sha384 => verify!(Pss::<Sha384>::new_with_salt(salt), hash),
            Hash::Sha512 => verify!(Pss::<Sha512>::new_with_salt(salt), hash),
        }
    }
}

impl Hash {
    fn of(self, message: &[u8]) -> Vec<u8> {
        match self {
            Hash::Sha224 => Sha224::digest(message).to_vec(),
            Hash::Sha256 => Sha256::digest(message).to_vec(),
            Hash::Sha384 => Sha384::digest(message).to_vec(),
            Hash::Sha512 => Sha512::digest(message).to_vec(),
        }
    }

    /// Parses the content of an `AlgorithmIdentifier`.
    fn parse(mut identifier: DerReader<'_>) -> Result<Hash, &'static str> {
        match identifier.expect(OID)? {
            [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1] => Ok(Hash::Sha256),
            [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 2] => Ok(Hash::Sha384),
            [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 3] => Ok(Hash::Sha512),
            [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 4] => Ok(Hash::Sha224),
            _ => Err(UNKNOWN_SIGNATURE),
        }
    }
}

impl Algorithm {
    /// The algorithm that signed a certificate. The error says what is not supported.
    pub(crate) fn of(certificate: &Certificate<'_>) -> Result<Algorithm, &'static str> {
        let mut identifier = DerReader::of(certificate.algorithm)?;
        Ok(Algorithm(match identifier.oid()? {
            RSA_SHA224 => Method::Pkcs1(Hash::Sha224),
            RSA_SHA256 => Method::Pkcs1(Hash::Sha256),
            RSA_SHA384 => Method::Pkcs1(Hash::Sha384),
            RSA_SHA512 => Method::Pkcs1(Hash::Sha512),
            ECDSA_SHA224 => Method::Ecdsa(Hash::Sha224),
            ECDSA_SHA256 => Method::Ecdsa(Hash::Sha256),
            ECDSA_SHA384 => Method::Ecdsa(Hash::Sha384),
            ECDSA_SHA512 => Method::Ecdsa(Hash::Sha512),
            ED25519 => Method::Ed25519,
            PSS => pss(identifier.inner()?)?,
            _ => return Err(UNKNOWN_SIGNATURE),
        }))
    }

    /// The algorithm of a handshake signature, if a key of this type may use the scheme.
    pub(crate) fn of_scheme(
        scheme: SignatureScheme,
        key: KeyType,
        is_tls13: bool,
    ) -> Option<Algorithm> {
        let (_, expected, method) = SCHEMES.into_iter().find(|(known, ..)| *known == scheme)?;
        let is_allowed = match method {
            // Only TLS 1.3 ties a scheme to a curve.
            Method::Ecdsa(_) => key == expected || !is_tls13,
            Method::Pkcs1(_) => key == expected && !is_tls13,
            Method::Pss(..) | Method::Ed25519 => key == expected,
        };
        is_allowed.then_some(Algorithm(method))
    }
}

/// Parses `RSASSA-PSS-params`, whose hashes default to SHA-1.
fn pss(mut parameters: DerReader<'_>) -> Result<Method, &'static str> {
    let mut explicit =
        |tag| DerReader::of(parameters.optional(tag)?.ok_or(UNKNOWN_SIGNATURE)?)?.inner();
    let hash = Hash::parse(explicit(0xa0)?)?;
    let mut mask = explicit(0xa1)?;
    if mask.oid()? != MGF1 || Hash::parse(mask.inner()?)? != hash {
        return Err(UNKNOWN_SIGNATURE);
    }
    let salt = match parameters.optional(0xa2)? {
        Some(length) => DerReader::of(length)?.number()?,
        None => 20,
    };
    match parameters.optional(0xa3)? {
        None | Some([INTEGER, 1, 1]) => Ok(Method::Pss(hash, salt)),
        Some(_) => Err(MALFORMED),
    }
}

/// The schemes that the other side may sign a handshake with, in order of preference.
pub(crate) fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.map(|(scheme, ..)| scheme).to_vec()
}

/// `rsa_pss_pss_sha256`, `rsa_pss_pss_sha384` and `rsa_pss_pss_sha512`, which rustls has no names
/// for.
pub(crate) const PSS_KEY_SCHEMES: [SignatureScheme; 3] = [
    SignatureScheme::Unknown(0x0809),
    SignatureScheme::Unknown(0x080a),
    SignatureScheme::Unknown(0x080b),
];

#[rustfmt::skip]
const SCHEMES: [(SignatureScheme, KeyType, Method); 13] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, KeyType::P256, Method::Ecdsa(Hash::Sha256)),
    (SignatureScheme::ECDSA_NISTP384_SHA384, KeyType::P384, Method::Ecdsa(Hash::Sha384)),
    (SignatureScheme::ECDSA_NISTP521_SHA512, KeyType::P521, Method::Ecdsa(Hash::Sha512)),
    (SignatureScheme::ED25519, KeyType::Ed25519, Method::Ed25519),
    (SignatureScheme::RSA_PSS_SHA256, KeyType::Rsa, Method::Pss(Hash::Sha256, 32)),
    (SignatureScheme::RSA_PSS_SHA384, KeyType::Rsa, Method::Pss(Hash::Sha384, 48)),
    (SignatureScheme::RSA_PSS_SHA512, KeyType::Rsa, Method::Pss(Hash::Sha512, 64)),
    (PSS_KEY_SCHEMES[0], KeyType::RsaPss, Method::Pss(Hash::Sha256, 32)),
    (PSS_KEY_SCHEMES[1], KeyType::RsaPss, Method::Pss(Hash::Sha384, 48)),
    (PSS_KEY_SCHEMES[2], KeyType::RsaPss, Method::Pss(Hash::Sha512, 64)),
    (SignatureScheme::RSA_PKCS1_SHA256, KeyType::Rsa, Method::Pkcs1(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA384, KeyType::Rsa, Method::Pkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA512, KeyType::Rsa, Method::Pkcs1(Hash::Sha512)),
];

const UNKNOWN_KEY: &str = "its key type is not supported; use RSA, P-256, P-384, P-521 or Ed25519";
const UNKNOWN_SIGNATURE: &str = "its signature algorithm is not supported; use RSA or ECDSA with SHA-2 (not SHA-1 \
                                 or MD5), or Ed25519";

const fn oid(text: &str) -> ObjectIdentifier {
    ObjectIdentifier::new_unwrap(text)
}

const RSA: ObjectIdentifier = oid("1.2.840.113549.1.1.1");
const MGF1: ObjectIdentifier = oid("1.2.840.113549.1.1.8");
const PSS: ObjectIdentifier = oid("1.2.840.113549.1.1.10");
const RSA_SHA256: ObjectIdentifier = oid("1.2.840.113549.1.1.11");
const RSA_SHA384: ObjectIdentifier = oid("1.2.840.113549.1.1.12");
const RSA_SHA512: ObjectIdentifier = oid("1.2.840.113549.1.1.13");
const RSA_SHA224: ObjectIdentifier = oid("1.2.840.113549.1.1.14");
const EC: ObjectIdentifier = oid("1.2.840.10045.2.1");
const P256: ObjectIdentifier = oid("1.2.840.10045.3.1.7");
const P384: ObjectIdentifier = oid("1.3.132.0.34");
const P521: ObjectIdentifier = oid("1.3.132.0.35");
const ECDSA_SHA224: ObjectIdentifier = oid("1.2.840.10045.4.3.1");
const ECDSA_SHA256: ObjectIdentifier = oid("1.2.840.10045.4.3.2");
const ECDSA_SHA384: ObjectIdentifier = oid("1.2.840.10045.4.3.3");
const ECDSA_SHA512: ObjectIdentifier = oid("1.2.840.10045.4.3.4");
const ED25519: ObjectIdentifier = oid("1.3.101.112");
