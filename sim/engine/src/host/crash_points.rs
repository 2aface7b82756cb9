//! Finds the operations at which a recovery or a command can be interrupted, by running it on a
//! copy of the disk. A constant range would fall behind the code without anybody noticing.

use super::Host;
use crate::panics;
use replica::Replica;
use sim_environment::{DiskError, SimDisk};
use sim_script::settings::Settings;
use wal::{Disk, DiskOp, File};
use zk_types::{Instant, WallTime};

/// A copy of a disk that numbers its operations as [`SimDisk::crash_after`] does.
pub(crate) struct CountingDisk {
    disk: SimDisk,
    operations: u32,
    changes: Vec<u32>,
}

/// The numbers of the operations with which `work` would change this disk. A crash at a read leaves
/// nothing that a crash at the next change cannot leave.
pub(crate) fn crash_points<T>(
    disk: &SimDisk,
    work: impl FnOnce(&mut CountingDisk) -> T,
) -> Vec<u32> {
    let mut copy = CountingDisk {
        disk: disk.clone(),
        operations: 0,
        changes: Vec::new(),
    };
    copy.disk.crash_after(None);
    // The real run reports a failure or a panic.
    drop(panics::catch(|| work(&mut copy)));
    copy.changes
}

impl Host {
    /// The crash points of the next start of a server that is down.
    pub(crate) fn recovery_crash_points(&self, settings: &Settings) -> Vec<u32> {
        let mut server = self.server_settings(settings);
        // A host has no seed before its first start. The disk's operations do not depend on it.
        server.config.seed = [1; 32];
        crash_points(&self.disk, |disk| {
            Replica::start(server, disk, Instant::default(), WallTime(0)).is_ok()
        })
    }
}

impl Disk for CountingDisk {
    type Error = DiskError;

    fn is_unreadable(error: &DiskError) -> bool {
        <SimDisk as Disk>::is_unreadable(error)
    }

    fn list(&mut self) -> Result<Vec<(File, u64)>, DiskError> {
        self.disk.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        if !matches!(op, DiskOp::Read { .. }) {
            self.changes.push(self.operations);
        }
        self.operations += 1;
        self.disk.run(op)
    }
}
