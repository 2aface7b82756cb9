//! Asks for a password on the terminal, so that it need not be an argument, which every user of the
//! machine can read.

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex};

const CTRL_C: u8 = 3;

/// The passwords that were typed, by user. A command may connect many times, and asks once.
#[derive(Clone, Default)]
pub(crate) struct Prompt(Arc<Mutex<BTreeMap<String, String>>>);

impl Prompt {
    /// The password of `user`; `None` without a terminal.
    pub(crate) fn password(&self, user: &str) -> Result<Option<String>, String> {
        let mut typed = self.0.lock().expect("asking does not panic");
        if let Some(password) = typed.get(user) {
            return Ok(Some(password.clone()));
        }
        let Some(terminal) = terminal() else {
            return Ok(None);
        };
        let line = ask(&terminal, &format!("Password for {user}: "));
        let line = line.map_err(|error| format!("the password cannot be read: {error}"))?;
        if line.is_empty() {
            return Err("no password was entered".to_owned());
        }
        let password = String::from_utf8(line).map_err(|_| "the password is not UTF-8")?;
        typed.insert(user.to_owned(), password.clone());
        Ok(Some(password))
    }
}

/// Shows no password.
impl fmt::Debug for Prompt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Prompt")
    }
}

/// The terminal, if a person is at one. Standard input may carry a script or a backup instead.
pub(crate) fn terminal() -> Option<File> {
    if io::stdin().is_terminal() {
        io::stdin()
            .as_fd()
            .try_clone_to_owned()
            .ok()
            .map(File::from)
    } else if io::stderr().is_terminal() {
        File::options().read(true).write(true).open("/dev/tty").ok()
    } else {
        None
    }
}

/// Reads a line without echo. Ctrl-C gives an empty one, because its signal would leave the
/// terminal without echo.
fn ask(terminal: &File, question: &str) -> io::Result<Vec<u8>> {
    let usual = tcgetattr(terminal)?;
    let mut hidden = usual.clone();
    hidden.local_modes -= LocalModes::ECHO | LocalModes::ECHONL | LocalModes::ISIG;
    hidden.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;
    tcsetattr(terminal, OptionalActions::Now, &hidden)?;
    let show = |text: &str| {
        let mut screen = terminal;
        // Standard input may be open only for reading.
        let shown = screen.write_all(text.as_bytes());
        let _ = shown.or_else(|_| io::stderr().write_all(text.as_bytes()));
    };
    show(question);
    let line = read_line(terminal);
    show("\n");
    tcsetattr(terminal, OptionalActions::Now, &usual)?;
    line
}

/// Reads byte by byte, which leaves the next line to the shell.
fn read_line(mut terminal: &File) -> io::Result<Vec<u8>> {
    let (mut line, mut byte) = (Vec::new(), [0]);
    while terminal.read(&mut byte)? == 1 {
        match byte {
            [b'\n' | b'\r'] => break,
            [CTRL_C] => return Ok(Vec::new()),
            [other] => line.push(other),
        }
    }
    Ok(line)
}
