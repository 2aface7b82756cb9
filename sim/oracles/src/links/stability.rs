//! Checks that a leader steps down, or a server closes a quorum link, only for a cause in
//! `zab/details.md` §4.1, or `zab/timers.md` §10 and §18.

use super::link::{ClosedBy, Stage};
use super::{Link, Links};
use crate::ledger::Ledger;
use crate::quorum_model::{QuorumModel, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::{Micros, SECOND};
use zab_core::{Phase, Role, Summary};
use zk_types::Standing;

impl Links {
    pub(super) fn check_stability(
        &self,
        zab: &Summary,
        quorums: &QuorumModel,
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        if self.step.has_reported_cause {
            return Ok(());
        }
        if let Some(since) = self.step.ended_term {
            return self.check_step_down(since, zab, quorums, ledger);
        }
        let still_serves = zab.phase == Phase::Broadcast && self.role_since < self.now;
        let is_dropped = |link: &&Link| {
            link.closed_by == Some(ClosedBy::Server) && link.stage > Stage::Discovery
        };
        for link in self.links.iter().filter(is_dropped) {
            let has_cause = if link.is_learner() {
                !still_serves || self.may_drop_learner(link, zab, ledger)
            } else {
                self.may_leave_leader(link, zab)
            };
            if !has_cause && self.may_be_reconfigured(link, quorums) {
                Rule::StableLink.excused("because the server's members changed in this step");
            } else if has_cause || !self.is_excused_by_impostor(Rule::StableLink) {
                self.require(Rule::StableLink, has_cause, || {
                    format!(
                        "closes its link to {}, {} ms after the last message",
                        link.name(),
                        (self.now - link.message_at) / 1_000
                    )
                })?;
            }
        }
        Ok(())
    }

    /// A change of the members is no reason to separate two servers that both keep their votes.
    fn may_be_reconfigured(&self, link: &Link, quorums: &QuorumModel) -> bool {
        let mut rules = quorums
            .known_in_step(self.server)
            .flat_map(|known| quorums.rules_known(known));
        quorums.has_changed_in_step(self.server)
            && rules.any(|rule| !rule.has_weight(self.server) || !rule.has_weight(link.peer))
    }

    /// Whether a learner has really told this leader of a later epoch. An impostor may have.
    pub(super) fn is_locked_out(&self, peer: usize) -> bool {
        let Role::Leading { epoch } = self.role else {
            return false;
        };
        !self.impostors.is_empty()
            || self
                .learners()
                .any(|link| link.peer == peer && link.accepted > epoch.0)
    }

    fn check_step_down(
        &self,
        term_since: Micros,
        zab: &Summary,
        quorums: &QuorumModel,
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        let is_linked = |link: &Link| {
            link.closed_by != Some(ClosedBy::Peer) && !self.may_drop_learner(link, zab, ledger)
        };
        let following = self.with_learners(|link| link.counts() && is_linked(link));
        let lacks_quorum = quorums
            .known_in_step(self.server)
            .any(|known| !quorums.is_quorum(known, following));
        let in_force = quorums.rule(quorums.known(self.server).current);
        let is_isolated = self.limits.failover_timeout.is_some_and(|timeout| {
            let active = self.with_learners(|link| {
                // A peer becomes a learner with FOLLOWERINFO.
                is_linked(link)
                    && link.has_sent_follower_info()
                    && self.now - link.message_at < timeout * 3 / 2
            });
            // One heartbeat is not enough: a quorum must have been silent at the previous one too.
            let active_before = self.with_learners(|link| {
                is_linked(link)
                    && self.now - link.message_at < timeout * 7 / 4
                    && self.now - link.resumed_at > timeout * 2
            });
            in_force.is_quorum(!active) && in_force.is_quorum(!active_before)
        });
        // A learner that has accepted a later epoch cannot join until this leader steps down.
        let ends_lockout =
            !self.locked_out.is_empty() && self.now >= term_since + self.limits.sync_timeout;
        if lacks_quorum {
            Rule::CheckQuorum.checked();
        }
        if ends_lockout {
            Rule::NoLockout.checked();
        }
        let has_cause = lacks_quorum
            || is_isolated
            || ends_lockout
            || !in_force.has_weight(self.server)
            || zab.last.counter() >= self.limits.counter_max
            || self.has_slow_disk();
        let (rule, span) = (
            Rule::JustifiedStepDown,
            2 * self.limits.failover_timeout.unwrap_or(0),
        );
        if !has_cause
            && (self.is_excused_by_impostor(rule) || self.is_excused_by_callback(rule, span))
        {
            return Ok(());
        }
        self.require(Rule::JustifiedStepDown, has_cause, || {
            format!(
                "steps down, although it has the quorum [{}]",
                names(following)
            )
        })
    }

    fn may_drop_learner(&self, link: &Link, zab: &Summary, ledger: &Ledger) -> bool {
        let (init, sync) = (self.limits.init_timeout, self.limits.sync_timeout);
        let is_slow = if link.is_synchronised() {
            // It has not acknowledged a record, or its link has had no room for a committed one.
            let unacked = link.unacked.front().map(|oldest| oldest.time);
            let held_back = link.held_back.front().map(|(_, since)| *since);
            let mut waits = unacked.into_iter().chain(held_back);
            waits.any(|since| self.now - since > sync)
        } else {
            self.now - link.progress_at > init + sync
        };
        let is_replaced = self
            .learners()
            .any(|other| other.peer == link.peer && other.conn != link.conn);
        is_slow
            || is_replaced
            || self.was_unnamed(link.peer)
            || self.has_left_window(link, zab, ledger)
            || self.now - link.message_at > self.silence_limit(link)
    }

    fn may_leave_leader(&self, link: &Link, zab: &Summary) -> bool {
        // The timer keeps its length until the next message arrives.
        let limit = if link.stage == Stage::Synchronised {
            self.limits.init_timeout.min(self.limits.sync_timeout)
        } else {
            self.silence_limit(link)
        };
        self.now - link.message_at >= limit
            || self.standing != Some(zab.standing) && zab.standing != Standing::Member
    }

    fn has_slow_disk(&self) -> bool {
        self.disk_wait.longest(self.now) > SECOND.min(self.limits.sync_timeout)
    }
}
