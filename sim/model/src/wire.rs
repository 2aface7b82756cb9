//! The oracles' own decoder of the client protocol. A [`Tap`] records one connection's traffic,
//! like a packet capture.

pub mod opcode;
mod requests;

pub use self::requests::{Request, SetWatches, parts, request};
use crate::bytes::{Bytes, Malformed};
use crate::login::Logins;
use sim_environment::{ConnNumber, Micros};
use smol_str::SmolStr;
use std::collections::VecDeque;
use std::rc::Rc;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const PING_XID: i32 = -2;

/// A frame in either direction, and its place in the order of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    pub order: u64,
    pub time: Micros,
    pub what: FrameKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// The client's handshake.
    Connect {
        last_seen: u64,
        timeout_ms: i32,
        session: i64,
        /// A hash of the password.
        password: u64,
    },
    /// The reply to the handshake; session 0 is a rejection.
    Connected {
        session: i64,
        timeout_ms: i32,
        /// A hash of the password.
        password: u64,
        read_only: bool,
    },
    Request {
        xid: i32,
        request: Request,
    },
    Reply {
        xid: i32,
        zxid: i64,
        error: i32,
        body: Rc<[u8]>,
    },
    Event {
        kind: i32,
        path: SmolStr,
        zxid: i64,
    },
}

impl FrameKind {
    /// A server that answers a ping out of turn states no zxid.
    fn is_early_pong(&self) -> bool {
        matches!(self, FrameKind::Reply { xid, zxid: 0, .. } if *xid == PING_XID)
    }

    /// The xid and the request, if the frame is a request.
    pub fn request(&self) -> Option<(i32, &Request)> {
        if let FrameKind::Request { xid, request } = self {
            Some((*xid, request))
        } else {
            None
        }
    }
}

/// The frames of one connection.
#[derive(Clone, Debug, Default)]
pub struct Tap {
    /// The connection's number on the network; `None` for hand-written clients, which do not use
    /// the client library.
    pub conn: Option<ConnNumber>,
    pub client: usize,
    pub server: usize,
    /// Whether the client uses one connection at a time, as it should.
    pub is_well_behaved: bool,
    /// Frames in the order in which the client sent and received them.
    pub frames: Vec<Frame>,
    /// The session, once granted.
    pub session: Option<i64>,
    pub read_only: bool,
    /// The replies that the client has not yet returned to its caller: the indices in `frames` of
    /// each request and its reply.
    pub unclaimed: VecDeque<(usize, usize)>,
    pub logins: Logins,
    /// The indices in `frames` of the requests that await a reply.
    in_flight: VecDeque<usize>,
    /// Replies to pings that have overtaken others. They enter `frames` in their turn.
    early_replies: VecDeque<FrameKind>,
    /// How many early replies were paired with a ping. Each may have been for a later ping, even
    /// if it seemed to arrive in turn.
    early_replies_taken: usize,
    /// The index in `frames` of the last sync with which the library renewed its session lease.
    renewal: Option<usize>,
    up: Stream,
    down: Stream,
}

/// A request and its reply.
#[derive(Clone, Copy, Debug)]
pub struct Exchange<'t> {
    /// The index of the request among the frames.
    pub frame: usize,
    pub xid: i32,
    pub request: &'t Request,
    /// When the reply arrived.
    pub time: Micros,
    pub zxid: i64,
    pub error: i32,
    pub body: &'t [u8],
}

/// Splits one direction of a connection into frames.
#[derive(Clone, Debug, Default)]
struct Stream {
    bytes: Vec<u8>,
    frames: u64,
}

impl Tap {
    pub fn new(client: usize, server: usize) -> Self {
        Tap {
            client,
            server,
            is_well_behaved: true,
            ..Tap::default()
        }
    }

    pub fn hand_written(client: usize, server: usize) -> Self {
        Tap {
            client,
            server,
            ..Tap::default()
        }
    }

    /// Whether every request has its reply.
    pub fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// The requests, each with its index among the frames and its xid.
    pub fn requests(&self) -> impl Iterator<Item = (usize, (i32, &Request))> {
        let frames = self.frames.iter().enumerate();
        frames.filter_map(|(index, frame)| Some((index, frame.what.request()?)))
    }

    /// The requests that were answered, with their replies.
    pub fn exchanges(&self) -> impl Iterator<Item = Exchange<'_>> {
        let mut requests = self.requests();
        self.frames.iter().filter_map(move |frame| {
            let time = frame.time;
            let FrameKind::Reply {
                zxid, error, body, ..
            } = &frame.what
            else {
                return None;
            };
            let (frame, (xid, request)) = requests.next()?;
            Some(Exchange {
                frame,
                xid,
                request,
                time,
                zxid: *zxid,
                error: *error,
                body,
            })
        })
    }

    /// Takes the next reply that the client owes its caller.
    pub fn claim(&mut self) -> Option<Exchange<'_>> {
        let (frame, reply) = self.unclaimed.pop_front()?;
        let (xid, request) = self.frames[frame].what.request()?;
        let Frame { time, what, .. } = &self.frames[reply];
        let FrameKind::Reply {
            zxid, error, body, ..
        } = what
        else {
            return None;
        };
        Some(Exchange {
            frame,
            xid,
            request,
            time: *time,
            zxid: *zxid,
            error: *error,
            body,
        })
    }

    /// Records bytes that the client sent.
    pub fn up(&mut self, (order, time): (u64, Micros), bytes: &[u8]) -> Result<(), Malformed> {
        let mut stream = std::mem::take(&mut self.up);
        let read = stream.each_frame(bytes, |index, frame| {
            let what = if index == 0 {
                connect(frame)?
            } else {
                request_frame(frame)?
            };
            if let FrameKind::Request { request, .. } = &what {
                self.in_flight.push_back(self.frames.len());
                self.logins.sent(self.frames.len(), request);
            }
            self.frames.push(Frame { order, time, what });
            Ok(())
        });
        self.up = stream;
        read
    }

    /// The library has sent the last request on its own timer, so a sync is not the application's.
    pub fn on_timer_request(&mut self) {
        let last = self.frames.last().and_then(|frame| frame.what.request());
        if matches!(last, Some((_, Request::Sync))) {
            self.renewal = Some(self.frames.len() - 1);
        }
    }

    /// Records bytes that the client received.
    pub fn down(&mut self, (order, time): (u64, Micros), bytes: &[u8]) -> Result<(), Malformed> {
        let mut stream = std::mem::take(&mut self.down);
        let read = stream.each_frame(bytes, |index, frame| {
            let mut what = if index == 0 {
                connected(frame)?
            } else {
                reply_frame(frame)?
            };
            // Pings have no ids. If an early reply was for a later ping than the one that took it,
            // the two replies change places.
            if let FrameKind::Reply {
                xid: PING_XID,
                zxid,
                ..
            } = &mut what
                && *zxid != 0
                && self.early_replies_taken > 0
                && self.has_unanswered_ping()
                && !self.awaits_ping()
            {
                self.early_replies_taken -= 1;
                *zxid = 0;
            }
            if what.is_early_pong() && !self.is_idle() && !self.awaits_ping() {
                self.early_replies.push_back(what);
                return Ok(());
            }
            self.receive(order, time, what);
            while self.awaits_ping()
                && let Some(what) = self.early_replies.pop_front()
            {
                self.receive(order, time, what);
            }
            Ok(())
        });
        self.down = stream;
        read
    }

    /// Whether the client has sent a ping to which it has had no reply.
    pub fn has_unanswered_ping(&self) -> bool {
        let frames = self.in_flight.iter().filter_map(|at| self.frames.get(*at));
        let requests = frames.filter_map(|frame| frame.what.request());
        requests.filter(|(xid, _)| *xid == PING_XID).count() > self.early_replies.len()
    }

    fn awaits_ping(&self) -> bool {
        let next = self.in_flight.front().and_then(|at| self.frames.get(*at));
        next.and_then(|frame| frame.what.request())
            .is_some_and(|(xid, _)| xid == PING_XID)
    }

    fn receive(&mut self, order: u64, time: Micros, what: FrameKind) {
        self.early_replies_taken += usize::from(what.is_early_pong());
        match &what {
            FrameKind::Connected {
                session, read_only, ..
            } => {
                self.read_only = *read_only;
                self.session = (*session != 0).then_some(*session);
            }
            FrameKind::Reply { error, body, .. } => {
                // The request may be missing, because a tap that only feeds a trace discards its
                // frames.
                let sent = self.in_flight.pop_front();
                let is_renewal = sent == self.renewal;
                if let Some(at) = sent
                    && let Some((_, request)) = self.frames.get(at).and_then(|it| it.what.request())
                {
                    if request.is_from_application() && !is_renewal {
                        self.unclaimed.push_back((at, self.frames.len()));
                    }
                    if *error == 0 {
                        self.logins.answered(self.frames.len(), request, body);
                    }
                }
            }
            FrameKind::Connect { .. } | FrameKind::Request { .. } | FrameKind::Event { .. } => {}
        }
        self.frames.push(Frame { order, time, what });
    }
}

impl Stream {
    /// Calls `each` with the index and the bytes of every frame that is now complete.
    fn each_frame(
        &mut self,
        input: &[u8],
        mut each: impl FnMut(u64, &[u8]) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let mut buffered = std::mem::take(&mut self.bytes);
        let mut rest = if buffered.is_empty() {
            input
        } else {
            buffered.extend_from_slice(input);
            &buffered
        };
        while let Ok(length) = Bytes(rest).int() {
            let length = usize::try_from(length).map_err(|_| Malformed)?;
            let Some(frame) = rest[4..].get(..length) else {
                break;
            };
            each(self.frames, frame)?;
            self.frames += 1;
            rest = &rest[4 + length..];
        }
        self.bytes = rest.to_vec();
        Ok(())
    }
}

pub fn connect(frame: &[u8]) -> Result<FrameKind, Malformed> {
    let mut bytes = Bytes(frame);
    let _protocol_version = bytes.int()?;
    Ok(FrameKind::Connect {
        last_seen: bytes.long()?.cast_unsigned(),
        timeout_ms: bytes.int()?,
        session: bytes.long()?,
        password: xxh3_64(bytes.buffer()?.unwrap_or_default()),
    })
}

pub fn connected(frame: &[u8]) -> Result<FrameKind, Malformed> {
    let mut bytes = Bytes(frame);
    let _protocol_version = bytes.int()?;
    let timeout_ms = bytes.int()?;
    let session = bytes.long()?;
    Ok(FrameKind::Connected {
        timeout_ms,
        session,
        password: xxh3_64(bytes.buffer()?.unwrap_or_default()),
        read_only: !bytes.is_empty() && bytes.byte()? != 0,
    })
}

fn request_frame(frame: &[u8]) -> Result<FrameKind, Malformed> {
    let mut bytes = Bytes(frame);
    let xid = bytes.int()?;
    let code = bytes.int()?;
    Ok(FrameKind::Request {
        xid,
        request: request(code, &mut bytes)?,
    })
}

fn reply_frame(frame: &[u8]) -> Result<FrameKind, Malformed> {
    let mut bytes = Bytes(frame);
    let xid = bytes.int()?;
    let zxid = bytes.long()?;
    let error = bytes.int()?;
    if xid == -1 {
        let kind = bytes.int()?;
        let _keeper_state = bytes.int()?;
        return Ok(FrameKind::Event {
            kind,
            path: bytes.text()?,
            zxid,
        });
    }
    Ok(FrameKind::Reply {
        xid,
        zxid,
        error,
        body: Rc::from(bytes.0),
    })
}

/// A node's metadata on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WireStat {
    pub czxid: u64,
    pub mzxid: u64,
    pub ctime: i64,
    pub mtime: i64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub owner: i64,
    pub data_length: i32,
    pub children: i32,
    pub pzxid: u64,
}

impl WireStat {
    /// All fields as numbers, in the order of the wire.
    pub(crate) fn fields(&self) -> [i64; 11] {
        [
            self.czxid.cast_signed(),
            self.mzxid.cast_signed(),
            self.ctime,
            self.mtime,
            self.version.into(),
            self.cversion.into(),
            self.aversion.into(),
            self.owner,
            self.data_length.into(),
            self.children.into(),
            self.pzxid.cast_signed(),
        ]
    }
}

pub fn stat(bytes: &mut Bytes<'_>) -> Result<WireStat, Malformed> {
    Ok(WireStat {
        czxid: bytes.long()?.cast_unsigned(),
        mzxid: bytes.long()?.cast_unsigned(),
        ctime: bytes.long()?,
        mtime: bytes.long()?,
        version: bytes.int()?,
        cversion: bytes.int()?,
        aversion: bytes.int()?,
        owner: bytes.long()?,
        data_length: bytes.int()?,
        children: bytes.int()?,
        pzxid: bytes.long()?.cast_unsigned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(fields: &[i32]) -> Vec<u8> {
        let length = [4 * i32::try_from(fields.len()).unwrap()];
        let all = length.iter().chain(fields);
        all.flat_map(|field| field.to_be_bytes()).collect()
    }

    #[test]
    fn a_pong_is_not_taken_for_the_reply_to_a_request_between_two_pings() {
        let mut tap = Tap::new(0, 0);
        tap.up((0, 0), &frame(&[0, 0, 0, 4_000, 0, 0, 16, 0, 0, 0, 0]))
            .unwrap();
        tap.down((0, 0), &frame(&[0, 4_000, 0, 1, 16, 0, 0, 0, 0]))
            .unwrap();
        let ping = frame(&[PING_XID, opcode::PING]);
        let sync = frame(&[1, opcode::SYNC, 4, i32::from_be_bytes(*b"/abc")]);
        tap.up((0, 0), &[&ping[..], &sync, &ping].concat()).unwrap();
        // The second ping is answered early, and then the first in its turn.
        for zxid in [0, 7] {
            tap.down((0, 0), &frame(&[PING_XID, 0, zxid, 0])).unwrap();
        }
        assert!(tap.unclaimed.is_empty());
        tap.down((0, 0), &frame(&[1, 0, 8, -127])).unwrap();
        assert_eq!(tap.claim().map(|it| (it.xid, it.zxid)), Some((1, 8)));
        assert!(tap.is_idle());
    }
}
