//! Types one script into a shell twice, against Apache and against Vivarium, and compares the
//! output line by line.

use super::report::Report;
use super::shell::Shell;
use crate::process::target;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

/// A shell has stalled if a command takes this much longer than its reference. Its session lasts 30
/// seconds, so a stall ends with a ping after 10.
const STALL: Duration = Duration::from_secs(5);

/// Describes how to drive one kind of shell.
pub(super) struct Dialect {
    pub(super) name: &'static str,
    /// Returns the command to type after the script line with this number. Its reply marks the end
    /// of the output.
    pub(super) end_marker: fn(usize) -> String,
    /// Whether a text holds the whole answer to a line of that number.
    pub(super) is_complete: fn(&str, &Line, usize) -> bool,
    /// Splits the output into lines, and removes anything that varies between runs.
    pub(super) normalise: fn(&str) -> Vec<String>,
}

/// A line of a script.
pub(super) struct Line {
    pub(super) typed: String,
    /// The number of watch events to wait for, in addition to the command's output.
    pub(super) events: usize,
}

/// A typed line, and the answer.
pub(super) struct Exchange {
    pub(super) typed: String,
    pub(super) answer: Vec<String>,
    took: Duration,
}

impl Exchange {
    pub(super) fn has_stalled(&self, reference: &Exchange) -> bool {
        self.took > reference.took + STALL
    }
}

/// An intended difference in one command's output.
pub(super) struct Difference {
    pub(super) typed: &'static str,
    /// Its entry in `docs/compatibility.md`.
    pub(super) rule: &'static str,
    /// Removes the differing part from an output line.
    pub(super) mask: fn(&str) -> String,
}

/// Parses a script with one command per line. `#` starts a comment, and the prefix `@2 ` waits for
/// two watch events.
pub(super) fn parse(script: &str) -> Vec<Line> {
    let is_command = |line: &&str| !line.trim().is_empty() && !line.starts_with('#');
    let lines = script.lines().filter(is_command).map(|line| {
        let counted = line.strip_prefix('@').and_then(|rest| {
            let (count, typed) = rest.split_once(' ')?;
            Some((count.parse().ok()?, typed))
        });
        let (events, typed) = counted.unwrap_or((0, line));
        Line {
            typed: typed.to_owned(),
            events,
        }
    });
    lines.collect()
}

/// Types a script into a shell, replacing `{server}` with the address. Also saves the normalised
/// output in a file named after `side`.
pub(super) fn record(
    dialect: &Dialect,
    side: &str,
    command: &mut Command,
    script: &[Line],
    server: &str,
) -> Result<Vec<Exchange>> {
    let folder = target().join("interop").join("transcripts");
    fs::create_dir_all(&folder)?;
    let mut file = File::create(folder.join(format!("{}-{side}.txt", dialect.name)))?;
    let mut shell = Shell::start(command)?;
    let mut placeholders = Placeholders::default();
    let mut exchanges = Vec::new();
    // An empty first command collects the shell's startup output.
    let opening = Line {
        typed: String::new(),
        events: 0,
    };
    for (number, line) in std::iter::once(&opening).chain(script).enumerate() {
        let start = Instant::now();
        if !line.typed.is_empty() {
            shell.send_line(&line.typed.replace("{server}", server))?;
        }
        shell.send_line(&(dialect.end_marker)(number))?;
        let text = shell
            .read_until(|text| (dialect.is_complete)(text, line, number))
            .with_context(|| format!("after {:?}", line.typed))?;
        let answer = placeholders.normalise(dialect, &text);
        writeln!(file, "> {}\n{}", line.typed, answer.join("\n"))?;
        exchanges.push(Exchange {
            typed: line.typed.clone(),
            answer,
            took: start.elapsed(),
        });
    }
    let start = Instant::now();
    shell.send_line("quit")?;
    let (text, status) = shell.end()?;
    let mut answer = placeholders.normalise(dialect, &text);
    // zkCli exits without waiting for the thread that prints this event.
    answer.retain(|line| !line.starts_with("WatchedEvent state:Closed"));
    answer.push(format!("{status}"));
    exchanges.push(Exchange {
        typed: "quit".to_owned(),
        answer,
        took: start.elapsed(),
    });
    Ok(exchanges)
}

/// Reports for each typed line whether the answers are the same, differ as declared, or differ
/// otherwise. A stall fails.
pub(super) fn compare(
    dialect: &Dialect,
    apache: &[Exchange],
    ours: &[Exchange],
    differences: &[Difference],
    report: &mut Report,
) {
    let name = dialect.name;
    if apache.len() != ours.len() {
        report.failed(&format!("{name}: the transcripts differ in length"));
    }
    for (theirs, ours) in apache.iter().zip(ours) {
        let what = format!("{name}: {}", theirs.typed);
        if ours.has_stalled(theirs) {
            report.failed(&format!("{what}: it stalled for {:.1?}", ours.took));
            continue;
        }
        let listed = differences
            .iter()
            .position(|declared| declared.typed == theirs.typed);
        let Some(text) = difference(&theirs.answer, &ours.answer) else {
            report.ok(&what);
            continue;
        };
        let is_declared = listed.is_some_and(|index| {
            let mask = |lines: &[String]| -> Vec<String> {
                lines
                    .iter()
                    .map(|line| (differences[index].mask)(line))
                    .collect()
            };
            mask(&theirs.answer) == mask(&ours.answer)
        });
        if let (true, Some(index)) = (is_declared, listed) {
            report.ok(&format!("{what} (declared: {})", differences[index].rule));
        } else {
            report.failed(&format!("{what}: {text}"));
        }
    }
    for declared in differences {
        let typed = declared.typed;
        if !apache.iter().any(|exchange| exchange.typed == typed) {
            report.failed(&format!(
                "{name}: {typed}: it is listed, and nobody types it"
            ));
        }
    }
}

/// The first line in which two answers differ.
fn difference(theirs: &[String], ours: &[String]) -> Option<String> {
    let count = theirs.len().max(ours.len());
    (0..count).find_map(|index| {
        let (theirs, ours) = (theirs.get(index), ours.get(index));
        let shown = |line: Option<&String>| match line {
            Some(line) => format!("{line:?}"),
            None => "nothing more".to_owned(),
        };
        (theirs != ours).then(|| format!("Apache: {}; ours: {}", shown(theirs), shown(ours)))
    })
}

/// Names for values that change from run to run: zxids, sessions and ports, numbered in order of
/// appearance.
#[derive(Default)]
pub(super) struct Placeholders {
    numbers: BTreeMap<u64, usize>,
    ports: BTreeMap<String, usize>,
}

impl Placeholders {
    fn normalise(&mut self, dialect: &Dialect, text: &str) -> Vec<String> {
        let lines = (dialect.normalise)(text);
        lines.iter().map(|line| self.rename(line)).collect()
    }

    fn rename(&mut self, line: &str) -> String {
        let mut renamed = String::new();
        let mut rest = line;
        while let Some(next) = rest.chars().next() {
            if let Some((value, after)) = number_after(rest, "0x", 16) {
                renamed.push_str(&self.number(value));
                rest = after;
            } else if let Some((value, after)) = number_after(rest, "zxid: ", 10) {
                renamed.push_str("zxid: ");
                renamed.push_str(&self.number(value));
                rest = after;
            } else if let Some((port, after)) = port_after(rest) {
                let count = self.ports.len();
                let index = *self.ports.entry(port.to_owned()).or_insert(count);
                renamed.push_str(&format!(":<port {index}>"));
                rest = after;
            } else {
                renamed.push(next);
                rest = &rest[next.len_utf8()..];
            }
        }
        renamed
    }

    fn number(&mut self, value: u64) -> String {
        if value == 0 {
            return "0x0".to_owned();
        }
        let count = self.numbers.len();
        format!("<{}>", *self.numbers.entry(value).or_insert(count))
    }
}

fn number_after<'a>(text: &'a str, prefix: &str, radix: u32) -> Option<(u64, &'a str)> {
    let rest = text.strip_prefix(prefix)?;
    let end = rest
        .find(|digit: char| !digit.is_digit(radix))
        .unwrap_or(rest.len());
    let value = u64::from_str_radix(&rest[..end], radix).ok()?;
    Some((value, &rest[end..]))
}

/// A colon and at least four digits.
fn port_after(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix(':')?;
    let end = rest
        .find(|digit: char| !digit.is_ascii_digit())
        .unwrap_or(rest.len());
    (end >= 4).then(|| rest.split_at(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varying_values_are_numbered_by_first_appearance() {
        let mut placeholders = Placeholders::default();
        let first = placeholders.rename("cZxid = 0x1f mZxid = 0x1f at 127.0.0.1:14000 owner = 0x0");
        assert_eq!(
            first,
            "cZxid = <0> mZxid = <0> at 127.0.0.1:<port 0> owner = 0x0"
        );
        assert_eq!(
            placeholders.rename("zxid: 32 :15000"),
            "zxid: <1> :<port 1>"
        );
    }

    #[test]
    fn a_script_has_comments_and_event_counts() {
        let lines = parse("# a remark\n\n@2 set /a b\nget /a\n");
        let read: Vec<(&str, usize)> = lines
            .iter()
            .map(|line| (line.typed.as_str(), line.events))
            .collect();
        assert_eq!(read, [("set /a b", 2), ("get /a", 0)]);
    }

    #[test]
    fn a_right_answer_after_a_stall_fails() {
        let dialect = Dialect {
            name: "shell",
            end_marker: |_| String::new(),
            is_complete: |_, _, _| true,
            normalise: |_| Vec::new(),
        };
        let after = |seconds| Exchange {
            typed: "get /".to_owned(),
            answer: Vec::new(),
            took: Duration::from_secs(seconds),
        };
        for (seconds, passes) in [(2, true), (10, false)] {
            let mut report = Report::new("suite");
            compare(&dialect, &[after(1)], &[after(seconds)], &[], &mut report);
            assert_eq!(report.is_success(), passes);
        }
    }

    #[test]
    fn the_first_difference_is_reported() {
        let lines = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
        assert!(difference(&lines("a\nb"), &lines("a\nb")).is_none());
        let message = difference(&lines("a\nb"), &lines("a")).expect("one is longer");
        assert_eq!(message, "Apache: \"b\"; ours: nothing more");
    }
}
