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
use super::unknown_fields::SAMPLES_MAX;
use super::writer::{self, Purpose};
use super::{Encoding, have_same_contents};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;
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
    let skipped = skipped_fields(stored, &listing);
    let owners = BTreeSet::from_iter(skipped.iter().map(|((owner, _), _)| *owner));
    let missing = missing_fields(stored, &listing, &owners);
    for ((owner, old), entry) in skipped {
        let Some(empty) = stored[entry.clone()].strip_prefix(&encode_name(old)[..]) else {
            continue;
        };
        let recode_with = |new_entry: &[u8]| {
            let edited = [&stored[..entry.start], new_entry, &stored[entry.end..]].concat();
            encode(&Encoding::Tokens.decode_strictly(&edited).ok()?)
        };
        let has_effect =
            |new: &[u8]| recode_with(new).is_none_or(|it| !have_same_contents(&listing, &it));
        // The type may know the field under an `alias`, or in this variant only.
        let is_known = || has_effect(&stored[entry.clone()].repeat(2)) || has_effect(&[]);
        for &(_, new) in missing.iter().filter(|(other, _)| *other == owner) {
            // A zero that is read as `Some(0)` says nothing against a default of `None`.
            if let Some(other) = recode_with(&[&encode_name(new), empty].concat())
                && !have_same_contents(&listing, &other)
                && count_filled(&other, (owner, new)) <= count_filled(&listing, (owner, new))
                && !is_known()
            {
                return Err(Error::other(format_args!(
                    "unknown field `{old}` is empty, but the missing field `{new}` has another default; if it was \
                     renamed, keep its stored name with `#[serde(rename = \"{old}\")]`; if it was \
                     removed, raise `StateMachine::VERSION`, and read it in `migrate`"
                )));
            }
        }
    }
    Ok(())
}

/// Samples of the empty fields that occur more often in `stored` than in `listing`.
fn skipped_fields<'b>(stored: &'b [u8], listing: &'b [u8]) -> Vec<(Key<'b>, Range<usize>)> {
    let mut counts = BTreeMap::<_, (usize, usize)>::new();
    each_field(stored, |key, field| {
        if field.hash == 0 {
            counts.entry(key).or_default().0 += 1;
        }
    });
    if counts.is_empty() {
        return Vec::new();
    }
    each_field(listing, |key, field| {
        if let Some((_, listed)) = counts.get_mut(&key) {
            *listed += usize::from(field.hash == 0);
        }
    });
    counts.retain(|_, (stored, listed)| stored > listed);
    if counts.is_empty() {
        return Vec::new();
    }
    let mut groups = BTreeMap::<_, BTreeMap<_, _>>::new();
    each_field(stored, |key, field| {
        if let (0, Some(&(_, listed))) = (field.hash, counts.get(&key)) {
            // The variants of an enum with `tag` have one owner, and only some may skip the field.
            let (samples, is_shared) = (groups.entry(key).or_default(), listed > 0);
            if samples.is_empty() || is_shared && samples.len() < SAMPLES_MAX {
                samples.entry(field.place.shape).or_insert(field.entry);
            }
        }
    });
    let samples = groups.into_iter();
    (samples.flat_map(|(key, it)| it.into_values().map(move |entry| (key, entry)))).collect()
}

/// The fields of these owners that `stored` lacks everywhere, or that have gained a value somewhere.
fn missing_fields<'b>(stored: &'b [u8], listing: &'b [u8], owners: &BTreeSet<u64>) -> Vec<Key<'b>> {
    if owners.is_empty() {
        return Vec::new();
    }
    let mut counts = BTreeMap::<_, (usize, Option<usize>)>::new();
    each_field(listing, |key, field| {
        if owners.contains(&key.0) {
            counts.entry(key).or_default().0 += usize::from(field.hash != 0);
        }
    });
    each_field(stored, |key, field| {
        if let Some((_, stored)) = counts.get_mut(&key) {
            *stored.get_or_insert(0) += usize::from(field.hash != 0);
        }
    });
    counts.retain(|_, (listed, stored)| stored.is_none_or(|it| it < *listed));
    counts.into_keys().collect()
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
