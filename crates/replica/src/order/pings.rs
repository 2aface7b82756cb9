//! Answers a ping out of turn if its client would otherwise time out, for example behind a slow disk.
//!
//! At least one client library needs even these replies in order, so a ping waits as long as it
//! safely can: until the connection has had no reply for half of the session timeout.

use super::Order;
use crate::api::ConnId;
use crate::request::AfterAnswer;
use alloc::collections::{BTreeSet, VecDeque};
use core::mem;
use core::time::Duration;
use zk_proto::{OpCode, reply};
use zk_types::{Instant, Zxid, mutant};

const CHECKS_PER_TICK: u32 = 8;

#[derive(Clone, Default)]
pub(super) struct QueuedPings {
    conns: BTreeSet<ConnId>,
    check_at: Option<Instant>,
}

impl Order {
    pub(super) fn on_ping_queued(&mut self, conn: ConnId) {
        self.pings.conns.insert(conn);
        let check_at = self.now + self.config.tick / CHECKS_PER_TICK;
        self.pings.check_at.get_or_insert(check_at);
    }

    pub(crate) fn ping_deadline(&self) -> Option<Instant> {
        mutant!("pings-wait-for-the-disk", self.pings.check_at, None)
    }

    pub(crate) fn answer_overdue_pings(
        &mut self,
        now: Instant,
        timeout_of: impl Fn(ConnId) -> Option<Duration>,
    ) {
        for conn in mem::take(&mut self.pings).conns {
            let (Some(pipeline), Some(timeout)) = (self.pipelines.get_mut(conn), timeout_of(conn))
            else {
                continue;
            };
            if pipeline.queue.iter().all(|entry| entry.op != OpCode::Ping) {
                continue;
            }
            let silent_since = pipeline.answered_at().max(pipeline.lease.handshake_at);
            if pipeline.held.is_some() || now < silent_since + timeout / 2 {
                self.on_ping_queued(conn);
                continue;
            }
            let (pings, others): (VecDeque<_>, _) = mem::take(&mut pipeline.queue)
                .into_iter()
                .partition(|entry| entry.op == OpCode::Ping);
            pipeline.queue = others;
            for ping in pings {
                let pipeline = self.pipelines.expect_mut(conn);
                pipeline.queued_bytes -= ping.bytes;
                // Some clients would restore their watches from this zxid, and miss the events that
                // the requests before the ping are still to cause.
                reply::void(&mut pipeline.out, ping.xid, Zxid::ZERO);
                self.pipelines.on_read_dequeued(conn, ping.bytes);
                self.count_answer(conn, ping.xid, ping.op, ping.received, now, Zxid::ZERO);
            }
            self.after_answer(conn, AfterAnswer::KeepOpen);
        }
    }
}
