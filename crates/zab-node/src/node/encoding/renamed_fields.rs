//! Finds an empty field of a snapshot that would come back as another value.
//!
//! A reader may skip an empty field, so that an old node can load a new node's snapshot. But:
//!
//! 1. `enabled`, whose default is `true`, is renamed to `active`.
//! 2. The reader skips `enabled: false`, and gives `active` its default.
//!
//! So each skipped field is tried under the name of each field that the type has and the snapshot
//! lacks. If that changes the value, the two may be one field.

use super::fields::{self, Field};
use super::token::{Error, Tokens};
use super::writer::{self, Purpose};
use super::{Encoding, have_same_contents};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zk_types::mutant;

/// A field's owner and name.
type Key<'b> = (u64, &'b str);

fn each_field<'b>(bytes: &'b [u8], mut visit: impl FnMut(Key<'b>, Field<'b>)) {
    fields::walk(Tokens::new(bytes), &mut |field| {
        visit((field.place.owner, field.name), field);
    });
}

/// Fails if `value`, which was decoded from `stored`, has a default in place of a skipped field.
#[cold]
pub(super) fn check<T: Serialize + DeserializeOwned>(
    stored: &[u8],
    value: &T,
) -> Result<(), Error> {
    mutant!("renamed-field-takes-its-default", return Ok(()));
    let encode = |value: &T| writer::write(value, Purpose::Listing, Vec::new()).ok();
    let Some(listing) = encode(value).filter(|it| it != stored) else {
        return Ok(());
    };
    let mut skipped = BTreeMap::new();
    each_field(stored, |key, field| {
        if field.hash == 0 {
            skipped.entry(key).or_insert(field.entry.start);
        }
    });
    each_field(&listing, |key, _| _ = skipped.remove(&key));
    let owners = BTreeSet::from_iter(skipped.keys().map(|(owner, _)| *owner));
    if owners.is_empty() {
        return Ok(());
    }
    let mut missing = BTreeSet::new();
    each_field(&listing, |key, _| {
        missing.extend(owners.contains(&key.0).then_some(key));
    });
    each_field(stored, |key, _| _ = missing.remove(&key));
    for ((owner, old), start) in skipped {
        let Some(rest) = stored[start..].strip_prefix(&encode_name(old)[..]) else {
            continue;
        };
        for &(_, new) in missing.iter().filter(|(other, _)| *other == owner) {
            let edited = [&stored[..start], &encode_name(new), rest].concat();
            // A zero that is read as `Some(0)` says nothing against a default of `None`.
            if let Ok(other) = Encoding::Tokens.decode_strictly::<T>(&edited)
                && let Some(other) = encode(&other)
                && !have_same_contents(&listing, &other)
                && count_filled(&other, (owner, new)) <= count_filled(&listing, (owner, new))
            {
                return Err(Error::other(format_args!(
                    "unknown field `{old}` is empty, but the missing field `{new}` has another default; if it was \
                     renamed, keep its stored name with `#[serde(rename = \"{old}\")]`"
                )));
            }
        }
    }
    Ok(())
}

fn encode_name(name: &str) -> Vec<u8> {
    writer::write(name, Purpose::Storage, Vec::new()).expect("a string is encodable")
}

/// How often a field is not empty.
fn count_filled(bytes: &[u8], wanted: Key<'_>) -> usize {
    let mut count = 0;
    each_field(bytes, |key, field| {
        count += usize::from(key == wanted && field.hash != 0);
    });
    count
}
