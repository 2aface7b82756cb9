//! `simulate fleet --mutant`: switches on a deliberate bug, and runs seeds until one detects
//! ("kills") it or time is up.

use super::probes::Aim;
use super::statistics::Statistics;
use super::summary::{Source, Summary};
use super::{Options, commit, write_page};
use crate::reports::explain;
use crate::seeds::{cpu_ms, now};
use crate::{exit, failure, internal_error};
use serde_json::{Value, json};
use sim::{Report, Verdict};
use std::process::ExitCode;

pub(super) fn run(mutant: &str, options: &Options) -> ExitCode {
    let started = cpu_ms();
    let mut runs = 0_u64;
    let end = started + options.duration().as_secs_f64() * 1_000.0;
    let began = now();
    let mut findings = options.fresh(String::new());
    let mut plan = options.plan(&findings);
    let mut statistics = Statistics {
        aim: options.near.clone().map(Aim::new),
        ..Statistics::default()
    };
    let mut kills = Vec::new();
    let mut is_reached = false;
    while (options.count || kills.is_empty())
        && cpu_ms() < end
        && let Some(run) = plan.next_run()
    {
        runs += 1;
        sim::activate(mutant);
        let before = cpu_ms();
        let mut report = sim::run(&run);
        let reached = sim::take_reached();
        if options.out.is_some() {
            explain(&mut report);
        }
        sim::activate("");
        is_reached |= reached.contains(mutant);
        plan.note(&report, &reached);
        findings.add(&report, &reached, cpu_ms() - before);
        statistics.elapsed = began.elapsed();
        statistics.add(&report, &reached);
        if report.failed() && sim::run(&run).passed() {
            kills.push(report);
        }
        // What the run without the mutant reached must not count for the next one.
        sim::take_reached();
    }
    let command = |kill: &Report| format!("{} --mutant {mutant}", failure::command(kill));
    let seconds = (cpu_ms() - started) / 1_000.0;
    let page = options.out.as_ref().map(|directory| {
        findings.commit = commit();
        findings.counts.probes.add_those_in_sources()?;
        let summary = Summary {
            findings: &findings,
            source: Source::Mutant(&statistics, mutant),
        };
        write_page(&summary, directory)
    });
    let page = match page.transpose() {
        Ok(page) => page,
        Err(error) => return internal_error(error),
    };
    let aim = statistics.aim;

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
            "page": page,
        });
        println!("{result}");
    } else {
        let outcome = if kills.is_empty() {
            "survived"
        } else {
            "was killed in"
        };
        println!("{mutant} {outcome} {runs} runs ({seconds:.2} s of CPU time)");
        print!("{}", aim.as_ref().map_or_default(Aim::text));
        if !is_reached && options.near.as_deref() != Some(mutant) {
            println!("{}", crate::mutant::unreached(mutant));
        }
        if let Some(page) = &page {
            println!("see {}", page.display());
        }
        sim::activate(mutant);
        for kill in &mut kills {
            if page.is_none() {
                explain(kill);
            }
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
