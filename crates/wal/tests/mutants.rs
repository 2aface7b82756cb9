//! Checks that the tests detect each mutant (deliberate bug) of the log.
//!
//! `RUSTFLAGS="--cfg mutants" cargo test -p wal --test mutants`
#![allow(
    clippy::unwrap_used,
    clippy::cast_possible_truncation,
    clippy::wildcard_enum_match_arm,
    reason = "a test that is wrong may panic"
)]
#![cfg(mutants)]

mod corruption;
mod crash;
mod lost_files;
mod not_whole;
mod scrub;
mod set_aside;
mod standalone;
mod support;
mod truncation;
mod unreadable;
mod volume;

use std::panic::catch_unwind;

const MUTANTS: [&str; 34] = [
    "any-disk-is-claimed",
    "damaged-log-is-cut",
    "files-set-aside-at-the-start",
    "outdated-manifest-trusted",
    "returned-files-ignored",
    "unreadable-history-is-none",
    "claims-ignored",
    "copies-torn-together",
    "corrupt-snapshot-sent",
    "dead-rest-survives-roll",
    "directory-not-synced",
    "durable-overclaimed",
    "last-snapshot-goes-for-space",
    "log-takes-the-place-of-the-snapshot",
    "newest-named-snapshot-goes-for-space",
    "no-fsync-before-ack",
    "old-files-fill-the-volume",
    "old-log-survives-install",
    "owner-change-not-synced",
    "promise-from-log",
    "recovery-does-not-sync",
    "recovery-trusts-the-cache",
    "second-copy-not-written",
    "snapshot-end-not-cut",
    "snapshot-not-synced",
    "snapshot-unchecked",
    "snapshot-without-log-suffix",
    "spares-outlive-their-size",
    "stale-incarnation-accepted",
    "start-does-not-cut",
    "suffix-purged",
    "torn-record-accepted",
    "truncate-not-neutralised",
    "unreadable-tail-is-torn",
];

type Check = (&'static str, fn());

const CHECKS: [Check; 22] = [
    ("a new owner", standalone::claiming_standalone_data_survives_a_crash_at_any_step),
    ("an unreadable block", unreadable::a_bad_block_costs_the_vote_if_and_only_if_it_may_cost_a_record),
    ("not whole", not_whole::files_that_are_not_whole_are_only_read_and_the_defect_names_one),
    (
        "corrupt snapshot",
        scrub::a_corrupt_snapshot_is_not_read_until_it_is_written_again,
    ),
    (
        "the disk of a member",
        standalone::the_data_of_a_member_keeps_its_id,
    ),
    (
        "torn promise",
        crash::a_promise_torn_anywhere_is_the_old_one_or_the_new_one,
    ),
    (
        "failed syncs",
        crash::data_recovered_after_failed_syncs_survives_a_power_loss,
    ),
    (
        "names",
        crash::recovered_directory_entries_survive_a_power_loss,
    ),
    (
        "corruption in records",
        corruption::a_bit_flip_before_the_last_record_is_reported,
    ),
    (
        "misdirected write",
        corruption::a_misdirected_write_loses_nothing_silently,
    ),
    (
        "corruption after a restart",
        corruption::corruption_in_the_last_batch_is_detected_after_a_restart,
    ),
    (
        "corruption in a snapshot",
        corruption::a_bit_flip_in_the_newest_snapshot_falls_back_to_an_older_one,
    ),
    (
        "corruption below the snapshot",
        corruption::a_bit_flip_below_the_newest_snapshot_loses_nothing,
    ),
    (
        "corruption in small files",
        corruption::a_bit_flip_in_a_small_file_is_repaired,
    ),
    (
        "lost promise",
        corruption::a_lost_promise_makes_the_server_amnesiac_across_restarts,
    ),
    (
        "old promise",
        corruption::a_promise_older_than_the_log_counts_as_lost,
    ),
    (
        "lost segment",
        corruption::a_lost_segment_is_damage_wherever_it_was,
    ),
    (
        "small volume",
        volume::total_writes_may_far_exceed_the_capacity,
    ),
    (
        "small volumes",
        volume::volumes_for_log_and_snapshots_may_both_be_small,
    ),
    (
        "shrinking segments",
        volume::spares_go_once_new_segments_have_to_be_shorter,
    ),
    (
        "crash on a full volume",
        volume::a_crash_on_a_full_volume_leaves_the_snapshot_that_the_manifest_names,
    ),
    ("files return", not_whole::files_that_return_before_the_first_write_are_not_set_aside),
];

#[test]
fn every_mutant_is_found() {
    for (label, check) in CHECKS {
        assert!(
            catch_unwind(check).is_ok(),
            "{label} fails without a mutant"
        );
    }
    crash::run_with_crashes(0);
    let mut survivors = Vec::new();
    for name in MUTANTS {
        zk_types::activate_mutant(name);
        let check = CHECKS
            .iter()
            .find(|(_, check)| catch_unwind(check).is_err());
        let failing_seed =
            || (0..40).find(|seed| catch_unwind(|| crash::run_with_crashes(*seed)).is_err());
        match (check, check.map_or_else(failing_seed, |_| None)) {
            (Some((label, _)), _) => println!("{name}: {label}"),
            (None, Some(seed)) => println!("{name}: a crash, seed {seed}"),
            (None, None) => survivors.push(name),
        }
    }
    zk_types::activate_mutant("");
    assert!(survivors.is_empty(), "{survivors:?}");
}
