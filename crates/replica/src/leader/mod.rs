//! What only a leader does: requests become transactions, sessions expire, containers are reaped.
//!
//! `submit.rs` makes transactions, `sessions.rs` resumes and renews sessions, `reconfig.rs` judges requests to change the
//! members, and `reaper.rs` paces how containers go.

mod eviction;
mod reaper;
mod reconfig;
mod sessions;
mod submit;

pub(crate) use submit::{Basis, Submission};

use crate::api::Config;
use crate::between::{FromLeader, ToLeader};
use crate::envelope::{self, Origin};
use crate::notice::Notice;
use crate::report::{LeaderCounts, LeaderShown, SessionSet};
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use reaper::Reaper;
use session::{Expiry, Owners, Sessions};
use zk_types::{
    Bytes, Epoch, Instant, Membership, ServerId, SessionId, Txn, TxnHeader, WallTime, Zxid,
};
use znode_tree::{Pending, Tree};

/// Bytes of proposals that may wait for this server's disk, as a multiple of what may wait for a
/// learner's.
const PROPOSED_FACTOR: usize = 4;

/// Bytes of proposals that may wait in any case.
const PROPOSED_BYTES_MIN: usize = 4 << 20;

/// The leader's part of this server.
#[derive(Clone)]
pub(crate) struct Leader {
    config: Arc<Config>,
    term: Option<Term>,
    counts: LeaderCounts,
    effects: VecDeque<Effect>,
}

/// The state of one term as the leader.
#[derive(Clone)]
struct Term {
    pending: Pending,
    /// The proposed transactions that are not applied yet.
    proposed: VecDeque<Proposed>,
    /// Bytes of their records.
    proposed_bytes: usize,
    expiry: Expiry,
    owners: Owners,
    /// The local sessions that were evicted last. Their servers send requests until they have applied the eviction.
    evicted: VecDeque<SessionId>,
    /// The epoch since which all leaders have logged the moves of sessions; `None` if this one does not.
    logged_since: Option<Epoch>,
    reaper: Reaper,
    /// Nothing expires before: what clients said while this server was not running must be read
    /// first.
    expire_from: Instant,
    /// When requests may have many nodes looked at again.
    renew_effort_at: Instant,
    /// Where payloads are written before they are shared.
    scratch: Vec<u8>,
}

/// A transaction of this leader, decoded, so that the record need not be decoded again.
#[derive(Clone)]
struct Proposed {
    origin: Origin,
    header: TxnHeader,
    txn: Txn,
    at: Instant,
}

/// What the leader asks for.
#[derive(Clone)]
pub(crate) enum Effect {
    /// Of the protocol, at once: the payload of the next record.
    Propose(Bytes),
    /// Of the protocol, at once: the next members, and the payload of their record.
    ProposeMembers(Membership, Vec<u8>),
    /// A message for a server, which may be the leader's own.
    Tell(ServerId, FromLeader),
    /// To be given to [`Leader::submit`] when the protocol has nothing more to say.
    Submit(Submission),
    /// Of the operator.
    Notice(Notice),
}

/// About what a proposed transaction takes in memory.
fn cost(payload: &Bytes) -> usize {
    payload.len() + 256
}

impl Leader {
    /// Of a server that does not lead.
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Leader {
            config,
            term: None,
            counts: LeaderCounts::default(),
            effects: VecDeque::new(),
        }
    }

    /// Whether [`Self::poll_effect`] has something.
    #[inline]
    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// What the last call asks for, in order.
    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// This server leads from now on: sessions have their full timeout, and no owner yet.
    pub(crate) fn begin_term(
        &mut self,
        now: Instant,
        sessions: &Sessions,
        logged_since: Option<Epoch>,
    ) {
        let mut expiry = Expiry::new(self.config.tick, now);
        expiry.restart_all(sessions, now);
        self.term = Some(Term {
            pending: Pending::new(),
            proposed: VecDeque::new(),
            proposed_bytes: 0,
            expiry,
            owners: Owners::new(),
            evicted: VecDeque::new(),
            logged_since,
            reaper: Reaper::new(self.config.reaper, now),
            expire_from: now,
            renew_effort_at: now,
            scratch: Vec::new(),
        });
    }

    /// This server does not lead any more.
    pub(crate) fn end_term(&mut self) {
        self.term = None;
    }

    /// Whether this server leads.
    pub(crate) fn leads(&self) -> bool {
        self.term.is_some()
    }

    /// When [`Leader::on_timeout`] has something to do.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let term = self.term.as_ref()?;
        let expiry = term.expiry.next_deadline();
        let expiry = expiry.map(|at| at.max(term.expire_from));
        let reap = term.reaper.next_deadline();
        Some(expiry.map_or(reap, |at| at.min(reap)))
    }

    /// This server was not running for a while, or heard no quorum: it hears sessions first and judges
    /// later.
    pub(crate) fn postpone_expiry(&mut self, until: Instant) {
        if let Some(term) = &mut self.term {
            term.expire_from = term.expire_from.max(until);
        }
    }

    /// Lets sessions expire and containers go that are due.
    pub(crate) fn on_timeout(&mut self, now: Instant, wall: WallTime, tree: &Tree) {
        let Some(term) = &mut self.term else {
            return;
        };
        if term.expire_from <= now {
            let expired = term.expiry.expire(now);
            let notice = Notice::of_expired(&expired).map(Effect::Notice);
            self.effects.extend(notice);
            for session in expired {
                self.counts.sessions_expired += 1;
                let expire = Submission::Expire { session };
                self.effects.push_back(Effect::Submit(expire));
            }
        }
        if term.reaper.next_deadline() <= now {
            let due = tree.expired_containers(wall, term.reaper.limits());
            term.reaper.looked(now, due.len());
            for path in zk_types::mutant!("containers-stay", due, Vec::new()) {
                let reap = Submission::Reap { path };
                self.effects.push_back(Effect::Submit(reap));
            }
        }
    }

    /// Something a server wants of its leader; gives what is to be submitted.
    pub(crate) fn on_question(
        &mut self,
        now: Instant,
        from: ServerId,
        question: ToLeader,
    ) -> Option<Submission> {
        match question {
            ToLeader::Request(request) => Some(Submission::Request { from, request }),
            ToLeader::Revalidate {
                tag,
                session,
                timeout_ms,
                scope,
            } => Some(Submission::Revalidate {
                from,
                tag,
                session,
                timeout_ms,
                scope,
            }),
            ToLeader::Touched { sessions } => {
                if let Some(term) = &mut self.term {
                    for session in sessions {
                        term.expiry.touch(session, now);
                    }
                }
                None
            }
        }
    }

    /// Whether the proposals that wait for disks leave room for more writes. No limit of a
    /// connection bounds proposals whose clients are gone.
    pub(crate) fn takes_writes(&self) -> bool {
        let proposed = self.term.as_ref().map_or(0, |term| term.proposed_bytes);
        let waiting_max = PROPOSED_FACTOR * self.config.backlog_bytes_max;
        proposed <= waiting_max.max(PROPOSED_BYTES_MIN)
    }

    /// Takes back the transaction of a record, if this leader made it.
    pub(crate) fn take_proposed(
        &mut self,
        now: Instant,
        zxid: Zxid,
        payload: &Bytes,
    ) -> Option<(Origin, TxnHeader, Txn)> {
        let term = self.term.as_mut()?;
        if term.proposed.front()?.header.zxid != zxid {
            return None;
        }
        term.proposed_bytes -= cost(payload);
        let proposed = term.proposed.pop_front()?;
        debug_assert_eq!(
            envelope::seal(
                proposed.origin,
                &proposed.header,
                &proposed.txn,
                &mut Vec::new()
            ),
            *payload,
            "what was proposed is what the record says"
        );
        let micros = now.micros_since(proposed.at);
        self.counts.latency.record(micros / 1_000);
        self.counts.proposal_times.record(micros);
        Some((proposed.origin, proposed.header, proposed.txn))
    }

    /// A transaction is applied: its changes are not pending any more.
    pub(crate) fn on_applied(&mut self, header: &TxnHeader, txn: &Txn) {
        let Some(term) = &mut self.term else {
            return;
        };
        let done = zk_types::mutant!("applied-changes-stay-pending", header.zxid, Zxid::ZERO);
        term.pending.settle(done);
        if let Txn::CloseSession { .. } = txn {
            term.expiry.forget(header.session);
            term.owners.forget(header.session);
        }
    }

    /// The figures of the leader, for reports.
    pub(crate) fn show(&self) -> LeaderShown<'_> {
        LeaderShown {
            counts: &self.counts,
            sessions: None,
        }
    }

    /// The global sessions, grouped by deadline; `None` on a follower.
    pub(crate) fn session_set(&self) -> Option<SessionSet> {
        let term = self.term.as_ref();
        term.map(|term| SessionSet(term.expiry.buckets().collect()))
    }

    /// Counts from 0 again, for `srst`.
    pub(crate) fn reset(&mut self) {
        self.counts = LeaderCounts::default();
    }

    /// What must be balanced when no request waits for anything, and is not, with so many sessions.
    pub(crate) fn left_over(&self, sessions: usize) -> impl Iterator<Item = &'static str> {
        let books = self.term.as_ref().map(|term| {
            let changes = term.pending.len() + term.proposed.len();
            [
                ("changes that were applied", changes > 0),
                (
                    "bytes of transactions that were applied",
                    term.proposed_bytes > 0,
                ),
                (
                    "deadlines of sessions that have ended",
                    term.expiry.len() != sessions,
                ),
                (
                    "owners of sessions that have ended",
                    term.owners.len() > sessions,
                ),
            ]
        });
        let left = books.into_iter().flatten();
        left.filter_map(|(what, is_left)| is_left.then_some(what))
    }
}
