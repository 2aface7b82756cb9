//! An `expect` statement that names a line of the transcript.

use super::layout::{begins_with, first_word, split_once_unquoted, with_single_spaces};
use super::reply::reply_begins_with;
use crate::words::numbered;
use core::fmt;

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
}

/// A scenario stays the same if its file is laid out differently.
impl PartialEq for ExpectedLine {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && self.is_forbidden == other.is_forbidden
    }
}

impl fmt::Display for ExpectedLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let no = if self.is_forbidden { "no " } else { "" };
        write!(f, "expect {no}{}", self.text)
    }
}

impl ExpectedLine {
    /// `None` if `text` begins neither with `no` nor like a line of a transcript.
    pub(super) fn read(number: usize, text: &str) -> Option<Self> {
        let (first, rest) = first_word(text);
        let is_forbidden = first == "no";
        let is_machine = numbered(first, "s").is_ok() || numbered(first, "c").is_ok();
        (is_forbidden || is_machine || SUBJECTS.contains(&first)).then(|| ExpectedLine {
            number,
            text: with_single_spaces(if is_forbidden { rest } else { text }),
            is_forbidden,
        })
    }

    /// Whether a line of the transcript begins with these words.
    pub fn matches(&self, line: &str) -> bool {
        let line = with_single_spaces(line);
        begins_with(&line, &self.text)
            || split_once_unquoted(&self.text, " -> ").is_some_and(|(request, stated)| {
                let reply = line
                    .strip_prefix(request)
                    .and_then(|it| it.strip_prefix(" -> "));
                reply.is_some_and(|reply| reply_begins_with(reply, stated))
            })
    }
}
