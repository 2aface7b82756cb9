//! Finishes a [`crate::Wal::set_aside`] that a crash interrupted. That operation empties the log's manifest (its list
//! of valid files), and then preserves the old files by adding a prefix to their names.

use super::RecoveryError;
use super::access::Access;
use crate::format::manifest::Manifest;
use crate::format::names::{self, Name};
use crate::wal::set_aside::renames;
use crate::{Disk, File};
use alloc::string::String;
use alloc::vec::Vec;

/// Renames the files that the manifest no longer lists. If the manifest was not emptied yet, the log is unchanged.
pub(super) fn finish<D: Disk>(
    access: &mut Access<'_, D>,
    manifest: &Manifest,
) -> Result<(), RecoveryError<D::Error>> {
    let prefix = access.files.keys().find_map(names::unfinished_prefix);
    let Some(prefix) = prefix.map(String::from) else {
        return Ok(());
    };
    let is_unlisted = |file: &&File| match names::parse(file) {
        Some(Name::Segment(generation)) => generation < manifest.floor_generation,
        Some(Name::Snapshot(..)) => {
            let mut listed = manifest.snapshots.iter();
            !listed.any(|id| names::snapshot(*id) == **file)
        }
        Some(Name::Spare(_) | Name::Unfinished | Name::Metadata) | None => false,
    };
    let files: Vec<File> = access.files.keys().filter(is_unlisted).cloned().collect();
    access.files.retain(|file, _| !files.contains(file));
    access.run_all(&renames(&prefix, files))
}
