//! Runs a few seeds of every profile, and checks that runs are deterministic.

use crate::helpers::options;
use sim::{Checkpoint, Options, Profile, Report, Tracing};
use sim_oracles::rule::{Family, Rule};

#[test]
fn the_same_seed_is_the_same_run() {
    for seed in [1, 2, 3] {
        let report = sim::run_twice(&options(seed, Profile::Lite));
        assert!(!report.failed(), "{:#?}", report.story);
        let other = sim::run(&options(seed + 10, Profile::Lite));
        assert_ne!(report.trace_hash, other.trace_hash);
    }
}

#[cfg(feature = "kits")]
#[test]
fn seeds_of_the_kits_pass_and_repeat_their_trace_hashes() {
    for profile in [Profile::Nodes, Profile::Client] {
        let reports = [2, 3, 4].map(|seed| sim::run_twice(&options(seed, profile)));
        for report in &reports {
            assert!(!report.failed(), "{:#?}", report.story);
        }
        assert_ne!(reports[0].trace_hash, reports[1].trace_hash, "{profile}");
    }
}

/// Runs seeds until each of the rules has been checked. Every run must pass.
fn search(profile: Profile, rules: &[Rule]) {
    let mut unchecked = rules.to_vec();
    for seed in 0..500 {
        let report = sim::run(&options(seed, profile));
        assert!(!report.failed(), "{:#?}", report.story);
        unchecked.retain(|rule| report.rules.checked(*rule) == 0);
        if unchecked.is_empty() {
            return;
        }
    }
    panic!("no {profile} run checks {unchecked:?}");
}

#[test]
fn every_profile_passes_and_does_work() {
    for profile in Profile::FLEET {
        let reports = [0, 1].map(|seed| sim::run(&options(seed, profile)));
        for report in &reports {
            assert!(!report.failed(), "{:#?}", report.story);
        }
        let has_worked = |report: &Report| report.client_ops > 0 && report.txns > 0;
        assert!(reports.iter().any(has_worked), "{profile}");
    }
}

#[test]
fn lite_runs_check_access_linearizable_reads_and_moved_servers() {
    search(
        Profile::Lite,
        &[
            Rule::Credentials,
            Rule::Admission,
            Rule::RejectionIsFinal,
            Rule::PeerAuthentication,
            Rule::LinearizableReads,
            Rule::ReplacedAddress,
        ],
    );
}

#[test]
fn operator_runs_check_removed_leaders_and_pre_votes() {
    search(Profile::Operator, &[Rule::RemovedLeader, Rule::PreVote]);
}

#[test]
fn neighbours_runs_check_all_identity_rules() {
    let mut rules = Rule::ALL.to_vec();
    rules.retain(|rule| rule.family() == Family::Identity);
    search(Profile::Neighbours, &rules);
}

#[test]
fn crowd_runs_check_all_load_rules() {
    let mut rules = Rule::ALL.to_vec();
    rules.retain(|rule| rule.family() == Family::Load);
    search(Profile::Crowd, &rules);
}

#[test]
fn degraded_runs_check_all_availability_rules() {
    let mut unchecked = Rule::ALL.to_vec();
    unchecked.retain(|rule| rule.family() == Family::Availability);
    let is_covered = (0..100).any(|seed| {
        let report = sim::run(&options(seed, Profile::Degraded));
        unchecked.retain(|rule| report.rules.checked(*rule) == 0);
        // Only a connection that is closed during a stall gives this one something to judge.
        unchecked.iter().all(|rule| *rule == Rule::StallOutlasted)
    });
    assert!(is_covered, "no run checks {unchecked:?}");
}

#[cfg(mutants)]
#[test]
fn faults_hit_everything_that_they_are_aimed_at() {
    let mut missed = xtask::probes::in_sources().unwrap();
    missed.retain(|name, _| name.starts_with("fault-in-a-"));
    assert!(missed.len() >= sim_script::fault::InProgress::ALL.len());
    let is_covered = (0..1_000).any(|seed| {
        let profile = [Profile::Lite, Profile::Operator][usize::from(seed % 2 == 1)];
        sim::run(&options(seed, profile));
        let reached = sim::take_reached();
        missed.retain(|name, _| !reached.contains(name.as_str()));
        missed.is_empty()
    });
    assert!(is_covered, "no run had a {missed:?}");
}

#[cfg(mutants)]
#[test]
fn each_fault_strikes_each_step_of_a_session() {
    let mut missed = xtask::probes::in_sources().unwrap();
    missed.retain(|name, _| name.contains("-in-session-"));
    assert_eq!(missed.len(), 15);
    let settings = |seed| sim_script::settings::Settings::draw(seed, Profile::Focus);
    let mut aimed = (0..2_000).filter(|seed| !settings(*seed).session_targets.is_empty());
    let is_covered = aimed.any(|seed| {
        sim::run(&options(seed, Profile::Focus));
        let reached = sim::take_reached();
        missed.retain(|name, _| !reached.contains(name.as_str()));
        missed.is_empty()
    });
    assert!(is_covered, "no run had a {missed:?}");
}

#[test]
fn recipes_pass() {
    // Scenarios cannot run recipes. In this seed, a client still has a half-open connection when
    // its recipe ends.
    for seed in (0..15).chain([3_004_572]) {
        let report = sim::run(&options(seed, Profile::Recipes));
        assert!(!report.failed(), "{:#?}", report.story);
    }
}

#[test]
fn a_run_without_faults_claims_no_rule_about_damage() {
    let report = sim::run(&options(0, Profile::Quiet));
    assert!(report.rules.checked(Rule::WriteResult) > 0);
    for rule in [
        Rule::CorruptionDetected,
        Rule::JustifiedOutage,
        Rule::MutualExclusion,
    ] {
        assert_eq!(report.rules.checked(rule), 0, "{rule}");
    }
}

#[test]
fn a_run_resumed_from_a_checkpoint_has_the_same_events() {
    for seed in 0..4 {
        let options = options(seed, Profile::Lite);
        let whole = sim::run(&options);
        for part in [0, 1, 2, 3] {
            let snapshot = Checkpoint::of(&options, whole.events * part / 4);
            assert_eq!(snapshot.clone().finish(), whole);
            assert_eq!(snapshot.finish(), whole);
        }
    }
}

#[test]
fn a_run_that_is_recorded_is_the_same_run() {
    let seed = options(5, Profile::Lite);
    let untraced = sim::run(&seed);
    let recorded = sim::run(&Options {
        trace: Tracing::Full,
        ..seed
    });
    assert_eq!(untraced.trace_hash, recorded.trace_hash);
    assert_eq!(untraced.trace, None);
    let trace = recorded.trace.expect("tracing is on");
    for (id, event) in trace.numbered() {
        assert!(event.causes.iter().all(|cause| *cause < id));
    }
    let again = sim::trace::Trace::from_bytes(&trace.to_bytes());
    assert_eq!(again.as_ref(), Ok(&*trace));
}

#[cfg(mutants)]
#[test]
fn a_history_file_that_is_listed_too_late_is_found_within_ten_seeds() {
    let mut kills = sim::kills(
        "history-listed-after-the-first-record",
        (0..10).map(|seed| options(seed, Profile::Lite)),
    );
    assert_eq!(
        kills.next().unwrap().rule,
        Some(Rule::LossDetected.to_string())
    );
}
