//! Why `vivarium migrate finish` fails or waits.

use super::{CUTOVER_ZNODE, HOW_TO_COMPARE, Unreached};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// Why the command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The command refused to request the cutover.
    #[error("nothing was changed: {0}")]
    Refused(Obstacle),
    /// The cutover may have happened, but not every new server has joined the new ensemble.
    #[error("the migration did not finish in time: {0}; run the command again to continue")]
    TimedOut(Obstacle),
    /// An ACL forbids the write.
    #[error(
        "not authorized to write {CUTOVER_ZNODE}; pass --auth digest:super, or --auth-file FILE"
    )]
    NoAuth,
    /// No session could be opened for the write.
    #[error("cannot write {CUTOVER_ZNODE}: {0}; run the command again to continue")]
    NoSession(String),
    /// No server states that the new ensemble has the old one's data, and it may or may not.
    #[error("cannot tell whether the data was migrated: {0}. {HOW_TO_COMPARE}")]
    CannotTell(Obstacle),
    /// The command aborted a cutover that every new server had missed, and refused to request the
    /// next one.
    #[error("the earlier cutover was aborted, and no new one was requested: {0}")]
    Aborted(Obstacle),
}

/// A condition that blocks the next step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Obstacle {
    /// `-s` is empty.
    #[error("no new server is named; pass all of them with -s")]
    NoNewServers,
    /// `-s` is incomplete.
    #[error("-s names {named} of the {servers} new servers; name each of them once")]
    NewServersNotNamed {
        /// How many different servers it names.
        named: usize,
        /// The size of the new ensemble.
        servers: usize,
    },
    /// A new server does not respond or does not serve.
    #[error("the new server {server} is not available: {why}")]
    NewServerUnavailable {
        /// Its address.
        server: String,
        /// The failure, or its response.
        why: String,
    },
    /// A new server has no connection to the old leader.
    #[error(
        "{0} is not connected to the old ensemble's leader; check migrate.from and the server's log"
    )]
    Disconnected(String),
    /// A new server's digest is wrong.
    #[error(
        "the data on {0} differs from the old ensemble's; restart this server to copy the data again"
    )]
    Diverged(String),
    /// A new server lacks too many transactions.
    #[error("{0} lags behind the old ensemble; wait until it has caught up")]
    Lagging(String),
    /// Every new server serves its own data, and none states a migration.
    #[error(
        "{0} serves its own data, and no new server states a migration. That is so if the servers restarted after \
         the cutover, and also if they had data before migrate.from was set"
    )]
    NotMigrating(String),
    /// `--old` is empty.
    #[error(
        "no old server is named; pass the client address of each with --old, so that they can be checked for clients"
    )]
    NoOldServers,
    /// An old server does not respond or does not serve.
    #[error(
        "cannot check the old server {server} for clients: {why}; if it is stopped and will stay stopped, leave it \
         out of --old and pass its server id with --down"
    )]
    OldServerUnavailable {
        /// Its address.
        server: String,
        /// The failure, or its response.
        why: String,
    },
    /// `--old` leaves out members that `/zookeeper/config` lists.
    #[error(
        "--old leaves out {}{aliases}, where clients may still be connected; add the client address of every old \
         server to --old, or, for a server that is stopped and will stay stopped, pass --down {}",
        join(missing.iter().map(|(id, address)| format!("server.{id}={address}")), " and "),
        join(missing.iter().map(|(id, _)| id.to_string()), ",")
    )]
    OldMembersNotNamed {
        /// Their ids and the rest of their `server.N` lines.
        missing: Vec<(u64, String)>,
        /// A note about addresses that belong to one server, or nothing.
        aliases: String,
    },
    /// The old leader has more learners than were named.
    #[error(
        "the old leader counts {running} running servers, but --old names only {named}{aliases}; add the client \
         address of every old server, including observers"
    )]
    OldServersNotNamed {
        /// How many different servers `--old` names.
        named: usize,
        /// How many the leader counts.
        running: usize,
        /// A note about addresses that belong to one server, or nothing.
        aliases: String,
    },
    /// The number of old servers cannot be determined.
    #[error(
        "cannot tell whether --old names every old server: /zookeeper/config is empty or unreadable, and no \
         leader answered mntr; add the old leader to --old, and mntr to its 4lw.commands.whitelist"
    )]
    OldMembersUnknown,
    /// Clients are connected to an old server.
    #[error(
        "the old server {server} still has {}; point all clients at the new servers first, or their later writes \
         will be lost",
        describe_clients(*clients, addresses)
    )]
    OldClients {
        /// Its address.
        server: String,
        /// How many.
        clients: u64,
        /// Those of their addresses that are known.
        addresses: Vec<String>,
    },
    /// A write to the cutover znode has had no visible effect yet.
    #[error("the new servers have not seen the write to {CUTOVER_ZNODE}")]
    WritePending,
    /// The cutover has happened.
    #[error(
        "the new ensemble starts only once all of its servers are running; replace one that is lost with an empty \
         server that has its address, myid and zoo.cfg"
    )]
    Bootstrapping,
    /// Some new servers have their own data, and others expect the old ensemble's.
    #[error(
        "{own} serves its own data and states no migration, while {migrating} has no data of its own yet"
    )]
    Mixed {
        /// The address of one that has its own.
        own: String,
        /// The address of one that has not.
        migrating: String,
    },
    /// The new ensemble has taken over, and a new server still states an earlier stage.
    #[error("{0} has yet to join the new ensemble; its log says why")]
    NotJoined(String),
    /// No new server that states the migration has a leader.
    #[error("{0} was migrated, but has no leader now; `vivarium status` says why")]
    NoLeader(String),
    /// The new servers state a migration, but not from this old ensemble as it is now.
    #[error(
        "the new servers state a migration, but the old server {0} has no cutover in {CUTOVER_ZNODE}; check that -s \
         and --old name the two sides of one migration"
    )]
    NoCutover(String),
    /// The new voter at this address cannot reach another.
    #[error("the new servers may be unable to elect a leader, because {0} {1}")]
    Unreached(String, Unreached),
}

fn join(items: impl Iterator<Item = String>, separator: &str) -> String {
    items.collect::<Vec<_>>().join(separator)
}

fn describe_clients(clients: u64, addresses: &[String]) -> String {
    let plural = if clients == 1 { "" } else { "s" };
    if addresses.is_empty() {
        return format!("{clients} client{plural}");
    }
    format!("{clients} client{plural} ({})", addresses.join(", "))
}
