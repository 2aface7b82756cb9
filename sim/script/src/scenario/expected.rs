//! An `expect` statement that names a line of the transcript.

use super::layout::{first_word, with_single_spaces};
use crate::words::numbered;

/// The subjects of a transcript's lines, apart from servers and clients.
const SUBJECTS: [&str; 4] = ["all", "fault", "operator", "skipped"];

#[derive(Clone, Debug, Eq)]
pub struct ExpectedLine {
    /// Where the statement is in its file, counted from 1.
    pub number: usize,
    /// The beginning of the transcript's line, without its time.
    pub text: String,
}

/// A scenario stays the same if its file is laid out differently.
impl PartialEq for ExpectedLine {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl ExpectedLine {
    /// `None` if no line of a transcript can begin like `text`.
    pub(super) fn read(number: usize, text: &str) -> Option<Self> {
        let (subject, _) = first_word(text);
        let is_machine = numbered(subject, "s").is_ok() || numbered(subject, "c").is_ok();
        (is_machine || SUBJECTS.contains(&subject)).then(|| ExpectedLine {
            number,
            text: with_single_spaces(text),
        })
    }

    /// Only whole words match, so `version 1` is not found in `version 12`, nor `/a` in `/a/b`.
    pub fn matches(&self, line: &str) -> bool {
        with_single_spaces(line)
            .strip_prefix(&self.text)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', ',', ':']))
    }
}
