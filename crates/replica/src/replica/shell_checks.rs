//! Notices a shell that omits an input which the server depends on.

use crate::api::ConnId;
use zab_links::{OwedInput, ShellMistake, TimeoutCheck};
use zk_types::Instant;

#[derive(Clone, Default)]
pub(super) struct ShellChecks {
    pub(super) timeout: TimeoutCheck,
    batch_end: OwedInput,
    client_sent: OwedInput,
    replies: Replies,
}

/// Whether the shell reports the bytes that it sends to clients.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Replies {
    /// It has had no occasion, or that connection has closed.
    #[default]
    Unknown,
    /// It owes a report for this connection. A socket accepts its first reply even if the client
    /// never reads.
    Unreported(ConnId),
    /// It has done so once. From then on, a missing report may be a slow reader.
    Reported,
}

impl ShellChecks {
    pub(super) fn on_timeout(&mut self, now: Instant) -> Option<ShellMistake> {
        self.timeout.on_timeout();
        let is_overdue = self.batch_end.on_missing(now);
        is_overdue.then_some(ShellMistake::NoBatchEnd)
    }

    pub(super) fn on_batch_end(&mut self, now: Instant) -> Option<ShellMistake> {
        self.batch_end.on_received();
        let is_owed = matches!(self.replies, Replies::Unreported(_));
        (is_owed && self.client_sent.on_missing(now)).then_some(ShellMistake::NoClientSent)
    }

    pub(super) fn on_client_send(&mut self, conn: ConnId) {
        if self.replies == Replies::Unknown {
            self.replies = Replies::Unreported(conn);
        }
    }

    pub(super) fn on_client_sent(&mut self) {
        self.replies = Replies::Reported;
    }

    pub(super) fn on_client_closed(&mut self, conn: ConnId) {
        if self.replies == Replies::Unreported(conn) {
            self.replies = Replies::Unknown;
            self.client_sent.on_excused();
        }
    }
}
