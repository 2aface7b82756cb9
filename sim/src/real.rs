//! The same scenario elsewhere: on real servers, ours and Apache's. This module decides which parts of a scenario real
//! servers can play, and judges the results.
//!
//! Sockets, processes and clocks are not here: a program plays a [`Plan`] and hands in
//! [`Evidence`], which is judged as the end of a simulated run is.

mod evidence;
mod judge;
mod logs;
mod plan;
#[cfg(test)]
mod tests;

pub use self::evidence::{Blob, Conversation, Evidence, LogFile, Piece, Reigned, Speaker};
pub use self::judge::{Finding, judge};
pub use self::logs::durable;
pub use self::plan::{Deed, Direction, Plan, Target};
