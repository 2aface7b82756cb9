//! Encodes the user's commands and states. See `docs/formats/node.md`.
//!
//! CBOR names every field and variant, so types can change between versions. It cannot tell `Some(None)` from `None`, so a
//! value that needs the difference is stored with postcard, like everything in format 1.

use super::fingerprint::Fingerprint;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// `ciborium` needs a buffer for strings that the type does not keep, such as a URL.
const SCRATCH_BYTES_MAX: usize = 1 << 20;
/// Most commands fit into this.
const SMALL_BYTES: usize = 256;

// The log stores this, so new variants go at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Encoding {
    Postcard,
    Cbor,
}

impl Encoding {
    /// The encoding that loses nothing of `value`.
    pub(super) fn of<T: Serialize>(value: &T) -> Encoding {
        match Fingerprint::of(value) {
            Ok(fingerprint) if !fingerprint.fits_cbor() => Encoding::Postcard,
            Ok(_) | Err(_) => Encoding::Cbor,
        }
    }

    /// Appends `value` to `bytes`.
    pub(super) fn encode<T: Serialize>(
        self,
        value: &T,
        mut bytes: Vec<u8>,
    ) -> Result<Vec<u8>, String> {
        match self {
            Encoding::Postcard => {
                postcard::to_extend(value, bytes).map_err(|error| error.to_string())
            }
            Encoding::Cbor => match ciborium::into_writer(value, &mut bytes) {
                Ok(()) => Ok(bytes),
                Err(ciborium::ser::Error::Value(reason)) => Err(reason),
                Err(ciborium::ser::Error::Io(_)) => unreachable!("a vector accepts every write"),
            },
        }
    }

    /// Decodes a value that fills `bytes`. Leftover bytes mean that another type was encoded.
    pub(super) fn decode<T: DeserializeOwned>(self, mut bytes: &[u8]) -> Result<T, String> {
        let value = match self {
            Encoding::Postcard => {
                let value;
                (value, bytes) =
                    postcard::take_from_bytes(bytes).map_err(|error| error.to_string())?;
                value
            }
            Encoding::Cbor => {
                let scratch = if bytes.len() <= SMALL_BYTES {
                    &mut [0; SMALL_BYTES][..]
                } else {
                    &mut vec![0; bytes.len().min(SCRATCH_BYTES_MAX)]
                };
                ciborium::de::from_reader_with_buffer(&mut bytes, scratch).map_err(explain)?
            }
        };
        if bytes.is_empty() {
            Ok(value)
        } else {
            Err("bytes are left after the value".into())
        }
    }

    /// Encodes a value into an empty `buffer`, if decoding gives the same value.
    pub(super) fn encode_verified<T: Serialize + DeserializeOwned>(
        self,
        value: &T,
        buffer: Vec<u8>,
    ) -> Option<Vec<u8>> {
        let bytes = self.encode(value, buffer).ok()?;
        let copy: T = self.decode(&bytes).ok()?;
        (Fingerprint::of(&copy).ok()? == Fingerprint::of(value).ok()?).then_some(bytes)
    }
}

fn explain<E>(error: ciborium::de::Error<E>) -> String {
    match error {
        ciborium::de::Error::Io(_) => "the value is incomplete".into(),
        ciborium::de::Error::Syntax(offset) => format!("invalid CBOR at byte {offset}"),
        ciborium::de::Error::Semantic(_, reason) => reason,
        ciborium::de::Error::RecursionLimitExceeded => "the value is nested too deeply".into(),
    }
}
