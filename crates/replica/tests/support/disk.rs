//! An in-memory disk. `fuzz-targets` and `recording`'s tests include this file too.

use std::collections::BTreeMap;
use wal::{Disk, DiskOp, File};
use zk_types::Zxid;

/// A disk that never fails, and never loses a write.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct MemoryDisk {
    pub(crate) files: Files,
    is_strict: bool,
}

/// The contents of each file.
pub(crate) type Files = BTreeMap<File, Vec<u8>>;

/// The largest allocation and write offset on a strict disk.
const FILE_BYTES_MAX: u64 = 1 << 20;

impl MemoryDisk {
    /// A disk for fuzzing, which panics if a file grows very large or a missing file is renamed.
    pub(crate) fn strict(files: Files) -> Self {
        let is_strict = true;
        MemoryDisk { files, is_strict }
    }

    /// Inverts one byte of the first log segment.
    pub(crate) fn corrupt_log(&mut self, offset: usize) {
        let (_, content) = self
            .files
            .iter_mut()
            .find(|(file, _)| file.name.starts_with("log."))
            .expect("there is a log");
        content[offset] = !content[offset];
    }

    /// The last transaction in any finished snapshot.
    pub(crate) fn newest_snapshot(&self) -> Zxid {
        let zxid = |file: &File| {
            let (zxid, _) = file.name.strip_prefix("snapshot.")?.split_once('-')?;
            u64::from_str_radix(zxid, 16).ok()
        };
        Zxid(self.files.keys().filter_map(zxid).max().unwrap_or(0))
    }
}

impl FromIterator<(File, Vec<u8>)> for MemoryDisk {
    fn from_iter<I: IntoIterator<Item = (File, Vec<u8>)>>(files: I) -> Self {
        MemoryDisk {
            files: files.into_iter().collect(),
            is_strict: false,
        }
    }
}

impl Disk for MemoryDisk {
    type Error = !;

    fn list(&mut self) -> Result<Vec<(File, u64)>, !> {
        Ok(self
            .files
            .iter()
            .map(|(file, bytes)| (file.clone(), bytes.len() as u64))
            .collect())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, !> {
        match op {
            DiskOp::Allocate { file, bytes: end }
            | DiskOp::Write {
                file, offset: end, ..
            } if self.is_strict && *end > FILE_BYTES_MAX => panic!("{file:?} grows to {end} bytes"),
            DiskOp::Rename { from, .. } if self.is_strict && !self.files.contains_key(from) => {
                panic!("{from:?} is renamed, but does not exist")
            }
            DiskOp::Allocate { file, bytes } => {
                self.files.insert(
                    file.clone(),
                    vec![0; usize::try_from(*bytes).expect("it fits")],
                );
            }
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => {
                let offset = usize::try_from(*offset).expect("it fits");
                let content = self.files.entry(file.clone()).or_default();
                content.resize(content.len().max(offset + bytes.len()), 0);
                content[offset..offset + bytes.len()].copy_from_slice(bytes);
            }
            DiskOp::Sync { .. } | DiskOp::SyncDirectory { .. } => {}
            DiskOp::Truncate { file, bytes } => {
                let length = usize::try_from(*bytes).expect("it fits");
                let content = self.files.get_mut(file).expect("the file exists");
                content.truncate(length);
            }
            DiskOp::Rename { from, to } | DiskOp::Recycle { from, to } => {
                if let Some(content) = self.files.remove(from) {
                    self.files.insert(to.clone(), content);
                }
            }
            DiskOp::Remove { file } => {
                self.files.remove(file);
            }
            DiskOp::Read {
                file,
                offset,
                bytes_max,
            } => {
                let content = self.files.get(file).map_or(&[][..], Vec::as_slice);
                let start = usize::try_from(*offset)
                    .expect("it fits")
                    .min(content.len());
                let end =
                    (start + usize::try_from(*bytes_max).expect("it fits")).min(content.len());
                return Ok(content[start..end].to_vec());
            }
        }
        Ok(Vec::new())
    }
}
