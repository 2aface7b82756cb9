//! Flushes replies and watch events, and closes connections that have too much pending output. A
//! *held* connection is waiting for the next leader, and is sent nothing meanwhile (`hold.rs`).

use super::pipeline::{Flush, OwnWrites};
use super::{Effect, Order};
use crate::api::ConnId;
use crate::io::Output;
use crate::report::{Answers, OrderCounts};
use crate::view::View;
use core::time::Duration;
use zk_types::{Instant, mutant};

impl Order {
    pub(crate) fn on_session_accepted(
        &mut self,
        conn: ConnId,
        frame: &[u8],
        timeout_ms: i32,
        view: &View<'_>,
    ) {
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            pipeline.opening = None;
            pipeline.lease.timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
            pipeline.answers.last_op = "SESS";
            pipeline.answers.last_cxid = 0;
            pipeline.answers.last_zxid = view.applied.0.cast_signed();
            pipeline.answers.last_at = view.now;
            pipeline.out.extend_from_slice(frame);
            if pipeline.is_paused {
                self.effects.push_back(Effect::Resume(conn));
            }
            self.pipelines.schedule_flush(conn);
        }
    }

    /// Sends the response for an expired session, and closes the connection.
    pub(crate) fn on_session_rejected(&mut self, conn: ConnId, frame: &[u8]) {
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            pipeline.out.extend_from_slice(frame);
            self.finish(conn);
        }
    }

    /// Appends a watch event to each watcher's output.
    pub(crate) fn send_event(&mut self, frame: &[u8], watchers: &[ConnId]) {
        self.counts.watch_bytes += (frame.len() * watchers.len()) as u64;
        for &conn in watchers {
            if self.pipelines.is_overrun(conn) {
                continue;
            }
            let Some(pipeline) = self.pipelines.get_mut(conn) else {
                continue;
            };
            pipeline.out.extend_from_slice(frame);
            if self
                .pipelines
                .get(conn)
                .is_some_and(|it| self.is_overrun(it))
            {
                self.pipelines.mark_overrun(conn);
            }
            self.pipelines.buffered += frame.len();
            self.pipelines.schedule_flush(conn);
        }
    }

    /// Closes the connections that watch events have pushed over their limit of unread bytes.
    pub(crate) fn close_overrun(&mut self) {
        while let Some(conn) = self.pipelines.pop_overrun() {
            self.abort(conn);
        }
    }

    /// A client's socket took bytes: there may be room for more answers.
    pub(crate) fn on_sent(&mut self, conn: ConnId, bytes: usize, view: &mut View<'_>) {
        // A socket takes fresh output whether or not anybody reads it.
        if let Some(pipeline) = self.pipelines.get_mut(conn)
            && view.now > pipeline.lease.flushed_at + pipeline.lease.timeout / 8
        {
            pipeline.lease.heard_at = view.now;
        }
        self.pipelines.on_sent(conn, bytes);
        self.send_ready_replies(conn, view);
    }

    pub(crate) fn flush(&mut self, now: Instant) {
        for conn in self.pipelines.take_flush_list() {
            let Some(pipeline) = self.pipelines.get_mut(conn) else {
                continue;
            };
            if pipeline.is_held() {
                pipeline.flush = Flush::Done;
                continue;
            }
            if !self.leasing.covers(pipeline, now) {
                pipeline.flush = Flush::Done;
                self.leasing.withheld.insert(conn);
                continue;
            }
            pipeline.lease.flushed_at = now;
            let bytes = pipeline.take_out();
            if bytes.is_empty() {
                continue;
            }
            self.leasing.on_flushed(pipeline);
            count_frames(
                &bytes,
                &mut pipeline.answers,
                &mut pipeline.has_connect_reply,
                &mut self.counts,
            );
            self.pipelines.on_queued(conn, bytes.len());
            self.emit(Output::ClientSend { conn, bytes });
        }
        self.pipelines.buffered = self.held_bytes();
        self.pipelines.held_bytes = self.pipelines.buffered;
    }

    /// Closes an ended session's connection, unless it is held and has yet to receive its
    /// `closeSession` reply.
    pub(crate) fn on_session_closed(&mut self, conn: ConnId) {
        mutant!("ended-session-keeps-its-connection", return);
        let held = self.pipelines.get(conn).and_then(|pipeline| pipeline.held);
        if !held.is_some_and(|held| held.is_finished) {
            self.close(conn);
        }
    }

    /// Closes a connection whose session moved to another server, unless a later move to this
    /// server is still to be applied.
    pub(crate) fn on_session_moved(&mut self, conn: ConnId) {
        mutant!("move-leaves-the-old-connection", return);
        let pipeline = self.pipelines.get(conn);
        if pipeline.is_some_and(|pipeline| pipeline.own_writes == OwnWrites::Applied) {
            self.close(conn);
        }
    }

    /// Closes a connection whose last reply ends it. The client expects that, so its last replies
    /// need no lease, and no reset may discard them.
    pub(super) fn finish(&mut self, conn: ConnId) {
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            (pipeline.lease.send_until, pipeline.lease.renewed_at) = (None, None);
            self.leasing.cancel_reset(pipeline);
        }
        self.close(conn);
    }

    /// Closes a connection, after flushing its output unless it is held or outside its lease. The
    /// client might get that output and miss the close, and no reset could follow.
    ///
    /// If a reset is scheduled, it happens now: the close would cancel it, and might never arrive.
    pub(crate) fn close(&mut self, conn: ConnId) {
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            let is_covered = self.leasing.is_within_lease(&pipeline.lease, self.now);
            mutant!(
                "close-sends-a-late-event",
                is_covered = self.leasing.covers(pipeline, self.now)
            );
            let needs_reset = pipeline.lease.reset_at.is_some();
            mutant!("close-cancels-a-reset", needs_reset = false);
            if needs_reset {
                return self.reset_connection(conn);
            }
            let bytes = pipeline.take_out();
            if !bytes.is_empty() && pipeline.held.is_none() {
                self.pipelines.remove_buffered(bytes.len());
                mutant!("close-sends-withheld-output", is_covered = true);
                if is_covered {
                    let pipeline = self.pipelines.expect_mut(conn);
                    count_frames(
                        &bytes,
                        &mut pipeline.answers,
                        &mut pipeline.has_connect_reply,
                        &mut self.counts,
                    );
                    self.emit(Output::ClientSend { conn, bytes });
                }
            }
            self.emit(Output::ClientClose { conn });
            self.on_closed(conn);
        }
    }

    /// Removes a closed connection. Its session stays open.
    pub(crate) fn on_closed(&mut self, conn: ConnId) {
        if let Some(mut pipeline) = self.pipelines.remove(conn) {
            self.leasing.cancel_reset(&mut pipeline);
            self.counts.stale_requests += pipeline.queue.len() as u64;
            self.counts.stale_replies += pipeline.writes().count() as u64;
            self.forget_descendants(conn);
            self.forget_waiting(&pipeline);
            self.leasing.withheld.remove(&conn);
            self.outcomes.abandon(&pipeline);
            self.effects.push_back(Effect::Closed(conn));
            self.forget_held(&pipeline);
        }
    }

    /// Closes a connection that uses too much memory, and discards its output.
    pub(crate) fn abort(&mut self, conn: ConnId) {
        let used = self.bytes_of(conn);
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            let (bytes, needs_reset) = (pipeline.drop_out(), pipeline.lease.reset_at.is_some());
            self.pipelines.remove_buffered(bytes);
            self.counts.closed_for_memory += 1;
            if needs_reset {
                self.emit(Output::ClientResetOnClose { conn });
            }
            self.effects.push_back(Effect::Aborted(conn, used));
            self.on_closed(conn);
        }
    }

    fn emit(&mut self, output: Output) {
        self.effects.push_back(Effect::Output(output));
    }
}

/// Counts outgoing frames, and their sizes without the length prefix. The size of the connect
/// response is not counted.
fn count_frames(
    mut bytes: &[u8],
    answers: &mut Answers,
    has_connect_reply: &mut bool,
    counts: &mut OrderCounts,
) {
    while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
        let length = usize::try_from(u32::from_be_bytes(*length)).expect("a u32 fits");
        bytes = rest.get(length..).expect("whole frames are sent");
        if *has_connect_reply {
            counts.responses.record(length);
            counts.response_bytes += u64::try_from(length).expect("a length fits");
        }
        *has_connect_reply = true;
        answers.sent += 1;
        counts.sent += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::super::pipeline::OUTPUT_BYTES_MAX;
    use super::*;
    use crate::budget::MemoryBudget;
    use crate::messages::RequestTag;
    use alloc::sync::Arc;

    #[test]
    fn a_client_that_has_left_too_much_unread_is_sent_no_more() {
        let config = Arc::new(crate::Config::new(zk_types::ServerId(1)));
        let mut order = Order::new(
            config,
            false,
            MemoryBudget::new(None, 0),
            1 << 16,
            RequestTag(1),
        );
        let conn = ConnId(1);
        order.on_connected(conn);
        order.send_event(&[0; 1 << 20], &[conn; 300]);
        let unread = order
            .pipelines
            .get(conn)
            .map(super::super::Pipeline::output_bytes);
        assert_eq!(unread, Some(OUTPUT_BYTES_MAX + (1 << 20)));
        order.close_overrun();
        let cut = order.poll_effect();
        assert!(matches!(cut, Some(Effect::Aborted(..))));
    }
}
