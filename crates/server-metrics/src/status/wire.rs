//! An extensible binary encoding: new fields are appended to a record.
//!
//! An older reader skips them. A newer reader takes missing ones as zero, `false`, `None` or empty.
//! For this to work, a record inside another one is prefixed with its length: use [`list`] and
//! [`optional`] for such fields.

use alloc::vec::Vec;
use core::fmt::Display;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Stands in for the fields that an older writer does not know.
const MISSING_FIELDS: [u8; 32] = [0; 32];

/// Encodes a record.
pub fn encode<T: Serialize>(record: &T) -> Vec<u8> {
    postcard::to_vec(record).expect("records have no sequences of unknown length")
}

/// Decodes a record; `None` if it is empty or malformed.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    bytes.first()?;
    postcard::from_bytes(&[bytes, &MISSING_FIELDS].concat()).ok()
}

struct Nested<T>(T);

impl<T: Serialize> Serialize for Nested<&T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            self.0.serialize(to)
        } else {
            to.serialize_bytes(&encode(self.0))
        }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Nested<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let record = decode(<&[u8]>::deserialize(from)?);
        record
            .map(Nested)
            .ok_or_else(|| Error::custom("malformed record"))
    }
}

/// For `#[serde(with)]` on a list of records.
pub mod list {
    use super::{Deserialize, DeserializeOwned, Deserializer, Nested, Serialize, Serializer, Vec};

    /// Writes the list.
    pub fn serialize<T: Serialize, S: Serializer>(list: &[T], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(list.iter().map(Nested))
    }

    /// Reads the list.
    pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<T>, D::Error> {
        let list = Vec::<Nested<T>>::deserialize(from)?;
        Ok(list.into_iter().map(|nested| nested.0).collect())
    }
}

/// For `#[serde(with)]` on an optional record.
pub mod optional {
    use super::{Deserialize, DeserializeOwned, Deserializer, Nested, Serialize, Serializer};

    /// Writes the record.
    pub fn serialize<T: Serialize, S: Serializer>(
        record: &Option<T>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        record.as_ref().map(Nested).serialize(to)
    }

    /// Reads the record.
    pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<T>, D::Error> {
        Ok(Option::<Nested<T>>::deserialize(from)?.map(|nested| nested.0))
    }
}

/// Writes a 64-bit ID as text in JSON, where JavaScript would round a number.
pub(super) fn id<T: Serialize + Display, S: Serializer>(id: &T, to: S) -> Result<S::Ok, S::Error> {
    if to.is_human_readable() {
        to.collect_str(id)
    } else {
        id.serialize(to)
    }
}

pub(super) fn optional_id<T: Serialize + Display, S: Serializer>(
    value: &Option<T>,
    to: S,
) -> Result<S::Ok, S::Error> {
    match value {
        Some(value) if to.is_human_readable() => id(value, to),
        _ => value.serialize(to),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(bound = "")]
    struct Outer<T: Serialize + DeserializeOwned>(#[serde(with = "list")] Vec<T>, u8);

    #[test]
    fn old_and_new_readers_understand_each_other() {
        let old = encode(&Outer(vec![(1_u64,), (2,)], 9));
        let new = encode(&Outer(vec![(1_u64, Some(7_u64)), (2, None)], 9));
        assert_eq!(decode(&new), Some(Outer(vec![(1_u64,), (2,)], 9)));
        let padded = Outer(vec![(1_u64, None::<u64>), (2, None)], 9);
        assert_eq!(decode(&old), Some(padded));
    }

    #[test]
    fn malformed_records_are_rejected() {
        for bytes in [&[][..], &[1, 100], &[0xff; 12], &[0xff, 0xff, 0xff, 0x7f]] {
            assert_eq!(decode::<Outer<(u64,)>>(bytes), None, "{bytes:?}");
        }
    }
}
