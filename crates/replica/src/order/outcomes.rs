//! Requests that await an outcome from the leader.

use super::line::{Line, Waiting};
use crate::api::ConnId;
use crate::between::{ForwardedRequest, RequestTag};
use alloc::collections::VecDeque;
use hashbrown::HashTable;
use zk_types::Zxid;
use znode_tree::Refusal;

/// Requests whose outcome is awaited, and outcomes that are not yet due.
#[derive(Clone)]
pub(super) struct Outcomes {
    next: RequestTag,
    /// Tags are counted up from a random number, so no client chooses where they fall.
    awaited: HashTable<Awaited>,
    /// Awaited requests without a connection; their writes go on.
    abandoned: usize,
    /// Bytes of the requests that are awaited.
    pub(super) bytes: usize,
    /// Outcomes in order of arrival, with the record after which they are due.
    pub(super) due: VecDeque<(Zxid, Due)>,
}

/// An outcome that is due after a record.
#[derive(Clone)]
pub(super) enum Due {
    /// A request changes nothing.
    Refusal(RequestTag, Refusal),
    /// The earlier writes of a session are applied.
    Reads(ConnId),
    /// The session that a connection asks for is over.
    Expired(ConnId),
    /// The leader has accepted a rejoin.
    Rejoined(RequestTag),
}

/// A request whose outcome is awaited.
#[derive(Clone, Copy)]
struct Awaited {
    tag: RequestTag,
    conn: Option<ConnId>,
    bytes: usize,
}

/// Spreads tags that are counted up over a table (Fibonacci hashing).
fn hash(tag: RequestTag) -> u64 {
    tag.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Outcomes {
    /// Nothing awaited; tags start at `first`, which no earlier run of this server reached.
    pub(super) fn new(first: RequestTag) -> Self {
        Outcomes {
            next: first,
            awaited: HashTable::new(),
            abandoned: 0,
            bytes: 0,
            due: VecDeque::new(),
        }
    }

    /// A tag that no request had.
    pub(super) fn name(&mut self) -> RequestTag {
        self.next = RequestTag(self.next.0.wrapping_add(1).max(1));
        self.next
    }

    /// A tag for a request of a connection, of this many bytes.
    pub(super) fn expect(&mut self, conn: ConnId, bytes: usize) -> RequestTag {
        let tag = self.name();
        let awaited = Awaited {
            tag,
            conn: Some(conn),
            bytes,
        };
        self.awaited
            .insert_unique(hash(tag), awaited, |awaited| hash(awaited.tag));
        self.bytes += bytes;
        tag
    }

    /// The connection that awaits the outcome; it is awaited no longer.
    pub(super) fn settle(&mut self, tag: RequestTag) -> Option<ConnId> {
        let found = self
            .awaited
            .find_entry(hash(tag), |awaited| awaited.tag == tag);
        let (awaited, _) = found.ok()?.remove();
        self.bytes -= zk_types::mutant!("answered-writes-stay-counted", awaited.bytes, 0);
        self.abandoned -= usize::from(awaited.conn.is_none());
        awaited.conn
    }

    /// The connection that awaits the outcome.
    pub(super) fn conn_of(&self, tag: RequestTag) -> Option<ConnId> {
        let found = self.awaited.find(hash(tag), |awaited| awaited.tag == tag);
        found.and_then(|awaited| awaited.conn)
    }

    /// Whether the outcome of a request is open, whether or not its connection is.
    pub(super) fn contains(&self, tag: RequestTag) -> bool {
        let found = self.awaited.find(hash(tag), |awaited| awaited.tag == tag);
        found.is_some()
    }

    /// Whether the outcome of no request is open.
    pub(super) fn is_empty(&self) -> bool {
        self.awaited.is_empty()
    }

    /// How many are awaited by a connection.
    pub(super) fn len(&self) -> usize {
        self.awaited.len() - self.abandoned
    }

    /// Drops what a connection awaited. Writes go on, so their bytes are counted until the outcome
    /// is known. Nobody will tell the outcome of a held connection's writes.
    pub(super) fn abandon(&mut self, line: &Line) {
        if let Some(tag) = line.opening {
            self.settle(tag);
        }
        for entry in &line.queue {
            match entry.waiting {
                Waiting::Sync { tag, .. } => {
                    self.settle(tag);
                }
                Waiting::Write(ForwardedRequest { tag, .. }) if line.held.is_some() => {
                    self.settle(tag);
                }
                Waiting::Write(ForwardedRequest { tag, .. }) => {
                    let found = self.awaited.find_mut(hash(tag), |one| one.tag == tag);
                    if let Some(awaited) = found {
                        awaited.conn = None;
                        self.abandoned += 1;
                    }
                }
                Waiting::Synced { .. }
                | Waiting::Turn { .. }
                | Waiting::Refused { .. }
                | Waiting::Answered { .. } => {}
            }
        }
    }

    /// Drops the writes of closed connections: the term that would have answered is over.
    pub(super) fn forget_abandoned(&mut self) {
        self.awaited.retain(|awaited| awaited.conn.is_some());
        self.abandoned = 0;
        self.bytes = self.awaited.iter().map(|awaited| awaited.bytes).sum();
    }

    /// Drops everything: the term that would have answered is over.
    pub(super) fn clear(&mut self) {
        self.awaited.clear();
        self.abandoned = 0;
        self.bytes = 0;
        self.due.clear();
    }
}
