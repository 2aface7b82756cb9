//! Runs scenarios on real Vivarium or Apache servers.
//!
//! This module does no I/O: the `real` binary executes a [`Plan`] and collects the [`Evidence`] to
//! check.

mod check;
mod evidence;
mod logs;
mod plan;
mod request;
#[cfg(test)]
mod tests;

pub use self::check::{Finding, check};
pub use self::evidence::{Blob, Chunk, Conversation, Evidence, Leadership, LogFile, Sender};
pub use self::logs::durable;
pub use self::plan::{Direction, Operation, Plan, Target};
pub use self::request::SentRequest;
