//! Produces each connection's replies in request order. A leader's error (a *refusal*) is deferred
//! until this server has applied the state that caused it, and a quorum has *confirmed* that leader
//! (`confirmation.rs`). Reads share a CPU budget per *turn* of the event loop (`cost.rs`).

use super::confirmation::CONFIRMATION_TAG;
use super::namespaces::record_read;
use super::outcomes::Deferred;
use super::pipeline::{Entry, OwnWrites, RequestState, closes};
use super::reads::budget::READ_BYTES_MAX;
use super::reads::{Reads, operation_name};
use super::{Effect, Order, replies};
use crate::api::ConnId;
use crate::io::Output;
use crate::messages::RequestTag;
use crate::notice::{Notice, RefusalReason};
use crate::report::{Answers, OrderCounts};
use crate::request::{AfterAnswer, is_update};
use crate::view::View;
use crate::work;
use alloc::vec::Vec;
use server_metrics::status::TOP_PATH;
use zab_core::SyncTag;
use zk_proto::{KeeperRead, OpCode, Request, RequestError, RequestHeader, Xid, reply};
use zk_types::{ErrorCode, Identity, Instant, SessionId, Txn, Zxid, mutant};
use znode_tree::{Applied, Refusal};

impl Order {
    /// The leader rejected a request. The reply waits until this server has applied `after`, the
    /// state on which the leader decided.
    pub(crate) fn on_refused(
        &mut self,
        tag: RequestTag,
        refusal: Refusal,
        after: Zxid,
        view: &mut View<'_>,
    ) {
        if self.leadership.awaits(tag) {
            return self.on_rejoin_refused();
        }
        let deferred = (after, Deferred::Refusal(tag, refusal));
        self.outcomes.deferred.push_back(deferred);
        self.deliver_deferred(view);
    }

    /// The leader does not know a connection's session. The client is notified once the leader is
    /// confirmed.
    pub(crate) fn on_session_unknown(&mut self, conn: ConnId, after: Zxid, view: &mut View<'_>) {
        self.defer_handshake(after, Deferred::Expired(conn));
        self.deliver_deferred(view);
    }

    /// Clients keep reconnecting while a full disk holds up the queue, so it drops closed
    /// connections before it grows. It is not sorted by zxid, so that can bring a due outcome to the
    /// front, which the caller must deliver.
    fn defer_handshake(&mut self, after: Zxid, outcome: Deferred) {
        let deferred = &mut self.outcomes.deferred;
        if deferred.len() == deferred.capacity() {
            deferred.retain(|(_, outcome)| match outcome {
                Deferred::Reads(conn) | Deferred::Expired(conn) => {
                    self.pipelines.get(*conn).is_some()
                }
                Deferred::Refusal(..) | Deferred::Rejoined(_) => true,
            });
            deferred.reserve(deferred.len());
        }
        deferred.push_back((after, outcome));
    }

    /// Delays the reads of a resumed session until `after` is applied, so that the client sees the
    /// writes from its previous connection.
    pub(crate) fn on_session_resumed(&mut self, conn: ConnId, after: Zxid, view: &mut View<'_>) {
        let is_applied = after <= view.applied;
        mutant!("own-writes-not-awaited", is_applied = true);
        if is_applied {
            return;
        }
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            pipeline.own_writes = OwnWrites::Pending;
            self.defer_handshake(after, Deferred::Reads(conn));
            mutant!("purge-leaves-a-due-outcome", return);
            self.deliver_deferred(view);
        }
    }

    /// A committed record is about to be applied. It confirms the leader's earlier replies.
    #[inline]
    pub(crate) fn on_commit(&mut self, record: Zxid, view: &mut View<'_>) {
        while let Some(outcome) = self.unconfirmed.pop_before(record) {
            self.deliver_outcome(outcome, view);
        }
    }

    /// Processes the outcomes whose zxid has been applied.
    pub(crate) fn deliver_deferred(&mut self, view: &mut View<'_>) {
        while let Some((after, _)) = self.outcomes.deferred.front() {
            let is_early = *after > view.applied;
            mutant!("refusal-before-its-state", is_early = false);
            if is_early {
                return;
            }
            let (after, outcome) = self.outcomes.deferred.pop_front().expect("it is the front");
            if self.can_deliver(&outcome, after < view.applied) {
                self.deliver_outcome(outcome, view);
            } else {
                self.unconfirmed.push(after, outcome);
            }
        }
    }

    /// Replies to a write from one of this server's clients, now that it is applied.
    pub(crate) fn on_applied(
        &mut self,
        tag: RequestTag,
        txn: &Txn,
        applied: &Applied<'_>,
        view: &mut View<'_>,
    ) {
        let Some(conn) = self.outcomes.complete(tag) else {
            return;
        };
        if self.is_opening(conn) {
            return self.effects.push_back(Effect::Opened(conn));
        }
        let zxid = view.applied;
        self.answer_write(conn, tag, view, |xid, op, out| {
            replies::encode_applied(xid, op, zxid, txn, applied, out);
        });
    }

    /// A sync has completed. A client's sync is answered in order, because an earlier write may
    /// still be pending.
    pub(crate) fn on_sync_done(&mut self, tag: SyncTag, view: &mut View<'_>) {
        if tag == CONFIRMATION_TAG {
            for _ in 0..self.unconfirmed.on_sync_done() {
                if let Some(outcome) = self.unconfirmed.pop() {
                    self.deliver_outcome(outcome, view);
                }
            }
            return;
        }
        let tag = RequestTag(tag.0);
        let Some(conn) = self.outcomes.complete(tag) else {
            return;
        };
        let pipeline = self.pipelines.get_mut(conn);
        let pipeline = pipeline.expect("a pending sync has an open connection");
        let Some(entry) = pipeline.waiting_for(tag) else {
            return;
        };
        if let RequestState::Sync { body, .. } = &mut entry.state {
            let body = core::mem::take(body);
            entry.state = RequestState::Synced { body };
        }
        self.send_ready_replies(conn, view);
    }

    /// Starts a sync if there are unconfirmed outcomes and none is in flight.
    pub(crate) fn request_confirmation(&mut self) {
        if self.unconfirmed.try_begin_sync() {
            self.effects.push_back(Effect::Sync(CONFIRMATION_TAG));
        }
    }

    fn is_opening(&self, conn: ConnId) -> bool {
        let pipeline = self.pipelines.get(conn);
        pipeline.is_some_and(|pipeline| pipeline.opening.is_some())
    }

    /// Whether an outcome can be delivered without first confirming the leader.
    fn can_deliver(&self, outcome: &Deferred, has_later_record: bool) -> bool {
        let is_confirmed = has_later_record || !self.has_peers;
        match outcome {
            Deferred::Reads(_) | Deferred::Refusal(_, Refusal::Error(ErrorCode::SessionMoved)) => {
                true
            }
            Deferred::Refusal(tag, _) => {
                let is_abandoned = || self.outcomes.conn_of(*tag).is_none();
                mutant!("refusal-by-a-deposed-leader", is_confirmed = true);
                is_confirmed || is_abandoned()
            }
            Deferred::Rejoined(_) => is_confirmed,
            Deferred::Expired(_) => mutant!("expiry-by-a-deposed-leader", false, true),
        }
    }

    fn deliver_outcome(&mut self, outcome: Deferred, view: &mut View<'_>) {
        let is_held = |conn| {
            mutant!("held-handshake-answered-twice", return false);
            self.is_held(conn)
        };
        match outcome {
            // The release repeats the handshake. Acting on the earlier verdict too could close the
            // connection in the same step, and leave the new request without one.
            Deferred::Expired(conn) if is_held(conn) => {}
            // An earlier write of the connection will be resubmitted, so this one must be decided
            // again after it.
            Deferred::Refusal(tag, refusal)
                if refusal != Refusal::Error(ErrorCode::SessionMoved)
                    && self.skipped_before(tag).is_some() =>
            {
                mutant!(
                    "refusal-overtakes-a-lost-one",
                    self.answer_refused(tag, &refusal, view)
                );
            }
            Deferred::Refusal(tag, refusal) => self.answer_refused(tag, &refusal, view),
            Deferred::Expired(conn) => self.effects.push_back(Effect::Expired(conn)),
            Deferred::Rejoined(tag) => self.on_confirmed(tag, view),
            Deferred::Reads(conn) => {
                if let Some(pipeline) = self.pipelines.get_mut(conn) {
                    pipeline.own_writes = OwnWrites::Applied;
                    self.send_ready_replies(conn, view);
                }
            }
        }
    }

    pub(super) fn answer_refused(
        &mut self,
        tag: RequestTag,
        refusal: &Refusal,
        view: &mut View<'_>,
    ) {
        self.effects.push_back(Effect::Refused(tag));
        let Some(conn) = self.outcomes.complete(tag) else {
            return;
        };
        let has_moved = *refusal == Refusal::Error(ErrorCode::SessionMoved);
        if has_moved || self.is_opening(conn) {
            return self.close(conn);
        }
        let applied = view.applied;
        zk_types::mutant!("refusal-without-a-zxid", applied = Zxid::ZERO);
        mutant!(
            "refusal-carries-the-next-zxid",
            applied = Zxid(applied.0 + 1)
        );
        self.answer_write(conn, tag, view, |xid, _, out| match refusal {
            Refusal::Error(code) => reply::error(out, xid, applied, *code),
            Refusal::Multi(codes) => {
                let results: Vec<_> = codes.iter().map(replies::refused_part).collect();
                reply::multi(out, xid, applied, &results);
            }
        });
    }

    /// Completes a write, and sends the replies that were waiting for it.
    fn answer_write(
        &mut self,
        conn: ConnId,
        tag: RequestTag,
        view: &mut View<'_>,
        encode_answer: impl FnOnce(Xid, OpCode, &mut Vec<u8>),
    ) {
        let pipeline = self.pipelines.get_mut(conn);
        let pipeline = pipeline.expect("a closed connection awaits nothing");
        if let Some(entry) = pipeline.take_next_write(tag) {
            pipeline.reserve_output();
            encode_answer(entry.xid, entry.op, &mut pipeline.out);
            let (counts, answers) = (&mut self.counts, &mut pipeline.answers);
            let (xid, op, received) = (entry.xid, entry.op, entry.received);
            record_reply(counts, answers, xid, op, view.applied, received, view.now);
            self.after_answer(conn, after_write(entry.op));
            return self.send_ready_replies(conn, view);
        }
        let Some(entry) = pipeline.waiting_for(tag) else {
            return;
        };
        let mut reply = Vec::new();
        encode_answer(entry.xid, entry.op, &mut reply);
        entry.state = RequestState::Answered {
            reply,
            zxid: view.applied,
            after: after_write(entry.op),
        };
        self.send_ready_replies(conn, view);
    }

    /// Sends replies from the front of the queue, until one is not ready or the client has too much
    /// unread.
    pub(super) fn send_ready_replies(&mut self, conn: ConnId, view: &mut View<'_>) {
        loop {
            if self
                .pipelines
                .get(conn)
                .is_some_and(|it| self.is_overrun(it))
            {
                return self.abort(conn);
            }
            let pause_threshold = self.pause_threshold();
            let Some(pipeline) = self.pipelines.get_mut(conn) else {
                return;
            };
            let is_postponed = self.cost.is_postponed(conn) && pipeline.can_postpone_reads();
            if self.cost.exceeds_limit(pipeline.cost) && !pipeline.can_postpone_reads() {
                return self.abort(conn);
            }
            let is_ready = pipeline
                .queue
                .front()
                .is_some_and(|entry| match entry.state {
                    RequestState::Read { .. } => {
                        !is_postponed && !pipeline.must_delay_reads(pause_threshold)
                    }
                    RequestState::Synced { .. }
                    | RequestState::Refused { .. }
                    | RequestState::Answered { .. } => true,
                    RequestState::Write(_) | RequestState::Sync { .. } => false,
                });
            if !is_ready {
                if pipeline.is_paused {
                    self.effects.push_back(Effect::Resume(conn));
                }
                return;
            }
            if !self.answer_next(conn, view) {
                return;
            }
        }
    }

    /// Answers the request at the front of the queue. Returns `false` if it must continue in the
    /// next turn.
    fn answer_next(&mut self, conn: ConnId, view: &mut View<'_>) -> bool {
        let pipeline = self.pipelines.expect_mut(conn);
        let entry = pipeline.queue.pop_front().expect("the front is due");
        pipeline.queued_bytes -= entry.bytes;
        pipeline.queued_parts -= entry.parts;
        let applied = view.applied;
        let (after, zxid) = match entry.state {
            RequestState::Answered { reply, zxid, after } => {
                pipeline.out.extend_from_slice(&reply);
                (after, zxid)
            }
            RequestState::Refused { code } => {
                reply::error(&mut pipeline.out, entry.xid, applied, code);
                (AfterAnswer::KeepOpen, applied)
            }
            RequestState::Synced { body } => {
                let path = match Request::decode(OpCode::Sync.code(), &body, usize::MAX) {
                    Ok(Request::Sync { path }) => path,
                    Ok(_) | Err(_) => None,
                };
                reply::raw_path(&mut pipeline.out, entry.xid, applied, &path);
                (AfterAnswer::KeepOpen, applied)
            }
            RequestState::Read {
                session,
                identities,
                body,
            } => {
                let header = RequestHeader {
                    xid: entry.xid,
                    opcode: entry.op.code(),
                };
                let bytes_max = self.config.frame_bytes_max;
                let decoded = Request::decode(header.opcode, &body, bytes_max);
                let Some(after) = self.read(conn, header, session, &identities, decoded, view)
                else {
                    let state = RequestState::Read {
                        session,
                        identities,
                        body,
                    };
                    let pipeline = self.pipelines.expect_mut(conn);
                    pipeline.queued_bytes += entry.bytes;
                    pipeline.queue.push_front(Entry {
                        state,
                        parts: 0,
                        ..entry
                    });
                    return false;
                };
                self.pipelines.on_read_dequeued(conn, entry.bytes);
                (after, applied)
            }
            RequestState::Write(_) | RequestState::Sync { .. } => {
                unreachable!("pending writes and syncs have no reply yet")
            }
        };
        self.count_answer(conn, entry.xid, entry.op, entry.received, view.now, zxid);
        self.after_answer(conn, after);
        true
    }

    /// Answers a read from the local state. Returns `None` if it must continue in the next turn.
    pub(super) fn read(
        &mut self,
        conn: ConnId,
        header: RequestHeader,
        session: SessionId,
        identities: &[Identity],
        request: Result<Request<'_>, RequestError>,
        view: &mut View<'_>,
    ) -> Option<AfterAnswer> {
        if self.postpone_read(conn, &request, identities, view) {
            return None;
        }
        if let Ok(request) = &request
            && !self.admit_read(conn, request, identities, view)
        {
            return None;
        }
        let pipeline = self.pipelines.expect_mut(conn);
        pipeline.reserve_output();
        if header.opcode == OpCode::CloseSession.code() {
            reply::void(&mut pipeline.out, header.xid, view.applied);
            self.effects.push_back(Effect::EndSession(session));
            return Some(AfterAnswer::Close);
        }
        if let Ok(Request::Keeper(KeeperRead::ListRecursive { path, paths_max })) = request {
            return self.list_descendants(conn, header.xid, identities, &path, paths_max, view);
        }
        let path = if let Ok(
            Request::Exists { path, .. }
            | Request::GetData { path, .. }
            | Request::GetChildren { path, .. }
            | Request::GetChildren2 { path, .. },
        ) = &request
        {
            path.clone()
        } else {
            None
        };
        if path.as_deref() == Some(TOP_PATH) && header.opcode == OpCode::GetData.code() {
            return Some(self.read_top(conn, header.xid, identities, view.applied));
        }
        if header.opcode == OpCode::Ping.code() {
            self.effects.push_back(Effect::Pinged(conn, session));
        } else if [OpCode::AddWatch.code(), OpCode::SetWatches2.code()].contains(&header.opcode) {
            self.effects.push_back(Effect::WatchesAdded(conn));
        }
        let mut reads = Reads {
            tree: view.tree,
            watches: view.watches,
            history: view.history,
            applied: view.applied,
            conn,
            session,
            identities,
            extensions: &mut pipeline.extensions,
            frame_bytes_max: self.config.frame_bytes_max,
            is_migrating: view.is_migrating,
            budget: self.budget,
            lists: &mut self.lists,
            restored_bytes: 0,
            visited_nodes: 0,
            watch_gap: None,
            exceeded_limit: None,
        };
        let (before, was_keeper_client) = (pipeline.out.len(), reads.extensions.keeper);
        let after = reads.answer(header.xid, request, &mut pipeline.out);
        let restored_bytes = reads.restored_bytes;
        if let Some(limit) = reads.exceeded_limit {
            let why = RefusalReason::ReplySize(limit);
            self.effects.push_back(Effect::Explain(conn, why));
        }
        if let Some(since) = reads.watch_gap {
            self.counts.watch_gaps += 1;
            let notice = Output::Notice(Notice::WatchGap { session, since });
            self.effects.push_back(Effect::Output(notice));
        }
        let units = reads.visited_nodes + work::of_bytes(pipeline.out.len() - before);
        if units > 0 {
            self.cost.charge(&mut pipeline.cost, units);
        }
        if pipeline.extensions.keeper && !was_keeper_client {
            let accept = Effect::SetFrameLimit(conn, READ_BYTES_MAX);
            self.effects.push_back(accept);
        }
        let bytes = pipeline.out.len() - before;
        if let Some(path) = &path
            && let Some(weight) = self.counts.namespaces.sampler.count()
        {
            let namespaces = &mut self.counts.namespaces;
            record_read(namespaces, header.opcode, path, bytes, weight, view.tree);
        }
        // ClickHouse Keeper's clients accept replies of any length.
        let is_long = bytes > self.config.frame_bytes_max && !pipeline.extensions.keeper;
        if let Some(path) = path.filter(|_| is_long) {
            let effect = Effect::LongAnswer(conn, path.into_owned(), bytes);
            self.effects.push_back(effect);
        }
        if restored_bytes > 0 {
            self.pipelines.on_watches_restored(conn, restored_bytes);
        }
        self.on_reply_buffered(conn, bytes);
        Some(after)
    }

    pub(super) fn count_answer(
        &mut self,
        conn: ConnId,
        xid: Xid,
        op: OpCode,
        received: Instant,
        now: Instant,
        zxid: Zxid,
    ) {
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            let answers = &mut pipeline.answers;
            record_reply(&mut self.counts, answers, xid, op, zxid, received, now);
        }
    }

    #[inline]
    pub(super) fn after_answer(&mut self, conn: ConnId, after: AfterAnswer) {
        match after {
            AfterAnswer::KeepOpen => self.pipelines.schedule_flush(conn),
            AfterAnswer::Close => {
                let pipeline = self.pipelines.get_mut(conn);
                match pipeline.and_then(|pipeline| pipeline.held.as_mut()) {
                    Some(held) => held.is_finished = true,
                    None => self.finish(conn),
                }
            }
            AfterAnswer::Disconnect => {
                zk_types::mutant!("refusal-closes-without-a-lease", return self.finish(conn));
                self.close(conn);
            }
        }
    }
}

fn after_write(op: OpCode) -> AfterAnswer {
    if closes(op) {
        AfterAnswer::Close
    } else {
        AfterAnswer::KeepOpen
    }
}

/// Records a reply in the connection's and the server's statistics. Like Apache, this skips auth
/// and SASL packets.
fn record_reply(
    counts: &mut OrderCounts,
    answers: &mut Answers,
    xid: Xid,
    op: OpCode,
    zxid: Zxid,
    received: Instant,
    now: Instant,
) {
    if matches!(op, OpCode::Auth | OpCode::Sasl) {
        return;
    }
    let micros = now.micros_since(received);
    let took = micros / 1_000;
    counts.latency.record(took);
    if is_update(op) {
        counts.updates.record(took);
        counts.update_times.record(micros);
    } else {
        counts.reads.record(took);
        counts.read_times.record(micros);
    }
    answers.last_op = operation_name(op);
    // Pings have a negative xid, which must not hide the last request in `cons`.
    if xid.0 >= 0 {
        answers.last_cxid = xid.0;
    }
    answers.last_zxid = zxid.0.cast_signed();
    answers.last_at = now;
    answers.latency.record(took);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::MemoryBudget;
    use alloc::sync::Arc;

    #[test]
    fn handshakes_that_give_up_do_not_accumulate() {
        let config = Arc::new(crate::Config::new(zk_types::ServerId(1)));
        let budget = MemoryBudget::new(None, 0);
        let mut order = Order::new(config, false, budget, 1 << 16, RequestTag(1));
        for conn in (0..10_000).map(ConnId) {
            order.on_connected(conn);
            order.defer_handshake(Zxid(1), Deferred::Expired(conn));
            if conn != ConnId(0) {
                order.on_closed(conn);
            }
        }
        let deferred = &order.outcomes.deferred;
        assert!(deferred.len() < 10, "{}", deferred.len());
        assert!(matches!(deferred[0].1, Deferred::Expired(ConnId(0))));
    }
}
