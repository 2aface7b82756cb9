//! Answers and events on their way to the sockets, and the end of connections.

use super::line::{Flush, Line, OwnWrites, SMALL_UNSENT_BYTES, UNREAD_BYTES_MAX, UNSENT_BYTES_MAX};
use super::{Effect, Order};
use crate::api::ConnId;
use crate::io::Output;
use crate::report::{Answers, OrderCounts};
use crate::view::View;

/// Unread bytes of all clients together.
const UNREAD_BY_ALL_BYTES_MAX: usize = 1 << 30;

impl Order {
    fn unread_by_all_max(&self) -> usize {
        UNREAD_BY_ALL_BYTES_MAX.min(self.budget.output())
    }

    /// Whether all clients together leave so much unread that connections are closed.
    pub(super) fn is_output_full(&self) -> bool {
        self.lines.unread_bytes() > self.unread_by_all_max()
    }

    /// Bytes that a client may leave unread before its requests wait. Clients are slowed down long before any is closed.
    pub(super) fn unsent_max(&self) -> usize {
        if self.lines.unread_bytes() > self.unread_by_all_max() / 4 {
            SMALL_UNSENT_BYTES
        } else {
            UNSENT_BYTES_MAX
        }
    }

    /// Grants the client its session.
    pub(crate) fn on_welcome(&mut self, conn: ConnId, frame: &[u8], view: &View<'_>) {
        if let Some(line) = self.lines.get_mut(conn) {
            line.opening = None;
            line.answers.last_op = "SESS";
            line.answers.last_cxid = 0;
            line.answers.last_zxid = view.applied.0.cast_signed();
            line.answers.last_at = view.now;
            line.out.extend_from_slice(frame);
            if line.is_paused {
                self.effects.push_back(Effect::Resume(conn));
            }
            self.lines.mark_unflushed(conn);
        }
    }

    /// Refuses the client its session, and closes.
    pub(crate) fn on_turned_away(&mut self, conn: ConnId, frame: &[u8]) {
        if let Some(line) = self.lines.get_mut(conn) {
            line.out.extend_from_slice(frame);
            self.close(conn);
        }
    }

    /// Appends an event to the answers for its watchers.
    pub(crate) fn send_event(&mut self, frame: &[u8], watchers: &[ConnId]) {
        self.counts.watch_bytes += (frame.len() * watchers.len()) as u64;
        for &conn in watchers {
            if self.lines.is_overrun(conn) {
                continue;
            }
            let unread_max = if self.is_output_full() {
                SMALL_UNSENT_BYTES
            } else {
                UNREAD_BYTES_MAX
            };
            let Some(line) = self.lines.get_mut(conn) else {
                continue;
            };
            line.out.extend_from_slice(frame);
            if line.unread_bytes() > unread_max {
                self.lines.mark_overrun(conn);
            }
            self.lines.gathered += frame.len();
            self.lines.mark_unflushed(conn);
        }
    }

    /// Closes connections that events have made to be owed too much.
    pub(crate) fn close_overrun(&mut self) {
        while let Some(conn) = self.lines.pop_overrun() {
            self.cut(conn);
        }
    }

    /// A client's socket took bytes: there may be room for more answers.
    pub(crate) fn on_sent(&mut self, conn: ConnId, bytes: usize, view: &mut View<'_>) {
        self.lines.taken(conn, bytes);
        self.answer_in_turn(conn, view);
    }

    /// Hands everything gathered for clients to their sockets.
    pub(crate) fn flush(&mut self) {
        for conn in self.lines.take_unflushed() {
            let Some(line) = self.lines.get_mut(conn) else {
                continue;
            };
            if line.is_held() {
                line.flush = Flush::Done;
                continue;
            }
            let bytes = line.take_out();
            if bytes.is_empty() {
                continue;
            }
            count_frames(
                &bytes,
                &mut line.answers,
                &mut line.has_connect_reply,
                &mut self.counts,
            );
            self.lines.give(conn, bytes.len());
            self.world(Output::ClientSend { conn, bytes });
        }
        self.lines.gathered = self.held_bytes();
        self.close_those_owed_most();
    }

    /// The session of a connection has ended. A held connection that asked for that still gets its reply.
    pub(crate) fn on_session_closed(&mut self, conn: ConnId) {
        let held = self.lines.get(conn).and_then(|line| line.held);
        if !held.is_some_and(|held| held.is_finished) {
            self.close(conn);
        }
    }

    /// The log says that the session of a connection moved to another server. If the connection still waits for the
    /// record that moved the session here, that one is newer.
    pub(crate) fn on_session_moved(&mut self, conn: ConnId) {
        let line = self.lines.get(conn);
        if line.is_some_and(|line| line.own_writes == OwnWrites::Applied) {
            self.close(conn);
        }
    }

    /// Sends what is owed, unless the connection is held, and closes.
    pub(crate) fn close(&mut self, conn: ConnId) {
        if let Some(line) = self.lines.get_mut(conn) {
            let bytes = line.take_out();
            if !bytes.is_empty() && line.held.is_none() {
                count_frames(
                    &bytes,
                    &mut line.answers,
                    &mut line.has_connect_reply,
                    &mut self.counts,
                );
                self.lines.hand_over(bytes.len());
                self.world(Output::ClientSend { conn, bytes });
            }
            self.world(Output::ClientClose { conn });
            self.on_closed(conn);
        }
    }

    /// A connection has ended; its session goes on.
    pub(crate) fn on_closed(&mut self, conn: ConnId) {
        if let Some(line) = self.lines.remove(conn) {
            self.counts.stale_requests += line.queue.len() as u64;
            self.counts.stale_replies += line.writes().count() as u64;
            self.forget_descendants(conn);
            self.outcomes.abandon(&line);
            self.effects.push_back(Effect::Closed(conn));
            self.forget_held(&line);
        }
    }

    /// Closes at once: the client does not read its answers.
    pub(super) fn cut(&mut self, conn: ConnId) {
        if let Some(line) = self.lines.get_mut(conn) {
            let bytes = line.drop_out();
            self.lines.hand_over(bytes);
            self.counts.closed_for_memory += 1;
            self.world(Output::ClientCut { conn });
            self.on_closed(conn);
        }
    }

    /// Closes the connections whose clients leave much unread, until all clients together leave no
    /// more than they may.
    pub(super) fn close_those_owed_most(&mut self) {
        while self.is_output_full()
            && let Some(most) = self.lines.owed_most(SMALL_UNSENT_BYTES)
        {
            let own = self.lines.get(most).map_or(0, Line::unread_bytes);
            let of_others = self.lines.unread_bytes().saturating_sub(own);
            if own <= self.budget.lone_output() && of_others <= self.unread_by_all_max() / 8 {
                return;
            }
            // The largest debt is often a reply that has just been made, to a client that reads.
            let stalled = self.lines.stalled_longest();
            self.cut(
                stalled
                    .filter(|_| own <= self.budget.lone_output())
                    .unwrap_or(most),
            );
        }
    }

    fn world(&mut self, output: Output) {
        self.effects.push_back(Effect::World(output));
    }
}

/// Counts the frames that leave to a client, replies and events alike, and their lengths without the
/// four bytes that state them. The first one of a connection grants its session, and its length is
/// not counted as a response's.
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
    use super::*;
    use crate::between::RequestTag;
    use alloc::sync::Arc;

    #[test]
    fn a_client_that_has_left_too_much_unread_is_sent_no_more() {
        let config = Arc::new(crate::Config::new(zk_types::ServerId(1)));
        let mut order = Order::new(config, false, Default::default(), RequestTag(1));
        let conn = ConnId(1);
        order.on_connected(conn);
        order.send_event(&[0; 1 << 20], &[conn; 300]);
        let owed = order.lines.get(conn).map(super::super::Line::unread_bytes);
        assert_eq!(owed, Some(UNREAD_BYTES_MAX + (1 << 20)));
        order.close_overrun();
        let cut = order.poll_effect();
        assert!(matches!(cut, Some(Effect::World(Output::ClientCut { .. }))));
    }
}
