//! Turns bytes into text, and refuses the parts that did not decode.

use encoding_rs::{Encoding, UTF_8};
use std::borrow::Cow;

/// Why a key, a value or a command is refused. No message quotes the text, which may be a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The text has U+FFFD, which stands for bytes that did not decode.
    #[error("the text is not UTF-8, or has U+FFFD; save the file as UTF-8")]
    Undecodable,
    /// The text has a NUL.
    #[error(
        "the text has a NUL character, as in UTF-16 without a byte-order mark; save the file as UTF-8"
    )]
    Nul,
}

/// A refused line of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct UnreadableLine {
    /// Counted from 1.
    pub line: usize,
    /// What is wrong with it.
    pub cause: Unreadable,
}

/// Decodes a whole file, with U+FFFD for invalid bytes. Every LF, CRLF or CR becomes an LF.
pub fn decode(bytes: &[u8]) -> String {
    let (text, ..) = UTF_8.decode(bytes);
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Removes a byte-order mark, and converts UTF-16 to UTF-8. All other bytes stay as they are, for a
/// file that may be binary or that is to be rewritten.
pub fn as_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    match Encoding::for_bom(bytes) {
        None => bytes.into(),
        Some((encoding, mark)) if encoding == UTF_8 => bytes[mark..].into(),
        Some(_) => decode(bytes).into_bytes().into(),
    }
}

/// Checks decoded text that is not a comment.
///
/// # Errors
/// If it has a NUL or U+FFFD.
pub fn check(text: &str) -> Result<(), Unreadable> {
    // UTF-16 without a mark may have both, and the NUL tells more about it.
    if text.contains('\0') {
        Err(Unreadable::Nul)
    } else if text.contains(char::REPLACEMENT_CHARACTER) {
        Err(Unreadable::Undecodable)
    } else {
        Ok(())
    }
}

/// As [`check`], for text from the line with the number `line`.
///
/// # Errors
/// If it has a NUL or U+FFFD.
pub fn check_line(line: usize, text: &str) -> Result<(), UnreadableLine> {
    check(text).map_err(|cause| UnreadableLine { line, cause })
}

/// The lines of a list with their numbers, except blank lines and those that start with `#`.
///
/// # Errors
/// The first line that is not a comment and fails [`check`].
pub fn entries(text: &str) -> Result<Vec<(usize, &str)>, UnreadableLine> {
    let mut entries = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        if !trim(line).starts_with('#') {
            check_line(number, line)?;
            entries.push((number, line));
        }
    }
    entries.retain(|(_, line)| !trim(line).is_empty());
    Ok(entries)
}

/// The text without white space, control characters and invisible characters at both ends.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|character: char| character.is_whitespace() || is_invisible(character))
}

/// Whether an editor shows nothing for the character.
pub fn is_invisible(character: char) -> bool {
    let is_format = matches!(
        character,
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
    );
    character.is_control() || is_format
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The text in UTF-8, and in both byte orders of UTF-16.
    pub(crate) fn encodings(text: &str) -> [Vec<u8>; 3] {
        let units = || text.encode_utf16();
        let little = units().map(u16::swap_bytes).flat_map(u16::to_be_bytes);
        let big = units().flat_map(u16::to_be_bytes);
        [text.as_bytes().to_vec(), little.collect(), big.collect()]
    }

    #[test]
    fn a_mark_selects_the_encoding() {
        for bytes in encodings("\u{feff}donn\u{e9}es\n") {
            assert_eq!(decode(&bytes), "donn\u{e9}es\n");
            assert_eq!(*as_utf8(&bytes), *"donn\u{e9}es\n".as_bytes());
        }
    }

    #[test]
    fn a_file_without_a_mark_is_utf_8() {
        let checked = encodings("donn\u{e9}es").map(|bytes| check(&decode(&bytes)));
        assert_eq!(
            checked,
            [Ok(()), Err(Unreadable::Nul), Err(Unreadable::Nul)]
        );
        assert_eq!(check(&decode(b"donn\xe9es")), Err(Unreadable::Undecodable));
    }

    #[test]
    fn every_line_end_becomes_a_line_feed() {
        assert_eq!(decode(b"a\rb\r\nc\xe9\n"), "a\nb\nc\u{fffd}\n");
    }

    #[test]
    fn only_utf_16_is_converted() {
        assert_eq!(*as_utf8(b"\x30\x82\r\0"), *b"\x30\x82\r\0");
        assert_eq!(*as_utf8(b"\xef\xbb\xbf# \xe9"), *b"# \xe9");
    }

    #[test]
    fn only_the_comments_of_a_list_may_hold_any_bytes() {
        let text = decode(b" # \xe9\0\n\n a \n");
        assert_eq!(entries(&text), Ok(vec![(3, " a ")]));
        for (text, cause) in [
            ("#\na\u{fffd}", Unreadable::Undecodable),
            ("#\na\0", Unreadable::Nul),
            ("#\n\0", Unreadable::Nul),
        ] {
            assert_eq!(entries(text), Err(UnreadableLine { line: 2, cause }));
        }
    }

    #[test]
    fn invisible_characters_are_trimmed() {
        assert_eq!(trim("\u{feff}\u{200b} 2\u{a0}\0\r\n"), "2");
    }
}
