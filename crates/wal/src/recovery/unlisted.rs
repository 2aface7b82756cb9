//! Reads a log whose manifest is lost or outdated, for a backup. No server starts from such a log.
//!
//! The hash chain shows which record follows which. It does not show which records were truncated,
//! because their frames stay on the disk. But each truncation raises the *incarnation*, so the
//! records that were written last reveal the manifest of their time. Only a truncation after the
//! last append leaves no trace in the log; see [`UnknownEnd::MaybeTruncated`].

use super::access::Access;
use super::cursor::Cursor;
use super::segments::SegmentFile;
use super::walk::SEARCH_BYTES_MAX;
use super::{RecoveryError, open};
use crate::Disk;
use crate::format::frame::Seed;
use crate::format::manifest::Manifest;
use crate::format::segment::HEADER_BYTES;
use crate::format::{RecordId, as_u64, names};
use core::fmt;
use zk_types::{Zxid, mutant};

/// Why the end of a log without its manifest is unknown.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnknownEnd {
    /// The hash chain breaks off, or the segments are missing.
    Broken {
        /// The last record that can be read.
        last: Zxid,
    },
    /// The promise does not rule out that a later leader has had the log truncated.
    MaybeTruncated {
        /// The last record that is known to be committed.
        committed: Zxid,
        /// The last record that can be read.
        last: Zxid,
    },
}

impl fmt::Display for UnknownEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the file `manifest` is lost or outdated, and ")?;
        match self {
            UnknownEnd::Broken { last } => write!(
                f,
                "the log breaks off after zxid {last}, so acknowledged writes may be missing"
            ),
            UnknownEnd::MaybeTruncated { committed, .. } => write!(
                f,
                "nothing else shows whether an election has discarded the records after zxid {committed}"
            ),
        }
    }
}

/// The records of the highest incarnation, as far as the newest segments show them.
#[derive(Clone, Copy)]
pub(super) struct LastWritten {
    pub(super) incarnation: u32,
    /// From here on, only records of this incarnation are valid.
    first: RecordId,
    last: Zxid,
}

impl LastWritten {
    /// Searches the newest segment that has a header, and all later ones.
    pub(super) fn find<D: Disk>(
        access: &mut Access<'_, D>,
        storage_id: u64,
        files: &[SegmentFile],
    ) -> Result<LastWritten, RecoveryError<D::Error>> {
        let mut found = LastWritten {
            incarnation: 0,
            first: RecordId::ZERO,
            last: Zxid::ZERO,
        };
        let mut budget = SEARCH_BYTES_MAX;
        let newest = files.iter().rposition(|file| file.header.is_some());
        for (at, file) in files.iter().enumerate().skip(newest.unwrap_or(0)) {
            if let Some(header) = file.header {
                found.note(header.incarnation, header.previous);
            }
            let name = names::segment(file.id.generation);
            let seed = Seed::new(storage_id, file.id.generation);
            let mut cursor = Cursor::new(at, name, seed, as_u64(HEADER_BYTES), file.id.bytes);
            loop {
                cursor.fill_buffer(access)?;
                if let Some(frame) = cursor.frame_within(&mut budget) {
                    found.note(frame.incarnation, RecordId::new(frame.zxid, frame.chain));
                    cursor.advance(frame.bytes());
                } else if !cursor.skip() {
                    break;
                }
            }
        }
        Ok(found)
    }

    fn note(&mut self, incarnation: u32, record: RecordId) {
        if incarnation > self.incarnation {
            (self.incarnation, self.first, self.last) = (incarnation, record, record.zxid);
        } else if incarnation == self.incarnation {
            self.last = self.last.max(record.zxid);
        }
    }

    /// A manifest under which the log must reach these records and every snapshot, and does not go
    /// on into the truncated frames after them.
    pub(super) fn manifest<D: Disk>(self, access: &mut Access<'_, D>) -> Manifest {
        let without_log = open::without_manifest(access).manifest;
        mutant!("lost-manifest-hides-the-log", return without_log);
        let snapshots = without_log.snapshots.iter().map(|id| id.zxid);
        Manifest {
            floor_generation: 0,
            incarnation: self.incarnation,
            cut: self.first,
            durable_upto: snapshots.fold(self.last, Zxid::max),
            ..without_log
        }
    }
}
