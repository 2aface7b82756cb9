//! Shows text that clients have chosen.

use core::fmt::{self, Write};

/// Displays text on one line, with control characters and those that reorder text escaped.
#[derive(Clone, Copy, Debug)]
pub struct Printable<'t> {
    text: &'t str,
    is_json: bool,
}

impl<'t> Printable<'t> {
    /// Wraps a path, a user name or other untrusted text.
    pub fn new(text: &'t str) -> Self {
        Printable {
            text,
            is_json: false,
        }
    }

    /// Wraps one line of JSON, which keeps its meaning.
    pub fn json(text: &'t str) -> Self {
        Printable {
            text,
            is_json: true,
        }
    }
}

impl fmt::Display for Printable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.chars().try_for_each(|letter| {
            let reorders = matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
            match (letter.is_control() || reorders, self.is_json) {
                (true, true) => write!(f, "\\u{:04x}", u32::from(letter)),
                (true, false) => write!(f, "{}", letter.escape_default()),
                (false, _) => f.write_char(letter),
            }
        })
    }
}
