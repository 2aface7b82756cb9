//! Runs check programs, written in any language. They print one line per check, and can request
//! that a server be killed or started.
//!
//! A line `ask VERB ADDRESS`, with `kill`, `start`, `pause` or `resume`, or a line `ask leader` or
//! `ask all`, is answered with one line on the program's standard input: `done`, an address, or
//! `cannot` and why.

use super::report::Report;
use crate::ensemble::Ensemble;
use crate::process::{output, shown};
use anyhow::{Context, Result, bail};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// How long a program may print nothing.
const SILENCE_MAX: Duration = Duration::from_secs(400);
/// The time for a program to end after it has closed its output.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(10);
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How many lines of a program's other output are shown when it fails.
const LINES_SHOWN: usize = 30;

/// Runs a check program, which may kill and restart `servers`.
pub(super) fn run(
    command: &mut Command,
    servers: Option<&mut Ensemble>,
    report: &mut Report,
) -> Result<()> {
    run_translated(command, servers, report, |line| Some(line.to_owned()))
}

/// Like [`run`], for a program that prints its results in another format.
pub(super) fn run_translated(
    command: &mut Command,
    mut servers: Option<&mut Ensemble>,
    report: &mut Report,
    translate: fn(&str) -> Option<String>,
) -> Result<()> {
    let mut handle_request = |request: &str| match &mut servers {
        Some(servers) => handle_request(request, servers),
        None => bail!("nobody here kills servers"),
    };
    run_with(command, &mut handle_request, report, translate)
}

/// Handles a program's `ask` lines.
pub(super) type RequestHandler<'g> = dyn FnMut(&str) -> Result<String> + 'g;

/// As [`run_translated`], with another handler for the script's requests.
pub(super) fn run_with(
    command: &mut Command,
    handle_request: &mut RequestHandler<'_>,
    report: &mut Report,
    translate: fn(&str) -> Option<String>,
) -> Result<()> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .with_context(|| format!("cannot start {}", shown(command)))?;
    let outcome = process_output(&mut child, handle_request, report, translate);
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while outcome.is_ok() && child.try_wait()?.is_none() && Instant::now() < deadline {
        thread::sleep(POLL);
    }
    // The program has ended or must end, together with the processes that it started.
    let group = format!("-{}", child.id());
    let _ = output(Command::new("kill").args(["-KILL", "--", &group]));
    let status = child.wait()?;
    let last_output = outcome.with_context(|| shown(command))?;
    if !status.success() && report.failed.is_empty() && report.known.is_empty() {
        bail!("{} ended with {status}: {last_output}", shown(command));
    }
    Ok(())
}

/// Processes the program's output until it ends. Returns the lines after the last check.
fn process_output(
    child: &mut Child,
    handle_request: &mut RequestHandler<'_>,
    report: &mut Report,
    translate: fn(&str) -> Option<String>,
) -> Result<String> {
    let mut stdin = child.stdin.take().expect("the input is piped");
    let lines = output_lines(child);
    let mut other_lines = Vec::new();
    let mut checks = 0;
    loop {
        match lines.recv_timeout(SILENCE_MAX) {
            Ok(line) => {
                if let Some(request) = line.strip_prefix("ask ") {
                    let answer = handle_request(request)
                        .unwrap_or_else(|error| format!("cannot: {error:#}"));
                    writeln!(stdin, "{answer}")?;
                    stdin.flush()?;
                } else if translate(&line).is_some_and(|line| report.record_line(&line)) {
                    checks += 1;
                    other_lines.clear();
                } else {
                    other_lines.push(line);
                }
            }
            Err(RecvTimeoutError::Disconnected) if checks > 0 => return Ok(tail(&other_lines)),
            Err(RecvTimeoutError::Disconnected) => {
                bail!("it checked nothing and said: {}", tail(&other_lines))
            }
            Err(RecvTimeoutError::Timeout) => {
                bail!(
                    "it said nothing for {SILENCE_MAX:?}, and before: {}",
                    tail(&other_lines)
                )
            }
        }
    }
}

/// Merges the child's standard output and standard error, line by line.
fn output_lines(child: &mut Child) -> Receiver<String> {
    let (sender, lines) = channel();
    let stdout = child.stdout.take().expect("the output is piped");
    let stderr = child.stderr.take().expect("the error stream is piped");
    let streams: [Box<dyn std::io::Read + Send>; 2] = [Box::new(stdout), Box::new(stderr)];
    for stream in streams {
        let sender = sender.clone();
        thread::spawn(move || {
            let mut stream = BufReader::new(stream);
            let mut line = Vec::new();
            while stream
                .read_until(b'\n', &mut line)
                .is_ok_and(|count| count > 0)
            {
                let text = String::from_utf8_lossy(&line).trim_end().to_owned();
                if sender.send(text).is_err() {
                    return;
                }
                line.clear();
            }
        });
    }
    lines
}

fn handle_request(request: &str, servers: &mut Ensemble) -> Result<String> {
    let (verb, address) = request.split_once(' ').unwrap_or((request, ""));
    let find = |servers: &Ensemble| {
        let all = servers.clients();
        let found = all.iter().position(|client| client.to_string() == address);
        found.with_context(|| format!("no server is at {address}"))
    };
    match verb {
        "kill" => {
            let index = find(servers)?;
            servers.kill(index)?;
        }
        "start" => {
            let index = find(servers)?;
            servers.spawn(index)?;
            servers.wait_until_all_serve(START_TIMEOUT)?;
        }
        "pause" => servers.signal(find(servers)?, "STOP")?,
        "resume" => servers.signal(find(servers)?, "CONT")?,
        "all" => servers.wait_until_all_serve(START_TIMEOUT)?,
        "leader" => {
            let leader = servers.leader().context("nobody leads")?;
            return Ok(servers.client(leader).to_string());
        }
        _ => bail!("nobody can {verb}"),
    }
    Ok("done".to_owned())
}

fn tail(lines: &[String]) -> String {
    lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n        ")
}
