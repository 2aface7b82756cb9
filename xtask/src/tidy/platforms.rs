//! Type-checks the code for platforms that CI runs at most once a night.

use super::{Findings, PURE};
use anyhow::Result;
use std::path::Path;
use xtask::{cargo, output, program, run};

/// What runs on Windows besides the pure crates: the simulator and the property tests.
const SIMULATION: [&str; 4] = ["sim", "sim-core", "vivarium-sim", "xtask"];

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    let portable = PURE.iter().chain(&SIMULATION);
    let portable = portable
        .flat_map(|name| ["--package", name])
        .chain(["--lib", "--bins", "--tests"])
        .collect();
    let pure = PURE.iter().flat_map(|name| ["--package", name]).collect();
    for (target, packages) in [
        ("aarch64-apple-darwin", vec!["--workspace", "--all-targets"]),
        ("x86_64-pc-windows-gnu", portable),
        ("wasm32-unknown-unknown", pure),
    ] {
        let libraries =
            output(program("rustc").args(["--print", "target-libdir", "--target", target]))?;
        if !Path::new(libraries.trim()).is_dir() {
            findings.warning(format!(
                "{target} was not checked; run `rustup target add {target}`"
            ));
            continue;
        }
        let mut command = cargo();
        command.args(["check", "--quiet", "--keep-going", "--target", target]);
        // Nothing is linked, so the dependencies' C code needs no cross-compiler.
        command.envs(["TARGET_CC", "TARGET_AR"].map(|tool| (tool, "true")));
        if run(command.args(packages)).is_err() {
            findings.error(format!("the code does not compile for {target}"));
        }
    }
    Ok(())
}
