//! The `history` file, which says whose history the log holds. Its payload is opaque to this crate.

use super::names;
use super::slots::SlotKind;
use crate::{Directory, DiskOp};
use alloc::vec::Vec;

pub(crate) fn kind(storage_id: u64) -> SlotKind {
    SlotKind {
        magic: *b"VIVHISTO",
        storage_id,
    }
}

/// The operations that write a value. The one with sequence number 1 creates the file.
pub(crate) fn write(storage_id: u64, sequence: u64, payload: &[u8]) -> Vec<DiskOp> {
    let mut ops = kind(storage_id).replace(&names::history(), sequence, payload);
    if sequence == 1 {
        let directory = Directory::Log;
        ops.push(DiskOp::SyncDirectory { directory });
    }
    ops
}
