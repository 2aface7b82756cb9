//! A hash of everything that a value serializes, to compare it with its decoded copy without `PartialEq`.
//!
//! The bytes would not do: equal hash maps encode differently, and an encoding can map two values to the same bytes.

use alloc::string::{String, ToString};
use core::fmt::Display;
use serde::ser::{self, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64;

/// `ciborium` reads 256 levels, and an enum variant can take two.
const CBOR_DEPTH_MAX: u8 = 127;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    hash: u64,
    /// Whether CBOR writes the value as `null`.
    is_null: bool,
    /// Whether it contains a `Some` that CBOR would read back as `None`.
    has_some_null: bool,
    depth: u8,
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unserializable(pub(super) String);

impl ser::Error for Unserializable {
    fn custom<T: Display>(message: T) -> Self {
        Unserializable(message.to_string())
    }
}

type Hashed = Result<Fingerprint, Unserializable>;

impl Fingerprint {
    pub(super) fn of<T: Serialize + ?Sized>(value: &T) -> Hashed {
        value.serialize(Hasher)
    }

    pub(super) fn fits_cbor(self) -> bool {
        !self.has_some_null && self.depth <= CBOR_DEPTH_MAX
    }

    fn leaf(bytes: impl AsRef<[u8]>) -> Fingerprint {
        Fingerprint {
            hash: xxh3_64(bytes.as_ref()),
            ..Fingerprint::default()
        }
    }

    fn null(name: &str) -> Fingerprint {
        Fingerprint {
            is_null: true,
            ..Fingerprint::leaf(name)
        }
    }

    /// Adds a part with a label, such as its key. The order of parts does not matter.
    fn add(&mut self, label: u64, part: Fingerprint) {
        let pair = u128::from(label) << 64 | u128::from(part.hash);
        self.hash = self.hash.wrapping_add(xxh3_64(&pair.to_be_bytes()));
        self.has_some_null |= part.has_some_null;
        self.depth = self.depth.max(part.depth.saturating_add(1));
    }
}

struct Hasher;

/// A sequence, map or struct, with the label of its next part.
struct Compound(Fingerprint, u64);

impl Compound {
    fn named(name: &str) -> Result<Compound, Unserializable> {
        Ok(Compound(Fingerprint::leaf(name), 0))
    }
}

macro_rules! numbers {
    ($($method:ident: $number:ty),*) => {$(
        fn $method(self, value: $number) -> Hashed {
            Ok(Fingerprint::leaf(value.to_be_bytes()))
        }
    )*};
}

impl Serializer for Hasher {
    type Ok = Fingerprint;
    type Error = Unserializable;
    type SerializeSeq = Compound;
    type SerializeTuple = Compound;
    type SerializeTupleStruct = Compound;
    type SerializeTupleVariant = Compound;
    type SerializeMap = Compound;
    type SerializeStruct = Compound;
    type SerializeStructVariant = Compound;

    numbers!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128);
    numbers!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128);
    numbers!(serialize_f32: f32, serialize_f64: f64);

    fn serialize_bool(self, value: bool) -> Hashed {
        self.serialize_u8(value.into())
    }

    fn serialize_char(self, value: char) -> Hashed {
        self.serialize_u32(value.into())
    }

    fn serialize_str(self, value: &str) -> Hashed {
        Ok(Fingerprint::leaf(value))
    }

    fn serialize_bytes(self, value: &[u8]) -> Hashed {
        Ok(Fingerprint::leaf(value))
    }

    fn serialize_none(self) -> Hashed {
        Ok(Fingerprint::null("None"))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Hashed {
        let (mut some, value) = (Fingerprint::leaf("Some"), Fingerprint::of(value)?);
        some.add(0, value);
        some.has_some_null |= value.is_null;
        Ok(some)
    }

    fn serialize_unit(self) -> Hashed {
        Ok(Fingerprint::null("()"))
    }

    fn serialize_unit_struct(self, name: &'static str) -> Hashed {
        Ok(Fingerprint::null(name))
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Hashed {
        Ok(Fingerprint::leaf(variant))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Hashed {
        Fingerprint::of(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Hashed {
        let mut whole = Fingerprint::leaf(variant);
        whole.add(0, Fingerprint::of(value)?);
        Ok(whole)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Compound, Unserializable> {
        Compound::named("[]")
    }

    fn serialize_tuple(self, _: usize) -> Result<Compound, Unserializable> {
        Compound::named("(,)")
    }

    fn serialize_tuple_struct(
        self,
        name: &'static str,
        _: usize,
    ) -> Result<Compound, Unserializable> {
        Compound::named(name)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Compound, Unserializable> {
        Compound::named(variant)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Compound, Unserializable> {
        Compound::named("{}")
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Compound, Unserializable> {
        Compound::named(name)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Compound, Unserializable> {
        Compound::named(variant)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Implements the traits whose parts have no key. `$step` is 0 if their order must not matter, as in a hash set.
macro_rules! sequences {
    ($($kind:ident::$method:ident, $step:literal);*) => {$(
        impl ser::$kind for Compound {
            type Ok = Fingerprint;
            type Error = Unserializable;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Unserializable> {
                self.0.add(self.1, Fingerprint::of(value)?);
                self.1 += $step;
                Ok(())
            }

            fn end(self) -> Hashed {
                Ok(self.0)
            }
        }
    )*};
}

sequences!(
    SerializeSeq::serialize_element, 0;
    SerializeTuple::serialize_element, 1;
    SerializeTupleStruct::serialize_field, 1;
    SerializeTupleVariant::serialize_field, 1
);

macro_rules! structs {
    ($($kind:ident),*) => {$(
        impl ser::$kind for Compound {
            type Ok = Fingerprint;
            type Error = Unserializable;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Unserializable> {
                self.0.add(xxh3_64(name.as_bytes()), Fingerprint::of(value)?);
                Ok(())
            }

            fn end(self) -> Hashed {
                Ok(self.0)
            }
        }
    )*};
}

structs!(SerializeStruct, SerializeStructVariant);

impl ser::SerializeMap for Compound {
    type Ok = Fingerprint;
    type Error = Unserializable;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Unserializable> {
        let key = Fingerprint::of(key)?;
        self.0.add(0, key);
        self.1 = key.hash;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Unserializable> {
        self.0.add(self.1, Fingerprint::of(value)?);
        Ok(())
    }

    fn end(self) -> Hashed {
        Ok(self.0)
    }
}
