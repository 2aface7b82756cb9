//! Handles hand-edited text: invisible characters and common mistakes.

use std::fmt::Write;
use text_file::is_invisible;

/// The text with an escape for every invisible character.
pub(super) fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if is_invisible(character) || character == '\u{a0}' {
            write!(shown, "{}", character.escape_unicode())
                .expect("writing to a string cannot fail");
        } else {
            shown.push(character);
        }
    }
    shown
}

/// As [`visible`], but only the start of a text that may come from a wrong file.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(80) {
        Some((end, _)) => visible(&text[..end]) + "…",
        None => visible(text),
    }
}

/// A hint if the value uses syntax that properties files lack: trailing comments, quotes or
/// variables.
pub fn syntax_hint(value: &str) -> Option<&'static str> {
    let is_quoted =
        |quote: char| value.len() > 1 && value.starts_with(quote) && value.ends_with(quote);
    if value.contains(" #") || value.contains("\t#") {
        Some("a comment must be on its own line")
    } else if is_quoted('"') || is_quoted('\'') {
        Some("quotes become part of the value; remove them")
    } else if value.contains("${") || value.contains("$(") || value.starts_with('$') {
        Some("variables are not expanded; write the value itself")
    } else {
        None
    }
}

/// The hint of [`syntax_hint`] in parentheses, to append to a message.
pub(super) fn hint(value: &str) -> String {
    let hint = syntax_hint(value);
    hint.map_or_default(|hint| format!(" ({hint})"))
}

/// As [`syntax_hint`], for the path of a directory.
pub(crate) fn path_syntax_hint(path: &str) -> Option<&'static str> {
    let has_drive = matches!(path.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic());
    if path.starts_with('~') {
        Some("`~` is not expanded; write an absolute path")
    } else if has_drive {
        Some("this looks like a Windows path")
    } else if is_placeholder(path) {
        Some("it contains a template placeholder; write the real path")
    } else {
        syntax_hint(path)
    }
}

/// Whether a path contains a template placeholder or a Windows variable.
fn is_placeholder(path: &str) -> bool {
    let is_within = |before: char, after: char| {
        let rest = path.split_once(before).map(|(_, rest)| rest);
        rest.and_then(|rest| rest.split_once(after))
            .is_some_and(|(name, _)| !name.is_empty() && !name.contains('/'))
    };
    path.contains("{{") || is_within('<', '>') || is_within('%', '%') || is_within('@', '@')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_leave_placeholders_and_directories_may_have_odd_names() {
        for path in ["%DATA%/zk", "{{ data_dir }}", "/srv/<name>", "@DATADIR@"] {
            assert!(path_syntax_hint(path).is_some(), "{path}");
        }
        for path in ["/srv/100%", "/srv/a@b/c@d", "/srv/a<b", "/srv/{a}"] {
            assert_eq!(path_syntax_hint(path), None, "{path}");
        }
    }

    #[test]
    fn an_excerpt_is_short() {
        assert_eq!(excerpt("a\0"), "a\\u{0}");
        assert_eq!(excerpt(&"\u{e9}".repeat(81)), "\u{e9}".repeat(80) + "…");
    }

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(visible("data\u{200b}Dir\u{a0}"), "data\\u{200b}Dir\\u{a0}");
    }
}
