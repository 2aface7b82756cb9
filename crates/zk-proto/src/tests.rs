//! Tests the codecs against `client-protocol.md`, and with random inputs.

mod frames;
mod keeper;
mod keeper_strategies;
mod packets;
mod properties;
mod requests;
mod strategies;
mod transactions;

use std::vec::Vec;

/// Parses a hex dump, ignoring whitespace and bars.
fn hex(dump: &str) -> Vec<u8> {
    let digits: Vec<u8> = dump.bytes().filter(u8::is_ascii_hexdigit).collect();
    base16ct::mixed::decode_vec(digits).unwrap()
}

/// The only frame in `wire`.
fn payload(wire: &[u8]) -> &[u8] {
    let length = u32::from_be_bytes(wire[..4].try_into().unwrap());
    assert_eq!(
        wire.len(),
        4 + usize::try_from(length).unwrap(),
        "one whole frame"
    );
    &wire[4..]
}
