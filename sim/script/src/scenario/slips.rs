//! Rejects the words of a stated reply or an expected line that would be taken as text by mistake.

use super::layout::{escape_controls, parts, strip_if_possible};
use super::{ExpectedLine, ReadError, Scenario, paths};
use crate::words::{Word, Words};

pub(super) fn check(scenario: &Scenario) -> Result<(), ReadError> {
    let named = paths::named(scenario);
    let is_within_a_name = named.iter().any(|it| it.path.contains(" within"));
    let in_deadline = |text: &str| deadline_slip(text).filter(|_| !is_within_a_name);
    let actions = scenario.actions();
    let in_replies = actions.iter().filter_map(|(line, _)| {
        let reply = &line.reply.as_ref()?.text;
        let why = in_deadline(reply).or_else(|| reply_slip(reply))?;
        Some((line.number, format!("`-> {reply}` {why}")))
    });
    let lines = &scenario.expected_lines;
    let in_lines = lines.iter().enumerate().filter_map(|(index, line)| {
        let why = in_deadline(&line.text).or_else(|| line_slip(line, &lines[..index]))?;
        Some((line.number, format!("`{line}` {why}")))
    });
    match in_replies.chain(in_lines).min() {
        Some((line, what)) => Err(ReadError {
            line,
            what: escape_controls(&what),
        }),
        None => Ok(()),
    }
}

/// `text` is what remains without a valid deadline.
fn deadline_slip(text: &str) -> Option<&'static str> {
    let mut words = Words::of(text).ok()?;
    while !words.accept("within") {
        words.next()?;
    }
    let is_time = |word: &str| word.starts_with(|it: char| it.is_ascii_digit() || it == '.');
    match words.next() {
        Some(Word::Plain(word)) if !is_time(&word) => None,
        _ => Some("has no valid deadline; end it with one, such as `within 1.5s` or `within 20ms`"),
    }
}

fn line_slip(line: &ExpectedLine, above: &[ExpectedLine]) -> Option<&'static str> {
    if line.within.is_some() && above.iter().all(|it| it.is_forbidden) {
        return Some(
            "has nothing to count its deadline from; put the `expect` line of its cause above \
             it, such as `expect fault crash s1`",
        );
    }
    if strip_if_possible(&line.text).is_some() {
        return Some("cannot be optional, as only an action can; delete `if possible`");
    }
    if line.is_request && Words::of(&line.text).is_err() {
        return Some("has invalid quoted data; write all of it, as the transcript prints it");
    }
    reply_slip(line.request_and_reply()?.1)
}

fn reply_slip(reply: &str) -> Option<&'static str> {
    let is_open =
        |part: &&str| part.starts_with('[') && !part.ends_with(']') && !part.contains("] or ");
    (parts(reply).iter().any(is_open))
        .then_some("has only the beginning of a list; write all its names, and end it with `]`")
}

/// Whether the text after a `->` that has no spaces around it was meant as a reply.
pub(super) fn looks_like_a_reply(text: &str) -> bool {
    let words = ["created", "does", "error", "exists", "no", "null", "ok"];
    let first = text.split([' ', ',', ':']).next().unwrap_or_default();
    words.contains(&first) || first.starts_with(['"', '[']) || first.parse::<u64>().is_ok()
}
