//! Finishes a [`crate::Wal::set_aside`] that a crash interrupted. That operation empties the log's manifest (its list
//! of valid files), and then preserves the old files by adding a prefix to their names.

use super::RecoveryError;
use super::access::Access;
use crate::format::manifest::Manifest;
use crate::format::names::{self, Name};
use crate::format::slots;
use crate::wal::set_aside::renames;
use crate::{Disk, DiskOp, File};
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
    let unfinished = names::set_aside_unfinished(&prefix);
    access.files.remove(&unfinished);
    if names::copy_of(&unfinished).is_some_and(|copy| copy.incarnation == manifest.incarnation) {
        // An empty copy must not take the place of one with data.
        let identity = names::set_aside(&prefix, &names::identity());
        access.files.remove(&identity);
        return access.run_all(&[identity, unfinished].map(|file| DiskOp::Remove { file }));
    }
    let is_unlisted = |file: &&File| match names::parse(file) {
        Some(Name::Segment(generation)) => generation < manifest.floor_generation,
        Some(Name::Snapshot(..)) => {
            let mut listed = manifest.snapshots.iter();
            !listed.any(|id| names::snapshot(*id) == **file)
        }
        Some(Name::Spare(_) | Name::Unfinished | Name::Metadata) | None => false,
    };
    let files: Vec<File> = access.files.keys().filter(is_unlisted).cloned().collect();
    for file in &files {
        let bytes = access.files.remove(file).expect("it was listed");
        access.files.insert(names::set_aside(&prefix, file), bytes);
    }
    let finished = names::set_aside(&prefix, &names::manifest());
    access.files.insert(finished, slots::FILE_BYTES);
    access.run_all(&renames(&prefix, files))
}
