//! Checks the totals against the pipelines, and that whatever waits has something to wait for.

use super::Order;
use super::outcomes::Deferred;
use super::pipeline::{Flush, OwnWrites, Pipeline, RequestState, Wait};
use super::pipelines::READ_BYTES;
use zk_types::{Violated, Zxid, invariants};

impl Order {
    pub(crate) fn check_invariants(
        &self,
        has_leader: bool,
        applied: Zxid,
        violated: &mut Violated,
    ) {
        invariants! { violated;
            "a rejoin and lease reports end with their leader" =>
                has_leader
                    || self.leadership.pending.is_none() && self.lease().unconfirmed().next().is_none(),
            "held connections wait for a leader or for its reply" =>
                !self.is_holding() || !has_leader || self.leadership.pending.is_some(),
            "an outcome is deferred only until its zxid is applied" =>
                self.outcomes.deferred.front().is_none_or(|(after, _)| *after > applied),
            "unconfirmed outcomes wait for a sync" =>
                self.unconfirmed.waiting.is_empty() || self.unconfirmed.in_flight.is_some(),
            "postponed connections wait for a turn" =>
                self.cost.postponed.len() == self.cost.queue.len() + self.cost.arrivals.len(),
            "connections over their output limit are closed" => !self.pipelines.has_overrun(),
        }
    }

    pub(crate) fn recount(&self, connections: usize, violated: &mut Violated) {
        let [mut count, mut awaited, mut held, mut withheld, mut waiting] = [0; 5];
        let [mut backlog_bytes, mut read_bytes, mut restored_bytes] = [0; 3];
        for pipeline in self.pipelines.iter() {
            awaited += self.check_queue(pipeline, violated);
            count += 1;
            held += usize::from(pipeline.held.is_some());
            waiting += usize::from(pipeline.memory.wait == Wait::Queued);
            backlog_bytes += pipeline
                .socket_bytes
                .saturating_sub(self.budget.small_output());
            read_bytes += pipeline.memory.read_bytes;
            restored_bytes += pipeline.memory.restored_bytes;
            let is_withheld = self.leasing.withheld.contains(&pipeline.conn);
            withheld += usize::from(is_withheld);
            let is_kept = is_withheld || pipeline.held.is_some();
            backlog_bytes += if is_kept { pipeline.out.len() } else { 0 };
            let (sent_at, send_until) = (pipeline.lease.flushed_at, pipeline.lease.send_until);
            invariants! { violated;
                "output is flushed, or waits for a leader or a lease" =>
                    pipeline.out.is_empty() || is_kept || pipeline.flush == Flush::Scheduled,
                "output stays within a confirmed lease" => send_until.is_none_or(|until| {
                    sent_at <= until || sent_at < self.lease().confirmed_at() + self.config.tick
                }),
            }
        }
        let outcomes = || self.outcomes.awaited.iter();
        invariants! { violated;
            "every connection has a pipeline" => count == connections,
            "only queued requests await an outcome" => self.outcomes.len() == awaited
                && outcomes().filter(|it| it.conn.is_some()).count() == awaited,
            "the size of pending requests equals a recount" =>
                self.outcomes.bytes == outcomes().map(|it| it.bytes).sum::<usize>(),
            "waiting connections equal a recount" => [held, withheld, waiting]
                == [self.hold.conns.len(), self.leasing.withheld.len(), self.memory.waiting.len()],
            "unread output equals a recount" => self.backlog_bytes() == backlog_bytes,
            "queued reads and restored watches equal a recount" =>
                (self.queued_read_bytes(), self.restored_watch_bytes())
                    == (read_bytes, restored_bytes),
            "the cache's size equals a recount" => self.lists.bytes() == self.lists.recount(),
        }
    }

    /// Returns the number of requests that await an outcome.
    fn check_queue(&self, pipeline: &Pipeline, violated: &mut Violated) -> usize {
        let conn = pipeline.conn;
        let is_awaited = |tag| self.outcomes.conn_of(tag) == Some(conn);
        let [mut bytes, mut parts, mut read_bytes] = [0; 3];
        let mut awaited = usize::from(pipeline.opening.is_some_and(is_awaited));
        for entry in &pipeline.queue {
            bytes += entry.bytes;
            parts += entry.parts;
            match &entry.state {
                RequestState::Write(_) | RequestState::Sync { .. } => awaited += 1,
                RequestState::Read { body, .. } => read_bytes += READ_BYTES + body.len(),
                RequestState::Synced { .. }
                | RequestState::Refused { .. }
                | RequestState::Answered { .. } => {}
            }
        }
        let is_waiting = match pipeline.queue.front().map(|entry| &entry.state) {
            None => true,
            Some(RequestState::Write(request)) => is_awaited(request.tag),
            Some(RequestState::Sync { tag, .. }) => is_awaited(*tag),
            Some(RequestState::Read { .. }) => {
                self.cost.is_postponed(conn)
                    || pipeline.own_writes == OwnWrites::Pending
                    || pipeline.memory.wait == Wait::Queued
                    || pipeline.output_bytes() > 0
            }
            Some(_) => false,
        };
        let mut deferred = self.outcomes.deferred.iter();
        invariants! { violated;
            "a queue's size equals a recount" => [bytes, parts, read_bytes]
                == [pipeline.queued_bytes, pipeline.queued_parts, pipeline.memory.read_bytes],
            "the first request of a queue has something to wait for" => is_waiting,
            "the reads of a moved session wait for a zxid" =>
                pipeline.own_writes == OwnWrites::Applied
                    || pipeline.held.is_some()
                    || deferred.any(|(_, it)| matches!(it, Deferred::Reads(of) if *of == conn)),
        }
        awaited
    }
}
