//! Helpers shared by the development tools: building and running programs, finding probes, and a
//! client protocol codec.

pub mod codec;
pub mod probes;

use anyhow::{Context, Result, bail, ensure};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const MUTANT_FLAGS: &str = "--cfg\u{1f}mutants";

/// The workspace root.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("xtask is in the workspace")
}

/// Cargo's target directory.
pub fn target() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(directory) => root().join(directory),
        None => root().join("target"),
    }
}

/// A command for the cargo binary that launched this program.
pub fn cargo() -> Command {
    let mut command = program(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // These describe `xtask` itself. Build scripts that watch them would rerun after every plain
    // `cargo` command.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    command
}

/// A program that runs in the root of the workspace, with nothing on its standard input.
pub fn program(name: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(name);
    command.current_dir(root()).stdin(Stdio::null());
    command
}

/// Runs a command to completion, and fails if it does.
pub fn run(command: &mut Command) -> Result<()> {
    let status = command
        .status()
        .with_context(|| format!("cannot start {}", shown(command)))?;
    if !status.success() {
        bail!("{} failed with {status}", shown(command));
    }
    Ok(())
}

/// Runs a program to its end and returns the standard output. If the program fails, the error
/// contains all that it printed: Maven, for one, explains failures on standard output.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot start {}", shown(command)))?;
    if !output.status.success() {
        let printed = [output.stdout, output.stderr].concat();
        bail!(
            "{} failed with {}\n{}",
            shown(command),
            output.status,
            String::from_utf8_lossy(&printed).trim_end()
        );
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether a program is on the `PATH`.
pub fn exists(name: &str) -> bool {
    program("sh")
        .args(["-c", "command -v \"$0\"", name])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// Builds a binary with the `release` profile, and returns its path.
pub fn build(package: &str, binary: &str) -> Result<PathBuf> {
    build_as("release", package, binary)
}

/// Like [`build`], with the fully optimised `dist` profile.
pub fn build_fastest(package: &str, binary: &str) -> Result<PathBuf> {
    build_as("dist", package, binary)
}

/// Like [`build_fastest`], with extra rustc flags and a separate target directory.
pub fn build_with(flags: &[String], folder: &Path, binary: &str) -> Result<PathBuf> {
    eprintln!("building {binary} with {}", flags.join(" "));
    let mut command = build_command("dist", binary, binary);
    command.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}"));
    run(command.arg("--target-dir").arg(folder))?;
    Ok(folder.join("dist").join(binary))
}

fn build_as(profile: &str, package: &str, binary: &str) -> Result<PathBuf> {
    eprintln!("building {binary}");
    run(&mut build_command(profile, package, binary))?;
    Ok(target().join(profile).join(binary))
}

fn build_command(profile: &str, package: &str, binary: &str) -> Command {
    let mut command = cargo();
    command.args(["build", "--profile", profile]);
    command.args(["--package", package, "--bin", binary]);
    command
}

/// Makes cargo use the one build that tests, short simulations and model checks share. It has the
/// mutants compiled in, and switched off. No other command gets them, since cargo keeps the
/// artifacts of each wrapper, and of each set of flags, apart.
pub fn shared_build(cargo: &mut Command) -> &mut Command {
    if cfg!(unix) {
        // Unlike flags, this wrapper leaves the dependencies alone.
        let wrapper = root().join("xtask/rustc-with-mutants");
        cargo.env("RUSTC_WORKSPACE_WRAPPER", wrapper);
    } else {
        cargo.env("CARGO_ENCODED_RUSTFLAGS", MUTANT_FLAGS);
    }
    cargo.args(["--profile", "test"])
}

/// Like [`shared_build`], for the whole workspace. Cargo chooses the features of dependencies by
/// the selected packages, so a smaller selection would compile them again.
pub fn like_tests(cargo: &mut Command) -> &mut Command {
    shared_build(cargo).arg("--workspace")
}

/// How much to optimise the simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// A few seeds: the build of the tests is fast enough.
    Short,
    /// Enough seeds to make up for a fully optimised build.
    Long,
}

/// Builds the simulator and returns its path. Both builds have the probes and mutants.
pub fn build_simulator(search: Search) -> Result<PathBuf> {
    let mut command = cargo();
    command.args(["build", "--bin", "simulate"]);
    let directory = if search == Search::Short {
        like_tests(&mut command);
        "debug"
    } else {
        eprintln!("building simulate with full optimisation");
        command.args(["--profile", "dist", "--package", "sim"]);
        with_mutants(&mut command);
        "mutants/dist"
    };
    run(&mut command)?;
    let name = format!("simulate{}", std::env::consts::EXE_SUFFIX);
    Ok(target().join(directory).join(name))
}

/// Makes a cargo command compile the mutants, in a separate target directory.
pub fn with_mutants(cargo: &mut Command) -> &mut Command {
    cargo.arg("--target-dir").arg(target().join("mutants"));
    cargo.env("CARGO_ENCODED_RUSTFLAGS", MUTANT_FLAGS)
}

/// The path of a tool from the toolchain's `llvm-tools` component.
pub fn llvm_tool(name: &str) -> Result<PathBuf> {
    let sysroot = output(program("rustc").args(["--print", "target-libdir"]))?;
    let tool = Path::new(sysroot.trim())
        .parent()
        .context("the compiler has no folder")?
        .join("bin")
        .join(name);
    ensure!(
        tool.exists(),
        "{name} not found: run `rustup component add llvm-tools`"
    );
    Ok(tool)
}

/// Fails with the nearest name unless `name` is one of `names`.
pub fn check_name(
    kind: &str,
    name: &str,
    names: impl Iterator<Item: AsRef<str>>,
) -> Result<(), String> {
    let nearest = names.min_by_key(|known| strsim::levenshtein(known.as_ref(), name));
    match nearest.as_ref().map_or("", AsRef::as_ref) {
        nearest if nearest == name => Ok(()),
        nearest => Err(format!(
            "`{name}` is no {kind}; the nearest name is `{nearest}`"
        )),
    }
}

/// A command as typed in a shell.
pub fn shown(command: &Command) -> String {
    let name = Path::new(command.get_program())
        .file_name()
        .unwrap_or(command.get_program());
    let mut text = name.to_string_lossy().into_owned();
    for argument in command.get_args() {
        text.push(' ');
        text.push_str(&argument.to_string_lossy());
    }
    text
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn optimised_crates_keep_their_assertions_and_overflow_checks() {
        let binary = std::env::temp_dir().join(format!("xtask-checks-{}", std::process::id()));
        let source = "fn main() {
            assert!(std::panic::catch_unwind(|| debug_assert!(false)).is_err());
            assert!(std::panic::catch_unwind(|| std::hint::black_box(u8::MAX) + 1).is_err());
        }";
        let script = r#"echo "$0" |
            xtask/rustc-with-mutants rustc - -C opt-level=2 -C debug-assertions=on -o "$1""#;
        output(program("sh").args(["-c", script, source]).arg(&binary)).unwrap();
        let outcome = output(&mut program(&binary));
        std::fs::remove_file(binary).unwrap();
        outcome.unwrap();
    }

    #[test]
    fn a_failure_shows_both_output_streams() {
        let script = "echo cause; echo detail >&2; false";
        let error = output(program("sh").args(["-c", script])).unwrap_err();
        assert!(error.to_string().ends_with("\ncause\ndetail"), "{error}");
    }
}
