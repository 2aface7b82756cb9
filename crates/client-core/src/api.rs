//! A client's inputs and outputs. The client does no I/O: its caller, the shell, provides the
//! socket and the timer.

use crate::{Auth, ClientError, ClientRequest, Response};
use alloc::string::String;
use alloc::vec::Vec;
use zk_proto::{EventKind, KeeperState};
use zk_types::Zxid;

/// Identifies a request, and the watch that it sets. The caller chooses it, and must not reuse it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// An event from the network, the clock or the application.
pub enum Input<'a> {
    /// The connection that [`Output::Connect`] asked for is up.
    Connected,
    /// The connection attempt failed.
    ConnectFailed,
    /// Bytes from the server. They need not end at a frame boundary.
    Bytes(&'a [u8]),
    /// The server ended the connection.
    Closed,
    /// A request. Exactly one [`Output::Reply`] with the same ticket answers it, unless
    /// [`crate::Client::withdraw`] takes it back.
    Request {
        /// Identifies the request.
        ticket: Ticket,
        /// The request itself.
        request: ClientRequest,
    },
    /// Credentials to send on this connection and on all later ones.
    AddAuth(Auth),
    /// The caller is no longer interested in a watch.
    Unwatch {
        /// The request that set the watch.
        ticket: Ticket,
    },
    /// End the session, after the requests so far. Without a connection the client ends at once,
    /// unless the session may own ephemeral znodes. Then it tries to reconnect for up to one
    /// session timeout, so that they are deleted.
    Close,
    /// [`crate::Client::next_deadline`] is due. Harmless when it is not.
    Timeout,
}

/// An action for the shell, or a result for the application. Handle outputs in order.
#[derive(Clone, PartialEq)]
#[must_use]
pub enum Output {
    /// Dial a server; answered by [`Input::Connected`] or [`Input::ConnectFailed`].
    Connect {
        /// An index below [`crate::ClientConfig::servers`], or the server's number in the roster
        /// after [`crate::Client::use_servers`].
        server: usize,
    },
    /// Send to the server.
    Send(Vec<u8>),
    /// Close the connection, or cancel the dial. Pass in no more of its events, not even
    /// [`Input::Closed`] or [`Input::ConnectFailed`].
    Disconnect,
    /// A request has completed.
    Reply {
        /// The request.
        ticket: Ticket,
        /// The zxid of the server's reply, `None` when no server replied.
        zxid: Option<Zxid>,
        /// The response or the error.
        result: Result<Response, ClientError>,
    },
    /// Something happened to a node or to the session.
    Event {
        /// The event.
        event: WatchedEvent,
        /// The requests whose watches fired, in order. Persistent watches also fire for a change of
        /// the session, and for a [gap](WatchedEvent::is_gap).
        watchers: Vec<Ticket>,
    },
    /// A watch will not fire again: it has fired, it was removed, or the session has ended.
    WatchEnded {
        /// The request that set the watch.
        ticket: Ticket,
    },
    /// The client's state has changed.
    State(ConnectionState),
    /// A connection ended, or a connection attempt failed. Meant for logging.
    ConnectionLost {
        /// The server.
        server: usize,
        /// Why.
        loss: Loss,
    },
}

/// A watch event or a session event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedEvent {
    /// The kind of change, [`EventKind::None`] for a change of the session.
    pub kind: EventKind,
    /// The session's state.
    pub state: KeeperState,
    /// The node, with the chroot stripped; empty for a change of the session.
    pub path: String,
    /// The transaction that caused the event, if the server sent its zxid.
    pub zxid: Option<Zxid>,
}

impl WatchedEvent {
    /// Whether persistent watches may have missed changes after [`zxid`](Self::zxid), so that the
    /// caller must read its znodes again.
    ///
    /// After a reconnect, a Vivarium server replays the missed events, and there is a gap only if
    /// its history does not reach back far enough.
    /// Apache's servers replay nothing, so every reconnect to one is followed by a gap.
    #[must_use]
    pub fn is_gap(&self) -> bool {
        self.kind == EventKind::None && self.zxid.is_some()
    }
}

/// A client's connection state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// Looking for a server; requests wait.
    Connecting,
    /// Connected, with a live session.
    Connected,
    /// Connected to a server without a quorum, which rejects writes.
    ConnectedReadOnly,
    /// The client has terminated, and will not reconnect.
    Over(End),
}

/// Why a client terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The session expired, or the client assumed so because it could not reach any server.
    Expired,
    /// The server rejected the credentials.
    AuthFailed,
    /// It was closed by [`Input::Close`].
    Closed,
}

/// Why a connection ended, or an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The connection attempt failed.
    ConnectFailed,
    /// Connecting or the handshake timed out.
    HandshakeTimeout,
    /// The server closed the connection, or was removed from the client's server list.
    Closed,
    /// Nothing was received for two thirds of the session timeout.
    ReadTimeout,
    /// The server violated the protocol.
    Protocol,
}
