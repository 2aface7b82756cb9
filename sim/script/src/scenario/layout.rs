//! Splits a scenario's line at its spaces, its comment and its `if possible`.

/// The line without its comment. A `#` is data within quotes, or within a word such as the
/// connection `c1->s2:client#3`.
pub fn without_comment(line: &str) -> &str {
    let (mut is_quoted, mut before) = (false, ' ');
    let mut letters = line.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' if is_quoted => drop(letters.next()),
            '"' if is_quoted => is_quoted = false,
            // A string begins a word, or is part of a JSON value.
            '"' => is_quoted = before.is_whitespace() || "{[,:=".contains(before),
            '#' if !is_quoted && (before.is_whitespace() || before == '"') => {
                return line[..at].trim();
            }
            _ => {}
        }
        before = letter;
    }
    line.trim()
}

/// The text with one space between its words. Spaces within quotes are data.
pub(super) fn with_single_spaces(text: &str) -> String {
    let (mut result, mut is_quoted) = (String::new(), false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        if is_quoted || !letter.is_whitespace() {
            result.push(letter);
        } else if !result.ends_with(' ') {
            result.push(' ');
        }
        match letter {
            '\\' if is_quoted => result.extend(letters.next()),
            '"' => is_quoted = !is_quoted,
            _ => {}
        }
    }
    result
}

/// The first word, and the text after it.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    let text = text.trim();
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

/// The action before a final `if possible`, if the text ends so.
pub(super) fn strip_if_possible(text: &str) -> Option<&str> {
    ["possible", "if"].into_iter().try_fold(text, |text, word| {
        let (rest, last) = text.trim_end().rsplit_once(char::is_whitespace)?;
        (last == word).then_some(rest)
    })
}

/// Splits at the first `separator` that is not within quotes.
pub(super) fn split_once_unquoted<'t>(
    text: &'t str,
    separator: &str,
) -> Option<(&'t str, &'t str)> {
    let mut is_quoted = false;
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        if !is_quoted && let Some(rest) = text[at..].strip_prefix(separator) {
            return Some((&text[..at], rest));
        }
        match letter {
            '\\' if is_quoted => drop(letters.next()),
            '"' => is_quoted = !is_quoted,
            _ => {}
        }
    }
    None
}

/// The parts of a multi, or of its reply. Any other request or reply has one part.
pub(super) fn parts(mut text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    while let Some((part, rest)) = split_once_unquoted(text, " ; ") {
        parts.push(part);
        text = rest;
    }
    parts.push(text);
    parts
}

/// Only whole words match, so `version 1` is not found in `version 12`, nor `/a` in `/a/b`.
pub(super) fn begins_with(text: &str, beginning: &str) -> bool {
    text.strip_prefix(beginning).is_some_and(|rest| {
        rest.is_empty() || rest.starts_with([' ', ',', ':']) || rest.starts_with("; ")
    })
}

/// Makes control characters visible, so that a terminal does not act on them.
pub fn escape_controls(text: &str) -> String {
    let mut escaped = String::new();
    for letter in text.chars() {
        if letter.is_control() {
            escaped.extend(letter.escape_default());
        } else {
            escaped.push(letter);
        }
    }
    escaped
}
