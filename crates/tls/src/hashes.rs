//! The hash functions that Java accepts in a store's MAC and in its key derivation.

use der::asn1::ObjectIdentifier;
use hmac::digest::common::BlockSizeUser;
use hmac::{KeyInit, Mac, SimpleHmac};
use sha2::{Digest, Sha224, Sha512_224, Sha512_256};

/// An HMAC with its key.
pub(crate) type KeyedHash = Box<dyn Fn(&[u8]) -> Vec<u8>>;

#[derive(Clone, Copy)]
pub(crate) enum Hash {
    /// ring has the common ones, and is fast even in an unoptimised build.
    Ring(ring::hmac::Algorithm),
    Other {
        block_bytes: usize,
        digest: fn(&[u8]) -> Vec<u8>,
        keyed: fn(&[u8]) -> KeyedHash,
    },
}

impl Hash {
    pub(crate) const SHA1: Hash = Hash::Ring(ring::hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY);

    /// The hash that has this name, or whose HMAC has it.
    pub(crate) fn named(name: ObjectIdentifier) -> Option<Hash> {
        Some(match name.to_string().as_str() {
            "1.3.14.3.2.26" | "1.2.840.113549.2.7" => Hash::SHA1,
            "2.16.840.1.101.3.4.2.4" | "1.2.840.113549.2.8" => Hash::of::<Sha224>(),
            "2.16.840.1.101.3.4.2.1" | "1.2.840.113549.2.9" => Hash::Ring(ring::hmac::HMAC_SHA256),
            "2.16.840.1.101.3.4.2.2" | "1.2.840.113549.2.10" => Hash::Ring(ring::hmac::HMAC_SHA384),
            "2.16.840.1.101.3.4.2.3" | "1.2.840.113549.2.11" => Hash::Ring(ring::hmac::HMAC_SHA512),
            "2.16.840.1.101.3.4.2.5" | "1.2.840.113549.2.12" => Hash::of::<Sha512_224>(),
            "2.16.840.1.101.3.4.2.6" | "1.2.840.113549.2.13" => Hash::of::<Sha512_256>(),
            _ => return None,
        })
    }

    fn of<D: Digest + BlockSizeUser + Clone + 'static>() -> Hash {
        Hash::Other {
            block_bytes: D::block_size(),
            digest: |bytes| D::digest(bytes).to_vec(),
            keyed: |key| {
                let mac = SimpleHmac::<D>::new_from_slice(key).expect("HMAC accepts any key");
                Box::new(move |bytes: &[u8]| {
                    let tag = mac.clone().chain_update(bytes).finalize();
                    tag.into_bytes().to_vec()
                })
            },
        }
    }

    pub(crate) fn block_bytes(self) -> usize {
        match self {
            Hash::Ring(algorithm) => algorithm.digest_algorithm().block_len(),
            Hash::Other { block_bytes, .. } => block_bytes,
        }
    }

    pub(crate) fn digest(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Hash::Ring(algorithm) => {
                let digest = ring::digest::digest(algorithm.digest_algorithm(), bytes);
                digest.as_ref().to_vec()
            }
            Hash::Other { digest, .. } => digest(bytes),
        }
    }

    pub(crate) fn keyed(self, key: &[u8]) -> KeyedHash {
        match self {
            Hash::Ring(algorithm) => {
                let key = ring::hmac::Key::new(algorithm, key);
                Box::new(move |bytes: &[u8]| ring::hmac::sign(&key, bytes).as_ref().to_vec())
            }
            Hash::Other { keyed, .. } => keyed(key),
        }
    }
}
