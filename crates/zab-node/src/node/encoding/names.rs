//! Lists the *names* in a command: each field and variant with its path, and whether it is empty.
//! Whether another version of a type can read a command depends on these, and seldom on other data.

use super::digest::mix;
use super::fields;
use super::token::{Error, Tokens, tag};
use super::writer::{self, Purpose};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

/// A hash of each name in `value`, which is known to be encodable.
pub(crate) fn names_in<T: Serialize>(value: &T) -> BTreeSet<u64> {
    let mut names = BTreeSet::new();
    // Only these tokens mark an enum's `tag`, and the fields of a flattened struct.
    if let Ok(bytes) = writer::write(value, Purpose::Comparison, Vec::new()) {
        // A hand-written `Serialize` can produce nonsense. The names before that still count.
        _ = walk(&mut Tokens::new(&bytes), 0, &mut names);
    }
    names
}

/// Returns a hash of the variant's name, or 0 for another value. The writer has limited the depth.
fn walk(tokens: &mut Tokens<'_>, path: u64, names: &mut BTreeSet<u64>) -> Result<u64, Error> {
    let mut tag = tokens.tag()?;
    let is_empty = match tag {
        tag::UNIT | tag::NONE | tag::FALSE | tag::TRUE => false,
        tag::U8_RUN => tokens.array()? == [0],
        tag::U16..=tag::I128 | tag::CHAR => tokens.unsigned::<u128>()? == 0,
        tag::F32 => f32::from_be_bytes(tokens.array()?) == 0.0,
        tag::F64 => f64::from_be_bytes(tokens.array()?) == 0.0,
        tag::SOME => return walk(tokens, mix(path, tag.into()), names).map(|_| 0),
        tag::ENUM_TAG if tokens.peek() == Some(tag::UNIT_VARIANT) => {
            return walk(tokens, path, names);
        }
        tag::ENUM_TAG | tag::UNIT_VARIANT | tag::VARIANT => {
            if tag != tag::ENUM_TAG {
                tokens.unsigned::<u32>()?;
            }
            let name = name(tokens)?;
            names.insert(mix(path, name));
            if tag == tag::VARIANT {
                walk(tokens, mix(path, name), names)?;
            }
            return Ok(name);
        }
        tag::SEQ..=tag::LIST => parts(tag, tokens, mix(path, tag.into()), names)?,
        // The tag of a short string holds its length.
        _ => (tokens.contents(core::mem::replace(&mut tag, tag::STR))?).is_empty(),
    };
    names.insert(mix(path, u64::from(is_empty) << 8 | u64::from(tag)));
    Ok(0)
}

fn name(tokens: &mut Tokens<'_>) -> Result<u64, Error> {
    let tag = tokens.tag()?;
    Ok(xxh3_64(tokens.contents(tag)?))
}

/// Returns whether there were none.
fn parts(
    tag: u8,
    tokens: &mut Tokens<'_>,
    mut path: u64,
    names: &mut BTreeSet<u64>,
) -> Result<bool, Error> {
    let is_empty = tokens.peek() == Some(tag::END);
    while tokens.peek() != Some(tag::END) {
        let key = match tag {
            tag::STRUCT => name(tokens)?,
            tag::MAP | tag::FLATTENED => walk(tokens, path, names)?,
            // Otherwise each byte of an id or a hash would be a name.
            _ if tokens.peek() >= Some(tag::U8_RUN) => {
                tokens.tag()?;
                let mut any = u8::from_be_bytes(tokens.array()?);
                while let Some(byte) = tokens.next_in_run() {
                    any |= byte;
                }
                names.insert(mix(path, (tag == tag::TUPLE && any == 0).into()));
                continue;
            }
            _ => 0,
        };
        let is_enum_tag = tokens.peek() == Some(tag::ENUM_TAG);
        let value = walk(tokens, mix(path, key), names)?;
        if is_enum_tag {
            path = mix(path, value);
        } else if tag == tag::TUPLE {
            // Only the position counts. Otherwise each array of variants would have new names.
            path = mix(path, 0);
        }
    }
    tokens.tag()?;
    Ok(is_empty)
}

/// Says where an encoded command differs from a copy of it.
pub(super) fn describe_difference(own: &[u8], copy: &[u8]) -> String {
    let mut surplus = BTreeMap::<_, i64>::new();
    for (bytes, count) in [(own, 1), (copy, -1)] {
        fields::walk(Tokens::new(bytes), &mut |field| {
            *surplus.entry((field.name, field.hash)).or_default() += count;
        });
    }
    // Inner fields come first.
    let mut first = None;
    for bytes in [own, copy] {
        fields::walk(Tokens::new(bytes), &mut |field| {
            if surplus[&(field.name, field.hash)] != 0 {
                first.get_or_insert(field.name);
            }
        });
    }
    let [variant, other] = [own, copy].map(|bytes| {
        let mut tokens = Tokens::new(bytes);
        let is_variant = matches!(tokens.tag(), Ok(tag::VARIANT | tag::UNIT_VARIANT));
        is_variant.then(|| Some(tokens.variant().ok()?.1))?
    });
    match (variant, first) {
        (Some(name), _) if variant != other => format!("it reads the variant `{name}` as another"),
        (_, Some(name)) => format!("it loses the value of the field `{name}`"),
        (Some(name), None) => format!("it reads another value in the variant `{name}`"),
        (None, None) => "it reads another value".into(),
    }
}
