//! An unreadable sector is corruption, and never a torn write.

use crate::support::disk::MemDisk;
use crate::support::harness::{self, Harness};
use crate::support::model::{Sink, txn};
use std::assert_matches;
use wal::{Disk, DiskOp, File, Recovered, RecoveryError, Repair, Wal, WalConfig};
use zk_types::{Epoch, Standing};

const BLOCK: u64 = 4096;

/// A full segment would end with the last batch, and so prove that it was durable.
fn config() -> WalConfig {
    WalConfig {
        segment_bytes: 8 * BLOCK,
        ..harness::config()
    }
}

/// A disk on which reads of one block fail with `error`, until the whole block is written.
struct BadBlock {
    disk: MemDisk,
    bad: Option<(File, u64)>,
    error: &'static str,
}

impl Disk for BadBlock {
    type Error = &'static str;

    fn is_unreadable(error: &Self::Error) -> bool {
        *error == "EIO"
    }

    fn list(&mut self) -> Result<Vec<(File, u64)>, Self::Error> {
        Ok(self.disk.list().unwrap())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Self::Error> {
        let (file, start, length) = match op {
            DiskOp::Read {
                file,
                offset,
                bytes_max,
            } => (file, *offset, u64::from(*bytes_max)),
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => (file, *offset, bytes.len() as u64),
            _ => return Ok(self.disk.run(op).unwrap()),
        };
        if let Some((bad, block)) = &self.bad
            && bad == file
            && start < block + BLOCK
            && *block < start + length
        {
            let covers = start <= *block && block + BLOCK <= start + length;
            if !covers || matches!(op, DiskOp::Read { .. }) {
                return Err(self.error);
            }
            self.bad = None;
        }
        Ok(self.disk.run(op).unwrap())
    }
}

impl BadBlock {
    fn new(disk: &MemDisk, file: &File, block: u64) -> Self {
        let (disk, bad) = (disk.clone(), Some((file.clone(), block)));
        BadBlock {
            disk,
            bad,
            error: "EIO",
        }
    }

    fn recover(&mut self, repair: Repair) -> Result<Recovered, RecoveryError<&'static str>> {
        let config = WalConfig { repair, ..config() };
        Wal::recover(config, self, 1, &mut Sink::default()).map(|(_, recovered)| recovered)
    }
}

/// A member's log with two snapshots, whose last batch is the only one after them.
fn log() -> MemDisk {
    let mut harness = Harness::with_config(1, config());
    harness.crash_every = usize::MAX / 8;
    harness.begin_epoch();
    for at in 0..2 {
        harness.append_durably(Epoch(1), txn(3_000, at));
        harness.snapshot_durably();
    }
    harness.append_durably(Epoch(1), txn(9_000, 2));
    harness.disk
}

fn last(recovered: &Recovered) -> Option<zk_types::Zxid> {
    recovered.records.last().map(|record| record.zxid)
}

#[test]
pub(crate) fn a_bad_block_costs_the_vote_if_and_only_if_it_may_cost_a_record() {
    let mut disk = log();
    let whole = Wal::recover(config(), &mut disk.clone(), 1, &mut Sink::default());
    let whole = whole.unwrap().1;
    let mut losses = 0;
    for (file, length) in disk.list().unwrap() {
        for block in (0..length).step_by(BLOCK as usize) {
            let mut bad = BadBlock::new(&disk, &file, block);
            let recovered = bad.recover(Repair::Peers).unwrap();
            let alone = BadBlock::new(&disk, &file, block).recover(Repair::Nobody);
            if recovered.promise.standing == Standing::Amnesiac {
                assert!(file.name.starts_with("log."), "{file} has another copy");
                assert_matches!(alone, Err(RecoveryError::Damaged { .. }));
                assert!(
                    bad.bad.is_some(),
                    "the error may pass, so the block is left alone"
                );
                losses += 1;
            } else {
                assert_eq!(recovered.promise, whole.promise, "{file} at {block}");
                assert_eq!(last(&recovered), last(&whole), "{file} at {block}");
                assert_eq!(last(&alone.unwrap()), last(&whole), "{file} at {block}");
            }
        }
    }
    assert!(losses >= 3, "the last batch spans three blocks");
}

#[test]
fn other_read_errors_stop_recovery() {
    let disk = log();
    let mut bad = BadBlock::new(&disk, disk.snapshots().last().unwrap(), 0);
    bad.error = "EMFILE";
    assert_matches!(bad.recover(Repair::Peers), Err(RecoveryError::Disk { .. }));
    assert_eq!(bad.disk.files(), disk.files());
}
