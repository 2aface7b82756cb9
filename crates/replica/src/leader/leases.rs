//! Confirms the servers' lease renewals, and carries the activity table from one leader to the next. Source: `zab.md` §15.1, §15.2.
//!
//! The leader sends the table's changes to its learners, and then pings them. Links are FIFO, so a quorum of pongs proves both that
//! this server still leads, and that every later quorum includes a server that has received the changes. No disk is involved.

use super::{Effect, Leader, Term};
use crate::activity::{ActivityTable, LeaderTime, Version, leader_time};
use crate::envelope::Origin;
use crate::messages::{FromLeader, Renewal};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::mem;
use session::{Liveness, Touches};
use zab_core::{LinkId, Quorum, ServerSet, Zab};
use zk_types::{Epoch, Instant, ServerId, mutant};

#[derive(Clone)]
pub(super) struct Leases {
    epoch: Epoch,
    term_start: LeaderTime,
    /// The sessions whose entries have changed since the last round.
    pub(super) changed: Touches,
    /// The links that were sent the whole table, and all changes since.
    links: Vec<LinkId>,
    /// The renewals that have arrived since the last round began.
    requests: Vec<Origin>,
    rounds: VecDeque<Round>,
    /// `None` once a table has been inherited.
    handover: Option<Handover>,
}

#[derive(Clone)]
struct Round {
    /// A quorum must answer this ping round, or a later one.
    ping: u64,
    began: LeaderTime,
    requests: Vec<Origin>,
}

/// The tables of earlier leaders that the servers have sent.
#[derive(Clone)]
struct Handover {
    senders: BTreeSet<ServerId>,
    newest: ActivityTable,
}

impl Leases {
    pub(super) fn new(epoch: Epoch, now: Instant) -> Self {
        Leases {
            epoch,
            term_start: leader_time(now),
            changed: Touches::new(),
            links: Vec::new(),
            requests: Vec::new(),
            rounds: VecDeque::new(),
            handover: Some(Handover {
                senders: BTreeSet::new(),
                newest: ActivityTable::default(),
            }),
        }
    }
}

impl Term {
    pub(super) fn on_renewal(&mut self, origin: Origin, renewal: Renewal, now: Instant) {
        let reported_at = renewal.has_clients.then_some(leader_time(now));
        self.activity.reports.insert(origin.server, reported_at);
        let leases = &mut self.leases;
        leases.requests.push(origin);
        if let (Some(handover), Some(table)) = (&mut leases.handover, renewal.table)
            && table.version.is_some_and(|it| it.epoch < leases.epoch)
        {
            handover.senders.insert(origin.server);
            if table.version > handover.newest.version {
                handover.newest = table;
            }
        }
    }

    /// Continues the earlier timeouts once a quorum has sent its tables.
    fn inherit_activity(&mut self, zab: &Zab) {
        let is_complete = |handover: &mut Handover| {
            let (voters, senders) = (zab.quorum().voters(), handover.senders.iter().copied());
            zab.quorum()
                .is_quorum(senders.filter(|id| voters.contains(*id)).collect())
        };
        if let Some(handover) = self.leases.handover.take_if(is_complete) {
            let term_start = self.leases.term_start;
            mutant!(
                "election-restarts-timeouts",
                self.activity.inherit(&handover.newest, term_start),
                ()
            );
            self.reschedule_all();
        }
    }

    /// A quorum has answered a round. Rounds begin twice per tick, so a longer gap means that this leader was paused.
    fn on_round_confirmed(&mut self, began: LeaderTime) {
        if began - self.activity.as_of > self.grace_micros {
            self.activity.discount_outage(began);
            self.reschedule_all();
        }
        self.activity.as_of = self.activity.as_of.max(began);
    }
}

impl Leader {
    /// The table that this server last had as a leader or received as a learner.
    pub(crate) fn last_activity(&self) -> &ActivityTable {
        &self.last_activity
    }

    pub(crate) fn last_activity_mut(&mut self) -> &mut ActivityTable {
        &mut self.last_activity
    }

    #[inline]
    pub(crate) fn has_renewals(&self) -> bool {
        let leases = self.term.as_ref().map(|term| &term.leases);
        leases.is_some_and(|leases| !leases.requests.is_empty() || !leases.rounds.is_empty())
    }

    /// Sends the table's changes and a ping, if there are new requests or new learners.
    pub(crate) fn begin_lease_round(&mut self, now: Instant, zab: &Zab) {
        let Some(term) = &mut self.term else {
            return;
        };
        let learners = zab.synced_learners(0);
        let known = &term.leases.links;
        let has_new_link = learners.iter().any(|it| !known.contains(&it.link));
        if term.leases.requests.is_empty() && !has_new_link {
            return;
        }
        term.inherit_activity(zab);
        let (leases, table) = (&mut term.leases, &mut term.activity);
        let ping = zab.next_ping_round();
        table.version = Some(Version {
            epoch: leases.epoch,
            round: ping,
        });
        // After a pause, this server may have been without a quorum for a long time.
        if leases.rounds.is_empty() && leader_time(now) - table.as_of <= term.grace_micros {
            table.as_of = leader_time(now);
        }
        let is_live = |session: &_| term.expiry.liveness(*session) == Liveness::Live;
        let changes = table.excerpt(leases.changed.take().into_iter().filter(is_live));
        for learner in &learners {
            let message = match leases.links.contains(&learner.link) {
                true => FromLeader::ActivityChanges(changes.clone()),
                false => FromLeader::Activity(table.clone()),
            };
            self.effects
                .push_back(Effect::SendDirectly(learner.server, message));
        }
        self.effects.push_back(Effect::PingLearners);
        leases.links = learners.iter().map(|learner| learner.link).collect();
        if has_new_link {
            // The new learner may have answered earlier pings without having the table.
            for round in &mut leases.rounds {
                round.ping = ping;
            }
        }
        leases.rounds.push_back(Round {
            ping,
            began: leader_time(now),
            requests: mem::take(&mut leases.requests),
        });
    }

    /// Answers the renewals whose round a quorum has completed.
    pub(crate) fn finish_lease_rounds(&mut self, zab: &Zab) {
        let Some(term) = &mut self.term else {
            return;
        };
        while let Some(round) = term.leases.rounds.front() {
            let learners = zab.synced_learners(round.ping).into_iter();
            let counted = learners.filter(|it| it.counted && term.leases.links.contains(&it.link));
            let mut answered: ServerSet = counted.map(|learner| learner.server).collect();
            answered.insert(self.config.me);
            if !zab.quorum().is_quorum(answered) {
                return;
            }
            for &Origin { server, tag } in &round.requests {
                self.effects
                    .push_back(Effect::Send(server, FromLeader::Renewed { tag }));
            }
            term.on_round_confirmed(round.began);
            term.leases.rounds.pop_front();
        }
    }
}
