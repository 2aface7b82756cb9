//! Benchmarks of write-ahead logs on real files, which `xtask/log-bench` runs.

use crate::bench::Bench;
use crate::bench::case::Trial;
use crate::bench::figures::Metric;
use crate::process::{cargo, output, program, root, run, target};
use anyhow::{Context, Result};

/// The synced entries per second of one of `log-bench`'s systems, and its syncs per entry.
pub(in crate::bench) fn append<'b>(
    bench: &Bench,
    system: &'static str,
    threads: u64,
    batch: u64,
) -> Result<Trial<'b>> {
    let mut build = cargo();
    build.current_dir(root().join("xtask/log-bench"));
    run(build
        .args(["build", "--locked", "--release", "--target-dir"])
        .arg(target()))?;
    let numbers = [threads, batch, bench.ms].map(|it| it.to_string());
    Ok(Box::new(move || {
        let mut command = program(target().join("release/log-bench"));
        let printed = output(command.arg(system).args(&numbers).arg(target()))?;
        let (rate, syncs) =
            (printed.trim().split_once(' ')).context("log-bench printed no result")?;
        Ok([
            (Metric::Throughput, rate.parse()?),
            (Metric::SyncsEach, syncs.parse()?),
        ]
        .into())
    }))
}
