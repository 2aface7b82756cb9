//! The outputs of [`super::Links`], and link and port identifiers.

use alloc::string::String;
use alloc::vec::Vec;
use zab_core::io::Input as ZabInput;
use zab_core::{Conflict, LinkId};
use zk_types::{Membership, ServerId, VectoredBytes};

/// An action from [`super::Links::poll_effect`]. Carry them out in order.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Connect to another server.
    Dial {
        /// The new link.
        link: LinkId,
        /// The server.
        to: ServerId,
        /// Which of its ports.
        port: PeerPort,
    },
    /// Send bytes.
    Send {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Close a link after one attempt to send its remaining bytes.
    Close {
        /// The link.
        link: LinkId,
    },
    /// The server at the dialled address refused the link, so try another address next.
    Refused {
        /// The intended server.
        to: ServerId,
        /// Which of its ports.
        port: PeerPort,
    },
    /// Pass an input to the protocol.
    Zab(ZabInput),
    /// A peer knows newer voters than those in the log; dial them at these addresses. `None` ends
    /// the hint.
    Hint(Option<Membership>),
    /// A link is about to be closed because of what its peer sent.
    Rejected {
        /// The link.
        link: LinkId,
        /// The reason.
        why: Rejection,
    },
    /// Another member was started with a different member list. Reported once per list.
    MembersDiffer {
        /// The member.
        server: ServerId,
    },
    /// As [`Effect::Send`]. Only [`super::Links::poll_vectored`] returns it.
    SendVectored {
        /// The link.
        link: LinkId,
        /// The bytes.
        bytes: VectoredBytes,
    },
    /// A leader has refused this server, because nobody has added it. Only a ZooKeeper server does.
    #[doc(hidden)]
    Unlisted,
}

impl Effect {
    pub(super) fn send(link: LinkId, bytes: VectoredBytes) -> Effect {
        if bytes.is_contiguous() {
            let bytes = bytes.into_vec();
            return Effect::Send { link, bytes };
        }
        Effect::SendVectored { link, bytes }
    }
}

/// Why a peer's link was closed.
///
/// A `Node` lists no observers and never runs standalone, so only a ZooKeeper server
/// reports [`NotAVoter`](Self::NotAVoter) and [`FormerPeer`](Self::FormerPeer). It lets any new
/// node learn, so it never reports [`NotAdded`](Self::NotAdded) either.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The peer is not among the members.
    #[error("server {server} is not a member of this ensemble")]
    NotAMember {
        /// The peer.
        server: ServerId,
        /// Whether the members come from the log, and no longer from this server's settings.
        is_logged: bool,
    },
    /// An observer connected to the election port.
    #[error("server {server} asks for votes, and is an observer")]
    NotAVoter {
        /// The peer.
        server: ServerId,
        /// Whether the members come from the log, and no longer from this server's settings.
        is_logged: bool,
    },
    /// The peer failed to authenticate or violated the protocol.
    #[error("{0}")]
    Other(String),
    /// The peer's data conflicts with this server's.
    #[error(
        "server {server} has history {theirs}, and this server has history {own}: {}; check the addresses and the volumes \
         of both, or to give up one history, stop its server and move its log and snapshot directories away",
        super::history::explain(*conflict)
    )]
    #[non_exhaustive]
    OtherHistory {
        /// The peer.
        server: ServerId,
        /// The kind of conflict.
        conflict: Conflict,
        /// The name of the peer's history.
        theirs: String,
        /// The name of this server's history.
        own: String,
    },
    /// This server runs alone, and the peer has data of the same ensemble.
    #[error(
        "server {server} is not a member of this ensemble, but has its data: this server was started alone, which \
         may be a mistake, and a former peer's joining would make that permanent"
    )]
    #[non_exhaustive]
    FormerPeer {
        /// The peer.
        server: ServerId,
    },
    /// The peer asks for the data, but is not a member and has not authenticated.
    #[error("server {server} is not a member of this ensemble, and gets no data until it is added")]
    #[non_exhaustive]
    NotAdded {
        /// The peer.
        server: ServerId,
    },
}

impl From<&str> for Rejection {
    fn from(why: &str) -> Rejection {
        Rejection::Other(why.into())
    }
}

/// Which of a server's two peer ports a link belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerPort {
    /// Notifications of elections; each server sends on the links it dialled itself.
    Election,
    /// From a learner to its leader.
    Quorum,
}

/// The link id for the `n`th link that a shell accepted since the server started.
pub fn accepted_link(n: u64) -> LinkId {
    LinkId(n << 1 | 1)
}
