//! One connection's pipeline: its queued requests and its unsent replies.

use super::cost::ReadCost;
use super::reads::keeper::Extensions;
use crate::api::ConnId;
use crate::messages::{ForwardedRequest, RequestTag};
use crate::report::Answers;
use crate::request::{AfterAnswer, Backlog};
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use zk_proto::{OpCode, RequestHeader, Xid};
use zk_types::{Epoch, ErrorCode, Identity, Instant, ServerId, SessionId, Zxid, mutant};

/// Bytes a client may leave unread before its requests wait.
pub(super) const UNSENT_BYTES_MAX: usize = 4 << 20;

/// Bytes that a client may leave unread however full the memory is. A shell need not report less as sent.
pub(super) const SMALL_UNSENT_BYTES: usize = 32 << 10;

/// Bytes a client may leave unread before its connection is closed. Events are sent while requests
/// wait, and so are the answers to reads before a write.
pub(super) const UNREAD_BYTES_MAX: usize = 256 << 20;

/// Queued requests of one connection.
const QUEUE_MAX: usize = 1_000;

/// Bytes of queued requests of one connection; one more request may start.
const QUEUE_BYTES_MAX: usize = 8 << 20;

/// Capacity that is reserved for answers in advance.
const OUT_BYTES_AHEAD_MAX: usize = 16 << 10;

/// The requests and answers of one connection.
#[derive(Clone)]
pub(super) struct Pipeline {
    pub(super) conn: ConnId,
    pub(super) queue: VecDeque<Entry>,
    /// Bytes of requests in the queue.
    pub(super) queued_bytes: usize,
    /// Answers and events that were not handed to the socket.
    pub(super) out: Vec<u8>,
    pub(super) flush: Flush,
    /// The size of the last flush, as an estimate for the next.
    out_bytes_before: usize,
    /// Bytes in the socket's queue.
    pub(super) unsent: usize,
    /// The number of the last flush that found the socket's queue nearly empty.
    pub(super) kept_up_at: u64,
    /// Whether the connection's input is buffered until this pipeline has room.
    pub(super) is_paused: bool,
    /// The pending request that creates or revalidates the session.
    pub(super) opening: Option<RequestTag>,
    pub(super) extensions: Extensions,
    pub(super) own_writes: OwnWrites,
    pub(super) cost: ReadCost,
    pub(super) answers: Answers,
    /// The time of the last answer that `crst` has removed from `answers`.
    pub(super) answered_before_reset: Instant,
    /// Whether the connect response has been sent.
    pub(super) has_connect_reply: bool,
    /// Set while the connection waits for the next leader.
    pub(super) held: Option<Held>,
}

/// The state of a connection that waits for the next leader.
#[derive(Clone, Copy)]
pub(super) struct Held {
    pub(super) until: Instant,
    /// The epoch in which it was last served, and where its requests went.
    pub(super) epoch: Epoch,
    pub(super) upstream: Option<ServerId>,
    /// Whether its last reply is in the buffer, so that it closes as soon as it is released.
    pub(super) is_finished: bool,
}

/// Whether the writes that the session sent over earlier connections are applied here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OwnWrites {
    Applied,
    /// Some may be unapplied, so reads wait.
    Pending,
}

/// A queued request.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) xid: Xid,
    pub(super) op: OpCode,
    pub(super) received: Instant,
    pub(super) bytes: usize,
    pub(super) waiting: Waiting,
}

/// The state of a queued request. The last four variants wait only for earlier replies.
#[derive(Clone)]
pub(super) enum Waiting {
    /// Awaits its transaction or error. The request is kept in case the leader is lost.
    Write(ForwardedRequest),
    /// Awaits the leader's reply to the sync. `body` has the path to echo.
    Sync { tag: RequestTag, body: Vec<u8> },
    /// A completed sync.
    Synced { body: Vec<u8> },
    /// A read, which runs when it reaches the front of the queue.
    Read {
        session: SessionId,
        identities: Arc<[Identity]>,
        body: Vec<u8>,
    },
    /// A request that this server has rejected.
    Refused { code: ErrorCode },
    /// A request whose reply is already encoded.
    Answered {
        reply: Vec<u8>,
        zxid: Zxid,
        after: AfterAnswer,
    },
}

/// Whether the connection is in the list of connections to flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flush {
    Done,
    Due,
}

impl Pipeline {
    pub(super) fn new(conn: ConnId) -> Self {
        Pipeline {
            conn,
            queue: VecDeque::new(),
            queued_bytes: 0,
            out: Vec::new(),
            flush: Flush::Done,
            out_bytes_before: 0,
            unsent: 0,
            kept_up_at: 0,
            is_paused: false,
            opening: None,
            extensions: Extensions::default(),
            own_writes: OwnWrites::Applied,
            cost: ReadCost::default(),
            answers: Answers::default(),
            answered_before_reset: Instant::ZERO,
            has_connect_reply: false,
            held: None,
        }
    }

    /// Whether another request may be queued. An overloaded server allows only one per connection.
    pub(super) fn has_room(
        &self,
        backlog: Backlog,
        is_overloaded: bool,
        unsent_max: usize,
    ) -> bool {
        let queue_max = if is_overloaded { 1 } else { QUEUE_MAX };
        let (throttled, throttled_bytes) = backlog.throttled;
        let identity_bytes = self.queue.len() * backlog.identity_bytes;
        !self.is_held()
            && self.may_be_followed()
            && self.queue.len() + throttled < queue_max
            && self.queued_bytes + identity_bytes + throttled_bytes < QUEUE_BYTES_MAX
            && self.unread_bytes() < unsent_max
    }

    /// Whether a request from the throttle queue may be queued.
    pub(super) fn has_room_for_throttled(&self) -> bool {
        !self.is_held() && self.may_be_followed() && self.queue.len() < QUEUE_MAX
    }

    /// Whether the connection waits for the next leader, so that nothing is read from it or sent to it.
    pub(super) fn is_held(&self) -> bool {
        let is_held = self.held.is_some();
        mutant!(
            "ping-answered-while-holding",
            is_held,
            is_held && !self.queue.is_empty()
        )
    }

    /// When the client was last answered.
    pub(super) fn answered_at(&self) -> Instant {
        self.answers.last_at.max(self.answered_before_reset)
    }

    /// The writes without an outcome, in order.
    pub(super) fn writes(&self) -> impl Iterator<Item = &ForwardedRequest> {
        self.queue.iter().filter_map(|entry| match &entry.waiting {
            Waiting::Write(request) => Some(request),
            Waiting::Sync { .. }
            | Waiting::Synced { .. }
            | Waiting::Read { .. }
            | Waiting::Refused { .. }
            | Waiting::Answered { .. } => None,
        })
    }

    /// Whether a postponed read is at the front. A write accepted now could be applied before it.
    pub(super) fn reads_later(&self) -> bool {
        let front = self.queue.front().map(|entry| &entry.waiting);
        matches!(front, Some(Waiting::Read { .. }))
    }

    /// The bytes that the client has not read yet.
    pub(super) fn unread_bytes(&self) -> usize {
        self.unsent + self.out.len()
    }

    /// Whether the read at the front must wait, for the session's earlier writes or for the client to read its replies. A read that precedes a
    /// write never waits for the client, because it must not see that write.
    pub(super) fn holds_reads_back(&self, unsent_max: usize) -> bool {
        let is_slow_reader = self.unread_bytes() >= unsent_max;
        self.own_writes == OwnWrites::Pending || is_slow_reader && self.may_read_later()
    }

    /// Whether reads can be postponed safely: no write or sync is queued whose effect they must not see.
    pub(super) fn may_read_later(&self) -> bool {
        let is_change =
            |entry: &Entry| matches!(entry.waiting, Waiting::Write(_) | Waiting::Sync { .. });
        !self.queue.iter().any(is_change)
    }

    /// Whether another request may be queued after the last one. Not if that one closes the connection, and not after a pending sync: a later write
    /// could be applied before the sync is answered, and reads between the two would see it.
    fn may_be_followed(&self) -> bool {
        self.queue.back().is_none_or(|last| match last.waiting {
            Waiting::Sync { .. } => false,
            Waiting::Answered { after, .. } => after == AfterAnswer::KeepOpen && !closes(last.op),
            Waiting::Write(_)
            | Waiting::Synced { .. }
            | Waiting::Read { .. }
            | Waiting::Refused { .. } => !closes(last.op),
        })
    }

    /// Discards the output buffer, and returns its length.
    pub(super) fn drop_out(&mut self) -> usize {
        core::mem::take(&mut self.out).len()
    }

    /// Takes the output buffer for sending.
    pub(super) fn take_out(&mut self) -> Vec<u8> {
        self.flush = Flush::Done;
        self.out_bytes_before = self.out.len().min(OUT_BYTES_AHEAD_MAX);
        core::mem::take(&mut self.out)
    }

    /// Preallocates the output buffer, to avoid reallocations.
    pub(super) fn make_room(&mut self) {
        if self.out.capacity() == 0 {
            self.out.reserve(self.out_bytes_before);
        }
    }

    pub(super) fn enqueue(
        &mut self,
        header: RequestHeader,
        op: OpCode,
        received: Instant,
        bytes: usize,
        waiting: Waiting,
    ) {
        self.queued_bytes += bytes;
        self.queue.push_back(Entry {
            xid: header.xid,
            op,
            received,
            bytes,
            waiting,
        });
    }

    /// Pops the write with this tag, if it is at the front and the client is within its limit of unread bytes.
    pub(super) fn take_next_write(&mut self, wanted: RequestTag) -> Option<Entry> {
        let is_next = self.unread_bytes() <= UNREAD_BYTES_MAX
            && self.queue.front().is_some_and(
                |entry| matches!(&entry.waiting, Waiting::Write(request) if request.tag == wanted),
            );
        let entry = if is_next {
            self.queue.pop_front()
        } else {
            None
        }?;
        self.queued_bytes -= entry.bytes;
        Some(entry)
    }

    /// The waiting request with a tag, if this connection has it.
    pub(super) fn waiting_for(&mut self, wanted: RequestTag) -> Option<&mut Entry> {
        self.queue.iter_mut().find(|entry| match entry.waiting {
            Waiting::Write(ForwardedRequest { tag, .. }) | Waiting::Sync { tag, .. } => {
                tag == wanted
            }
            Waiting::Synced { .. }
            | Waiting::Read { .. }
            | Waiting::Refused { .. }
            | Waiting::Answered { .. } => false,
        })
    }
}

/// Whether the answer to an operation closes the connection.
pub(super) fn closes(op: OpCode) -> bool {
    op == OpCode::CloseSession
}
