//! Recovery reports corruption, never returns a corrupt record, and never mistakes it for a torn
//! write. The *promise* holds the accepted epoch and the voter state, or `Standing`: `Member`
//! normally, and `Amnesiac` with an empty log if the files are not whole. The
//! *base* is the snapshot that recovery loads.

use crate::support::disk::{Crash, MemDisk};
use crate::support::harness::{Harness, recover, snapshot_name};
use crate::support::model::{State, member, txn};
use wal::{Directory, File, Finding, Recovered};
use zk_types::{Epoch, RecordBody, Standing};

/// A build with the expensive assertions is slow, and tries every third byte.
/// `cargo test --release` tries them all.
const STRIDE: usize = if zk_types::EXPENSIVE_ASSERTIONS { 3 } else { 1 };

/// A fully durable log of several segments. The last batch is one record.
fn durable_log(snapshots: usize) -> Harness {
    let mut harness = Harness::without_crash_checks(7);
    for epoch in 1..=3 {
        harness.begin_epoch();
        harness.run_all();
        for at in 0..12 {
            harness.append(Epoch(epoch), txn(at * 23 % 190, at as u8));
            if at % 3 == 0 {
                harness.run_all();
            }
        }
        harness.run_all();
        if usize::try_from(epoch).unwrap() <= snapshots {
            harness.snapshot_durably();
        }
    }
    harness.append_durably(Epoch(3), txn(50, 9));
    harness
}

/// A new harness with the same configuration, on `disk`.
fn on_disk(harness: &Harness, disk: MemDisk) -> Harness {
    let mut copy = Harness::without_crash_checks(8);
    copy.config = harness.config.clone();
    copy.disk = disk;
    copy
}

fn log_files(disk: &MemDisk) -> Vec<File> {
    disk.files()
        .into_iter()
        .filter(|file| file.name.starts_with("log."))
        .collect()
}

fn metadata_file(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.into(),
    }
}

fn flipped(disk: &MemDisk, file: &File, at: usize) -> MemDisk {
    let mut bytes = disk.contents(file).unwrap();
    bytes[at] ^= 1 << (at % 8);
    let mut disk = disk.clone();
    disk.replace(file, bytes);
    disk
}

/// Whether the recovered records are a prefix of the history.
fn is_prefix(state: &State, recovered: &Recovered) -> bool {
    let mut shorter = state.clone();
    shorter.truncate(tail(recovered));
    shorter.matches(recovered)
}

fn tail(recovered: &Recovered) -> zk_types::Zxid {
    let base = recovered.base.as_ref().map(|(id, _)| id.zxid);
    recovered
        .records
        .last()
        .map(|record| record.zxid)
        .or(base)
        .unwrap_or(zk_types::Zxid::ZERO)
}

fn reports_damage(recovered: &Recovered) -> bool {
    recovered
        .findings
        .iter()
        .any(|finding| matches!(finding, Finding::Damage { .. } | Finding::Gap { .. }))
}

/// A log with a snapshot in the middle of a segment, and small records before and after it.
fn with_records_around_a_snapshot(before: usize, after: usize) -> Harness {
    let mut harness = Harness::without_crash_checks(7);
    harness.begin_epoch();
    harness.run_all();
    for at in 0..before + after {
        if at == before {
            harness.snapshot_durably();
        }
        harness.append_durably(Epoch(1), txn(at * 23 % 60, at as u8));
    }
    harness
}

/// Simulates a misdirected write: moves the sector at `from` to the end of the file, and leaves
/// zeros.
fn misdirected(disk: &MemDisk, file: &File, from: usize, sector: usize) -> Option<MemDisk> {
    let mut bytes = disk.contents(file).unwrap();
    let to = (bytes.len() / sector - 1) * sector;
    let is_free = bytes[to..].iter().all(|&byte| byte == 0);
    if !is_free || from >= to {
        return None;
    }
    bytes.copy_within(from..from + sector, to);
    bytes[from..from + sector].fill(0);
    let mut disk = disk.clone();
    disk.replace(file, bytes);
    Some(disk)
}

#[test]
pub(crate) fn a_misdirected_write_loses_nothing_silently() {
    let mut found = 0;
    for before in 0..16 {
        let harness = with_records_around_a_snapshot(before, 12);
        let state = harness.model.last();
        let before_last = state.records[state.records.len() - 2].zxid;
        for (file, sector) in log_files(&harness.disk)
            .iter()
            .flat_map(|file| [(file, 256), (file, 512)])
        {
            let length = harness.disk.contents(file).unwrap().len();
            for from in (0..length).step_by(sector) {
                let Some(mut disk) = misdirected(&harness.disk, file, from, sector) else {
                    continue;
                };
                let (_, recovered, _) = recover(&harness.config, &mut disk);
                assert!(is_prefix(state, &recovered), "{file:?} {sector} at {from}");
                let lost_records = tail(&recovered) < before_last;
                assert_eq!(
                    lost_records,
                    recovered.promise.standing == Standing::Amnesiac,
                    "{before} before, {file:?}, {sector} at {from}: {:?}",
                    recovered.findings
                );
                found += usize::from(lost_records);
            }
        }
    }
    assert!(found > 0);
}

/// The log must not go on at the copy: that would overwrite records, in a place where the next
/// recovery does not look.
#[test]
pub(crate) fn a_copy_of_the_base_record_before_its_place_is_damage() {
    let mut checked = 0;
    for before in 0..20 {
        let mut harness = with_records_around_a_snapshot(1, before);
        harness.append_durably(Epoch(1), txn(150, 0));
        let without_base = harness.disk.clone();
        harness.append_durably(Epoch(1), txn(30, 1));
        harness.snapshot_durably();
        for file in log_files(&harness.disk) {
            let Some(old) = without_base.contents(&file) else {
                continue;
            };
            let mut bytes = harness.disk.contents(&file).unwrap();
            let mut changed = (0..old.len()).filter(|at| old[*at] != bytes[*at]);
            let (Some(first), Some(end)) = (changed.next(), changed.next_back()) else {
                continue;
            };
            let frame = first / 8 * 8..(end + 1).next_multiple_of(8);
            // Inside the previous record, so that only the search finds the copy.
            let to = frame.start.saturating_sub(frame.len() + 8);
            if to < 256 {
                continue;
            }
            bytes.copy_within(frame, to);
            let mut disk = harness.disk.clone();
            disk.replace(&file, bytes);
            let (_, recovered, _) = recover(&harness.config, &mut disk);
            let findings = &recovered.findings;
            assert!(
                reports_damage(&recovered),
                "{before} before, {file:?} at {to}: {findings:?}"
            );
            assert_eq!(recovered.promise.standing, Standing::Amnesiac);
            checked += 1;
        }
    }
    assert!(checked > 0);
}

#[test]
pub(crate) fn a_misdirected_base_record_does_not_make_the_last_record_look_torn() {
    let mut checked = 0;
    for before in 0..80 {
        // An earlier snapshot keeps the first segment in use.
        let mut harness = with_records_around_a_snapshot(1, before);
        let without_base = harness.disk.clone();
        harness.append_durably(Epoch(1), txn(30, 1));
        harness.snapshot_durably();
        // The successor moves with the base, or recovery would find that first.
        harness.append_durably(Epoch(1), txn(30, 2));
        let with_base = harness.disk.clone();
        harness.append_durably(Epoch(1), txn(30, 3));
        let last = harness.model.last().tail().0;
        for file in log_files(&harness.disk) {
            let (Some(old), Some(new)) = (without_base.contents(&file), with_base.contents(&file))
            else {
                continue;
            };
            let changed = || (0..old.len().min(new.len())).filter(|at| old[*at] != new[*at]);
            let (Some(first), Some(end)) = (changed().next(), changed().next_back()) else {
                continue;
            };
            let frame = first / 8 * 8..(end + 1).next_multiple_of(8);
            let mut bytes = harness.disk.contents(&file).unwrap();
            let to = bytes.len() - frame.len();
            let is_free = bytes[to..].iter().all(|&byte| byte == 0);
            // The last record may have begun a new segment.
            if first == 0 || !is_free || bytes == new {
                continue;
            }
            bytes.copy_within(frame.clone(), to);
            bytes[frame].fill(0);
            let mut moved = harness.disk.clone();
            moved.replace(&file, bytes);
            // With a corrupt header, the search for the base starts in the previous segment.
            for mut disk in [flipped(&moved, &file, 9), moved] {
                let (_, recovered, _) = recover(&harness.config, &mut disk);
                assert!(
                    tail(&recovered) == last || recovered.promise.standing == Standing::Amnesiac,
                    "{before} before, {file:?}: {:?}",
                    recovered.findings
                );
                checked += 1;
            }
        }
    }
    assert!(checked > 20, "{checked}");
}

/// A client payload full of fake frame headers. Their lengths decrease, so that they exhaust a
/// scan's checksum budget completely.
fn fake_frame_headers() -> RecordBody {
    let head = |length: u32| {
        let (checksum, length) = ([0; 4], length.to_be_bytes());
        let (incarnation, kind, zxid) = ([255; 4], [2, 0, 0, 0], [255; 8]);
        [&checksum[..], &length, &incarnation, &kind, &zxid].concat()
    };
    let mut body = head(1 << 18).repeat(40_000);
    body.extend((4..18).rev().flat_map(|log| head(1 << log).repeat(3)));
    RecordBody::Txn(body.into())
}

#[test]
pub(crate) fn fake_frame_headers_do_not_hide_damage() {
    let mut harness = Harness::without_crash_checks(7);
    harness.config.segment_bytes = 8 << 20;
    let (wal, _, _) = recover(&harness.config, &mut harness.disk);
    harness.wal = wal;
    harness.begin_epoch();
    harness.run_all();
    // The first long record gets its own segment. The manifest covers the first record of the next
    // segment.
    let long = fake_frame_headers();
    let [before, between, after] = [txn(4096, 0), txn(20, 1), txn(20, 2)];
    for body in [long.clone(), before, between, long, after.clone(), after] {
        harness.append_durably(Epoch(1), body);
    }
    let has_fake_headers =
        |file: &File| harness.disk.contents(file).unwrap()[5_000..].contains(&255);
    let mut logs = log_files(&harness.disk);
    logs.retain(has_fake_headers);
    let log = logs.last().unwrap();
    let (_, recovered, _) = recover(&harness.config, &mut flipped(&harness.disk, log, 5_000));
    assert!(reports_damage(&recovered), "{:?}", recovered.findings);
    assert_eq!(recovered.promise.standing, Standing::Amnesiac);
}

#[test]
pub(crate) fn a_bit_flip_before_the_last_record_is_reported() {
    let harness = durable_log(0);
    let state = harness.model.last();
    let before_last = state.records[state.records.len() - 2].zxid;
    let used: usize = state
        .records
        .iter()
        .map(|record| (48 + record.body_length()).next_multiple_of(8))
        .sum();
    let mut found = 0;
    for (first, file) in log_files(&harness.disk).into_iter().enumerate() {
        for at in (first % STRIDE..harness.disk.contents(&file).unwrap().len()).step_by(STRIDE) {
            let (_, recovered, _) =
                recover(&harness.config, &mut flipped(&harness.disk, &file, at));
            assert!(is_prefix(state, &recovered), "{file:?} byte {at}");
            let lost_records = tail(&recovered) < before_last;
            assert_eq!(
                lost_records,
                reports_damage(&recovered),
                "{file:?} byte {at}: {:?}",
                recovered.findings
            );
            let standing = if lost_records {
                Standing::Amnesiac
            } else {
                Standing::Member
            };
            assert_eq!(recovered.promise.standing, standing);
            assert_eq!(recovered.promise.accepted, Epoch(3));
            found += usize::from(lost_records);
        }
    }
    let last = 48 + 56;
    assert!(
        found * STRIDE + 50 * STRIDE >= used - last,
        "{found} of {used} bytes"
    );
}

#[test]
pub(crate) fn a_corrupt_first_header_is_reported_with_its_file() {
    let harness = durable_log(0);
    let file = log_files(&harness.disk).remove(0);
    let (_, recovered, _) = recover(&harness.config, &mut flipped(&harness.disk, &file, 20));
    let names_it = |it: &_| matches!(it, Finding::Gap { invalid: Some(it), .. } if *it == file);
    assert!(
        recovered.findings.iter().any(names_it),
        "{:?}",
        recovered.findings
    );
}

#[test]
pub(crate) fn corruption_in_the_last_batch_is_detected_after_a_restart() {
    let mut harness = durable_log(0);
    harness.restart(Crash::PowerLost);
    let state = harness.model.last().clone();
    for file in log_files(&harness.disk) {
        for at in (0..harness.disk.contents(&file).unwrap().len()).step_by(2 * STRIDE + 1) {
            let (_, recovered, _) =
                recover(&harness.config, &mut flipped(&harness.disk, &file, at));
            assert!(is_prefix(&state, &recovered), "{file:?} byte {at}");
            assert_eq!(
                tail(&recovered) < state.tail().0,
                reports_damage(&recovered)
            );
        }
    }
}

#[test]
pub(crate) fn a_bit_flip_in_the_newest_snapshot_falls_back_to_an_older_one() {
    let harness = durable_log(2);
    let (id, meta) = harness.wal.newest_snapshot().unwrap();
    let file = snapshot_name(id);
    for at in 0..usize::try_from(id.bytes).unwrap() {
        let (_, recovered, _) = recover(&harness.config, &mut flipped(&harness.disk, &file, at));
        assert!(harness.model.last().matches(&recovered), "byte {at}");
        assert!(recovered.base.as_ref().unwrap().0.zxid < meta.zxid);
        assert_eq!(recovered.promise.standing, Standing::Member);
        let reported = |finding: &Finding| matches!(finding, Finding::SnapshotInvalid { file: named, .. } if *named == file);
        assert!(recovered.findings.iter().any(reported));
    }
}

/// A server removes it itself when the volume is full.
#[test]
pub(crate) fn a_missing_older_snapshot_is_not_damage() {
    let mut harness = durable_log(2);
    let file = harness.disk.snapshots().remove(0);
    harness.disk.lose(&file);
    let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
    assert!(harness.model.last().matches(&recovered));
    assert_eq!(recovered.promise.standing, Standing::Member);
    assert_eq!(recovered.findings, [Finding::StrayRemoved { file }]);
}

#[test]
pub(crate) fn a_bit_flip_below_the_newest_snapshot_loses_nothing() {
    let harness = durable_log(3);
    for file in log_files(&harness.disk) {
        for at in (0..harness.disk.contents(&file).unwrap().len()).step_by(2 * STRIDE + 1) {
            let (_, recovered, _) =
                recover(&harness.config, &mut flipped(&harness.disk, &file, at));
            let state = harness.model.last();
            assert!(is_prefix(state, &recovered), "{file:?} byte {at}");
            let lost = state.records.len() - 1;
            assert!(
                tail(&recovered) >= state.records[lost - 1].zxid,
                "{file:?} byte {at}"
            );
            assert_eq!(
                recovered.promise.standing,
                Standing::Member,
                "{file:?} byte {at}"
            );
        }
    }
}

#[test]
pub(crate) fn damage_before_the_newest_snapshot_loses_no_later_record() {
    for before in 1..8 {
        let harness = with_records_around_a_snapshot(before, 12);
        let log = &log_files(&harness.disk)[0];
        // Each record here is longer than a frame header.
        for at in 64..64 + before * 64 {
            let (_, recovered, _) = recover(&harness.config, &mut flipped(&harness.disk, log, at));
            assert!(
                harness.model.last().matches(&recovered),
                "{before} before, byte {at}"
            );
            assert_eq!(recovered.promise.standing, Standing::Member);
        }
    }
}

/// The disk of `harness`, with its first segment zeroed up to where the log of `earlier` ends.
fn with_prefix_zeroed(earlier: &Harness, harness: &Harness) -> MemDisk {
    let log = |harness: &Harness| log_files(&harness.disk)[0].clone();
    let bytes = earlier.disk.contents(&log(earlier)).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let mut bytes = harness.disk.contents(&log(harness)).unwrap();
    bytes[..end].fill(0);
    let mut disk = harness.disk.clone();
    disk.replace(&log(harness), bytes);
    disk
}

#[test]
pub(crate) fn a_segment_zeroed_up_to_the_snapshot_yields_the_later_records() {
    for before in 1..8 {
        let up_to_base = with_records_around_a_snapshot(before, 0);
        for after in 1..4 {
            let harness = with_records_around_a_snapshot(before, after);
            let mut disk = with_prefix_zeroed(&up_to_base, &harness);
            let (_, recovered, _) = recover(&harness.config, &mut disk);
            assert!(
                harness.model.last().matches(&recovered),
                "{before} before, {after} after: {:?}",
                recovered.findings
            );
            assert_eq!(recovered.promise.standing, Standing::Member);
        }
    }
}

#[test]
pub(crate) fn a_segment_zeroed_past_the_snapshot_is_damaged() {
    for before in 1..8 {
        let up_to_next = with_records_around_a_snapshot(before, 1);
        let harness = with_records_around_a_snapshot(before, 4);
        let mut disk = with_prefix_zeroed(&up_to_next, &harness);
        let (_, recovered, _) = recover(&harness.config, &mut disk);
        assert!(is_prefix(harness.model.last(), &recovered));
        assert_eq!(recovered.promise.standing, Standing::Amnesiac, "{before}");
    }
}

/// A log with a snapshot at the last record of the returned segment, and one record in the next
/// segment.
fn with_a_snapshot_at_the_end_of_a_segment() -> (Harness, File) {
    let current_segment = |harness: &Harness| {
        let mut files = log_files(&harness.disk).into_iter();
        files.rfind(|file| harness.disk.contents(file).unwrap()[..8] != [0; 8])
    };
    for before in 1.. {
        assert!(before < u8::MAX, "the segment never fills");
        let mut harness = durable_log(0);
        for fill in 0..before {
            harness.append_durably(Epoch(3), txn(100, fill));
        }
        harness.snapshot_durably();
        let segment = current_segment(&harness).unwrap();
        harness.append_durably(Epoch(3), txn(100, 99));
        if current_segment(&harness).unwrap() != segment {
            return (harness, segment);
        }
    }
    panic!("the log never rolled");
}

#[test]
pub(crate) fn damage_at_the_newest_snapshot_does_not_affect_the_next_segment() {
    let (harness, segment) = with_a_snapshot_at_the_end_of_a_segment();
    let bytes = harness.disk.contents(&segment).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    let (_, recovered, _) = recover(&harness.config, &mut flipped(&harness.disk, &segment, end));
    assert!(harness.model.last().matches(&recovered));
    assert_eq!(recovered.promise.standing, Standing::Member);
}

#[test]
pub(crate) fn a_bit_flip_in_a_small_file_is_repaired() {
    let harness = durable_log(2);
    for name in ["identity", "promise", "manifest"] {
        let used = 200;
        for at in (0..used)
            .chain(4096..4096 + used)
            .chain((used..8192).step_by(97))
        {
            let mut disk = flipped(&harness.disk, &metadata_file(name), at);
            let (_, recovered, _) = recover(&harness.config, &mut disk);
            assert!(harness.model.last().matches(&recovered), "{name} byte {at}");
            assert_eq!(recovered.promise, member(3), "{name} byte {at}");
            if !recovered.findings.is_empty() {
                let offset = if at < 4096 { 0 } else { 4096 };
                let expected = Finding::CopyRepaired {
                    file: metadata_file(name),
                    offset,
                };
                assert_eq!(recovered.findings, [expected], "{name} byte {at}");
                // The other copy may now go bad as well.
                let other = (at + 4096) % 8192;
                let (_, again, _) = recover(
                    &harness.config,
                    &mut flipped(&disk, &metadata_file(name), other),
                );
                assert_eq!(again.promise, member(3));
            }
        }
    }
}

#[test]
pub(crate) fn a_lost_promise_makes_the_server_amnesiac_across_restarts() {
    let mut harness = durable_log(1);
    harness.disk.lose(&metadata_file("promise"));
    for _ in 0..2 {
        let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
        assert_eq!(recovered.promise.standing, Standing::Amnesiac);
        assert_eq!(recovered.promise.accepted, Epoch(3));
        assert!(recovered.is_empty());
    }
    harness
        .disk
        .replace(&metadata_file("promise"), vec![0; 8192]);
    let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
    assert_eq!(recovered.promise.standing, Standing::Amnesiac);
    assert!(recovered.findings.contains(&Finding::PromiseLost));
}

#[test]
pub(crate) fn a_promise_older_than_the_log_counts_as_lost() {
    let mut harness = durable_log(0);
    let promise = harness.disk.contents(&metadata_file("promise")).unwrap();
    harness.promise(4);
    harness.append_durably(Epoch(4), RecordBody::Marker);
    harness.disk.replace(&metadata_file("promise"), promise);
    let (_, recovered, _) = recover(&harness.config, &mut harness.disk);
    assert_eq!(recovered.promise.standing, Standing::Amnesiac);
    assert_eq!(recovered.promise.accepted, Epoch(4));
}

#[test]
pub(crate) fn a_lost_segment_is_damage_wherever_it_was() {
    let harness = durable_log(0);
    let files = log_files(&harness.disk);
    assert!(files.len() >= 3, "{files:?}");
    for file in files {
        let mut disk = harness.disk.clone();
        disk.lose(&file);
        let (_, recovered, _) = recover(&harness.config, &mut disk);
        assert!(is_prefix(harness.model.last(), &recovered), "{file:?}");
        assert_eq!(recovered.promise.standing, Standing::Amnesiac, "{file:?}");
        assert!(reports_damage(&recovered), "{file:?}");
        let (_, again, _) = recover(&harness.config, &mut disk);
        assert_eq!(again.promise, recovered.promise);
        assert_eq!(again.records, recovered.records);
    }
}

#[test]
pub(crate) fn a_segment_that_was_cut_short_is_damage() {
    let harness = durable_log(0);
    for file in log_files(&harness.disk) {
        for length in [0, 63, 64, 1000, 4095] {
            let mut disk = harness.disk.clone();
            let bytes = disk.contents(&file).unwrap()[..length].to_vec();
            disk.replace(&file, bytes);
            let (_, recovered, _) = recover(&harness.config, &mut disk);
            assert!(
                is_prefix(harness.model.last(), &recovered),
                "{file:?} {length}"
            );
            let whole = tail(&recovered) == harness.model.last().tail().0;
            assert!(whole || reports_damage(&recovered), "{file:?} {length}");
        }
    }
}

#[test]
pub(crate) fn without_snapshots_only_a_complete_log_is_replayed() {
    let harness = durable_log(3);
    let mut disk = harness.disk.clone();
    for file in disk.snapshots() {
        disk.lose(&file);
    }
    let (_, recovered, sink) = recover(&harness.config, &mut disk.clone());
    assert!(recovered.base.is_none() && harness.model.last().matches(&recovered));
    assert_eq!(sink.contents(), None);

    disk.lose(&log_files(&disk)[0]);
    let (_, recovered, _) = recover(&harness.config, &mut disk);
    assert!(recovered.base.is_none() && recovered.records.is_empty());
    assert_eq!(recovered.promise.standing, Standing::Amnesiac);
}

#[test]
pub(crate) fn a_log_with_damage_below_its_base_can_be_truncated_and_appended_to() {
    let harness = durable_log(3);
    let base = harness.wal.newest_snapshot().unwrap().0.zxid;
    for file in log_files(&harness.disk) {
        for at in (64..4096).step_by(120) {
            let mut disk = flipped(&harness.disk, &file, at);
            let (wal, recovered, _) = recover(&harness.config, &mut disk);
            let mut again = on_disk(&harness, disk);
            let mut state = harness.model.last().clone();
            state.truncate(tail(&recovered));
            again.reopen(wal, state, recovered.promise);
            again.truncate(base);
            for fill in 0..30 {
                again.append(Epoch(3), txn(150, fill));
            }
            again.run_all();
            let found = again.restart_damaged(Crash::PowerLost);
            assert!(again.model.last().matches(&found), "{file:?} byte {at}");
            assert_eq!(found.promise.standing, Standing::Member);
        }
    }
}

#[test]
pub(crate) fn recovery_from_a_corrupt_header_is_repeatable() {
    for snapshots in 1..=3 {
        let harness = durable_log(snapshots);
        for file in log_files(&harness.disk) {
            for at in (0..64).step_by(7) {
                let mut disk = flipped(&harness.disk, &file, at);
                let (_, first, _) = recover(&harness.config, &mut disk);
                let (_, second, _) = recover(&harness.config, &mut disk);
                assert_eq!(second.records, first.records, "{file:?} byte {at}");
                assert_eq!(second.promise, first.promise, "{file:?} byte {at}");
            }
        }
    }
}
