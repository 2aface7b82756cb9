//! Password files, for logins and for key stores.

use crate::{UnreadableLine, check_line, decode, read_file, trim};
use std::io;
use std::path::Path;

/// The content of a password file. It has no `Debug`, so that no log shows it.
pub struct Password {
    /// The password, with any white space around it. It may be empty, as a key store's may.
    pub text: String,
    line: usize,
}

/// Why a file does not hold one password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// A line did not decode.
    #[error(transparent)]
    Unreadable(#[from] UnreadableLine),
    /// Several lines are not blank.
    #[error("it has more than one line; it must contain only the password")]
    SeveralLines,
}

/// Reads a password file, as [`Password::parse`] describes.
///
/// # Errors
/// If the file cannot be read, or does not hold one password.
pub fn read_password(file: &Path) -> io::Result<Password> {
    let password = Password::parse(&read_file(file)?);
    password.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

impl Password {
    /// The only line that is not blank, or else the first line. Such a file has no comments.
    ///
    /// # Errors
    /// If a line did not decode, or several are not blank.
    pub fn parse(bytes: &[u8]) -> Result<Password, PasswordError> {
        let text = decode(bytes);
        let lines = || (1..).zip(text.lines());
        lines().try_for_each(|(number, line)| check_line(number, line))?;
        let mut filled = lines().filter(|(_, line)| !trim(line).is_empty());
        let (line, text) = filled.next().or(lines().next()).unwrap_or((1, ""));
        if filled.next().is_some() {
            return Err(PasswordError::SeveralLines);
        }
        let text = text.to_owned();
        Ok(Password { text, line })
    }

    /// A warning if the password, which is from `file`, has white space around it.
    pub fn warning(&self, file: &Path) -> Option<String> {
        (trim(&self.text) != self.text).then(|| {
            format!(
                "{} line {}: the white space around the password is part of it; remove it unless it is meant",
                file.display(),
                self.line
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn password(bytes: &[u8]) -> Result<String, String> {
        let password = Password::parse(bytes).map_err(|error| error.to_string())?;
        Ok(password.text)
    }

    #[test]
    fn a_password_is_the_only_line_that_is_not_blank() {
        for file in [
            "p w",
            "p w\n",
            "p w\r\n\r\n",
            "\np w\n \n",
            "\u{feff}p w\n\t",
        ] {
            assert_eq!(password(file.as_bytes()).as_deref(), Ok("p w"), "{file:?}");
        }
        assert_eq!(password(b" #p \n").as_deref(), Ok(" #p "));
        let error = password(b"a\nb").unwrap_err();
        assert!(error.contains("more than one line"), "{error}");
    }

    #[test]
    fn a_password_may_be_empty_or_blank() {
        for (file, expected) in [("", ""), ("\r\n", ""), ("\u{feff}", ""), (" \n", " ")] {
            assert_eq!(password(file.as_bytes()).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_refusal_names_the_line_and_the_cause_but_not_the_password() {
        for (file, cause) in [(b"\nZx9\xe9", "not UTF-8"), (b"\nZx9\0", "NUL")] {
            let error = password(file).unwrap_err();
            assert!(error.starts_with("line 2: "), "{error}");
            assert!(error.contains(cause) && !error.contains("Zx9"), "{error}");
        }
    }

    #[test]
    fn white_space_around_a_password_gets_a_warning() {
        let warning = |bytes: &[u8]| Password::parse(bytes).unwrap().warning(Path::new("/p"));
        assert_eq!(warning(b"p w\r\n \n"), None);
        assert!(warning(b"\nsecret \n").unwrap().starts_with("/p line 2: "));
    }
}
