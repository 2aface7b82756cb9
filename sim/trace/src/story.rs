//! Writes the story of a failed run: the violated rule, and the events that led up to it.

use crate::notes::{Note, Notes};
use crate::reasons::Concerned;
use crate::trace::Trace;
use crate::trace::folding::{folded, last_line};
use sim_environment::Micros;
use sim_oracles::violation::Violation;
use sim_script::names::zxid_name;
use sim_script::options::{Options, Profile};

/// How many notes a story shows.
const EVENTS_MAX: usize = 6;
/// How many of them are reserved for faults, which may be long past when a liveness rule fails.
const FAULTS_MIN: usize = 2;
/// How many reasons for refusals and closed connections it adds.
const REASONS_MAX: usize = 2;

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
    let notes = relevant(violation, notes).into_iter();
    let mut lines = Vec::from_iter(notes.map(|note| (note.time, note.text())));
    lines.push(last_line(violation, now));
    story.extend(folded(&lines));
    story.push(command(options));
    story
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
fn relevant<'n>(violation: &Violation, notes: &'n Notes) -> Vec<&'n Note> {
    let concerned = Concerned::new(violation, notes.servers, None);
    let end = violation.offence.map_or(Micros::MAX, |it| it.time);
    let mut last = Vec::new();
    let (mut others, mut reasons) = (0, 0);
    for note in notes.kept().iter().rev().skip_while(|note| note.time > end) {
        // If the violation names no machine, skip the clients (`c1`, ...): they reconnect
        // constantly during an outage.
        let is_concerned = note.who == "all"
            || violation.who.contains(&note.who)
            || violation.who.is_empty() && !note.who.starts_with('c');
        let has_room = last.len() < EVENTS_MAX + reasons;
        if reasons < REASONS_MAX && concerned.is_reason(&note.who, &note.what) {
            last.push(note);
            reasons += 1;
        } else if has_room && note.who == "fault" {
            last.push(note);
        } else if has_room && is_concerned && others < EVENTS_MAX - FAULTS_MIN {
            last.push(note);
            others += 1;
        }
    }
    last.reverse();
    last
}
