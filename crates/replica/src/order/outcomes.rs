//! Requests that await an outcome from the leader.

use super::pipeline::{Pipeline, Waiting};
use crate::api::ConnId;
use crate::messages::{ForwardedRequest, RequestTag};
use alloc::collections::VecDeque;
use hashbrown::HashTable;
use zk_types::Zxid;
use znode_tree::Refusal;

/// Requests whose outcome is awaited, and outcomes that are not yet due.
#[derive(Clone)]
pub(super) struct Outcomes {
    next: RequestTag,
    /// Tags are sequential from a random start, so clients cannot cause hash collisions.
    awaited: HashTable<Awaited>,
    /// The number of pending writes whose connection has closed.
    abandoned: usize,
    /// Bytes of the requests that are awaited.
    pub(super) bytes: usize,
    /// Outcomes in order of arrival, with the record after which they are due.
    pub(super) due: VecDeque<(Zxid, Due)>,
}

/// An outcome that must wait until some zxid is applied.
#[derive(Clone)]
pub(super) enum Due {
    /// A request has failed.
    Refusal(RequestTag, Refusal),
    /// The earlier writes of a session are applied.
    Reads(ConnId),
    /// The session that a connection tries to resume has expired.
    Expired(ConnId),
    /// The leader has accepted a rejoin.
    Rejoined(RequestTag),
}

#[derive(Clone, Copy)]
struct Awaited {
    tag: RequestTag,
    conn: Option<ConnId>,
    bytes: usize,
}

/// Fibonacci hashing, which spreads sequential tags.
fn hash(tag: RequestTag) -> u64 {
    tag.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Outcomes {
    pub(super) fn new(first: RequestTag) -> Self {
        Outcomes {
            next: first,
            awaited: HashTable::new(),
            abandoned: 0,
            bytes: 0,
            due: VecDeque::new(),
        }
    }

    pub(super) fn next_tag(&mut self) -> RequestTag {
        self.next = RequestTag(self.next.0.wrapping_add(1).max(1));
        self.next
    }

    /// Starts tracking a request of this size, and returns its tag.
    pub(super) fn register(&mut self, conn: ConnId, bytes: usize) -> RequestTag {
        let tag = self.next_tag();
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

    /// Stops tracking a request, and returns its connection if that is still open.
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

    /// Whether a request is pending, even if its connection has closed.
    pub(super) fn contains(&self, tag: RequestTag) -> bool {
        let found = self.awaited.find(hash(tag), |awaited| awaited.tag == tag);
        found.is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.awaited.is_empty()
    }

    /// The number of pending requests on open connections.
    pub(super) fn len(&self) -> usize {
        self.awaited.len() - self.abandoned
    }

    /// Handles a closed connection. Its writes may still commit, so their bytes count until the outcome is known. A held connection's writes never
    /// get an outcome, and are dropped at once.
    pub(super) fn abandon(&mut self, pipeline: &Pipeline) {
        if let Some(tag) = pipeline.opening {
            self.settle(tag);
        }
        for entry in &pipeline.queue {
            match entry.waiting {
                Waiting::Sync { tag, .. } => {
                    self.settle(tag);
                }
                Waiting::Write(ForwardedRequest { tag, .. }) if pipeline.held.is_some() => {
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
                | Waiting::Read { .. }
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
