//! The C client's tools: its shell must print the same for Vivarium as for Apache, and its load
//! generator must report no errors. Our own checks look for stalls.

use super::super::report::Report;
use super::super::transcript::{Dialect, Difference, Line, compare, parse, record};
use super::super::transport::Transport;
use super::super::{checks, install};
use crate::apache::{self, Settings};
use crate::ensemble::Ensemble;
use anyhow::{Context, Result};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

const SCRIPT: &str = include_str!("../../../../interop/c_shell.txt");
const CONFIG_LINES: &str = "tickTime=2000\n";

const DIFFERENCES: &[Difference] = &[];

const DIALECT: Dialect = Dialect {
    name: "c",
    // This command follows each script line. The shell prints in order, so its reply marks the end
    // of the output.
    end_marker: |number| format!("sync /{number}"),
    is_complete,
    normalise,
};

/// How many znodes the load generator creates, writes, reads and deletes in a round.
const LOAD_NODES: &str = "500";
const LOAD_ROUNDS: usize = 3;
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

pub(in super::super) fn run(transport: Transport, report: &mut Report) -> Result<()> {
    let Some(tools) = report.or_skip(install::c()) else {
        return Ok(());
    };
    let lines = format!("{CONFIG_LINES}extendedTypesEnabled=true\n");
    let mut ensemble = transport.start("c", 3, &lines)?;
    if let Err(error) = transcripts(&tools, transport, &ensemble, report) {
        report.failed(&format!("c: the shell: {error:#}"));
    }
    let mut command = transport.program(tools.join("checks"));
    checks::run(command.arg(ensemble.connect_string()), None, report)?;
    match load(&tools, transport, &ensemble) {
        Ok(()) => report.ok("c: load_gen"),
        Err(error) => report.failed(&format!("c: load_gen: {error:#}")),
    }
    ensemble.check_running()?;
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}

fn transcripts(
    tools: &Path,
    transport: Transport,
    ensemble: &Ensemble,
    report: &mut Report,
) -> Result<()> {
    let shell = |server: &str| -> Command {
        let mut command = transport.program(tools.join("cli_mt"));
        command.env("TZ", "UTC").arg(server);
        command
    };
    let script = parse(SCRIPT);
    let settings = Settings {
        lines: &transport.config(CONFIG_LINES),
        properties: &[("zookeeper.extendedTypesEnabled", "true")],
        version: None,
    };
    let apache = apache::start("c", 3, settings)?;
    let address = apache.clients()[0].to_string();
    let theirs = record(
        &DIALECT,
        &transport.name("apache"),
        &mut shell(&address),
        &script,
        &address,
    )?;
    drop(apache);
    let address = ensemble.client(0).to_string();
    let ours = record(
        &DIALECT,
        &transport.name("ours"),
        &mut shell(&address),
        &script,
        &address,
    )?;
    compare(&DIALECT, &theirs, &ours, DIFFERENCES, report);
    Ok(())
}

fn is_complete(text: &str, line: &Line, number: usize) -> bool {
    // `od` sends hundreds of requests once its first one is answered.
    let all = line.typed != "od" || text.contains("Recvd 200 responses for 200 requests sent");
    all && text.contains(&format!("\tname = /{number}\n"))
}

/// Removes times, durations and log prefixes, which differ between runs, and sorts children.
fn normalise(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines() {
        let line = line.trim_end();
        let log = line.find(":ZOO_").filter(|_| line.starts_with("20"));
        if line.starts_with("time = ") || line.contains("Exceeded deadline by") {
            continue;
        }
        if let Some(time) = ["\tctime = ", "\tmtime="]
            .iter()
            .find(|time| line.starts_with(**time))
        {
            lines.push(format!("{time}<time>"));
        } else if let Some(at) = log {
            lines.push(line[at..].to_owned());
        } else {
            lines.push(with_prefixes(line));
        }
    }
    let is_child = |line: &String| line.starts_with('\t') && !line.contains('=');
    for children in lines.chunk_by_mut(|first, second| is_child(first) && is_child(second)) {
        children.sort_unstable();
    }
    lines
}

/// Adds the missing prefix to numbers that the shell prints in hexadecimal.
fn with_prefixes(line: &str) -> String {
    for name in [
        "\tczxid=",
        "\tmzxid=",
        "\tephemeralOwner = ",
        "session Id = ",
    ] {
        if let Some(number) = line.strip_prefix(name) {
            return format!("{name}0x{number}");
        }
    }
    line.to_owned()
}

/// Runs `load_gen`, which loops forever, for a few rounds. Fails if it logs an error.
fn load(tools: &Path, transport: Transport, ensemble: &Ensemble) -> Result<()> {
    let mut child = transport
        .program(tools.join("load_gen"))
        .arg(ensemble.connect_string())
        .args(["/load", LOAD_NODES])
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot start it")?;
    let stderr = child.stderr.take().expect("the error stream is piped");
    let (sender, lines) = channel();
    thread::spawn(move || {
        for line in BufReader::new(stderr).lines().map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    let mut rounds = 0;
    let outcome = loop {
        match lines.recv_timeout(LOAD_TIMEOUT) {
            Ok(line) if line.contains("ZOO_ERROR") => break Err(anyhow::anyhow!(line)),
            Ok(line) if line.contains("Starting the delete cycle") => rounds += 1,
            Ok(_) => {}
            Err(error) => break Err(error.into()),
        }
        if rounds > LOAD_ROUNDS {
            break Ok(());
        }
    };
    child.kill()?;
    child.wait()?;
    outcome
}
