//! Checks that a server feeds only members, and the servers that an accepted change names. Source:
//! ADR 0028.

use super::Links;
use crate::quorum_model::{Servers, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::Micros;
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub(super) struct Named {
    /// The servers in any list that this one has in force, has proposed or is about to propose.
    now: Servers,
    /// The learners that were in none of them after the last step, and since when.
    unnamed_since: BTreeMap<usize, Micros>,
}

impl Links {
    pub(crate) fn set_named(&mut self, servers: Servers) {
        self.named.now = servers;
    }

    pub(super) fn was_unnamed(&self, peer: usize) -> bool {
        self.named.unnamed_since.contains_key(&peer)
    }

    /// A removed server may learn for one more tick. The second is for the length of a step.
    pub(super) fn check_members_only(&mut self) -> Result<(), Violation> {
        if !self.limits.feeds_only_members {
            return Ok(());
        }
        let mut unnamed_since = BTreeMap::new();
        for link in self.learners().filter(|it| it.is_open() && it.has_epoch) {
            if self.named.now & bit(link.peer) == 0 {
                let before = self.named.unnamed_since.get(&link.peer);
                let since = before.copied().unwrap_or(self.now);
                let is_in_time = self.now - since <= 2 * self.limits.tick;
                self.require(Rule::MembersOnly, is_in_time, || {
                    format!("feeds {}, which is not a member", link.name())
                })?;
                unnamed_since.insert(link.peer, since);
            }
        }
        self.named.unnamed_since = unnamed_since;
        Ok(())
    }
}
