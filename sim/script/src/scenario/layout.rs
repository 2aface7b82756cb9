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
pub(crate) fn parts(text: &str) -> Vec<&str> {
    split_unquoted(text, " ; ")
}

pub(super) fn split_unquoted<'t>(mut text: &'t str, separator: &str) -> Vec<&'t str> {
    let mut parts = Vec::new();
    while let Some((part, rest)) = split_once_unquoted(text, separator) {
        parts.push(part);
        text = rest;
    }
    parts.push(text);
    parts
}

/// Only whole words, paths and values match. So `version 1` is not found in `version 12`, `/a` not
/// in `/a/b` or `/a:1`, and `"x"` not in `"x" times 40`.
pub(super) fn begins_with(text: &str, beginning: &str) -> bool {
    let Some(rest) = text.strip_prefix(beginning) else {
        return false;
    };
    if beginning.ends_with('"') && rest.starts_with(" times ") {
        return false;
    }
    let last_word = beginning.rsplit(' ').next().unwrap_or_default();
    let (attached, _) = rest.split_once(' ').unwrap_or((rest, ""));
    match attached {
        "" | "," | ":" | ";" => true,
        _ => attached.starts_with([',', ':']) && !last_word.starts_with('/'),
    }
}

/// A request has no punctuation of its own, so a comma or a colon in it is part of a path.
pub(super) fn request_begins_with(request: &str, beginning: &str) -> bool {
    begins_with(request, beginning) && !request[beginning.len()..].starts_with([',', ':', ';'])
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
