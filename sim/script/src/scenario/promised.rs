//! The wordings that transcripts keep between releases. `expect no` takes only these, because a
//! line that can never appear would always pass.

use super::layout::{
    begins_with, escape_controls, first_word, parts, request_begins_with, split_once_unquoted,
};
use super::reply::printed_error_name;
use super::{ExpectedLine, ReadError, Scenario, What, machines, paths, requests};
use crate::fault::Fault;
use crate::names::{Machine, client_name};
use crate::words::{Words, numbered};
use zk_types::ZnodePath;

/// All but requests and faults. [`fits_word`] defines the placeholders.
const WORDINGS: [&str; 12] = [
    "all healed",
    "CLIENT sees NodeCreated|NodeDeleted|NodeDataChanged|NodeChildrenChanged PATH",
    "CLIENT is connected to SERVER",
    "CLIENT lost SERVER",
    "CLIENT has an expired session: it gave up",
    "CLIENT has closed its session",
    "SERVER expires the session of CLIENT",
    "SERVER is looking",
    "SERVER is joining SERVER",
    "SERVER is leading epoch N",
    "SERVER is following SERVER in epoch N",
    "SERVER synchronises SERVER by DIFF|TRUNC|SNAP",
];

/// Rejects the forbidden lines that could pass by mistake.
pub(super) fn check(scenario: &Scenario) -> Result<(), ReadError> {
    for line in scenario.expected_lines.iter().filter(|it| it.is_forbidden) {
        let why = unpromised(&line.text, scenario).or_else(|| impossible(line, scenario));
        if let Some(why) = why {
            return Err(ReadError {
                line: line.number,
                what: escape_controls(&format!("`{line}` {why}")),
            });
        }
    }
    Ok(())
}

fn unpromised(text: &str, scenario: &Scenario) -> Option<String> {
    let (subject, rest) = first_word(text);
    let (is_promised, names) = if is_request(text) {
        (is_scripted(text, scenario) || fits_request(rest), subject)
    } else if subject == "fault" {
        (Fault::beginnings().any(|it| fits(rest, &it)), rest)
    } else {
        (
            !text.is_empty() && WORDINGS.iter().any(|it| fits(text, it)),
            text,
        )
    };
    let mut named = names.split(' ').filter_map(machine);
    if let Some(name) = named.find_map(|it| machines::unknown(it, &scenario.script.knobs)) {
        return Some(format!(
            "always holds, because there is no {name}; correct the name, or the `ensemble` line"
        ));
    }
    (!is_promised).then(|| {
        "could pass by mistake, because no promised wording begins like that; use one from \
         \"Expected lines\" in docs/scenario-reference.md, such as `expect no s1 is leading`"
            .to_owned()
    })
}

/// Why this scenario cannot produce a line that is worded correctly.
fn impossible(line: &ExpectedLine, scenario: &Scenario) -> Option<String> {
    let text = &line.text;
    if line.is_request && !is_scripted(text, scenario) && !is_reply_to_scripted(text, scenario) {
        return Some(
            "always holds, because no line sends that request; write it as its line does, with \
             all its options"
                .to_owned(),
        );
    }
    if let Some(path) = paths::untouched(line, scenario) {
        return Some(format!(
            "always holds, because no request touches {path}; correct the path, and give a \
             sequential znode its ten digits"
        ));
    }
    let (subject, rest) = first_word(text);
    let client = numbered(subject, "c")
        .ok()
        .filter(|_| first_word(rest).0 == "sees")?;
    let path = line.event_path();
    (!paths::is_watched(client, path, scenario)).then(|| {
        let path = path.unwrap_or("any path");
        format!(
            "always holds, because no line sets a watch of {subject} on {path}; correct the path, \
             or add `watching` to a read"
        )
    })
}

pub(super) fn is_request(text: &str) -> bool {
    let (subject, rest) = first_word(text);
    fits_word(subject, "CLIENT") && fits_request(first_word(rest).0)
}

/// Whether the line of one of the scenario's requests begins like `text`, whatever its reply.
fn is_scripted(text: &str, scenario: &Scenario) -> bool {
    scenario.actions().iter().any(|(_, what)| match what {
        What::Ask { client, ask } => requests::print(ask).is_ok_and(|it| {
            request_begins_with(&format!("{} {it} ->", client_name(*client)), text)
        }),
        What::Do(_) => false,
    })
}

fn is_reply_to_scripted(text: &str, scenario: &Scenario) -> bool {
    split_once_unquoted(text, " -> ")
        .is_some_and(|(request, _)| is_scripted(&format!("{request} ->"), scenario))
}

/// Whether some request's line begins like `text`, after the client's name.
fn fits_request(text: &str) -> bool {
    let Some((request, reply)) = split_once_unquoted(text, " -> ") else {
        // One of these endings completes a request that lacks its arguments.
        let endings = ["", "null", "any", "r", "1", "\":\""];
        return split_once_unquoted(text, "->").is_none()
            && ["", "/"].iter().any(|path| {
                endings.iter().any(|ending| {
                    as_printed(&format!("{text} {path} {ending}"))
                        .is_some_and(|it| begins_with(&it, text))
                })
            });
    };
    let operations = match first_word(request) {
        ("multi" | "reads", rest) => parts(rest),
        _ => vec![request],
    };
    let replies = parts(reply);
    as_printed(request).is_some_and(|it| it == request)
        && replies.len() <= operations.len()
        && replies
            .iter()
            .zip(operations)
            .all(|(reply, it)| fits_reply(reply, first_word(it).0))
}

fn as_printed(request: &str) -> Option<String> {
    let words = &mut Words::of(request).ok()?;
    requests::print(&requests::read(words).ok()?).ok()
}

fn fits_reply(reply: &str, verb: &str) -> bool {
    let is_success = match verb {
        "close" | "auth" => return false,
        "create" => fits(reply, "created PATH"),
        "set" | "setacl" => fits(reply, "ok, version N"),
        "exists" => fits(reply, "exists, version N") || fits(reply, "does not exist"),
        "get" => fits_value(reply),
        "ls" | "page" | "ephemerals" | "getacl" | "whoami" => fits_list(reply),
        "count" => fits(reply, "N"),
        _ => reply == "ok",
    };
    is_success || fits(reply, "error NAME")
}

fn fits_value(reply: &str) -> bool {
    let (data, version) = split_once_unquoted(reply, ", ").unwrap_or((reply, ""));
    let read = Words::of(data).and_then(|mut words| requests::read_data(&mut words));
    read.is_ok_and(|it| requests::print_data(it.as_deref()) == data) && fits(version, "version N")
}

fn fits_list(reply: &str) -> bool {
    let is_name = |name: &str| !name.is_empty() && !name.contains([' ', ',', '"', ']']);
    let names = reply.strip_circumfix('[', ']');
    names.is_some_and(|names| {
        names.is_empty() || names.split(", ").is_sorted() && names.split(", ").all(is_name)
    })
}

/// Whether `text` is a beginning of the wording.
fn fits(text: &str, wording: &str) -> bool {
    let (mut words, mut patterns) = (text.split_whitespace().peekable(), wording.split(' '));
    while let Some(word) = words.next() {
        let Some(pattern) = patterns.next() else {
            return false;
        };
        let ends_before_mark =
            words.peek().is_none() && pattern.strip_suffix([',', ':']) == Some(word);
        if !ends_before_mark && !fits_word(word, pattern) {
            return false;
        }
    }
    true
}

fn fits_word(word: &str, pattern: &str) -> bool {
    match pattern {
        "SERVER" => matches!(machine(word), Some(Machine::Server(_))),
        "CLIENT" => matches!(machine(word), Some(Machine::Client(_))),
        "MACHINE" => machine(word).is_some(),
        "PATH" => ZnodePath::parse(word).is_ok(),
        "NAME" => printed_error_name(word).is_some(),
        "N" => word.parse::<u64>().is_ok_and(|it| it.to_string() == word),
        _ => pattern.split('|').any(|it| it == word),
    }
}

/// The server or client that transcripts call `word`. They never write `s01`.
fn machine(word: &str) -> Option<Machine> {
    let server = numbered(word, "s").map(Machine::Server);
    let machine = server.or(numbered(word, "c").map(Machine::Client));
    machine.ok().filter(|it| it.to_string() == word)
}
