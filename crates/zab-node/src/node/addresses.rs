//! Gives the links the members' current addresses, and reports those that do not answer.

use super::dialling::host_and_port;
use super::{Node, Notice, StateMachine};
use alloc::vec::Vec;
use zk_types::Membership;

impl<M: StateMachine> Node<M> {
    /// The member lists, newest first.
    pub(super) fn lists(&self) -> Vec<&Membership> {
        let lists = [
            self.hinted_voters.as_ref(),
            self.zab.pending_members(),
            Some(self.zab.members()),
        ];
        lists.into_iter().flatten().collect()
    }

    /// Call this when [`crate::Settings::members`] has changed.
    pub(super) fn check_addresses(&mut self) {
        let voters = self.settings.members.keys().copied();
        let others = voters.filter(|voter| *voter != self.settings.me);
        self.links.check_addresses(self.now, others);
    }

    pub(super) fn report_unreachable_voters(&mut self) {
        for (server, port) in self.links.take_failed_address_checks(self.now) {
            if let Some(address) = self
                .routes
                .addresses(server, &self.lists(), &self.links)
                .first()
            {
                let address = host_and_port(address, port);
                self.notify(Notice::VoterUnreachable { server, address });
            }
        }
    }

    /// Call this when the members, the hint or the role change.
    pub(super) fn update_routes(&mut self) {
        if self.leader().is_some() {
            self.routes
                .on_serving(self.zab.members(), self.zab.last_zxid().epoch());
        }
        let book = self.routes.address_book(&self.lists(), &self.links);
        self.links.set_addresses(book);
    }
}
