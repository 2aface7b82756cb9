//! Splits a scenario's line at its spaces, its comment and its `if possible`.

/// The line without its comment. A `#` is data within quotes, or within a word such as the
/// connection `c1->s2:client#3`.
pub(super) fn without_comment(line: &str) -> &str {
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
