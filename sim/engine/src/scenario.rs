//! Runs a *scenario*: a script with an expected result. Its *anchored* actions run in order, each
//! as soon as its `when` condition (a [`Fact`]) holds.

use crate::environment::Phase;
use crate::playback::Skipped;
use crate::report::Report;
use crate::run;
use crate::world::World;
use sim_environment::Noise;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::options::Tracing;
use sim_script::scenario::{Anchored, Expect, ExpectedLine, Fact, Scenario, Verdict, What};
use sim_script::script::Line;
use std::sync::Arc;
use zab_core::Role;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub report: Report,
    /// The events of the run, a line per event.
    pub transcript: Vec<String>,
    /// The actions that did not happen, including those that need not.
    pub skipped: Vec<Skipped>,
    /// The first expected line that did not appear.
    pub missing: Option<ExpectedLine>,
    /// A sentence for each failed set-up, and for each stated reply, deadline and `expect no` that
    /// does not hold.
    pub contradictions: Vec<String>,
    pub has_unexpected_violation: bool,
    /// How the result differs from the expected one, if it does: a line for each difference, and
    /// indented lines for its details.
    pub surprise: Option<String>,
}

impl Outcome {
    /// The skipped actions that have no `if possible`.
    pub fn required_skips(&self) -> impl Iterator<Item = &Skipped> {
        self.skipped.iter().filter(|it| !it.line.is_optional)
    }
}

pub fn run_scenario(scenario: &Scenario, trace: Tracing) -> Outcome {
    let script = &scenario.script;
    let options = script.options(trace);
    let noise = Noise::new(script.seed, &script.noise);
    let mut world = World::play(Arc::new(script.clone()), noise, trace);
    world.env.playback = Some(Box::default());
    world.env.notes.transcript.keep();
    let mut waiting = scenario.anchored.iter();
    let report = run::finish_with(&options, &mut world, |world| play(world, &mut waiting));
    let mut playback = world.env.playback.take().expect("it was set above");
    (playback.ops, playback.faults) = world.played();
    playback.anchored = scenario.anchored.len() - waiting.len();
    playback.into_outcome(scenario, report, world.env.notes.transcript)
}

fn play(world: &mut World, waiting: &mut std::slice::Iter<'_, Anchored>) -> Result<(), Violation> {
    world.begin()?;
    while world.env.phase != Phase::Over {
        let stepped = world.step();
        if let Some(playback) = &mut world.env.playback {
            playback.follow_disks(&world.ensemble.hosts, world.env.queue.now());
        }
        stepped?;
        while let Some(next) = waiting.as_slice().first()
            && world.env.phase == Phase::Faults
            && is_true(&next.fact, world)?
        {
            waiting.next();
            match &next.what {
                What::Ask { client, ask } => world.play_request(*client, ask, &next.line)?,
                What::Do(fault) => world.play_fault(fault, None, &next.line)?,
            }
        }
    }
    world.verdict()
}

/// How the verdict differs from the expected one, if it does.
pub(crate) fn surprise(scenario: &Scenario, report: &Report) -> Option<String> {
    let seen = match (&report.rule, report.void_reason) {
        (Some(rule), _) => format!("violated {rule}"),
        (None, Some(reason)) => format!("the run is void: {reason}"),
        (None, None) => "the run passed".to_owned(),
    };
    match &scenario.expect {
        Expect::Pass if report.verdict == Verdict::Void => {
            let cure = "use milder faults, or write `expect void`";
            Some(match &scenario.expect_line {
                Line { number: 0, .. } => format!("{seen}; that is no pass, so {cure}"),
                Line { number, text, .. } => {
                    format!("line {number} (`{text}`) does not hold, because {seen}; {cure}")
                }
            })
        }
        Expect::Pass => report.failed().then_some(seen),
        Expect::Void => (report.verdict != Verdict::Void).then_some(seen),
        Expect::Violation { verdict, rule } => {
            let violated = report.rule.as_deref().and_then(Rule::parse);
            if !violated.is_some_and(|violated| violated.is_named_by(rule)) {
                return Some(seen);
            }
            // Under a former name, the rule may have been of another kind.
            (Rule::parse(rule) == violated && report.verdict != *verdict).then(|| {
                let kind = format!("{:?}", report.verdict).to_lowercase();
                format!("{seen}; this is a {kind} rule, so correct the `expect` line")
            })
        }
    }
}

/// Whether the fact is true now.
fn is_true(fact: &Fact, world: &mut World) -> Result<bool, Violation> {
    let hosts = &world.ensemble.hosts;
    let replica = |server: usize| hosts.get(server)?.replica();
    let role = |server| replica(server).map(|replica| replica.role());
    Ok(match *fact {
        Fact::Durable { server, zxid } => {
            let Some(host) = world.ensemble.hosts.get(server) else {
                return Ok(false);
            };
            world.ensemble.oracles.durable(server, &host.disk)? >= zxid.0
        }
        Fact::Applied { server, zxid } => {
            replica(server).is_some_and(|replica| replica.observe().applied >= zxid)
        }
        Fact::Leads(server) => matches!(role(server), Some(Role::Leading { .. })),
        Fact::Follows(server) => matches!(role(server), Some(Role::Following { .. })),
        Fact::Looks(server) => matches!(role(server), Some(Role::Looking)),
        Fact::IsDown(server) => {
            let has_run = server < world.ensemble.hosts.len()
                && world.ensemble.oracles.incarnation(server) > 0;
            has_run && role(server).is_none()
        }
        Fact::Connected(client) => {
            let client = world.workload.clients.get(client);
            client.is_some_and(|client| client.open_tap().is_some())
        }
        Fact::Answered { client, count } => {
            let client = world.workload.clients.get(client);
            client.is_some_and(|client| client.answered >= count)
        }
        Fact::Sees {
            client,
            ref event,
            count,
        } => {
            let playback = world.env.playback.as_ref();
            playback
                .and_then(|it| it.events.get(&(client, event.clone())))
                .is_some_and(|seen| *seen >= count)
        }
    })
}
