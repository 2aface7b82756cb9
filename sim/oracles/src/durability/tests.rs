//! Tests that the durability oracle reports the right rule for each illegal change of a disk.

use super::*;
use sim_model::image::Change;

// The zxids of the marker records that start epochs 1 and 2.
const E1: u64 = 1 << 32;
const E2: u64 = 2 << 32;

/// Three members with empty disks.
fn three_members() -> Durability {
    let mut disks = Durability::new(3, QuorumRule::majority(3));
    for image in &mut disks.images {
        image.promise = Some(DurablePromise {
            accepted: 9,
            standing: VoterState::Member,
        });
    }
    disks
}

/// Makes a record durable on a server. Its hash depends only on its zxid.
fn append(disks: &mut Durability, server: usize, zxid: u64) -> Result<(), Violation> {
    let point = (zxid, zxid * 7);
    disks.images[server].records.push(point);
    let change = Change {
        added: vec![point],
        ..Change::default()
    };
    disks.check_log_change(server, &change)?;
    disks.check_survival()
}

/// A server's log loses everything after `last`.
fn truncate(disks: &mut Durability, server: usize, last: u64) -> Result<(), Violation> {
    let records = &mut disks.images[server].records;
    let kept = records.partition_point(|point| point.0 <= last);
    let removed = records.split_off(kept);
    let change = Change {
        removed,
        ..Change::default()
    };
    disks.check_log_change(server, &change)?;
    disks.check_survival()
}

fn commit(disks: &mut Durability, epoch: u32, zxid: u64) -> Result<(), Violation> {
    disks.committed(Commit {
        zxid,
        epoch,
        server: 0,
    })
}

fn rule_of(outcome: Result<(), Violation>) -> &'static str {
    outcome.unwrap_err().short()
}

/// Epoch 1 with one transaction, on the first two of three servers, committed.
fn two_of_three_hold_a_commit() -> Durability {
    let mut disks = three_members();
    for server in 0..2 {
        append(&mut disks, server, E1).unwrap();
        append(&mut disks, server, E1 + 1).unwrap();
    }
    commit(&mut disks, 1, E1 + 1).unwrap();
    disks
}

#[test]
fn a_commit_on_too_few_disks_is_detected() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    assert_eq!(rule_of(commit(&mut disks, 1, E1)), "S21 durable quorum");
}

#[test]
fn a_commit_of_what_nobody_proposed_is_detected() {
    assert_eq!(
        rule_of(commit(&mut three_members(), 1, E1)),
        "S25 integrity"
    );
}

#[test]
fn a_better_log_without_what_was_committed_is_detected_when_it_becomes_durable() {
    let mut disks = two_of_three_hold_a_commit();
    assert_eq!(rule_of(append(&mut disks, 2, E2)), "S22 commit survival");
}

#[test]
fn losing_a_committed_record_is_detected_at_once_also_where_it_was_ordered() {
    let mut disks = two_of_three_hold_a_commit();
    disks.allow_truncation(1, E1);
    assert_eq!(rule_of(truncate(&mut disks, 1, E1)), "S22 commit survival");
    // A server that is known to have lost its promise elects no leader.
    let mut disks = two_of_three_hold_a_commit();
    disks.allow_truncation(1, E1);
    disks.images[1].promise = Some(DurablePromise {
        accepted: 9,
        standing: VoterState::Damaged,
    });
    truncate(&mut disks, 1, E1).unwrap();
}

#[test]
fn a_leader_without_what_earlier_epochs_committed_is_detected() {
    let mut disks = two_of_three_hold_a_commit();
    disks.images[2].records.push((E2, 5));
    assert_eq!(
        rule_of(disks.check_established(2, 2)),
        "S6 leader completeness"
    );
    // A leader of an earlier epoch need not have the commits of a later one.
    let mut disks = two_of_three_hold_a_commit();
    disks.images[2].records.push((0, 5));
    disks.check_established(2, 0).unwrap();
}

#[test]
fn a_record_of_an_earlier_epoch_that_commits_before_the_marker_is_detected() {
    let mut disks = two_of_three_hold_a_commit();
    append(&mut disks, 0, E1 + 2).unwrap();
    append(&mut disks, 1, E1 + 2).unwrap();
    assert_eq!(rule_of(commit(&mut disks, 2, E1 + 2)), "S32 epoch marker");
}

#[test]
fn holes_and_other_histories_are_detected() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    assert_eq!(rule_of(append(&mut disks, 0, E1 + 2)), "S12 log continuity");
    let other = Change {
        added: vec![(E1, 8)],
        ..Change::default()
    };
    disks.images[1].records.push((E1, 8));
    assert_eq!(
        rule_of(disks.check_log_change(1, &other)),
        "S11 log matching"
    );
}

#[test]
fn only_an_ordered_truncation_may_remove_records() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    append(&mut disks, 0, E1 + 1).unwrap();
    assert_eq!(rule_of(truncate(&mut disks, 0, E1)), "S23 log durability");
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    append(&mut disks, 0, E1 + 1).unwrap();
    disks.allow_truncation(0, E1);
    truncate(&mut disks, 0, E1).unwrap();
    assert_eq!(
        rule_of(append(&mut disks, 0, E1 + 1)),
        "S17 truncation is final"
    );
}

#[test]
fn a_corrupt_file_does_not_let_a_running_server_cut_its_log() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    append(&mut disks, 0, E1 + 1).unwrap();
    let snapshot = File {
        directory: wal::Directory::Data,
        name: "snapshot.1".to_owned(),
    };
    disks.on_corrupted(0, &snapshot);
    assert_eq!(rule_of(truncate(&mut disks, 0, E1)), "S23 log durability");
}

#[test]
fn a_truncated_record_may_return_when_it_is_sent_again() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    append(&mut disks, 0, E1 + 1).unwrap();
    disks.allow_truncation(0, E1);
    truncate(&mut disks, 0, E1).unwrap();
    disks.on_record_sent(0, E1 + 1);
    append(&mut disks, 0, E1 + 1).unwrap();
}

#[test]
fn permission_to_truncate_ends_with_the_synchronisation() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    disks.allow_truncation(0, 0);
    disks.on_synchronised(0);
    assert_eq!(rule_of(truncate(&mut disks, 0, 0)), "S23 log durability");
}

#[test]
fn a_leader_that_cuts_its_log_is_detected() {
    let mut disks = three_members();
    append(&mut disks, 0, E1).unwrap();
    disks.allow_truncation(0, 0);
    disks.set_leading(0, true);
    assert_eq!(
        rule_of(truncate(&mut disks, 0, 0)),
        "S13 leader append-only"
    );
}

#[test]
fn a_snapshot_of_what_is_not_committed_is_detected() {
    let mut disks = two_of_three_hold_a_commit();
    disks.images[2].base = (E1 + 2, 9);
    let change = Change {
        is_rebased: true,
        ..Change::default()
    };
    assert_eq!(
        rule_of(disks.check_log_change(2, &change)),
        "S24 committed snapshot"
    );
}

#[test]
fn a_promise_that_falls_and_an_epoch_above_it_are_detected() {
    let mut disks = three_members();
    let promise = |accepted| DurablePromise {
        accepted,
        standing: VoterState::Member,
    };
    disks.check_promise_kept(0, promise(5)).unwrap();
    assert_eq!(
        rule_of(disks.check_promise_kept(0, promise(4))),
        "S1 promise kept"
    );
    append(&mut disks, 0, E2).unwrap();
    disks.check_epoch_promised(0, promise(2)).unwrap();
    assert_eq!(
        rule_of(disks.check_epoch_promised(0, promise(1))),
        "S2 epoch promised"
    );
}
