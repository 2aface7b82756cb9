//! How slow an ensemble may be, and still has to serve.

use sim_environment::{Micros, SECOND};
use sim_script::fault::{Fault, LoadKind};
use sim_script::settings::Settings;

/// The worst conditions that faults have brought about so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Slowness {
    sync: Micros,
    round_trip: Micros,
    /// Bytes per second on the slowest link between servers.
    link_rate: Option<u64>,
    /// The largest burst of writes.
    burst_bytes: u64,
}

impl Slowness {
    /// The longest commit that an ensemble must live with.
    pub fn commit_time_max(settings: &Settings) -> Micros {
        settings.shortest_sync_timeout() * 9 / 10
    }

    /// The longest session must last ten round trips. And followers are meant to replace a leader
    /// that falls silent for the failover timeout.
    pub fn round_trip_max(settings: &Settings) -> Micros {
        let failover_timeout = settings.failover_timeout.unwrap_or(Micros::MAX);
        failover_timeout.min(settings.session_timeout.1 / 10)
    }

    pub(super) fn on_fault(&mut self, fault: &Fault) {
        if let Fault::SlowSyncs { time, .. } = *fault {
            self.sync = self.sync.max(time);
        } else if let Fault::DelayLinks { delay, .. } = *fault {
            self.round_trip = self.round_trip.max(2 * delay);
        } else if let Fault::ThrottleLinks { rate, .. } = *fault {
            self.link_rate = Some(self.link_rate.map_or(rate, |slowest| slowest.min(rate)));
        } else if let Fault::Load {
            first,
            last,
            kind: LoadKind::Uploads,
            count,
        } = *fault
        {
            let bytes = (last + 1 - first) * usize::from(count) * LoadKind::VALUE_BYTES;
            self.burst_bytes = self.burst_bytes.max(bytes as u64);
        }
    }

    pub(super) fn round_trip(self) -> Micros {
        self.round_trip
    }

    /// How long one large record blocks a link of `rate` bytes per second.
    pub(super) fn record_time(self, rate: u64) -> Micros {
        self.burst_bytes.min(LoadKind::VALUE_BYTES as u64) * SECOND / rate.max(1)
    }

    /// How long the first write of a burst can take: a sync may be running, and a manifest be due.
    pub(super) fn write_time(self) -> Micros {
        3 * self.sync + self.link_rate.map_or(0, |rate| self.record_time(rate))
    }

    /// The longest that a learner's write can take. It goes to the leader and back, a proposal and
    /// its acknowledgement do the same behind a burst, and a sync may be running when it arrives.
    pub(super) fn commit_time(self) -> Micros {
        let burst = self
            .link_rate
            .map_or(0, |rate| self.burst_bytes * SECOND / rate.max(1));
        2 * self.round_trip + burst + 2 * self.sync
    }

    /// The syncs that a write may need in a row: one that is running, its own, and two each for the
    /// manifest, the history and the promise.
    pub(super) fn syncs_in_a_row(self) -> Micros {
        8 * self.sync
    }

    pub(super) fn is_within_bounds(self, settings: &Settings) -> bool {
        // A server takes no more of a burst than its backlog holds, and then waits for its disk: for
        // the sync that is running, a manifest, and the records.
        let memory = settings.memory_limits.iter().min().unwrap_or(&u64::MAX);
        let backlog = memory.max(&(64 << 20)) / 24;
        let waits = self.burst_bytes / backlog * 4 * self.sync;
        self.commit_time() + waits <= Slowness::commit_time_max(settings)
            && self.round_trip <= Slowness::round_trip_max(settings)
    }
}
