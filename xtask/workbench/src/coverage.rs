//! Measures the line coverage that the simulator alone achieves in the protocol crates.

mod functions;
mod lines;
mod rare;
mod reasons;

use self::functions::Unentered;
use self::lines::Lines;
use self::rare::{Rare, SHARDS};
use self::reasons::{REASONS, Reason};
use crate::process::{cargo, exists, llvm_tool, output, program, root, run as run_program, target};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Mutex;
use std::{env, fs, thread};

/// The crates of which runs must reach most lines.
const CRATES: [&str; 9] = [
    "replica",
    "zab-core",
    "zab-links",
    "zab-store",
    "wal",
    "znode-tree",
    "ops-core",
    "session",
    "watch",
];

/// These have much that only other users call, so they have no minimum of lines.
const LIBRARIES: [&str; 3] = ["zab-node", "client-core", "recipes"];

/// Generic and inlined code is counted only if the crate that instantiates it is instrumented too.
const CALLERS: [&str; 14] = [
    "sim",
    "sim-core",
    "sim-engine",
    "sim-kits",
    "sim-model",
    "sim-neighbours",
    "sim-oracles",
    "sim-script",
    "sim-trace",
    "sim-environment",
    "recording",
    "vivarium-client",
    "vivarium-sim",
    "zab-driver",
];

/// Set while cargo calls this program as its compiler wrapper.
const WRAPPER: &str = "VIVARIUM_COVERAGE_WRAPPER";

/// Needs llvm-profdata and llvm-cov of the compiler's LLVM version, from
/// `rustup component add llvm-tools` or in PATH.
#[derive(Args)]
pub(crate) struct Options {
    /// The seeds to run of each profile. All scenarios and a part of the crash sweep run as well.
    #[arg(long, value_name = "A..B", default_value = "0..100")]
    seeds: String,
    /// The first seed of the search that shows how often each line is reached.
    #[arg(long, value_name = "N", default_value_t = 0)]
    from: u64,
    /// List the lines that no run reached, and all that are rarely reached.
    #[arg(long)]
    lines: bool,
}

/// Runs an instrumented simulator. Fails if a crate's coverage is too low, a file is never
/// reached, or a stated reason is stale.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let (profdata, cov) = (tool("llvm-profdata")?, tool("llvm-cov")?);
    let reasons = Reason::load()?;
    let directory = target().join("coverage");
    let simulator = build(&directory)?;
    let counters = tempfile::tempdir_in(&directory)?;
    let mut profiles = program(&simulator);
    profiles.env("LLVM_PROFILE_FILE", counters.path().join("profiles"));
    let profiles = output(profiles.arg("profiles"))?;
    let others = counters.path().join("others");
    let shards = Vec::from_iter((1..=SHARDS).map(|it| counters.path().join(it.to_string())));
    let mut runs = Vec::new();
    for (number, shard) in (1..).zip(&shards) {
        runs.push((shard, rare::command(number, options.from, shard)));
    }
    runs.extend(
        commands(&profiles, &options.seeds)?
            .into_iter()
            .map(|it| (&others, it)),
    );
    let mut problems = run_all(&simulator, runs)?;

    let crates = [CRATES.as_slice(), &LIBRARIES].concat();
    let lcov_of = |directories: &[PathBuf], options: &[&str]| {
        let merged = directory.join("simulate.profdata");
        let mut merge = program(&profdata);
        merge.args(["merge", "--sparse", "--output"]).arg(&merged);
        run_program(merge.args(directories.iter().map(|it| it.join("counters"))))?;
        let mut export = program(&cov);
        export.args(["export", "--format=lcov"]).args(options);
        export.arg("--instr-profile").arg(merged).arg(&simulator);
        output(export.args(crates.iter().map(|name| root().join("crates").join(name))))
    };
    let source = |file: &str| {
        fs::read_to_string(root().join("crates").join(file))
            .with_context(|| format!("cannot read crates/{file}"))
    };
    let all_runs = [shards.as_slice(), &[others]].concat();
    let lcov = lcov_of(&all_runs, &[])?;
    let lines = Lines::parse(&lcov, &reasons)?;
    let unentered = Unentered::parse(&lcov, source)?;

    let lines_of = |shard| Lines::parse(&lcov_of(shard, &["--skip-functions"])?, &reasons);
    let of_shards: Result<Vec<Lines>> = shards.chunks(1).map(lines_of).collect();
    let rare = Rare::find(&lines, &of_shards?, &reasons, source)?;

    problems.extend(lines.problems(&CRATES));
    problems.extend(unentered.stale(&reasons));
    match problems.len() {
        0 => println!("Passed: simulated runs reach enough of every crate."),
        _ => println!("Failed:\n  {}", problems.join("\n  ")),
    }
    print!("{}", lines.table(&crates));
    let functions = unentered.unexplained(&reasons);
    if !functions.is_empty() {
        println!(
            "No run enters these functions. Make one reach them, delete them, or add a reason to {REASONS}:"
        );
        println!("  {}", functions.join("\n  "));
    }
    print!("{}", rare.summary());
    if options.lines {
        print!("Lines that no run reached:\n{}", lines.unreached());
        print!(
            "Rarely reached lines, with the number of their shards:\n{}",
            rare.lines()
        );
    }
    Ok(ExitCode::from(u8::from(!problems.is_empty())))
}

/// If cargo called this program as its compiler wrapper, runs the compiler and returns its exit
/// code.
pub(crate) fn wrap_compiler() -> Option<ExitCode> {
    env::var_os(WRAPPER)?;
    let mut arguments = env::args_os().skip(1);
    let mut compiler = Command::new(arguments.next()?);
    compiler.args(arguments);
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    if CRATES.contains(&package.as_str()) || LIBRARIES.contains(&package.as_str()) {
        // Functions that are never instantiated are recorded in one unit, which the linker may drop.
        compiler.args(["-Cinstrument-coverage", "-Ccodegen-units=1"]);
    } else if CALLERS.contains(&package.as_str()) {
        compiler.arg("-Cinstrument-coverage");
    }
    let has_passed = compiler.status().is_ok_and(|status| status.success());
    Some(ExitCode::from(u8::from(!has_passed)))
}

/// An LLVM tool from the compiler's sysroot, or else from PATH.
fn tool(name: &str) -> Result<PathBuf> {
    llvm_tool(name).or_else(|_| {
        let versions = output(program("rustc").arg("-vV"))?;
        let major = versions
            .lines()
            .find_map(|line| line.strip_prefix("LLVM version: ")?.split('.').next())
            .context("rustc -vV names no LLVM version")?;
        // Other versions cannot read the counters.
        let fits = |candidate: &String| {
            exists(candidate)
                && output(program(candidate).arg("--version"))
                    .is_ok_and(|version| version.contains(&format!("version {major}.")))
        };
        let candidates = [name.to_owned(), format!("{name}-{major}")];
        let found = candidates.into_iter().find(fits).with_context(|| {
            format!(
                "{name} of LLVM {major} was not found: run `rustup component add llvm-tools`, or add it to PATH"
            )
        })?;
        Ok(found.into())
    })
}

fn build(directory: &Path) -> Result<PathBuf> {
    eprintln!("building simulate with coverage counters");
    let mut command = cargo();
    command.args(["build", "--quiet", "--package", "sim", "--bin", "simulate"]);
    command.arg("--target-dir").arg(directory);
    command.args(["--profile", "test"]);
    command.env("CARGO_INCREMENTAL", "0");
    command.env("RUSTC_WORKSPACE_WRAPPER", env::current_exe()?);
    run_program(command.env(WRAPPER, "1"))?;
    Ok(directory.join("debug").join("simulate"))
}

/// The simulator's command lines. Each has one thread, because threads would fight over the
/// counters.
fn commands(profiles: &str, seeds: &str) -> Result<Vec<Vec<OsString>>> {
    let of = |arguments: &[&str]| arguments.iter().map(OsString::from).collect::<Vec<_>>();
    // The slowest profiles are listed last. They start first, so that no core waits for them.
    let mut commands: Vec<Vec<OsString>> = profiles
        .lines()
        .rev()
        .map(|profile| of(&["--profile", profile, "--seeds", seeds, "--jobs", "1"]))
        .collect();
    ensure!(!commands.is_empty(), "the simulator lists no profile");
    commands.push(of(&["sweep", "--every", "50", "--jobs", "1"]));
    for directory in entries(&root().join("sim").join("scenarios"))? {
        let scenarios = entries(&directory)?.into_iter();
        let scenarios = scenarios.filter(|file| file.extension().is_some_and(|end| end == "zks"));
        commands.extend(scenarios.map(|file| vec!["--scenario".into(), file.into()]));
    }
    Ok(commands)
}

/// Runs the command lines on all cores, each with a directory for its counters. Describes those
/// that fail.
fn run_all(simulator: &Path, runs: Vec<(&PathBuf, Vec<OsString>)>) -> Result<Vec<String>> {
    eprintln!("running the simulator {} times", runs.len());
    let waiting = Mutex::new(runs.into_iter());
    let next = || waiting.lock().expect("no thread panics").next();
    let work = || -> Result<Vec<String>> {
        let mut failures = Vec::new();
        while let Some((directory, arguments)) = next() {
            let mut command = program(simulator);
            command.env("LLVM_PROFILE_FILE", directory.join("counters/%4m.profraw"));
            let result = command.args(arguments).output()?;
            if !result.status.success() {
                let report = String::from_utf8_lossy(&result.stdout);
                let verdict = report.lines().next().unwrap_or_default();
                failures.push(format!("{}: {verdict}", crate::process::shown(&command)));
            }
        }
        Ok(failures)
    };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        let mut failures = Vec::new();
        for worker in workers {
            failures.extend(worker.join().expect("no thread panics")?);
        }
        Ok(failures)
    })
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries =
        fs::read_dir(directory).with_context(|| format!("cannot list {}", directory.display()))?;
    entries.map(|entry| Ok(entry?.path())).collect()
}
