//! The notices about a migration.

use super::Level;
use crate::advice::advice_for_first_election;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;
use zk_types::{ServerId, SessionId, Zxid};

/// An event in a migration from an Apache ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Migration {
    /// Clients are served with the data of the old ensemble.
    Following {
        /// The address of its leader.
        server: String,
    },
    /// This server disconnected from the old leader.
    Left {
        /// The reason, as a sentence.
        why: String,
    },
    /// A transaction could not be applied, so a full snapshot is requested.
    Unfit {
        /// The reason.
        why: String,
    },
    /// The tree's digest differs from the old leader's.
    Differs {
        /// The first transaction after which it differed.
        zxid: Zxid,
    },
    /// This server missed the cutover, and waits for new members that have the data.
    Late,
    /// The cutover was aborted before any new member had the data.
    CalledOff,
    /// The cutover is applied, and the new ensemble bootstraps with the data.
    Begun {
        /// The last transaction of the old history.
        zxid: Zxid,
    },
    /// The new ensemble accepts writes.
    Over,
    /// This server has no data, and will get it from the new ensemble.
    Joining,
    /// The old ensemble accepted a write after the cutover. It was not migrated.
    LeftBehind {
        /// A path that was written.
        path: String,
        /// The writer's session.
        session: SessionId,
        /// The write's zxid in the old ensemble.
        zxid: Zxid,
    },
    /// This server does not migrate, because it has its own data. It does not know whether that was
    /// migrated.
    Forgettable,
    /// In place of [`super::Notice::Waiting`]: a new ensemble that begins with data, as after a
    /// cutover or an import, waits for all of its servers.
    #[non_exhaustive]
    FirstElection {
        /// For how long this server has not served.
        waited: Duration,
        /// The unreachable members.
        unreachable: Vec<ServerId>,
    },
    /// An old server accepts this one's connections, and closes them without an answer.
    #[non_exhaustive]
    Refused {
        /// Its address.
        server: String,
    },
}

impl Migration {
    pub(super) fn level(&self) -> Level {
        match self {
            Migration::Following { .. }
            | Migration::CalledOff
            | Migration::Begun { .. }
            | Migration::Over
            | Migration::Joining => Level::Info,
            Migration::Left { .. }
            | Migration::Unfit { .. }
            | Migration::Refused { .. }
            | Migration::Late
            | Migration::LeftBehind { .. }
            | Migration::FirstElection { .. }
            | Migration::Forgettable => Level::Warn,
            Migration::Differs { .. } => Level::Error,
        }
    }

    pub(super) fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Migration::Following { server } => write!(
                f,
                "serves clients with the old ensemble's data; its leader is {server}"
            ),
            Migration::Left { why } => write!(f, "disconnected from the old leader: {why}"),
            Migration::Refused { server } => write!(
                f,
                "the old server {server} closes this server's connections without an answer, and its \
                 log says why; check that quorum.auth.serverRequireSasl is off there, that both agree \
                 on sslQuorum, and that it accepts this server's certificate"
            ),
            Migration::Unfit { why } => {
                write!(f, "is fetching all data from the old ensemble again: {why}")
            }
            Migration::Differs { zxid } => write!(
                f,
                "the data differs from the old leader's after zxid {zxid}; do not finish the \
                 migration, but restart this server so that it fetches all data again"
            ),
            Migration::Late => f.write_str(
                "missed the cutover, and is waiting for another new server that has the data; if \
                 there is none, `vivarium migrate finish` aborts that cutover and tries again",
            ),
            Migration::CalledOff => f.write_str("the cutover was aborted"),
            Migration::Begun { zxid } => write!(
                f,
                "cutting over at zxid {zxid}, the last transaction from the old ensemble"
            ),
            Migration::Over => f.write_str(
                "the migration is complete: the new ensemble accepts writes, and you can stop the \
                 old one",
            ),
            Migration::Joining => f.write_str(
                "another new server already has data, so this one stops observing the old ensemble, \
                 and will fetch the new ensemble's data",
            ),
            Migration::LeftBehind {
                path,
                session,
                zxid,
            } => write!(
                f,
                "session {session} wrote {path} on the old ensemble (zxid {zxid}) after the \
                 cutover; this write was not migrated, so point that client at the new servers"
            ),
            Migration::Forgettable => f.write_str(
                "does not migrate, because it has its own data, and cannot tell whether that was \
                 migrated; it will not serve if the old ensemble answers and has had no cutover. \
                 Remove migrate.from if `vivarium migrate finish` has succeeded; otherwise keep \
                 the old servers, and run `vivarium migrate status`",
            ),
            Migration::FirstElection {
                waited,
                unreachable,
            } => write!(
                f,
                "has not served clients for {} s: {}",
                waited.as_secs(),
                advice_for_first_election(unreachable)
            ),
        }
    }
}
