//! Benchmarks of real processes of `zab-tokio`, which `xtask/state-bench` runs.

use crate::bench::case::Trial;
use crate::bench::figures::Metric::{CpuTime, InstallPause, PeakMemory, SnapshotPause, Throughput};
use crate::process::{cargo, output, program, root, run, target};
use anyhow::{Result, bail};

/// The longest pauses and the peak memory with one of `state-bench`'s kinds of state.
pub(in crate::bench) fn pauses<'b>(kind: &'static str, megabytes: u32) -> Result<Trial<'b>> {
    build()?;
    Ok(Box::new(move || {
        let mut command = program(target().join("release/state-bench"));
        let printed = output(command.args([kind, &megabytes.to_string()]).arg(target()))?;
        let [snapshot, install, peak] = printed.split_whitespace().collect::<Vec<_>>()[..] else {
            bail!("state-bench printed no result");
        };
        Ok([
            (SnapshotPause, snapshot.parse()?),
            (InstallPause, install.parse()?),
            (PeakMemory, peak.parse()?),
        ]
        .into())
    }))
}

/// The speed of commands that are submitted at a node with this role.
pub(in crate::bench) fn commands<'b>(role: &'static str, in_flight: u32) -> Result<Trial<'b>> {
    build()?;
    Ok(Box::new(move || {
        let counts = [in_flight, in_flight * 2_000].map(|it| it.to_string());
        let mut command = program(target().join("release/cluster-bench"));
        let printed = output(command.arg(role).args(counts).arg(target()))?;
        let Some((rate, cpu_time)) = printed.trim().split_once(' ') else {
            bail!("cluster-bench printed no result");
        };
        Ok([(Throughput, rate.parse()?), (CpuTime, cpu_time.parse()?)].into())
    }))
}

fn build() -> Result<()> {
    let mut build = cargo();
    build.current_dir(root().join("xtask/state-bench"));
    run(build
        .args(["build", "--locked", "--release", "--target-dir"])
        .arg(target()))
}
