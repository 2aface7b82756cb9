//! What a server reports to its operator.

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
use zab_node::links::{Need, Rejection, Waiting};
use zk_types::{Membership, ServerId, SessionId, Zxid};
use znode_tree::QuotaPassed;

/// Something that an operator may want to know; see [`crate::io::Output::Notice`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// This server has not served clients for a while, because it needs other servers. Repeated, with
    /// growing pauses, until it serves.
    Waiting {
        /// For how long it has not served.
        waited: Duration,
        /// The unreachable members.
        unreachable: Vec<ServerId>,
        /// What would let it serve.
        need: Need,
    },
    /// Another member was started with other `server.N` lines. Said once for the same lines.
    MembersDiffer {
        /// The member.
        server: ServerId,
    },
    /// These members are in force, as the log says.
    Members(Membership),
    /// This server is not a member of the ensemble, or not any more: it serves nobody, and may be stopped.
    Removed,
    /// This server is a member of the ensemble now.
    Admitted,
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
    /// A client was sent an answer that is longer than any request may be ([`crate::Config::frame_bytes_max`]). Clients
    /// in Java have this limit for answers, too: they close the connection, and ask again.
    LongAnswer {
        /// The address.
        ip: IpAddr,
        /// What the client asked about.
        path: String,
        /// The length of the answer.
        bytes: usize,
    },
    /// A client with persistent watches reconnected, and may have missed events: the server no longer has all changes
    /// after the client's last zxid. See [`crate::Settings::watch_history_bytes`].
    WatchGap {
        /// The client's session.
        session: SessionId,
        /// The last zxid that the client has seen.
        since: Zxid,
    },
    /// Sessions expired, because nothing was heard of their clients for too long. Said by the leader, and of local
    /// sessions by their server.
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
    /// Connections could not be held until this server had a leader again. Reported once per reason, when no
    /// connection is held any more.
    ConnectionsClosed {
        /// How many.
        connections: usize,
        /// Why.
        why: HoldFailure,
    },
    /// A change for the audit log; only with [`crate::Settings::audits`].
    Audit(AuditEntry),
    /// Entries of the audit log were lost, because the shell did not take them.
    AuditLost {
        /// How many.
        entries: u64,
    },
    /// Something about the way here from another ensemble ([`crate::Settings::migrate_from`]).
    Migration(Migration),
    /// The config file gives these servers other addresses than the log does, and counts as an edit. This server uses
    /// them, and puts them into the log if it becomes the leader.
    AddressesEdited {
        /// The servers.
        servers: Vec<ServerId>,
    },
    /// The config file's lines for these servers are out of date, and the server uses the membership in its log.
    ConfigFileOverridden {
        /// The servers.
        servers: Vec<ServerId>,
    },
    /// A file could not be updated. The server keeps trying, and reports only the first of a series of failures.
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
    /// A majority has another tree digest than this server. It stops serving, sets its files aside and synchronises
    /// again.
    Diverged {
        /// The record after which the digests were compared.
        zxid: Zxid,
    },
    /// The same about another server. Only the leader reports this.
    LearnerDiverged {
        /// The server.
        server: ServerId,
        /// The record after which the digests were compared.
        zxid: Zxid,
    },
    /// The servers' tree digests differ and none has a majority, so nothing is set aside. Repeated every ten minutes.
    DigestMismatch {
        /// The record after which the digests were compared.
        zxid: Zxid,
        /// The digest of each server that answered.
        digests: Vec<(ServerId, u64)>,
    },
    /// The log and the snapshots were set aside after [`Notice::Diverged`].
    FilesSetAside {
        /// What their names begin with now.
        prefix: String,
    },
    /// The scrub found a file corrupt or unreadable ([`crate::Settings::scrub_interval`]). A snapshot follows.
    FileCorrupt(File),
    /// An fsync took more than a second.
    SlowSync {
        /// How long it took.
        took: Duration,
    },
    /// A quota is exceeded. Only the leader reports this.
    QuotaPassed(QuotaPassed),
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
            Rejection::Other(_) | _ => why.to_string(),
        };
        Notice::PeerRejected { link, why }
    }

    /// Tells of sessions that expired together, if there are any.
    pub(crate) fn of_expired(sessions: &[SessionId]) -> Option<Notice> {
        let first = sessions.iter().take(EXPIRED_NAMED_MAX).copied().collect();
        (!sessions.is_empty()).then_some(Notice::SessionsExpired {
            first,
            count: sessions.len(),
        })
    }
}

/// An effect of the memory limit. Refusals and closed connections are reported at most once a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MemoryPressure {
    /// The data has reached 80 % of its limit.
    High {
        /// The bytes of the data.
        used: u64,
        /// The bytes to which it may grow.
        limit: u64,
        /// The server with the smallest limit.
        server: ServerId,
    },
    /// The data is below 70 % of its limit again.
    Normal,
    /// This server, as the leader, refused writes that would grow the data.
    WritesRefused {
        /// The server with the smallest limit.
        server: ServerId,
    },
    /// This server refused to set watches.
    WatchesRefused,
    /// This server closed connections whose buffers were full.
    ConnectionsClosed,
}

/// Why a connection was not kept through a change of leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum HoldFailure {
    /// The connection's deadline came.
    #[error("this server was without a leader for too much of the session timeout")]
    Timeout,
    /// A snapshot does not show what became of requests.
    #[error("this server caught up from a snapshot, which does not show the outcomes of requests")]
    Snapshot,
    /// A refusal or a session's move was lost, or an observer's requests may still be on their way.
    #[error("the outcome of a request cannot be determined")]
    UnknownOutcome,
    /// A leader is not known to have logged the moves of sessions.
    #[error(
        "a leader runs an older version, has vivarium.holdConnections=false, or was replaced too soon to tell"
    )]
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

/// What happens on the way here from another ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Migration {
    /// Clients are served with the data of the old ensemble.
    Following {
        /// The address of its leader.
        server: String,
    },
    /// The old leader was left.
    Left {
        /// Why, as a sentence about it.
        why: String,
    },
    /// A transaction did not fit the tree: the whole data is taken again.
    Unfit {
        /// What did not fit.
        why: String,
    },
    /// The tree is not the one that the old leader states.
    Differs {
        /// The first transaction after which it differed.
        zxid: Zxid,
    },
    /// This server came back to the old ensemble after the change of hands: it waits for the new members that have
    /// the data.
    Late,
    /// The change of hands was called off before any new member had the data.
    CalledOff,
    /// The old history is over, and our own ensemble begins with its data.
    Begun {
        /// The last transaction of the old history.
        zxid: Zxid,
    },
    /// Our own ensemble takes writes.
    Over,
    /// This server has no data of its own, and takes that of the new ensemble.
    Joining,
    /// The old ensemble took a write after the change of hands. Our own ensemble does not have it.
    LeftBehind {
        /// A path that was written.
        path: String,
        /// Who wrote.
        session: SessionId,
        /// Its place in the old history.
        zxid: Zxid,
    },
    /// The data of this server is its own: the settings may forget the old ensemble.
    Forgettable,
}

/// As many clients as may well be cut off at once.
const EXPIRED_NAMED_MAX: usize = 4_096;
