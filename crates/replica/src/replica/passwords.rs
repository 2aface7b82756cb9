//! Finds out which servers know random session passwords, for the decision in
//! `leader/passwords.rs`.

use super::Replica;
use alloc::collections::BTreeMap;

/// The first version of the peer protocol whose servers know random passwords.
const FIRST_VERSION: u16 = 11;

impl Replica {
    /// Lets a leader decide, and returns whether its decision has changed.
    ///
    /// A server's status also arrives through an observer master. A member's handshake comes
    /// earlier, mostly before the term begins, so the first clients do not depend on a race.
    pub(super) fn decide_on_passwords(&mut self) -> bool {
        if !self.knows_random_passwords || !self.leader.leads() {
            return false;
        }
        // A server that is no member may serve clients too.
        let reported = self.roster.password_support();
        let mut servers: BTreeMap<_, _> = reported.map(|(id, it)| (id, Some(it))).collect();
        for (id, _) in self.members.iter() {
            let stated = || Some(self.links.peer_version(id)? >= FIRST_VERSION);
            servers.entry(id).or_insert_with(stated);
        }
        servers.remove(&self.config.me);
        self.leader.decide_on_passwords(servers.into_values())
    }

    /// The leader's decision, as far as this server knows it.
    pub(super) fn has_random_passwords(&self) -> bool {
        let decided = self.leader.has_random_passwords();
        let decided = decided.or(self.roster.has_random_passwords());
        self.knows_random_passwords && decided.unwrap_or(self.state.has_random_passwords())
    }
}
