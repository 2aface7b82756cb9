//! `vivarium migrate finish`: the cutover from a running Apache ensemble to the new servers that
//! observe it.
//!
//! The cutover is one write to [`CUTOVER_ZNODE`] in the old ensemble; the new servers do the rest.
//! The command may be interrupted anywhere or run twice at once, and its requests may arrive late:
//! every write states the version that it expects, so a request that was overtaken changes nothing.
//!
//! | version of the cutover znode | the old history |
//! | --- | --- |
//! | no znode, or odd (an aborted cutover) | continues |
//! | 0, 2, 4 … | ends at this write |
//!
//! `finish` reports success only if all of these are true:
//!
//! - At least one new server confirms the cutover, and has a leader. A server cannot confirm it if
//!   it has restarted since, or if it got its data from the new leader.
//! - No new server reports an earlier stage of the migration.
//! - No running old server denies the cutover.

mod error;
mod machine;
mod membership;
mod new_server;
mod old_server;
mod phrases;
mod plan;
mod setting;
mod srvr;
#[cfg(test)]
mod tests;
mod unreached;

pub use error::{Error, Obstacle};
pub use machine::{Finish, Input, Options, Output, Write, WriteError};
pub use membership::Identity;
pub use new_server::{NewServer, Stage};
pub use old_server::OldServer;
pub use plan::{Plan, Step};
pub use setting::{Setting, Settings};
pub use unreached::Unreached;

use alloc::string::String;
use zk_types::mutant;

/// The znode that ends the old ensemble's history while its version is even. The new ensemble does
/// not keep it.
pub const CUTOVER_ZNODE: &str = "/zookeeper/vivarium-migration";

/// What to do if no server states that the migration has happened.
pub const HOW_TO_COMPARE: &str = "Keep the old servers until you have compared the data: run `vivarium shell -s \
    SERVER stat PATH` on an old and a new server, for long-lived znodes that clients change often. After a \
    migration both show the same cZxid and ctime, and the old server has no later mtime. See \"If finish cannot \
    tell\" in docs/moving-from-apache.md";

/// A server's address, with its answer or the reason why there is none.
pub type Answer<T> = (String, Result<T, String>);

/// Whether the old history ends at the write that gave [`CUTOVER_ZNODE`] this version.
pub fn is_cutover(version: i32) -> bool {
    mutant!("aborted-cutover-still-counts", return true);
    version % 2 == 0
}
