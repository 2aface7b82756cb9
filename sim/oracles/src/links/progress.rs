//! Checks that a server proposes, acknowledges, commits and pings as soon as it can. This runs
//! after each batch of events, because a later write, ping or election would hide an omission. A
//! *marker* is an epoch's first record.

use super::link::Stage;
use super::{Link, Links};
use crate::quorum_model::{QuorumModel, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::Micros;
use sim_script::names::zxid_name;
use zab_core::{Phase, Summary};

impl Links {
    pub(super) fn check_progress(
        &self,
        zab: &Summary,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let open_links = self.links.iter().filter(|link| link.is_open());
        for link in open_links.filter(|link| link.stage > Stage::Discovery) {
            if !link.is_learner() {
                self.check_replies(link, zab)?;
            } else if zab.phase == Phase::Broadcast {
                if link.stage == Stage::Serving {
                    self.check_stream(link, zab, quorums)?;
                } else {
                    self.check_synchronisation(link, zab, quorums)?;
                }
                self.check_pings(link)?;
            }
        }
        let known = quorums.known(self.server);
        self.check_logged_commit(zab, quorums)?;
        // A leader that lost its vote must not commit.
        if !self.leads()
            || zab.committed == zab.last
            || !quorums.rule(known.current).has_weight(self.server)
        {
            return Ok(());
        }
        let next = zab.committed.0 + 1;
        // Some runs start epochs at a high counter, so the record after a marker may be the pending
        // one.
        let deciding = if zab.committed.is_marker() {
            known
        } else {
            known.up_to(next)
        };
        let acked = self.acknowledgers(next, zab, |link| link.is_open() && link.counts());
        let could_commit = quorums.is_quorum(deciding, acked);
        self.require(Rule::PromptCommit, !could_commit, || {
            format!(
                "has not committed {}, which a quorum has acknowledged",
                zxid_name(next)
            )
        })
    }

    /// After committing a reconfiguration, a leader must append another record, so that the log
    /// shows the commit.
    fn check_logged_commit(&self, zab: &Summary, quorums: &QuorumModel) -> Result<(), Violation> {
        let version = quorums.known(self.server).current;
        let may_propose = self.leads()
            && quorums.rule(version).has_weight(self.server)
            && zab.last.counter() < self.limits.counter_max;
        if !may_propose || zab.last.is_marker() || !quorums.has_changed_in_step(self.server) {
            return Ok(());
        }
        // A record that was proposed while the change was pending does not show it.
        let is_newly_committed = quorums
            .known_in_step(self.server)
            .any(|known| known.pending == Some(version));
        let is_shown = zab.last.0 != version && (!is_newly_committed || zab.last.0 > self.last);
        self.require(Rule::LoggedCommit, is_shown, || {
            format!(
                "has logged nothing since it committed the members of {}",
                zxid_name(version)
            )
        })
    }

    /// Otherwise a server could stall a learner, and then drop it for being slow.
    fn check_synchronisation(
        &self,
        link: &Link,
        zab: &Summary,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let awaits_pong = link.answered_ping.round < link.last_ping.round;
        // A voter's NEWLEADER follows the whole log, but once it has lost its vote, it may only be
        // sent committed records.
        let awaits_commit = link.began_as_voter
            && !self.votes(link, quorums)
            && (zab.committed.0..zab.last.0).contains(&link.sent);
        let owed = if link.stage == Stage::Synchronised {
            Some("UPTODATE")
        } else {
            let is_due = link.stage == Stage::CatchingUp && !awaits_pong && !awaits_commit;
            is_due.then_some("records or NEWLEADER")
        };
        self.require(Rule::PromptBroadcast, owed.is_none(), || {
            format!("owes {} {}", link.name(), owed.unwrap_or_default())
        })
    }

    fn check_stream(
        &self,
        link: &Link,
        zab: &Summary,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        // An observer master pauses between its rounds.
        let is_overdue = |(_, since): &(u64, Micros)| self.now - since > self.ping_interval();
        if !self.leads() && !link.held_back.front().is_some_and(is_overdue) {
            return Ok(());
        }
        let votes = self.votes(link, quorums);
        let must_send_upto = if votes { zab.last.0 } else { zab.committed.0 };
        let is_paced = link.unacked_bytes >= self.limits.link_window_bytes
            && link.answered_ping.round < link.last_ping.round;
        let has_records = link.sent >= must_send_upto
            || is_paced
            || link.unacked_bytes >= self.limits.backlog_bytes_min;
        let has_commit = link.committed >= zab.committed.0.min(link.sent);
        self.require(Rule::PromptBroadcast, has_records && has_commit, || {
            format!(
                "has sent {} records up to {} of {}, and the commit point {} of {}",
                link.name(),
                zxid_name(link.sent),
                zxid_name(must_send_upto),
                zxid_name(link.committed),
                zxid_name(zab.committed.0)
            )
        })
    }

    fn votes(&self, link: &Link, quorums: &QuorumModel) -> bool {
        self.leads() && quorums.voters(quorums.known(self.server)) & bit(link.peer) != 0
    }

    fn check_pings(&self, link: &Link) -> Result<(), Violation> {
        let has_ping = self.now - link.last_ping.time.max(link.stage_since) <= self.ping_interval();
        let needs_heartbeat = self.leads() && link.stage == Stage::Serving;
        let has_heartbeat = !needs_heartbeat
            || self.limits.failover_timeout.is_none_or(|timeout| {
                link.heartbeat_at
                    .is_some_and(|time| self.now - time <= timeout / 4)
            });
        self.require(Rule::PingInterval, has_ping && has_heartbeat, || {
            format!(
                "owes {} a {}",
                link.name(),
                if has_ping { "heartbeat" } else { "ping" }
            )
        })
    }

    fn check_replies(&self, link: &Link, zab: &Summary) -> Result<(), Violation> {
        let omission = if link.answered_ping.round < link.last_ping.round {
            Some("has not answered a ping")
        } else if link.stage != Stage::Serving {
            None
        } else if zab.committed.0 < link.committed {
            Some("has ignored a commit")
        } else if zab.settled && link.acked < link.sent {
            Some("has no write pending, and has not acknowledged a proposal")
        } else {
            None
        };
        self.require(Rule::PromptReply, omission.is_none(), || {
            format!("{} of {}", omission.unwrap_or_default(), link.name())
        })
    }
}
