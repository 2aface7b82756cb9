//! Notices and reports that this node has paused, and times its digests.
//!
//! A node has no clock of its own. It learns how long a step took from the time of the next one,
//! and asks for that step at once after work that can grow with the state.

use super::{Node, Notice, StateMachine};
use core::time::Duration;
use zab_core::Role;
use zk_types::Instant;

/// How soon a node asks for the step that times its work. Not zero, so that a clock which stands
/// still causes no loop.
const TIMING_DELAY: Duration = Duration::from_millis(1);

/// Within this time after a report, only a pause that is half as long again is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// What a node was doing during a [`Notice::Paused`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Activity {
    /// Applying commands, or waiting for the shell to run reads.
    Commands,
    /// Saving a snapshot, or reading it back.
    Snapshot,
    /// Restoring the leader's snapshot, or dropping the state that it replaces.
    Install,
    /// Taking a digest, to compare it with those of other nodes.
    Comparison,
    /// Nothing that the node knows of: the shell or the machine held it up.
    Other,
}

#[derive(Default)]
pub(super) struct Pauses {
    /// The work of the last step; `None` directly after the start.
    pub(super) activity: Option<Activity>,
    /// Half of the time after which a silent leader is replaced.
    shortest: Duration,
    /// The last report, and the pause that it gave.
    reported: Option<(Instant, Duration)>,
    /// The pauses since that report.
    omitted: u64,
}

impl Pauses {
    pub(super) fn new(protocol: &zab_core::Settings) -> Pauses {
        let timeout = protocol.failover_timeout_in_effect();
        Pauses {
            shortest: timeout.unwrap_or(protocol.tick * protocol.sync_limit) / 2,
            ..Pauses::default()
        }
    }

    /// When to time the work of the step at `now`, unless that work is usually short.
    pub(super) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        match self.activity? {
            Activity::Snapshot | Activity::Install | Activity::Comparison => {
                Some(now + TIMING_DELAY)
            }
            Activity::Commands | Activity::Other => None,
        }
    }

    /// Counts a pause. If it is to be reported, returns how many before it were not.
    fn count(&mut self, now: Instant, duration: Duration) -> Option<u64> {
        let is_news = |(at, last)| now.since(at) >= REPORT_INTERVAL || duration > last * 3 / 2;
        if !self.reported.is_none_or(is_news) {
            self.omitted += 1;
            return None;
        }
        self.reported = Some((now, duration));
        Some(core::mem::take(&mut self.omitted))
    }
}

impl<M: StateMachine> Node<M> {
    #[inline]
    pub(super) fn advance_clock(&mut self, now: Instant) {
        if now != self.now {
            let passed = now.since(self.now);
            if passed >= self.pauses.shortest {
                self.check_for_pause(now);
            }
            if self.pauses.activity == Some(Activity::Comparison) {
                self.on_digest_timed(passed);
            }
            (self.now, self.pauses.activity) = (now, None);
        }
        self.pauses.activity.get_or_insert(Activity::Other);
    }

    /// Reports a pause that ends at `now`, if there was one.
    fn check_for_pause(&mut self, now: Instant) {
        // The shell may have slept until the deadline.
        let Some(deadline) = self.next_deadline() else {
            return;
        };
        let is_timed = self.pauses.next_deadline(self.now).is_some();
        let duration = now.since(if is_timed {
            self.now
        } else {
            deadline.max(self.now)
        });
        // A node that has no leader and no work keeps nobody waiting.
        let is_idle = self.role == Role::Looking && self.pauses.activity == Some(Activity::Other);
        if duration < self.pauses.shortest || is_idle || self.is_stopped || self.is_sole_voter() {
            return;
        }
        self.links.on_own_pause(duration);
        self.clock.on_pause(now + self.settings.peer_timeout);
        if let Some(activity) = self.pauses.activity
            && let Some(omitted) = self.pauses.count(now, duration)
        {
            self.notify(Notice::Paused {
                duration,
                activity,
                peer_timeout: self.settings.peer_timeout,
                omitted,
            });
        }
    }

    /// No pause costs a sole voter its role.
    pub(super) fn is_sole_voter(&self) -> bool {
        let voters = self.zab.members().voters().map(|(id, _)| id);
        voters.eq([self.settings.me])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_counts_the_pauses_that_were_left_out() {
        let (mut pauses, second) = (Pauses::default(), Duration::from_secs(1));
        let reports =
            [0, 1, 2, 60, 120].map(|at| pauses.count(Instant::ZERO + second * at, second));
        assert_eq!(reports, [Some(0), None, None, Some(2), Some(0)]);
    }
}
