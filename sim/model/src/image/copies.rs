//! Reads the logs that an operator can put together from a server's files: the current one, and
//! those that were set aside under a prefix.

use super::{Image, segment};
use crate::evidence::DurableDisk;
use std::collections::{BTreeMap, BTreeSet};
use wal::File;

/// Files with their contents.
pub type Files = BTreeMap<File, Vec<u8>>;

impl DurableDisk for Files {
    fn durable_version(&self) -> u64 {
        0
    }

    fn external_changes(&self) -> u64 {
        0
    }

    fn durable_files(&self) -> impl Iterator<Item = (&File, &[u8])> {
        self.iter().map(|(file, bytes)| (file, bytes.as_slice()))
    }

    fn durable_file(&self, file: &File) -> Option<&[u8]> {
        self.get(file).map(Vec::as_slice)
    }
}

impl Image {
    pub fn of(disk: &impl DurableDisk) -> Image {
        let mut image = Image::default();
        let _change = image.refresh(disk);
        image
    }

    /// Every log among `files`, both as it is and with the `withheld` files put back. Spares do not
    /// count, because no tool reads them.
    pub fn of_each_copy(files: &Files, withheld: &Files) -> Vec<Image> {
        let mut prefixes = BTreeSet::from([""]);
        prefixes.extend(files.keys().filter_map(set_aside_prefix));
        let mut images = Vec::new();
        for prefix in prefixes {
            let mut copy = without_prefix(files, prefix);
            images.push(Image::of(&copy));
            copy.extend(withheld.clone());
            images.push(Image::of(&copy));
        }
        images
    }

    /// The segments with records that recovery reads, oldest first.
    pub fn used_segments(&self) -> Vec<File> {
        let generations = self.positions.iter().map(|position| position.generation);
        let generations = BTreeSet::from_iter(generations);
        generations.into_iter().map(segment).collect()
    }
}

fn set_aside_prefix(file: &File) -> Option<&str> {
    let prefix = file.name.split_inclusive('.').next()?;
    (prefix.starts_with("replaced-") || prefix.starts_with("diverged-")).then_some(prefix)
}

fn without_prefix(files: &Files, prefix: &str) -> Files {
    let renamed = files.iter().filter_map(|(file, bytes)| {
        let name = file.name.strip_prefix(prefix)?.to_owned();
        let directory = file.directory;
        Some((File { directory, name }, bytes.clone()))
    });
    renamed.collect()
}
