//! Completes a [`crate::Wal::set_aside`] that a crash or an unmounted disk has interrupted. The
//! files with one prefix are a *copy*.

use super::RecoveryError;
use super::access::{Access, peek};
use crate::format::manifest::{self, Manifest};
use crate::format::names::{self, Name};
use crate::format::slots;
use crate::wal::set_aside::renames;
use crate::{Directory, Disk, DiskOp, File};
use alloc::string::String;
use alloc::vec::Vec;

/// Adds to each copy the snapshots that it lists, and that were on an unmounted disk when it was
/// made. They would otherwise be removed as strays, and the copy's log is useless without them.
pub(super) fn keep_returned_snapshots<D: Disk>(
    access: &mut Access<'_, D>,
    current: &Manifest,
    storage_id: u64,
) -> Result<(), RecoveryError<D::Error>> {
    let prefix_of = |file: &File| {
        let is_copy = file.directory == Directory::Log && names::copy_of(file).is_some();
        file.name
            .strip_suffix("manifest")
            .filter(|_| is_copy)
            .map(String::from)
    };
    let prefixes: Vec<String> = access.files.keys().filter_map(prefix_of).collect();
    for prefix in prefixes {
        let file = names::set_aside(&prefix, &names::manifest());
        let copy = peek(access, manifest::kind(storage_id), &file)?;
        let copy = copy.and_then(|(_, payload)| Manifest::decode(&payload));
        for id in copy.into_iter().flat_map(|copy| copy.snapshots) {
            let from = names::snapshot(id);
            let to = names::set_aside(&prefix, &from);
            if !current.snapshots.contains(&id)
                && access.length(&to).is_none()
                && let Some(bytes) = access.files.remove(&from)
            {
                access.files.insert(to.clone(), bytes);
                access.run(&DiskOp::Rename { from, to })?;
            }
        }
    }
    Ok(())
}

/// Renames the files that the manifest no longer lists. If the manifest was not emptied yet, the
/// log is unchanged.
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
