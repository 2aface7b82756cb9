//! Reports on the runs of `sim-kits`.

use sim_engine::report::Report;
use sim_script::options::Options;

/// The counter in [`Report::faults`] for the faults of a test kit.
pub const KIT_FAULTS: &str = "faults of the test kit";

/// Runs a seed of `nodes` or `client`. If it fails, removes steps for as long as `may_shrink` allows.
#[cfg(feature = "kits")]
pub fn run_kit(options: &Options, may_shrink: &mut dyn FnMut() -> bool) -> Report {
    use sim_script::{options::Profile, scenario::Verdict};
    use sim_trace::story::{RULE_PREFIX, command};

    let play = match options.profile == Profile::Nodes {
        true => sim_kits::play_nodes,
        false => sim_kits::play_client,
    };
    let played = play(options.settings_seed(), options.seed, may_shrink);
    let mut report = Report {
        verdict: Verdict::Pass,
        rule: None,
        trace_hash: played.totals.trace_hash.into(),
        events: played.totals.events,
        sim_ms: played.totals.time / 1_000,
        client_ops: played.totals.requests,
        txns: played.totals.commits,
        faults: [(KIT_FAULTS, played.totals.faults)].into(),
        rules: played.rules,
        drawn: played.setup,
        story: Vec::new(),
        ..Report::of_harness(options, "")
    };
    if let Some((rule, text)) = played.failure {
        (report.verdict, report.rule) = (rule.verdict(), Some(rule.to_string()));
        report.signature = Some(format!("{} / {}", rule.title(), options.profile));
        report.story = vec![
            format!("setup: {}", report.drawn),
            format!("{RULE_PREFIX}{rule}"),
        ];
        let lines = text.lines().filter(|line| !line.is_empty());
        report.story.extend(lines.map(str::to_owned));
        report.story.push(command(options));
    }
    report
}

/// Fails, because this build has no test kits.
#[cfg(not(feature = "kits"))]
pub fn run_kit(options: &Options, _: &mut dyn FnMut() -> bool) -> Report {
    Report::of_harness(
        options,
        "this profile needs a build with the feature `kits`",
    )
}
