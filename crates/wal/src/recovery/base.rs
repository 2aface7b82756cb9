//! Loads the *base*: the newest usable snapshot, on top of which the log is replayed.

use super::access::Access;
use super::open::LoadedManifest;
use super::{Finding, RecoveryError};
use crate::format::{RecordId, as_u64, names};
use crate::snapshot::{HEADER_BYTES_MAX, read_header};
use crate::{Directory, Disk, SnapshotError, SnapshotReader, SnapshotSink};
use alloc::vec::Vec;
use zk_types::{SnapshotId, SnapshotMeta};

/// The state on which the log is replayed.
pub(super) struct Base {
    /// The snapshot that was handed to the state machine.
    pub(super) newest: Option<(SnapshotId, SnapshotMeta)>,
    /// The newest snapshot and the older ones, oldest first.
    pub(super) usable: Vec<SnapshotId>,
}

/// The last record that the newest snapshot covers; `None` if its header cannot be read.
pub(super) fn expected_end<D: Disk>(
    access: &mut Access<'_, D>,
    loaded: &LoadedManifest,
) -> Result<Option<RecordId>, RecoveryError<D::Error>> {
    let Some(newest) = loaded.manifest.snapshots.last() else {
        return Ok(Some(RecordId::ZERO));
    };
    let head = access.read_prefix(&names::snapshot(*newest), as_u64(HEADER_BYTES_MAX))?;
    Ok(read_header(&head).map(|meta| RecordId::new(meta.zxid, meta.chain)))
}

impl Base {
    /// The last record that the base covers.
    pub(super) fn end(&self) -> RecordId {
        self.newest.as_ref().map_or(RecordId::ZERO, |(_, meta)| {
            RecordId::new(meta.zxid, meta.chain)
        })
    }

    pub(super) fn load<D: Disk>(
        access: &mut Access<'_, D>,
        loaded: &LoadedManifest,
        state: &mut dyn SnapshotSink,
    ) -> Result<Self, RecoveryError<D::Error>> {
        let mut candidates = loaded.manifest.snapshots.clone();
        while let Some(id) = candidates.pop() {
            let file = names::snapshot(id);
            let why = match read(access, id, state)? {
                Ok(meta) => {
                    drop_missing(access, &mut candidates);
                    candidates.push(id);
                    return Ok(Base {
                        newest: Some((id, meta)),
                        usable: candidates,
                    });
                }
                // These two are not corruption, and another release may be able to load the file.
                // Falling back would drop it from the manifest, and then delete it.
                Err(SnapshotError::Refused { reason }) => {
                    return Err(RecoveryError::StateRefused { file, reason });
                }
                Err(SnapshotError::Version { version }) => {
                    return Err(RecoveryError::UnknownVersion { file, version });
                }
                Err(why) => why,
            };
            state.discard();
            access.findings.push(Finding::SnapshotInvalid { file, why });
        }
        Ok(Base {
            newest: None,
            usable: Vec::new(),
        })
    }
}

/// Whether the manifest names snapshots and the data directory lacks all of them. A lost manifest
/// may have named some, so then an empty directory is enough.
pub(super) fn all_snapshots_missing<D: Disk>(
    access: &Access<'_, D>,
    loaded: &LoadedManifest,
) -> bool {
    if loaded.lost {
        let mut files = access.files.keys();
        return files.all(|file| file.directory != Directory::Data);
    }
    let snapshots = &loaded.manifest.snapshots;
    let is_here = |id: &SnapshotId| access.length(&names::snapshot(*id)).is_some();
    !snapshots.is_empty() && !snapshots.iter().any(is_here)
}

/// Older snapshots are only checked for presence and length.
fn drop_missing<D: Disk>(access: &mut Access<'_, D>, ids: &mut Vec<SnapshotId>) {
    ids.retain(|id| {
        let file = names::snapshot(*id);
        match access.length(&file) {
            Some(length) if length == id.bytes => return true,
            Some(_) => access.findings.push(Finding::Missing { file }),
            // The server removed it from a full volume before it could update the manifest.
            None => access.findings.push(Finding::StrayRemoved { file }),
        }
        false
    });
}

/// Streams a snapshot into `state`. The outer error is a disk failure, and the inner one an invalid
/// snapshot.
pub(super) fn read<D: Disk>(
    access: &mut Access<'_, D>,
    id: SnapshotId,
    state: &mut dyn SnapshotSink,
) -> Result<Result<SnapshotMeta, SnapshotError>, RecoveryError<D::Error>> {
    let file = names::snapshot(id);
    let Some(length) = access.length(&file) else {
        return Ok(Err(SnapshotError::Missing));
    };
    let mut reader = SnapshotReader::new();
    let mut offset = 0;
    while offset < length {
        let wanted = as_u64(reader.wanted_bytes());
        let piece = access.read_or_zeros(&file, offset..length.min(offset + wanted))?;
        if piece.is_empty() {
            break;
        }
        if let Err(error) = reader.push(&piece, state) {
            return Ok(Err(error));
        }
        offset += as_u64(piece.len());
        access.take_back(piece);
    }
    if let Some(error) = reader.error_at_eof() {
        return Ok(Err(error));
    }
    let meta = reader.meta().cloned().ok_or(SnapshotError::Header);
    Ok(if reader.finished() == Some(id) {
        meta
    } else {
        Err(SnapshotError::Another)
    })
}
