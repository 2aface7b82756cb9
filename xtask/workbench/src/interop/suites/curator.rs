//! Runs each of Curator's recipes, both without faults and while a server is killed.

use super::super::report::Report;
use super::super::transport::Transport;
use super::super::{CONFIG_LINES, checks, install};
use crate::ensemble::Ensemble;
use crate::process::{output, program, root, target};
use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};

pub(in super::super) fn run(transport: Transport, report: &mut Report) -> Result<()> {
    let Some(jars) = report.or_skip(install::curator()) else {
        return Ok(());
    };
    let args = java("Main", &jars)?;
    let java = || {
        let mut command = transport.java();
        command.args(&args[1..]);
        command
    };
    let mut ensemble = transport.start("curator", 3, CONFIG_LINES)?;
    let servers = ensemble.connect_string();
    checks::run(java().arg(servers), Some(&mut ensemble), report)?;
    // Given one server, Curator must discover the others from the config.
    let name = transport.name("curator-tracked");
    let mut tracked = Ensemble::prepare(&name, 3, &transport.config(CONFIG_LINES))?;
    tracked.add_client_addresses()?;
    tracked.start_all()?;
    let (one, all) = (tracked.client(0).to_string(), tracked.connect_string());
    checks::run(java().arg(one).arg(all), Some(&mut tracked), report)?;
    if report.is_success() {
        ensemble.discard();
        tracked.discard();
    }
    Ok(())
}

/// Compiles the programs, and returns the command that runs `class`.
pub(super) fn java(class: &str, jars: &Path) -> Result<Vec<String>> {
    let path = format!("{}:{}/*", compile(jars)?.display(), jars.display());
    let options = "java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp";
    let args = options.split(' ').chain([&*path, class]);
    Ok(args.map(str::to_owned).collect())
}

fn compile(jars: &Path) -> Result<PathBuf> {
    let classes = target().join("interop").join("curator").join("classes");
    fs::create_dir_all(&classes)?;
    let mut command = program("javac");
    command
        .arg("-d")
        .arg(&classes)
        .arg("-cp")
        .arg(jars.join("*"));
    for file in fs::read_dir(root().join("xtask/interop/curator"))? {
        command.arg(file?.path());
    }
    output(&mut command)?;
    Ok(classes)
}
