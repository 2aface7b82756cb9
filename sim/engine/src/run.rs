//! Runs a simulation from a seed, or from a script (an explicit list of operations and faults), and
//! builds its [`Report`].

use crate::environment::Phase;
use crate::panics;
use crate::report::Report;
use crate::world::World;
use core::ops::Range;
use sim_environment::{Noise, SimDisk, Tape};
use sim_oracles::rule::{Rule, Tally};
use sim_oracles::violation::Violation;
use sim_oracles::void::{self, Void};
use sim_script::options::{Options, Tracing};
use sim_script::scenario::Verdict;
use sim_script::script::Script;
use sim_script::settings::Settings;
use sim_trace::hash::Link;
use sim_trace::story;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use zk_types::Record;

pub fn run(options: &Options) -> Report {
    record(options).0
}

/// Runs a seed to its verdict, and returns the run as a script.
pub fn record(options: &Options) -> (Report, Script) {
    let mut world = World::new(options);
    let report = finish(options, &mut world);
    (report, world.script())
}

/// The script of the run that `options` vary, with another seed for its noise.
pub(crate) fn script_with_noise(options: &Options, seed: u64) -> Script {
    let mut original = options.clone();
    (original.variant.noise, original.trace) = (None, Tracing::Off);
    let (_, script) = record(&original);
    // What the original reached must not count for its variant.
    #[cfg(mutants)]
    zk_types::probes::take_reached();
    Script { seed, ..script }
}

/// Runs a seed with other keys in the hash tables of its servers. The run must be the same.
pub fn run_with_hash_salt(options: &Options, salt: u64) -> Report {
    let mut world = World::new(options);
    for host in &mut world.ensemble.hosts {
        host.salt_hashes(salt);
    }
    finish(options, &mut world)
}

/// Runs a script to its verdict. A recorded script repeats the events of the recorded run.
pub fn run_script(script: &Script, trace: Tracing) -> Report {
    let options = script.options(trace);
    let noise = Noise::new(script.seed, &script.noise);
    let mut world = World::play(Arc::new(script.clone()), noise, trace);
    finish(&options, &mut world)
}

/// As [`run_script`]; also returns the random choices that differed from their defaults, and the
/// executed part of the script.
pub fn run_script_with_tape(script: &Script) -> (Report, Tape, Script) {
    let options = script.options(Tracing::Off);
    let noise = Noise::new(script.seed, &script.noise).taped();
    let mut world = World::play(Arc::new(script.clone()), noise, Tracing::Off);
    let report = finish(&options, &mut world);
    (report, world.env.noise.tape(), world.script())
}

fn finish(options: &Options, world: &mut World) -> Report {
    finish_with(options, world, World::run)
}

/// Runs the simulation with `go`, and turns its result or panic into a report.
pub(crate) fn finish_with(
    options: &Options,
    world: &mut World,
    drive: impl FnOnce(&mut World) -> Result<(), Violation>,
) -> Report {
    let finished = panics::catch(|| {
        let outcome = drive(world);
        report(options, world, &outcome)
    });
    match finished {
        Ok(report) => report,
        Err(panic) => Report::of_harness(options, &panic),
    }
}

/// Runs one seed twice; the verdict is [`Verdict::Nondeterminism`] if the trace hashes differ.
pub fn run_twice(options: &Options) -> Report {
    let [mut one, mut other] = [World::new(options), World::new(options)];
    let first = finish(options, &mut one);
    let mut second = finish(options, &mut other);
    if first.trace_hash != second.trace_hash {
        second.verdict = Verdict::Nondeterminism;
        second.rule = Some(Rule::Reproducible.to_string());
        second.story = vec![
            format!(
                "trace hashes {:032x} and {:032x}",
                first.trace_hash, second.trace_hash
            ),
            format!("{} and {} events", first.events, second.events),
        ];
        let window = one.env.trace_hash.differs_within(&other.env.trace_hash);
        second.story.extend(difference(options, window));
        let command = format!(
            "cargo xtask simulate twice --seed {} --profile {}{}",
            options.seed, options.profile, options.variant
        );
        second.story.push(command);
    }
    second
}

/// Runs twice again, up to the end of a window of events, and names the first that differs.
fn difference(options: &Options, window: Range<u64>) -> Vec<String> {
    let [one, other] = [(); 2].map(|()| {
        let mut world = World::new(options);
        world.env.trace_hash.keep(window.clone());
        // The first run has already reported any violation.
        let mut step = world.begin();
        while step.is_ok()
            && world.env.phase != Phase::Over
            && world.env.trace_hash.events() < window.end
        {
            step = world.step();
        }
        world
    });
    let Some((number, first, second)) = one.env.trace_hash.first_difference(&other.env.trace_hash)
    else {
        return vec![format!(
            "the events from {} to {} do not differ when they are run again",
            window.start, window.end
        )];
    };
    let describe = |link: Option<&Link>| link.map_or("nothing".to_owned(), Link::to_string);
    vec![
        format!("event {number} differs first"),
        format!("one:   {}", describe(first)),
        format!("other: {}", describe(second)),
    ]
}

/// A seed's settings, in one line.
pub fn drawn(options: &Options) -> String {
    Settings::draw(options.settings_seed(), options.profile).describe()
}

/// Runs a seed, and records the processes of its servers in directories below `directory`.
pub fn record_servers(options: &Options, directory: &Path) -> Report {
    let mut world = World::new(options);
    for (index, host) in world.ensemble.hosts.iter_mut().enumerate() {
        host.record(directory.join(format!("server-{}", index + 1)));
    }
    let outcome = world.run();
    report(options, &mut world, &outcome)
}

fn counters(world: &World) -> BTreeMap<&'static str, u64> {
    let mut counters = BTreeMap::from_iter(world.env.counters.clone());
    counters.extend(world.env.net.counters());
    for host in &world.ensemble.hosts {
        host.disk.counters().add_to(&mut counters);
    }
    let clocks = u64::try_from(world.ensemble.hosts.len()).expect("few servers");
    if world.env.settings.drift_ppm > 0 {
        counters.insert("clocks that drift", clocks);
    }
    counters
}

pub(crate) fn report(
    options: &Options,
    world: &mut World,
    outcome: &Result<(), Violation>,
) -> Report {
    let drawn = world.env.settings.describe();
    let violation = outcome.as_ref().err();
    let verdict = void::verdict(world.ensemble.void, violation);
    let violation = violation.filter(|_| verdict.is_failure());
    let story = violation.map_or_default(|it| {
        story::lines(options, &drawn, it, &world.env.notes, world.env.queue.now())
    });
    let trace = world.take_trace(violation);
    let rules = Tally::take();
    let clients = &world.workload.clients;
    let mut report = Report {
        seed: options.seed,
        profile: options.profile,
        variant: options.variant,
        verdict,
        void_reason: world.ensemble.void.map(Void::reason),
        rule: violation.map(|it| it.rule.to_string()),
        signature: violation.map(Violation::signature),
        trace_hash: world.env.trace_hash.value(),
        events: world.env.trace_hash.events(),
        sim_ms: world.env.queue.now() / 1_000,
        violated_at: violation.and_then(|it| Some(it.offence?.time)),
        client_ops: clients.iter().map(|client| client.answered).sum(),
        txns: u64::try_from(world.ensemble.oracles.ledger.entries().len()).expect("a length"),
        recovery_ms: world.recovery.map(|time| time / 1_000),
        recovery: world.stages,
        faults: counters(world),
        rules,
        drawn,
        story,
        trace: None,
    };
    if let Some(trace) = trace {
        report.attach(trace, options, violation);
    }
    report
}

/// Runs a script that passes, and returns the committed records and the servers' disks.
pub fn records_and_disks(script: Script) -> (Vec<Record>, Vec<SimDisk>) {
    let noise = Noise::new(script.seed, &script.noise);
    let mut world = World::play(Arc::new(script), noise, Tracing::Off);
    world.run().expect("the script passes");
    let entries = world.ensemble.oracles.ledger.entries().iter();
    let records = entries.map(|entry| entry.record.clone()).collect();
    let hosts = world.ensemble.hosts.into_iter();
    (records, hosts.map(|host| host.disk).collect())
}
