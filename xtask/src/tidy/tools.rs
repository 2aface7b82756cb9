//! Checks that run cargo subcommands.

use super::{Findings, files};
use anyhow::Result;
use xtask::{cargo, cargo_for_example, root, run, target};

/// The packages with `publish = false`.
const UNPUBLISHED: [&str; 21] = [
    "apache-convert",
    "fuzz-targets",
    "load",
    "shared-features",
    "shell-smol",
    "sim",
    "sim-engine",
    "sim-kits",
    "sim-model",
    "sim-neighbours",
    "sim-oracles",
    "sim-script",
    "sim-trace",
    "vivarium",
    "vivarium-admin",
    "vivarium-backup",
    "vivarium-log",
    "vivarium-shell",
    "workbench",
    "xtask",
    "zoo-cfg",
];

const CLIPPY: [&str; 5] = ["--quiet", "--all-targets", "--", "--deny", "warnings"];

pub(super) fn check_formatting(findings: &mut Findings) -> Result<()> {
    let check = ["--check", "--", "--files-with-diff"];
    if run(cargo().args(["fmt", "--all"]).args(check)).is_err()
        || run(cargo_for_example("fmt").args(check)).is_err()
    {
        findings.error("cargo fmt --check is not clean");
    }
    Ok(())
}

pub(super) fn check_clippy(findings: &mut Findings) -> Result<()> {
    if run(cargo().args(["clippy", "--workspace"]).args(CLIPPY)).is_err()
        || run(cargo_for_example("clippy").arg("--locked").args(CLIPPY)).is_err()
    {
        findings.error("cargo clippy is not clean");
    }
    Ok(())
}

/// No other check compiles the benchmarks, examples and fuzzers that are workspaces of their own.
pub(super) fn check_nested(findings: &mut Findings) -> Result<()> {
    let names = files::tracked()?;
    for directory in names.iter().filter_map(|it| it.strip_suffix("/Cargo.toml")) {
        let path = root().join(directory);
        let manifest = std::fs::read_to_string(path.join("Cargo.toml"))?;
        if !manifest.lines().any(|line| line == "[workspace]") {
            continue;
        }
        let is_locked = names.contains(&format!("{directory}/Cargo.lock"));
        let mut clippy = cargo();
        clippy.current_dir(path).env("CARGO_TARGET_DIR", target());
        clippy.arg("clippy").args(is_locked.then_some("--locked"));
        if run(clippy.args(CLIPPY)).is_err() {
            findings.error(format!("cargo clippy is not clean in {directory}"));
        }
    }
    Ok(())
}

/// Workspace builds turn on the `tls` feature of `shell-core`, so they cannot show this.
pub(super) fn check_without_tls(findings: &mut Findings) -> Result<()> {
    if run(cargo().args(["check", "--quiet", "--package", "shell-smol"])).is_err() {
        findings.error("shell-core does not build without its tls feature");
    }
    Ok(())
}

/// Builds nothing, and reads no registry: the archives of this workspace stand in for published
/// crates.
pub(super) fn check_packages(findings: &mut Findings) -> Result<()> {
    let mut command = cargo();
    command.args(["package", "--quiet", "--workspace", "--no-verify"]);
    command.args(["--allow-dirty", "--offline"]);
    command.args(UNPUBLISHED.iter().flat_map(|name| ["--exclude", name]));
    if run(&mut command).is_err() {
        findings.error("cargo package fails");
    }
    Ok(())
}

pub(super) fn check_documentation(findings: &mut Findings) -> Result<()> {
    let mut command = cargo();
    command.args(["doc", "--quiet", "--workspace", "--no-deps", "--keep-going"]);
    if run(command.env("RUSTDOCFLAGS", "--deny warnings")).is_err() {
        findings.error("cargo doc is not clean");
    }
    Ok(())
}
