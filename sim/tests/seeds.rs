//! A few seeds of every profile, and that a seed is one run.

use sim::{Options, Profile, Snapshot, Tracing};

fn options(seed: u64, profile: Profile) -> Options {
    Options {
        seed,
        profile,
        trace: Tracing::Off,
    }
}

#[test]
fn the_same_seed_is_the_same_run() {
    for seed in [1, 2, 3] {
        let report = sim::run_twice(&options(seed, Profile::Lite));
        assert!(report.passed(), "{:#?}", report.story);
        let other = sim::run(&options(seed + 10, Profile::Lite));
        assert_ne!(report.trace_hash, other.trace_hash);
    }
}

#[test]
fn a_small_swarm_passes() {
    // `cargo xtask test` goes on to 200 seeds.
    for seed in 0..5 {
        let report = sim::run(&options(seed, Profile::Lite));
        assert!(report.passed(), "{:#?}", report.story);
    }
}

#[test]
fn probes_exercise_the_rules_of_access() {
    let mut missing = vec!["A1", "A2", "A3", "A4", "A6"];
    for seed in (0..200).map(|seed| options(seed, Profile::Lite)) {
        if !missing.is_empty() && sim::drawn(&seed).contains("probes") {
            let report = sim::run(&seed);
            assert!(report.passed(), "{:#?}", report.story);
            missing.retain(|rule| !report.exercised.contains(rule));
        }
    }
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn a_run_without_faults_claims_no_rule_about_damage() {
    let report = sim::run(&options(0, Profile::Quiet));
    assert!(report.exercised.contains("H1"), "{:?}", report.exercised);
    for rule in ["D2", "B1", "R1"] {
        assert!(!report.exercised.contains(rule), "{rule}");
    }
}

#[test]
fn an_observer_that_missed_a_change_of_members_finds_the_new_leader() {
    let report = sim::run(&options(1152, Profile::Lite));
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn a_session_that_a_deposed_leader_resumes_is_not_taken_for_certain() {
    let report = sim::run(&options(12_186, Profile::Recipes));
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn the_wait_of_a_linearizable_read_is_not_taken_for_overload() {
    let report = sim::run(&options(273, Profile::Lite));
    assert!(report.exercised.contains("H16"), "{:?}", report.exercised);
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn a_restore_brings_back_a_counter_that_has_overflowed() {
    for seed in [82, 102_178] {
        let report = sim::run(&options(seed, Profile::Operator));
        assert!(report.passed(), "{:#?}", report.story);
    }
}

#[test]
fn a_server_whose_log_has_outdated_addresses_dials_the_edited_ones() {
    for seed in [1356, 1512] {
        let report = sim::run(&options(seed, Profile::Lite));
        assert!(report.exercised.contains("N2"), "{:?}", report.exercised);
        assert!(report.passed(), "{:#?}", report.story);
    }
}

#[test]
fn old_snapshots_make_room_for_a_segment_that_waits_for_space() {
    let report = sim::run(&options(1742, Profile::Lite));
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn a_removed_leader_may_commit_later_records_with_its_removal() {
    let report = sim::run(&options(412, Profile::Operator));
    assert!(report.exercised.contains("S36"), "{:?}", report.exercised);
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn an_observer_master_relays_a_refusal_before_later_commits() {
    let report = sim::run(&options(64, Profile::Hostile));
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn a_notification_that_follows_authentication_is_credited_to_its_sender() {
    let report = sim::run(&options(100_122, Profile::Operator));
    assert!(report.exercised.contains("L16"), "{:?}", report.exercised);
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn a_read_only_server_may_refuse_a_session_that_began_after_it_was_cut_off() {
    let report = sim::run(&options(105_143, Profile::Swarm));
    assert!(report.passed(), "{:#?}", report.story);
}

#[test]
fn recipes_hold_in_small_worlds() {
    for seed in 0..15 {
        let report = sim::run(&options(seed, Profile::Recipes));
        assert!(report.passed(), "{:#?}", report.story);
    }
}

#[test]
fn quiet_worlds_pass_and_nonsense_disturbs_nobody() {
    for profile in [Profile::Quiet, Profile::Hostile] {
        let report = sim::run(&options(0, profile));
        assert!(report.passed(), "{:#?}", report.story);
        assert!(report.client_ops > 0 && report.txns > 0);
    }
}

#[test]
fn a_clone_of_a_world_goes_on_to_the_same_events() {
    for seed in 0..4 {
        let options = options(seed, Profile::Lite);
        let whole = sim::run(&options);
        for part in [0, 1, 2, 3] {
            let snapshot = Snapshot::of(&options, whole.events * part / 4);
            assert_eq!(snapshot.clone().finish(), whole);
            assert_eq!(snapshot.finish(), whole);
        }
    }
}

#[test]
fn a_run_that_is_recorded_is_the_same_run() {
    let seed = options(5, Profile::Lite);
    let silent = sim::run(&seed);
    let recorded = sim::run(&Options {
        trace: Tracing::Full,
        ..seed
    });
    assert_eq!(silent.trace_hash, recorded.trace_hash);
    assert_eq!(silent.trace, None);
    let trace = recorded.trace.expect("it was asked for");
    for (id, event) in trace.numbered() {
        assert!(event.causes.iter().all(|cause| *cause < id));
    }
    let again = sim::trace::Trace::from_bytes(&trace.to_bytes());
    assert_eq!(again.as_ref(), Ok(&*trace));
}
