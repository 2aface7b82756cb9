//! Connections that encode the client protocol by hand, to send what `client-core` cannot or would
//! not. All bytes also pass through a [`Tap`], which decodes them for the oracles: `up` to the
//! server, `down` to the client.

pub(crate) mod message;

pub(super) use self::message::Message;
use crate::host::{Context, logins};
use sim_environment::{ConnNumber, Side};
use sim_model::wire::{FrameKind, Tap};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;

/// Where the password is in the reply to a handshake.
const PASSWORD: std::ops::Range<usize> = 24..40;

/// The state that a client takes from one connection to the next.
#[derive(Clone, Debug, Default)]
pub(super) struct Session {
    pub id: i64,
    pub password: [u8; 16],
    pub timeout_ms: i32,
    pub last_seen: i64,
    pub last_xid: i32,
    pub accepts_read_only: bool,
}

/// An established connection. The oracles check its frames like those of any other client.
#[derive(Clone, Debug)]
pub(super) struct RawConnection {
    pub conn: ConnNumber,
    pub tap: usize,
    pub session: Session,
    first_bytes: Vec<u8>,
}

impl RawConnection {
    /// Sends the handshake.
    pub(super) fn open(
        conn: ConnNumber,
        session: Session,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> RawConnection {
        let server = cx.net.ends(conn).map_or(0, |(_, to, _)| to);
        let mut tap = Tap::hand_written(cx.settings.clients, server);
        tap.logins = logins(cx.settings, cx.net, conn);
        let mut handshake = Message::handshake(session.last_seen)
            .int(session.timeout_ms)
            .long(session.id)
            .buffer(&session.password);
        // Old clients omit this flag.
        if session.accepts_read_only {
            handshake = handshake.flag(true);
        }
        let connection = RawConnection {
            conn,
            tap: taps.len(),
            session,
            first_bytes: Vec::new(),
        };
        taps.push(tap);
        connection.write(handshake.into_bare_frame(), taps, cx);
        connection
    }

    /// Sends requests without waiting for replies.
    pub(super) fn send(&mut self, messages: Vec<Message>, taps: &mut [Tap], cx: &mut Context<'_>) {
        let mut bytes = Vec::new();
        for message in messages {
            self.session.last_xid += 1;
            bytes.extend(message.into_frame(self.session.last_xid));
        }
        if !bytes.is_empty() {
            self.write(bytes, taps, cx);
        }
    }

    /// Returns whether the connection has a session, and all its requests have their replies.
    pub(super) fn receive(
        &mut self,
        bytes: &[u8],
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<bool, Violation> {
        let node = cx.settings.servers + cx.settings.clients;
        cx.notes
            .record(|recorder| recorder.received(node, self.conn, Side::Accepter, bytes.len()));
        let tap = &mut taps[self.tap];
        let old_frames = tap.frames.len();
        if tap
            .down((cx.trace_hash.events(), cx.queue.now()), bytes)
            .is_err()
        {
            return Err(Rule::ServerFrames
                .violated("a client received a malformed frame")
                .server(tap.server));
        }
        if self.first_bytes.len() < PASSWORD.end {
            self.first_bytes.extend_from_slice(bytes);
        }
        for frame in &tap.frames[old_frames..] {
            if let FrameKind::Reply { zxid, .. } = frame.what {
                self.session.last_seen = self.session.last_seen.max(zxid);
            } else if let FrameKind::Connected {
                session,
                timeout_ms,
                ..
            } = frame.what
                && session != 0
            {
                self.session.id = session;
                self.session.timeout_ms = timeout_ms;
                self.session
                    .password
                    .copy_from_slice(&self.first_bytes[PASSWORD]);
            }
        }
        Ok(tap.session.is_some() && tap.is_idle())
    }

    fn write(&self, bytes: Vec<u8>, taps: &mut [Tap], cx: &mut Context<'_>) {
        taps[self.tap]
            .up((cx.trace_hash.events(), cx.queue.now()), &bytes)
            .expect("messages are well-formed");
        let node = cx.settings.servers + cx.settings.clients;
        let ends = cx.net.ends(self.conn);
        cx.notes
            .record(|recorder| recorder.sent(node, self.conn, Side::Dialler, ends, &bytes));
        cx.net.send(self.conn, Side::Dialler, bytes);
    }
}
