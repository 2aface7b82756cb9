//! A point-in-time view of a server, from which metrics and four-letter words are rendered. Each
//! `*Shown` struct is a read-only view of one component. Expensive fields are filled in only for
//! the commands that print them.

use crate::counts::{Answers, ClientCounts, LeaderCounts, OrderCounts, StateCounts};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use serde::{Deserialize, Serialize};
use session::{Bucket, Sessions};
use zab_core::{Role, Summary};
use zk_types::{Instant, Membership, PeerRole, ServerId, SessionId, WallTime, Zxid};
use znode_tree::Tree;

/// A server at one moment.
pub struct Server<'s> {
    /// The monotonic time.
    pub now: Instant,
    /// The wall-clock time.
    pub wall: WallTime,
    /// The settings.
    pub config: ConfigShown<'s>,
    /// The members; empty for a standalone server.
    pub membership: &'s Membership,
    /// Whether followers may serve observers.
    pub has_observer_masters: bool,
    /// Which clients are served.
    pub mode: Mode,
    /// Whether the reader may list the root, and so may see the names of top-level znodes.
    pub may_list_root: bool,
    /// The lines that `srvr` adds during and after a live migration.
    pub migration: Option<String>,
    /// Whether the leader is a server of the ensemble that is being migrated.
    pub follows_old_ensemble: bool,
    /// The state of the ZAB protocol.
    pub zab: Summary,
    /// Client connections and local sessions.
    pub clients: ClientsShown<'s>,
    /// Requests and replies.
    pub order: OrderShown<'s>,
    /// Proposals and global sessions.
    pub leader: LeaderShown<'s>,
    /// The replicated state.
    pub state: StateShown<'s>,
    /// The memory limit.
    pub memory: MemoryShown,
    /// Data watches.
    pub watches: WatchesShown<'s>,
    /// Every connection, if [`crate::lists_connections`] is true for the word.
    pub connections: Vec<ConnectionShown>,
}

/// The settings that four-letter words print.
pub struct ConfigShown<'s> {
    /// This server's ID.
    pub me: ServerId,
    /// The version, ports and directories.
    pub facts: &'s Facts,
    /// `tickTime`.
    pub tick: Duration,
    /// `initLimit`.
    pub init_limit: u32,
    /// `syncLimit`.
    pub sync_limit: u32,
    /// `maxClientCnxns`.
    pub connections_per_ip_max: u32,
    /// `minSessionTimeout`.
    pub session_timeout_min: Duration,
    /// `maxSessionTimeout`.
    pub session_timeout_max: Duration,
    /// The membership as text, for `conf`.
    pub membership: String,
}

/// Facts about a server's process. They are printed, and affect no decision.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Facts {
    /// Version in Apache's form: `3.9.5-<revision>, built on MM/DD/YYYY HH:MM UTC`.
    pub version: String,
    /// The lines of `envi`, in order.
    pub environment: Vec<(String, String)>,
    /// Client port as configured, −1 for none.
    pub client_port: i32,
    /// `dataDir` as configured.
    pub data_dir: String,
    /// `dataLogDir` as configured.
    pub data_log_dir: String,
    /// Election port of this server, 0 for a standalone server.
    pub election_port: u16,
    /// Quorum port of this server, 0 for a standalone server.
    pub quorum_port: u16,
}

/// Which clients a server serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// None.
    Closed,
    /// Read-only clients.
    ReadOnly,
    /// All.
    Open,
}

/// Client connections and local sessions.
pub struct ClientsShown<'s> {
    /// The counters.
    pub counts: &'s ClientCounts,
    /// The number of open connections.
    pub connections: usize,
    /// The numbers of remote and of local plaintext connections, for `mntr`.
    pub in_plain_text: [usize; 2],
    /// The number of requests that the throttle holds back.
    pub throttled: usize,
    /// The share of new connections that is dropped at random, in millionths.
    pub dropped_ppm: u32,
    /// The number of local sessions.
    pub local_sessions: usize,
    /// Local sessions by expiry time, for `dump`.
    pub session_sets: Vec<SessionSet>,
}

/// Sessions by expiry time.
pub struct SessionSet(pub Vec<Bucket>);

/// Requests and replies.
pub struct OrderShown<'s> {
    /// The counters.
    pub counts: &'s OrderCounts,
    /// The number of outstanding requests.
    pub awaited: usize,
}

/// Proposals and global sessions.
pub struct LeaderShown<'s> {
    /// The counters.
    pub counts: &'s LeaderCounts,
    /// Global sessions by expiry time, for `dump` on a leader.
    pub sessions: Option<SessionSet>,
}

/// The replicated state.
pub struct StateShown<'s> {
    /// The counters.
    pub counts: &'s StateCounts,
    /// The znodes.
    pub tree: &'s Tree,
    /// The global sessions.
    pub sessions: &'s Sessions,
    /// The number of watches of all kinds.
    pub watches: usize,
    /// The last applied zxid.
    pub applied: Zxid,
    /// Digests of the tree at regular zxids.
    pub digests: &'s VecDeque<(Zxid, u64)>,
    /// The sizes of the log and of the newest snapshot, in bytes.
    pub disk_bytes: (u64, u64),
}

/// The memory limit, and what counts against it, in bytes.
pub struct MemoryShown {
    /// The limit of this process.
    pub limit: Option<u64>,
    /// Znodes, ACLs and sessions.
    pub data: u64,
    /// The size above which the data may not grow.
    pub data_limit: Option<u64>,
    /// This server's watches.
    pub watches: usize,
}

/// Data watches. As in Apache, `wchs`, `wchc` and `wchp` ignore the other kinds.
#[derive(Default)]
pub struct WatchesShown<'s> {
    /// The numbers of watching connections, watched paths and watches, for `wchs`.
    pub totals: [usize; 3],
    /// Watched paths by session, for `wchc`.
    pub by_session: Vec<(SessionId, Vec<&'s str>)>,
    /// Watching sessions by path, for `wchp`.
    pub by_path: Vec<(&'s str, Vec<SessionId>)>,
}

/// One client connection.
pub struct ConnectionShown {
    /// The connection's ID.
    pub conn: u64,
    /// The client's address.
    pub ip: IpAddr,
    /// The client's port.
    pub port: u16,
    /// The session, once the handshake is complete.
    pub session: Option<SessionId>,
    /// The session timeout.
    pub timeout_ms: i32,
    /// When the client connected.
    pub accepted: WallTime,
    /// Whether the connection uses TLS.
    pub is_encrypted: bool,
    /// Whether the server is reading from the connection.
    pub is_reading: bool,
    /// The number of received frames.
    pub received: u64,
    /// The number of queued requests.
    pub queued: usize,
    /// The replies.
    pub answers: Answers,
}

impl Server<'_> {
    pub(crate) fn is_standalone(&self) -> bool {
        self.membership.is_empty()
    }

    pub(crate) fn leads(&self) -> bool {
        !self.is_standalone() && matches!(self.zab.role, Role::Leading { .. })
    }

    pub(crate) fn observes(&self) -> bool {
        let own = self.membership.get(self.config.me);
        own.is_some_and(|own| own.role == PeerRole::Observer)
    }

    /// The name of the role in `srvr` and `mntr`.
    pub(crate) fn state(&self) -> &'static str {
        match self.zab.role {
            _ if self.follows_old_ensemble => "observer",
            _ if self.is_standalone() => "standalone",
            _ if self.mode == Mode::ReadOnly => "read-only",
            Role::Leading { .. } | Role::LeadingPrepare { .. } => "leader",
            Role::Following { .. } | Role::FollowingPrepare { .. } if self.observes() => "observer",
            Role::Following { .. } | Role::FollowingPrepare { .. } => "follower",
            Role::Looking => "looking",
        }
    }
}
