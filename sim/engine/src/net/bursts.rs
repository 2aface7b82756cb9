//! Finds the boundaries between frames that one step sends on a connection. Such frames arrive
//! together, so a fault at a random time or byte hardly ever separates them.

use sim_environment::{ConnNumber, Port, Side};
use std::collections::BTreeMap;

/// For this many steps, a side of a connection is taken to be setting up its session or its link.
const OPENING_STEPS: u32 = 4;

const EVENT_XID: i32 = -1;
/// `sync`, `closeSession`, `setWatches`, `setWatches2` and `addWatch`.
const DISTINCT_OPCODES: [i32; 5] = [9, -11, 101, 105, 106];
/// The first bytes of a peer's frame with a message of the layer above Zab.
const APP_MESSAGE: [u8; 2] = [2, 19];

/// What lies on both sides of a boundary. Few pairs exist, and some are much rarer than others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pair {
    pub(crate) port: Port,
    pub(crate) sender: Side,
    is_opening: bool,
    kinds: [i32; 2],
    is_one_transaction: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Boundary {
    pub(crate) conn: ConnNumber,
    pub(crate) pair: Pair,
    /// The bytes that the step has sent after it.
    pub(crate) bytes_after: usize,
}

#[derive(Clone, Copy, Debug)]
struct Frame {
    conn: ConnNumber,
    port: Port,
    sender: Side,
    bytes: usize,
    kind: i32,
    /// Of an event or a reply.
    zxid: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Bursts {
    /// The frames of the current step.
    frames: Vec<Frame>,
    /// How many steps have sent anything.
    steps: BTreeMap<(ConnNumber, Side), u32>,
}

impl Bursts {
    /// Bytes that are not a whole frame count as one.
    pub(super) fn on_send(&mut self, conn: ConnNumber, port: Port, sender: Side, mut rest: &[u8]) {
        let checksum_bytes = if port == Port::Client { 0 } else { 4 };
        let is_handshake = !self.steps.contains_key(&(conn, sender));
        let mut is_first = true;
        while !rest.is_empty() {
            let stated = int_at(rest, 0).map_or(usize::MAX, |it| it.cast_unsigned() as usize);
            let bytes = rest.len().min(stated.saturating_add(4 + checksum_bytes));
            let payload = rest.get(4..bytes).unwrap_or_default();
            let (kind, zxid) = match (port, sender) {
                (Port::Client, _) if is_handshake && is_first => (Some(i32::MIN), None),
                (Port::Client, Side::Dialler) => (request_kind(payload), None),
                (Port::Client, Side::Accepter) => reply_kind(payload).unzip(),
                (Port::Election | Port::Quorum, _) => (peer_kind(payload), None),
            };
            let kind = kind.unwrap_or_default();
            self.frames.push(Frame {
                conn,
                port,
                sender,
                bytes,
                kind,
                zxid,
            });
            (rest, is_first) = (&rest[bytes..], false);
        }
    }

    /// Ends a step. For each connection, returns the boundaries after its first frame, before its
    /// last, and wherever the kind of frame changes.
    pub(crate) fn take_boundaries(&mut self) -> Vec<Boundary> {
        let mut boundaries = Vec::new();
        self.frames.sort_by_key(|it| (it.conn, it.sender));
        let is_same = |a: &Frame, b: &Frame| (a.conn, a.sender) == (b.conn, b.sender);
        for frames in self.frames.chunk_by(is_same) {
            let Frame {
                conn, port, sender, ..
            } = frames[0];
            let steps = self.steps.entry((conn, sender)).or_default();
            *steps += 1;
            let mut bytes_after: usize = frames.iter().map(|it| it.bytes).sum();
            for (index, (before, after)) in frames.iter().zip(&frames[1..]).enumerate() {
                bytes_after -= before.bytes;
                if index == 0 || index + 2 == frames.len() || before.kind != after.kind {
                    let pair = Pair {
                        port,
                        sender,
                        is_opening: *steps <= OPENING_STEPS,
                        kinds: [before.kind, after.kind],
                        is_one_transaction: before.zxid.is_some() && before.zxid == after.zxid,
                    };
                    boundaries.push(Boundary {
                        conn,
                        pair,
                        bytes_after,
                    });
                }
            }
        }
        self.frames.clear();
        boundaries
    }
}

fn int_at(bytes: &[u8], offset: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*bytes.get(offset..)?.first_chunk()?))
}

/// Pings and credentials have their own xids. Most other requests are alike.
fn request_kind(payload: &[u8]) -> Option<i32> {
    match int_at(payload, 0)? {
        xid @ ..0 => Some(xid),
        _ => int_at(payload, 4).filter(|opcode| DISTINCT_OPCODES.contains(opcode)),
    }
}

fn reply_kind(payload: &[u8]) -> Option<(i32, u64)> {
    let zxid = u64::from_be_bytes(*payload.get(4..)?.first_chunk()?);
    match int_at(payload, 0)? {
        // The event of a one-time watch that has just been restored.
        EVENT_XID if zxid == u64::MAX => Some((1, zxid)),
        xid => Some((xid.min(0), zxid)),
    }
}

fn peer_kind(payload: &[u8]) -> Option<i32> {
    let (&[kind, variant], rest) = payload.split_first_chunk()?;
    // Its own kind follows its length, whose last byte has no continuation bit.
    let mut inner = rest.iter().skip_while(|byte| **byte >= 0x80);
    let inner = inner.nth(1).filter(|_| [kind, variant] == APP_MESSAGE);
    let variant = if kind == APP_MESSAGE[0] { variant } else { 0 };
    Some(i32::from_be_bytes([0, kind, variant, *inner.unwrap_or(&0)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(xid: i32, zxid: u64) -> Vec<u8> {
        [
            &12_i32.to_be_bytes()[..],
            &xid.to_be_bytes(),
            &zxid.to_be_bytes(),
        ]
        .concat()
    }

    #[test]
    fn boundaries_are_at_both_ends_of_a_step_and_between_kinds() {
        let mut bursts = Bursts::default();
        let mut step = |sends: &[Vec<u8>]| {
            for bytes in sends {
                bursts.on_send(0, Port::Client, Side::Accepter, bytes);
            }
            let boundaries = bursts.take_boundaries().into_iter();
            Vec::from_iter(boundaries.map(|it| (it.bytes_after / 16, it.pair.is_one_transaction)))
        };
        assert_eq!(step(&[reply(0, 0)]), []);
        let events = [reply(-1, 7), reply(-1, 7), reply(-1, 8)].concat();
        let replies = [reply(1, 9), reply(2, 10), reply(3, 11)].concat();
        assert_eq!(
            step(&[events, replies]),
            [(5, true), (3, false), (1, false)]
        );
    }
}
