//! Repository checks.

mod dependencies;
mod files;
mod links;
mod modules;
mod no_std;
mod platforms;
mod printed;
mod scripts;
mod sources;
mod tools;

use crate::progress::with_progress;
use crate::{platform, read_options};
use anyhow::Result;
use lexopt::Parser;
use std::process::ExitCode;

const HELP: &str = "\
Check formatting, dependencies between crates, links, packaging, lints and docs,
that the protocol crates build without the standard library, and that the code
compiles for macOS, Windows and WebAssembly.

Usage: cargo xtask tidy [--quick | --lints]

  --quick   Skip the checks that compile code.
  --lints   Of those, run only clippy and the build without the standard library.";

/// The sans-IO crates, which may not use clocks, sockets, files or threads.
const PURE: [&str; 20] = [
    "zk-types",
    "auth",
    "jute",
    "zk-proto",
    "znode-tree",
    "watch",
    "session",
    "zab-core",
    "wal",
    "quorum-proto",
    "zab-links",
    "zab-store",
    "zab-node",
    "replica",
    "client-core",
    "recipes",
    "ops-core",
    "server-metrics",
    "apache-files",
    "apache-peer",
];

/// Which rules are checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    /// Those that need no compiler.
    Quick,
    /// Also clippy, and the build without the standard library.
    Lints,
    All,
}

#[derive(Default)]
struct Findings {
    errors: u32,
    warnings: u32,
}

impl Findings {
    fn error(&mut self, what: impl AsRef<str>) {
        self.errors += 1;
        println!("error: {}", what.as_ref());
    }

    fn warning(&mut self, what: impl AsRef<str>) {
        self.warnings += 1;
        println!("warning: {}", what.as_ref());
    }
}

type Check = fn(&mut Findings) -> Result<()>;

/// Parses the options and runs the checks.
pub(crate) fn run(args: Parser) -> Result<ExitCode> {
    let mut depth = Depth::All;
    let should_run = read_options(args, HELP, |name, _| {
        match name {
            "quick" => depth = Depth::Quick,
            "lints" => depth = Depth::Lints,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    if should_run {
        platform::require_unix("`tidy`", platform::PORTABLE_TESTS)?;
    }
    Ok(if !should_run || check(depth)? {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Runs every check, even after a failure, and returns whether all passed.
fn check(depth: Depth) -> Result<bool> {
    let quick: [(&str, Check); 8] = [
        ("formatting", tools::check_formatting),
        ("dependencies and layers", dependencies::check),
        ("files", files::check),
        ("sources", sources::check),
        ("scripts", scripts::check),
        ("modules", modules::check),
        ("links between documents", links::check),
        ("pages that programs name", printed::check),
    ];
    let lints: [(&str, Check); 2] = [
        ("clippy", tools::check_clippy),
        ("pure crates build for 32 bits without std", no_std::check),
    ];
    let slow: [(&str, Check); 5] = [
        ("clippy on the nested workspaces", tools::check_nested),
        ("macOS, Windows and WebAssembly", platforms::check),
        ("a shell builds without TLS", tools::check_without_tls),
        ("packages", tools::check_packages),
        ("documentation", tools::check_documentation),
    ];
    let checks: Vec<(&str, Check)> = match depth {
        Depth::Quick => quick.into(),
        Depth::Lints => [&quick[..], &lints].concat(),
        Depth::All => [&quick[..], &lints, &slow].concat(),
    };
    let mut findings = Findings::default();
    for (name, check) in checks {
        println!("tidy: {name}");
        with_progress(
            || format!("tidy: {name}, still running"),
            || check(&mut findings),
        )?;
    }
    println!(
        "tidy: {} errors, {} warnings",
        findings.errors, findings.warnings
    );
    Ok(findings.errors == 0)
}
