//! *Sets aside* (renames) the log and snapshots of a server whose state has diverged, so that it
//! can synchronise from scratch.
//!
//! A server that diverges again after every synchronisation would keep its leader busy with
//! snapshots. It waits longer each time, and does not serve meanwhile.

use super::snapshots::SnapshotState;
use super::{Effect, Store, empty_history};
use alloc::string::String;
use core::time::Duration;
use wal::Ticket;
use zk_types::Instant;

/// The wait before the second time. It grows by [`DELAY_FACTOR`] each time.
const DELAY_MIN: Duration = Duration::from_secs(2);
const DELAY_FACTOR: u32 = 8;
/// The longest wait. A server that does not diverge for this long starts without a wait again.
const DELAY_MAX: Duration = Duration::from_secs(3_600);

#[derive(Clone, Default)]
pub(super) struct SetAside {
    pending: Option<(Ticket, Stage)>,
    /// When the last wait ended, and its length.
    last: Option<(Instant, Duration)>,
}

#[derive(Clone)]
enum Stage {
    Waiting { until: Instant },
    Renaming { prefix: String },
}

impl SetAside {
    pub(super) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    pub(super) fn awaits(&self, ticket: Ticket) -> bool {
        matches!(self.pending, Some((pending, _)) if pending == ticket)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.pending.as_ref()? {
            (_, Stage::Waiting { until }) => Some(*until),
            (_, Stage::Renaming { .. }) => None,
        }
    }

    fn plan(&mut self, now: Instant, ticket: Ticket) {
        let recent = self.last.filter(|(at, _)| now.since(*at) < DELAY_MAX);
        let longer = |(_, delay): (_, Duration)| (delay * DELAY_FACTOR).clamp(DELAY_MIN, DELAY_MAX);
        let delay = recent.map_or(Duration::ZERO, longer);
        let until = now + delay;
        self.last = Some((until, delay));
        self.pending = Some((ticket, Stage::Waiting { until }));
    }
}

impl Store {
    pub(super) fn plan_set_aside(&mut self, now: Instant, ticket: Ticket) {
        self.set_aside.plan(now, ticket);
        self.set_aside_if_due(now);
    }

    pub(super) fn set_aside_if_due(&mut self, now: Instant) {
        if self.set_aside.deadline().is_some_and(|at| at <= now)
            && let Some((ticket, stage)) = &mut self.set_aside.pending
        {
            let prefix = self.wal.set_aside(*ticket);
            *stage = Stage::Renaming { prefix };
        }
    }

    pub(super) fn on_set_aside(&mut self) {
        let Some((_, Stage::Renaming { prefix })) = self.set_aside.pending.take() else {
            unreachable!("the log settles only what it was asked for");
        };
        self.applied = empty_history();
        self.records_since_snapshot = 0;
        self.snapshot = SnapshotState::Idle;
        self.scrubbing.on_files_replaced();
        self.effects.push_back(Effect::SetAside { prefix });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_keeps_diverging_waits_longer_each_time() {
        let (mut set_aside, mut now) = (SetAside::default(), Instant::ZERO);
        let mut wait_after = |seconds| {
            let diverged = now + Duration::from_secs(seconds);
            set_aside.plan(diverged, Ticket(1));
            now = set_aside.deadline().expect("it is planned");
            now.since(diverged).as_secs()
        };
        let waits = [9, 9, 9, 9, 9, 9, 3_599, 3_600].map(&mut wait_after);
        assert_eq!(waits, [0, 2, 16, 128, 1_024, 3_600, 3_600, 0]);
    }
}
