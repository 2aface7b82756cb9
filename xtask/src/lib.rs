//! Helpers shared by the development tools: building and running programs, and a client protocol
//! codec.

pub mod codec;

use anyhow::{Context, Result, bail, ensure};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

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

/// Makes cargo build as `cargo xtask test` does, so that the two share what they have built.
pub fn like_tests(cargo: &mut Command) -> &mut Command {
    // `RUSTC_WRAPPER` would do the same, but C code is compiled again after each change of that
    // variable.
    if cfg!(unix) && std::env::var_os("RUSTC_WORKSPACE_WRAPPER").is_none() {
        cargo.env(
            "RUSTC_WORKSPACE_WRAPPER",
            root().join("xtask/rustc-for-tests"),
        );
    }
    // Cargo chooses the features of dependencies by the selected packages.
    cargo.args(["--profile", "test", "--workspace"])
}

/// How much to optimise the simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// A few seeds: the build of the tests is fast enough.
    Short,
    /// Enough seeds to make up for a fully optimised build.
    Long,
}

/// Builds the simulator and returns its path. Mutants are deliberate bugs that can be enabled to
/// test the simulator.
pub fn build_simulator(search: Search, has_mutants: bool) -> Result<PathBuf> {
    let mut command = cargo();
    command.args(["build", "--bin", "simulate"]);
    let profile = match search {
        Search::Short => {
            like_tests(&mut command);
            "debug"
        }
        Search::Long => {
            eprintln!("building simulate with full optimisation");
            command.args(["--profile", "dist", "--package", "sim"]);
            "dist"
        }
    };
    let mut directory = target();
    if has_mutants && cfg!(unix) && search == Search::Short {
        // Cargo keeps the workspace's artifacts apart for each wrapper, and shares the
        // dependencies.
        command.env(
            "RUSTC_WORKSPACE_WRAPPER",
            root().join("xtask/rustc-with-mutants"),
        );
    } else if has_mutants {
        with_mutants(&mut command);
        directory.push("mutants");
    }
    run(&mut command)?;
    Ok(directory
        .join(profile)
        .join(format!("simulate{}", std::env::consts::EXE_SUFFIX)))
}

/// Builds the simulator with mutants for a long search, and returns its path.
pub fn build_mutants() -> Result<PathBuf> {
    build_simulator(Search::Long, true)
}

/// Makes a cargo command compile the mutants, in a separate target directory.
pub fn with_mutants(cargo: &mut Command) -> &mut Command {
    // Warnings appear in the ordinary build.
    let flags = "--cfg\u{1f}mutants\u{1f}-Awarnings";
    cargo.arg("--target-dir").arg(target().join("mutants"));
    cargo.env("CARGO_ENCODED_RUSTFLAGS", flags)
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
    fn a_failure_shows_both_output_streams() {
        let script = "echo cause; echo detail >&2; false";
        let error = output(program("sh").args(["-c", script])).unwrap_err();
        assert!(error.to_string().ends_with("\ncause\ndetail"), "{error}");
    }
}
