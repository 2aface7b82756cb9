//! Decodes a stream line by line.

use encoding_rs::{Decoder, UTF_8};
use std::io::{self, BufRead};
use std::mem;

/// One line of a stream.
#[derive(Debug, PartialEq, Eq)]
pub enum Line {
    /// The line, without its end.
    Whole(String),
    /// The start of a line that exceeds the limit. The rest is skipped.
    TooLong(String),
}

/// The lines of a stream, decoded as [`decode`](crate::decode) does, and without their line ends.
///
/// It never waits for input beyond the current line, so the writer may wait for an answer to each.
/// A line ends with LF, CRLF or CR. After the first LF, a CR within a line is data.
pub struct Lines<R> {
    input: R,
    /// `None` once the input has ended.
    decoder: Option<Decoder>,
    decoded: std::vec::IntoIter<char>,
    bytes_max: usize,
    /// Whether a CR has ended the last line, and nothing was read since.
    follows_return: bool,
    has_line_feeds: bool,
    /// Whether the rest of a line that was too long is still unread.
    is_within_line: bool,
}

impl<R: BufRead> Lines<R> {
    /// Reads nothing until the first line is asked for. A line may have `bytes_max` bytes in UTF-8.
    pub fn new(input: R, bytes_max: usize) -> Lines<R> {
        Lines {
            input,
            decoder: Some(UTF_8.new_decoder()),
            decoded: Vec::new().into_iter(),
            bytes_max,
            follows_return: false,
            has_line_feeds: false,
            is_within_line: false,
        }
    }

    /// The next line, or `None` at the end of the input.
    ///
    /// # Errors
    /// If the input cannot be read.
    pub fn next_line(&mut self) -> io::Result<Option<Line>> {
        while self.is_within_line {
            self.read()?;
        }
        self.read()
    }

    /// Reads to the end of the line, or until the limit is exceeded.
    fn read(&mut self) -> io::Result<Option<Line>> {
        let mut line = String::new();
        self.is_within_line = false;
        while let Some(character) = self.next_char()? {
            let follows_return = mem::take(&mut self.follows_return);
            self.has_line_feeds |= character == '\n';
            match character {
                // The CR has already ended the line.
                '\n' if follows_return => {}
                '\n' => return Ok(Some(Line::Whole(without_return(line)))),
                '\r' if !self.has_line_feeds => {
                    self.follows_return = true;
                    return Ok(Some(Line::Whole(line)));
                }
                other => line.push(other),
            }
            // A last CR may belong to the line end.
            if line.len() - usize::from(character == '\r') > self.bytes_max {
                self.is_within_line = true;
                return Ok(Some(Line::TooLong(line)));
            }
        }
        let line = without_return(line);
        Ok((!line.is_empty()).then_some(Line::Whole(line)))
    }

    fn next_char(&mut self) -> io::Result<Option<char>> {
        while self.decoded.as_slice().is_empty()
            && let Some(decoder) = &mut self.decoder
        {
            let bytes = match self.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                bytes => bytes?,
            };
            let is_last = bytes.is_empty();
            let room = decoder.max_utf8_buffer_length(bytes.len());
            let mut text = String::with_capacity(room.expect("a buffer is small"));
            let (_, read, _) = decoder.decode_to_string(bytes, &mut text, is_last);
            self.input.consume(read);
            self.decoded = Vec::from_iter(text.chars()).into_iter();
            if is_last {
                self.decoder = None;
            }
        }
        Ok(self.decoded.next())
    }
}

fn without_return(mut line: String) -> String {
    if line.ends_with('\r') {
        line.pop();
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::tests::encodings;
    use proptest::prelude::{any, prop_assert_eq, proptest};
    use std::io::{BufReader, Read};

    /// The lines of an input that arrives in pieces of this size.
    fn read(bytes: &[u8], piece: usize) -> Vec<String> {
        read_within(bytes, piece, usize::MAX)
    }

    /// As `read`, with `too long` for a line of more than `bytes_max` bytes.
    fn read_within(bytes: &[u8], piece: usize, bytes_max: usize) -> Vec<String> {
        let mut lines = Lines::new(BufReader::with_capacity(piece, bytes), bytes_max);
        let text = |line| match line {
            Line::Whole(text) => text,
            Line::TooLong(_) => "too long".to_owned(),
        };
        std::iter::from_fn(|| lines.next_line().unwrap())
            .map(text)
            .collect()
    }

    proptest! {
        #[test]
        fn a_limit_affects_only_the_lines_that_exceed_it(text in "[aaé\r\n]{0,60}", bytes_max in 0..6_usize) {
            let mut expected = read(text.as_bytes(), 3);
            for line in expected.iter_mut().filter(|line| line.len() > bytes_max) {
                *line = "too long".to_owned();
            }
            prop_assert_eq!(read_within(text.as_bytes(), 3, bytes_max), expected);
        }

        #[test]
        fn every_encoding_and_line_end_gives_the_same_lines(letters in any::<Vec<char>>(), piece in 1..9_usize) {
            let data: String = letters.into_iter().filter(|it| !"\r\n".contains(*it)).collect();
            // In UTF-16, the two letters contain the bytes of line ends.
            let line = String::from("set /a \u{a0d}\u{d0a}") + &data;
            for end in ["\n", "\r\n", "\r"] {
                for last in ["", end] {
                    let text = format!("{line}{end}{end}ls /{last}");
                    let marked = encodings(&format!("\u{feff}{text}"));
                    for bytes in marked.into_iter().chain([text.into_bytes()]) {
                        prop_assert_eq!(read(&bytes, piece), [&line, "", "ls /"]);
                    }
                }
            }
        }
    }

    #[test]
    fn a_carriage_return_is_data_once_a_line_feed_has_ended_a_line() {
        for end in ["\n", "\r\n"] {
            let text = format!("ls /{end}set /a \"b\rdelete /c\"{end}ls /\r");
            let expected = ["ls /", "set /a \"b\rdelete /c\"", "ls /"];
            assert_eq!(read(text.as_bytes(), 1), expected);
        }
    }

    #[test]
    fn invalid_bytes_spoil_only_their_own_line() {
        assert_eq!(read(b"\xe9\na\n\xc3", 1), ["\u{fffd}", "a", "\u{fffd}"]);
        let damaged = b"\xfe\xff\xd8\x00\0\n\0a\0\n\0b\0";
        assert_eq!(read(damaged, 1), ["\u{fffd}", "a", "b\u{fffd}"]);
    }

    #[test]
    fn a_line_is_returned_before_more_input_arrives() {
        struct Silent;
        impl Read for Silent {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::WouldBlock.into())
            }
        }
        for bytes in [&b"x\n"[..], b"x\r", b"\xff\xfex\0\n\0"] {
            let mut lines = Lines::new(BufReader::new(bytes.chain(Silent)), 1);
            assert_eq!(lines.next_line().unwrap(), Some(Line::Whole("x".into())));
        }
        let mut lines = Lines::new(BufReader::new(b"xyz".chain(Silent)), 1);
        assert_eq!(lines.next_line().unwrap(), Some(Line::TooLong("xy".into())));
    }
}
