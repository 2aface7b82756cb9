//! The report of a failed check: what led to it, and where each node stands.

use super::oracle::Check;
use super::{Checkable, Cluster};
use crate::clock::Micros;
use std::fmt::Write as _;
use std::time::Duration;
use zab_node::Notice;

/// A report shows all faults, but only this many of the latest other events.
const EVENTS_MAX: usize = 100;
const EVENT_CHARS_MAX: usize = 200;

impl<M: Checkable> Cluster<M> {
    pub(super) fn record(&mut self, mut event: String) {
        if let Some((end, _)) = event.char_indices().nth(EVENT_CHARS_MAX) {
            event.replace_range(end.., "…");
        }
        self.events.push((self.environment.now(), event));
    }

    /// Panics with the report if a check has failed.
    pub(super) fn require(&self, check: Check) {
        let Err(mut report) = check else {
            return;
        };
        let seconds = |at: Micros| Duration::from_micros(at).as_secs_f64();
        let (seed, now) = (self.seed, seconds(self.environment.now()));
        let _ = write!(report, "\nSeed {seed} failed at {now:.3} s.");
        let omitted = self.events.len().saturating_sub(EVENTS_MAX);
        if omitted > 0 {
            let _ = write!(
                report,
                " The first {omitted} requests, answers and changes of role are not shown."
            );
        }
        let mut events = self.events[omitted..].to_vec();
        let faults = self.environment.faults().iter();
        events.extend(faults.map(|(at, fault)| (*at, fault.to_string())));
        events.sort_by_key(|(at, _)| *at);
        for (at, event) in events {
            let _ = write!(report, "\n  {:.3} s: {event}", seconds(at));
        }
        for (node, host) in self.hosts.iter().enumerate() {
            let voters: Vec<_> = host.settings.members.keys().map(|id| id.0).collect();
            let state = host.get().map_or("down".into(), |running| {
                let role = Notice::Role(running.summary().role);
                format!("{role}, {} commands applied", running.count())
            });
            let _ = write!(report, "\nNode {node}: {state}; its voters are {voters:?}.");
        }
        panic!("{report}");
    }
}
