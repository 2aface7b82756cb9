//! Keeps the clients within their memory pool. Requests wait first (`clients/intake.rs`,
//! `order/memory.rs`). If that is not enough, the cache is dropped, and then the largest consumers
//! are disconnected; `crate::pool` ranks them. Source: ADR 0022.

use super::Replica;
use crate::api::ConnId;
use crate::io::Output;
use crate::notice::{MemoryPressure, Notice};
use alloc::collections::BinaryHeap;
use zk_types::mutant;

/// The state of the clients' memory pool, in bytes. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientMemory {
    /// Watches, identities, buffers and cached replies.
    pub used: usize,
    /// The most that is used at the end of a batch.
    pub capacity: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shortage {
    Retained,
    Total,
}

impl Replica {
    #[doc(hidden)]
    pub fn client_memory(&self) -> ClientMemory {
        ClientMemory {
            used: self.bytes_besides_replies()
                + self.order.backlog_bytes()
                + self.order.cached_bytes(),
            capacity: self.pool.capacity() + self.order.extra_reply_bytes(),
        }
    }

    /// Adapts the pool to the size of the data, at the end of a batch.
    pub(super) fn resize_pool(&mut self) {
        let connections = self.clients.connection_count();
        let bytes = self.budget.pool(self.data_bytes(), connections);
        self.pool.resize(bytes, self.retained_bytes());
        self.enforce_pool(None);
        self.order.set_pool(bytes, self.bytes_besides_replies());
    }

    /// Frees memory until the pool suffices. `sender` is the connection whose bytes have just
    /// arrived.
    #[inline]
    pub(super) fn enforce_pool(&mut self, sender: Option<ConnId>) {
        let used =
            self.bytes_besides_replies() + self.order.backlog_bytes() + self.order.cached_bytes();
        if self.pool.is_scarce(used) || self.clients.has_too_many_long_frames() {
            self.relieve_pool(sender);
        }
    }

    #[cold]
    fn relieve_pool(&mut self, sender: Option<ConnId>) {
        self.route_effects();
        let watches = self.state.watches();
        let all = self.clients.usage_by_connection();
        let retained = all.map(|(conn, usage)| (conn, usage.identities + watches.bytes_of(conn)));
        self.pool.establish(self.retained_bytes(), retained);
        if self.has_shortage(Shortage::Total) {
            self.order.clear_cache();
        }
        for shortage in [Shortage::Retained, Shortage::Total] {
            mutant!("pool-is-not-enforced", continue);
            if !self.has_shortage(shortage) {
                continue;
            }
            let mut consumers = self.consumers(shortage, sender);
            while self.has_shortage(shortage)
                && let Some((1.., conn)) = consumers.pop()
            {
                self.order.abort(conn);
                self.route_effects();
            }
        }
    }

    /// Names a connection in the log, and cuts it.
    pub(super) fn on_aborted(&mut self, conn: ConnId, reply_bytes: usize) {
        if let Some((address, usage)) = self.clients.address_and_usage(conn) {
            let watch_bytes = self.state.watches().bytes_of(conn);
            self.notify(Notice::Memory(MemoryPressure::Disconnected {
                conn,
                session: self.clients.session_of(conn),
                ip: address.ip(),
                port: address.port(),
                bytes: watch_bytes + reply_bytes + usage.input + usage.identities,
                watch_bytes,
            }));
        }
        self.outputs.push_back(Output::ClientCut { conn });
    }

    fn retained_bytes(&self) -> usize {
        self.state.watches().open_bytes() + self.clients.usage().identities
    }

    fn bytes_besides_replies(&self) -> usize {
        self.retained_bytes() + self.clients.usage().input + self.order.queued_read_bytes()
    }

    fn has_shortage(&self, shortage: Shortage) -> bool {
        match shortage {
            Shortage::Retained => {
                let restored = self.order.restored_watch_bytes();
                self.pool.retains_too_much(self.retained_bytes(), restored)
            }
            Shortage::Total => {
                let ClientMemory { used, capacity } = self.client_memory();
                used > capacity || self.clients.has_too_many_long_frames()
            }
        }
    }

    /// The connections by their part in a shortage.
    fn consumers(&self, shortage: Shortage, sender: Option<ConnId>) -> BinaryHeap<(usize, ConnId)> {
        let all = self.clients.usage_by_connection();
        all.map(|(conn, usage)| {
            let retained = usage.identities + self.state.watches().bytes_of(conn);
            let (mut buffered, mut granted) = (0, 0);
            if shortage == Shortage::Total {
                // The sender is making progress, so a stalled frame of the same size goes first.
                buffered =
                    (usage.input >> u8::from(sender == Some(conn))) + self.order.bytes_of(conn);
                granted = self.order.granted_bytes_of(conn);
            }
            (self.pool.blame(conn, retained, buffered, granted), conn)
        })
        .collect()
    }
}
