//! The inputs and outputs of a client: the contract with the shell that drives the client.

use crate::{Auth, ClientError, ClientRequest, Response};
use alloc::string::String;
use alloc::vec::Vec;
use zk_proto::{EventKind, KeeperState};
use zk_types::Zxid;

/// The number of one request and of the watch that the request sets. The caller chooses the number and never
/// uses a number twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// Everything the world can tell a client.
pub enum Input<'a> {
    /// The connection that [`Output::Connect`] asked for is up.
    Connected,
    /// It could not be made.
    ConnectFailed,
    /// Bytes came from the server, cut anywhere.
    Bytes(&'a [u8]),
    /// The server ended the connection.
    Closed,
    /// A request. Exactly one [`Output::Reply`] with the same ticket answers the request.
    Request {
        /// The number of the request.
        ticket: Ticket,
        /// The request itself.
        request: ClientRequest,
    },
    /// An identity to prove on this connection and on all later connections.
    AddAuth(Auth),
    /// The listener of a watch is gone.
    Unwatch {
        /// The request that set the watch.
        ticket: Ticket,
    },
    /// End the session.
    Close,
    /// [`crate::Client::next_deadline`] is due. Harmless when it is not.
    Timeout,
}

/// Everything a client asks of the world, in order.
#[derive(Clone, PartialEq)]
#[must_use]
pub enum Output {
    /// Dial a server; answered by [`Input::Connected`] or [`Input::ConnectFailed`].
    Connect {
        /// Which, below [`crate::ClientConfig::servers`]; after [`crate::Client::use_servers`] a number of the roster.
        server: usize,
    },
    /// Send to the server.
    Send(Vec<u8>),
    /// End the connection, or stop dialling. Nothing more is taken from it, and neither
    /// [`Input::Closed`] nor [`Input::ConnectFailed`] answers it.
    Disconnect,
    /// A request is settled.
    Reply {
        /// The request.
        ticket: Ticket,
        /// The zxid of the server's reply, `None` when no server replied.
        zxid: Option<Zxid>,
        /// How it went.
        result: Result<Response, ClientError>,
    },
    /// Something happened to a node or to the session.
    Event {
        /// What.
        event: WatchedEvent,
        /// The requests whose watches fired, in order. Persistent watches also fire for a change of the
        /// session, and for a [gap](WatchedEvent::is_gap).
        watchers: Vec<Ticket>,
    },
    /// A watch fires no more: it fired or was removed, or the session is over.
    WatchEnded {
        /// The request that set the watch.
        ticket: Ticket,
    },
    /// The client's state has changed.
    State(ConnectionState),
    /// A connection ended, or an attempt at one failed; for logs.
    ConnectionLost {
        /// The server.
        server: usize,
        /// Why.
        loss: Loss,
    },
}

/// One event, as the layer above is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedEvent {
    /// The kind of change, [`EventKind::None`] for a change of the session.
    pub kind: EventKind,
    /// How the session stands.
    pub state: KeeperState,
    /// The node, with the chroot stripped; empty for a change of the session.
    pub path: String,
    /// The transaction behind the change, `None` where the server names no transaction.
    pub zxid: Option<Zxid>,
}

impl WatchedEvent {
    /// Whether persistent watches may have missed changes after [`zxid`](Self::zxid), so that the caller must read
    /// its znodes again.
    ///
    /// After a reconnect, a Vivarium server replays the missed events, and there is a gap only if its history does not
    /// reach back far enough. Apache's servers replay nothing, so every reconnect to one is followed by a gap.
    #[must_use]
    pub fn is_gap(&self) -> bool {
        self.kind == EventKind::None && self.zxid.is_some()
    }
}

/// How a client stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// Looking for a server; requests wait.
    Connecting,
    /// Served.
    Connected,
    /// Served by a server without a quorum, which takes no writes.
    ConnectedReadOnly,
    /// Done for good.
    Over(End),
}

/// Why a client is done for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The session expired, or was given up after long silence.
    Expired,
    /// An identity was refused.
    AuthFailed,
    /// It was closed by [`Input::Close`].
    Closed,
}

/// Why a connection ended or was not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// It could not be made.
    ConnectFailed,
    /// Neither a connection nor a handshake within its time.
    HandshakeTimeout,
    /// The server ended it, or is none of the client's servers any more.
    Closed,
    /// Silence for two thirds of the session timeout.
    ReadTimeout,
    /// The server broke the protocol.
    Protocol,
}
