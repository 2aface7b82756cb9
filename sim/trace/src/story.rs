//! Writes the story of a failed run: the violated rule, and the events that led up to it.

use crate::notes::{Note, Notes};
use crate::trace::{Trace, clock};
use sim_core::internal::Micros;
use sim_oracles::violation::Violation;
use sim_script::names::zxid_name;
use sim_script::options::{Options, Profile};

/// How many notes a story shows.
const EVENTS_MAX: usize = 6;
/// How many of them are reserved for faults, which may be long past when a liveness rule fails.
const FAULTS_MIN: usize = 2;

pub const RULE_PREFIX: &str = "rule: ";
pub const COMMAND_PREFIX: &str = "cargo xtask simulate";

/// The setup, the rule, the observation, the preceding notes, and the command that reproduces the
/// run.
pub fn lines(
    options: &Options,
    settings: &str,
    violation: &Violation,
    notes: &Notes,
    now: Micros,
) -> Vec<String> {
    let mut story = vec![
        format!(
            "seed {}{} ({}): {settings}",
            options.seed, options.variant, options.profile
        ),
        format!("{RULE_PREFIX}{}", violation.rule),
        format!("seen: {}", violation.seen),
    ];
    if !violation.zxids.is_empty() {
        let zxids: Vec<String> = violation
            .zxids
            .iter()
            .map(|zxid| zxid_name(*zxid))
            .collect();
        let subjects = [violation.who.clone(), zxids].concat();
        story.push(format!("about: {}", subjects.join(" ")));
    }
    let notes = relevant(violation, notes.kept()).into_iter();
    let mut lines = Vec::from_iter(notes.map(|note| (note.time, note.text())));
    lines.push((now, last_line(violation)));
    story.extend(folded(&lines));
    story.push(command(options));
    story
}

pub(crate) fn last_line(violation: &Violation) -> String {
    let rule = violation.short();
    match violation.is_found_afterwards {
        true => format!("the run ends, and its history violates {rule}"),
        false => format!("this step violates {rule}"),
    }
}

/// Prints lines with their times. Of identical lines it keeps the last, with their number.
pub(crate) fn folded(lines: &[(Micros, String)]) -> Vec<String> {
    let print = |(index, (time, text)): (usize, &(Micros, String))| {
        let is_same = |line: &&(Micros, String)| line.1 == *text;
        let mut earlier = lines[..index].iter().filter(is_same);
        let repeats = earlier.next().map(|(first, _)| {
            format!(
                " ({} times since {})",
                earlier.count() + 2,
                clock(*first).trim()
            )
        });
        let is_last = !lines[index + 1..].iter().any(|line| is_same(&line));
        is_last.then(|| format!("{}  {text}{}", clock(*time), repeats.unwrap_or_default()))
    };
    lines.iter().enumerate().filter_map(print).collect()
}

/// Replaces the notes in a story with the events that the violation depends on.
pub fn explain(story: &mut Vec<String>, trace: &Trace, violation: &Violation) {
    let command = story.pop();
    story.retain(|line| line.starts_with(char::is_alphabetic));
    story.extend(trace.highlights(violation));
    story.extend(command);
}

/// The command that reproduces the run.
pub fn command(options: &Options) -> String {
    let profile = if options.profile == Profile::Swarm {
        String::new()
    } else {
        format!(" --profile {}", options.profile)
    };
    format!(
        "{COMMAND_PREFIX} --seed {}{profile}{}",
        options.seed, options.variant
    )
}

/// The last notes about faults, and about the servers and clients concerned, in order.
fn relevant<'n>(violation: &Violation, notes: &'n [Note]) -> Vec<&'n Note> {
    let mut last = Vec::new();
    let mut others = 0;
    for note in notes.iter().rev() {
        // If the violation names no machine, skip the clients (`c1`, ...): they reconnect
        // constantly during an outage.
        let is_concerned = note.who == "all"
            || violation.who.contains(&note.who)
            || violation.who.is_empty() && !note.who.starts_with('c');
        if note.who == "fault" {
            last.push(note);
        } else if is_concerned && others < EVENTS_MAX - FAULTS_MIN {
            last.push(note);
            others += 1;
        }
    }
    last.truncate(EVENTS_MAX);
    last.reverse();
    last
}

#[cfg(test)]
mod tests {
    #[test]
    fn identical_lines_are_folded_into_the_last() {
        let lines = [(1, "a"), (2, "a"), (3, "b"), (4, "a")].map(|(at, it)| (at, it.to_owned()));
        let expected = ["   0.000003  b", "   0.000004  a (3 times since 0.000001)"];
        assert_eq!(super::folded(&lines), expected);
    }
}
