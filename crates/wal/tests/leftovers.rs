//! A start on a volume that the server's own temporary files have filled.

use crate::support::disk::{MemDisk, Stopped};
use crate::support::harness::Harness;
use crate::support::model::{Sink, txn};
use wal::{Directory, Disk, DiskOp, File, Wal};
use zk_types::Epoch;

/// A copy-on-write volume whose free space is all in one file.
struct FilledBy {
    disk: MemDisk,
    file: File,
}

impl Disk for FilledBy {
    type Error = Stopped;

    fn list(&mut self) -> Result<Vec<(File, u64)>, Stopped> {
        self.disk.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Stopped> {
        let needs_space = matches!(op, DiskOp::Write { .. } | DiskOp::Allocate { .. });
        if needs_space && self.disk.contents(&self.file).is_some() {
            return Err(Stopped);
        }
        self.disk.run(op)
    }
}

#[test]
fn a_start_needs_no_space_that_its_temporary_files_hold() {
    for name in ["snapshot.tmp", "staged.tmp", "kept.tmp"] {
        let mut harness = Harness::without_crash_checks(3);
        harness.begin_epoch();
        harness.append_durably(Epoch(1), txn(30, 0));
        let (mut disk, config) = (harness.disk, harness.config);
        let (directory, name) = (Directory::Data, name.to_owned());
        let file = File { directory, name };
        disk.replace(&file, vec![7; 10]);
        let mut disk = FilledBy { disk, file };
        let opened = Wal::recover(config, &mut disk, 1, &mut Sink::default());
        assert_eq!(opened.unwrap().1.records.len(), 2);
    }
}
