//! The *chain*: a running hash of all records in a log.

use xxhash_rust::xxh3::Xxh3Default;

/// The hash of a history that ends with a record: `kind` is 0 for a marker, 1 for a transaction, 2
/// for a configuration.
pub fn chain_after(previous: u64, (zxid, committed): (u64, u64), kind: u64, body: &[u8]) -> u64 {
    let mut hasher = Xxh3Default::new();
    for word in [previous, zxid, committed, kind] {
        hasher.update(&word.to_be_bytes());
    }
    hasher.update(body);
    hasher.digest()
}
