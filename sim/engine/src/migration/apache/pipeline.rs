//! The simulated Apache leader's sessions, and its queue of requests that wait for a quorum. The
//! *cutover* is the write to [`CUTOVER_ZNODE`] that hands over to the new ensemble. Only even
//! versions of that znode are cutovers.

use super::{Apache, ApacheEvent};
use crate::event::OperatorEvent;
use crate::host::Context;
use crate::migration::apache::state::Logged;
use ops_core::finish::CUTOVER_ZNODE;
use sim_environment::{ConnNumber, Micros, START_WALL_MS};
use sim_oracles::violation::Violation;
use sim_script::settings::migration::Release;
use zk_proto::Xid;
use zk_types::{ErrorCode, Op, SessionId, Txn, TxnHeader, WallTime, Zxid};

/// A request that is answered once every earlier proposal is committed.
#[derive(Clone)]
pub(super) enum Work {
    /// A proposal, and the connection that it came from.
    Proposal(Box<Logged>, Option<ConnNumber>),
    /// A learner or a client asks to resume a session.
    Resume(ConnNumber, SessionId),
    /// A learner's sync.
    Sync(ConnNumber),
    /// A client's `getData`, or without a path its ping.
    Read(ConnNumber, Xid, Option<String>),
}

impl Work {
    pub(super) fn into_proposal(self) -> Option<Logged> {
        match self {
            Work::Proposal(logged, _) => Some(*logged),
            Work::Resume(..) | Work::Sync(_) | Work::Read(..) => None,
        }
    }
}

/// The leader's record of an open session.
#[derive(Clone, Copy)]
pub(super) struct Lease {
    timeout_ms: i32,
    last_seen: Micros,
    /// The connection that may write for the session.
    owner: Option<ConnNumber>,
}

impl Lease {
    fn new(timeout_ms: i32, last_seen: Micros, owner: Option<ConnNumber>) -> Lease {
        Lease {
            timeout_ms,
            last_seen,
            owner,
        }
    }
}

impl Apache {
    /// A new leader gives every session its whole timeout.
    pub(super) fn renew_leases(&mut self, now: Micros) {
        let sessions = self.committed.sessions.iter();
        let leases = sessions.map(|(id, timeout_ms)| (*id, Lease::new(*timeout_ms, now, None)));
        self.leases = leases.collect();
    }

    pub(super) fn touch(&mut self, session: SessionId, timeout_ms: i32, now: Micros) {
        if let Some(lease) = self.leases.get_mut(&session) {
            (lease.timeout_ms, lease.last_seen) = (timeout_ms, now);
        }
    }

    pub(super) fn resume(
        &mut self,
        conn: ConnNumber,
        session: SessionId,
        timeout_ms: i32,
        cx: &mut Context<'_>,
    ) {
        self.touch(session, timeout_ms, cx.queue.now());
        if let Some(lease) = self.leases.get_mut(&session) {
            lease.owner = Some(conn);
        }
        self.enqueue(Work::Resume(conn, session), cx);
    }

    pub(super) fn expire_sessions(&mut self, cx: &mut Context<'_>) {
        let now = cx.queue.now();
        let is_expired = |lease: &Lease| {
            now > lease.last_seen + 1_000 * u64::from(lease.timeout_ms.unsigned_abs())
        };
        let expired = self.leases.iter().filter(|(_, lease)| is_expired(lease));
        for session in expired.map(|(session, _)| *session).collect::<Vec<_>>() {
            self.propose(None, session, 0, &Op::CloseSession, cx);
        }
    }

    /// A client that the operator overlooked writes after the cutover.
    pub(super) fn accept_stray_write(&mut self, cx: &mut Context<'_>) {
        let op = Op::SetData {
            path: Some("/".into()),
            data: None,
            version: -1,
        };
        self.propose(None, SessionId::NONE, 0, &op, cx);
    }

    /// Proposes a request from a connection, or one of the leader's own.
    pub(super) fn propose(
        &mut self,
        from: Option<ConnNumber>,
        session: SessionId,
        cxid: i32,
        op: &Op<'_>,
        cx: &mut Context<'_>,
    ) {
        let now = cx.queue.now();
        let last = self.proposed.tree.last_zxid().max(Zxid::marker(self.epoch));
        let header = TxnHeader {
            session,
            cxid,
            zxid: Zxid(last.0 + 1),
            time: WallTime(START_WALL_MS + i64::try_from(now / 1_000).expect("runs are short")),
        };
        let txn = match self.update_lease(from, session, op, now) {
            Ok(()) => self.proposed.prepare(&header, op),
            Err(code) => Txn::Error(code),
        };
        self.proposed.apply(&header, &txn);
        let is_cutover = cutover_version(&txn).is_some();
        let digest = (self.setup.release != Release::V3_4).then(|| self.proposed.tree.digest());
        let logged = Box::new(Logged {
            header,
            txn,
            digest,
        });
        self.enqueue(Work::Proposal(logged, from), cx);
        if is_cutover && self.has_faults && self.rng.percent(25) {
            self.isolate_leader(cx);
        }
    }

    /// Opens or closes the session's lease as `op` requires. Fails if the session has expired or
    /// moved.
    fn update_lease(
        &mut self,
        from: Option<ConnNumber>,
        session: SessionId,
        op: &Op<'_>,
        now: Micros,
    ) -> Result<(), ErrorCode> {
        if let Op::CreateSession { timeout_ms } = *op {
            let lease = Lease::new(timeout_ms, now, from);
            self.leases.insert(session, lease);
        }
        if let Some(conn) = from {
            let lease = self.leases.get_mut(&session);
            let lease = lease.ok_or(ErrorCode::SessionExpired)?;
            if *lease.owner.get_or_insert(conn) != conn {
                return Err(ErrorCode::SessionMoved);
            }
        }
        if let Op::CloseSession = op {
            self.leases.remove(&session);
        }
        Ok(())
    }

    pub(super) fn enqueue(&mut self, work: Work, cx: &mut Context<'_>) {
        if self.pipeline.is_empty() {
            let delay = self.rng.log_uniform(200, cx.settings.tick / 10);
            cx.queue
                .after(delay, ApacheEvent::Commit(self.epoch).into());
        }
        self.pipeline.push_back(work);
    }

    pub(super) fn drain_pipeline(&mut self, cx: &mut Context<'_>) -> Result<(), Violation> {
        while let Some(work) = self.pipeline.pop_front() {
            match work {
                Work::Proposal(logged, from) => {
                    let applied = self.committed.apply(&logged.header, &logged.txn);
                    self.reply_to_write(from, &logged, &applied, cx);
                    self.inform_learners(&logged, cx);
                    self.record_commit(*logged, cx)?;
                }
                Work::Resume(conn, session) if self.learners.contains_key(&conn) => {
                    self.reply_to_revalidation(conn, session, cx);
                }
                Work::Resume(conn, session) => self.grant_session(conn, session, cx),
                Work::Sync(conn) => self.reply_to_sync(conn, cx),
                Work::Read(conn, xid, path) => {
                    self.reply_to_read(conn, xid, path.as_deref(), cx);
                }
            }
        }
        Ok(())
    }

    /// Logs a transaction that was just applied to the committed state, and reports it to the
    /// oracles.
    pub(super) fn record_commit(
        &mut self,
        logged: Logged,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let sessions = self.committed.sessions.iter();
        let sessions = sessions.map(|(session, timeout_ms)| (session.0, *timeout_ms));
        let (now, digest) = (cx.queue.now(), self.committed.tree.digest());
        cx.oracles
            .old_commit((&logged.header, &logged.txn), (digest, sessions), now);
        if let Some(version) = cutover_version(&logged.txn) {
            let zxid = logged.header.zxid;
            let text = format!("commits version {version} of the cutover znode at {zxid}");
            self.note(self.leader, text, cx);
            cx.oracles.old_cutover((version % 2 == 0).then_some(zxid))?;
            for learner in self.learners.values_mut() {
                learner.reports.on_cutover();
            }
            cx.queue.after(0, OperatorEvent::CutoverCommitted.into());
        }
        self.log.push(logged);
        Ok(())
    }
}

/// The version that a transaction gives the cutover znode.
fn cutover_version(txn: &Txn) -> Option<i32> {
    if let Txn::SetData { path, version, .. } = txn {
        return (**path == *CUTOVER_ZNODE).then_some(*version);
    }
    matches!(txn, Txn::Create(create) if *create.path == *CUTOVER_ZNODE).then_some(0)
}
