//! The events that a server reports for its log.

mod clients;
mod level;
mod memory;
mod migration;
mod protocol;
mod refusals;
mod text;

pub use level::Level;
pub use memory::MemoryPressure;
pub use migration::Migration;
pub use refusals::RefusalReason;

use crate::addresses::FileUpdate;
use crate::api::Unproven;
use crate::audit_entry::AuditEntry;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use wal::File;
use zab_core::io::Note;
use zab_core::{LinkId, Role};
use zab_links::{Need, Rejection, Waiting};
use zk_types::{Membership, ServerId, SessionId, Zxid};
use znode_tree::{HighSequence, QuotaPassed};

/// Something that an operator may want to know; see [`crate::io::Output::Notice`]. It has a
/// [level](Notice::level), and displays as a line for a log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// This server has not served clients for a while, or has no vote; see [`crate::advice`].
    /// Repeated, with growing pauses.
    Waiting {
        /// For how long it has not served.
        waited: Duration,
        /// The unreachable members.
        unreachable: Vec<ServerId>,
        /// The condition for serving again.
        need: Need,
    },
    /// Another member was started with different `server.N` lines. Reported once per difference.
    MembersDiffer {
        /// The member.
        server: ServerId,
    },
    /// This membership was committed.
    Members(Membership),
    /// This server is not a member of the ensemble. It serves no clients, and may be stopped.
    Removed,
    /// This server is a member of the ensemble now.
    Admitted,
    /// This leader has accepted a reconfiguration, and lets its new servers copy the data first.
    #[non_exhaustive]
    AwaitingCopy {
        /// Those servers.
        servers: Vec<ServerId>,
    },
    /// A client's connection was refused: the limit for the address or for all clients is reached
    /// ([`crate::Config::connections_per_ip_max`], [`crate::Config::connections_max`]).
    ConnectionRefused {
        /// The address.
        ip: IpAddr,
        /// Connections that it has open.
        open: u32,
    },
    /// A client's connection was closed, because the client cannot be served here.
    ClientClosed {
        /// The address.
        ip: IpAddr,
        /// Why.
        why: Unserved,
    },
    /// A reply was longer than [`crate::Config::frame_bytes_max`]. Java clients apply that limit to
    /// replies too: they close the connection and retry.
    LongAnswer {
        /// The address.
        ip: IpAddr,
        /// The request's path.
        path: String,
        /// The length of the answer.
        bytes: usize,
    },
    /// A client with persistent watches reconnected, and may have missed events: the server no
    /// longer has all changes after the client's last zxid. See
    /// [`crate::Settings::watch_history_bytes`].
    WatchGap {
        /// The client's session.
        session: SessionId,
        /// The last zxid that the client has seen.
        since: Zxid,
    },
    /// Sessions expired. The leader reports global sessions, and each server its local ones.
    SessionsExpired {
        /// The first of them.
        first: Vec<SessionId>,
        /// How many there are.
        count: usize,
    },
    /// The super user has evicted a session. Reported by the leader.
    SessionEvicted {
        /// The session.
        session: SessionId,
    },
    /// Connections were held while this server had no leader, and are served again
    /// ([`crate::Settings::holds_connections`]).
    ConnectionsKept {
        /// How many.
        connections: usize,
        /// How many of their writes were lost with the old leader, and sent to the new one.
        resubmitted: usize,
        /// For how long they were held.
        waited: Duration,
    },
    /// Connections could not be held until this server had a leader again. Reported once per
    /// reason, when no connection is held any more.
    ConnectionsClosed {
        /// How many.
        connections: usize,
        /// Why.
        why: HoldFailure,
    },
    /// A new session got a longer timeout than its client asked for, because the leader is too far
    /// away to keep a shorter one confirmed. Reported at most once a minute.
    #[non_exhaustive]
    TimeoutLengthened {
        /// What the client asked for.
        requested_ms: i32,
        /// What it got.
        granted_ms: i32,
        /// The other such sessions since the previous report.
        omitted: u64,
    },
    /// A change for the audit log; only with [`crate::Settings::audits`].
    Audit(AuditEntry),
    /// Entries of the audit log were lost, because the shell did not take them.
    AuditLost {
        /// How many.
        entries: u64,
    },
    /// An event in a migration ([`crate::Settings::migrate_from`]).
    Migration(Migration),
    /// The config file gives these servers other addresses than the log does, and counts as an
    /// edit. This server uses them, and puts them into the log if it becomes the leader.
    AddressesEdited {
        /// The servers.
        servers: Vec<ServerId>,
    },
    /// The config file's lines for these servers are out of date, and the server uses the
    /// membership in its log.
    ConfigFileOverridden {
        /// The servers.
        servers: Vec<ServerId>,
    },
    /// This server's line has changed in a way that its listeners follow only at the next start.
    PortsNeedRestart {
        /// The ports that differ from the line.
        ports: Vec<crate::PortRole>,
    },
    /// A file could not be updated. The server keeps trying, and reports only the first of a series
    /// of failures.
    FileNotUpdated {
        /// The change.
        update: FileUpdate,
        /// The shell's reason.
        why: String,
    },
    /// The server's role changed.
    Role(Role),
    /// An event in the replication protocol.
    Note(Note),
    /// A snapshot is complete.
    SnapshotTaken {
        /// The last transaction in it.
        zxid: Zxid,
    },
    /// This server's tree digest differs from the majority's. It stops serving, quarantines its
    /// files and synchronises again.
    Diverged {
        /// The record after which the digests were compared.
        zxid: Zxid,
    },
    /// Another server's tree digest differs from the majority's. Only the leader reports this.
    LearnerDiverged {
        /// The server.
        server: ServerId,
        /// The record after which the digests were compared.
        zxid: Zxid,
    },
    /// The servers' tree digests differ and none has a majority, so nothing is set aside. Repeated
    /// every ten minutes.
    DigestMismatch {
        /// The record after which the digests were compared.
        zxid: Zxid,
        /// The digest of each server that answered.
        digests: Vec<(ServerId, u64)>,
    },
    /// The log and the snapshots were renamed after [`Notice::Diverged`] or [`Notice::NotWhole`].
    FilesSetAside {
        /// The prefix of their new names.
        prefix: String,
    },
    /// The scrub found a file corrupt or unreadable ([`crate::Settings::scrub_interval`]). A
    /// snapshot follows.
    FileCorrupt(File),
    /// An fsync took more than a second.
    SlowSync {
        /// How long it took.
        took: Duration,
    },
    /// A quota is exceeded. Only the leader reports this.
    QuotaPassed(QuotaPassed),
    /// A parent that gets sequential children is running out of sequence numbers. Only the leader
    /// reports this, at most once a minute.
    HighSequence(HighSequence),
    /// The server is near its [`crate::Settings::memory_limit`], or has enforced it.
    Memory(MemoryPressure),
    /// A client failed to authenticate, and its connection was closed.
    ClientAuthFailed {
        /// The client's address.
        ip: IpAddr,
        /// Which authentication failed.
        what: Unproven,
    },
    /// A link was closed because the peer is not authorised, or violated the protocol.
    PeerRejected {
        /// The link.
        link: LinkId,
        /// The reason, as a sentence.
        why: String,
    },
    /// A leader's snapshot was not proven to continue the log, so the files that it replaced were
    /// renamed instead of deleted.
    ReplacedFilesKept {
        /// The prefix of their new names.
        prefix: String,
    },
    /// The leader's snapshot is intact, but could not be loaded for this reason. The server asks
    /// for another after a pause.
    SnapshotRefused(String),
    /// The files are not whole, so the server has started empty and without a vote. It has changed
    /// nothing.
    NotWhole(wal::Defect),
    /// A client began a SASL exchange, and this server has no SASL users.
    #[non_exhaustive]
    SaslUnavailable {
        /// The client's address.
        ip: IpAddr,
    },
    /// The files that were not whole have changed. [`crate::io::Output::Restart`] follows.
    RestartNeeded,
    /// The shell does not keep its contract.
    ShellMistake(zab_links::ShellMistake),
    /// A setting is dangerous or contradicts another. Reported at the start; see
    /// [`crate::Settings::check`].
    UnsafeSetting(crate::SettingsError),
    /// The members have changed, and the next start's [`crate::Settings::members`] lack the change.
    /// After a lost disk, this server could lead an empty tree beside the real leader. Reported
    /// once for each change that a [`FileUpdate::Members`] fails to store, and at each later start.
    MembersNotStored {
        /// The servers whose lines are missing, outdated or left over.
        servers: Vec<ServerId>,
    },
    /// This server has been a member, but [`crate::Settings::address_history`] is empty, so a copy
    /// of it could join the original ensemble. Either the shell does not store
    /// [`FileUpdate::AddressHistory`], or the file was lost, or an earlier release wrote none.
    NoAddressHistory,
    /// A request or a connection was refused because of a setting or a limit. Reported each time,
    /// so a log must throttle it.
    Refused {
        /// The client's address, if this server knows it.
        ip: Option<IpAddr>,
        /// The client's session, if it has one.
        session: Option<SessionId>,
        /// The path of a write. A long one is cut.
        path: Option<String>,
        /// The setting or limit.
        why: RefusalReason,
    },
}

impl Notice {
    pub(crate) fn of_waiting(waiting: Waiting) -> Notice {
        Notice::Waiting {
            waited: waiting.waited,
            unreachable: waiting.unreachable,
            need: waiting.need,
        }
    }

    /// Adds what an operator can do about a rejected peer.
    pub(crate) fn of_rejection(link: LinkId, why: &Rejection) -> Notice {
        let why = match why {
            Rejection::NotAVoter {
                is_logged: true, ..
            } => format!("{why} until it is promoted"),
            Rejection::NotAVoter { .. } => {
                format!("{why} here: give all servers the same `server.N` lines")
            }
            Rejection::NotAMember {
                is_logged: true, ..
            } => format!("{why}: `vivarium members add` makes it one"),
            Rejection::NotAMember { server, .. } => {
                format!("{why}: no line `server.{server}` names it here")
            }
            Rejection::NotAdded { .. } => {
                format!("{why}: add it with `vivarium members add`, or stop it")
            }
            Rejection::FormerPeer { .. } => format!(
                "{why}. If it is one, list all members here again; otherwise add that server with \
                 `vivarium members add`, because `reconfig -add` does not work"
            ),
            Rejection::OtherHistory { .. } => {
                format!("{why} (`vivarium-1` in `dataDir` and `dataLogDir`)")
            }
            Rejection::Other(_) | _ => why.to_string(),
        };
        Notice::PeerRejected { link, why }
    }

    /// One notice for sessions that expired together, or `None` if there are none.
    pub(crate) fn of_expired(sessions: &[SessionId]) -> Option<Notice> {
        let first = sessions.iter().take(EXPIRED_NAMED_MAX).copied().collect();
        (!sessions.is_empty()).then_some(Notice::SessionsExpired {
            first,
            count: sessions.len(),
        })
    }
}

/// Why a connection was not kept through a change of leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum HoldFailure {
    /// No leader confirmed the session lease in time.
    #[error(
        "this server was out of contact with a leader and its quorum for `syncLimit`, or for most of the session timeout"
    )]
    Timeout,
    /// A snapshot does not show what became of requests.
    #[error("this server caught up from a snapshot, which does not show the outcomes of requests")]
    Snapshot,
    /// A refusal or a session's move was lost, or an observer's requests may still be on their way.
    #[error("the outcome of a request cannot be determined")]
    UnknownOutcome,
    /// A leader is not known to have logged session moves.
    #[error("a leader has vivarium.holdConnections=false, or was replaced too soon to tell")]
    UnsupportedLeader,
    /// The server was removed from the ensemble or became read-only, or its disk has stalled.
    #[error("this server no longer accepts writes")]
    NotServing,
}

/// Why a client cannot be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unserved {
    /// The client has seen a later transaction than this server has.
    Ahead {
        /// The last transaction that the client has seen.
        seen: Zxid,
        /// The last transaction that this server has applied.
        applied: Zxid,
    },
    /// The client sent a frame that is too long, or bytes of another protocol.
    Length {
        /// The length as stated.
        length: i32,
        /// The longest frame that is accepted, in bytes.
        limit: usize,
    },
}

/// The most sessions in one notice: enough for the clients that one outage is likely to disconnect.
const EXPIRED_NAMED_MAX: usize = 4_096;
