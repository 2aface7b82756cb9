//! Counts the instructions of hot paths with Valgrind, and compares them with saved counts. Unlike
//! times, they do not depend on the machine's load.

use super::protocol;
use crate::bench::figures::{Metric, Metrics, as_float, grouped};
use crate::process::{cargo, exists, output, program, root, run, target};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::path::{PathBuf, absolute};
use std::{env, fmt, fs};
use tempfile::NamedTempFile;
use xtask::{Search, build_simulator};

/// The saved counts, by CPU architecture and hot path.
const SAVED: &str = "xtask/workbench/instructions.json";
const COMMANDS: &str = "100000";
const RUNS: &str = "30";

#[derive(Clone, Copy)]
pub(in crate::bench) enum HotPath {
    /// The `write_path` example of `replica`.
    ServerWrites,
    /// The same example, with reads.
    ServerReads,
    /// A system of `protocol-bench`, with this many commands in flight.
    Library(&'static str, u32),
    /// The first runs of `fleet`, in the build of the tests.
    Simulator,
}

/// What to do with a count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) enum Mode {
    Compare,
    Save,
}

impl fmt::Display for HotPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            HotPath::ServerWrites => f.write_str("the server's write path"),
            HotPath::ServerReads => f.write_str("the server's read path"),
            HotPath::Simulator => write!(f, "the simulator's first {RUNS} runs"),
            HotPath::Library(system, in_flight) => {
                write!(f, "{system}, {} in flight", grouped(in_flight))
            }
        }
    }
}

/// The instructions of a whole run, and their ratio to the saved count.
pub(in crate::bench) fn measure(path: HotPath, mode: Mode) -> Result<Metrics> {
    let file = root().join(SAVED);
    let text = fs::read_to_string(&file).with_context(|| format!("cannot read {SAVED}"))?;
    let mut all: BTreeMap<&str, BTreeMap<String, u64>> =
        serde_json::from_str(&text).with_context(|| format!("cannot parse {SAVED}"))?;
    let (name, count) = (path.to_string(), count(path)?);
    if mode == Mode::Save {
        all.entry(ARCH).or_default().insert(name.clone(), count);
        fs::write(&file, serde_json::to_string_pretty(&all)? + "\n")?;
    }
    let saved = all.get(ARCH).and_then(|counts| counts.get(&name));
    let saved = saved.with_context(|| {
        format!("no count is saved for {ARCH}; run `cargo xtask bench --save-instructions`")
    })?;
    Ok(Metrics::from([
        (Metric::Instructions, as_float(count)),
        (Metric::OfSavedCount, as_float(count) / as_float(*saved)),
    ]))
}

fn count(path: HotPath) -> Result<u64> {
    ensure!(
        exists("valgrind"),
        "valgrind was not found; install it, or pass `--skip instructions`"
    );
    let profile = NamedTempFile::new()?;
    let mut valgrind = program("valgrind");
    valgrind.args(["--tool=cachegrind", "--cache-sim=no"]);
    valgrind.arg(format!(
        "--cachegrind-out-file={}",
        profile.path().display()
    ));
    match path {
        HotPath::ServerWrites => valgrind.arg(write_path()?),
        HotPath::ServerReads => valgrind.arg(write_path()?).arg("reads"),
        HotPath::Simulator => valgrind
            .arg(build_simulator(Search::Short)?)
            .args(["fleet", "--from", "0", "--jobs", "1", "--runs", RUNS]),
        HotPath::Library(system, in_flight) => {
            valgrind
                .arg(protocol::binary()?)
                .args([system, &in_flight.to_string(), COMMANDS])
        }
    };
    output(&mut valgrind)?;
    let text = fs::read_to_string(profile.path())?;
    let summary = text.lines().find_map(|line| line.strip_prefix("summary:"));
    summary
        .and_then(|count| count.trim().parse().ok())
        .context("valgrind reported no instruction count")
}

/// Builds the example, unless `WRITE_PATH` names it.
fn write_path() -> Result<PathBuf> {
    if let Some(path) = env::var_os("WRITE_PATH") {
        return Ok(absolute(path)?);
    }
    let example = ["--package", "replica", "--example", "write_path"];
    run(cargo().args(["build", "--release"]).args(example))?;
    Ok(target().join("release/examples/write_path"))
}
