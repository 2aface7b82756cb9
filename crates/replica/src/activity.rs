//! The *activity table* says when each session was last active. The leader copies it to its learners, so that its successor can
//! continue the timeouts. Source: `zab.md` §15.2.

use alloc::collections::BTreeMap;
use serde::{Deserialize, Serialize};
use zk_types::{Epoch, Instant, ServerId, SessionId};

/// Microseconds on the clock of the table's leader. Inherited times can be negative.
pub(crate) type LeaderTime = i64;

pub(crate) fn leader_time(now: Instant) -> LeaderTime {
    now.as_micros().cast_signed()
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ActivityTable {
    /// `None` if this server has no table.
    pub(crate) version: Option<Version>,
    /// When the leader last had a quorum. Later silence does not count.
    pub(crate) as_of: LeaderTime,
    /// When each server last reported; `None` if it had no clients.
    pub(crate) reports: BTreeMap<ServerId, Option<LeaderTime>>,
    pub(crate) sessions: BTreeMap<SessionId, Activity>,
}

/// A later version includes every confirmed renewal of an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) epoch: Epoch,
    /// The ping round that followed this version.
    pub(crate) round: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Activity {
    pub(crate) at: LeaderTime,
    pub(crate) timeout_ms: i32,
    /// The server that reported the activity; `None` if the leader only assumes it.
    pub(crate) server: Option<ServerId>,
}

impl Activity {
    pub(crate) fn timeout_micros(&self) -> i64 {
        i64::from(self.timeout_ms) * 1_000
    }
}

impl ActivityTable {
    /// A copy with only these sessions, for [`ActivityTable::update`].
    pub(crate) fn excerpt(&self, sessions: impl Iterator<Item = SessionId>) -> ActivityTable {
        let entry = |id| Some((id, *self.sessions.get(&id)?));
        ActivityTable {
            version: self.version,
            as_of: self.as_of,
            reports: self.reports.clone(),
            sessions: sessions.filter_map(entry).collect(),
        }
    }

    pub(crate) fn update(&mut self, changes: ActivityTable) {
        self.version = changes.version;
        self.as_of = changes.as_of;
        self.reports = changes.reports;
        self.sessions.extend(changes.sessions);
    }

    /// Takes the time from `as_of` to `end` out of every session's silence.
    pub(crate) fn discount_outage(&mut self, end: LeaderTime) {
        let outage = end - self.as_of;
        let sessions = self.sessions.values_mut().map(|activity| &mut activity.at);
        for at in sessions
            .chain(self.reports.values_mut().flatten())
            .filter(|at| **at < end)
        {
            *at = end.min(*at + outage);
        }
    }

    /// Continues the timeouts of an earlier leader's table at `term_start`. Reports from this term take precedence.
    pub(crate) fn inherit(&mut self, earlier: &ActivityTable, term_start: LeaderTime) {
        let convert = |at: LeaderTime| term_start - earlier.as_of.saturating_sub(at).max(0);
        for (server, at) in &earlier.reports {
            self.reports.entry(*server).or_insert(at.map(convert));
        }
        for (id, inherited) in &earlier.sessions {
            if let Some(own) = self.sessions.get_mut(id) {
                own.timeout_ms = own.timeout_ms.max(inherited.timeout_ms);
                if own.server.is_none() {
                    own.at = convert(inherited.at);
                    own.server = inherited.server;
                }
            }
        }
    }
}
