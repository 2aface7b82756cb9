//! Benchmarks of replication libraries in memory, which `xtask/protocol-bench` runs.

use crate::bench::Bench;
use crate::bench::case::Trial;
use crate::bench::figures::{Metric, as_float};
use crate::process::{cargo, output, program, root, run, target};
use anyhow::{Context, Result};
use std::path::{PathBuf, absolute};
use std::{env, fs};

const PACKAGE: &str = "xtask/protocol-bench";
/// Enough for several batches, and to estimate a system's speed.
const COMMANDS_MIN: u64 = 20_000;

/// The commands per CPU-second of one of `protocol-bench`'s systems.
pub(in crate::bench) fn replicate<'b>(
    bench: &Bench,
    system: &'static str,
    in_flight: u32,
) -> Result<Trial<'b>> {
    let binary = binary()?;
    let rate = move |commands: u64| -> Result<u64> {
        let arguments = [system, &in_flight.to_string(), &commands.to_string()];
        let printed = output(program(&binary).args(arguments))?;
        printed
            .trim()
            .parse()
            .context("protocol-bench printed no result")
    };
    let commands = COMMANDS_MIN.max(rate(COMMANDS_MIN)? * bench.ms / 1_000);
    Ok(Box::new(move || {
        Ok([(Metric::PerCpuSecond, as_float(rate(commands)?))].into())
    }))
}

/// The version of a library in the package's lock file.
pub(in crate::bench) fn version(library: &str) -> Option<String> {
    let lock = fs::read_to_string(root().join(PACKAGE).join("Cargo.lock")).ok()?;
    let (_, rest) = lock.split_once(&format!("name = \"{library}\"\nversion = \""))?;
    Some(rest.split_once('"')?.0.to_owned())
}

/// Builds `protocol-bench`, unless `PROTOCOL_BENCH` names it.
pub(super) fn binary() -> Result<PathBuf> {
    if let Some(path) = env::var_os("PROTOCOL_BENCH") {
        return Ok(absolute(path)?);
    }
    let mut build = cargo();
    build.current_dir(root().join(PACKAGE));
    run(build
        .args(["build", "--locked", "--release", "--target-dir"])
        .arg(target()))?;
    Ok(target().join("release/protocol-bench"))
}
