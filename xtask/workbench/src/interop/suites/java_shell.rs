//! Checks that zkCli prints the same for Vivarium as for Apache ZooKeeper, and that
//! `vivarium shell` prints the same as zkCli.

mod own_shell;

use super::super::Against;
use super::super::report::Report;
use super::super::transcript::{Dialect, Difference, Line, compare, parse, record};
use super::super::transport::Transport;
use crate::apache::{self, Settings};
use anyhow::Result;
use std::process::Command;

const SCRIPT: &str = include_str!("../../../../interop/java_shell.txt");

/// `zoo.cfg` lines for both ensembles.
const CONFIG_LINES: &str = "tickTime=2000\nenforceQuota=true\n";

const DIFFERENCES: &[Difference] = &[Difference {
    typed: "deleteall /",
    rule: "order-of-children",
    // The command stops at the first child that it may not delete.
    mask: |line| match line.strip_prefix("Insufficient permission : /") {
        Some(_) => "Insufficient permission : a child".to_owned(),
        None => line.to_owned(),
    },
}];

const AUTH_FAILED: &str = "WatchedEvent state:AuthFailed";

const DIALECT: Dialect = Dialect {
    name: "java-shell",
    // The reply to `sync` follows all pending events. `printwatches` prints a line even without a
    // connection.
    end_marker: |_| "sync /\nprintwatches".to_owned(),
    is_complete,
    normalise,
};

pub(in super::super) fn run(
    against: Against,
    transport: Transport,
    report: &mut Report,
) -> Result<()> {
    let Some(jars) = report.or_skip(apache::jars()) else {
        return Ok(());
    };
    let shell = |server: &str| -> Command {
        let mut command = transport.java();
        command.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        command.arg(apache::NO_LOGGING);
        let streams = ["file", "stdout", "stderr"];
        command.args(streams.map(|stream| format!("-D{stream}.encoding=UTF-8")));
        command.arg("-cp").arg(jars.join("*"));
        command.arg("org.apache.zookeeper.ZooKeeperMain");
        command.args(["-waitforconnection", "-server", server]);
        command
    };
    let script = parse(SCRIPT);
    let settings = Settings {
        lines: &transport.config(CONFIG_LINES),
        properties: &[("zookeeper.extendedTypesEnabled", "true")],
        version: None,
    };
    let apache = apache::start("java-shell", 3, settings)?;
    let address = apache.clients()[0].to_string();
    let theirs = record(
        &DIALECT,
        &transport.name("apache"),
        &mut shell(&address),
        &script,
        &address,
    )?;
    drop(apache);
    let lines = format!("{CONFIG_LINES}extendedTypesEnabled=true\n");
    let ensemble = transport.start("java-shell", 3, &lines)?;
    let address = ensemble.client(0).to_string();
    let ours = record(
        &DIALECT,
        &transport.name("ours"),
        &mut shell(&address),
        &script,
        &address,
    )?;
    let differences = match against {
        Against::Ours => DIFFERENCES,
        Against::Apache => &[],
    };
    compare(&DIALECT, &theirs, &ours, differences, report);
    if report.is_success() {
        ensemble.discard();
    }
    match against {
        Against::Ours => own_shell::run(&shell, transport, &lines, report),
        Against::Apache => Ok(()),
    }
}

/// Whether zkCli has printed all output for `line`: its events, and the reply to the end marker
/// typed after it.
fn is_complete(text: &str, line: &Line, _: usize) -> bool {
    let (answer, events) = split_events(text);
    let count = |what: &str| answer.iter().filter(|line| line.starts_with(what)).count();
    let mut markers = 1 + usize::from(line.typed == "printwatches");
    // Without a connection, the shell answers a line with "Not connected" at the end.
    if text.contains(AUTH_FAILED) || text.contains("Not connected\nprintwatches is ") {
        markers = usize::from(answer.last() == Some(&"Not connected"));
    }
    text.ends_with('\n')
        && markers > 0
        && count("printwatches is ") >= markers
        && events.len() >= line.events
}

/// Masks timestamps, and moves events after the command's output, because a separate thread prints
/// them. Watch removal events have no fixed order, so they are sorted.
fn normalise(text: &str) -> Vec<String> {
    let (answer, mut events) = split_events(text);
    if events.iter().all(|event| event.contains("Removed")) {
        events.sort_unstable();
    }
    let mask_time = |line: &str| {
        let time = ["ctime = ", "mtime = "]
            .into_iter()
            .find(|time| line.starts_with(time));
        time.map_or_else(|| line.to_owned(), |time| format!("{time}<time>"))
    };
    // After an authentication failure, the marker's `sync` races with the disconnect.
    let answer = if text.contains(AUTH_FAILED) {
        Vec::new()
    } else {
        answer
    };
    answer.into_iter().chain(events).map(mask_time).collect()
}

/// Splits the text into command output and watch events.
fn split_events(text: &str) -> (Vec<&str>, Vec<&str>) {
    let lines = text.lines().map(str::trim_end);
    lines
        .filter(|line| !line.is_empty() && *line != "WATCHER::")
        .partition(|line| !line.starts_with("WatchedEvent "))
}
