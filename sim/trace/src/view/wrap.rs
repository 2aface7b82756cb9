//! Fits labels into a given number of characters.

use std::borrow::Cow;
use textwrap::{Options, WordSplitter};

/// A label takes at most this many lines.
const LINES_MAX: usize = 6;

/// Breaks a text into lines, at spaces where possible.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let text = text.replace(char::is_control, " ");
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    let lines = textwrap::wrap(&text, options).into_iter();
    let mut lines: Vec<String> = lines.map(Cow::into_owned).collect();
    if lines.len() > LINES_MAX {
        lines.truncate(LINES_MAX);
        lines[LINES_MAX - 1] = truncate(&format!("{}…", lines[LINES_MAX - 1]), width);
    }
    lines
}

pub(super) fn truncate(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let kept: String = text.chars().take(width.saturating_sub(1)).collect();
    kept + "…"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_breaks_at_spaces_or_within_a_long_word() {
        assert_eq!(wrap("get /a /länger", 6), ["get /a", "/länge", "r"]);
        assert_eq!(wrap(&"a".repeat(99), 3)[LINES_MAX - 1..], ["aa…"]);
    }
}
