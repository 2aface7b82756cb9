//! The inputs and outputs of [`crate::Replica::step`]. The *shell* is the caller, which does all
//! I/O. A *link* is a connection to another server.

use crate::addresses::{DialAddress, FileTicket, FileUpdate, ListenAddress};
use crate::api::{ConnId, Reading};
use crate::command::Command;
use crate::kerberos::{KerberosAnswer, KerberosToken};
use crate::notice::Notice;
use alloc::string::String;
use alloc::vec::Vec;
use auth::PeerKerberosAnswer;
use core::net::IpAddr;
use wal::{Directory, DiskTask, FreeSpace, TaskId, VectoredTask};
use zab_core::LinkId;
use zab_links::{PeerKerberosToken, PeerPort};
use zk_types::{ErrorCode, ServerId, SessionId, VectoredBytes, Zxid};
use znode_tree::RestoreStep;

/// Everything that can happen to a server.
#[derive(Debug)]
#[non_exhaustive]
pub enum Input<'a> {
    /// A client connected.
    ClientConnected {
        /// The connection. The shell numbers connections, and never reuses a number.
        conn: ConnId,
        /// The client's address.
        ip: IpAddr,
        /// The client's port.
        port: u16,
    },
    /// The client that just connected uses TLS.
    ClientEncrypted {
        /// The connection.
        conn: ConnId,
    },
    /// The client that just connected presented a certificate that the shell trusts.
    ClientCertificate {
        /// The connection.
        conn: ConnId,
        /// The certificate's subject, in the form of RFC 2253.
        subject: &'a str,
    },
    /// The answer to [`Output::ClientKerberos`].
    ClientKerberos {
        /// The connection.
        conn: ConnId,
        /// The Kerberos library's result.
        answer: KerberosAnswer,
    },
    /// Bytes arrived from a client. They need not end at a frame boundary.
    ClientBytes {
        /// The connection.
        conn: ConnId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// The client's socket accepted some of the bytes of [`Output::ClientSend`].
    ClientSent {
        /// The connection.
        conn: ConnId,
        /// How many bytes.
        bytes: usize,
    },
    /// A client's connection ended.
    ClientClosed {
        /// The connection.
        conn: ConnId,
    },
    /// Another server connected.
    PeerAccepted {
        /// The link, numbered with [`crate::accepted_link`].
        link: LinkId,
        /// The port that it connected to.
        port: PeerPort,
        /// Where it connected from, if the transport has IP addresses.
        ip: Option<IpAddr>,
    },
    /// The server on an accepted link has presented a valid certificate. Pass this before the link's
    /// first bytes. See [`crate::Settings::trusts_peer_certificates`].
    PeerCertificate {
        /// The link.
        link: LinkId,
    },
    /// An [`Output::PeerDial`] succeeded.
    PeerConnected {
        /// The link.
        link: LinkId,
    },
    /// The answer to [`Output::PeerKerberos`].
    PeerKerberos {
        /// The link.
        link: LinkId,
        /// The Kerberos library's result.
        answer: PeerKerberosAnswer,
    },
    /// Bytes arrived from another server. They need not end at a frame boundary.
    PeerBytes {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// A link ended, or an [`Output::PeerDial`] failed.
    PeerClosed {
        /// The link.
        link: LinkId,
    },
    /// An [`Output::Disk`] task that has an id completed.
    DiskDone {
        /// The task.
        id: TaskId,
        /// The task's result.
        bytes: Vec<u8>,
    },
    /// A write failed for lack of space, and the shell will retry it. Sent after every attempt.
    DiskFull(FreeSpace),
    /// An [`Output::UpdateFile`] is durable, or has failed.
    FileUpdated {
        /// The ticket of that output.
        ticket: FileTicket,
        /// The reason for a failure, for the log.
        outcome: Result<(), &'a str>,
    },
    /// An operator's command.
    Command(Command),
    /// Proposes one batch of restore operations as a single transaction. ACLs are not checked, so
    /// the shell must authorise the caller. Each of these inputs is answered by one
    /// [`Output::Restored`], in order.
    Restore(Vec<RestoreStep>),
    /// Ends a session on any server, as if it had expired. The shell must have authenticated the
    /// super user. Each of these inputs is answered by one [`Output::Evicted`].
    Evict {
        /// The session.
        session: SessionId,
        /// Who asks, for the audit log.
        user: &'a str,
        /// From where, for the audit log.
        ip: Option<IpAddr>,
    },
    /// No more inputs are waiting, so the server flushes its log, its peers' messages and its
    /// clients' replies. A shell sends this after every batch of inputs, before it sleeps.
    BatchEnd,
    /// [`crate::Replica::next_deadline`] has passed. Harmless if it has not.
    Timeout,
    /// Measurements of the process, for `mntr`.
    Gauges {
        /// The number of open file descriptors, and their limit.
        descriptors: (u64, u64),
    },
    /// The shell is about to stop the server, which has not failed. The server stores that its last
    /// write is durable and committed, and resets the connections that must not be closed in order.
    /// Carry out those outputs, and run the remaining tasks of the log's lane, unless the disk is
    /// full or hangs. No answer follows, and none is needed.
    ShutDown,
}

/// Everything that a server asks of its shell. Outputs are carried out in order.
///
/// `docs/writing-a-shell.md` says which of them a shell must handle.
#[derive(Clone, Debug)]
#[must_use]
#[non_exhaustive]
pub enum Output {
    /// Send bytes to a client, and report progress with [`Input::ClientSent`].
    ClientSend {
        /// The connection.
        conn: ConnId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Close a client's connection once its bytes are sent. Not answered by
    /// [`Input::ClientClosed`].
    ///
    /// The client may never read them, and the server's limits no longer count the connection. So
    /// limit the wait, and the number of such connections: `shell-core` allows 100, and closes one
    /// whose client has read nothing for 5 seconds. Discard what arrives meanwhile, because closing
    /// a socket with unread bytes resets it, and the client could lose its last reply.
    ClientClose {
        /// The connection.
        conn: ConnId,
    },
    /// Close a client's connection now, and discard its unsent bytes. Not answered by
    /// [`Input::ClientClosed`].
    ClientCut {
        /// The connection.
        conn: ConnId,
    },
    /// Pause or resume reading from a client.
    ClientReading {
        /// The connection.
        conn: ConnId,
        /// Which of the two.
        reading: Reading,
    },
    /// Pass a client's token to the Kerberos library, and answer with [`Input::ClientKerberos`].
    /// Requires [`crate::KerberosRules::offered`].
    ClientKerberos(KerberosToken),
    /// Whether new connections above a limit are waiting for others to end. They are rejected after
    /// a short time, so a shell must not delay [`Input::ClientClosed`] meanwhile.
    ClientsWaiting(bool),
    /// Connect to another server, and answer with [`Input::PeerConnected`] or
    /// [`Input::PeerClosed`].
    PeerDial {
        /// The link.
        link: LinkId,
        /// The server.
        to: ServerId,
        /// Which of its ports.
        port: PeerPort,
        /// Where to connect.
        address: DialAddress,
    },
    /// Send bytes to another server.
    PeerSend {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Offer a link's unsent bytes to its socket once, then close it. Not answered by
    /// [`Input::PeerClosed`].
    PeerClose {
        /// The link.
        link: LinkId,
    },
    /// Pass a link's token to the Kerberos library, and answer with [`Input::PeerKerberos`]. The
    /// library may wait for a KDC, so the answer can come at any time. Requires
    /// [`auth::PeerAuthRules::service`] or [`auth::PeerAuthRules::realm`].
    PeerKerberos(PeerKerberosToken),
    /// The host names and IP addresses of all servers that this one knows of, whenever they change.
    PeerHosts(Vec<String>),
    /// Listen on exactly these ports from now on, in place of [`crate::Settings::listen`]. Open
    /// connections stay.
    Listen(Vec<ListenAddress>),
    /// Change a file without blocking the server, and answer with [`Input::FileUpdated`].
    ///
    /// Report success only once the change is durable. A shell that does not store the members or
    /// the address history answers with an error, so that the server can warn of the danger: a
    /// second ensemble after a lost disk, or a copy that joins the original. Removing an
    /// `initialize` file that does not exist is a success.
    UpdateFile {
        /// Identifies the answer.
        ticket: FileTicket,
        /// The change.
        update: FileUpdate,
    },
    /// Append a task to its disk queue, and follow the rules on [`DiskTask`].
    Disk(DiskTask),
    /// Stop the server: its log cannot advance until this directory has space, and the other
    /// members can go on without it. Follows an [`Input::DiskFull`].
    OutOfSpace(Directory),
    /// Stop the server: it has dropped its tree to load this snapshot, and cannot. The next start
    /// deals with the file. Requires [`crate::Settings::memory_limit`].
    SnapshotUnreadable(wal::File),
    /// The outcome of an [`Input::Restore`]: the zxid of its transaction, or why there is none.
    Restored(Result<Zxid, RestoreError>),
    /// The outcome of an [`Input::Evict`].
    Evicted {
        /// The session.
        session: SessionId,
        /// Success means that this server has applied the end of the session.
        outcome: Result<(), EvictError>,
    },
    /// A message for the log. This is the only output that a shell may drop. If it drops a
    /// [`Notice::Audit`], it must record that entries were lost.
    Notice(Notice),
    /// As [`Output::PeerSend`]. Only [`crate::Replica::poll_vectored`] returns it.
    PeerSendVectored {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: VectoredBytes,
    },
    /// As [`Output::Disk`]. Only [`crate::Replica::poll_vectored`] returns it.
    DiskVectored(VectoredTask),
    /// Stop the server, and start it again: its files were not whole, and have changed. Follows an
    /// [`Input::DiskDone`]. Until then it writes nothing, and its notices ask for a restart.
    Restart,
    /// Make the [`Output::ClientCut`] that follows a TCP reset, by setting `SO_LINGER` to zero.
    ///
    /// The client's packets may be getting lost. An orderly close would then wait behind bytes that
    /// are never acknowledged, and a lock holder would not notice it before its session expires.
    ClientResetOnClose {
        /// The connection.
        conn: ConnId,
    },
}

/// Why a session was not evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EvictError {
    /// The leader does not know the session.
    #[error("the session does not exist")]
    NoSession,
    /// The server has no leader, or lost it. The session may or may not have ended.
    #[error("the server has no leader to confirm the eviction; try again")]
    Unknown,
}

/// Why a batch of restore operations has no zxid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The leader rejected the batch, and nothing changed.
    #[error("the leader rejected the restore: {0}")]
    Rejected(ErrorCode),
    /// The server lost its leader, or another batch was submitted. The batch may or may not be
    /// applied; applying it twice is harmless.
    #[error("the outcome of the restore is unknown")]
    Unknown,
}
