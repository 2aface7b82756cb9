//! Private keys, in the form in which rustls signs handshakes with them.

use crate::asn1::DerReader;
use crate::signature::{self, Algorithm, KeyType, PSS_KEY_SCHEMES, PublicKey};
use p521::ecdsa::signature::Signer as _;
use pkcs8::PrivateKeyInfoRef;
use pkcs8::der::Encode;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use sec1::EcPrivateKey;
use std::sync::Arc;

/// Loads the private key of `public`, and checks that the two belong together.
pub(crate) fn load(
    key: &PrivateKeyDer<'_>,
    public: PublicKey<'_>,
) -> Result<Arc<dyn SigningKey>, &'static str> {
    let key = signing_key(key, public)?;
    let signer = key.choose_scheme(&signature::schemes()).ok_or(MISMATCH)?;
    let algorithm = Algorithm::of_scheme(signer.scheme(), public.kind, true).ok_or(MISMATCH)?;
    let signed = signer.sign(b"probe").map_err(|_| MISMATCH)?;
    match public.verifies(algorithm, b"probe", &signed) {
        true => Ok(key),
        false => Err(MISMATCH),
    }
}

fn signing_key(
    key: &PrivateKeyDer<'_>,
    public: PublicKey<'_>,
) -> Result<Arc<dyn SigningKey>, &'static str> {
    // Without the PKCS #8 wrapper, which ring accepts in few forms.
    let inner = match PrivateKeyInfoRef::try_from(key.secret_der()) {
        Ok(wrapper) => wrapper.private_key.as_bytes(),
        Err(_) => key.secret_der(),
    };
    let parse_ec_key = || EcPrivateKey::try_from(inner).map_err(|_| MISMATCH);
    let rsa = || {
        let mut numbers = DerReader::of(inner)?.inner()?;
        let (_version, modulus) = (numbers.raw_tlv()?, numbers.bytes()?);
        any_supported_type(&PrivateKeyDer::Pkcs1(inner.into())).map_err(|_| {
            // A 2,048-bit modulus takes 257 bytes. ring supports only some larger sizes.
            if modulus.len() > 257 {
                RSA_SIZE
            } else {
                MISMATCH
            }
        })
    };
    match public.kind {
        KeyType::Rsa => rsa(),
        KeyType::RsaPss => Ok(Arc::new(PssKey(rsa()?))),
        KeyType::Ed25519 => any_supported_type(key).map_err(|_| MISMATCH),
        KeyType::P256 | KeyType::P384 => {
            // Java leaves out the public key, and ring needs it.
            let key_pair = EcPrivateKey {
                public_key: Some(public.bytes),
                parameters: None,
                ..parse_ec_key()?
            };
            let key_pair = key_pair.to_der().map_err(|_| MISMATCH)?;
            any_supported_type(&PrivateKeyDer::Sec1(key_pair.into())).map_err(|_| MISMATCH)
        }
        KeyType::P521 => {
            let key = p521::ecdsa::SigningKey::from_slice(parse_ec_key()?.private_key);
            Ok(Arc::new(P521Key(key.map_err(|_| MISMATCH)?)))
        }
    }
}

/// ring has no P-521.
#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let is_offered = offered.contains(&self.scheme());
        is_offered.then(|| Box::new(self.clone()) as _)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed: Result<p521::ecdsa::Signature, _> = self.0.try_sign(message);
        let signed = signed.map_err(|_| Error::General("signing failed".to_owned()))?;
        Ok(signed.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

/// An RSASSA-PSS key makes the same signatures as an RSA key, under other scheme numbers.
#[derive(Debug)]
struct PssKey(Arc<dyn SigningKey>);

#[derive(Debug)]
struct PssSigner(Box<dyn Signer>, SignatureScheme);

impl SigningKey for PssKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let mut schemes = PSS_KEY_SCHEMES.into_iter().zip([
            SignatureScheme::RSA_PSS_SHA256,
            SignatureScheme::RSA_PSS_SHA384,
            SignatureScheme::RSA_PSS_SHA512,
        ]);
        let (scheme, rsa_scheme) = schemes.find(|(scheme, _)| offered.contains(scheme))?;
        Some(Box::new(PssSigner(
            self.0.choose_scheme(&[rsa_scheme])?,
            scheme,
        )))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

impl Signer for PssSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.0.sign(message)
    }

    fn scheme(&self) -> SignatureScheme {
        self.1
    }
}

const MISMATCH: &str = "its private key does not belong to its certificate, or is corrupt";
const RSA_SIZE: &str = "its RSA private key is not supported; use 2,048, 3,072 or 4,096 bits";
