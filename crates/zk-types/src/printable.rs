//! Shows text that clients have chosen.

use core::fmt::{self, Write};

/// Displays text on one line, with control characters and those that reorder text escaped.
#[derive(Clone, Copy, Debug)]
pub struct Printable<'t>(&'t str);

impl<'t> Printable<'t> {
    /// Wraps a path, a user name or other untrusted text.
    pub fn new(text: &'t str) -> Self {
        Printable(text)
    }
}

impl fmt::Display for Printable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|letter| {
            let reorders = matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
            if letter.is_control() || reorders {
                write!(f, "{}", letter.escape_default())
            } else {
                f.write_char(letter)
            }
        })
    }
}
