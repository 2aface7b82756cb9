#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod file;
mod lines;
mod password;
mod text;

pub use file::{read_at_most, read_file, read_if};
pub use lines::{Line, Lines};
pub use password::{Password, PasswordError, read_password};
pub use text::{Unreadable, UnreadableLine, as_utf8, check, check_line, decode, entries};
pub use text::{is_invisible, trim};
