//! Benchmarks of nodes with a large state, which `xtask/state-bench` runs.

use crate::bench::case::Trial;
use crate::bench::figures::Metric::{InstallPause, PeakMemory, SnapshotPause};
use crate::process::{cargo, output, program, root, run, target};
use anyhow::{Result, bail};

/// The longest pauses and the peak memory with one of `state-bench`'s kinds of state.
pub(in crate::bench) fn pauses<'b>(kind: &'static str, megabytes: u32) -> Result<Trial<'b>> {
    let mut build = cargo();
    build.current_dir(root().join("xtask/state-bench"));
    run(build
        .args(["build", "--locked", "--release", "--target-dir"])
        .arg(target()))?;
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
