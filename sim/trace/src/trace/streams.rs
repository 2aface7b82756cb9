//! Splits each connection's byte stream into messages, so that a trace can link a message's receipt
//! or loss to its sending.

use super::EventId;
use crate::trace::application::Application;
use crate::trace::description::Description;
use crate::trace::frames::{ClientFrames, between_servers};
use sim_environment::{ConnNumber, Node, Port, Side};
use sim_model::peer_frames::skip_authentication;
use std::collections::{BTreeMap, VecDeque};

/// Sizes of a frame's length prefix, and of the checksum after a peer frame.
const LENGTH_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 4;

#[derive(Clone, Debug, Default)]
pub(super) struct Streams {
    conns: BTreeMap<ConnNumber, Connection>,
    /// The dialling and the dialled machine of connections, including closed connections.
    ends: BTreeMap<ConnNumber, (Node, Node)>,
}

#[derive(Clone, Debug, Default)]
struct Connection {
    directions: [Direction; 2],
    client: ClientFrames,
    application: Application,
}

#[derive(Clone, Debug, Default)]
struct Direction {
    /// The beginning of a frame whose end was not sent yet.
    partial_frame: Vec<u8>,
    /// Bytes of whole frames that were sent.
    sent: u64,
    /// Bytes that reached the socket of the other end, and bytes that the other end has read.
    arrived: u64,
    read: u64,
    /// Unread messages: the position of the message's end, and the message's event.
    in_flight: VecDeque<(u64, EventId)>,
}

impl Streams {
    pub(super) fn on_connected(&mut self, conn: ConnNumber, dialler: Node, accepter: Node) {
        self.ends.insert(conn, (dialler, accepter));
    }

    pub(super) fn ends(&self, conn: ConnNumber) -> Option<(Node, Node)> {
        self.ends.get(&conn).copied()
    }

    /// Adds sent bytes. Returns the end offset and description of each frame that they complete.
    pub(super) fn on_sent(
        &mut self,
        conn: ConnNumber,
        side: Side,
        port: Port,
        bytes: &[u8],
    ) -> Vec<(u64, Description)> {
        let connection = self.conns.entry(conn).or_default();
        let direction = &mut connection.directions[side.index()];
        // A server sends each authentication packet whole, and before any frame.
        let frames = match port {
            Port::Client => bytes,
            Port::Election | Port::Quorum => skip_authentication(bytes),
        };
        direction.sent += u64::try_from(bytes.len() - frames.len()).expect("a length");
        direction.partial_frame.extend_from_slice(frames);
        let trailer = if port == Port::Client {
            0
        } else {
            CHECKSUM_BYTES
        };
        let mut parsed = Vec::new();
        while let Some(length) = frame_length(&direction.partial_frame, trailer) {
            let rest = direction.partial_frame.split_off(length);
            let frame = std::mem::replace(&mut direction.partial_frame, rest);
            direction.sent += u64::try_from(length).expect("a length");
            let description = match port {
                Port::Client => connection.client.describe(&frame, side == Side::Dialler),
                Port::Election | Port::Quorum => {
                    between_servers(&mut connection.application, &frame, side == Side::Dialler)
                }
            };
            parsed.push((direction.sent, description));
        }
        parsed
    }

    pub(super) fn add_in_flight(&mut self, conn: ConnNumber, side: Side, end: u64, event: EventId) {
        let connection = self.conns.entry(conn).or_default();
        connection.directions[side.index()]
            .in_flight
            .push_back((end, event));
    }

    /// Bytes of `side` reached the socket of the other end.
    pub(super) fn on_arrived(&mut self, conn: ConnNumber, side: Side, bytes: usize) {
        if let Some(connection) = self.conns.get_mut(&conn) {
            connection.directions[side.index()].arrived += u64::try_from(bytes).expect("a length");
        }
    }

    /// The other end read bytes of `side`. Returns the events of messages that were read to the
    /// end.
    pub(super) fn on_read(&mut self, conn: ConnNumber, side: Side, bytes: usize) -> Vec<EventId> {
        let Some(connection) = self.conns.get_mut(&conn) else {
            return Vec::new();
        };
        let direction = &mut connection.directions[side.index()];
        direction.read += u64::try_from(bytes).expect("a length");
        let mut whole = Vec::new();
        while let Some((_, event)) = direction
            .in_flight
            .pop_front_if(|(end, _)| *end <= direction.read)
        {
            whole.push(event);
        }
        whole
    }

    /// Forgets closed connections, and returns their undelivered messages.
    pub(super) fn remove_closed(&mut self, is_closed: impl Fn(ConnNumber) -> bool) -> Vec<EventId> {
        let mut lost = Vec::new();
        self.conns.retain(|conn, connection| {
            if !is_closed(*conn) {
                return true;
            }
            for direction in &mut connection.directions {
                let arrived = direction.arrived;
                let delivered = direction
                    .in_flight
                    .iter()
                    .filter(|(end, _)| *end <= arrived)
                    .count();
                let undelivered = direction.in_flight.drain(delivered..);
                lost.extend(undelivered.map(|(_, event)| event));
            }
            connection
                .directions
                .iter()
                .any(|direction| !direction.in_flight.is_empty())
        });
        lost
    }
}

fn frame_length(bytes: &[u8], trailer: usize) -> Option<usize> {
    let (length, _) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    let whole = length.checked_add(LENGTH_BYTES + trailer)?;
    (whole <= bytes.len()).then_some(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: [u8; 15] = [
        0, 0, 0, 7, 2, 0x0b, 0x82, 0x80, 0x80, 0x80, 0x10, 1, 2, 3, 4,
    ];

    #[test]
    fn a_message_is_read_when_its_last_byte_is() {
        let mut streams = Streams::default();
        assert!(
            streams
                .on_sent(7, Side::Dialler, Port::Quorum, &COMMIT[..5])
                .is_empty()
        );
        let parsed = streams.on_sent(7, Side::Dialler, Port::Quorum, &COMMIT[5..]);
        assert_eq!(parsed.len(), 1);
        assert_eq!(parsed[0].1.words, "commit 1.2");
        streams.add_in_flight(7, Side::Dialler, parsed[0].0, 40);
        assert!(streams.on_read(7, Side::Dialler, 14).is_empty());
        assert_eq!(streams.on_read(7, Side::Dialler, 1), [40]);
    }

    #[test]
    fn messages_after_authentication_are_parsed() {
        let bytes = [&sim_model::peer_frames::AUTH_MAGIC[..], &[0; 8], &COMMIT].concat();
        let parsed = Streams::default().on_sent(7, Side::Dialler, Port::Quorum, &bytes);
        assert_eq!((parsed[0].0, &*parsed[0].1.words), (31, "commit 1.2"));
    }

    #[test]
    fn closing_a_connection_drops_its_undelivered_messages() {
        let mut streams = Streams::default();
        for event in [1, 2] {
            let parsed = streams.on_sent(7, Side::Accepter, Port::Quorum, &COMMIT);
            streams.add_in_flight(7, Side::Accepter, parsed[0].0, event);
        }
        streams.on_arrived(7, Side::Accepter, 20);
        assert!(streams.remove_closed(|_| false).is_empty());
        assert_eq!(streams.remove_closed(|_| true), [2]);
        assert_eq!(streams.on_read(7, Side::Accepter, 15), [1]);
    }
}
