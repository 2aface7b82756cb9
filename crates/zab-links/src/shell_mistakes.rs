//! The mistakes of a shell that a node or a replica can notice.

use core::fmt;
use core::time::Duration;
use zk_types::Instant;

/// A bug in the *shell*, the program that does the I/O. It displays as a sentence that says what to
/// do. Each is reported once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ShellMistake {
    /// Several `Timeout` inputs came over at least two seconds, and no `BatchEnd` between them.
    NoBatchEnd,
    /// Replies have waited for at least two seconds, and no `ClientSent` has ever come. Only a
    /// replica reports this.
    NoClientSent,
    /// A deadline has been overdue for at least two seconds, over several batches, and no `Timeout`
    /// has ever come.
    NoTimeout,
}

impl fmt::Display for ShellMistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ShellMistake::NoBatchEnd => {
                "the shell passes `Timeout` but no `BatchEnd`, so log writes and messages are not \
                 flushed; pass `Input::BatchEnd` after each batch of inputs, before you sleep"
            }
            ShellMistake::NoClientSent => {
                "the shell has never passed `ClientSent`, so replies count as unread and will \
                 stop; pass `Input::ClientSent` whenever a socket accepts bytes of a `ClientSend`"
            }
            ShellMistake::NoTimeout => {
                "the shell has never passed `Timeout`, so no timer runs and a silent leader is \
                 never replaced; wake up at `next_deadline`, and pass `Input::Timeout` before \
                 `BatchEnd` whenever that time has come"
            }
        })
    }
}

/// Decides when an input that the shell owes is overdue. Shared with `replica`; not a stable API.
///
/// It counts separate waits. Time alone would blame a paused process, and a count of inputs would
/// blame a busy one.
#[derive(Clone, Copy, Debug, Default)]
pub struct OwedInput {
    waiting_since: Option<Instant>,
    waits: u8,
}

const WAIT: Duration = Duration::from_millis(500);
const WAITS_MAX: u8 = 4;

impl OwedInput {
    /// Notes that the input is still missing. Returns true at most once, when it becomes overdue.
    pub fn on_missing(&mut self, now: Instant) -> bool {
        let since = *self.waiting_since.get_or_insert(now);
        if self.waits == WAITS_MAX || now.since(since) < WAIT {
            return false;
        }
        self.waiting_since = Some(now);
        self.waits += 1;
        self.waits == WAITS_MAX
    }

    /// The input is not owed for now. The waits so far still count.
    #[inline]
    pub fn on_excused(&mut self) {
        self.waiting_since = None;
    }

    /// The input has come.
    #[inline]
    pub fn on_received(&mut self) {
        self.waiting_since = None;
        if self.waits < WAITS_MAX {
            self.waits = 0;
        }
    }
}

/// Notices a shell that never passes `Timeout`. Shared with `replica`; not a stable API.
///
/// Like [`OwedInput`], it counts separate waits. One `Timeout` ends the check, because from then on
/// a late one may only mean a busy shell.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct TimeoutCheck {
    checked_at: Option<Instant>,
    overdue_waits: u8,
    has_ended: bool,
}

impl TimeoutCheck {
    /// A `Timeout` has come.
    #[inline]
    pub fn on_timeout(&mut self) {
        self.has_ended = true;
    }

    /// Whether to call [`TimeoutCheck::run`] at this `BatchEnd`. The other batches need not compute
    /// a deadline.
    #[inline]
    pub fn is_due(&self, now: Instant) -> bool {
        !self.has_ended && self.checked_at.is_none_or(|at| now.since(at) >= WAIT)
    }

    /// Ends one wait and begins the next. Returns the mistake at most once.
    pub fn run(&mut self, now: Instant, deadline: Option<Instant>) -> Option<ShellMistake> {
        // The deadline must have passed before this wait began. A later one may have passed after
        // a correct shell looked at it, during a pause or a long batch.
        let began = self.checked_at.replace(now);
        if deadline.zip(began).is_some_and(|(due, began)| due <= began) {
            self.overdue_waits += 1;
        } else {
            self.overdue_waits = 0;
        }
        self.has_ended = self.overdue_waits == WAITS_MAX;
        self.has_ended.then_some(ShellMistake::NoTimeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_that_pass_during_each_batch_are_no_mistake() {
        let mut check = TimeoutCheck::default();
        for began in (0..100_000).step_by(5_000) {
            let [deadline, now] = [began + 1, began + 5_000].map(Instant::from_millis);
            assert!(check.is_due(now));
            assert_eq!(check.run(now, Some(deadline)), None);
        }
    }
}
