//! Runs each of Curator's recipes, both without faults and while a server is killed.

use super::super::report::Report;
use super::super::{CONFIG_LINES, checks, install};
use crate::ensemble::Ensemble;
use crate::process::{output, program, root, target};
use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(in super::super) fn run(report: &mut Report) -> Result<()> {
    let jars = match install::curator() {
        Ok(jars) => jars,
        Err(error) => {
            report.skipped(&format!("curator: {error:#}"));
            return Ok(());
        }
    };
    let args = java("Main", &jars)?;
    let java = || {
        let mut command = program(&args[0]);
        command.args(&args[1..]);
        command
    };
    let mut ensemble = Ensemble::start("curator", 3, CONFIG_LINES)?;
    let everywhere = ensemble.connect_string();
    checks::run(java().arg(everywhere), Some(&mut ensemble), report)?;
    let mut announced = with_client_addresses()?;
    let (one, all) = (announced.client(0).to_string(), announced.connect_string());
    checks::run(java().arg(one).arg(all), Some(&mut announced), report)?;
    if report.is_success() {
        ensemble.discard();
        announced.discard();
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

/// Starts servers whose `server.N` lines include client addresses.
fn with_client_addresses() -> Result<Ensemble> {
    let mut ensemble = Ensemble::prepare("curator-tracked", 3, CONFIG_LINES)?;
    for home in 0..ensemble.size() {
        let file = ensemble.home(home).join("zoo.cfg");
        let mut text = fs::read_to_string(&file)?;
        for (index, client) in ensemble.clients().iter().enumerate() {
            let [quorum, election] = ensemble.peer_ports(index);
            let line = format!("127.0.0.1:{quorum}:{election}");
            text = text.replace(&line, &format!("{line};{client}"));
        }
        fs::write(file, text)?;
    }
    for index in 0..ensemble.size() {
        ensemble.spawn(index)?;
    }
    ensemble.wait_until_all_serve(TIMEOUT)?;
    Ok(ensemble)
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
