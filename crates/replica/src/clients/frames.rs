//! Decodes a client's bytes into requests. While the server cannot accept more, the connection is
//! *paused*: its bytes are kept, and its socket is read only until they fill a small buffer. Large
//! frames must also be admitted by `intake.rs`.

use super::connection::{Connection, Phase};
use super::throttle::Throttled;
use super::{Clients, Effect};
use crate::api::{ConnId, Reading};
use crate::io::Output;
use crate::request::{Answered, Backlog, ClientRequest, QueueSize, leading_path};
use alloc::vec::Vec;
use core::mem;
use zk_proto::{
    FourLetterWord, FrameDecoder, FrameError, Incoming, OpCode, Request, RequestError,
    RequestHeader, Xid,
};
use zk_types::{Instant, SessionId};

/// A connection's undecoded input.
pub(crate) struct Stream<'b> {
    conn: ConnId,
    decoder: FrameDecoder,
    rest: &'b [u8],
}

impl<'b> Stream<'b> {
    pub(crate) fn conn(&self) -> ConnId {
        self.conn
    }

    /// The paths of the complete requests, for prefetching.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &'b [u8]> + use<'b> {
        self.decoder.look_ahead(self.rest).filter_map(path_in)
    }

    /// Whether the undecoded input begins with a frame length rather than a four-letter word.
    pub(super) fn begins_with_length(&self) -> bool {
        self.decoder.first_held().or(self.rest.first().copied()) == Some(0)
    }

    /// The length of the frame that begins with the next bytes, if one does.
    fn next_length(&self) -> Option<usize> {
        let word = self
            .rest
            .first_chunk()
            .filter(|_| self.decoder.held() == 0)?;
        usize::try_from(u32::from_be_bytes(*word)).ok()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// A four-letter word whose argument has not arrived.
    pub(crate) fn word_without_argument(&self) -> Option<FourLetterWord> {
        self.decoder.word_without_argument()
    }

    /// The next frame, if it is complete.
    pub(crate) fn next(&mut self) -> Result<Option<Incoming<'_>>, FrameError> {
        self.decoder.next(&mut self.rest)
    }
}

impl Connection {
    /// Moves the decoder into a stream. [`Clients::pause`] or [`Clients::end_stream`] puts it back.
    fn stream<'b>(&mut self, rest: &'b [u8]) -> Stream<'b> {
        let mut decoder = mem::replace(&mut self.decoder, FrameDecoder::for_requests(0));
        decoder.accept(self.frame_bytes_max);
        Stream {
            conn: self.conn,
            decoder,
            rest,
        }
    }
}

/// A frame that the caller must handle.
pub(crate) enum Frame<'r> {
    /// The connect request; see [`Clients::on_handshake`].
    Handshake,
    Request(ClientRequest<'r>),
}

impl Clients {
    /// Returns a stream for the caller to decode. If earlier bytes are still buffered, appends to
    /// those instead.
    pub(crate) fn on_bytes<'b>(&mut self, conn: ConnId, bytes: &'b [u8]) -> Option<Stream<'b>> {
        self.counts.bytes_received += u64::try_from(bytes.len()).expect("a length fits");
        let Some(connection) = self.connections.get_mut(conn) else {
            self.admission.on_bytes(conn, bytes);
            return None;
        };
        connection.traffic.received_bytes += bytes.len() as u64;
        if !connection.paused_input.is_empty() {
            connection.paused_input.extend_from_slice(bytes);
            self.count_input(conn);
            return None;
        }
        Some(connection.stream(bytes))
    }

    /// The throttled requests that count against a connection's limits.
    pub(crate) fn backlog(&self, conn: ConnId) -> Backlog {
        let Some(connection) = self.connections.get(conn) else {
            return Backlog::default();
        };
        Backlog {
            throttled: connection.throttled,
            total_throttled: QueueSize {
                requests: self.throttled.len(),
                bytes: self.throttled.bytes(),
            },
            identity_bytes: connection.identity_bytes,
        }
    }

    /// Buffers the rest of a stream, and pauses the connection until [`Clients::resume`].
    pub(crate) fn pause(&mut self, stream: Stream<'_>) {
        let Stream {
            conn,
            decoder,
            rest,
        } = stream;
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        assert!(
            connection.paused_input.is_empty(),
            "bytes stay in their order"
        );
        connection.paused_input.extend_from_slice(rest);
        self.connections.set_paused(conn);
        self.restore_decoder(conn, decoder);
    }

    /// Bytes have arrived. If they have to wait, they still show that their client is alive.
    #[inline]
    pub(crate) fn on_arrival(&mut self, now: Instant, conn: ConnId) {
        let connection = self.connections.get(conn);
        if let Some(connection) = connection.filter(|it| !it.paused_input.is_empty()) {
            if let Some(session) = connection.session() {
                self.touch(session, now);
            }
            self.update_reading(conn);
        }
    }

    /// Finishes a consumed stream. Its decoder may still contain a partial frame.
    pub(crate) fn end_stream(&mut self, stream: Stream<'_>) {
        self.restore_decoder(stream.conn, stream.decoder);
    }

    fn restore_decoder(&mut self, conn: ConnId, mut decoder: FrameDecoder) {
        decoder.release();
        if let Some(connection) = self.connections.get_mut(conn) {
            connection.decoder = decoder;
            self.count_input(conn);
        }
    }

    /// Whether the next frame may be taken while requests of `in_progress` bytes await their
    /// outcome. If not, the connection waits for [`Clients::next_large`].
    #[inline]
    pub(crate) fn try_admit_frame(
        &mut self,
        now: Instant,
        stream: &Stream<'_>,
        in_progress: usize,
    ) -> bool {
        if let Some(length) = stream.next_length()
            && length >= self.budget.large_request()
            && let Some(connection) = self.connections.get_mut(stream.conn)
            && length <= connection.frame_bytes_max
        {
            let in_progress = in_progress + self.throttled.bytes();
            connection.awaits_intake = !self.intake.admit(now, stream.conn, length, in_progress);
            return !connection.awaits_intake;
        }
        true
    }

    pub(crate) fn awaits_intake(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(conn);
        connection.is_some_and(|connection| connection.awaits_intake)
    }

    /// The next connection for whose large frame there is room now.
    pub(crate) fn next_large(&mut self, now: Instant, in_progress: usize) -> Option<ConnId> {
        let conn = self
            .intake
            .next(now, in_progress + self.throttled.bytes())?;
        let connection = self.connections.get_mut(conn);
        connection
            .expect("a closed connection does not wait")
            .awaits_intake = false;
        Some(conn)
    }

    #[inline]
    pub(crate) fn has_paused_input(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(conn);
        connection.is_some_and(|connection| !connection.paused_input.is_empty())
    }

    /// Whether the socket is not being read, so that pings go unnoticed.
    pub(crate) fn is_unread(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(conn);
        connection.is_some_and(|it| it.reading == Reading::Paused)
    }

    /// Removes the pings from a paused connection's input, and returns their number. They would
    /// otherwise wait for as long as the slow request that has paused it.
    pub(crate) fn take_paused_pings(&mut self, conn: ConnId) -> usize {
        let is_admitted = self.is_admitted(conn);
        let is_open = |it: &&mut Connection| is_admitted && matches!(it.phase, Phase::Open { .. });
        let Some(connection) = self.connections.get_mut(conn).filter(is_open) else {
            return 0;
        };
        let input = &connection.paused_input;
        let (mut kept, mut from, mut pings) = (Vec::new(), 0, 0);
        for frame in connection.decoder.look_ahead(input) {
            match RequestHeader::decode(frame) {
                Ok((header, []))
                    if (header.xid, header.opcode) == (Xid::PING, OpCode::Ping.code()) =>
                {
                    let start = frame.as_ptr().addr() - input.as_ptr().addr();
                    kept.extend_from_slice(&input[from..start - size_of::<u32>()]);
                    (from, pings) = (start + frame.len(), pings + 1);
                }
                Ok(_) if frame.len() <= connection.frame_bytes_max => {}
                // The connection ends at this frame.
                Ok(_) | Err(_) => break,
            }
        }
        if pings > 0 {
            kept.extend_from_slice(&input[from..]);
            connection.paused_input = kept;
            connection.received += pings as u64;
            connection.traffic.requests += pings as u64;
            self.counts.received += pings as u64;
            self.count_input(conn);
            self.resume(conn);
        }
        pings
    }

    pub(crate) fn take_paused_input(&mut self, conn: ConnId) -> Vec<u8> {
        let connection = self.connections.get_mut(conn);
        connection.map_or_default(|connection| mem::take(&mut connection.paused_input))
    }

    pub(crate) fn resume_stream<'b>(
        &mut self,
        conn: ConnId,
        paused_input: &'b [u8],
    ) -> Option<Stream<'b>> {
        let connection = self.connections.get_mut(conn);
        connection.map(|connection| connection.stream(paused_input))
    }

    /// Ends the pause, unless bytes are still buffered.
    pub(crate) fn resume(&mut self, conn: ConnId) {
        let connection = self.connections.get(conn);
        if connection.is_some_and(|it| it.paused_input.is_empty()) {
            self.connections.set_resumed(conn);
        }
        self.update_reading(conn);
    }

    /// Raises a connection's frame limit, starting with its next input.
    pub(crate) fn set_frame_limit(&mut self, conn: ConnId, bytes_max: usize) {
        if let Some(connection) = self.connections.get_mut(conn) {
            connection.frame_bytes_max = bytes_max;
        }
    }

    /// Handles a complete frame while `awaited` requests are in progress. Returns `None` if it was
    /// answered here, or queued by the throttle or for the sync (`round`) that a linearizable read
    /// needs.
    pub(crate) fn on_frame<'r>(
        &'r mut self,
        now: Instant,
        conn: ConnId,
        frame: &'r [u8],
        awaited: usize,
    ) -> Option<Frame<'r>> {
        self.counts.received += 1;
        if frame.len() >= self.budget.large_request() {
            self.intake.release(conn);
        }
        let connection = self.connections.get_mut(conn)?;
        connection.received += 1;
        connection.traffic.requests += 1;
        let session = match connection.phase {
            Phase::Handshake { .. } => return Some(Frame::Handshake),
            Phase::Open { session } => session,
            Phase::Opening(_) => unreachable!("no frame is decoded while a session opens"),
        };
        let requests_max = self.config.limits.requests_max;
        let is_below = awaited < requests_max;
        zk_types::mutant!("one-request-too-many", is_below = awaited <= requests_max);
        let has_capacity = self.throttled.len() == 0 && is_below;
        let is_throttled = requests_max > 0 && !has_capacity;
        let round = self.read_rounds.needed_by(frame);
        if !is_throttled && round.is_none() && connection.throttled.requests == 0 {
            return self.on_request(now, conn, session, frame);
        }
        connection.throttled.requests += 1;
        connection.throttled.bytes += frame.len();
        self.touch(session, now);
        self.counts.throttled += u64::from(is_throttled);
        self.throttled.push(Throttled {
            conn,
            session,
            since: now,
            round,
            frame: frame.to_vec(),
        });
        None
    }

    pub(crate) fn on_four_letter_word(&mut self, conn: ConnId) {
        self.counts.received += 1;
        if let Some(connection) = self.connections.get_mut(conn) {
            connection.received += 1;
        }
    }

    /// Handles auth and SASL packets, and enforces authentication. Returns any other request to the
    /// caller.
    pub(super) fn on_request<'r>(
        &'r mut self,
        now: Instant,
        conn: ConnId,
        session: SessionId,
        frame: &'r [u8],
    ) -> Option<Frame<'r>> {
        let Ok((header, body)) = RequestHeader::decode(frame) else {
            return self.close_after_replies(conn);
        };
        let bytes_max = self.config.frame_bytes_max;
        let is_too_long = frame.len() > bytes_max && header.opcode != OpCode::MultiRead.code();
        if is_too_long {
            self.touch(session, now);
        } else if [OpCode::Auth.code(), OpCode::Sasl.code()].contains(&header.opcode) {
            match Request::decode(header.opcode, body, bytes_max) {
                Ok(Request::Auth(packet)) => {
                    return self.on_auth(conn, header, &packet, body.len());
                }
                Ok(Request::Sasl { token }) => return self.on_sasl(conn, header, token.as_deref()),
                Err(RequestError::Auth(_)) => return self.close_after_replies(conn),
                Ok(_) | Err(_) => {}
            }
        } else {
            self.touch(session, now);
            if !self.is_admitted(conn) {
                return self.reject_unauthenticated(conn, header);
            }
        }
        if let Some(samples) = &mut self.samples {
            samples.on_request(session, header, body);
        }
        let large = self.config.limits.large_requests;
        let large_throttled_bytes =
            large.map_or(0, |large| self.throttled.bytes_above(large.above_bytes));
        let rights = self.rights_of(session);
        let connection = self.connections.get(conn)?;
        Some(Frame::Request(ClientRequest {
            conn,
            session,
            rights,
            identities: &connection.identities,
            identity_bytes: connection.identity_bytes,
            header,
            body,
            large_throttled_bytes,
        }))
    }

    /// Closes a connection once its earlier requests are answered. Always returns `None`.
    pub(super) fn close_after_replies<N>(&mut self, conn: ConnId) -> Option<N> {
        self.effects.push_back(Effect::CloseAfterReplies(conn));
        None
    }

    pub(super) fn answer<N>(&mut self, conn: ConnId, answered: Answered) -> Option<N> {
        self.effects.push_back(Effect::Answer(conn, answered));
        None
    }

    /// Reads a socket while its buffer has room.
    fn update_reading(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        let room = self.budget.paused_input();
        zk_types::mutant!("paused-pings-unnoticed", room = 1);
        let reading = match connection.paused_input.len() < room {
            true => Reading::Resumed,
            false => Reading::Paused,
        };
        if mem::replace(&mut connection.reading, reading) != reading {
            let output = Output::ClientReading { conn, reading };
            self.effects.push_back(Effect::Output(output));
        }
    }
}

/// The path of a request. In most requests it follows the header.
fn path_in(frame: &[u8]) -> Option<&[u8]> {
    leading_path(frame.get(8..)?)
}

#[cfg(test)]
mod tests {
    use super::path_in;

    #[test]
    fn the_path_is_read_from_after_the_header() {
        let request = |rest: &[u8]| [b"\0\0\0\x09\0\0\0\x04", rest].concat();
        let paths: [(&[u8], Option<&[u8]>); 6] = [
            (b"\0\0\0\x02/a\x01", Some(b"/a")),
            (b"\0\0\0\0", Some(b"")),
            (b"\0\0\0\x03/a", None),
            (b"\xff\xff\xff\xff/a", None),
            (b"\0\0\0", None),
            (b"", None),
        ];
        for (rest, path) in paths {
            assert_eq!(path_in(&request(rest)), path);
        }
        assert_eq!(path_in(b"\0\0\0"), None);
    }
}
