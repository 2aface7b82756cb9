//! The faults that a [`MemoryDisk`] draws from a seed: all that a real disk may have, and no other.

use crate::disks::contents;
use std::collections::BTreeSet;
use wal::{Directory, Disk, DiskOp, File, MemoryDisk, MemoryDiskError};

fn file(name: &str) -> File {
    let (directory, name) = (Directory::Log, name.to_owned());
    File { directory, name }
}

fn write(name: &str, offset: u64, bytes: &[u8]) -> DiskOp {
    let (file, bytes) = (file(name), bytes.to_vec());
    DiskOp::Write {
        file,
        offset,
        bytes,
    }
}

fn sync(name: &str) -> DiskOp {
    DiskOp::Sync { file: file(name) }
}

fn rename(from: &str, to: &str) -> DiskOp {
    let (from, to) = (file(from), file(to));
    DiskOp::Rename { from, to }
}

const SYNC_NAMES: DiskOp = DiskOp::SyncDirectory {
    directory: Directory::Log,
};

/// A disk with the durable file `a`, after these operations.
fn disk_with(a: &[u8], ops: &[DiskOp]) -> MemoryDisk {
    let mut disk = MemoryDisk::default();
    for op in [write("a", 0, a), sync("a"), SYNC_NAMES].iter().chain(ops) {
        disk.run(op).unwrap();
    }
    disk
}

/// Every outcome of `fault` over many seeds, such as `a=old b=new`. Zeros are shown as dots.
fn outcomes(disk: &MemoryDisk, fault: impl Fn(&mut MemoryDisk, u64)) -> Vec<String> {
    let outcome = |seed| {
        let mut disk = disk.clone();
        fault(&mut disk, seed);
        let show = |(file, bytes): (File, Vec<u8>)| {
            let text = String::from_utf8(bytes).unwrap().replace('\0', ".");
            format!("{}={text}", file.name)
        };
        let files: Vec<_> = contents(&mut disk).into_iter().map(show).collect();
        files.join(" ")
    };
    Vec::from_iter((0..500).map(outcome).collect::<BTreeSet<_>>())
}

fn fail(disk: &mut MemoryDisk, op: &DiskOp, seed: u64) {
    disk.fail_after(0, seed);
    assert_eq!(disk.run(op), Err(MemoryDiskError::Injected));
}

#[test]
fn each_sector_of_a_write_survives_whole_in_part_or_not_at_all() {
    let disk = disk_with(&[b'-'; 515], &[write("a", 510, b"wxyz")]);
    let mut expected = Vec::new();
    for first in ["--", "w-", "wx"] {
        for second in ["--", "y-", "yz"] {
            expected.push(format!("a={}{first}{second}-", "-".repeat(510)));
        }
    }
    assert_eq!(outcomes(&disk, MemoryDisk::cut_power_and_tear), expected);
}

#[test]
fn a_length_and_the_writes_to_one_place_survive_separately() {
    let disk = disk_with(b"o", &[write("a", 1, b"x"), write("a", 1, b"y")]);
    let torn = outcomes(&disk, MemoryDisk::cut_power_and_tear);
    assert_eq!(torn, ["a=o", "a=o.", "a=ox", "a=oy"]);
}

#[test]
fn unsynced_names_survive_in_any_combination() {
    let ops = [write("b", 0, b"new"), sync("b"), rename("b", "a")];
    let torn = outcomes(&disk_with(b"old", &ops), MemoryDisk::cut_power_and_tear);
    assert_eq!(torn, ["a=new", "a=old", "a=old b=new"]);
    let removal = DiskOp::Remove { file: file("a") };
    let ops = [removal, write("b", 0, b"new"), sync("b")];
    let torn = outcomes(&disk_with(b"old", &ops), MemoryDisk::cut_power_and_tear);
    assert_eq!(torn, ["", "a=old", "a=old b=new", "b=new"]);
}

#[test]
fn what_a_tear_leaves_is_durable() {
    let disk = disk_with(b"old", &[write("a", 2, b"new"), rename("a", "b")]);
    for seed in 0..50 {
        let (mut once, mut twice) = (disk.clone(), disk.clone());
        once.cut_power_and_tear(seed);
        twice.cut_power_and_tear(seed);
        twice.cut_power_and_tear(seed + 1);
        assert_eq!(contents(&mut once), contents(&mut twice));
    }
}

#[test]
fn a_failed_operation_has_any_part_of_its_effect() {
    let disk = disk_with(b"oo", &[]);
    let after = |op: DiskOp| outcomes(&disk, |disk, seed| fail(disk, &op, seed));
    assert_eq!(after(write("a", 0, b"xy")), ["a=oo", "a=xo", "a=xy"]);
    assert_eq!(after(rename("a", "b")), ["a=oo", "b=oo"]);
    let (file, bytes) = (file("a"), 2);
    let allocated = after(DiskOp::Allocate { file, bytes });
    assert_eq!(allocated, ["a=", "a=.", "a=..", "a=oo"]);
}

#[test]
fn a_sync_that_is_retried_may_succeed_without_the_data() {
    let disk = disk_with(b"ooo", &[write("a", 0, b"xx")]);
    let retried = outcomes(&disk, |disk, seed| {
        fail(disk, &sync("a"), seed);
        assert_eq!(contents(disk)[0].1, b"xxo");
        for op in [write("a", 1, b"y"), sync("a"), write("a", 2, b"z")] {
            disk.run(&op).unwrap();
        }
        disk.cut_power();
    });
    assert_eq!(retried, ["a=oyo", "a=xyo"]);
}

#[test]
fn only_the_chosen_operation_fails_and_a_power_cut_cancels_it() {
    let mut disk = disk_with(b"old", &[]);
    disk.fail_after(2, 0);
    let mut cut = disk.clone();
    cut.cut_power();
    for is_ok in [true, true, false, true] {
        assert_eq!(contents(&mut disk)[0].1, b"old");
        assert_eq!(disk.run(&SYNC_NAMES).is_ok(), is_ok);
        assert!(cut.run(&SYNC_NAMES).is_ok());
    }
}
