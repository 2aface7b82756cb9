//! The fast paths for bytes, strings and names must agree with the general ones.

use super::*;
use serde::de::{Deserializer, Visitor};

/// Hides a value's type from the writer, and reads it through `deserialize_any`.
#[derive(Serialize)]
#[serde(transparent)]
struct General<T>(T);

impl<'b, T: Deserialize<'b>> Deserialize<'b> for General<T> {
    fn deserialize<D: Deserializer<'b>>(reader: D) -> Result<Self, D::Error> {
        T::deserialize(General(reader)).map(General)
    }
}

impl<'b, D: Deserializer<'b>> Deserializer<'b> for General<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'b>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        <V: Visitor<'b>>
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

#[derive(Serialize, Deserialize)]
struct Put<Text, Byte> {
    key: Text,
    values: (Byte, Vec<Vec<Byte>>, Byte),
}

type Fast = Put<String, u8>;
type Slow = General<Put<General<String>, General<u8>>>;

/// What `T` reads from the bytes, written again for both purposes.
fn rewritten<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<[Vec<u8>; 2], String> {
    let value: T = reader::read(bytes, Matching::Name).map_err(|it| alloc::format!("{it}"))?;
    let write = |purpose| writer::write(&value, purpose, Vec::new()).unwrap();
    Ok([Purpose::Storage, Purpose::Comparison].map(write))
}

proptest! {
    #[test]
    fn both_paths_read_and_write_the_same_even_after_damage(
        key in ".{0,70}",
        values in (any::<u8>(), vec(vec(any::<u8>(), 0..300), 0..3), any::<u8>()),
        damage in vec(any::<(usize, u8)>(), 8),
    ) {
        let mut bytes = encode(&Fast { key, values }).unwrap();
        prop_assert_eq!(&rewritten::<Slow>(&bytes).unwrap()[0], &bytes);
        for (at, byte) in damage {
            let at = at % bytes.len();
            for part in [&bytes[..], &bytes[..at]] {
                prop_assert_eq!(rewritten::<Fast>(part), rewritten::<Slow>(part));
            }
            bytes[at] = byte;
        }
    }

    #[test]
    fn stored_bytes_replace_a_comparison_only_with_the_same_contents(shape in shapes()) {
        let (stored, is_comparable, _) = writer::store(&shape, Vec::new()).unwrap();
        let compared = writer::write(&shape, Purpose::Comparison, Vec::new()).unwrap();
        prop_assert!(!is_comparable || have_same_contents(&stored, &compared));
    }
}
