//! Finds a stored field whose data a type has dropped.
//!
//! Inside `tag`, `untagged` and `flatten`, serde reads from a buffer of its own, so the reader cannot
//! see what is skipped. The decoded value is therefore encoded again, and a field that this copy
//! lacks is a *suspect*. It may be innocent: an `alias` has another name in the copy, and
//! `skip_serializing_if` leaves a field out. So the bytes are decoded again, once with the suspect
//! repeated and once without it. A struct refuses a known field that is repeated, and a map changes
//! when it loses an entry. Only an unknown field has neither effect.

use super::fields::{self, Field};
use super::token::{Error, Tokens, tag};
use super::{Encoding, have_same_contents};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zk_types::mutant;

/// How many suspects with the same name and owner are tried. Each try decodes the whole value, and
/// a large state can have millions, which nearly always belong to one type.
pub(super) const SAMPLES_MAX: usize = 32;

/// A string that names no variant.
const NO_VARIANT: &[u8] = &[tag::SHORT_STR + 1, 0];

/// Decodes bytes as the user's type, and encodes the result.
type Recode<'r> = &'r dyn Fn(&[u8]) -> Option<Vec<u8>>;

/// Fails if `value`, which was decoded from `stored`, lacks the data of a field.
#[cold]
#[inline(never)]
pub(super) fn check<T: Serialize + DeserializeOwned>(
    encoding: Encoding,
    stored: &[u8],
    value: &T,
) -> Result<(), Error> {
    other_copy(encoding, stored, value).map_or(Ok(()), |copy| compare::<T>(encoding, stored, &copy))
}

/// Encodes `value` again. Returns `None` if that shows no difference from `stored`.
pub(super) fn other_copy<T: Serialize>(
    encoding: Encoding,
    stored: &[u8],
    value: &T,
) -> Option<Vec<u8>> {
    let copy = encoding.encode(value, Vec::new()).ok();
    copy.filter(|copy| copy != stored)
}

/// As [`check`], with the result of [`other_copy`].
pub(super) fn compare<T: Serialize + DeserializeOwned>(
    encoding: Encoding,
    stored: &[u8],
    copy: &[u8],
) -> Result<(), Error> {
    mutant!("unknown-field-skipped", return Ok(()));
    let encode = |value: &T| encoding.encode(value, Vec::new()).ok();
    let recode = |bytes: &[u8]| encode(&encoding.decode_strictly(bytes).ok()?);
    let unknown = match encoding {
        Encoding::Tokens => find(stored, copy, &recode),
        Encoding::Cbor => find_in_cbor(stored, copy, &recode),
        Encoding::Postcard => unreachable!("postcard has no names"),
    };
    unknown.map_or(Ok(()), |reason| Err(Error::other(reason)))
}

fn find_in_cbor(stored: &[u8], copy: &[u8], recode: Recode<'_>) -> Option<String> {
    let convert = |from: Encoding, to: Encoding, bytes: &[u8]| {
        let value: ciborium::Value = from.decode_strictly(bytes).ok()?;
        to.encode(&value, Vec::new()).ok()
    };
    let to_tokens = |bytes: &[u8]| convert(Encoding::Cbor, Encoding::Tokens, bytes);
    find(&to_tokens(stored)?, &to_tokens(copy)?, &|tokens| {
        to_tokens(&recode(&convert(
            Encoding::Tokens,
            Encoding::Cbor,
            tokens,
        )?)?)
    })
}

/// Describes the first unknown field that is not empty.
fn find(stored: &[u8], copy: &[u8], recode: Recode<'_>) -> Option<String> {
    let hash = |bytes: &[u8]| fields::hash(Tokens::new(bytes));
    if hash(stored)? == hash(copy)? {
        return None;
    }
    let has_effect = |range: &Range<usize>, new: &[u8]| {
        let edited = [&stored[..range.start], new, &stored[range.end..]].concat();
        recode(&edited).is_none_or(|again| !have_same_contents(copy, &again))
    };
    // With `#[serde(other)]`, a type has asked for unknown variants, whatever they hold.
    let is_in_other_variant = |Field { place, .. }: &Field<'_>| {
        (place.variant.iter()).any(|name| !has_effect(name, NO_VARIANT))
            || (place.tag.iter())
                .any(|(entry, name)| !has_effect(name, NO_VARIANT) && has_effect(entry, &[]))
    };
    let (mut maps, mut excused_until) = (BTreeSet::new(), 0);
    for field in suspects(stored, copy) {
        let map = (!field.is_in_struct).then_some(field.place.owner);
        if field.entry.start < excused_until
            || map.is_some_and(|map| maps.contains(&map))
            || has_effect(&field.entry, &stored[field.entry.clone()].repeat(2))
        {
            continue;
        }
        if has_effect(&field.entry, &[]) {
            // It accepts any key, so its other entries need no try.
            maps.extend(map);
        } else if is_in_other_variant(&field) {
            excused_until = field.entry.end;
        } else {
            return Some(describe(field.name, copy));
        }
    }
    None
}

/// Samples of the fields that are not empty, and occur more often in `stored` than in `copy`. A
/// field comes before those inside it.
fn suspects<'b>(stored: &'b [u8], copy: &[u8]) -> Vec<Field<'b>> {
    let mut surplus = BTreeMap::<u64, i64>::new();
    for (bytes, count) in [(stored, 1), (copy, -1)] {
        fields::walk(Tokens::new(bytes), &mut |field| {
            *surplus.entry(field.hash).or_default() += count;
        });
    }
    let mut groups = BTreeMap::<_, BTreeMap<_, _>>::new();
    fields::walk(Tokens::new(stored), &mut |field| {
        if field.hash != 0 && surplus[&field.hash] > 0 {
            let samples = groups.entry((field.place.owner, field.name)).or_default();
            if samples.len() < SAMPLES_MAX {
                samples.entry(field.place.shape).or_insert(field);
            }
        }
    });
    let mut suspects = Vec::from_iter(groups.into_values().flat_map(BTreeMap::into_values));
    suspects.sort_by_key(|field| field.entry.start);
    suspects
}

fn describe(name: &str, copy: &[u8]) -> String {
    let mut hint = "";
    fields::walk(Tokens::new(copy), &mut |field| {
        if field.name == name {
            hint = "; look for a field that has moved, or a field that is written but not read";
        }
    });
    format!("unknown field `{name}`, whose value is lost when it is read{hint}")
}
