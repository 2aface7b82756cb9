//! An `expect` statement that names a line of the transcript.

use super::layout::{
    begins_with, first_word, request_begins_with, split_once_unquoted, with_single_spaces,
};
use super::promised::is_request;
use super::reply::{is_failure, reply_begins_with};
use crate::words::{Time, duration, numbered};
use core::fmt;
use sim_environment::Micros;

/// The subjects of a transcript's lines, apart from servers and clients.
const SUBJECTS: [&str; 4] = ["all", "fault", "operator", "skipped"];

#[derive(Clone, Debug, Eq)]
pub struct ExpectedLine {
    /// Where the statement is in its file, counted from 1.
    pub number: usize,
    /// The beginning of the transcript's line, without its time.
    pub text: String,
    /// Whether the statement is `expect no`.
    pub is_forbidden: bool,
    /// How long after the match of the required line above it the line must, or must not, appear.
    pub within: Option<Micros>,
    /// Whether the text is a client's request, with or without its reply.
    pub(super) is_request: bool,
}

/// A scenario stays the same if its file is laid out differently.
impl PartialEq for ExpectedLine {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
            && self.is_forbidden == other.is_forbidden
            && self.within == other.within
    }
}

impl fmt::Display for ExpectedLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let no = if self.is_forbidden { "no " } else { "" };
        write!(f, "expect {no}{}", self.text)?;
        self.within
            .map_or(Ok(()), |time| write!(f, " within {}", Time(time)))
    }
}

impl ExpectedLine {
    /// `None` if `text` begins neither with `no` nor like a line of a transcript.
    pub(super) fn read(number: usize, text: &str) -> Option<Self> {
        let (first, rest) = first_word(text);
        let is_forbidden = first == "no";
        let is_machine = numbered(first, "s").is_ok() || numbered(first, "c").is_ok();
        if !is_forbidden && !is_machine && !SUBJECTS.contains(&first) {
            return None;
        }
        let text = with_single_spaces(if is_forbidden { rest } else { text });
        let deadline = text.rsplit_once(" within ");
        let deadline = deadline.and_then(|(text, time)| Some((text, duration(time).ok()?)));
        let (before, within) = deadline.unzip();
        let text = before.unwrap_or(&text);
        Some(ExpectedLine {
            number,
            text: text.to_owned(),
            is_forbidden,
            within,
            is_request: is_request(text),
        })
    }

    /// Whether a line of the transcript begins with these words. A request that is required without
    /// a reply must have succeeded.
    pub fn matches(&self, line: &str) -> bool {
        let line = with_single_spaces(line);
        if self.event_path().is_some() {
            return line == self.text;
        }
        if !self.is_request {
            return begins_with(&line, &self.text);
        }
        let Some((request, reply)) = split_once_unquoted(&line, " -> ") else {
            return false;
        };
        match self.request_and_reply() {
            Some((own, stated)) => own == request && reply_begins_with(reply, stated),
            None => {
                request_begins_with(&format!("{request} ->"), &self.text)
                    && (self.is_forbidden || !is_failure(reply))
            }
        }
    }

    /// Whether it is a request without a reply.
    pub fn lacks_reply(&self) -> bool {
        self.is_request && self.request_and_reply().is_none()
    }

    /// Whether it requires this line of the transcript, and says what the reply in it is.
    pub fn states_reply_in(&self, line: &str) -> bool {
        !self.is_forbidden && self.request_and_reply().is_some() && self.matches(line)
    }

    /// The texts before and after the `->`.
    pub(super) fn request_and_reply(&self) -> Option<(&str, &str)> {
        split_once_unquoted(&self.text, " -> ").filter(|_| self.is_request)
    }

    /// The path in `CLIENT sees KIND PATH`.
    pub(super) fn event_path(&self) -> Option<&str> {
        let (client, event) = self.text.split_once(" sees ")?;
        numbered(client, "c").ok()?;
        Some(event.split_once(' ')?.1)
    }
}
