//! One connection: queued requests, and unsent bytes.

use super::cost::ReadCost;
use super::reads::keeper::Extensions;
use crate::api::ConnId;
use crate::between::{ForwardedRequest, RequestTag};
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
pub(super) struct Line {
    pub(super) conn: ConnId,
    pub(super) queue: VecDeque<Entry>,
    /// Bytes of requests in the queue.
    pub(super) queued_bytes: usize,
    /// Answers and events that were not handed to the socket.
    pub(super) out: Vec<u8>,
    pub(super) flush: Flush,
    /// How much was handed over last: about as much comes next.
    out_bytes_before: usize,
    /// Bytes in the socket's queue.
    pub(super) unsent: usize,
    /// The number of the last hand-over that found the socket's queue nearly empty.
    pub(super) kept_up_at: u64,
    /// Whether requests were kept back until this connection has room for them.
    pub(super) is_paused: bool,
    /// The question to the leader whether the connection gets its session.
    pub(super) opening: Option<RequestTag>,
    pub(super) extensions: Extensions,
    pub(super) own_writes: OwnWrites,
    pub(super) cost: ReadCost,
    pub(super) answers: Answers,
    /// The time of the last answer that `crst` has removed from `answers`.
    pub(super) answered_before_reset: Instant,
    /// Whether the answer to the client's first frame has left.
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
    /// All of them are.
    Applied,
    /// Some may not be: reads wait.
    UnderWay,
}

/// One request in the order of answers.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) xid: Xid,
    pub(super) op: OpCode,
    pub(super) received: Instant,
    pub(super) bytes: usize,
    pub(super) waiting: Waiting,
}

/// What a request waits for.
#[derive(Clone)]
pub(super) enum Waiting {
    /// The transaction, or the refusal of the leader. The request is kept in case the leader is lost.
    Write(ForwardedRequest),
    /// The leader's confirmation that earlier writes are applied here; then the path is echoed.
    Sync { tag: RequestTag, body: Vec<u8> },
    /// The answers before the sync; earlier writes are applied.
    Synced { body: Vec<u8> },
    /// The answers before a read.
    Turn {
        session: SessionId,
        identities: Arc<[Identity]>,
        body: Vec<u8>,
    },
    /// The answers before a refusal.
    Refused { code: ErrorCode },
    /// The answers before a known answer.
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
    /// The connection is in the list of those that are flushed next.
    Due,
}

impl Line {
    /// A connection that has asked for nothing.
    pub(super) fn new(conn: ConnId) -> Self {
        Line {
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

    /// Whether another request may be taken now; an overloaded server takes none of a connection
    /// that has one waiting.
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

    /// Whether a request that waited for others may be taken now.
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
            | Waiting::Turn { .. }
            | Waiting::Refused { .. }
            | Waiting::Answered { .. } => None,
        })
    }

    /// Whether a read is held back: a write that is taken now could be applied before it.
    pub(super) fn reads_later(&self) -> bool {
        let front = self.queue.front().map(|entry| &entry.waiting);
        matches!(front, Some(Waiting::Turn { .. }))
    }

    /// Bytes that the client has not taken yet.
    pub(super) fn unread_bytes(&self) -> usize {
        self.unsent + self.out.len()
    }

    /// Whether the read at the front has to wait: until earlier writes of the session are applied
    /// here, or until the client has taken more. A read before a write does not wait for the
    /// client, because it must not see the write.
    pub(super) fn holds_reads_back(&self, unsent_max: usize) -> bool {
        let takes_too_little = self.unread_bytes() >= unsent_max;
        self.own_writes == OwnWrites::UnderWay || takes_too_little && self.may_read_later()
    }

    /// Whether no write is under way whose change a waiting read must not see.
    pub(super) fn may_read_later(&self) -> bool {
        let is_change =
            |entry: &Entry| matches!(entry.waiting, Waiting::Write(_) | Waiting::Sync { .. });
        !self.queue.iter().any(is_change)
    }

    /// Whether a request may stand behind the last one. No request may follow an answer that closes
    /// the connection. None may behind a sync under way either: a write there could be applied
    /// before the sync is answered, and reads between them would see it.
    fn may_be_followed(&self) -> bool {
        self.queue.back().is_none_or(|last| match last.waiting {
            Waiting::Sync { .. } => false,
            Waiting::Answered { after, .. } => after == AfterAnswer::KeepOpen && !closes(last.op),
            Waiting::Write(_)
            | Waiting::Synced { .. }
            | Waiting::Turn { .. }
            | Waiting::Refused { .. } => !closes(last.op),
        })
    }

    /// Drops what is to be handed over, and says how many bytes that were.
    pub(super) fn drop_out(&mut self) -> usize {
        core::mem::take(&mut self.out).len()
    }

    /// Takes what is to be handed over.
    pub(super) fn take_out(&mut self) -> Vec<u8> {
        self.flush = Flush::Done;
        self.out_bytes_before = self.out.len().min(OUT_BYTES_AHEAD_MAX);
        core::mem::take(&mut self.out)
    }

    /// Reserves capacity for answers, so that growing answers are not moved.
    pub(super) fn make_room(&mut self) {
        if self.out.capacity() == 0 {
            self.out.reserve(self.out_bytes_before);
        }
    }

    /// Puts a request at the end of the order.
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

    /// Takes the write with this tag off the queue if its answer is the next to be sent, and the
    /// client takes answers.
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
            | Waiting::Turn { .. }
            | Waiting::Refused { .. }
            | Waiting::Answered { .. } => false,
        })
    }
}

/// Whether the answer to an operation closes the connection.
pub(super) fn closes(op: OpCode) -> bool {
    op == OpCode::CloseSession
}
