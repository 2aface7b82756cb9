//! Checks that the tests detect those mutants (deliberate bugs) of the log that the simulator
//! rarely reaches.

use crate::{
    behaviour, commit_point, corruption, crash, exhaustive, log_end, not_whole, retention, scrub,
    standalone, unlisted, unreadable, volume,
};
use std::panic::catch_unwind;

/// Fails unless each of the mutants makes one of the checks panic.
fn assert_killed(mutants: &[&str], checks: &[fn()]) {
    for name in mutants {
        zk_types::activate_mutant(name);
        let killer = checks.iter().position(|check| catch_unwind(check).is_err());
        zk_types::activate_mutant("");
        assert!(killer.is_some(), "{name} survives");
        // `cargo xtask simulate mutants` looks for this line.
        println!("{name}: killed");
    }
}

#[test]
fn mutants_of_claims_are_found() {
    assert_killed(
        &["any-disk-is-claimed", "owner-change-not-synced"],
        &[
            standalone::the_data_of_a_member_keeps_its_id,
            standalone::claiming_standalone_data_survives_a_crash_at_any_step,
        ],
    );
}

#[test]
fn mutants_of_recovery_are_found() {
    assert_killed(
        &["outdated-manifest-trusted"],
        &[exhaustive::every_small_directory_survives_every_damage],
    );
    assert_killed(
        &["lost-log-makes-a-sole-voter"],
        &[not_whole::a_log_that_was_set_aside_does_not_open_alone_without_its_promise],
    );
    assert_killed(
        &["log-continues-at-a-copy"],
        &[corruption::a_copy_of_the_base_record_before_its_place_is_damage],
    );
    assert_killed(
        &["batch-before-a-copy-is-torn"],
        &[corruption::a_misdirected_base_record_does_not_make_the_last_record_look_torn],
    );
    assert_killed(
        &[
            "empty-verdict-trusted",
            "outdated-manifest-trusted",
            "returned-files-ignored",
            "unreadable-history-is-none",
            "unreadable-tail-is-torn",
        ],
        &[
            not_whole::files_that_are_not_whole_are_only_read_and_the_defect_names_one,
            not_whole::plain_operations_notice_missing_files_and_metadata_that_return,
            not_whole::files_that_return_before_the_first_write_are_not_set_aside,
            unreadable::a_bad_block_costs_the_vote_if_and_only_if_it_may_cost_a_record,
        ],
    );
    assert_killed(
        &["stale-incarnation-accepted"],
        &[|| (0..40).for_each(|seed| crash::run_with_crashes(seed, 3))],
    );
}

#[test]
fn mutants_of_snapshots_and_space_are_found() {
    assert_killed(
        &["log-purged-ahead-of-the-manifest"],
        &[retention::the_log_stays_until_the_manifest_lists_the_next_snapshot],
    );
    assert_killed(
        &["corrupt-snapshot-sent"],
        &[scrub::a_corrupt_snapshot_is_not_read_until_it_is_written_again],
    );
    assert_killed(
        &["spares-outlive-their-size"],
        &[volume::spares_go_once_new_segments_have_to_be_shorter],
    );
    assert_killed(
        &[
            "last-snapshot-goes-for-space",
            "log-takes-the-place-of-the-snapshot",
            "newest-named-snapshot-goes-for-space",
            "old-files-fill-the-volume",
        ],
        &[
            volume::a_crash_on_a_full_volume_leaves_the_snapshot_that_the_manifest_names,
            volume::total_writes_may_far_exceed_the_capacity,
            volume::volumes_for_log_and_snapshots_may_both_be_small,
        ],
    );
}

#[test]
fn mutants_of_the_end_of_the_log_are_found() {
    assert_killed(
        &[
            "dead-rest-survives-roll",
            "manifest-durable-point-ignored",
            "start-does-not-cut",
        ],
        &[
            behaviour::truncated_frames_are_zeroed_when_the_log_rolls,
            log_end::the_manifest_reveals_that_the_last_durable_records_were_zeroed,
            log_end::a_record_behind_a_torn_one_stays_discarded_when_that_is_written_again,
        ],
    );
}

#[test]
fn mutants_of_the_commit_point_are_found() {
    assert_killed(
        &["idle-log-stores-nothing", "idle-log-counts-as-committed"],
        &[commit_point::an_idle_log_stores_once_what_is_durable_and_committed],
    );
    assert_killed(
        &["stop-stores-nothing"],
        &[commit_point::a_stop_covers_the_write_in_flight_and_no_queued_one],
    );
    assert_killed(
        &["commit-point-covers-a-doomed-tail"],
        &[commit_point::records_that_wait_for_their_truncation_are_not_committed],
    );
}

#[test]
fn mutants_of_a_log_without_its_manifest_are_found() {
    assert_killed(
        &["lost-manifest-hides-the-log"],
        &[unlisted::an_intact_log_is_read_to_its_end],
    );
    assert_killed(
        &["unlisted-log-keeps-truncated-records"],
        &[unlisted::truncated_records_never_pass_for_the_log],
    );
}
