//! The messages that concern observer masters and the routes through them.

use super::{RELAY, encode};
use crate::messages::RequestTag;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::{Bytes, ServerId, SessionId, Zxid};

/// Identifies one link of an observer, also across restarts.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RouteId(pub(crate) RequestTag);

impl RouteId {
    /// An encoded request or digest message, as it is sent on this route.
    pub(crate) fn append_to(self, message: &[u8]) -> Bytes {
        [message, &encode(&self)].concat().into()
    }
}

/// A message that an observer master handles or passes on. The order of the variants is part of the
/// wire format.
#[derive(Serialize, Deserialize)]
pub(crate) enum Relay {
    /// To the leader: this follower offers to relay.
    Offered,
    /// To the observer master: the leader accepts relayed messages.
    Accepted,
    /// To the leader: an encoded message from an observer.
    Request {
        from: ServerId,
        #[serde(with = "zk_types::blob")]
        bytes: Bytes,
    },
    /// To the observer master: an encoded message for an observer.
    Reply {
        to: ServerId,
        #[serde(with = "zk_types::blob")]
        bytes: Bytes,
    },
    /// To the leader: all of this server's observers that have caught up, and so could be promoted.
    Fed { observers: Vec<ServerId> },
    /// To the observer master: ping the observers, as part of this round of the leader.
    Ping { round: u64 },
    /// To the leader: an observer has answered. A master reports round 0 for each new observer.
    Pong { observer: ServerId, round: u64 },
    /// To an observer: respond if this is still your route.
    Challenge { route: RouteId, challenge: u64 },
    /// From an observer to the leader: the challenged route is current.
    Response { challenge: u64 },
    /// To the leader, and from there to all servers: these sessions have received their events
    /// through these zxids.
    Received { sessions: Vec<(SessionId, Zxid)> },
}

impl Relay {
    pub(crate) fn encode(&self) -> Bytes {
        encode(&(RELAY, self))
    }
}
