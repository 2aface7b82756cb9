//! Java properties files, read as `java.util.Properties` reads them.

use std::ops::Range;
use text_file::{Unreadable, UnreadableLine, as_utf8, check_line, decode, trim};

/// A property, with the number of its first line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// Counted from 1.
    pub line: usize,
    /// The name, unescaped.
    pub key: String,
    /// The value, unescaped, with white space at its end.
    pub value: String,
}

/// Why a file is not a properties file. No message quotes the line, which may hold a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PropertiesError {
    /// A malformed `\u` escape, in the property that starts at this line.
    #[error("line {0}: \\u must be followed by four hexadecimal digits")]
    Escape(usize),
    /// A key or a value that did not decode.
    #[error("{0}{advice}", advice = escape_advice(.0.cause))]
    Unreadable(#[from] UnreadableLine),
}

/// Apache reads the file as Latin-1, so only an escape means the same to both servers.
fn escape_advice(cause: Unreadable) -> &'static str {
    match cause {
        Unreadable::Undecodable => {
            ", or spell each Latin-1 character with \\uXXXX, which Apache ZooKeeper also reads"
        }
        Unreadable::Nul => "",
    }
}

/// Reads a whole file, in order and with duplicates.
///
/// # Errors
/// When a key or a value did not decode or has a NUL, or a `\u` escape is malformed.
pub fn parse_properties(bytes: &[u8]) -> Result<Vec<Property>, PropertiesError> {
    let text = decode(bytes);
    let natural: Vec<&str> = text.split('\n').collect();
    let mut properties = Vec::new();
    for (span, logical) in logical_lines(&text) {
        let line = span.start;
        // Joined files have a byte-order mark in the middle, and a comment may follow it.
        if !trim(&logical).starts_with(['#', '!']) {
            for number in span {
                check_line(number, natural[number - 1])?;
            }
        }
        let (key, value) = split(&logical);
        let unescape = |text| unescape(text).ok_or(PropertiesError::Escape(line));
        properties.push(Property {
            line,
            key: unescape(key)?,
            value: unescape(value)?,
        });
    }
    Ok(properties)
}

/// Removes the properties that start at the `removed` lines, and appends `added`, each of which is
/// `key=value`. The kept lines are copied as bytes, except that UTF-16 becomes UTF-8.
pub(crate) fn edit(bytes: &[u8], removed: &[usize], added: &[String]) -> Vec<u8> {
    let spans = logical_lines(&decode(bytes))
        .into_iter()
        .map(|(span, _)| span);
    let removed: Vec<_> = spans.filter(|span| removed.contains(&span.start)).collect();
    let mut edited = Vec::new();
    for (number, line) in (1..).zip(natural_lines(&as_utf8(bytes))) {
        if !removed.iter().any(|span| span.contains(&number)) {
            edited.extend(line.iter().chain(b"\n"));
        }
    }
    if edited.ends_with(b"\\\n") {
        // Otherwise the first new line could continue the last value.
        edited.push(b'\n');
    }
    let is_unicode = is_unicode(bytes);
    for line in added {
        edited.extend(escape(line, is_unicode).bytes().chain(*b"\n"));
    }
    edited
}

/// Whether even the comments decode. Releases up to 0.1.12 read any other file as Latin-1.
pub(crate) fn is_unicode(bytes: &[u8]) -> bool {
    str::from_utf8(&as_utf8(bytes)).is_ok()
}

/// Escapes only what would not be read back, because scripts also read these files.
pub(crate) fn escape(line: &str, is_unicode: bool) -> String {
    let mut escaped = String::new();
    for character in line.chars() {
        let is_special = matches!(character, '\\' | char::REPLACEMENT_CHARACTER);
        if !is_special && !character.is_control() && (is_unicode || character.is_ascii()) {
            escaped.push(character);
        } else {
            let mut units = [0; 2];
            let units = character.encode_utf16(&mut units).iter();
            escaped.extend(units.map(|unit| format!("\\u{unit:04x}")));
        }
    }
    escaped
}

/// Lines that are neither blank nor comments, with continuations joined to them, and their numbers.
fn logical_lines(text: &str) -> Vec<(Range<usize>, String)> {
    let mut logical: Vec<(Range<usize>, String)> = Vec::new();
    let mut continues = false;
    for (number, natural) in (1..).zip(text.split('\n')) {
        let content = natural.trim_start_matches(is_white);
        if !continues && (content.is_empty() || content.starts_with(['#', '!'])) {
            continue;
        }
        let slashes = content.len() - content.trim_end_matches('\\').len();
        let has_continuation = slashes % 2 == 1;
        let content = if has_continuation {
            &content[..content.len() - 1]
        } else {
            content
        };
        match logical.last_mut() {
            Some((span, line)) if continues => {
                span.end += 1;
                line.push_str(content);
            }
            _ => logical.push((number..number + 1, content.to_owned())),
        }
        continues = has_continuation;
    }
    logical.retain(|(_, line)| !line.is_empty());
    logical
}

/// Lines as Java ends them: by `\n`, `\r` or both. Empty lines at the end are left out.
fn natural_lines(bytes: &[u8]) -> Vec<&[u8]> {
    let lines = bytes.split(|byte| *byte == b'\n');
    let lines = lines.map(|line| line.trim_suffix(b"\r"));
    let mut lines = Vec::from_iter(lines.flat_map(|line| line.split(|byte| *byte == b'\r')));
    while lines.pop_if(|line| line.is_empty()).is_some() {}
    lines
}

/// The key ends at the first separator that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|character| {
        let ends = !escaped && (is_white(character) || is_separator(character));
        escaped = character == '\\' && !escaped;
        ends
    });
    let Some(end) = end else { return (line, "") };
    let rest = line[end..].trim_start_matches(is_white);
    let rest = rest.trim_prefix(is_separator);
    (&line[..end], rest.trim_start_matches(is_white))
}

/// `None` when a `\u` is malformed. An escape is a UTF-16 unit: a character may need two escapes.
fn unescape(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let literal = match character {
            '\\' => match characters.next() {
                None => break,
                Some('u') => {
                    units.push(unit(&mut characters)?);
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
            },
            other => other,
        };
        units.extend_from_slice(literal.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

/// Parses the four digits after `\u`.
fn unit(characters: &mut std::str::Chars<'_>) -> Option<u16> {
    let mut value = 0;
    for _ in 0..4 {
        let digit = characters.next()?.to_digit(16)?;
        value = value * 16 + u16::try_from(digit).expect("a hexadecimal digit is small");
    }
    Some(value)
}

fn is_white(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\u{c}')
}

fn is_separator(character: char) -> bool {
    matches!(character, '=' | ':')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(usize, String, String)> {
        let properties = parse_properties(text.as_bytes()).unwrap();
        properties
            .into_iter()
            .map(|found| (found.line, found.key, found.value))
            .collect()
    }

    fn one(text: &str) -> (String, String) {
        let mut all = read(text);
        assert_eq!(all.len(), 1, "{all:?}");
        let (_, key, value) = all.remove(0);
        (key, value)
    }

    fn pair(key: &str, value: &str) -> (String, String) {
        (key.to_owned(), value.to_owned())
    }

    #[test]
    fn the_three_separators_mean_the_same() {
        for text in [
            "a=b",
            "a:b",
            "a b",
            "a = b",
            "a : b",
            "  a\t=\tb",
            "a  b",
            "a\u{c}b",
        ] {
            assert_eq!(one(text), pair("a", "b"), "{text:?}");
        }
    }

    #[test]
    fn only_the_first_separator_separates() {
        assert_eq!(one("server.1=h:2:3"), pair("server.1", "h:2:3"));
        assert_eq!(one("a == b"), pair("a", "= b"));
        assert_eq!(one("a b = c"), pair("a", "b = c"));
        assert_eq!(one("=b"), pair("", "b"));
    }

    #[test]
    fn a_key_alone_has_an_empty_value() {
        assert_eq!(one("a"), pair("a", ""));
        assert_eq!(one("a="), pair("a", ""));
    }

    #[test]
    fn comments_and_blank_lines_are_skipped_and_lines_counted() {
        let text = "# one\n\n  ! three\n \t\na=1\r\nb=2\rc=3 # not a comment";
        let found = read(text);
        let expected = [(5, "a", "1"), (6, "b", "2"), (7, "c", "3 # not a comment")];
        let expected = expected.map(|(line, k, v)| (line, k.to_owned(), v.to_owned()));
        assert_eq!(found, expected);
    }

    #[test]
    fn a_backslash_at_the_end_joins_lines_and_drops_the_indent() {
        assert_eq!(one("a=one,\\\n    two"), pair("a", "one,two"));
        assert_eq!(one("a=one\\\n# two"), pair("a", "one# two"));
        assert_eq!(read("a=one\\\n\nb").len(), 2);
        assert_eq!(read("a=one\\\\\nb=2").len(), 2);
        assert_eq!(one("a=one\\"), pair("a", "one"));
        assert_eq!(read("\\\n\nb").len(), 1);
    }

    #[test]
    fn escapes_are_resolved_in_keys_and_values() {
        assert_eq!(one("a\\=b=c"), pair("a=b", "c"));
        assert_eq!(one("a\\ b c"), pair("a b", "c"));
        assert_eq!(one("a=\\t\\n\\r\\f\\\\\\q"), pair("a", "\t\n\r\u{c}\\q"));
        assert_eq!(one("a=\\u00e9\\uD83D\\ude00"), pair("a", "\u{e9}\u{1f600}"));
    }

    #[test]
    fn windows_paths_lose_their_backslashes_as_in_java() {
        assert_eq!(one("dataDir=C:\\zk\\data"), pair("dataDir", "C:zkdata"));
    }

    #[test]
    fn a_malformed_unicode_escape_names_its_line() {
        for text in ["\n\na=\\u12", "\n\na=\\u12g4", "\n\na\\u=1"] {
            let error = parse_properties(text.as_bytes()).unwrap_err();
            assert_eq!(error, PropertiesError::Escape(3), "{text:?}");
        }
    }

    #[test]
    fn an_accent_is_in_utf_8_in_marked_utf_16_or_an_escape() {
        for bytes in [&b"a=\\u00e9"[..], b"a=\xc3\xa9", b"\xff\xfea\0=\0\xe9\0"] {
            assert_eq!(parse_properties(bytes).unwrap()[0].value, "\u{e9}");
        }
    }

    #[test]
    fn white_space_at_the_end_of_a_value_is_kept() {
        assert_eq!(one("a=b  "), pair("a", "b  "));
    }

    #[test]
    fn an_edit_copies_the_kept_lines_as_bytes() {
        for mark in [&b""[..], b"\xef\xbb\xbf"] {
            let file = [mark, b"# \x80\x96\xd6\xd0\0\r\na=\\\r 1\rb=\xc3\xa9\n\n"].concat();
            let edited = edit(&file, &[2], &["c=\u{e9}".to_owned()]);
            assert_eq!(edited, b"# \x80\x96\xd6\xd0\0\nb=\xc3\xa9\nc=\\u00e9\n");
        }
    }

    #[test]
    fn what_an_edit_adds_is_never_refused() {
        let edited = edit(b"", &[], &["a=\0\u{fffd}".to_owned()]);
        assert_eq!(parse_properties(&edited).unwrap()[0].value, "\0\u{fffd}");
    }
}
