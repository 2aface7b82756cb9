//! Data directories from released versions open without loss.

use crate::support::*;
use std::fs;
use std::path::Path;
use wal::{Directory, File};
use zk_proto::Response;

/// The files that version 0.1.0 left when it was killed, with their lengths. The repository keeps
/// the files without the zeros at the end.
const FILES: [(&str, usize); 9] = [
    ("identity", 8_192),
    ("log-identity", 8_192),
    ("log.0000000000000002", 16_384),
    ("log.0000000000000003", 65_536),
    ("manifest", 8_192),
    ("promise", 8_192),
    ("snapshot.0000000100000036-496375bfbc3e4183", 2_968),
    ("snapshot.0000000100000041-8a59df49ef78fc0f", 3_453),
    ("snapshot.000000010000004c-befdd8d58f03c2c9", 3_411),
];

/// Server 1 of three, which version 0.1.12 stopped after one write.
const MEMBER_FILES: [(&str, usize); 7] = [
    ("history", 8_192),
    ("identity", 8_192),
    ("log-identity", 8_192),
    ("log.0000000000000001", 4_096),
    ("log.0000000000000002", 16_384),
    ("manifest", 8_192),
    ("promise", 8_192),
];

pub(crate) fn released() -> MemoryDisk {
    disk_of("tests/data-0.1.0", &FILES)
}

fn disk_of(folder: &str, files: &[(&str, usize)]) -> MemoryDisk {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let file = |&(name, length): &(&str, usize)| {
        let is_data = name == "log-identity" || name.starts_with("snapshot.");
        let mut bytes = fs::read(kept.join(name)).expect("it is in the repository");
        bytes.resize(length, 0);
        let directory = if is_data {
            Directory::Data
        } else {
            Directory::Log
        };
        let name = name.to_owned();
        (File { directory, name }, bytes)
    };
    files.iter().map(file).collect()
}

#[test]
fn a_0_1_0_directory_opens_and_accepts_writes() {
    let mut server = Standalone::start_on(released(), config());
    assert_eq!(server.replica.findings(), []);
    let mut client = server.connect();
    for n in 0..60 {
        let received = server.ask(&mut client, &get(&format!("/app/n{n:02}"), false));
        if n >= 50 {
            assert_eq!(received[0].err(), NO_NODE, "it was deleted");
            continue;
        }
        let Response::Data { data, stat } = received[0].response() else {
            panic!("a node's data")
        };
        let is_changed = n % 7 == 0;
        let word = if is_changed { "changed" } else { "value" };
        assert_eq!(data.as_deref(), Some(format!("{word} {n}").as_bytes()));
        assert_eq!(stat.version, i32::from(is_changed));
    }
    let received = server.ask(&mut client, &create("/app/new", b"new", 0));
    assert_eq!(received[0].err(), 0);
    let digest = server.replica.tree().digest();
    let server = server.restart(config());
    assert_eq!(server.replica.tree().digest(), digest);
}

#[test]
fn a_0_1_12_member_opens_and_believes_its_list() {
    let mut server = Standalone::start_on(disk_of("tests/data-0.1.12", &MEMBER_FILES), config());
    assert_eq!(server.replica.findings(), []);
    assert!(server.replica.history_id().is_some());
    let mut client = server.connect();
    let received = server.ask(&mut client, &get("/kept", false));
    let Response::Data { data, .. } = received[0].response() else {
        panic!("a node's data")
    };
    assert_eq!(data.as_deref(), Some(&b"value"[..]));
}
