//! Recovery decides where the log ends, also where the last frames alone would mislead it.

use crate::support::disk::{Crash, MemDisk};
use crate::support::harness::{Harness, recover};
use crate::support::model::txn;
use wal::File;
use zk_types::{Epoch, Standing};

fn short_log() -> Harness {
    let mut harness = Harness::without_crash_checks(7);
    harness.begin_epoch();
    harness.append_durably(Epoch(1), txn(30, 0));
    harness
}

/// The segment that has changed since `before`, and the offset of its first change.
fn first_change(before: &MemDisk, after: &MemDisk) -> (File, usize) {
    let segments = before.files().into_iter();
    let mut segments = segments.filter(|file| file.name.starts_with("log."));
    let change = segments.find_map(|file| {
        let mut bytes = before
            .contents(&file)?
            .into_iter()
            .zip(after.contents(&file)?);
        let offset = bytes.position(|(old, new)| old != new)?;
        Some((file, offset))
    });
    change.expect("a record was written")
}

#[test]
pub(crate) fn a_record_behind_a_torn_one_stays_discarded_when_that_is_written_again() {
    let mut harness = short_log();
    let (before, state) = (harness.disk.clone(), harness.model.last().clone());
    harness.append(Epoch(1), txn(30, 1));
    harness.append(Epoch(1), txn(30, 2));
    harness.run_all();
    let (file, offset) = first_change(&before, &harness.disk);
    let mut bytes = harness.disk.contents(&file).unwrap();
    bytes[offset] ^= 1;
    harness.disk.replace(&file, bytes);
    let (wal, recovered, _) = recover(&harness.config, &mut harness.disk);
    assert!(state.matches(&recovered));

    harness.reopen(wal, state, recovered.promise);
    harness.append_durably(Epoch(1), txn(30, 1));
    let expected = harness.model.last().clone();
    assert!(expected.matches(&harness.restart_damaged(Crash::PowerLost)));
}

#[test]
pub(crate) fn the_manifest_reveals_that_the_last_durable_records_were_zeroed() {
    let mut harness = short_log();
    let (before, base) = (harness.disk.clone(), harness.model.last().tail().0);
    harness.append_durably(Epoch(1), txn(30, 1));
    let (file, _) = first_change(&before, &harness.disk);
    // A snapshot makes the log write a manifest.
    harness.take_snapshot(base);
    harness.run_all();
    harness.disk.replace(&file, before.contents(&file).unwrap());
    let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
    assert_eq!(recovered.promise.standing, Standing::Amnesiac);
}
