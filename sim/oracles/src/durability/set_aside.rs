//! A server that has diverged may empty its log. Every server that could be elected must still have all committed
//! records.

use super::Durability;
use crate::quorum_model::bit;

impl Durability {
    pub(crate) fn sets_aside(&mut self, server: usize) {
        self.emptying |= bit(server);
        self.allow_truncation(server, 0);
        self.leads(server, false);
        self.cancel_leader_check(server);
    }

    pub(crate) fn has_set_aside(&mut self, server: usize) {
        self.emptying &= !bit(server);
        self.refilling |= bit(server);
        self.stated[server] = 0;
        self.on_start(server, 0);
    }
}
