//! The bytes of the messages between replicas, as `docs/formats/peer-wire.md` describes them.
//! `zab-core` carries them unread. [`Inbound::decode`] turns them into enums, and no other module
//! knows their first bytes or the opcodes of a server's own requests.

pub(crate) mod digest;
mod relay;
mod request;
pub(crate) mod status;
#[cfg(test)]
mod tests;

pub(crate) use relay::{Relay, RouteId};

use crate::messages::{FromLeader, RequestTag, ToLeader};
use alloc::vec::Vec;
use postcard::{from_bytes, take_from_bytes};
use serde::Serialize;
use zk_types::{Bytes, ErrorCode};

// The first bytes. Requests and answers begin with the index of their variant instead.
const DIGEST: u8 = 0x7d;
const STATUS: u8 = 0x7e;
const RELAY: u8 = 0x7f;

/// Which way a message travels. The same first byte begins a request and an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    /// From a learner to this server as its leader.
    Up,
    /// From this server's leader or master.
    Down,
    /// Any other. An observer master passes requests on unread.
    Through,
}

/// A message that has arrived.
pub(crate) enum Inbound {
    /// With the route of an observer that may use a master.
    FromLearner(FromLearner, Option<RouteId>),
    FromLeader(FromLeader),
    DigestFromLeader(digest::Message),
    Status(status::Message),
    Relay(Relay),
}

#[derive(Clone)]
pub(crate) enum FromLearner {
    Request(ToLeader),
    /// A request that this release cannot read. The leader refuses it in its turn.
    Unreadable(RequestTag, ErrorCode),
    Digest(digest::Message),
}

impl Inbound {
    /// `None` for what this release does not know, and for what is not meant for this server.
    pub(crate) fn decode(direction: Direction, bytes: &Bytes) -> Option<Inbound> {
        let (&first, rest) = bytes.split_first()?;
        Some(match (first, direction) {
            (STATUS, _) => Inbound::Status(server_metrics::status::wire::decode(rest)?),
            (RELAY, _) => Inbound::Relay(from_bytes(rest).ok()?),
            (DIGEST, Direction::Up) => {
                let (message, route) = take_from_bytes(rest).ok()?;
                Inbound::FromLearner(FromLearner::Digest(message), from_bytes(route).ok())
            }
            (DIGEST, Direction::Down) => Inbound::DigestFromLeader(from_bytes(rest).ok()?),
            (_, Direction::Up) => {
                let (message, route) = request::decode(bytes)?;
                Inbound::FromLearner(message, from_bytes(route).ok())
            }
            (_, Direction::Down) => Inbound::FromLeader(from_bytes(bytes).ok()?),
            (_, Direction::Through) => return None,
        })
    }
}

impl FromLeader {
    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }
}

fn encode<T: Serialize>(message: &T) -> Bytes {
    // This spares most messages a reallocation.
    let mut bytes = Vec::with_capacity(256);
    postcard::to_extend(message, &mut bytes).expect("these messages are always encodable");
    bytes.into()
}
