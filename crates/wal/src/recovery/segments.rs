//! Lists the log's segment files, and checks their headers against the manifest, which records the
//! valid files.

use super::RecoveryError;
use super::access::Access;
use crate::Disk;
use crate::format::as_u64;
use crate::format::manifest::{Manifest, SegmentId};
use crate::format::names::{self, Name};
use crate::format::segment::{HEADER_BYTES, HeaderRead, SegmentHeader};
use alloc::vec::Vec;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentFile {
    /// Its generation, and its present length.
    pub(super) id: SegmentId,
    /// Its header; `None` if the header is missing or of an earlier use of the file.
    pub(super) header: Option<SegmentHeader>,
}

/// A segment's status according to the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// It is part of the log, though it may hold no record yet.
    Alive(SegmentHeader),
    /// A later install or cut invalidated all its records.
    Dead,
    /// It was never written, or its header is lost.
    Unwritten,
}

impl SegmentFile {
    pub(super) fn status(&self, manifest: &Manifest) -> Status {
        if self.id.generation < manifest.floor_generation {
            return Status::Dead;
        }
        let Some(header) = self.header else {
            return Status::Unwritten;
        };
        // The segment was started before the latest truncation (`cut`), and lies entirely in the
        // removed part.
        let older = header.incarnation < manifest.incarnation;
        if older && header.previous.zxid >= manifest.cut.zxid {
            Status::Dead
        } else {
            Status::Alive(header)
        }
    }
}

/// All segment files, oldest first.
pub(super) fn list<D: Disk>(
    access: &mut Access<'_, D>,
    storage_id: u64,
) -> Result<Vec<SegmentFile>, RecoveryError<D::Error>> {
    let mut found: Vec<SegmentId> = Vec::new();
    for (file, bytes) in &access.files {
        if let Some(Name::Segment(generation)) = names::parse(file) {
            found.push(SegmentId {
                generation,
                bytes: *bytes,
            });
        }
    }
    let mut files = Vec::with_capacity(found.len());
    for id in found {
        let file = names::segment(id.generation);
        let bytes = access.read_prefix(&file, as_u64(HEADER_BYTES))?;
        let header = match SegmentHeader::read(&bytes, id.generation, storage_id) {
            HeaderRead::Good(header) => Some(header),
            HeaderRead::None => None,
            // If a newer release's segment counted as unwritten, recovery would retire it.
            HeaderRead::UnknownVersion(version) => {
                return Err(RecoveryError::UnknownVersion { file, version });
            }
        };
        files.push(SegmentFile { id, header });
    }
    files.sort_unstable_by_key(|file| file.id.generation);
    Ok(files)
}
