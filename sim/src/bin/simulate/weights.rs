//! Regenerates `sim/weights.txt`, which divides CPU time between the profiles (families of runs).
//! All profiles search for a sample of the mutants (deliberate bugs), and each gets a share in
//! proportion to those it detects ("kills") first.

use crate::internal_error;
use crate::mutant::NO_MUTANTS;
use crate::schedule::{Schedule, Weight};
use crate::seeds::{cpu_ms, for_cpu_seconds, untraced};
use clap::Args;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use sim::Profile;
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use xtask::mutants::{Killer, Table};

/// Every profile gets at least this share, in per mille: a sample misses the bugs that only it can
/// find.
const SHARE_MIN: u64 = 20;
/// `focus` divides its time between about thirty mechanisms, and each needs a minimum for the same
/// reason.
const FOCUS_SHARE_MIN: u64 = 300;
/// `nodes` and `client` keep a fifth together: their libraries have few mutants for their size.
const KIT_SHARE_MIN: u64 = 100;
/// A mutant that is detected within this many milliseconds is easy under any weights, so it is not
/// counted.
const EASY_MS: f64 = 40.0;
/// The CPU time after which a mutant is skipped.
const MUTANT_SECONDS: f64 = 4.0;
/// The part of the time that is spent on measuring what a run costs.
const TIMING_PART: f64 = 0.15;

const HEADER: &str = "\
# Written by `cargo xtask simulate weights`.
# profile, share of the CPU time in per mille, CPU time of a run in milliseconds
";

#[derive(Args)]
pub(crate) struct Options {
    /// The CPU time to spend. A longer measurement samples more mutants.
    #[arg(long, value_name = "N", default_value_t = 180, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// The first seed, which also selects the sample.
    #[arg(long, value_name = "N", default_value_t = 0)]
    from: u64,
}

pub(crate) fn run(options: &Options) -> ExitCode {
    if cfg!(not(mutants)) {
        return internal_error(NO_MUTANTS);
    }
    regenerate(options).map_or_else(internal_error, |()| ExitCode::SUCCESS)
}

fn regenerate(options: &Options) -> Result<(), String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mutants = Table::load().map_err(|error| format!("{error:#}"))?;
    let seconds = f64::from(options.seconds);
    let timing_seconds = seconds * TIMING_PART / Profile::FLEET.len() as f64;
    let equal = Profile::FLEET.map(|profile| Weight {
        profile,
        share: 1,
        run_ms: run_ms(profile, options.from, timing_seconds),
    });

    let mut first_seed = options.from;
    let mut killers = Vec::new();
    for mutant in for_cpu_seconds(
        shuffled_mutants(&mutants, options.from),
        seconds * (1.0 - TIMING_PART),
    ) {
        // A new schedule starts with the cheap runs, so a profile pays for the length of its runs.
        let schedule = Schedule::new(&equal, first_seed);
        first_seed = first_seed.wrapping_add(10_007);
        let started = cpu_ms();
        let kill = sim::kills(mutant, for_cpu_seconds(schedule, MUTANT_SECONDS)).next();
        let killer = kill.map(|report| report.profile);
        println!("{mutant:<44} {}", killer.map_or("skipped", Profile::name));
        killers.extend(killer.filter(|_| cpu_ms() - started > EASY_MS));
    }

    let rows = equal.map(
        |Weight {
             profile, run_ms, ..
         }| {
            format!(
                "{:<10} {:>4} {run_ms:>6}\n",
                profile.name(),
                share(profile, &killers)
            )
        },
    );
    let table = HEADER.to_owned() + &rows.concat();
    print!("\n{table}");
    fs::write(directory.join("weights.txt"), table)
        .map_err(|error| format!("cannot write sim/weights.txt: {error}"))
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "a run takes seconds at most"
)]
fn run_ms(profile: Profile, first_seed: u64, seconds: f64) -> u64 {
    let started = cpu_ms();
    let mut runs = 0_u32;
    for seed in for_cpu_seconds(first_seed..=u64::MAX, seconds) {
        sim::run(&untraced(seed, profile));
        runs += 1;
    }
    let average = (cpu_ms() - started) / f64::from(runs.max(1));
    (average.round() as i64).unsigned_abs().max(1)
}

/// The mutants, except those that are left to their crate's tests.
fn shuffled_mutants(table: &Table, seed: u64) -> Vec<&str> {
    let rows = table.rows().iter();
    let rows = rows.filter(|row| !matches!(row.killer, Killer::Tests(_)));
    let mut names: Vec<&str> = rows.map(|row| &*row.name).collect();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    names.sort_by_cached_key(|_| random.next_u64());
    names
}

fn share(profile: Profile, killers: &[Profile]) -> u64 {
    let kills = killers.iter().filter(|killer| **killer == profile).count();
    let minimum = |profile: Profile| {
        if profile == Profile::Focus {
            FOCUS_SHARE_MIN
        } else if profile.uses_a_kit() {
            KIT_SHARE_MIN
        } else {
            SHARE_MIN
        }
    };
    let rest = 1_000 - Profile::FLEET.map(minimum).iter().sum::<u64>();
    minimum(profile) + rest * kills as u64 / killers.len().max(1) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_follow_the_kills_above_a_floor() {
        let killers = [Profile::Lite, Profile::Lite, Profile::Swarm];
        let extra = |profile| share(profile, &killers) - SHARE_MIN;
        assert_eq!(extra(Profile::Quiet), 0);
        assert_eq!(extra(Profile::Swarm), 93);
        assert_eq!(
            share(Profile::Nodes, &killers) + share(Profile::Client, &killers),
            200
        );
        assert_eq!(extra(Profile::Lite) / 2, extra(Profile::Swarm));
    }
}
