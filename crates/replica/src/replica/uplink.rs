//! Paces a learner's requests to the leader, so that its reports and pongs do not wait behind them.
//! The reports are the probes.

use super::Replica;
use crate::settings::Settings;
use alloc::collections::VecDeque;
use zab_core::Pacer;
use zk_types::{Bytes, mutant};

#[derive(Clone)]
pub(super) struct Uplink {
    pub(super) pacer: Pacer,
    unused: Pacer,
    waiting: VecDeque<Bytes>,
}

impl Uplink {
    pub(super) fn new(settings: &Settings) -> Uplink {
        let pacer = Pacer::new(settings.config.tick, settings.sizes.link_window_bytes);
        Uplink {
            unused: pacer.clone(),
            pacer,
            waiting: VecDeque::new(),
        }
    }

    /// The link is gone, and what waited for it is lost like what was on it.
    pub(super) fn reset(&mut self) {
        self.pacer = self.unused.clone();
        self.waiting = VecDeque::new();
    }

    fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl Replica {
    /// The bytes of requests that count against the intake of large ones. A full link leaves no
    /// room, so that a burst waits in its own socket, and not ahead of everybody's small writes.
    pub(super) fn bytes_in_progress(&self) -> usize {
        match self.uplink.is_waiting() {
            true => self.memory.budget.requests(),
            false => self.order.awaited_bytes(),
        }
    }

    /// Sends a request after those that wait.
    pub(super) fn send_paced(&mut self, request: Bytes) {
        self.uplink.waiting.push_back(request);
        self.send_waiting_requests();
    }

    pub(super) fn send_waiting_requests(&mut self) {
        while self.uplink.is_waiting() {
            if self.order.requires_lease() {
                self.uplink.pacer.bound(self.order.awaited_bytes());
                if self.uplink.pacer.needs_probe() {
                    self.report_sessions(None);
                }
                // A report's confirmation may need this server's pong, which would queue behind the
                // requests that follow the report. The pacer would take that queue for a longer
                // route, and allow a longer queue, until the lease runs out.
                let is_measuring = self.uplink.pacer.is_measuring();
                mutant!("own-queue-taken-for-a-long-route", is_measuring = false);
                if is_measuring || self.uplink.pacer.is_full() {
                    return;
                }
                let bytes = self.uplink.waiting[0].len();
                self.uplink.pacer.on_sent(bytes, self.now);
            }
            let request = self.uplink.waiting.pop_front().expect("one waits");
            self.send_on_route(request);
        }
    }
}
