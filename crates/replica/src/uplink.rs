//! Paces a learner's requests to the leader, so that its reports and pongs do not wait behind them.
//! The reports are the probes.

use crate::messages::RequestTag;
use alloc::collections::VecDeque;
use core::time::Duration;
use zab_core::Pacer;
use zk_types::{Bytes, Instant, mutant};

#[derive(Clone)]
pub(crate) struct Uplink {
    pacer: Pacer,
    unused: Pacer,
    waiting: VecDeque<Bytes>,
}

impl Uplink {
    pub(crate) fn new(tick: Duration, window_bytes: usize) -> Uplink {
        let pacer = Pacer::new(tick, window_bytes);
        Uplink {
            unused: pacer.clone(),
            pacer,
            waiting: VecDeque::new(),
        }
    }

    /// The link is gone, and what waited for it is lost like what was on it.
    pub(crate) fn reset(&mut self) {
        self.pacer = self.unused.clone();
        self.waiting = VecDeque::new();
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(crate) fn push(&mut self, request: Bytes) {
        self.waiting.push_back(request);
    }

    /// Whether a report should precede the next request. No more than `awaited_bytes` can be in
    /// transit.
    pub(crate) fn needs_report(&mut self, awaited_bytes: usize) -> bool {
        self.pacer.bound(awaited_bytes);
        self.pacer.needs_probe()
    }

    pub(crate) fn on_reported(&mut self, now: Instant, tag: RequestTag) {
        self.pacer.on_probe(tag.0, now);
    }

    pub(crate) fn on_confirmed(&mut self, now: Instant, tag: RequestTag) {
        self.pacer.on_answer(tag.0, now);
    }

    /// The next request, if it may be sent now. Without reports, nothing is paced.
    pub(crate) fn release(&mut self, now: Instant, has_reports: bool) -> Option<Bytes> {
        if has_reports {
            // A report's confirmation may need this server's pong, which would queue behind the
            // requests that follow the report. The pacer would take that queue for a longer route,
            // and allow a longer queue, until the lease runs out.
            let is_measuring = self.pacer.is_measuring();
            mutant!("own-queue-taken-for-a-long-route", is_measuring = false);
            if is_measuring || self.pacer.is_full() {
                return None;
            }
            self.pacer.on_sent(self.waiting.front()?.len(), now);
        }
        self.waiting.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec;

    #[test]
    fn a_full_link_holds_requests_until_a_report_is_confirmed() {
        let (now, later) = (Instant::from_millis(1), Instant::from_millis(2));
        let mut uplink = Uplink::new(Duration::from_secs(1), 100);
        for first in 1..=3 {
            uplink.push(vec![first; 1_000].into());
        }
        assert_eq!(uplink.release(now, true).unwrap()[0], 1);
        assert_eq!(uplink.release(now, true), None);
        assert!(uplink.needs_report(3_000));
        uplink.on_reported(now, RequestTag(5));
        assert!(!uplink.needs_report(3_000));
        uplink.on_confirmed(later, RequestTag(5));
        assert_eq!(uplink.release(later, true).unwrap()[0], 2);
        uplink.reset();
        assert!(!uplink.is_waiting());
    }
}
