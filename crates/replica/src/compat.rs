//! Superseded types, and their conversions from and to the current ones. Their methods are in
//! `replica/compat.rs`.
#![expect(deprecated, reason = "this module defines the deprecated API")]

pub(crate) mod finish;

use crate::addresses::DialAddress;
use crate::api::{ConnId, Reading, Unproven};
use crate::io;
use crate::notice::Notice;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use wal::{DiskTask, TaskId};
use zab_core::LinkId;
use zab_node::links::PeerPort;
use zk_types::{ErrorCode, ServerId, Zxid};

/// The inputs of a server.
#[deprecated(note = "use `io::Input`")]
#[derive(Debug)]
pub enum Input<'a> {
    /// A client connected.
    ClientConnected {
        /// The connection.
        conn: ConnId,
        /// Its address.
        ip: IpAddr,
        /// Its port.
        port: u16,
    },
    /// Bytes arrived from a client. They need not end at a frame boundary.
    ClientBytes {
        /// The connection.
        conn: ConnId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// The client's socket took this many of the bytes it was sent.
    ClientSent {
        /// The connection.
        conn: ConnId,
        /// How many.
        bytes: usize,
    },
    /// A client's connection is gone.
    ClientClosed {
        /// The connection.
        conn: ConnId,
    },
    /// A peer connected. The shell numbers the link with [`crate::accepted_link`].
    PeerAccepted {
        /// The link.
        link: LinkId,
        /// The port it came to.
        port: PeerPort,
    },
    /// A link this server dialled is up.
    PeerConnected {
        /// The link.
        link: LinkId,
    },
    /// Bytes arrived from a peer. They need not end at a frame boundary.
    PeerBytes {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// A link is gone, or could not be dialled.
    PeerClosed {
        /// The link.
        link: LinkId,
    },
    /// A disk task has completed.
    DiskDone {
        /// The task.
        id: TaskId,
        /// The bytes of a read; empty for other tasks.
        bytes: Vec<u8>,
    },
    /// No more inputs are waiting, so the server flushes its buffers. A shell sends this after
    /// every batch, before it sleeps.
    BatchEnd,
    /// [`crate::Replica::next_deadline`] is due. Harmless when it is not.
    Timeout,
    /// Process measurements, for `mntr`.
    Gauges {
        /// Open file descriptors, and the limit.
        descriptors: (u64, u64),
    },
}

/// The outputs of a server, in the order in which they must happen.
#[derive(Clone, Debug)]
#[must_use]
#[deprecated(note = "use `io::Output`")]
pub enum Output {
    /// Send to a client.
    ClientSend {
        /// The connection.
        conn: ConnId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Close a client's connection once everything sent has left. Not answered by `ClientClosed`.
    ClientClose {
        /// The connection.
        conn: ConnId,
    },
    /// Close a client's connection now, and discard its unsent bytes. Not answered by
    /// `ClientClosed`.
    ClientCut {
        /// The connection.
        conn: ConnId,
    },
    /// Pause or resume reading from a client.
    ClientReading {
        /// The connection.
        conn: ConnId,
        /// Which.
        reading: Reading,
    },
    /// Dial a peer; answered by `PeerConnected` or `PeerClosed`.
    PeerDial {
        /// The link to use.
        link: LinkId,
        /// The server to dial.
        to: ServerId,
        /// The port of that server.
        port: PeerPort,
    },
    /// Send to a peer.
    PeerSend {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Close a link once its socket was offered everything sent; nothing more is taken from the
    /// link. Not answered by `PeerClosed`.
    PeerClose {
        /// The link.
        link: LinkId,
    },
    /// A task for the disk.
    Disk(DiskTask),
    /// A message for the log.
    Event(Event),
}

/// A message for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[deprecated(note = "use `Notice`")]
pub enum Event {
    /// The role changed.
    Role(zab_core::Role),
    /// An event in the replication protocol.
    Note(zab_core::Note),
    /// A snapshot of the state is complete.
    SnapshotTaken {
        /// The last transaction in it.
        zxid: zk_types::Zxid,
    },
    /// A sync of the disk took more than a second.
    SlowSync {
        /// How long.
        took: Duration,
    },
    /// A quota is exceeded. Only the leader reports this.
    QuotaPassed(znode_tree::QuotaPassed),
    /// A client failed to authenticate, and its connection is closed.
    ClientUnproven {
        /// Its address.
        ip: IpAddr,
        /// Which authentication failed.
        what: Unproven,
    },
    /// A peer sent a malformed message.
    PeerSentNonsense {
        /// The link.
        link: LinkId,
        /// The error, as a sentence.
        what: String,
    },
}

/// The outcome of the last steps given to [`crate::Replica::restore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use `io::Output::Restored`")]
pub enum Restored {
    /// The steps are proposed.
    UnderWay,
    /// The server has applied the steps, as one transaction.
    Applied(Zxid),
    /// The leader rejected the steps, and nothing changed.
    Refused(ErrorCode),
    /// The steps may or may not be applied. Applying them twice is harmless.
    Unknown,
}

impl<'a> From<Input<'a>> for io::Input<'a> {
    fn from(input: Input<'a>) -> Self {
        match input {
            Input::ClientConnected { conn, ip, port } => {
                io::Input::ClientConnected { conn, ip, port }
            }
            Input::ClientBytes { conn, bytes } => io::Input::ClientBytes { conn, bytes },
            Input::ClientSent { conn, bytes } => io::Input::ClientSent { conn, bytes },
            Input::ClientClosed { conn } => io::Input::ClientClosed { conn },
            Input::PeerConnected { link } => io::Input::PeerConnected { link },
            Input::PeerBytes { link, bytes } => io::Input::PeerBytes { link, bytes },
            Input::PeerClosed { link } => io::Input::PeerClosed { link },
            Input::DiskDone { id, bytes } => io::Input::DiskDone { id, bytes },
            Input::BatchEnd => io::Input::BatchEnd,
            Input::Timeout => io::Input::Timeout,
            Input::Gauges { descriptors } => io::Input::Gauges { descriptors },
            Input::PeerAccepted { link, port } => io::Input::PeerAccepted {
                link,
                port,
                ip: None,
            },
        }
    }
}

impl<'a> TryFrom<io::Input<'a>> for Input<'a> {
    type Error = io::Input<'a>;

    /// Returns the input unchanged if it has no deprecated form.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the deprecated type never grows"
    )]
    fn try_from(input: io::Input<'a>) -> Result<Self, io::Input<'a>> {
        Ok(match input {
            io::Input::ClientConnected { conn, ip, port } => {
                Input::ClientConnected { conn, ip, port }
            }
            io::Input::ClientBytes { conn, bytes } => Input::ClientBytes { conn, bytes },
            io::Input::ClientSent { conn, bytes } => Input::ClientSent { conn, bytes },
            io::Input::ClientClosed { conn } => Input::ClientClosed { conn },
            io::Input::PeerConnected { link } => Input::PeerConnected { link },
            io::Input::PeerBytes { link, bytes } => Input::PeerBytes { link, bytes },
            io::Input::PeerClosed { link } => Input::PeerClosed { link },
            io::Input::DiskDone { id, bytes } => Input::DiskDone { id, bytes },
            io::Input::BatchEnd => Input::BatchEnd,
            io::Input::Timeout => Input::Timeout,
            io::Input::Gauges { descriptors } => Input::Gauges { descriptors },
            io::Input::PeerAccepted { link, port, .. } => Input::PeerAccepted { link, port },
            other => return Err(other),
        })
    }
}

impl From<Output> for io::Output {
    fn from(output: Output) -> Self {
        match output {
            Output::ClientSend { conn, bytes } => io::Output::ClientSend { conn, bytes },
            Output::ClientClose { conn } => io::Output::ClientClose { conn },
            Output::ClientCut { conn } => io::Output::ClientCut { conn },
            Output::ClientReading { conn, reading } => io::Output::ClientReading { conn, reading },
            Output::PeerSend { link, bytes } => io::Output::PeerSend { link, bytes },
            Output::PeerClose { link } => io::Output::PeerClose { link },
            Output::Disk(task) => io::Output::Disk(task),
            Output::PeerDial { link, to, port } => io::Output::PeerDial {
                link,
                to,
                port,
                address: DialAddress::default(),
            },
            Output::Event(event) => io::Output::Notice(event.into()),
        }
    }
}

impl TryFrom<io::Output> for Output {
    type Error = io::Output;

    /// Returns the output unchanged if it has no deprecated form.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the deprecated type never grows"
    )]
    fn try_from(output: io::Output) -> Result<Self, io::Output> {
        Ok(match output {
            io::Output::ClientSend { conn, bytes } => Output::ClientSend { conn, bytes },
            io::Output::ClientClose { conn } => Output::ClientClose { conn },
            io::Output::ClientCut { conn } => Output::ClientCut { conn },
            io::Output::ClientReading { conn, reading } => Output::ClientReading { conn, reading },
            io::Output::PeerSend { link, bytes } => Output::PeerSend { link, bytes },
            io::Output::PeerClose { link } => Output::PeerClose { link },
            io::Output::Disk(task) => Output::Disk(task),
            io::Output::PeerDial { link, to, port, .. } => Output::PeerDial { link, to, port },
            io::Output::Notice(notice) => {
                Output::Event(notice.try_into().map_err(io::Output::Notice)?)
            }
            other => return Err(other),
        })
    }
}

impl From<Event> for Notice {
    fn from(event: Event) -> Self {
        match event {
            Event::Role(role) => Notice::Role(role),
            Event::Note(note) => Notice::Note(note.into()),
            Event::SnapshotTaken { zxid } => Notice::SnapshotTaken { zxid },
            Event::SlowSync { took } => Notice::SlowSync { took },
            Event::QuotaPassed(passed) => Notice::QuotaPassed(passed),
            Event::ClientUnproven { ip, what } => Notice::ClientAuthFailed { ip, what },
            Event::PeerSentNonsense { link, what } => Notice::PeerRejected { link, why: what },
        }
    }
}

impl TryFrom<Notice> for Event {
    type Error = Notice;

    /// Returns the notice unchanged if it has no deprecated form.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the deprecated type never grows"
    )]
    fn try_from(notice: Notice) -> Result<Self, Notice> {
        Ok(match notice {
            Notice::Role(role) => Event::Role(role),
            Notice::Note(note) => Event::Note(note.try_into().map_err(Notice::Note)?),
            Notice::SnapshotTaken { zxid } => Event::SnapshotTaken { zxid },
            Notice::SlowSync { took } => Event::SlowSync { took },
            Notice::QuotaPassed(passed) => Event::QuotaPassed(passed),
            Notice::ClientAuthFailed { ip, what } => Event::ClientUnproven { ip, what },
            Notice::PeerRejected { link, why } => Event::PeerSentNonsense { link, what: why },
            other => return Err(other),
        })
    }
}
