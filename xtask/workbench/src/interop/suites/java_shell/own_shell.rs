//! Types one script into zkCli and into `vivarium shell`, each with a fresh server, and compares
//! the output.

use crate::ensemble::binary;
use crate::interop::report::Report;
use crate::interop::transcript::{Dialect, Exchange, Line, parse, record};
use crate::interop::transport::Transport;
use anyhow::{Context, Result};
use std::process::Command;

const SCRIPT: &str = include_str!("../../../../../interop/own_shell.txt");
const MANUAL: &str = include_str!("../../../../../../docs/compatibility.md");

const MARKER: &str = "printwatches is on\n";

const DIALECT: Dialect = Dialect {
    name: "own-shell",
    end_marker: |_| "printwatches".to_owned(),
    is_complete: |text, line, _| {
        let events = text.matches(" type:Node").count();
        text.ends_with('\n') && text.contains(MARKER) && events >= line.events
    },
    normalise,
};

/// An intended difference in one command's output.
struct Kept {
    /// The first cell of its row in `docs/compatibility.md`.
    row: &'static str,
    /// The output of `vivarium shell`.
    answer: Vec<&'static str>,
}

pub(super) fn run(
    zk_cli: &dyn Fn(&str) -> Command,
    transport: Transport,
    config_lines: &str,
    report: &mut Report,
) -> Result<()> {
    let (script, kept) = read_script()?;
    let binary = binary()?;
    let own_shell = |server: &str| {
        let mut command = Command::new(&binary);
        command.args(["shell", "-waitforconnection", "-server", server]);
        if let Some(authority) = transport.authority() {
            command.arg("--ca").arg(authority);
        }
        command
    };
    let transcript = |side: &str, shell: &dyn Fn(&str) -> Command| -> Result<Vec<Exchange>> {
        let server = transport.start("own-shell", 1, config_lines)?;
        let address = server.client(0).to_string();
        let side = transport.name(side);
        let exchanges = record(&DIALECT, &side, &mut shell(&address), &script, &address)?;
        server.discard();
        Ok(exchanges)
    };
    let (theirs, ours) = (
        transcript("zkcli", zk_cli)?,
        transcript("ours", &own_shell)?,
    );
    // The first exchange is the startup output.
    for ((theirs, ours), kept) in theirs.iter().zip(&ours).skip(1).zip(kept) {
        let what = format!("{}: {}", DIALECT.name, ours.typed);
        if ours.has_stalled(theirs) {
            report.failed(&format!("{what}: it stalled"));
            continue;
        }
        let (theirs, ours) = (&theirs.answer, &ours.answer);
        match kept {
            None if theirs == ours => report.ok(&what),
            Some(Kept { row, answer }) if theirs != ours && *ours == answer => {
                let is_listed = MANUAL.contains(&format!("\n| {row} |"));
                report.check(is_listed, &format!("{what} (the manual's row: {row})"));
            }
            None | Some(_) => report.failed(&format!("{what}: zkCli: {theirs:?}; ours: {ours:?}")),
        }
    }
    Ok(())
}

/// The commands, each with its intended difference. The script describes its format.
fn read_script() -> Result<(Vec<Line>, Vec<Option<Kept>>)> {
    let (mut script, mut kept) = (Vec::new(), Vec::<Option<Kept>>::new());
    for line in SCRIPT.lines() {
        if let Some(row) = line.strip_prefix("  ! ") {
            let answer = Vec::new();
            *kept.last_mut().context("a `!` needs a command")? = Some(Kept { row, answer });
        } else if let Some(printed) = line.strip_prefix("  | ") {
            let last = kept.last_mut().and_then(Option::as_mut);
            last.context("a `|` needs a `!`")?.answer.push(printed);
        } else {
            script.extend(parse(line));
            kept.resize_with(script.len(), || None);
        }
    }
    Ok((script, kept))
}

/// Leaves out the marker, the version number, and the messages about the connection and about
/// removed watches, which may follow the marker.
fn normalise(text: &str) -> Vec<String> {
    let mut lines = super::normalise(&text.replace(MARKER, "\n"));
    lines.retain(|line| {
        let is_other_event = line.starts_with("WatchedEvent ") && !line.contains(" type:Node");
        !is_other_event && !line.starts_with("Not connected")
    });
    for line in &mut lines {
        if line.starts_with(VERSION) {
            line.truncate(VERSION.len());
        }
    }
    lines
}

const VERSION: &str = "ZooKeeper CLI version:";
