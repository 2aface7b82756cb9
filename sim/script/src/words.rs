//! Splits a scenario's line into words, and parses numbers, times and quoted bytes.

use core::fmt;
use core::str::FromStr;
use sim_environment::Micros;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SyntaxError(pub(crate) String);

pub(crate) type Parsed<T> = Result<T, SyntaxError>;

pub(crate) fn invalid<T>(what: impl fmt::Display) -> Parsed<T> {
    Err(SyntaxError(what.to_string()))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Word {
    Plain(String),
    Quoted(Vec<u8>),
}

/// A cursor over the words of a line.
#[derive(Clone, Debug)]
pub struct Words {
    words: Vec<Word>,
    /// Where each word begins in the line, in bytes.
    starts: Vec<usize>,
    taken: usize,
}

impl Words {
    pub(crate) fn of(line: &str) -> Parsed<Self> {
        let (mut words, mut starts) = (Vec::new(), Vec::new());
        let mut rest = line.trim_start();
        while !rest.is_empty() {
            let (word, after) = match rest.strip_prefix('"') {
                Some(quoted) => {
                    let (bytes, after) = unquote(quoted)?;
                    (Word::Quoted(bytes), after)
                }
                None => {
                    let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
                    let (word, after) = rest.split_at(end);
                    (Word::Plain(word.to_owned()), after)
                }
            };
            words.push(word);
            starts.push(line.len() - rest.len());
            rest = after.trim_start();
        }
        Ok(Words {
            words,
            starts,
            taken: 0,
        })
    }

    pub(crate) fn next(&mut self) -> Option<Word> {
        let word = self.words.get(self.taken).cloned();
        self.taken += usize::from(word.is_some());
        word
    }

    /// The next word; `what` names the word in an error.
    pub(crate) fn word(&mut self, what: &str) -> Parsed<String> {
        match self.next() {
            Some(Word::Plain(word)) => Ok(word),
            Some(Word::Quoted(bytes)) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            None => invalid(format_args!("{what} is missing")),
        }
    }

    pub(crate) fn is_next(&self, wanted: &str) -> bool {
        matches!(self.words.get(self.taken), Some(Word::Plain(word)) if word == wanted)
    }

    /// Consumes the next word if it is `wanted`.
    pub(crate) fn accept(&mut self, wanted: &str) -> bool {
        let is_next = self.is_next(wanted);
        self.taken += usize::from(is_next);
        is_next
    }

    pub(crate) fn position(&self) -> usize {
        self.taken
    }

    /// Where the next word begins in the line, in bytes.
    pub(crate) fn offset(&self) -> Option<usize> {
        self.starts.get(self.taken).copied()
    }

    /// Consumes all words of `phrase`.
    pub(crate) fn expect(&mut self, phrase: &str) -> Parsed<()> {
        match phrase.split_whitespace().find(|word| !self.accept(word)) {
            Some(word) => invalid(format_args!("expected `{word}`")),
            None => Ok(()),
        }
    }

    pub(crate) fn number<T: FromStr>(&mut self, what: &str) -> Parsed<T> {
        let word = self.word(what)?;
        word.parse()
            .or_else(|_| invalid(format_args!("`{word}` is not a valid {what}")))
    }

    pub(crate) fn duration(&mut self, what: &str) -> Parsed<Micros> {
        duration(&self.word(what)?)
    }

    /// Parses a server's name into its index: `s2` gives 1.
    pub(crate) fn server(&mut self) -> Parsed<usize> {
        numbered(&self.word("a server")?, "s")
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.taken == self.words.len()
    }

    /// Fails if any word is left.
    pub(crate) fn end(&self) -> Parsed<()> {
        match self.words.get(self.taken) {
            None => Ok(()),
            Some(Word::Plain(word)) => invalid(format_args!("unexpected `{word}`")),
            Some(Word::Quoted(bytes)) => invalid(format_args!("unexpected {}", Quoted(bytes))),
        }
    }
}

/// Parses `letter` and a number into an index from 0: `s2` gives 1.
pub(crate) fn numbered(word: &str, letter: &str) -> Parsed<usize> {
    let number = word
        .strip_prefix(letter)
        .and_then(|digits| digits.parse::<usize>().ok());
    match number.and_then(|number| number.checked_sub(1)) {
        Some(index) => Ok(index),
        None => invalid(format_args!("`{word}` is not {letter}1, {letter}2, …")),
    }
}

/// `1.5ms`, `20us`, `3s`.
pub(crate) fn duration(word: &str) -> Parsed<Micros> {
    let wrong = || SyntaxError(format!("`{word}` is not a time such as 20us, 1.5ms or 3s"));
    let (number, unit) = if let Some(number) = word.strip_suffix("us") {
        (number, 1)
    } else if let Some(number) = word.strip_suffix("ms") {
        (number, 1_000)
    } else if let Some(number) = word.strip_suffix('s') {
        (number, 1_000_000)
    } else {
        return Err(wrong());
    };
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let whole: u64 = whole.parse().map_err(|_| wrong())?;
    let mut micros = whole.checked_mul(unit).ok_or_else(wrong)?;
    let mut unit = unit;
    for digit in part.chars() {
        unit /= 10;
        let digit = u64::from(digit.to_digit(10).ok_or_else(wrong)?);
        if unit == 0 && digit > 0 {
            return invalid(format_args!(
                "`{word}` is finer than the clock; round it to 1us"
            ));
        }
        micros = micros.checked_add(digit * unit).ok_or_else(wrong)?;
    }
    Ok(micros)
}

/// A time as [`duration`] reads it.
pub(crate) struct Time(pub(crate) Micros);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, digits, name) = match self.0 {
            0..1_000 => return write!(f, "{}us", self.0),
            1_000..10_000_000 => (1_000, 3, "ms"),
            _ => (1_000_000, 6, "s"),
        };
        write!(f, "{}", self.0 / unit)?;
        let part = self.0 % unit;
        if part > 0 {
            let part = format!("{part:0digits$}");
            write!(f, ".{}", part.trim_end_matches('0'))?;
        }
        f.write_str(name)
    }
}

/// Bytes between quotation marks, as [`unquote`] reads them.
pub(crate) struct Quoted<'b>(pub(crate) &'b [u8]);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\"")?;
        for byte in self.0 {
            match byte {
                b'"' | b'\\' => write!(f, "\\{}", char::from(*byte))?,
                b' '..=b'~' => write!(f, "{}", char::from(*byte))?,
                _ => write!(f, "\\x{byte:02x}")?,
            }
        }
        f.write_str("\"")
    }
}

/// The bytes before the closing quotation mark, and the text behind the mark.
fn unquote(text: &str) -> Parsed<(Vec<u8>, &str)> {
    let mut bytes = Vec::new();
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' => return Ok((bytes, &text[at + 1..])),
            '\\' => match letters.next() {
                Some((_, 'x')) => {
                    let digits = text.get(at + 2..at + 4).unwrap_or_default();
                    let Ok(byte) = u8::from_str_radix(digits, 16) else {
                        return invalid(format_args!("\\x{digits} is not a byte"));
                    };
                    bytes.push(byte);
                    letters.nth(1);
                }
                Some((_, 'n')) => bytes.push(b'\n'),
                Some((_, 'r')) => bytes.push(b'\r'),
                Some((_, 't')) => bytes.push(b'\t'),
                Some((_, escaped)) if escaped.is_alphanumeric() => {
                    return invalid(format_args!(
                        "unknown escape \\{escaped}; use \\n, \\r, \\t, \\\", \\\\ or a byte such as \\x00"
                    ));
                }
                Some((_, escaped)) => {
                    bytes.extend_from_slice(escaped.encode_utf8(&mut [0; 4]).as_bytes());
                }
                None => break,
            },
            _ => bytes.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    invalid("a quotation mark is missing")
}

/// The serde name of a variant without fields.
pub(crate) fn keyword(value: &impl serde::Serialize) -> String {
    let name = serde_json::to_value(value).expect("it is plain data");
    name.as_str().expect("the variant has no fields").to_owned()
}

pub(crate) fn from_keyword<T: serde::de::DeserializeOwned>(word: &str) -> Parsed<T> {
    serde_json::from_value(word.into()).or_else(invalid)
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_they_are_written() {
        for micros in [
            0, 7, 999, 1_000, 1_001, 130_000, 305_120, 9_999_999, 10_000_000, 61_000_500,
        ] {
            assert_eq!(duration(&Time(micros).to_string()), Ok(micros));
        }
        assert!(duration("5").is_err());
        assert!(duration("1.xs").is_err());
        assert!(duration("99999999999999999999s").is_err());
    }

    #[test]
    fn bytes_are_read_as_they_are_written() {
        let bytes: Vec<u8> = (0..=255).collect();
        let line = format!("a {} b", Quoted(&bytes));
        let mut words = Words::of(&line).expect("words");
        assert!(words.accept("a"));
        assert_eq!(words.next(), Some(Word::Quoted(bytes)));
        assert!(words.accept("b") && words.is_at_end());
        assert!(Words::of("\"open").is_err());
    }
}
