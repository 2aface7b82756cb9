//! The `history` file, which says whose history the log holds. Its payload is opaque to this crate.

use super::names;
use super::slots::SlotKind;
use crate::DiskOp;
use alloc::vec::Vec;
use zk_types::mutant;

pub(crate) fn kind(storage_id: u64) -> SlotKind {
    SlotKind {
        magic: *b"VIVHISTO",
        storage_id,
    }
}

/// The operations that write a value. The one with sequence number 1 creates the file, atomically:
/// a torn file would look like a lost id, on all servers after one power failure.
pub(crate) fn write(storage_id: u64, sequence: u64, payload: &[u8]) -> Vec<DiskOp> {
    let (kind, file) = (kind(storage_id), names::history());
    mutant!(
        "history-file-name-not-synced",
        if sequence == 1 {
            return kind.create(&file, payload);
        }
    );
    match sequence {
        1 => kind.create_atomically(names::history_unfinished(), file, payload),
        _ => kind.replace(&file, sequence, payload),
    }
}
