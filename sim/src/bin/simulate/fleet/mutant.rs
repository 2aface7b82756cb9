//! `simulate fleet --mutant`: switches on a deliberate bug, and runs seeds until one detects
//! ("kills") it or time is up.

use super::Options;
use crate::seeds::{cpu_ms, for_cpu_seconds};
use crate::{exit, failure};
use serde_json::{Value, json};
use sim::{Report, Verdict};
use std::process::ExitCode;

pub(super) fn run(mutant: &str, options: &Options) -> ExitCode {
    let started = cpu_ms();
    let mut runs = 0_u64;
    let schedule = options.schedule(options.from.unwrap_or(0));
    let schedule =
        for_cpu_seconds(schedule, options.duration().as_secs_f64()).inspect(|_| runs += 1);
    let kills_max = if options.count { usize::MAX } else { 1 };
    let kills: Vec<Report> = sim::kills(mutant, schedule).take(kills_max).collect();
    let seconds = (cpu_ms() - started) / 1_000.0;

    if options.json {
        let object =
            |kill: &Report| json!({"seed": kill.seed, "profile": kill.profile, "rule": kill.rule});
        let kills: Vec<Value> = kills.iter().map(object).collect();
        let result =
            json!({"mutant": mutant, "kills": kills, "runs": runs, "cpu_seconds": seconds});
        println!("{result}");
    } else {
        let outcome = if kills.is_empty() {
            "survived"
        } else {
            "was killed in"
        };
        println!("{mutant} {outcome} {runs} runs ({seconds:.2} s of CPU time)");
        for kill in &kills {
            println!("\n{}", failure::rule(kill));
            print!("{}", failure::details(&kill.story));
            println!("{} --mutant {mutant}", failure::command(kill));
        }
    }
    exit(kills.first().map_or(Verdict::Pass, |kill| kill.verdict))
}
