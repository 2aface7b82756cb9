//! Describes the hardware, software versions and command line of a benchmark run, for its report.

use super::cases::protocol;
use super::figures::mebibytes;
use super::programs::{Product, Programs};
use crate::process::{output, program, target};
use std::path::Path;
use std::{env, fs};

/// Names and values, beginning with the command. Unavailable values are omitted.
pub(super) fn about(programs: &Programs) -> Vec<(&'static str, String)> {
    let stdout_of = |name: &str, arguments: &[&str]| output(program(name).args(arguments)).ok();
    let folder = target().display().to_string();
    let apache = programs.apache.is_some().then(crate::apache::version);
    let java = apache
        .as_ref()
        .and_then(|_| stdout_of("java", &["--version"]));
    let commit = stdout_of("git", &["describe", "--always", "--dirty", "--exclude=*"]);
    let library = |name| protocol::version(name).filter(|_| programs.has(Product::RaftRs));
    let all = [
        ("Command", Some(command(env::args().skip(1)))),
        ("CPU", cpu()),
        ("Memory", memory()),
        ("System", stdout_of("uname", &["-sr"])),
        (
            "File system",
            stdout_of("findmnt", &["-no", "FSTYPE", "--target", &folder]),
        ),
        ("Commit", commit),
        ("Rust", stdout_of("rustc", &["--version"])),
        ("Apache", apache),
        ("Java", java),
        ("etcd", programs.etcd.as_ref().map(|it| it.version.clone())),
        ("raft-rs", library("raft")),
        ("openraft", library("openraft")),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name, value?.trim().lines().next()?.to_owned())))
        .collect()
}

/// The command as typed, except that a path is reduced to its file name.
fn command(arguments: impl Iterator<Item = String>) -> String {
    let mut command = "cargo xtask".to_owned();
    for argument in arguments {
        let path = Path::new(&argument);
        let name = path.file_name().filter(|_| path.is_file());
        let word = name.map_or(argument.clone(), |name| name.display().to_string());
        command.extend([
            " ",
            &shlex::try_quote(&word).expect("an argument has no NUL"),
        ]);
    }
    command
}

fn cpu() -> Option<String> {
    let text = fs::read_to_string("/proc/cpuinfo").ok()?;
    let lines = text.lines().filter(|line| line.starts_with("model name"));
    let (_, model) = lines.clone().next()?.split_once(": ")?;
    Some(format!("{} x {model}", lines.count()))
}

fn memory() -> Option<String> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let kib: u64 = text.split_whitespace().nth(1)?.parse().ok()?;
    Some(format!("{:.0} GiB", mebibytes(kib << 10) / 1_024.0))
}
