//! `simulate fleet --mutant`: switches on a deliberate bug, and runs seeds until one detects
//! ("kills") it or time is up.

use super::Options;
use super::probes::Aim;
use crate::seeds::cpu_ms;
use crate::{exit, failure};
use serde_json::{Value, json};
use sim::{Report, Verdict};
use std::process::ExitCode;

pub(super) fn run(mutant: &str, options: &Options) -> ExitCode {
    let started = cpu_ms();
    let mut runs = 0_u64;
    let end = started + options.duration().as_secs_f64() * 1_000.0;
    let mut plan = options.plan(&options.fresh(String::new()));
    let mut aim = options.near.clone().map(Aim::new);
    let mut kills = Vec::new();
    let mut is_reached = false;
    while (options.count || kills.is_empty())
        && cpu_ms() < end
        && let Some(run) = plan.next_run()
    {
        runs += 1;
        sim::activate(mutant);
        let report = sim::run(&run);
        sim::activate("");
        let reached = sim::take_reached();
        is_reached |= reached.contains(mutant);
        plan.note(&report, &reached);
        if let Some(aim) = &mut aim {
            aim.add(&report, &reached);
        }
        if report.failed() && sim::run(&run).passed() {
            kills.push(report);
        }
        // What the run without the mutant reached must not count for the next one.
        sim::take_reached();
    }
    let command = |kill: &Report| format!("{} --mutant {mutant}", failure::command(kill));
    let seconds = (cpu_ms() - started) / 1_000.0;

    if options.json {
        let object = |kill: &Report| {
            json!({
                "seed": kill.seed,
                "profile": kill.profile,
                "rule": kill.rule,
                "command": command(kill),
            })
        };
        let kills: Vec<Value> = kills.iter().map(object).collect();
        let result = json!({
            "mutant": mutant,
            "kills": kills,
            "runs": runs,
            "cpu_seconds": seconds,
            "near": aim,
        });
        println!("{result}");
    } else {
        let outcome = if kills.is_empty() {
            "survived"
        } else {
            "was killed in"
        };
        println!("{mutant} {outcome} {runs} runs ({seconds:.2} s of CPU time)");
        print!("{}", aim.as_ref().map(Aim::text).unwrap_or_default());
        if !is_reached && options.near.as_deref() != Some(mutant) {
            println!("{}", crate::mutant::unreached(mutant));
        }
        sim::activate(mutant);
        for kill in &mut kills {
            crate::reports::explain(kill);
            println!("\n{}", failure::rule(kill));
            print!("{}", failure::details(&kill.story));
            println!("{}", command(kill));
        }
    }
    exit(match kills.first() {
        Some(kill) => kill.verdict,
        None if aim.is_some_and(|aim| aim.is_missed()) => Verdict::Harness,
        None => Verdict::Pass,
    })
}
