//! Checks the answers to SYNCs (`zab/reads.md` §14).

use super::{Link, Links};
use crate::quorum_model::{QuorumModel, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::zxid_name;

/// A learner's SYNC that has no answer yet.
#[derive(Clone, Copy)]
pub(super) struct PendingSync {
    pub(super) serial: u64,
    /// The last ping round before it, on any link.
    round: u64,
    /// The commit point that must precede the answer.
    zxid: u64,
    relay: Relay,
}

/// How far an observer master has got with asking its leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relay {
    Unsent,
    /// With the serial of the first SYNC that it sent afterwards.
    Sent(u64),
    Answered,
}

impl Links {
    /// A leader owes its whole log. An observer, or a follower with a full backlog, has been sent
    /// only a part of it.
    pub(super) fn on_sync_read(&mut self, index: usize, serial: u64) {
        let round = self.learners().map(|link| link.last_ping.round).max();
        let proposed = if self.leads() { self.last } else { 0 };
        let link = &mut self.links[index];
        link.syncs.push_back(PendingSync {
            serial,
            round: round.unwrap_or_default(),
            zxid: link.sent.max(proposed),
            relay: Relay::Unsent,
        });
    }

    pub(super) fn on_sync_sent(&mut self, serial: u64) {
        for sync in self.syncs_at(Relay::Unsent) {
            sync.relay = Relay::Sent(serial);
        }
    }

    pub(super) fn on_sync_done_read(&mut self, index: usize, serial: u64) {
        let committed = self.links[index].committed;
        for sync in self.syncs_at(Relay::Sent(serial)) {
            (sync.relay, sync.zxid) = (Relay::Answered, sync.zxid.max(committed));
        }
    }

    fn syncs_at(&mut self, relay: Relay) -> impl Iterator<Item = &mut PendingSync> {
        let syncs = self.links.iter_mut().flat_map(|link| &mut link.syncs);
        syncs.filter(move |sync| sync.relay == relay)
    }

    /// An observer master needs its leader's answer instead of a quorum.
    pub(super) fn check_sync(
        &self,
        link: &Link,
        serial: u64,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let Some(sync) = link.syncs.iter().find(|sync| sync.serial == serial) else {
            return Err(self.violation(
                Rule::LegalMessages,
                "answers a SYNC that it did not receive",
            ));
        };
        let confirmed =
            self.with_learners(|link| link.may_count() && link.answered_ping.round > sync.round);
        let flaw = if link.committed < sync.zxid {
            let (sent, owed) = (zxid_name(link.committed), zxid_name(sync.zxid));
            Some(format!("at commit point {sent}; expected {owed}"))
        } else if self.has_led_in_step() {
            (!quorums.was_quorum(self.server, confirmed))
                .then(|| format!("that only [{}] have confirmed", names(confirmed)))
        } else {
            (sync.relay != Relay::Answered).then(|| "before its own leader has".to_owned())
        };
        self.require(Rule::SyncQuorum, flaw.is_none(), || {
            format!(
                "answers a SYNC of {} {}",
                link.name(),
                flaw.unwrap_or_default()
            )
        })
    }
}
