//! Logs the command that [`StateMachine::next_deadline`] names, once that deadline has come.
//!
//! The deadline is part of the replicated state, so each new leader finds it there. The command is
//! an ordinary entry, which replays and old logs need not know about.

use super::encoding::Encoding;
use super::entry::Entry;
use super::trials::Verdict;
use super::{Node, Notice, StateMachine};
use alloc::string::ToString;
use core::time::Duration;
use zk_types::{Bytes, Instant, Zxid, mutant};

/// A later deadline is looked at again after this long.
const WAIT_MAX: Duration = Duration::from_hours(24);

/// A leader's timer, for one term.
#[derive(Default)]
pub(super) struct Timer {
    /// The position of the state that was last asked, and its deadline.
    asked_at: Option<Zxid>,
    deadline: Option<Duration>,
    /// When to submit the command, unless that waits for something other than time.
    pub(super) due_at: Option<Instant>,
    /// The record of the last command. The state says nothing new until that is applied.
    logged_in: Zxid,
    /// The last command, and when it may be repeated.
    last: Option<(Duration, Bytes, Instant)>,
    /// When to look again, unless the state changes first.
    paused_until: Option<Instant>,
    /// Whether the command needs a trial. Otherwise those of other commands do not delay it.
    needs_trial: bool,
    has_warned: bool,
}

impl<M: StateMachine> Node<M> {
    /// Only the leader calls this, at the end of each batch.
    #[inline]
    pub(super) fn set_timer(&mut self) {
        let (position, timer) = (self.state.last_command, &mut self.term.timer);
        if timer.asked_at != Some(position) {
            let next = self.state.machine.next_deadline();
            (timer.asked_at, timer.deadline) = (Some(position), next.map(|(at, _)| at));
            timer.paused_until = None;
        }
        self.term.timer.due_at = self.term.timer.deadline.and_then(|it| self.due_at(it));
    }

    fn due_at(&self, deadline: Duration) -> Option<Instant> {
        let left = deadline.saturating_sub(self.elapsed_now());
        mutant!(
            "timer-fires-early",
            left = left.saturating_sub(self.settings.tick())
        );
        let timer = &self.term.timer;
        if !left.is_zero() {
            // `elapsed` counts whole milliseconds.
            return Some(self.now + left.clamp(Duration::from_millis(1), WAIT_MAX));
        }
        let is_current = self.store.applied() >= timer.logged_in.max(self.clock.caught_up_to);
        let is_free = is_current
            && !self.is_contradicted()
            && self.shutdown.is_none()
            && self.may_log_directly()
            && !(timer.needs_trial && self.term.trials.is_under_way())
            && self.do_all_voters_read_trials();
        is_free.then(|| timer.paused_until.map_or(self.now, |it| it.max(self.now)))
    }

    #[cold]
    pub(super) fn fire_timer(&mut self) {
        // This batch may have changed what the timer waits for.
        self.set_timer();
        if self.term.timer.due_at.is_some_and(|at| at <= self.now)
            && let Some((deadline, command)) = self.state.machine.next_deadline()
        {
            self.term.timer.paused_until = self.submit_timer_command(deadline, &command);
        }
    }

    /// Returns when to try again, if the state stays as it is.
    fn submit_timer_command(
        &mut self,
        deadline: Duration,
        command: &M::Command,
    ) -> Option<Instant> {
        let next_tick = self.now + self.settings.tick();
        let (body, _, shape) = match self.encode_command(command) {
            Ok(encoded) => encoded,
            Err((error, reason)) => {
                if !core::mem::replace(&mut self.term.timer.has_warned, true) {
                    self.notify(Notice::TimerRefused(reason.unwrap_or(error.to_string())));
                }
                return Some(next_tick);
            }
        };
        // Another command for the same deadline is progress: leases that begin in one record end
        // together.
        let last = self.term.timer.last.as_ref();
        let repeat_at = last
            .filter(|it| (it.0, &it.1) == (deadline, &body))
            .map(|it| it.2);
        mutant!("stuck-timer-floods-the-log", repeat_at = None::<Instant>);
        if repeat_at.is_some_and(|at| at > self.now) {
            return repeat_at;
        }
        let verdict = self.try_command(shape, &body);
        self.term.timer.needs_trial = matches!(verdict, Verdict::Pending);
        match verdict {
            Verdict::Pending => return None,
            Verdict::Refused => {}
            Verdict::Passed => {
                self.term.timer.logged_in = self.zab.next_zxid().expect("it may log");
                let mut payload = self.open_own_payload(1).expect("it may log");
                payload.push(Entry {
                    sequence: None,
                    encoding: Some(Encoding::Tokens),
                    command: &body,
                });
                self.propose_payload(payload);
            }
        }
        self.term.timer.last = Some((deadline, body, next_tick));
        Some(next_tick)
    }
}
