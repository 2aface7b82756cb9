//! What the driver and the handles say to each other.

use crate::clock::Clock;
use crate::fault::ServerFault;
use crate::feed::Feed;
use crate::watch::Watch;
use client_core::{Auth, Chroot, ClientError, ClientRequest, ConnectionState, Response, Ticket};
use std::fmt;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use zk_types::{Instant, SessionId, Zxid};

/// The handles' ends of the driver's channels. Sending never waits: in a bounded channel, a caller
/// that is not polled would keep a place from the others.
#[derive(Debug)]
pub(crate) struct Ends {
    pub(super) commands: mpsc::UnboundedSender<Command>,
    pub(super) notices: mpsc::UnboundedSender<Notice>,
    pub(crate) latest: watch::Receiver<Published>,
    /// The end of the session lease on `clock`, while anybody holds it.
    pub(crate) lease_end: watch::Receiver<Option<Instant>>,
    pub(crate) clock: Clock,
}

impl Ends {
    /// Returns false if the driver has stopped.
    pub(crate) fn send(&self, command: Command) -> bool {
        self.commands.send(command).is_ok()
    }

    pub(crate) fn notify(&self, notice: Notice) {
        let _ = self.notices.send(notice);
    }
}

/// The state of a client's session.
#[derive(Clone, PartialEq, Eq)]
pub struct Session {
    /// Connected, looking for a server, or over.
    pub state: ConnectionState,
    /// The session's id, [`SessionId::NONE`] before the first connection.
    pub id: SessionId,
    /// The session's password. With the id and the password another client can take over the
    /// session.
    pub password: Vec<u8>,
    /// The negotiated session timeout.
    pub timeout: Duration,
    /// The last transaction that the client saw in a reply.
    pub last_zxid_seen: Zxid,
    /// The server of the connection, as the connection string names it.
    pub server: Option<String>,
}

/// Shows no password.
impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("state", &self.state)
            .field("id", &self.id)
            .field("timeout", &self.timeout)
            .field("last_zxid_seen", &self.last_zxid_seen)
            .field("server", &self.server)
            .finish_non_exhaustive()
    }
}

/// The state that the driver publishes to the handles.
#[derive(Clone, Debug)]
pub(crate) struct Published {
    pub(crate) session: Session,
    /// The servers that failed since the last connection, in the order of the connection string.
    pub(crate) faults: Vec<ServerFault>,
    pub(crate) search: Search,
}

/// How far the search for a server has come since the last connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Search {
    /// See `client_core::Client::attempts_left`.
    pub(crate) attempts_left: usize,
    /// When an attempt last timed out that was not the last one left.
    pub(crate) cut_short_at: Option<std::time::Instant>,
}

/// A message to the task that overtakes the commands.
pub(crate) enum Notice {
    WatchDropped(Ticket),
    /// Answered once the session lease is fresh.
    LeaseTaken(oneshot::Sender<()>),
    LeaseDropped,
}

/// A message from a handle to the task.
pub(crate) enum Command {
    Request {
        request: ClientRequest,
        listen: SetsWatch,
        answer: oneshot::Sender<Answer>,
    },
    AddAuth(Auth),
    /// Subscribes to the events within a chroot.
    Events(Chroot, Feed),
    /// Answered once an earlier change of the server list has been applied and published.
    Barrier(oneshot::Sender<()>),
    Close,
}

/// Whether the request sets a watch, which is then returned in its [`Answer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetsWatch {
    No,
    Yes,
}

pub(crate) struct Answer {
    pub(crate) result: Result<Response, ClientError>,
    pub(crate) watch: Option<Watch>,
}

impl Answer {
    pub(crate) fn failed(error: ClientError) -> Answer {
        let (result, watch) = (Err(error), None);
        Answer { result, watch }
    }
}
