//! The bound on a server's watches.
//!
//! Half of their memory is a reserve for clients that have few watches, and for clients that reconnect. So one client
//! that leaks watches breaks neither the locks of the others nor the failover from another server.

use super::{Answer, Reads};
use crate::api::ConnId;
use watch::{RemoveKind, WatchTable};
use zk_types::ErrorCode;

/// A client has few watches if they use at most 1/128 of the memory for watches.
const FEW_PARTS: usize = 128;

impl Reads<'_, '_> {
    /// Fails unless there is room for the connection to watch these paths.
    pub(super) fn check_watches<'p>(
        &mut self,
        paths: impl Iterator<Item = &'p str> + Clone,
    ) -> Answer {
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
        self.allow_watches(added == 0 || own <= max / FEW_PARTS && used + added <= max)
    }

    /// The same for the watches that a client brings from an earlier connection.
    pub(super) fn check_restored_watches<'p>(
        &mut self,
        paths: impl Iterator<Item = &'p str>,
    ) -> Answer {
        let (added, max) = (bytes_of(paths), self.budget.watches());
        // The earlier connection's watches may still take the room.
        while added <= max && self.watches.memory_bytes() + added > max && self.watches.has_closed()
        {
            self.watches.remove_closed(1);
        }
        self.allow_watches(self.watches.memory_bytes() + added <= max)
    }

    fn allow_watches(&mut self, has_room: bool) -> Answer {
        *self.watches_refused += u64::from(!has_room);
        has_room.then_some(()).ok_or(ErrorCode::QuotaExceeded)
    }
}

fn bytes_of<'p>(paths: impl Iterator<Item = &'p str>) -> usize {
    paths.map(WatchTable::<ConnId>::first_watch_bytes).sum()
}
