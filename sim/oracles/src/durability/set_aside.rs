//! A server that has diverged may empty its log. It is excused nothing else: whoever could be elected still has to hold
//! every committed record.

use super::Durability;
use crate::quorum_model::bit;

impl Durability {
    pub fn sets_aside(&mut self, server: usize) {
        self.emptying |= bit(server);
        self.ordered_to_keep(server, 0);
        self.leads(server, false);
        self.forget_owed(server);
    }

    pub fn has_set_aside(&mut self, server: usize) {
        self.emptying &= !bit(server);
        self.refilling |= bit(server);
        self.stated[server] = 0;
        self.began(server, 0);
    }
}
