//! Checks that tests detect (*kill*) those deliberate bugs (*mutants*) that the simulator seldom
//! reaches. Run it with `cargo xtask test -p replica --test protocol --only mutants`.

use crate::{
    ensemble, growing, holding, leases, memory, own_line, reserves, restored_volumes,
    stale_members, turns, undo_window, watch_replay,
};
use std::panic::catch_unwind;

const KILLERS: &[(&str, fn())] = &[
    (
        "resumed-timeout-is-negotiated",
        leases::a_resumed_session_keeps_its_timeout_also_at_a_server_that_lags,
    ),
    (
        "timeout-granted-unmeasured",
        leases::a_server_that_has_just_started_measures_its_lease_before_it_grants_a_timeout,
    ),
    (
        "large-replies-never-wait",
        memory::large_replies_wait_in_order_until_earlier_ones_are_read,
    ),
    (
        "cached-list-outlives-a-change",
        memory::a_cached_list_equals_a_fresh_one_and_follows_changes,
    ),
    (
        "locks-get-no-reserve",
        reserves::a_leak_of_ephemerals_leaves_room_for_a_lock,
    ),
    (
        "leak-uses-the-reserve",
        reserves::a_leak_of_ephemerals_leaves_room_for_a_lock,
    ),
    (
        "read-sees-half-a-transaction",
        turns::a_large_session_closes_in_slices_that_no_read_sees,
    ),
    (
        "closed-ephemerals-stay-visible",
        turns::writes_and_syncs_behind_a_large_close_see_its_deletions,
    ),
    (
        "sync-overtakes-the-backlog",
        turns::writes_and_syncs_behind_a_large_close_see_its_deletions,
    ),
    (
        "undo-files-wait-for-a-snapshot",
        undo_window::an_idle_server_releases_each_snapshot_when_its_window_ends,
    ),
    (
        "restart-renews-the-undo-window",
        undo_window::restarts_neither_prolong_nor_shorten_the_window,
    ),
    (
        "watch-index-misses-descendants",
        turns::a_replay_does_not_visit_unrelated_changes,
    ),
    (
        "replay-precedes-the-session",
        watch_replay::nothing_from_before_a_session_is_replayed,
    ),
    (
        "watch-replay-ignores-acls",
        watch_replay::the_acl_at_the_time_of_a_change_filters_its_replay,
    ),
    (
        "received-events-replayed",
        watch_replay::a_client_that_only_pings_gets_recent_events_again_but_no_old_ones,
    ),
    (
        "sent-events-count-as-received",
        watch_replay::a_client_that_only_pings_gets_recent_events_again_but_no_old_ones,
    ),
    (
        "marker-confirms-a-refusal",
        holding::a_deposed_leader_keeps_its_clients_and_resubmits_rejected_writes,
    ),
    (
        "move-not-logged",
        holding::the_old_writes_of_a_session_that_moved_under_an_earlier_leader_are_dropped,
    ),
    (
        "refusal-by-a-deposed-leader",
        ensemble::a_deposed_leader_sends_no_errors_based_on_stale_state,
    ),
    (
        "no-time-to-move",
        leases::a_server_that_is_cut_off_just_before_a_ping_leaves_time_to_move,
    ),
    (
        "standalone-epoch-restarts-timeouts",
        leases::a_timeout_continues_when_a_standalone_server_runs_out_of_zxids,
    ),
    (
        "pause-erases-earlier-silence",
        leases::a_timeout_continues_when_a_standalone_server_runs_out_of_zxids,
    ),
    (
        "observer-asks-only-voters",
        stale_members::an_observer_soon_finds_a_leader_that_it_knows_as_an_observer,
    ),
    (
        "former-voters-elect-a-stale-server",
        stale_members::former_voters_promise_nothing_to_a_server_that_missed_their_demotion,
    ),
    (
        "member-hints-ignored",
        stale_members::servers_that_were_down_find_a_leader_that_joined_meanwhile,
    ),
    (
        "file-version-outranks-the-log",
        stale_members::a_file_with_a_higher_version_than_the_log_does_not_hide_the_leader,
    ),
    (
        "rejoins-at-any-address",
        restored_volumes::a_leader_at_an_address_that_only_the_log_has_replaces_nothing,
    ),
    (
        "other-voters-overrule",
        restored_volumes::a_server_that_is_reverted_to_a_sole_voter_overrules_no_majority,
    ),
    (
        "reconfigurable-member-forks-alone",
        own_line::a_member_that_ran_alone_rejoins,
    ),
    (
        "former-peers-join-a-standalone-run",
        own_line::a_member_that_ran_alone_rejoins,
    ),
    (
        "superseded-member-keeps-its-vote",
        own_line::a_member_that_gave_up_its_log_has_no_vote_after_a_restart,
    ),
    (
        "standalone-run-yields-to-no-leader",
        own_line::the_advice_after_a_majority_ran_alone_keeps_the_newest_write,
    ),
    (
        "standalone-run-outlasts-growth",
        own_line::a_sole_voter_grows_with_restarts_between_any_steps,
    ),
    (
        "unknown-voters-never-heard",
        stale_members::a_member_that_was_down_forms_a_quorum_with_an_unknown_new_voter,
    ),
    (
        "members-sent-to-old-releases",
        stale_members::members_are_sent_only_to_a_server_that_states_an_older_version,
    ),
    (
        "any-introduction-believed",
        stale_members::an_unknown_server_needs_a_newer_membership_that_lists_both,
    ),
    (
        "unlisted-observer-never-serves",
        stale_members::an_observer_that_only_its_file_lists_serves_until_it_is_removed,
    ),
    (
        "removed-observer-serves",
        stale_members::an_observer_that_only_its_file_lists_serves_until_it_is_removed,
    ),
    (
        "standalone-stays-a-member",
        growing::a_standalone_server_grows_to_three_with_its_data_under_any_id,
    ),
    (
        "members-pass-for-standalone",
        growing::a_grown_ensemble_that_loses_two_disks_does_not_grow_again,
    ),
    (
        "standalone-log-counts-as-memory",
        growing::standalone_data_in_place_of_a_lost_disk_does_not_vote,
    ),
    (
        "unused-standalone-log-kept",
        growing::directories_without_a_write_count_as_empty,
    ),
];

/// One test for all, because the active mutant is global.
#[test]
fn each_mutant_is_killed_by_its_test() {
    let mut survivors = Vec::new();
    for &(mutant, test) in KILLERS {
        test();
        zk_types::activate_mutant(mutant);
        let outcome = catch_unwind(test);
        zk_types::activate_mutant("");
        match outcome {
            Ok(()) => survivors.push(mutant),
            Err(_) => println!("{mutant}: killed"),
        }
    }
    assert!(survivors.is_empty(), "{survivors:?} survive");
}
