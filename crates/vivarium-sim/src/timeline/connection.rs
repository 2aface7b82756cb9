//! Finds requests and replies in the bytes that a client sends and receives.

use super::{Outcome, Row, Timeline, wording};
use sim_core::internal::Micros;
use std::collections::BTreeMap;
use std::mem;
use zk_proto::{FrameDecoder, Incoming, OpCode, ReplyHeader, Request, RequestHeader, Xid};

/// The client and the server enforce their own limits.
const FRAME_BYTES_MAX: usize = i32::MAX as usize;

/// The client's end of a connection.
pub(crate) struct Connection {
    client: usize,
    server: usize,
    sent: Frames,
    received: Frames,
    /// The requests without a reply, each with its row.
    pending: BTreeMap<Xid, (OpCode, u64)>,
}

impl Connection {
    pub(crate) fn new(client: usize, server: usize) -> Connection {
        Connection {
            client,
            server,
            sent: Frames::new(),
            received: Frames::new(),
            pending: BTreeMap::new(),
        }
    }

    pub(crate) fn sent(&mut self, bytes: &[u8], now: Micros, timeline: &mut Timeline) {
        for (is_handshake, frame) in self.sent.split(bytes) {
            // Pings and the client's other housekeeping have negative IDs.
            if !is_handshake
                && let Ok((header, body)) = RequestHeader::decode(&frame)
                && header.xid.0 >= 0
                && let Ok(request) = Request::decode(header.opcode, body, FRAME_BYTES_MAX)
            {
                let row =
                    timeline.push(now, self.row(wording::request(&request), Outcome::Pending));
                self.pending.insert(header.xid, (request.opcode(), row));
            }
        }
    }

    pub(crate) fn received(&mut self, bytes: &[u8], now: Micros, timeline: &mut Timeline) {
        for (is_handshake, frame) in self.received.split(bytes) {
            let unasked = if is_handshake {
                wording::handshake(&frame)
            } else if let Ok((header, body)) = ReplyHeader::decode(&frame) {
                if let Some((opcode, row)) = self.pending.remove(&header.xid) {
                    let reply = wording::reply(opcode, header.err, body);
                    timeline.finish(row, Outcome::Reply(now, reply));
                }
                let is_event = header.xid == Xid::NOTIFICATION;
                is_event.then(|| wording::event(body)).flatten()
            } else {
                None
            };
            if let Some(text) = unasked {
                timeline.push(now, self.row(text, Outcome::Unasked));
            }
        }
    }

    pub(crate) fn end(self, why: &'static str, now: Micros, timeline: &mut Timeline) {
        for (_, row) in self.pending.into_values() {
            timeline.finish(row, Outcome::Lost(now, why));
        }
    }

    fn row(&self, text: String, outcome: Outcome) -> Row {
        Row::Request {
            client: self.client,
            server: self.server,
            text,
            outcome,
        }
    }
}

/// One direction of a connection.
struct Frames {
    decoder: FrameDecoder,
    is_first: bool,
}

impl Frames {
    fn new() -> Frames {
        Frames {
            decoder: FrameDecoder::for_replies(FRAME_BYTES_MAX),
            is_first: true,
        }
    }

    /// The frames that `bytes` complete, each with whether it is the first of the connection.
    fn split(&mut self, mut bytes: &[u8]) -> Vec<(bool, Vec<u8>)> {
        let mut frames = Vec::new();
        while let Ok(Some(Incoming::Frame(frame))) = self.decoder.next(&mut bytes) {
            frames.push((mem::take(&mut self.is_first), frame.to_vec()));
        }
        frames
    }
}
