//! Answers in the order of the requests.

use super::certainty::CERTAINTY;
use super::line::{Entry, Line, OwnWrites, SMALL_UNSENT_BYTES, UNREAD_BYTES_MAX, Waiting, closes};
use super::namespaces::record_read;
use super::outcomes::Due;
use super::reads::budget::READ_BYTES_MAX;
use super::reads::{Reads, operation_name};
use super::{Effect, Order, replies};
use crate::api::ConnId;
use crate::between::RequestTag;
use crate::io::Output;
use crate::notice::Notice;
use crate::report::{Answers, OrderCounts};
use crate::request::{AfterAnswer, is_update};
use crate::view::View;
use alloc::vec::Vec;
use server_metrics::status::TOP_PATH;
use zab_core::SyncTag;
use zk_proto::{KeeperRead, OpCode, Request, RequestError, RequestHeader, Xid, reply};
use zk_types::{ErrorCode, Identity, Instant, SessionId, Txn, Zxid, mutant};
use znode_tree::{Applied, Refusal};

impl Order {
    /// The leader refuses a request. The answer waits until everything that the leader took for
    /// granted is applied here.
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
        let due = (after, Due::Refusal(tag, refusal));
        self.outcomes.due.push_back(due);
        self.answer_due(view);
    }

    /// The leader does not know the session that a connection asks for. The client hears of the end
    /// of its session once the end is certain.
    pub(crate) fn on_session_unknown(&mut self, conn: ConnId, after: Zxid, view: &mut View<'_>) {
        self.outcomes.due.push_back((after, Due::Expired(conn)));
        self.answer_due(view);
    }

    /// A connection has its session, whose writes over earlier connections are applied here after a
    /// record: a client that lost a connection looks for the outcome of its writes.
    pub(crate) fn on_session_resumed(&mut self, conn: ConnId, after: Zxid, view: &View<'_>) {
        let is_applied = after <= view.applied;
        if mutant!("own-writes-not-awaited", is_applied, true) {
            return;
        }
        if let Some(line) = self.lines.get_mut(conn) {
            line.own_writes = OwnWrites::UnderWay;
            self.outcomes.due.push_back((after, Due::Reads(conn)));
        }
    }

    /// A record was committed, and is about to be applied: earlier statements of the leader are certain.
    #[inline]
    pub(crate) fn on_commit(&mut self, record: Zxid, view: &mut View<'_>) {
        while let Some(statement) = self.uncertain.pop_before(record) {
            self.trust(statement, view);
        }
    }

    /// Gives the answers that wait for a record which is applied by now.
    pub(crate) fn answer_due(&mut self, view: &mut View<'_>) {
        while let Some((after, _)) = self.outcomes.due.front() {
            let is_early = *after > view.applied;
            if mutant!("refusal-before-its-state", is_early, false) {
                return;
            }
            let (after, statement) = self.outcomes.due.pop_front().expect("it is the front");
            if self.is_certain(&statement, after < view.applied) {
                self.trust(statement, view);
            } else {
                self.uncertain.push(after, statement);
            }
        }
    }

    /// A request of this server was applied.
    pub(crate) fn on_applied(
        &mut self,
        tag: RequestTag,
        txn: &Txn,
        applied: &Applied<'_>,
        view: &mut View<'_>,
    ) {
        let Some(conn) = self.outcomes.settle(tag) else {
            return;
        };
        if self.is_opening(conn) {
            return self.effects.push_back(Effect::Opened(conn));
        }
        let zxid = view.applied;
        self.answer_write((conn, tag), view, |xid, op, out| {
            replies::applied(xid, op, zxid, txn, applied, out);
        });
    }

    /// Everything that was committed when a sync was asked for has been applied here. A sync of a
    /// client is answered in its turn: a write before the sync may still be on its way.
    pub(crate) fn on_sync_done(&mut self, tag: SyncTag, view: &mut View<'_>) {
        if tag == CERTAINTY {
            for _ in 0..self.uncertain.on_sync_done() {
                if let Some(statement) = self.uncertain.pop() {
                    self.trust(statement, view);
                }
            }
            return;
        }
        let tag = RequestTag(tag.0);
        let Some(conn) = self.outcomes.settle(tag) else {
            return self.on_confirmed(tag, view);
        };
        let line = self.lines.get_mut(conn);
        let line = line.expect("what a connection awaits goes with it");
        let Some(entry) = line.waiting_for(tag) else {
            return;
        };
        if let Waiting::Sync { body, .. } = &mut entry.waiting {
            let body = core::mem::take(body);
            entry.waiting = Waiting::Synced { body };
        }
        self.answer_in_turn(conn, view);
    }

    /// Asks for a sync if something that the leader said is uncertain and no sync is under way.
    pub(crate) fn ask_for_certainty(&mut self) {
        if self.uncertain.needs_sync() {
            self.effects.push_back(Effect::Sync(CERTAINTY));
        }
    }

    /// Begins the next turn of reads, if a read waits for the turn.
    pub(crate) fn begin_turn(&mut self, view: &mut View<'_>) {
        if self.awaits_turn() {
            for conn in self.cost.next() {
                self.answer_in_turn(conn, view);
            }
        }
    }

    fn is_opening(&self, conn: ConnId) -> bool {
        let line = self.lines.get(conn);
        line.is_some_and(|line| line.opening.is_some())
    }

    /// Whether a statement may be acted on without asking whether the leader still leads.
    fn is_certain(&self, statement: &Due, has_later_record: bool) -> bool {
        let is_confirmed = has_later_record || !self.has_peers;
        match statement {
            Due::Reads(_) | Due::Refusal(_, Refusal::Error(ErrorCode::SessionMoved)) => true,
            Due::Refusal(tag, _) => {
                let is_unheard = || self.outcomes.conn_of(*tag).is_none();
                mutant!("refusal-by-a-deposed-leader", is_confirmed, true) || is_unheard()
            }
            Due::Rejoined(_) => is_confirmed,
            Due::Expired(_) => false,
        }
    }

    fn trust(&mut self, statement: Due, view: &mut View<'_>) {
        match statement {
            Due::Refusal(tag, refusal) => self.answer_refused(tag, &refusal, view),
            Due::Expired(conn) => self.effects.push_back(Effect::Expired(conn)),
            Due::Rejoined(tag) => self.on_confirmed(tag, view),
            Due::Reads(conn) => {
                if let Some(line) = self.lines.get_mut(conn) {
                    line.own_writes = OwnWrites::Applied;
                    self.answer_in_turn(conn, view);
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
        let Some(conn) = self.outcomes.settle(tag) else {
            return;
        };
        let has_moved = *refusal == Refusal::Error(ErrorCode::SessionMoved);
        if has_moved || self.is_opening(conn) {
            return self.close(conn);
        }
        let applied = view.applied;
        self.answer_write((conn, tag), view, |xid, _, out| match refusal {
            Refusal::Error(code) => reply::error(out, xid, applied, *code),
            Refusal::Multi(codes) => {
                let results: Vec<_> = codes.iter().map(replies::refused_part).collect();
                reply::multi(out, xid, applied, &results);
            }
        });
    }

    /// Puts the answer of a request that a connection awaited in its place, and lets those behind it follow.
    fn answer_write(
        &mut self,
        (conn, tag): (ConnId, RequestTag),
        view: &mut View<'_>,
        encode_answer: impl FnOnce(Xid, OpCode, &mut Vec<u8>),
    ) {
        let line = self.lines.get_mut(conn);
        let line = line.expect("a closed connection awaits nothing");
        if let Some(entry) = line.take_next_write(tag) {
            line.make_room();
            encode_answer(entry.xid, entry.op, &mut line.out);
            let answered = ((entry.xid, entry.op), view.applied);
            let times = (entry.received, view.now);
            count(&mut self.counts, &mut line.answers, answered, times);
            self.after_answer(conn, after_write(entry.op));
            return self.answer_in_turn(conn, view);
        }
        let Some(entry) = line.waiting_for(tag) else {
            return;
        };
        let mut reply = Vec::new();
        encode_answer(entry.xid, entry.op, &mut reply);
        entry.waiting = Waiting::Answered {
            reply,
            zxid: view.applied,
            after: after_write(entry.op),
        };
        self.answer_in_turn(conn, view);
    }

    /// Sends the answers whose turn has come, up to what the client takes.
    pub(super) fn answer_in_turn(&mut self, conn: ConnId, view: &mut View<'_>) {
        loop {
            let is_large = |line: &Line| line.unread_bytes() > SMALL_UNSENT_BYTES;
            if self.is_output_full() && self.lines.get(conn).is_some_and(is_large) {
                self.close_those_owed_most();
            }
            let unsent_max = self.unsent_max();
            let Some(line) = self.lines.get_mut(conn) else {
                return;
            };
            if line.unread_bytes() > UNREAD_BYTES_MAX {
                return self.cut(conn);
            }
            let is_spent = self.cost.is_spent_by(line.cost);
            let waits = is_spent && line.may_read_later();
            if is_spent && !waits && line.cost.is_too_much() {
                return self.cut(conn);
            }
            let is_due = line.queue.front().is_some_and(|entry| match entry.waiting {
                Waiting::Turn { .. } => !waits && !line.holds_reads_back(unsent_max),
                Waiting::Synced { .. } | Waiting::Refused { .. } | Waiting::Answered { .. } => true,
                Waiting::Write(_) | Waiting::Sync { .. } => false,
            });
            if !is_due {
                if waits {
                    self.cost.postpone(conn);
                }
                if line.is_paused {
                    self.effects.push_back(Effect::Resume(conn));
                }
                return;
            }
            if !self.answer_next(conn, view) {
                return self.cost.postpone(conn);
            }
        }
    }

    /// Gives the answer at the front of a connection's queue, which is due; `false` if it needs more
    /// turns.
    fn answer_next(&mut self, conn: ConnId, view: &mut View<'_>) -> bool {
        let line = self.lines.get_mut(conn).expect("its turn has come");
        let entry = line.queue.pop_front().expect("the front is due");
        line.queued_bytes -= entry.bytes;
        let applied = view.applied;
        let (after, zxid) = match entry.waiting {
            Waiting::Answered { reply, zxid, after } => {
                line.out.extend_from_slice(&reply);
                (after, zxid)
            }
            Waiting::Refused { code } => {
                reply::error(&mut line.out, entry.xid, applied, code);
                (AfterAnswer::KeepOpen, applied)
            }
            Waiting::Synced { body } => {
                let path = match Request::decode(OpCode::Sync.code(), &body, usize::MAX) {
                    Ok(Request::Sync { path }) => path,
                    Ok(_) | Err(_) => None,
                };
                reply::raw_path(&mut line.out, entry.xid, applied, &path);
                (AfterAnswer::KeepOpen, applied)
            }
            Waiting::Turn {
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
                let reader = (session, &identities[..]);
                let Some(after) = self.read(conn, header, reader, decoded, view) else {
                    let waiting = Waiting::Turn {
                        session,
                        identities,
                        body,
                    };
                    let line = self.lines.get_mut(conn).expect("its turn has come");
                    line.queued_bytes += entry.bytes;
                    line.queue.push_front(Entry { waiting, ..entry });
                    return false;
                };
                (after, applied)
            }
            Waiting::Write(_) | Waiting::Sync { .. } => unreachable!("neither is due"),
        };
        self.count_answer(conn, (entry.xid, entry.op), entry.received, view.now, zxid);
        self.after_answer(conn, after);
        true
    }

    /// Answers a request from the state of this server; `None` if the answer needs more turns.
    pub(super) fn read(
        &mut self,
        conn: ConnId,
        header: RequestHeader,
        (session, identities): (SessionId, &[Identity]),
        request: Result<Request<'_>, RequestError>,
        view: &mut View<'_>,
    ) -> Option<AfterAnswer> {
        let line = self.lines.get_mut(conn).expect("its turn has come");
        line.make_room();
        if header.opcode == OpCode::CloseSession.code() {
            reply::void(&mut line.out, header.xid, view.applied);
            self.effects.push_back(Effect::EndSession(session));
            return Some(AfterAnswer::Close);
        }
        if let Ok(Request::Keeper(KeeperRead::ListRecursive { path, paths_max })) = request {
            let list = (&path, paths_max);
            return self.list_descendants(conn, header.xid, identities, list, view);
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
            return Some(self.read_top((conn, header.xid), identities, view.applied));
        }
        let mut reads = Reads {
            tree: view.tree,
            watches: view.watches,
            history: view.history,
            applied: view.applied,
            conn,
            session,
            identities,
            extensions: &mut line.extensions,
            frame_bytes_max: self.config.frame_bytes_max,
            is_migrating: view.is_migrating,
            budget: self.budget,
            watches_refused: &mut self.counts.watches_refused,
            looked_at: 0,
            watch_gap: None,
        };
        let (before, was_of_keeper) = (line.out.len(), reads.extensions.keeper);
        let after = reads.answer(header.xid, request, &mut line.out);
        if let Some(since) = reads.watch_gap {
            self.counts.watch_gaps += 1;
            let notice = Output::Notice(Notice::WatchGap { session, since });
            self.effects.push_back(Effect::World(notice));
        }
        if reads.looked_at > 0 {
            self.cost.count(&mut line.cost, reads.looked_at);
        }
        if line.extensions.keeper && !was_of_keeper {
            let accept = Effect::AcceptFrames(conn, READ_BYTES_MAX);
            self.effects.push_back(accept);
        }
        let bytes = line.out.len() - before;
        if let Some(path) = &path
            && let Some(weight) = self.counts.namespaces.sampler.count()
        {
            let read = (header.opcode, &**path, bytes);
            record_read(&mut self.counts.namespaces, read, weight, view.tree);
        }
        // Clients of ClickHouse Keeper take answers of any length.
        let is_long = bytes > self.config.frame_bytes_max && !line.extensions.keeper;
        if let Some(path) = path.filter(|_| is_long) {
            let told = Effect::LongAnswer(conn, path.into_owned(), bytes);
            self.effects.push_back(told);
        }
        self.lines.gathered += bytes;
        Some(after)
    }

    pub(super) fn count_answer(
        &mut self,
        conn: ConnId,
        answer: (Xid, OpCode),
        received: Instant,
        now: Instant,
        zxid: Zxid,
    ) {
        if let Some(line) = self.lines.get_mut(conn) {
            let answered = (answer, zxid);
            count(
                &mut self.counts,
                &mut line.answers,
                answered,
                (received, now),
            );
        }
    }

    /// Flushes or closes a connection after an answer.
    #[inline]
    pub(super) fn after_answer(&mut self, conn: ConnId, after: AfterAnswer) {
        match after {
            AfterAnswer::KeepOpen => self.lines.mark_unflushed(conn),
            AfterAnswer::Close => {
                let line = self.lines.get_mut(conn);
                match line.and_then(|line| line.held.as_mut()) {
                    Some(held) => held.is_finished = true,
                    None => self.close(conn),
                }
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

/// Counts an answer, for its connection and for the server. Proofs are no operations: Apache counts none.
fn count(
    counts: &mut OrderCounts,
    answers: &mut Answers,
    ((xid, op), zxid): ((Xid, OpCode), Zxid),
    (received, now): (Instant, Instant),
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
    // Pings have a number of their own, and operators look for the last request.
    if xid.0 >= 0 {
        answers.last_cxid = xid.0;
    }
    answers.last_zxid = zxid.0.cast_signed();
    answers.last_at = now;
    answers.latency.record(took);
}
