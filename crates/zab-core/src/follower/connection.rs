//! Connects to the leader, with exponential backoff and a short timeout: an election costs less
//! than waiting for a dead server.

use crate::context::Context;
use crate::follower::{Follower, NO_LINK, Stage};
use crate::interface::LinkId;
use crate::io::Output;
use crate::setbacks::Event;
use crate::timers::Timer;
use crate::transition::Next;
use core::time::Duration;
use zk_types::{Instant, mutant};

/// The bounds of the backoff after a refused connection.
pub(super) const REDIAL_MIN: Duration = Duration::from_millis(20);
const REDIAL_MAX: Duration = Duration::from_millis(200);

/// Consecutive failed terms after which dialling is delayed.
const FAILURES_BEFORE_BACKOFF: u32 = 2;

/// The longest dial delay. It is also capped at a quarter of `init_limit`, or the leader would give
/// up before the follower dials.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The delay before dialling after `failures` consecutive failures, if any.
pub(crate) fn dial_backoff(cx: &mut Context, failures: u32) -> Option<Duration> {
    let doublings = failures.checked_sub(FAILURES_BEFORE_BACKOFF + 1)?.min(6);
    let longest = BACKOFF_MAX.min(cx.ticks(cx.settings.init_limit) / 4);
    let pause = (REDIAL_MIN * (1 << doublings)).min(longest);
    Some(cx.jittered(pause))
}

impl Follower {
    pub(super) fn begin_dialling(&mut self, cx: &mut Context, now: Instant) {
        let count = cx.setbacks.failures_of(self.vote.leader);
        // Counted from now, the delay could make a server that learns of each term late miss them
        // all.
        let due = dial_backoff(cx, count).map(|pause| cx.setbacks.dialled_at() + pause);
        match due.filter(|due| *due > now) {
            Some(due) => cx.set_timer(Timer::Dial, due),
            None => self.dial(cx, now),
        }
    }

    pub(super) fn dial(&mut self, cx: &mut Context, now: Instant) {
        if !cx.timers.is_set(Timer::Connect) {
            let timeout = cx.dial_timeout();
            mutant!(
                "dial-waits-for-the-init-limit",
                timeout = cx.ticks(cx.settings.init_limit)
            );
            mutant!("impatient-follower", timeout = timeout / 4);
            cx.set_timer(Timer::Connect, now + timeout);
        }
        cx.setbacks.on(Event::Dialled(now));
        self.link = cx.next_link();
        cx.outbox.push_back(Output::Dial {
            link: self.link,
            peer: self.vote.leader,
        });
    }

    pub(crate) fn on_connected(&mut self, cx: &mut Context, now: Instant, link: LinkId) {
        if link != self.link || !matches!(self.stage, Stage::Dialling) {
            return;
        }
        cx.timers.clear(Timer::Connect);
        cx.timers.clear(Timer::Dial);
        self.stage = Stage::Connected;
        self.reset_silence_timer(cx, now);
        self.send_follower_info(cx);
    }

    pub(crate) fn on_disconnected(&mut self, cx: &mut Context, now: Instant, link: LinkId) -> Next {
        if link != self.link {
            self.forget_observer(cx, link);
            return Next::Continue(());
        }
        self.link = NO_LINK;
        if !matches!(self.stage, Stage::Dialling) {
            mutant!("follower-ignores-a-closed-link", return Next::Continue(()));
            return self.give_up();
        }
        cx.set_timer(Timer::Dial, now + self.redial_after);
        self.redial_after = (self.redial_after * 2).min(REDIAL_MAX);
        Next::Continue(())
    }

    /// Restarts the timeout for the leader's next message.
    pub(super) fn reset_silence_timer(&mut self, cx: &mut Context, now: Instant) {
        let timeout = match self.stage {
            Stage::Dialling | Stage::Connected | Stage::AwaitingEpoch => {
                (cx.discovery_timeout() * 3 / 2).min(cx.ticks(cx.settings.init_limit))
            }
            Stage::Promising { .. }
            | Stage::AwaitingSync
            | Stage::Downloading(_)
            | Stage::Installing
            | Stage::Synchronising { .. } => cx.ticks(cx.settings.init_limit),
            Stage::Acknowledged | Stage::Broadcasting => cx.ticks(cx.settings.sync_limit),
        };
        mutant!("silence-timer-not-armed", return);
        cx.set_timer(Timer::Silence, now + timeout);
    }
}
