//! What an operator's tools do to a disk, and reads that fail for a while.

use super::SimDisk;
use super::inode::Inode;
use std::collections::BTreeMap;
use wal::File;

impl SimDisk {
    /// The files as a process sees them.
    pub fn files(&self) -> BTreeMap<File, Vec<u8>> {
        let contents = |inode| self.inodes[inode].cached.to_vec();
        let files = self.cached.iter();
        files
            .map(|(file, inode)| (file.clone(), contents(inode)))
            .collect()
    }

    /// Durably creates or replaces a file, or with `None` removes it.
    pub fn put_file(&mut self, file: &File, bytes: Option<Vec<u8>>) {
        self.sync_directory(file.directory);
        self.lose(file);
        if let Some(bytes) = bytes {
            let number = self.add(Inode::durable(bytes));
            self.cached.insert(file.clone(), number);
            self.durable.insert(file.clone(), number);
        }
    }

    /// Fails every read of these files, under any name, until the next call.
    pub fn fail_reads(&mut self, files: &[File]) {
        let numbers = files.iter().filter_map(|file| self.cached.get(file));
        self.failing_reads = numbers.copied().collect();
    }
}
