//! What a start adds to `corrupt_files_count`.

use crate::reconfig::write;
use crate::released_data::released;
use crate::support::*;
use std::assert_matches;
use wal::Finding;

const SEGMENT: &str = "log.0000000000000002";
const OLDEST_SNAPSHOT: &str = "snapshot.0000000100000036-496375bfbc3e4183";
const NEWEST_SNAPSHOT: &str = "snapshot.000000010000004c-befdd8d58f03c2c9";

fn count_in(mntr: &str) -> u64 {
    let mut lines = mntr.lines();
    let count = lines.find_map(|line| line.strip_prefix("zk_corrupt_files_count\t"));
    count.expect("it is listed").parse().expect("a number")
}

/// Changes a file, starts a server, and returns its first finding and its count.
fn start_after(name: &str, change: fn(&mut Vec<u8>)) -> (Finding, u64) {
    let mut disk = released();
    let file = disk.files.iter_mut().find(|(file, _)| file.name == name);
    change(file.expect("the file exists").1);
    let mut server = Standalone::start_on(disk, config());
    let count = count_in(&server.four_letters("mntr"));
    (server.replica.findings()[0].clone(), count)
}

#[test]
fn invalid_snapshots_count() {
    assert_eq!(start_after(NEWEST_SNAPSHOT, |it| it[1_000] ^= 1).1, 1);
    assert_eq!(start_after(OLDEST_SNAPSHOT, |it| it.truncate(1_000)).1, 1);
}

#[test]
fn a_missing_snapshot_does_not_count() {
    let mut disk = released();
    disk.files.retain(|file, _| file.name != NEWEST_SNAPSHOT);
    let mut server = Standalone::start_on(disk, config());
    let finding = &server.replica.findings()[0];
    assert_matches!(finding, Finding::SnapshotInvalid { .. });
    assert_eq!(count_in(&server.four_letters("mntr")), 0);
}

#[test]
fn a_damaged_record_counts_even_if_a_snapshot_covers_it() {
    let (finding, count) = start_after(SEGMENT, |it| it[1_000] ^= 1);
    assert_matches!(finding, Finding::DamageBelowBase { .. });
    assert_eq!(count, 1);
}

#[test]
fn a_damaged_log_still_counts_after_the_leader_has_replaced_it() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let mut client = connect(&mut ensemble, 0);
    for n in 0..50 {
        write(&mut ensemble, 0, &mut client, &format!("/n{n}"));
    }
    ensemble.stop_server(0);
    ensemble.disk(0).corrupt_log(1_000);
    ensemble.start_server(0);
    ensemble.advance(TICK * 20);
    assert!(ensemble.replica(0).tree().stat("/n49").is_some());
    let counts = [0, 1, 2].map(|index| count_in(&ensemble.four_letters(index, b"mntr")));
    assert_eq!(counts, [1, 0, 0]);
}

#[test]
fn the_torn_writes_of_a_power_cut_do_not_count() {
    let (finding, count) = start_after(SEGMENT, |it| {
        let last = it.iter().rposition(|byte| *byte != 0);
        it[last.expect("it has records")] = 0;
    });
    assert_matches!(finding, Finding::TornTail { .. }, "{finding}");
    assert_eq!(count, 0);

    let (finding, count) = start_after("promise", |it| it[24] ^= 1);
    assert_matches!(finding, Finding::CopyRepaired { .. }, "{finding}");
    assert_eq!(count, 0);
}
