//! Repository checks.

mod claims;
mod dependencies;
mod files;
mod links;
mod modules;
mod no_std;
mod platforms;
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

Usage: cargo xtask tidy [--quick]

  --quick   Skip the checks that compile code.";

/// The sans-IO crates, which may not use clocks, sockets, files or threads.
const PURE: [&str; 18] = [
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
pub(crate) enum Depth {
    /// Those that need no compiler.
    Quick,
    /// Also the lints, and the two rules that users of the libraries would notice first.
    Ci,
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
        if name == "quick" {
            depth = Depth::Quick;
        }
        Ok(name == "quick")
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
pub(crate) fn check(depth: Depth) -> Result<bool> {
    let quick: [(&str, Check); 8] = [
        ("formatting", tools::check_formatting),
        ("dependencies and layers", dependencies::check),
        ("files", files::check),
        ("sources", sources::check),
        ("scripts", scripts::check),
        ("modules", modules::check),
        ("links between documents", links::check),
        ("tests named in documents", claims::check),
    ];
    let no_std: (&str, Check) = ("pure crates build for 32 bits without std", no_std::check);
    let clippy: (&str, Check) = ("clippy", tools::check_clippy);
    let ci: [(&str, Check); 3] = [
        clippy,
        no_std,
        ("documentation", tools::check_published_documentation),
    ];
    let slow: [(&str, Check); 6] = [
        clippy,
        no_std,
        ("macOS, Windows and WebAssembly", platforms::check),
        ("a shell builds without TLS", tools::check_without_tls),
        ("packages", tools::check_packages),
        ("documentation", tools::check_documentation),
    ];
    let checks: Vec<(&str, Check)> = match depth {
        Depth::Quick => quick.into(),
        Depth::Ci => quick.into_iter().chain(ci).collect(),
        Depth::All => quick.into_iter().chain(slow).collect(),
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
