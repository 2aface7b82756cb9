//! The `identity` file, which records the owner of a data directory.

use super::slots::SlotKind;
use super::take_u64;
use alloc::vec::Vec;
use zk_types::ServerId;

/// The owner of a data directory, written when the directory is first used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataIdentity {
    /// The server.
    pub server: ServerId,
    /// A number drawn at random when the directory was first used.
    pub storage_id: u64,
}

pub(crate) const KIND: SlotKind = SlotKind {
    magic: *b"VIVIDENT",
    storage_id: 0,
    trailer_bytes: 0,
};

pub(crate) fn encode(identity: DataIdentity) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(16);
    bytes.extend_from_slice(&identity.server.0.to_be_bytes());
    bytes.extend_from_slice(&identity.storage_id.to_be_bytes());
    bytes
}

pub(crate) fn decode(mut bytes: &[u8]) -> Option<DataIdentity> {
    let server = ServerId(take_u64(&mut bytes)?);
    let storage_id = take_u64(&mut bytes)?;
    bytes
        .is_empty()
        .then_some(DataIdentity { server, storage_id })
}
