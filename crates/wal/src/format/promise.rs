//! Encodes the *promise*: a server's accepted epoch and its `Standing`, which determines whether
//! its vote counts.

use super::slots::SlotKind;
use super::{take, take_u32};
use alloc::vec::Vec;
use zk_types::{Epoch, Promise, Standing};

/// The promise of a new directory.
pub(crate) const FIRST: Promise = Promise {
    accepted: Epoch(0),
    standing: Standing::Fresh,
};

/// The flag that a standalone server sets in the voter state byte.
const STANDALONE: u8 = 0x10;

pub(crate) fn kind(storage_id: u64) -> SlotKind {
    SlotKind {
        magic: *b"VIVPROMI",
        storage_id,
        trailer_bytes: 0,
    }
}

pub(crate) fn encode(promise: Promise) -> Vec<u8> {
    let standing = match promise.standing {
        Standing::Fresh => 1,
        Standing::Member => 2,
        Standing::Damaged => 3,
        Standing::Amnesiac => 4,
    };
    let mut bytes = promise.accepted.0.to_be_bytes().to_vec();
    bytes.push(standing);
    bytes
}

/// As [`encode`], for a server that runs alone.
pub(crate) fn encode_standalone(promise: Promise) -> Vec<u8> {
    let mut bytes = encode(promise);
    if matches!(promise.standing, Standing::Fresh | Standing::Member) {
        *bytes.last_mut().expect("the standing is last") |= STANDALONE;
    }
    bytes
}

/// Whether a standalone server wrote this payload.
pub(crate) fn is_standalone(bytes: &[u8]) -> bool {
    decode(bytes).is_some_and(|promise| bytes != encode(promise))
}

pub(crate) fn decode(mut bytes: &[u8]) -> Option<Promise> {
    let accepted = Epoch(take_u32(&mut bytes)?);
    let standing = match take::<1>(&mut bytes)?[0] {
        // Only these two states can have the `STANDALONE` flag.
        1 | 0x11 => Standing::Fresh,
        2 | 0x12 => Standing::Member,
        3 => Standing::Damaged,
        4 => Standing::Amnesiac,
        _ => return None,
    };
    bytes.is_empty().then_some(Promise { accepted, standing })
}
