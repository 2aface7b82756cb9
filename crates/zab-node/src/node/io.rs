//! The contract between a node and the program around it.

use crate::links::{Need, PeerPort, Rejection, Waiting};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};
use wal::{DiskTask, Finding, TaskId};
use zab_core::{LinkId, Role};
use zk_types::{MemberAddress, ServerId, Zxid};

/// Pairs a request with its answer. The caller chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Everything that can happen to a node whose commands are `C`.
///
/// Any node accepts any request, and answers it exactly once: with the output named here, or with [`Output::Failed`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Input<'a, C> {
    /// Replicate and apply a command. Answered by [`Output::Applied`]. Commands from one node are applied in the order
    /// of their submission.
    Submit {
        /// The request.
        id: RequestId,
        /// The command.
        command: C,
    },
    /// A read barrier: wait until this node has applied every command that was acknowledged, at any node, before now.
    /// Answered by [`Output::Readable`]. Writes nothing to the log.
    Read {
        /// The request.
        id: RequestId,
    },
    /// Add a voter, or change its address. Start the new node first, with the current members in its settings.
    /// Answered by [`Output::Reconfigured`].
    AddMember {
        /// The request.
        id: RequestId,
        /// The new member.
        server: ServerId,
        /// Where the other nodes reach it.
        address: MemberAddress,
    },
    /// Remove a voter, which may be the leader. Answered by [`Output::Reconfigured`].
    RemoveMember {
        /// The request.
        id: RequestId,
        /// The member.
        server: ServerId,
    },
    /// Take a snapshot soon. Optional: a node also takes snapshots by itself.
    Snapshot,
    /// Another node connected.
    Accepted {
        /// The link, numbered with [`crate::accepted_link`].
        link: LinkId,
        /// The port that it connected to.
        port: PeerPort,
    },
    /// An [`Output::Dial`] succeeded.
    Connected {
        /// The link.
        link: LinkId,
    },
    /// Bytes arrived. They need not end at a frame boundary.
    Bytes {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// A link ended, or an [`Output::Dial`] failed.
    Closed {
        /// The link.
        link: LinkId,
    },
    /// An [`Output::Disk`] task that has an id completed.
    DiskDone {
        /// The task.
        id: TaskId,
        /// What the disk returned.
        bytes: Vec<u8>,
    },
    /// [`crate::Node::next_deadline`] has passed. Harmless if it has not.
    Timeout,
    /// No more inputs are waiting, so the node flushes its log and its messages. Pass this before you sleep.
    BatchEnd,
}

/// Everything that a node with replies `R` asks for. Carry outputs out in order.
///
/// Ignore variants that you do not know: new ones only serve features that you have not enabled.
#[derive(Clone, Debug)]
#[must_use]
#[non_exhaustive]
pub enum Output<R> {
    /// A command is durable on a majority, and this node has applied it.
    Applied {
        /// The request.
        id: RequestId,
        /// What the state machine returned.
        reply: R,
    },
    /// A read of [`crate::Node::state`] is linearizable now.
    Readable {
        /// The request.
        id: RequestId,
    },
    /// A membership change is in force.
    Reconfigured {
        /// The request.
        id: RequestId,
    },
    /// A request failed, or its outcome is unknown.
    Failed {
        /// The request.
        id: RequestId,
        /// Which, and why.
        error: RequestError,
    },
    /// The members changed. Use these as [`crate::Settings::members`] from now on, and keep them apart from the node's
    /// data: nodes that have lost their disks and start with an old list could bootstrap a second cluster.
    Members(BTreeMap<ServerId, MemberAddress>),
    /// Connect to another node, and answer with [`Input::Connected`] or [`Input::Closed`].
    Dial {
        /// The new link.
        link: LinkId,
        /// The node.
        to: ServerId,
        /// Its host name or IP address, and the TCP port.
        address: (String, u16),
    },
    /// Send bytes, without blocking the node.
    Send {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Close a link, after one attempt to send what is left. Later inputs for it are ignored.
    Close {
        /// The link.
        link: LinkId,
    },
    /// Append a task to its disk queue. If it fails for any reason but lack of space, stop the node.
    Disk(DiskTask),
    /// Stop the node. It would otherwise diverge from the others, and fails all requests from now on.
    Stop(UnknownCommand),
    /// A message for the log. This is the only output that may be dropped.
    Notice(Notice),
}

/// Why a request has no result. Except after [`RequestError::OutcomeUnknown`], it has had no effect and never will.
// Nodes send this to each other, so new variants go at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The node lost its leader while the request was under way. Submit it again only if it is idempotent.
    #[error("the node lost its leader; the request may or may not take effect")]
    OutcomeUnknown,
    /// The node has no leader. Retry later, or at another node.
    #[error("the node has no leader; retry later, or at another node")]
    NoLeader,
    /// [`crate::Settings::requests_max`] requests are under way, or another membership change is.
    #[error("the node is busy with earlier requests; retry later")]
    Busy,
    /// The encoded command exceeds [`crate::Settings::command_bytes_max`].
    #[error("the command is larger than command_bytes_max")]
    TooLarge,
    /// This node cannot encode the command, or the leader cannot decode it.
    #[error("the command cannot be encoded with postcard, or the leader cannot decode it")]
    InvalidCommand,
    /// The change would leave no member, or its id or address is invalid or in use.
    #[error("the change would leave no member, or its id or address is invalid or in use")]
    InvalidMembers,
    /// Too few of the new members are in sync with the leader to form a majority.
    #[error("too few of the new members are in sync with the leader; start them, then retry")]
    NoQuorum,
}

/// A committed command that this version of the state machine cannot decode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot decode the command at zxid {zxid} ({reason}); run the version of the state machine that submitted it"
)]
#[non_exhaustive]
pub struct UnknownCommand {
    /// Its place in the log.
    pub zxid: Zxid,
    /// The decoder's error.
    pub reason: String,
}

/// Something that an operator may want to know. It displays as a line for a log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The node's role changed. It accepts requests while it is `Leading` or `Following`.
    Role(Role),
    /// The node has had no leader for a while. Repeated with growing pauses.
    Waiting(Waiting),
    /// Recovery found or repaired damage.
    Recovery(Finding),
    /// A peer's link was closed.
    PeerRejected(Rejection),
    /// This member was started with a different [`crate::Settings::members`].
    MembersDiffer(ServerId),
    /// A snapshot up to this record is durable.
    SnapshotTaken(Zxid),
    /// The leader's snapshot up to this record has replaced the state.
    SnapshotInstalled(Zxid),
    /// A leader's snapshot was not proven to continue the log, so the files that it replaced were renamed instead of deleted.
    ReplacedFilesKept {
        /// The prefix of their new names.
        prefix: String,
    },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Role(Role::Looking) => f.write_str("looking for a leader"),
            Notice::Role(Role::LeadingPrepare { epoch: None }) => f.write_str("elected as leader"),
            Notice::Role(Role::LeadingPrepare { epoch: Some(epoch) }) => {
                write!(f, "synchronising followers for epoch {epoch}")
            }
            Notice::Role(Role::Leading { epoch }) => write!(f, "leading in epoch {epoch}"),
            Notice::Role(Role::FollowingPrepare { leader }) => {
                write!(f, "synchronising with node {leader}")
            }
            Notice::Role(Role::Following { leader, epoch }) => {
                write!(f, "following node {leader} in epoch {epoch}")
            }
            Notice::Waiting(waiting) => {
                write!(f, "no leader for {} s", waiting.waited.as_secs())?;
                for server in &waiting.unreachable {
                    write!(f, "; node {server} is unreachable")?;
                }
                write!(f, "; {}", advice(&waiting.need))
            }
            Notice::Recovery(finding) => finding.fmt(f),
            Notice::PeerRejected(why) => write!(f, "rejected a connection: {why}"),
            Notice::MembersDiffer(server) => write!(
                f,
                "node {server} has a different member list; start all nodes with the same one"
            ),
            Notice::SnapshotTaken(zxid) => write!(f, "took a snapshot at zxid {zxid}"),
            Notice::ReplacedFilesKept { prefix } => write!(
                f,
                "kept the previous files as `{prefix}*`: the leader's snapshot may belong to another history"
            ),
            Notice::SnapshotInstalled(zxid) => {
                write!(f, "installed the leader's snapshot at zxid {zxid}")
            }
        }
    }
}

fn advice(need: &Need) -> &'static str {
    match need {
        Need::AllMembers => "a new cluster starts once all of its members are running",
        Need::Majority { .. } => "a majority of the members must be running with their data",
        Need::Refounding { .. } => {
            "too few members have kept their data; start again from one of them with `Wal::refound`"
        }
        Need::Election => "enough members are reachable; check their quorum ports",
        Need::Leader => "this node has no vote, and waits for the members to elect a leader",
        Need::Disk { .. } => "this node's disk does not complete its syncs",
    }
}
