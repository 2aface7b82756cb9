#![no_std]
#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

extern crate alloc;

mod counts;
mod java;
mod metric;
mod namespaces;
mod pipeline;
mod ports;
pub mod prometheus;
mod sampling;
mod server;
pub mod status;
mod summary;
mod table;
mod times;
mod words;

pub use counts::{
    Answers, ClientCounts, EnsembleCounts, Fired, Latency, LeaderCounts, OrderCounts, Sizes,
    StateCounts, whole_ms,
};
pub use java::{decimal, java_date};
pub use metric::{Distribution, Metric, MetricValue};
pub use namespaces::Namespaces;
pub use pipeline::Pipeline;
pub use ports::ClientPorts;
pub use sampling::{PathSample, Sampler};
pub use server::{
    ClientsShown, ConfigShown, ConnectionShown, Facts, LeaderShown, MemoryShown, Mode, OrderShown,
    Server, SessionSet, StateShown, WatchesShown,
};
pub use summary::Percentiles;
pub use table::ProcessCounts;
pub use times::{Durations, Times};
pub use words::lists_connections;
pub use words::sessions::dump_frame;

use alloc::string::String;
use alloc::vec::Vec;
use table::{durations, metrics};
use zab_core::io::Note;
use zab_core::{LearnerState, Role, Summary};
use zk_proto::FourLetterWord;
use zk_types::{Instant, Member};

/// Statistics of a server's elections and process, and the entry point for metrics and four-letter
/// words.
#[derive(Clone)]
pub struct Report {
    started: Instant,
    looking_since: Option<Instant>,
    unavailable_since: Option<Instant>,
    leading_since: Option<Instant>,
    syncing_since: Option<Instant>,
    /// The number of log records replayed at startup; cleared when the first batch of inputs ends.
    recovered: Option<usize>,
    roles: RoleCounts,
    /// The stages of writes.
    pub pipeline: Pipeline,
    /// Open file descriptors, and the limit.
    descriptors: (u64, u64),
    /// The mask that `gtmk` reports. It has no other effect.
    trace_mask: i64,
    undo_since: Option<Instant>,
    availability: status::Availability,
    client_ports: ClientPorts,
    listen_backlog: Option<i32>,
}

/// Counts of elections and synchronisations, with times in milliseconds.
#[derive(Clone, Debug, Default)]
struct RoleCounts {
    elections_started: u64,
    /// Learners synchronised from the log.
    diffs: u64,
    /// Learners synchronised from a snapshot.
    snapshots: u64,
    elections: Percentiles,
    unavailable: Percentiles,
    leader_unavailable: Percentiles,
    follower_syncs: Percentiles,
    observer_syncs: Percentiles,
    concurrent_diffs: Percentiles,
    concurrent_snapshots: Percentiles,
    start_time: Percentiles,
    start_records: Percentiles,
}

impl Report {
    /// For a server that is starting, and so is looking for a leader. It has read `records` from
    /// its log.
    pub fn new(now: Instant, records: usize) -> Self {
        Report {
            started: now,
            looking_since: Some(now),
            unavailable_since: Some(now),
            leading_since: None,
            syncing_since: None,
            recovered: Some(records),
            roles: RoleCounts::default(),
            pipeline: Pipeline::new(now),
            descriptors: (0, 0),
            trace_mask: 306, // Apache's default.
            undo_since: None,
            availability: status::Availability::default(),
            client_ports: ClientPorts::default(),
            listen_backlog: None,
        }
    }

    /// Adds what `conf` needs to report the client ports; see [`ClientPorts::new`].
    #[must_use]
    pub fn with_client_ports(
        mut self,
        secure: Option<u16>,
        own: Option<&Member>,
        backlog: Option<i32>,
    ) -> Self {
        self.listen_backlog = backlog;
        self.client_ports = ClientPorts::new(secure, own);
        self
    }

    /// Notes the time to which the log reaches back.
    pub fn set_undo_since(&mut self, time: Option<Instant>) {
        self.undo_since = time;
    }

    /// Sets what the metrics say about this server's availability.
    pub fn set_availability(&mut self, availability: status::Availability) {
        self.availability = availability;
    }

    /// Records the end of a batch of inputs. The first call measures the startup time, because the
    /// clock is not read during recovery.
    #[inline]
    pub fn on_batch_end(&mut self, now: Instant) {
        if let Some(records) = self.recovered.take() {
            self.roles.start_records.record(records as u64);
            let took = whole_ms(now.since(self.started));
            self.roles.start_time.record(took);
        }
        self.pipeline.on_batch_end(now);
    }

    /// Records a change of role.
    pub fn on_role(&mut self, now: Instant, role: Role, is_voter: bool) {
        let since = |began: Instant| whole_ms(now.since(began));
        self.pipeline.on_role(role);
        let syncing_since = self.syncing_since.take();
        if let Role::FollowingPrepare { .. } = role {
            self.syncing_since = syncing_since.or(Some(now));
        } else if let (Role::Following { .. }, Some(began)) = (role, syncing_since) {
            match is_voter {
                true => self.roles.follower_syncs.record(since(began)),
                false => self.roles.observer_syncs.record(since(began)),
            }
        }
        self.leading_since = None;
        match role {
            Role::Looking => {
                self.roles.elections_started += 1;
                self.looking_since.get_or_insert(now);
                self.unavailable_since.get_or_insert(now);
                return;
            }
            Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => {
                self.unavailable_since.get_or_insert(now);
            }
            Role::Leading { .. } | Role::Following { .. } => {
                let began = self.unavailable_since.take();
                if let Some(began) = began {
                    self.roles.unavailable.record(since(began));
                }
                if let Role::Leading { .. } = role {
                    self.leading_since = Some(now);
                    if let Some(began) = began {
                        self.roles.leader_unavailable.record(since(began));
                    }
                }
            }
        }
        if let Some(began) = self.looking_since.take() {
            self.roles.elections.record(since(began));
        }
    }

    /// Counts the start of a learner's DIFF or SNAP synchronisation, and ignores other ZAB events.
    pub fn on_note(&mut self, note: &Note, zab: &dyn Fn() -> Summary) {
        let Note::Synchronising { plan, .. } = note else {
            return;
        };
        let roles = &mut self.roles;
        let (total, concurrent, state) = match *plan {
            "SNAP" => (
                &mut roles.snapshots,
                &mut roles.concurrent_snapshots,
                LearnerState::Transfer,
            ),
            _ => (
                &mut roles.diffs,
                &mut roles.concurrent_diffs,
                LearnerState::Synchronising,
            ),
        };
        *total += 1;
        let learners = zab().learners.into_iter();
        concurrent.record(learners.filter(|it| it.state == state).count().max(1) as u64);
    }

    /// Records the number of open file descriptors, and their limit.
    pub fn on_descriptors(&mut self, descriptors: (u64, u64)) {
        self.descriptors = descriptors;
    }

    /// Resets the counters, for `srst`.
    pub fn reset(&mut self) {
        self.roles = RoleCounts::default();
        self.pipeline.counts = Default::default();
    }

    /// Every metric of the server.
    pub fn metrics(&self, server: &Server<'_>) -> Vec<Metric> {
        metrics(self, server)
    }

    /// The gauges with which [`Report::metrics`] begins. Their cost does not grow with the data.
    pub fn brief_metrics(&self, server: &Server<'_>) -> Vec<Metric> {
        table::brief_metrics(self, server)
    }

    /// Histograms of durations, which Apache does not have.
    pub fn durations(server: &Server<'_>) -> Vec<Metric> {
        durations(server)
    }

    /// The mask that `gtmk` reports.
    pub fn trace_mask(&self) -> i64 {
        self.trace_mask
    }

    /// Sets the mask that `gtmk` reports.
    pub fn set_trace_mask(&mut self, mask: i64) {
        self.trace_mask = mask;
    }

    /// The text that answers a four-letter word.
    pub fn answer(&self, word: FourLetterWord, server: &Server<'_>) -> String {
        words::text(self, word, server)
    }
}
