//! Reads a script as editors save it: in UTF-8, UTF-16 or Latin-1, with any line ends. It reads no
//! further than the current line, so that a program can wait for each result.

use std::io::{self, BufRead, Cursor, Read};
use std::mem;

pub(super) struct Script<R> {
    bytes: io::Bytes<io::Chain<Cursor<Vec<u8>>, R>>,
    encoding: Encoding,
    /// The number of the last line that was read.
    number: usize,
    follows_return: bool,
    /// Whether a line has ended with LF or CRLF. From then on, a CR without an LF is data.
    has_line_feeds: bool,
}

/// A line without its line end.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    Text(String),
    /// Text whose encoding is a guess, of which the user must be told.
    Latin1(String),
    Unreadable,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    /// UTF-8 or Latin-1.
    Undecided,
    Utf8,
    Utf16Little,
    Utf16Big,
}

impl<R: BufRead> Script<R> {
    pub(super) fn new(mut input: R) -> io::Result<Script<R>> {
        let mut start = Vec::new();
        input.by_ref().take(2).read_to_end(&mut start)?;
        // Without a byte order mark, one of the two bytes of a Latin letter is zero.
        let encoding = match start[..] {
            [0xff, 0xfe] | [1..=0xff, 0] => Encoding::Utf16Little,
            [0xfe, 0xff] | [0, 1..=0xff] => Encoding::Utf16Big,
            _ => Encoding::Undecided,
        };
        Ok(Script {
            bytes: Cursor::new(start).chain(input).bytes(),
            encoding,
            number: 0,
            follows_return: false,
            has_line_feeds: false,
        })
    }

    /// The next line and its number. A comment is returned as an empty line, in any encoding.
    pub(super) fn next_line(&mut self) -> io::Result<Option<(usize, Line)>> {
        let Some(bytes) = self.next_bytes()? else {
            return Ok(None);
        };
        self.number += 1;
        let (text, is_exact) = self.encoding.decode(&bytes);
        if is_exact && !text.is_ascii() && self.encoding == Encoding::Undecided {
            self.encoding = Encoding::Utf8;
        }
        // Concatenated files have a mark in the middle.
        let text = text.trim_start_matches('\u{feff}');
        let line = if text.trim_start().starts_with('#') {
            Line::Text(String::new())
        } else if is_exact {
            Line::Text(text.to_owned())
        } else if self.encoding == Encoding::Undecided && looks_like_latin_1(&bytes) {
            Line::Latin1(bytes.into_iter().map(char::from).collect())
        } else {
            Line::Unreadable
        };
        Ok(Some((self.number, line)))
    }

    fn next_bytes(&mut self) -> io::Result<Option<Vec<u8>>> {
        let width = self.encoding.width();
        let mut line = Vec::new();
        while let Some(byte) = self.bytes.next().transpose()? {
            line.push(byte);
            if !line.len().is_multiple_of(width) {
                continue;
            }
            let start = line.len() - width;
            let unit = self.encoding.unit(&line[start..]);
            let follows_return = mem::replace(&mut self.follows_return, unit == RETURN);
            self.has_line_feeds |= unit == LINE_FEED;
            if unit == LINE_FEED && follows_return && start == 0 {
                // The CR has already ended the line.
                line.clear();
            } else if unit == LINE_FEED || unit == RETURN && !self.has_line_feeds {
                line.truncate(if follows_return && start > 0 {
                    start - width
                } else {
                    start
                });
                return Ok(Some(line));
            }
        }
        if self.follows_return {
            line.truncate(line.len().saturating_sub(width));
        }
        Ok((!line.is_empty()).then_some(line))
    }
}

impl Encoding {
    /// The bytes per code unit.
    fn width(self) -> usize {
        match self {
            Encoding::Undecided | Encoding::Utf8 => 1,
            Encoding::Utf16Little | Encoding::Utf16Big => 2,
        }
    }

    fn unit(self, bytes: &[u8]) -> u16 {
        match self {
            Encoding::Undecided | Encoding::Utf8 => u16::from(bytes[0]),
            Encoding::Utf16Little => u16::from_be_bytes([bytes[1], bytes[0]]),
            Encoding::Utf16Big => u16::from_be_bytes([bytes[0], bytes[1]]),
        }
    }

    /// The text, and whether it needed no replacement characters.
    fn decode(self, bytes: &[u8]) -> (String, bool) {
        if self.width() == 1 {
            let text = String::from_utf8_lossy(bytes).into_owned();
            return (text, std::str::from_utf8(bytes).is_ok());
        }
        let pairs = bytes.chunks(2).filter(|pair| pair.len() == 2);
        let units: Vec<u16> = pairs.map(|pair| self.unit(pair)).collect();
        let is_exact = bytes.len().is_multiple_of(2) && String::from_utf16(&units).is_ok();
        (String::from_utf16_lossy(&units), is_exact)
    }
}

/// Western European text has few accented letters in a row, and no bytes from 0x80 to 0x9f.
/// Cyrillic and Asian code pages, damaged UTF-8 and binary data do, and would be stored garbled.
fn looks_like_latin_1(bytes: &[u8]) -> bool {
    let is_accented = |byte: &u8| (0xa0..0xff).contains(byte);
    let mut runs = bytes.split(u8::is_ascii);
    runs.all(|run| run.len() <= 2 && run.iter().all(is_accented))
        && bytes.utf8_chunks().all(|chunk| chunk.valid().is_ascii())
}

const LINE_FEED: u16 = 0x0a;
const RETURN: u16 = 0x0d;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{any, prop_assert_eq, proptest};

    fn read(bytes: &[u8]) -> Vec<Line> {
        let mut script = Script::new(bytes).unwrap();
        let mut lines = Vec::new();
        while let Some((number, line)) = script.next_line().unwrap() {
            lines.push(line);
            assert_eq!(number, lines.len());
        }
        lines
    }

    fn text(text: &str) -> Line {
        Line::Text(text.to_owned())
    }

    fn encodings(text: &str) -> [Vec<u8>; 3] {
        let units = || text.encode_utf16();
        let little = units().map(u16::swap_bytes).flat_map(u16::to_be_bytes);
        let big = units().flat_map(u16::to_be_bytes);
        [text.as_bytes().to_vec(), little.collect(), big.collect()]
    }

    proptest! {
        #[test]
        fn every_encoding_and_line_end_gives_the_same_lines(letters in any::<Vec<char>>()) {
            let data: String = letters.into_iter().filter(|it| !"\r\n".contains(*it)).collect();
            // In UTF-16, the two letters contain the bytes of line ends.
            let line = String::from("set /a \u{a0d}\u{d0a}") + &data;
            for end in ["\n", "\r\n", "\r"] {
                for (mark, last) in [("", ""), ("", end), ("\u{feff}", ""), ("\u{feff}", end)] {
                    for bytes in encodings(&format!("{mark}{line}{end}{end}{mark}ls /{last}")) {
                        prop_assert_eq!(read(&bytes), [text(&line), text(""), text("ls /")]);
                    }
                }
            }
        }
    }

    #[test]
    fn a_carriage_return_is_data_once_a_line_feed_has_ended_a_line() {
        for end in ["\n", "\r\n"] {
            for bytes in encodings(&format!("ls /{end}set /a \"b\rdelete /c\"{end}ls /\r")) {
                assert_eq!(
                    read(&bytes),
                    [text("ls /"), text("set /a \"b\rdelete /c\""), text("ls /")]
                );
            }
        }
    }

    #[test]
    fn latin_1_is_read_unless_the_script_is_utf_8() {
        let guessed = Line::Latin1("set /a Grüße 10\u{a0}000".to_owned());
        assert_eq!(read(b"set /a Gr\xfc\xdfe 10\xa0000"), [guessed]);
        assert_eq!(
            read(b"\xef\xbb\xbf\nls /\xe9"),
            [text(""), Line::Unreadable]
        );
    }

    #[test]
    fn a_line_in_another_encoding_is_unreadable_unless_it_is_a_comment() {
        for word in [
            &b"\xec\xe8\xf0"[..],
            b"\x8eR\x93c",
            b"\xc3\xa9t\xe9",
            b"\xff",
        ] {
            let script = [&b"# "[..], word, b"\nset /a ", word, b"\nls /"].concat();
            assert_eq!(read(&script), [text(""), Line::Unreadable, text("ls /")]);
        }
    }

    #[test]
    fn damaged_utf_16_is_unreadable() {
        let lines = read(b"\xfe\xff\xd8\x00\0\n\0a\0\n\0b\0");
        assert_eq!(lines, [Line::Unreadable, text("a"), Line::Unreadable]);
    }

    #[test]
    fn a_line_is_returned_before_more_input_arrives() {
        let mut input = &b"ls /\rrest"[..];
        let line = Script::new(&mut input).unwrap().next_line().unwrap();
        assert_eq!(line, Some((1, text("ls /"))));
        assert_eq!(input, b"rest");
    }
}
