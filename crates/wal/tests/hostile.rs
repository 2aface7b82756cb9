//! Recovery from arbitrarily corrupted files never panics and never returns a wrong record.

use crate::support::disk::MemDisk;
use crate::support::harness::{Harness, config};
use crate::support::model::{Sink, txn};
use proptest::prelude::*;
use wal::{Directory, File, Wal};
use zk_types::Epoch;

fn some_log() -> Harness {
    let mut harness = Harness::without_crash_checks(1);
    for epoch in 1..3 {
        harness.begin_epoch();
        for at in 0..10 {
            harness.append_durably(Epoch(epoch), txn(at * 31 % 300, 3));
        }
        harness.snapshot_durably();
    }
    harness.append_durably(Epoch(2), txn(10, 3));
    harness
}

/// A way to corrupt a file.
#[derive(Clone, Debug)]
enum Fault {
    Replaced(Vec<u8>),
    Overwritten(usize, Vec<u8>),
    Swapped(usize),
    CutTo(usize),
    Lost,
}

fn fault() -> impl Strategy<Value = Fault> {
    let bytes = || proptest::collection::vec(any::<u8>(), 0..300);
    prop_oneof![
        bytes().prop_map(Fault::Replaced),
        (0usize..9000, bytes()).prop_map(|(at, bytes)| Fault::Overwritten(at, bytes)),
        (0usize..16).prop_map(Fault::Swapped),
        (0usize..9000).prop_map(Fault::CutTo),
        Just(Fault::Lost),
    ]
}

fn inject(disk: &mut MemDisk, at: usize, fault: &Fault) {
    let files = disk.files();
    let file = &files[at % files.len()];
    let mut bytes = disk.contents(file).unwrap();
    match fault {
        Fault::Replaced(other) => bytes = other.clone(),
        Fault::Overwritten(at, other) => {
            let at = at % bytes.len().max(1);
            let end = (at + other.len()).min(bytes.len());
            bytes[at..end].copy_from_slice(&other[..end - at]);
        }
        Fault::Swapped(other) => {
            bytes = disk.contents(&files[other % files.len()]).unwrap();
        }
        Fault::CutTo(length) => bytes.truncate(*length),
        Fault::Lost => {
            disk.lose(file);
            return;
        }
    }
    disk.replace(file, bytes);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn corrupt_files_never_yield_a_wrong_record(
        faults in proptest::collection::vec((0usize..16, fault()), 1..4),
    ) {
        let harness = some_log();
        let mut disk = harness.disk.clone();
        for (at, fault) in &faults {
            inject(&mut disk, *at, fault);
        }
        for _ in 0..2 {
            let mut sink = Sink::default();
            let result = Wal::recover(config(), &mut disk, 1, &mut sink);
            if let Ok((_, recovered)) = result {
                let base = recovered.base.as_ref().map_or(zk_types::Zxid::ZERO, |(id, _)| id.zxid);
                let last = recovered.records.last().map_or(base, |record| record.zxid);
                let mut expected = harness.model.last().clone();
                expected.truncate(last);
                prop_assert!(recovered.fresh || expected.matches(&recovered));
                if last < harness.model.last().records.iter().rev().nth(1).unwrap().zxid {
                    let standing = recovered.promise.standing;
                    prop_assert!(standing != zk_types::Standing::Member, "{:?}", recovered.findings);
                }
            }
        }
    }

    #[test]
    fn a_segment_of_arbitrary_bytes_yields_no_records(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        let mut disk = MemDisk::default();
        Wal::recover(config(), &mut disk, 1, &mut Sink::default()).expect("an empty disk is fine");
        let name = "log.0000000000000001".to_string();
        disk.replace(&File { directory: Directory::Log, name }, bytes);
        let (_, recovered) = Wal::recover(config(), &mut disk, 1, &mut Sink::default()).unwrap();
        prop_assert!(recovered.records.is_empty());
    }
}
