//! The reply that a request states, and the names of errors in replies.

use super::layout::{begins_with, parts, split_unquoted, with_single_spaces};
use crate::words::{Parsed, Time, Word, Words, duration, invalid};
use client_core::{ClientError, PartError};
use core::fmt;
use sim_environment::Micros;
use zk_types::ErrorCode;

const NO_REPLY: &str = "no reply";

/// The beginning of the reply that a request must get in time, or `no reply`. It may have
/// several, with `or` between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatedReply {
    pub(super) text: String,
    /// How long after the request its deadline is. Without this, the deadline is `faults end`.
    pub within: Option<Micros>,
}

impl StatedReply {
    /// `text` is what follows the `->`. Only its last two words can be a deadline.
    pub(super) fn read(text: &str) -> Parsed<Self> {
        let (text, within) = match split_within(text)? {
            Some((reply, Ok(time))) => (reply, Some(time)),
            Some((_, Err(_))) | None => (text, None),
        };
        if text.is_empty() {
            return invalid("expected a reply after `->`, such as `ok` or `no reply`");
        }
        let text = with_single_spaces(text);
        Ok(StatedReply { text, within })
    }

    /// Why an ending that looks like a deadline is none.
    pub(super) fn warning(&self) -> Option<String> {
        let error = split_within(&self.text).ok()??.1.err()?;
        Some(format!(
            "this `within` is part of the reply, not a deadline: {error}"
        ))
    }

    /// `reply` is the transcript's text after `-> `, or `None` if none came in time.
    pub fn matches(&self, reply: Option<&str>) -> bool {
        // A path or a list may have an `or` of its own, so the whole text counts too.
        let mut stated = self.alternatives().into_iter().chain([&*self.text]);
        match reply.map(with_single_spaces) {
            Some(reply) => stated.any(|it| reply_begins_with(&reply, it)),
            None => stated.any(|it| it == NO_REPLY),
        }
    }

    fn alternatives(&self) -> Vec<&str> {
        split_unquoted(&self.text, " or ")
    }
}

/// If the last two words are an unquoted `within` and another, returns the text before them and the
/// last one as a time.
fn split_within(text: &str) -> Parsed<Option<(&str, Parsed<Micros>)>> {
    let words = &mut Words::of(text)?;
    while let (Some(at), Some(word)) = (words.offset(), words.next()) {
        let rest = &mut words.clone();
        if word == Word::Plain("within".to_owned())
            && let Some(Word::Plain(time)) = rest.next()
            && rest.is_at_end()
        {
            return Ok(Some((text[..at].trim_end(), duration(&time))));
        }
    }
    Ok(None)
}

impl fmt::Display for StatedReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.within
            .map_or(Ok(()), |time| write!(f, " within {}", Time(time)))
    }
}

/// Each part of a multi may be cut short, so that no file needs to quote an error's message.
pub(super) fn reply_begins_with(reply: &str, beginning: &str) -> bool {
    let (seen, stated) = (parts(reply), parts(beginning));
    stated.len() <= seen.len()
        && (seen.iter().zip(stated)).all(|(seen, stated)| part_begins_with(seen, stated))
}

fn part_begins_with(seen: &str, stated: &str) -> bool {
    // A name may contain spaces and punctuation, so only the end of the reply ends a path or a list.
    if stated.starts_with("created ") || stated.starts_with('[') {
        return seen == stated;
    }
    let stated = &with_printed_error_name(stated);
    begins_with(seen, stated) || begins_with(&without_error_name(seen), stated)
}

/// Whether the request, or one of its parts, has failed or got no reply.
pub(super) fn is_failure(reply: &str) -> bool {
    reply == NO_REPLY || parts(reply).iter().any(|it| begins_with(it, "error"))
}

fn with_printed_error_name(part: &str) -> String {
    let named = part.strip_prefix("error ").and_then(|rest| {
        let (word, message) = rest.split_at(rest.find(':').unwrap_or(rest.len()));
        Some(format!("error {}{message}", printed_error_name(word)?))
    });
    named.unwrap_or_else(|| part.to_owned())
}

/// The files of earlier releases expect `error: MESSAGE`.
fn without_error_name(part: &str) -> String {
    match part
        .strip_prefix("error ")
        .and_then(|it| it.split_once(':'))
    {
        Some((_, message)) => format!("error:{message}"),
        None => part.to_owned(),
    }
}

/// ZooKeeper's name for an error, or the client's own if ZooKeeper has none.
pub fn error_name(error: ClientError) -> String {
    let name = match error {
        ClientError::Server(code) => return format!("{code:?}"),
        ClientError::Path(_) | ClientError::Recipe(_) => "BadArguments",
        ClientError::SessionExpired => "SessionExpired",
        ClientError::AuthFailed => "AuthFailed",
        ClientError::ConnectionLoss => "ConnectionLoss",
        ClientError::Closed => "Closed",
        ClientError::TooLong { .. } => "TooLong",
        ClientError::TooManyRequests { .. } => "TooManyRequests",
        ClientError::UnknownCode(_) => "UnknownCode",
    };
    name.to_owned()
}

/// The name of the error of one part of a multi.
pub fn part_error_name(error: PartError) -> String {
    match error {
        PartError::RolledBack => "RolledBack".to_owned(),
        PartError::Failed(code) => error_name(ClientError::Server(code)),
    }
}

/// The name that transcripts have for an error. `word` is that name, or the name of ZooKeeper's
/// exception or of its constant in `KeeperException.Code`.
pub(super) fn printed_error_name(word: &str) -> Option<String> {
    let word = match word {
        "InvalidACL" => "InvalidAcl",
        "SessionClosedRequireAuth" => "SessionClosedRequireSaslAuth",
        _ => word,
    };
    let without_code = [
        "ConnectionLoss",
        "Closed",
        "TooLong",
        "TooManyRequests",
        "UnknownCode",
        "RolledBack",
    ];
    let with_code = ErrorCode::ALL.map(|code| error_name(ClientError::Server(code)));
    let mut names = with_code.into_iter().chain(without_code.map(str::to_owned));
    names.find(|name| name == word || name.to_uppercase() == word)
}
