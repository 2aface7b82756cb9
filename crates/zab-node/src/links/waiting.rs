//! Diagnoses why a server is not serving, and schedules reports for the operator.

use super::{Links, MeshPeer};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use zab_core::{Notification, Quorum, QuorumRule, ServerSet, Settings, Zab};
use zk_types::{Instant, ServerId, Standing};

/// The first and the longest interval between reports. An election takes less than the first, unless a server is missing.
const FIRST_TICKS: u32 = 5;
const LONGEST_TICKS: u32 = 300;

/// A report from a server that has not served for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waiting {
    /// For how long it has not served.
    pub waited: Duration,
    /// The unreachable members.
    pub unreachable: Vec<ServerId>,
    /// The condition for it to serve.
    pub need: Need,
}

/// The condition for a waiting server to serve.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// A new ensemble begins to serve when all of its servers run.
    AllMembers,
    /// More members must be reachable to form a majority.
    Majority {
        /// How many more.
        missing: usize,
    },
    /// Too few members have their data to form a majority, even if all unreachable ones return. One that has it must bootstrap a
    /// new ensemble ([`wal::Wal::refound`]).
    Refounding {
        /// The members with intact data.
        intact: Vec<ServerId>,
    },
    /// An election: enough servers are reachable.
    Election,
    /// A leader that this observer can reach: observers do not vote.
    Leader,
    /// This server's disk must recover; enough peers are reachable.
    Disk {
        /// For how long it has not finished a sync.
        hangs: Duration,
    },
    /// This server must receive and load its leader's snapshot.
    Snapshot,
}

/// What a server knows about its peers while it waits for them.
#[derive(Clone)]
pub(super) struct Wait {
    tick: Duration,
    /// A member counts as unreachable after this long without a notification. Servers that prepare an epoch send none.
    silence_max: Duration,
    /// A leader drops a follower whose write takes longer than this.
    sync_max: Duration,
    since: Instant,
    /// When the next report is due, and the pause after it.
    due: Instant,
    pause: Duration,
    /// The last notification of each member: when it came, and the member's voter state.
    last_seen: BTreeMap<ServerId, (Instant, Standing)>,
}

impl Wait {
    pub(super) fn new(settings: &Settings, now: Instant) -> Wait {
        let tick = settings.tick;
        let pause = tick * FIRST_TICKS;
        Wait {
            tick,
            silence_max: tick * (settings.init_limit + settings.sync_limit),
            sync_max: tick * settings.sync_limit,
            since: now,
            due: now + pause,
            pause,
            last_seen: BTreeMap::new(),
        }
    }

    /// A member sent a notification.
    pub(super) fn on_notification(
        &mut self,
        now: Instant,
        from: ServerId,
        notification: &Notification,
    ) {
        self.last_seen.insert(from, (now, notification.standing));
    }
}

impl Links {
    /// Restarts the report schedule when this server stops serving.
    pub fn on_service_ended(&mut self, now: Instant) {
        let wait = &mut self.wait;
        wait.pause = wait.tick * FIRST_TICKS;
        (wait.since, wait.due) = (now, now + wait.pause);
        wait.last_seen.clear();
    }

    /// Explains why this server does not serve, if a report is due. Call it only while the server does not serve.
    /// `sync_age` is [`crate::store::Store::sync_age`].
    pub fn report_waiting(
        &mut self,
        now: Instant,
        zab: &Zab,
        sync_age: Option<Duration>,
    ) -> Option<Waiting> {
        if self.mesh.is_empty() || now < self.wait.due {
            return None;
        }
        self.wait.due = now + self.wait.pause;
        self.wait.pause = (self.wait.pause * 2).min(self.wait.tick * LONGEST_TICKS);
        let (unreachable, mut need) = self.diagnose(now, zab);
        if matches!(need, Need::Election | Need::Leader)
            && let Some(hangs) = sync_age.filter(|age| *age > self.wait.sync_max)
        {
            need = Need::Disk { hangs };
        }
        Some(Waiting {
            waited: now.since(self.wait.since),
            unreachable,
            need,
        })
    }

    /// The unreachable members, and what would let this server serve.
    fn diagnose(&self, now: Instant, zab: &Zab) -> (Vec<ServerId>, Need) {
        if self.observes() {
            let is_away = |(_, peer): &(&ServerId, &MeshPeer)| !peer.is_reached;
            let unreachable = self.mesh.iter().filter(is_away);
            return (unreachable.map(|(id, _)| *id).collect(), Need::Leader);
        }
        let standing_of = |id: ServerId| {
            let (at, standing) = *self.wait.last_seen.get(&id)?;
            let is_there = self.mesh[&id].is_reached && now.since(at) <= self.wait.silence_max;
            is_there.then_some(standing)
        };
        let others = self.mesh.keys().map(|id| (*id, standing_of(*id)));
        let (reached, unreachable): (Vec<_>, Vec<_>) =
            others.partition(|(_, standing)| standing.is_some());
        let unreachable: Vec<ServerId> = unreachable.into_iter().map(|(id, _)| id).collect();
        let own = (self.me, Some(zab.summary().standing));
        let reached: Vec<_> = reached.into_iter().chain([own]).collect();
        let need = need(&reached, &unreachable, zab.quorum());
        (unreachable, need)
    }
}

/// The event after which the server can serve, given the members it reaches.
fn need(
    reached: &[(ServerId, Option<Standing>)],
    unreachable: &[ServerId],
    quorum: &QuorumRule,
) -> Need {
    let have = |wanted| {
        let all = reached
            .iter()
            .filter(move |(_, standing)| *standing == Some(wanted));
        all.map(|(id, _)| *id)
    };
    if have(Standing::Fresh).count() == reached.len() {
        return if unreachable.is_empty() {
            Need::Election
        } else {
            Need::AllMembers
        };
    }
    let mut intact: Vec<ServerId> = have(Standing::Member).collect();
    intact.sort_unstable();
    let mut present: ServerSet = intact.iter().copied().collect();
    if quorum.is_quorum(present) {
        return Need::Election;
    }
    for (missing, id) in (1..).zip(unreachable) {
        present.insert(*id);
        if quorum.is_quorum(present) {
            return Need::Majority { missing };
        }
    }
    // Half of the voters suffice once the others are present, even without their data.
    match unreachable.len() {
        _ if !quorum.meets_every_quorum(present) => Need::Refounding { intact },
        0 => Need::Election,
        missing => Need::Majority { missing },
    }
}
