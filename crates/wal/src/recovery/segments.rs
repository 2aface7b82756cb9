//! The segment files on the disk, and their headers.

use super::RecoveryError;
use super::access::Access;
use crate::Disk;
use crate::format::as_u64;
use crate::format::manifest::{Manifest, Named};
use crate::format::names::{self, Name};
use crate::format::segment::{HEADER_BYTES, HeaderRead, SegmentHeader};
use alloc::vec::Vec;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentFile {
    /// Its generation, and its present length.
    pub(super) named: Named,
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
        if self.named.generation < manifest.floor_generation {
            return Status::Dead;
        }
        let Some(header) = self.header else {
            return Status::Unwritten;
        };
        let older = header.incarnation < manifest.incarnation;
        if older && header.previous.0 >= manifest.cut.0 {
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
    let mut found: Vec<Named> = Vec::new();
    for (file, bytes) in &access.files {
        if let Some(Name::Segment(generation)) = names::parse(file) {
            found.push(Named {
                generation,
                bytes: *bytes,
            });
        }
    }
    let mut files = Vec::with_capacity(found.len());
    for named in found {
        let file = names::segment(named.generation);
        let bytes = access.read(&file, as_u64(HEADER_BYTES))?;
        let header = match SegmentHeader::read(&bytes, named.generation, storage_id) {
            HeaderRead::Good(header) => Some(header),
            HeaderRead::None => None,
            HeaderRead::UnknownVersion(version) => {
                return Err(RecoveryError::UnknownVersion { file, version });
            }
        };
        files.push(SegmentFile { named, header });
    }
    files.sort_unstable_by_key(|file| file.named.generation);
    Ok(files)
}
