//! The pipelines of all connections, and the total of their pending *output*. Output is first `buffered` in its pipeline. A flush
//! passes it to the I/O layer, where it counts as `socket_bytes` until the socket accepts it.

use super::pipeline::{Flush, Pipeline, SMALL_BACKLOG_BYTES};
use crate::api::ConnId;
use crate::by_conn::ByConn;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

#[derive(Clone)]
pub(super) struct Pipelines {
    all: ByConn<Pipeline>,
    /// Connections with bytes to send, without duplicates; some may be closed.
    flush_list: Vec<ConnId>,
    /// Connections that have exceeded their output limit, and must be closed.
    overrun: BTreeSet<ConnId>,
    /// Bytes in the queues of sockets.
    socket_bytes: usize,
    /// The number of writes to sockets so far.
    flushes: u64,
    /// Bytes of answers and events since the last flush.
    pub(super) buffered: usize,
}

impl Pipelines {
    pub(super) fn new() -> Self {
        Pipelines {
            all: ByConn::new(),
            flush_list: Vec::new(),
            overrun: BTreeSet::new(),
            socket_bytes: 0,
            flushes: 0,
            buffered: 0,
        }
    }

    pub(super) fn insert(&mut self, conn: ConnId) {
        self.all.insert(conn, Pipeline::new(conn));
    }

    pub(super) fn remove(&mut self, conn: ConnId) -> Option<Pipeline> {
        let pipeline = self.all.remove(conn)?;
        self.overrun.remove(&conn);
        self.socket_bytes -= pipeline.socket_bytes;
        Some(pipeline)
    }

    pub(super) fn get(&self, conn: ConnId) -> Option<&Pipeline> {
        self.all.get(conn)
    }

    pub(super) fn get_mut(&mut self, conn: ConnId) -> Option<&mut Pipeline> {
        self.all.get_mut(conn)
    }

    pub(super) fn expect_mut(&mut self, conn: ConnId) -> &mut Pipeline {
        self.get_mut(conn).expect("the connection is open")
    }

    /// All pipelines, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Pipeline> {
        self.all.iter().map(|(_, pipeline)| pipeline)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Pipeline> {
        self.all.values_mut()
    }

    pub(super) fn output_bytes(&self) -> usize {
        self.socket_bytes + self.buffered
    }

    /// The connection with the most pending output, if that exceeds `bytes_min`.
    pub(super) fn largest_output(&self, bytes_min: usize) -> Option<ConnId> {
        let pipelines = self.all.iter_unordered();
        let unread = pipelines.map(|(conn, pipeline)| (pipeline.output_bytes(), conn));
        let (bytes, conn) = unread.max()?;
        (bytes > bytes_min).then_some(conn)
    }

    /// The connection whose socket has been backed up the longest.
    pub(super) fn stalled_longest(&self) -> Option<ConnId> {
        let pipelines = self.all.iter_unordered();
        let stalled = pipelines.filter(|(_, pipeline)| pipeline.socket_bytes > SMALL_BACKLOG_BYTES);
        let (_, conn) = stalled
            .map(|(conn, pipeline)| (pipeline.last_drained_flush, conn))
            .min()?;
        Some(conn)
    }

    /// Accounts for buffered bytes that were sent or discarded.
    pub(super) fn remove_buffered(&mut self, bytes: usize) {
        self.buffered = self.buffered.saturating_sub(bytes);
    }

    /// Accounts for bytes that were flushed.
    pub(super) fn on_queued(&mut self, conn: ConnId, bytes: usize) {
        if let Some(pipeline) = self.all.get_mut(conn) {
            self.flushes += 1;
            if pipeline.socket_bytes <= SMALL_BACKLOG_BYTES {
                pipeline.last_drained_flush = self.flushes;
            }
            pipeline.socket_bytes += bytes;
            self.socket_bytes += bytes;
        }
    }

    /// Accounts for bytes that the socket has accepted.
    pub(super) fn on_sent(&mut self, conn: ConnId, bytes: usize) {
        if let Some(pipeline) = self.all.get_mut(conn) {
            let taken = bytes.min(pipeline.socket_bytes);
            pipeline.socket_bytes -= taken;
            self.socket_bytes -= taken;
        }
    }

    pub(super) fn mark_overrun(&mut self, conn: ConnId) {
        self.overrun.insert(conn);
    }

    pub(super) fn is_overrun(&self, conn: ConnId) -> bool {
        self.overrun.contains(&conn)
    }

    pub(super) fn has_overrun(&self) -> bool {
        !self.overrun.is_empty()
    }

    pub(super) fn pop_overrun(&mut self) -> Option<ConnId> {
        self.overrun.pop_first()
    }

    pub(super) fn schedule_flush(&mut self, conn: ConnId) {
        if let Some(pipeline) = self.all.get_mut(conn)
            && pipeline.flush == Flush::Done
        {
            pipeline.flush = Flush::Scheduled;
            self.flush_list.push(conn);
        }
    }

    /// Takes the connections that may have output, oldest first.
    pub(super) fn take_flush_list(&mut self) -> Vec<ConnId> {
        let mut taken = core::mem::take(&mut self.flush_list);
        taken.sort_unstable();
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_bytes_are_counted_per_connection_and_in_total() {
        let mut all = Pipelines::new();
        [1, 2, 3]
            .map(ConnId)
            .into_iter()
            .for_each(|conn| all.insert(conn));
        all.on_queued(ConnId(1), 10);
        all.on_queued(ConnId(2), 30);
        all.on_queued(ConnId(3), 20);
        assert_eq!(
            (all.largest_output(29), all.largest_output(30)),
            (Some(ConnId(2)), None)
        );
        all.on_sent(ConnId(2), 25);
        assert_eq!(
            (all.largest_output(0), all.output_bytes()),
            (Some(ConnId(3)), 35)
        );
        all.remove(ConnId(3));
        all.on_sent(ConnId(1), usize::MAX);
        assert_eq!(all.output_bytes(), 5);
    }
}
