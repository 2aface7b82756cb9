//! The bound on a server's watches.
//!
//! Half of their memory is a reserve for clients that have few watches, and for clients that reconnect. So one client
//! that leaks watches breaks neither the locks of the others nor the failover from another server.

use super::{ReadResult, Reads};
use crate::api::ConnId;
use watch::{RemoveKind, WatchTable};
use zk_types::ErrorCode;

/// A client has few watches if they use at most 1/128 of the memory for watches.
const LIGHT_CLIENT_DIVISOR: usize = 128;

impl Reads<'_, '_> {
    /// Fails unless there is room for the connection to watch these paths.
    pub(super) fn check_watches<'p>(
        &mut self,
        paths: impl Iterator<Item = &'p str> + Clone,
    ) -> ReadResult {
        let (used, max) = (self.watches.memory_bytes(), self.budget.watches());
        if used + bytes_of(paths.clone())
            <= zk_types::mutant!("watches-use-the-reserve", max / 2, max)
        {
            return Ok(());
        }
        let new = paths.filter(|path| !self.watches.contains(self.conn, path, RemoveKind::Any));
        let added = bytes_of(new);
        // The connection's other watches are taken to be of the same size.
        let own = added.saturating_mul(self.watches.paths_of(self.conn) + 1);
        self.allow_watches(added == 0 || own <= max / LIGHT_CLIENT_DIVISOR && used + added <= max)
    }

    /// Fails unless there is memory for the watches that a reconnecting client restores. These may use the reserve.
    pub(super) fn check_restored_watches<'p>(
        &mut self,
        paths: impl Iterator<Item = &'p str>,
    ) -> ReadResult {
        let (added, max) = (bytes_of(paths), self.budget.watches());
        // The old connection's watches are removed lazily, and may still occupy memory.
        while added <= max && self.watches.memory_bytes() + added > max && self.watches.has_closed()
        {
            self.watches.remove_closed(1);
        }
        self.allow_watches(self.watches.memory_bytes() + added <= max)
    }

    fn allow_watches(&mut self, has_room: bool) -> ReadResult {
        *self.watches_refused += u64::from(!has_room);
        has_room.then_some(()).ok_or(ErrorCode::QuotaExceeded)
    }
}

fn bytes_of<'p>(paths: impl Iterator<Item = &'p str>) -> usize {
    paths.map(WatchTable::<ConnId>::first_watch_bytes).sum()
}
