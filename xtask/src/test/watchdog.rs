//! Names the tests that run for long, and ends those that hang. Stable libtest has no timeout, so
//! this reads its output:
//!
//! - With one thread, it prints `test NAME ... ` as a test begins, and ends the line with the result.
//! - With several, it prints that line only at the end, and a warning after the first minute.

use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;
use xtask::{output, program, shown};

const MINUTE: Duration = Duration::from_secs(60);
const SLOW_MINUTES: u32 = 5;
const HUNG_MINUTES: u32 = 30;

#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
}

impl Counts {
    /// The counts of a line like `test result: ok. 3 passed; 0 failed; …`.
    pub(crate) fn parse(line: &str) -> Option<Counts> {
        let (_, counts) = line.strip_prefix("test result: ")?.split_once(". ")?;
        let count = |suffix: &str| {
            let part = counts.split("; ").find(|part| part.ends_with(suffix))?;
            part.split(' ').next()?.parse().ok()
        };
        Some(Counts {
            passed: count(" passed")?,
            failed: count(" failed")?,
        })
    }

    fn add(&mut self, more: Counts) {
        self.passed += more.passed;
        self.failed += more.failed;
    }
}

/// Runs `cargo test --no-fail-fast`, and passes its lines and the watchdog's to `on_line`. Also
/// returns whether cargo succeeded, because a build failure produces no counts.
pub(crate) fn supervise(
    command: &mut Command,
    mut clock: impl FnMut() -> Duration,
    mut on_line: impl FnMut(&str),
) -> Result<(Counts, bool)> {
    let spawned = command.stdout(Stdio::piped()).spawn();
    let mut cargo = spawned.with_context(|| format!("cannot start {}", shown(command)))?;
    let chunks = read_in_background(cargo.stdout.take().expect("the output is piped"));
    let (mut watchdog, mut has_exited) = (Watchdog::default(), false);
    loop {
        match chunks.recv_timeout(Duration::from_secs(1)) {
            Ok(bytes) => watchdog.read(clock(), &bytes, &mut on_line),
            Err(RecvTimeoutError::Timeout) if !has_exited => {
                has_exited = cargo.try_wait()?.is_some();
            }
            // A process that a test has left behind may keep the pipe open for ever.
            Err(_) => break,
        }
        if watchdog.check(clock(), &mut on_line)
            && let Err(error) = kill_descendants(&cargo)
        {
            on_line(&format!(
                "test: stopping cargo, because the test cannot be ended; end it by hand: {error:#}"
            ));
            cargo.kill()?;
        }
    }
    let has_succeeded = cargo.wait()?.success();
    // Cargo's summary names only binaries, and a CI service may keep only the end of the log.
    for name in &watchdog.failures {
        on_line(&format!("test: failed: {name}"));
    }
    Ok((watchdog.total, has_succeeded && watchdog.total.failed == 0))
}

fn read_in_background(mut pipe: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, chunks) = mpsc::channel();
    std::thread::spawn(move || {
        let mut buffer = [0; 8_192];
        while let Ok(count @ 1..) = pipe.read(&mut buffer)
            && sender.send(buffer[..count].to_vec()).is_ok()
        {}
    });
    chunks
}

/// Kills the running test binary and what it has started. Cargo goes on with the next one.
fn kill_descendants(cargo: &Child) -> Result<()> {
    let processes = output(program("ps").args(["-A", "-o", "pid=", "-o", "ppid="]))?;
    let ids = descendants(&processes, cargo.id());
    let mut kill = program("sh");
    kill.args(["-c", "kill -KILL \"$@\"", "sh"]);
    // It fails if one of them has just exited, and still kills the others.
    kill.args(ids.iter().map(u32::to_string)).output()?;
    Ok(())
}

/// `processes` has a line for each process, with its id and its parent's.
fn descendants(processes: &str, ancestor: u32) -> Vec<u32> {
    let parse = |line: &str| {
        let (id, parent) = line.trim().split_once(' ')?;
        Some((id.parse().ok()?, parent.trim().parse().ok()?))
    };
    let mut parents: BTreeMap<u32, u32> = processes.lines().filter_map(parse).collect();
    let (mut found, mut open) = (Vec::new(), vec![ancestor]);
    while let Some(next) = open.pop() {
        for (child, _) in parents.extract_if(.., |_, parent| *parent == next) {
            found.push(child);
            open.push(child);
        }
    }
    found
}

#[derive(Default)]
struct Watchdog {
    unfinished_line: Vec<u8>,
    running: BTreeMap<String, Running>,
    /// The test of the last `test NAME ... `, until its result. Programs that it starts may print in
    /// between.
    announced: Option<String>,
    /// The results of the current binary, which prints no summary if it is killed.
    current: Counts,
    total: Counts,
    failures: Vec<String>,
}

struct Running {
    since: Duration,
    is_named: bool,
}

impl Watchdog {
    fn read(&mut self, now: Duration, bytes: &[u8], on_line: &mut impl FnMut(&str)) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished_line.extend(piece);
            let line = String::from_utf8_lossy(&self.unfinished_line).into_owned();
            if let Some(name) = announced_in(&line) {
                self.begin(name, now);
                self.announced = Some(name.to_owned());
            }
            if line.ends_with('\n') {
                self.unfinished_line.clear();
                self.end_line(now, line.trim_end());
                on_line(line.trim_end());
            }
        }
    }

    fn begin(&mut self, name: &str, since: Duration) {
        let is_named = false;
        let test = Running { since, is_named };
        self.running.entry(name.to_owned()).or_insert(test);
    }

    fn end_line(&mut self, now: Duration, line: &str) {
        let slow = line.strip_suffix(" has been running for over 60 seconds");
        let result = line.split_once(" ... ").map_or(line, |(_, result)| result);
        if let Some(counts) = Counts::parse(line) {
            self.end_binary(counts);
        } else if line.starts_with("running ") && line.trim_end_matches('s').ends_with(" test") {
            // The binary before may have crashed.
            self.end_binary(self.current);
        } else if let Some((_, name)) = slow.and_then(|slow| slow.split_once("test ")) {
            self.begin(name, now.saturating_sub(MINUTE));
        } else if (matches!(result, "ok" | "FAILED") || result.starts_with("ignored"))
            && let Some(name) = self.announced.take()
        {
            self.running.remove(&name);
            self.current.passed += u64::from(result == "ok");
            self.current.failed += u64::from(result == "FAILED");
            self.failures.extend((result == "FAILED").then_some(name));
        }
    }

    fn end_binary(&mut self, counts: Counts) {
        self.total.add(counts);
        *self = Watchdog {
            total: self.total,
            failures: std::mem::take(&mut self.failures),
            ..Watchdog::default()
        };
    }

    /// Reports slow and hung tests, and returns whether the current binary must be killed.
    fn check(&mut self, now: Duration, on_line: &mut impl FnMut(&str)) -> bool {
        let mut hung = 0;
        for (name, test) in &mut self.running {
            let age = now.saturating_sub(test.since);
            if age >= MINUTE * HUNG_MINUTES {
                hung += 1;
                self.failures.push(format!("{name} (hung)"));
                on_line(&format!(
                    "test: {name} FAILED: it has run for {HUNG_MINUTES} minutes, so its binary is \
                     killed, and the rest of the binary's tests are skipped"
                ));
            } else if age >= MINUTE * SLOW_MINUTES && !std::mem::replace(&mut test.is_named, true) {
                on_line(&format!(
                    "test: {name} has run for {SLOW_MINUTES} minutes, and fails at {HUNG_MINUTES}"
                ));
            }
        }
        if hung > 0 {
            self.current.failed += hung;
            self.end_binary(self.current);
        }
        hung > 0
    }
}

/// The name in `test NAME ... `, without the mode, which the warning lacks too.
fn announced_in(line: &str) -> Option<&str> {
    let (_, name) = line.split_once(" ... ")?.0.split_once("test ")?;
    let modes = [" - should panic", " - compile fail", " - compile"];
    let plain = modes.iter().find_map(|mode| name.strip_suffix(mode));
    Some(plain.unwrap_or(name))
}

#[cfg(test)]
mod tests;
