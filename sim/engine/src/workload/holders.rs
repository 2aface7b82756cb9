//! Clients that compete for a lock, with the timing of the Java, C and kazoo libraries. A holder
//! only pings, and trusts its connection state. Some die without closing their sessions. The
//! oracles check their connections like any other.

mod library;

use self::library::Library;
use super::raw::{Message, RawConnection, Session};
use crate::environment::Environment;
use crate::event::Event;
use crate::host::Context;
use crate::net::Net;
use sim_environment::{ConnNumber, Micros, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_model::wire::{FrameKind, Tap, opcode};
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;

const LOCK: &str = "/holder";
/// Znodes that the ordinary clients write to. Java holders watch them recursively.
const WATCHED: [&str; 2] = ["/k0", "/k1"];
const EPHEMERAL: i32 = 1;
const RECURSIVE: i32 = 1;
const ALL_PERMISSIONS: i32 = 31;
const NODE_DELETED: i32 = 2;

#[derive(Clone, Debug)]
pub(crate) struct Holder {
    index: usize,
    node: Node,
    library: Library,
    rng: Rng,
    session: Session,
    server: usize,
    conn: Option<ConnNumber>,
    connection: Option<RawConnection>,
    /// The lost connections and failed attempts since a server last accepted the session.
    failures: u64,
    /// When to dial, or to give up the connection.
    deadline: Micros,
    /// `None` until a server has accepted the session on this connection.
    ping_at: Option<Micros>,
    /// When the process is replaced by one with a new session.
    dies_at: Micros,
    has_watches: bool,
    /// As on an overloaded machine. A late ping needs a confirmation of its own.
    pings_late: bool,
}

impl Holder {
    pub(super) fn new(index: usize, node: Node, env: &mut Environment) -> Holder {
        // Lower numbers are taken by the ordinary clients.
        let mut rng = Rng::new(env.noise.seed(), Stream::Workload, 1_000 + index as u64);
        env.queue.after(1, Event::Holder(index));
        Holder {
            index,
            node,
            library: rng.pick(&Library::ALL),
            session: Session::default(),
            server: rng.index(env.settings.servers),
            conn: None,
            connection: None,
            failures: 0,
            deadline: 0,
            ping_at: None,
            dies_at: 0,
            has_watches: false,
            pings_late: rng.percent(30),
            rng,
        }
    }

    pub(super) fn owns(&self, conn: ConnNumber) -> bool {
        self.conn == Some(conn)
    }

    pub(super) fn disconnect(&mut self, net: &mut Net) {
        if let Some(conn) = self.conn.take() {
            net.close(conn, Side::Dialler);
        }
        self.connection = None;
        self.ping_at = None;
    }

    pub(crate) fn on_timer(&mut self, taps: &mut [Tap], cx: &mut Context<'_>) {
        let now = cx.queue.now();
        if now < self.next_timer() {
            return;
        }
        if now >= self.dies_at {
            self.restart(cx);
        } else if now < self.deadline {
            self.ping(taps, cx);
        } else if self.conn.is_some() {
            self.reconnect_later(cx);
        } else {
            let servers = cx.settings.servers;
            self.server = (self.server + 1) % servers;
            self.conn = Some(cx.net.dial(self.node, self.server, Port::Client));
            self.deadline = now + self.library.connect_timeout(self.timeout(), servers as u64);
        }
        self.set_timer(cx);
    }

    pub(super) fn receive(
        &mut self,
        event: SocketEvent,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        match event.io {
            SocketIo::Connected => {
                self.connection = Some(RawConnection::open(
                    event.conn,
                    self.session.clone(),
                    taps,
                    cx,
                ));
            }
            SocketIo::Bytes(bytes) => self.on_bytes(&bytes, taps, cx)?,
            SocketIo::Closed => {
                self.conn = None;
                self.reconnect_later(cx);
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => return Ok(()),
        }
        self.set_timer(cx);
        Ok(())
    }

    fn on_bytes(
        &mut self,
        bytes: &[u8],
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let connection = self.connection.as_mut().expect("it is connected");
        let (tap, known_frames) = (connection.tap, taps[connection.tap].frames.len());
        let is_idle = connection.receive(bytes, taps, cx)?;
        self.session = Session {
            last_seen: self.session.last_seen,
            ..connection.session.clone()
        };
        self.has_watches |= is_idle && self.ping_at.is_some();
        let mut requests = Vec::new();
        for frame in &taps[tap].frames[known_frames..] {
            match &frame.what {
                FrameKind::Connected { session: 0, .. } => self.dies_at = frame.time,
                FrameKind::Connected { .. } => {
                    self.failures = 0;
                    if self.library == Library::Java {
                        requests.extend(WATCHED.map(|path| self.watch(path)));
                    }
                    requests.extend(try_lock());
                }
                FrameKind::Reply { xid, zxid, .. } if self.library.takes_zxid_from(*xid) => {
                    self.session.last_seen = self.session.last_seen.max(*zxid);
                }
                FrameKind::Event {
                    kind: NODE_DELETED,
                    path,
                    ..
                } if path == LOCK => requests.extend(try_lock()),
                FrameKind::Reply { .. }
                | FrameKind::Event { .. }
                | FrameKind::Connect { .. }
                | FrameKind::Request { .. } => {}
            }
            self.deadline = match self.library {
                Library::Java | Library::C => frame.time + self.timeout() * 2 / 3,
                Library::Kazoo => Micros::MAX,
            };
        }
        if !requests.is_empty() {
            self.send(requests, taps, cx);
        }
        Ok(())
    }

    /// Sets or restores one watch. Java splits long lists of watches in the same way: each part has
    /// the same zxid.
    fn watch(&self, path: &str) -> Message {
        if !self.has_watches {
            return Message::new(opcode::ADD_WATCH).text(path).int(RECURSIVE);
        }
        let request = Message::new(opcode::SET_WATCHES2).long(self.session.last_seen);
        // The lists are of data, exists, child, persistent and recursive watches.
        request
            .count(0)
            .count(0)
            .count(0)
            .count(0)
            .count(1)
            .text(path)
    }

    fn ping(&mut self, taps: &mut [Tap], cx: &mut Context<'_>) {
        let connection = self.connection.as_ref().expect("it has a session");
        let is_waiting = !taps[connection.tap].is_idle();
        match self.library {
            // kazoo has no read timeout. It gives up when a ping is due and the last one has no
            // reply.
            Library::Kazoo if is_waiting => self.reconnect_later(cx),
            Library::C if is_waiting => self.ping_at = Some(cx.queue.now() + self.timeout() / 3),
            Library::Java | Library::C | Library::Kazoo => {
                self.send(vec![Message::new(opcode::PING)], taps, cx);
            }
        }
    }

    fn send(&mut self, requests: Vec<Message>, taps: &mut [Tap], cx: &mut Context<'_>) {
        let connection = self.connection.as_mut().expect("it has a session");
        connection.send(requests, taps, cx);
        self.session.last_xid = connection.session.last_xid;
        let timeout = self.timeout();
        let delay = if self.pings_late {
            self.rng.below(timeout / 3)
        } else {
            0
        };
        self.ping_at =
            Some(cx.queue.now() + self.library.ping_interval(timeout, &mut self.rng) + delay);
    }

    fn reconnect_later(&mut self, cx: &mut Context<'_>) {
        self.disconnect(cx.net);
        self.failures += 1;
        let (timeout, servers) = (self.timeout(), cx.settings.servers as u64);
        self.deadline = cx.queue.now()
            + self
                .library
                .backoff(timeout, self.failures, servers, &mut self.rng);
    }

    fn restart(&mut self, cx: &mut Context<'_>) {
        self.disconnect(cx.net);
        let (shortest, longest) = cx.settings.session_timeout;
        let timeout = self.rng.log_uniform(shortest, longest);
        self.session = Session {
            timeout_ms: i32::try_from(timeout / 1_000).expect("a timeout is short"),
            ..Session::default()
        };
        self.has_watches = false;
        self.deadline = cx.queue.now();
        self.dies_at = self.deadline + self.rng.log_uniform(shortest, longest * 2);
    }

    fn timeout(&self) -> Micros {
        u64::from(self.session.timeout_ms.unsigned_abs()) * 1_000
    }

    fn next_timer(&self) -> Micros {
        self.deadline
            .min(self.dies_at)
            .min(self.ping_at.unwrap_or(Micros::MAX))
    }

    fn set_timer(&self, cx: &mut Context<'_>) {
        let due = self.next_timer().max(cx.queue.now() + 1);
        cx.queue.at(due, Event::Holder(self.index));
    }
}

/// Tries to create the lock's znode, and watches it.
fn try_lock() -> [Message; 2] {
    let acl = [(ALL_PERMISSIONS, "world", "anyone".to_owned())];
    [
        Message::new(opcode::CREATE)
            .text(LOCK)
            .buffer(b"")
            .acl(&acl)
            .int(EPHEMERAL),
        Message::new(opcode::EXISTS).text(LOCK).flag(true),
    ]
}
