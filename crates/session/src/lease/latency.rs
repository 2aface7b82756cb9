//! Estimates how long something usually takes.

use core::time::Duration;
use zk_types::{Instant, mutant};

/// The shorter of the last two measurements, so that one stall changes nothing.
///
/// A stall delays everything that is in flight, so whatever was in flight together counts as one
/// measurement. Otherwise a stall would pass for a slow link: the next session would get a long
/// timeout for life, and keep its locks for that long after its client's death.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Latency {
    previous: Option<Duration>,
    /// The latest measurement, and when its first part ended.
    latest: Option<(Duration, Instant)>,
}

impl Latency {
    pub(super) fn record(&mut self, began: Instant, now: Instant) {
        let took = now.since(began);
        mutant!("stall-taken-for-a-slow-link", began = now);
        match &mut self.latest {
            Some((shortest, ended)) if began < *ended => *shortest = took.min(*shortest),
            latest => self.previous = latest.replace((took, now)).map(|(took, _)| took),
        }
    }

    pub(super) fn usual(self) -> Option<Duration> {
        let (latest, _) = self.latest?;
        Some(self.previous.map_or(latest, |it| it.min(latest)))
    }
}
