//! Checks a server's limits on memory, snapshot transfers and connection attempts (`zab/details.md`
//! §8.4, `zab/timers.md` §18). The *backlog* is the records that a learner has not acknowledged;
//! the *window* is the recent log kept in memory.

use super::link::{Queued, Stage};
use super::{Link, Links};
use crate::quorum_model::{QuorumModel, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_environment::{Micros, Port, SECOND};
use sim_script::names::server_name;
use zab_core::{Phase, Summary};
use zk_types::Zxid;

/// Pauses that double from 20 ms allow nine dials per second and address. Without the doubling
/// there are fifty.
const DIALS_PER_SECOND_MAX: u32 = 25;

/// For a lagging learner, a server may keep this many windows, or the size of its snapshot.
const PINNED_WINDOWS_MAX: usize = 16;

/// The dials of one port within one second.
#[derive(Clone, Copy, Default)]
pub(super) struct Dials {
    since: Micros,
    count: u32,
}

impl Links {
    /// The limit may be exceeded by one record, so that a record of any size can be sent.
    pub(super) fn check_backlog(&self, link: &Link) -> Result<(), Violation> {
        let (bytes, limit) = (link.unacked_bytes, self.limits.backlog_bytes);
        if bytes < limit / 2 {
            return Ok(());
        }
        self.require(Rule::LearnerBacklog, bytes < limit, || {
            format!(
                "sends {} a record with {bytes} bytes unacknowledged; the limit is {limit}",
                link.name()
            )
        })
    }

    pub(super) fn check_transfers(
        &self,
        link: &Link,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let observes = |link: &Link| !quorums.had_vote(self.server, link.peer);
        let others = self.with_learners(|other| {
            other.is_open() && other.stage == Stage::Transfer && observes(other)
        });
        let others = (others & !bit(self.server) & !bit(link.peer)).count_ones() as usize;
        if !observes(link) {
            return Ok(());
        }
        let has_slot = others < self.limits.observer_snapshots;
        self.require(Rule::SnapshotTransfers, has_slot, || {
            format!(
                "sends {} a snapshot while {others} other observers receive one",
                link.name()
            )
        })
    }

    /// Queued observers are retried twice per tick. One that the `newest` snapshot does not help
    /// may wait for another.
    pub(crate) fn check_queue(
        &mut self,
        zab: &Summary,
        newest: Option<Zxid>,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        let server = self.server;
        let is_at = |link: &Link, stage| {
            link.stage == stage
                && link.is_learner()
                && link.is_open()
                && !quorums.had_vote(server, link.peer)
        };
        let transfers = self.links.iter().filter(|it| is_at(it, Stage::Transfer));
        let is_full = transfers.count() >= self.limits.observer_snapshots;
        let newest = newest.filter(|zxid| *zxid >= zab.window_start);
        for link in &mut self.links {
            let is_queued = is_at(link, Stage::AwaitsPlan) && (link.queued.is_some() || is_full);
            let has_turn = !is_full && newest.is_some_and(|it| it.0 > link.sent);
            let since = link.queued.and_then(|it| it.turn_since).unwrap_or(self.now);
            let turn_since = has_turn.then_some(since);
            link.queued = is_queued.then_some(Queued { turn_since });
        }
        for link in self.links.iter().filter(|_| self.step.is_complete) {
            let Some(since) = link.queued.and_then(|it| it.turn_since) else {
                continue;
            };
            let waited = self.now - since;
            self.require(Rule::ObserverTurn, waited <= self.limits.tick, || {
                let (name, ms) = (link.name(), waited / 1_000);
                format!("keeps {name} queued, although a slot has been free for {ms} ms")
            })?;
        }
        Ok(())
    }

    /// `snapshot_bytes` is the size of the server's newest snapshot.
    pub(crate) fn check_window(
        &mut self,
        zab: &Summary,
        snapshot_bytes: usize,
    ) -> Result<(), Violation> {
        if self.pinned_bytes_max > 0 || self.learners().any(|link| link.has_epoch) {
            let pinned = snapshot_bytes.max(PINNED_WINDOWS_MAX * self.limits.window_bytes);
            self.pinned_bytes_max = self.pinned_bytes_max.max(pinned);
        }
        if !self.step.is_complete {
            return Ok(());
        }
        self.check_window_within(zab, self.limits.window_bytes.max(self.pinned_bytes_max))
    }

    /// Once every learner has caught up, a server keeps nothing for them.
    pub(crate) fn check_idle_window(&self, zab: &Summary) -> Result<(), Violation> {
        self.check_window_within(zab, self.limits.window_bytes)
    }

    fn check_window_within(&self, zab: &Summary, limit: usize) -> Result<(), Violation> {
        let is_applied = zab.phase == Phase::Broadcast && zab.settled && zab.delivered == zab.last;
        let bytes = zab.window_bytes;
        if bytes < limit / 2 || !is_applied {
            return Ok(());
        }
        self.require(Rule::LogWindow, bytes <= limit, || {
            format!("keeps {bytes} bytes of applied records in memory; the limit is {limit}")
        })
    }

    pub(super) fn check_counter(&self, zab: &Summary) -> Result<(), Violation> {
        let (counter, limit) = (zab.last.counter(), self.limits.counter_max);
        if !self.leads() || counter < limit {
            return Ok(());
        }
        self.require(Rule::CounterLimit, counter == limit, || {
            format!("proposes counter {counter}; the last one is {limit}")
        })
    }

    pub(crate) fn check_dial(&mut self, peer: usize, port: Port) -> Result<(), Violation> {
        if port == Port::Quorum {
            self.first_dial.get_or_insert(self.now);
        }
        let dials = self.dials.entry((peer, port == Port::Quorum)).or_default();
        if dials.count == 0 || self.now - dials.since > SECOND {
            *dials = Dials {
                since: self.now,
                count: 1,
            };
            return Ok(());
        }
        dials.count += 1;
        let count = dials.count;
        self.require(Rule::DialBackOff, count <= DIALS_PER_SECOND_MAX, || {
            format!("dials {} {count} times within a second", server_name(peer))
        })
    }
}
