//! Checks the store's positions and counters against its records and pending writes.

use super::{LogWrite, Store};
use zk_types::{Violated, invariants};

impl Store {
    pub(crate) fn check_invariants(&self, violated: &mut Violated) {
        let writes = self.log_writes.iter();
        let truncations = writes.filter(|(_, write)| matches!(write, LogWrite::Truncate(_)));
        let (start, last) = (self.log.start(), self.log.last());
        invariants! { violated;
            "pending truncations equal a recount" =>
                self.pending_truncations == truncations.count(),
            "without pending writes, the whole log is durable" =>
                !self.log_writes.is_empty() || self.durable == last,
            "without pending writes, the promise is durable" =>
                !self.promise_writes.is_empty() || self.promise_durable == self.promise,
            "the window has every record that is not durable" =>
                (start..=last).contains(&self.durable),
            "the epochs end with the log" =>
                self.log.segments().lasts().last().copied().unwrap_or_default() == last,
            "snapshots are at or before the base" =>
                self.snapshots.iter().all(|(id, _)| id.zxid <= self.base),
            "the base is delivered" => self.base <= self.delivered,
        }
    }

    pub(crate) fn recount(&self, violated: &mut Violated) {
        invariants! { violated;
            "the window's size equals a recount" =>
                self.log.bytes() == self.bytes_between(self.log.start(), self.log.last()),
            "the bytes applied ahead of the disk equal a recount" =>
                self.ahead_bytes == self.bytes_between(self.durable, self.delivered),
        }
    }

    pub(crate) fn is_pinned(&self) -> bool {
        self.pin.is_some()
    }
}
