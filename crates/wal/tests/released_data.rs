//! Directories that 0.1.4 has repaired open as it left them.

use crate::lost_files::last;
use crate::set_aside::without_prefix;
use crate::support::disk::MemDisk;
use std::fs;
use std::path::Path;
use wal::{Directory, File, Recovered, Repair, Unread, Wal, WalConfig};
use zk_types::{ServerId, Standing, Zxid};

/// The repository keeps the files without the zeros at their ends, and lists their lengths.
fn released(name: &str) -> MemDisk {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data-0.1.4")
        .join(name);
    let mut disk = MemDisk::default();
    for line in fs::read_to_string(kept.join("lengths")).unwrap().lines() {
        let (name, length) = line.split_once(' ').unwrap();
        let mut bytes = fs::read(kept.join(name)).unwrap();
        bytes.resize(length.parse().unwrap(), 0);
        let is_data = name == "log-identity" || name.starts_with("snapshot.");
        let directory = if is_data {
            Directory::Data
        } else {
            Directory::Log
        };
        let name = name.to_owned();
        disk.replace(&File { directory, name }, bytes);
    }
    disk
}

fn open(disk: &mut MemDisk, server: u64, repair: Repair) -> Recovered {
    let config = WalConfig::with_repair(ServerId(server), repair);
    let (wal, recovered) = Wal::recover(config, disk, 1, &mut Unread).unwrap();
    assert_eq!(wal.defect(), None);
    recovered
}

#[test]
fn a_log_that_was_cut_at_its_damage_keeps_its_records_and_has_no_vote() {
    let recovered = open(&mut released("damaged"), 3, Repair::Peers);
    assert_eq!(recovered.promise.standing, Standing::Damaged);
    assert!(last(&recovered) >= Zxid(0x1_0000_0077));
}

/// The server ran once without its snapshots' disk, which is back now.
#[test]
fn a_log_that_was_set_aside_gets_the_snapshots_that_have_returned() {
    let mut disk = released("set-aside");
    let recovered = open(&mut disk, 2, Repair::Peers);
    assert!(recovered.promise.standing == Standing::Damaged && recovered.is_empty());
    let mut copy = without_prefix(&disk, "replaced-100000072-2.");
    // A session, 130 znodes, and the end of the session.
    assert_eq!(
        last(&open(&mut copy, 2, Repair::Nobody)),
        Zxid(0x1_0000_0084)
    );
}
