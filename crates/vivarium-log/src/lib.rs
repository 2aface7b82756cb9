#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod date;
pub mod parse;

pub use date::Date;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde_json::json;
use shell_core::Clock;
use std::fmt;
use std::io::{self, Write};
use std::os::fd::AsFd;
use zk_types::Printable;

/// The severity of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Details for debugging.
    Debug,
    /// Normal operation.
    Info,
    /// A problem that an operator should look at.
    Warn,
    /// A failure.
    Error,
}

/// The format of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Plain text
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// A logger.
#[derive(Clone, Copy, Debug)]
pub struct Log {
    from: Level,
    clock: Clock,
    format: Format,
}

impl Log {
    /// Lines of level `from` and above.
    pub fn new(from: Level) -> Log {
        Log {
            from,
            clock: Clock::start(),
            format: Format::Text,
        }
    }

    /// Sets the format.
    #[must_use]
    pub fn with_format(self, format: Format) -> Log {
        Log { format, ..self }
    }

    /// Whether lines of this level are written.
    pub fn is_enabled(&self, level: Level) -> bool {
        level >= self.from
    }

    /// Writes one line, with the time and the level in front.
    pub fn line(&self, level: Level, text: impl fmt::Display) {
        if !self.is_enabled(level) {
            return;
        }
        let date = Date::of(self.clock.wall());
        let line = match self.format {
            Format::Text => text_line(&date, level, &text),
            Format::Json => json_line(&date, level, &text.to_string()),
        };
        // A server must not block on its log reader, and a failure to write to standard error
        // cannot be reported.
        if is_stderr_writable() {
            let _ = io::stderr().write_all(line.as_bytes());
        }
    }

    /// Logs at level `Info`.
    pub fn info(&self, text: impl fmt::Display) {
        self.line(Level::Info, text);
    }

    /// Logs at level `Warn`.
    pub fn warn(&self, text: impl fmt::Display) {
        self.line(Level::Warn, text);
    }

    /// Logs at level `Error`.
    pub fn error(&self, text: impl fmt::Display) {
        self.line(Level::Error, text);
    }
}

/// Whether a line can be written without blocking. A pipe that is ready has room for a page.
fn is_stderr_writable() -> bool {
    let stderr = io::stderr();
    let mut ready = [PollFd::new(stderr.as_fd(), PollFlags::POLLOUT)];
    poll(&mut ready, PollTimeout::ZERO) != Ok(0)
}

fn text_line(date: &Date, level: Level, text: &dyn fmt::Display) -> String {
    let text = text.to_string();
    let mut line = format!(
        "{} {:<5} {}",
        date.log(),
        level.to_string(),
        Printable::new(&text)
    );
    line.truncate(line.floor_char_boundary(LINE_BYTES_MAX));
    line.push('\n');
    line
}

/// An object with the members `time`, `level`, `message` and, where the text begins with
/// `server N: `, `server`.
fn json_line(date: &Date, level: Level, text: &str) -> String {
    let about = text.strip_prefix("server ").and_then(|rest| {
        let (number, message) = rest.split_once(": ")?;
        Some((number.parse::<u64>().ok()?, message))
    });
    let server = about.map(|(server, _)| server);
    let mut message = about.map_or(text, |(_, message)| message).to_owned();
    loop {
        let mut line = json!({
            "time": date.iso(),
            "level": level.to_string(),
            "message": message,
        });
        if let Some(server) = server {
            line["server"] = server.into();
        }
        let line = format!("{}\n", Printable::json(&line.to_string()));
        if line.len() <= LINE_BYTES_MAX {
            return line;
        }
        // Shorten the message, not the line, which must stay valid JSON.
        message.truncate(message.floor_char_boundary(message.len() * 3 / 4));
    }
}

/// A pipe accepts this much in one atomic write.
const LINE_BYTES_MAX: usize = 4_000;

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Level::Debug => "DEBUG",
            Level::Info => "INFO",
            Level::Warn => "WARN",
            Level::Error => "ERROR",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use zk_types::WallTime;

    #[test]
    fn a_json_line_is_one_object_for_any_message() {
        let date = Date::of(WallTime(1_795_321_609_007));
        for message in [
            "a \"b\"\n{",
            &"\u{1}".repeat(9_000),
            &"\u{e9}".repeat(9_000),
        ] {
            let line = json_line(&date, Level::Warn, &format!("server 3: {message}"));
            assert!(line.len() <= LINE_BYTES_MAX && line.matches('\n').count() == 1);
            let object: Value = serde_json::from_str(&line).unwrap();
            assert_eq!(object["time"], "2026-11-22T04:26:49.007Z");
            assert_eq!(
                (&object["level"], &object["server"]),
                (&"WARN".into(), &3.into())
            );
            let logged = object["message"].as_str().unwrap();
            assert!(message.starts_with(logged) && !logged.is_empty());
        }
    }

    #[test]
    fn a_text_line_starts_with_time_and_level() {
        let date = Date::of(WallTime(1_795_321_609_007));
        let line = text_line(&date, Level::Info, &"server 3: serves");
        assert_eq!(line, "2026-11-22 04:26:49.007Z INFO  server 3: serves\n");
        let line = text_line(&date, Level::Info, &"/a\nINFO \u{202e}");
        assert!(line.ends_with("/a\\nINFO \\u{202e}\n"), "{line}");
        let line = json_line(&date, Level::Info, "\u{202e}");
        assert!(line.contains(r#""\u202e""#), "{line}");
    }
}
