//! Begins each turn, and continues the work that did not fit into earlier ones; see `crate::work`.

use super::Replica;
use crate::work::Meter;

impl Replica {
    /// The work that clients have caused since the start, in units of about 40 ns. A simulator can
    /// derive the duration of a step from the difference. See [`crate::Settings::turn_budget`].
    pub fn work(&self) -> u64 {
        self.meters().into_iter().map(Meter::total).sum()
    }

    fn meters(&self) -> [&Meter; 4] {
        [
            self.order.meter(),
            self.submissions.meter(),
            self.commits.meter(),
            self.listings.meter(),
        ]
    }

    pub(super) fn is_turn_due(&self) -> bool {
        self.order.awaits_turn()
            || !self.submissions.is_empty()
            || !self.listings.is_empty()
            || !self.commits.is_empty()
            || self.meters().into_iter().any(Meter::is_low)
    }

    /// Waiting submissions follow in [`Replica::settle`], when ZAB's outputs are drained.
    pub(super) fn begin_turn(&mut self) {
        self.order.begin_turn();
        self.submissions.begin_turn();
        self.commits.begin_turn();
        self.listings.begin_turn();
        self.continue_words();
        self.drop_disconnected_submissions();
        // Before applying too, because connections that resume after a write could use up every
        // budget.
        self.serve_waiting_connections();
        self.apply_within_budget();
        self.serve_waiting_connections();
    }

    fn serve_waiting_connections(&mut self) {
        loop {
            let (order, mut view) = self.order();
            if !order.serve_next(&mut view) {
                return;
            }
            self.route_and_resume();
        }
    }
}
