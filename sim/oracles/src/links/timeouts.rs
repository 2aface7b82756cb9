//! Checks that no server waits for a peer, a quorum or its own disk for longer than
//! `zab/timers.md` §10 allows.

use super::link::{Opening, Stage};
use super::{Link, Links};
use crate::quorum_model::QuorumModel;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::{Micros, SECOND};
use zab_core::{Phase, Role, Summary};
use zk_types::{Standing, Zxid};

/// The longest pause before a leader is dialled again, with its jitter.
const DIAL_PAUSE_MAX: Micros = SECOND * 5 / 4;

/// A time in which no record became durable on a leader's disk, although some were waiting.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    durable: Zxid,
    since: Micros,
    /// The last record, and the time, by which the leader must have noticed the stall.
    noticed: Option<(Zxid, Micros)>,
    /// Since when the leader has had reason to step down.
    overdue_since: Option<Micros>,
}

impl Links {
    pub(super) fn check_timeouts(
        &mut self,
        zab: &Summary,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let open_links = self.links.iter().filter(|link| link.is_open());
        for link in open_links.filter(|link| link.has_epoch) {
            if !link.is_learner() {
                self.check_silent_leader(link)?;
            } else if zab.phase == Phase::Broadcast {
                self.check_silent_learner(link)?;
            }
        }
        if self.began_as_member && zab.standing == Standing::Member {
            self.check_first_contact()?;
        } else if matches!(self.role, Role::FollowingPrepare { .. }) {
            Rule::SilentLeader
                .excused("because a server without a vote waits longer for its leader");
        }
        let mut init = self.limits.init_timeout;
        if self.has_failed_term {
            init = init.max(3 * self.limits.sync_timeout);
        }
        let (since, limit) = match (self.role, self.synchronising_since) {
            (Role::Leading { .. }, _) => {
                self.check_stalled_disk(zab)?;
                return self.check_leader(quorums);
            }
            (Role::LeadingPrepare { .. }, Some(since)) => (since, init),
            // The timer restarts when the epoch is chosen, and for each learner that turns out to
            // be ahead.
            (Role::LeadingPrepare { .. }, None) => {
                let progress = self.learners().map(|link| link.progress_at);
                self.discovery_at = progress.fold(self.discovery_at, Micros::max);
                (self.role_since.max(self.discovery_at), init)
            }
            (Role::Looking | Role::FollowingPrepare { .. } | Role::Following { .. }, _) => {
                return Ok(());
            }
        };
        self.check_wait(Rule::EpochTimeout, since, limit, || {
            "a quorum to join its epoch".to_owned()
        })
    }

    /// Until there is an epoch, members have short timeouts, because an election costs less than
    /// waiting for a dead server. They grow only with failed attempts.
    fn check_first_contact(&self) -> Result<(), Violation> {
        let init = self.limits.init_timeout;
        let dial_timeout = self.limits.tick.max(SECOND).min(init);
        let timeout = |dials: Micros| match self.has_failed_term {
            true => init,
            false => init.min(dials * dial_timeout),
        };
        match self.role {
            Role::LeadingPrepare { epoch: None } => {
                self.check_wait(Rule::EpochTimeout, self.role_since, timeout(2), || {
                    "a quorum to connect".to_owned()
                })
            }
            Role::FollowingPrepare { leader } => {
                let links = self
                    .links
                    .iter()
                    .filter(|it| it.opening == Opening::DialledToLearn && it.is_open());
                let (since, limit) = match links.max_by_key(|it| it.has_epoch) {
                    Some(link) if link.has_epoch => return Ok(()),
                    Some(link) => (link.stage_since.max(self.role_since), timeout(3)),
                    // A process that is paused during its back-off dials late.
                    None if self.has_failed_term => match self.first_dial {
                        Some(at) => (at, dial_timeout),
                        None => (self.role_since, DIAL_PAUSE_MAX + dial_timeout),
                    },
                    None => (self.role_since, dial_timeout),
                };
                self.check_wait(Rule::SilentLeader, since, limit, || {
                    format!("s{leader} to answer")
                })
            }
            Role::Looking
            | Role::LeadingPrepare { .. }
            | Role::Leading { .. }
            | Role::Following { .. } => Ok(()),
        }
    }

    fn check_silent_leader(&self, link: &Link) -> Result<(), Violation> {
        let (init, sync) = (self.limits.init_timeout, self.limits.sync_timeout);
        let limit = if link.stage == Stage::Serving {
            sync
        } else {
            init.max(sync)
        };
        self.check_wait(Rule::SilentLeader, link.read_at, limit, || {
            format!("a message from {}", link.name())
        })
    }

    fn check_silent_learner(&self, link: &Link) -> Result<(), Violation> {
        // A limit that has just begun to apply is not enforced before the next round.
        if self.now - link.stage_since.max(self.role_since) <= self.ping_interval() {
            return Ok(());
        }
        let limit = self.silence_limit(link) + self.ping_interval();
        if self.now - link.read_at > limit
            && self.is_excused_by_callback(Rule::SilentLearner, limit)
        {
            return Ok(());
        }
        self.check_wait(Rule::SilentLearner, link.read_at, limit, || {
            format!("a message from {}", link.name())
        })?;
        let (since, limit) = match (link.stage, link.unacked.front()) {
            (Stage::Synchronised | Stage::Serving, Some(oldest)) => (
                oldest.time.max(link.acked_at),
                self.disk_timeout() + self.ping_interval(),
            ),
            (Stage::Announced, _) => (link.stage_since, limit + self.limits.sync_timeout),
            _ => return Ok(()),
        };
        self.check_wait(Rule::SlowLearner, since, limit, || {
            format!("an ACK from {}", link.name())
        })
    }

    fn check_leader(&mut self, quorums: &QuorumModel) -> Result<(), Violation> {
        let (known, sync) = (quorums.known(self.server), self.limits.sync_timeout);
        let following = self.with_learners(|link| link.is_open() && link.counts());
        let lacking_since = |since: Option<Micros>, has_quorum: bool| {
            (!has_quorum).then(|| since.unwrap_or(self.now))
        };
        self.no_quorum_since = lacking_since(
            self.no_quorum_since,
            quorums.rule(known.current).is_quorum(following),
        );
        self.no_joint_quorum_since = lacking_since(
            self.no_joint_quorum_since,
            quorums.is_quorum(known, following),
        );
        // Promoted observers get `syncLimit` to move over from their observer masters.
        for (since, limit) in [
            (self.no_quorum_since, 0),
            (self.no_joint_quorum_since, sync),
        ] {
            if let Some(since) = since {
                self.check_wait(
                    Rule::CheckQuorum,
                    since,
                    limit + self.ping_interval(),
                    || "a quorum of followers".to_owned(),
                )?;
            }
        }
        let Some(&since) = self.locked_out.values().min() else {
            return Ok(());
        };
        // A timer that is set while another one is handled fires in the next step.
        let deadline = since.max(self.role_since + sync);
        self.require(Rule::NoLockout, self.now <= deadline, || {
            "keeps its epoch, although a server has promised a later one".to_owned()
        })
    }

    /// How long a record may take to reach a disk.
    fn disk_timeout(&self) -> Micros {
        3 * self.limits.sync_timeout
    }

    /// A leader must step down if its disk stalls for too long while the followers commit without
    /// it.
    fn check_stalled_disk(&mut self, zab: &Summary) -> Result<(), Violation> {
        self.stall.take_if(|stall| stall.durable != zab.durable);
        if zab.durable == zab.last {
            return Ok(());
        }
        let (now, round, timeout) = (self.now, self.ping_interval(), self.disk_timeout());
        let stall = self.stall.get_or_insert(Stall {
            durable: zab.durable,
            since: now,
            noticed: None,
            overdue_since: None,
        });
        if now - stall.since <= round {
            return Ok(());
        }
        let (awaited, noticed_at) = *stall.noticed.get_or_insert((zab.last, now));
        if zab.committed < awaited {
            return Ok(());
        }
        let is_in_time =
            now - noticed_at <= timeout || now - *stall.overdue_since.get_or_insert(now) <= round;
        let ms = (now - stall.since) / 1_000;
        self.require(Rule::StalledLeader, is_in_time, || {
            format!("still leads, and its disk has been stalled for {ms} ms")
        })
    }

    /// Checks that a wait is within `limit`. Waits below half the limit are left out of the rule's
    /// statistics.
    fn check_wait(
        &self,
        rule: Rule,
        since: Micros,
        limit: Micros,
        awaited: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        let waited = self.now - since;
        if waited <= limit / 2 {
            return Ok(());
        }
        self.require(rule, waited <= limit, || {
            format!(
                "has waited {} ms for {}; the limit is {} ms",
                waited / 1_000,
                awaited(),
                limit / 1_000
            )
        })
    }

    pub(super) fn silence_limit(&self, link: &Link) -> Micros {
        if link.is_synchronised() {
            self.limits.sync_timeout
        } else {
            self.limits.init_timeout
        }
    }

    /// The interval at which a server pings and checks its learners.
    pub(super) fn ping_interval(&self) -> Micros {
        self.limits.tick / 2
    }
}
