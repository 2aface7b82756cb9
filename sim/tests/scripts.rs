//! Tests recording, replaying and reducing scripts: the lists of a run's requests and faults.

use crate::helpers::options;
use sim::{NoiseRules, Profile, Script, Tracing};

fn recorded(seed: u64, profile: Profile) -> Script {
    sim::record(&options(seed, profile)).1
}

#[test]
fn a_recorded_script_is_the_same_run() {
    for profile in Profile::with_settings().filter(|it| *it != Profile::Recipes) {
        let is_cheap = matches!(profile, Profile::Lite | Profile::Focus | Profile::Operator);
        let seeds = if is_cheap { 4 } else { 1 };
        for seed in 0..seeds {
            let (mut report, script) = sim::record(&options(seed, profile));
            let mut again = sim::run_script(&script, Tracing::Off);
            // A script does not contain the faults that were skipped as a whole.
            for report in [&mut report, &mut again] {
                report.faults.remove("spared by the budget");
            }
            assert_eq!(report, again);
        }
    }
}

#[test]
fn a_script_repeats_aimed_requests_and_slow_readers() {
    use sim_script::settings::Settings;
    let wanted: [fn(&Settings) -> bool; 3] = [
        |it| it.meets_timers && !it.has_defaults,
        |it| it.has_absences,
        |it| it.client_memory_limit(0).is_some_and(|it| it < 2 << 20),
    ];
    for is_wanted in wanted {
        let seeds = (0..).filter(|seed| is_wanted(&Settings::draw(*seed, Profile::Focus)));
        for seed in seeds.take(4) {
            let (report, script) = sim::record(&options(seed, Profile::Focus));
            let again = sim::run_script(&script, Tracing::Off);
            assert_eq!(report.trace_hash, again.trace_hash, "seed {seed}");
        }
    }
}

#[test]
fn replaying_a_script_records_the_same_script() {
    let script = recorded(3, Profile::Lite);
    let (_, tape, again) = sim::run_script_with_tape(&script);
    assert_eq!(script, again);
    assert!(!tape.is_empty());
}

#[test]
fn half_of_a_script_is_a_run_that_passes() {
    for seed in 0..6 {
        let mut script = recorded(seed, Profile::Lite);
        let mut number = 0;
        let mut every_other = || {
            number += 1;
            number % 2 == 0
        };
        script.ops.retain(|_| every_other());
        script.faults.retain(|_| every_other());
        let report = sim::run_script(&script, Tracing::Off);
        assert!(!report.failed(), "{:#?}", report.story);
    }
}

#[test]
fn a_script_without_noise_passes() {
    for seed in 0..6 {
        let mut script = recorded(seed, Profile::Lite);
        script.noise = NoiseRules::silent();
        let (report, tape, _) = sim::run_script_with_tape(&script);
        assert!(!report.failed(), "{:#?}", report.story);
        assert_eq!(tape, []);
    }
}
