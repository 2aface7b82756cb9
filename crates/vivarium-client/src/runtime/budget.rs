//! Makes a loop over this crate's futures and streams yield, without letting other work starve them.
//!
//! Tokio gives a task 128 operations in each turn. After those, `select!` and all its channels,
//! timers and sockets are pending. That alone will not do: busy work that is polled first uses up
//! every turn, and other executors have no budget. So each result costs a unit of the budget, but:
//!
//! - A wait that has been pending is never held back.
//! - Any other is held back only if the budget is gone, and its thread has had 128 results since
//!   one that was waited for.

use std::cell::Cell;
use std::future::poll_fn;
use std::mem;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::task::coop::{has_budget_remaining, poll_proceed};
use tokio::task::unconstrained;

const STREAK_MAX: u8 = 128;

thread_local! {
    /// The results since one that was waited for. All waits share it, because a task yields only if
    /// all its branches are pending. It also counts the waits that are held back, and wraps around,
    /// so that a caller who drops each of them is still served.
    static STREAK: Cell<u8> = const { Cell::new(0) };
}

/// Waits for `future` by the rules of this module.
pub(crate) async fn alert<F: Future>(future: F) -> F::Output {
    Pace::default().wait(future).await
}

/// The state of one future or stream.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    pub(crate) has_waited: bool,
}

impl Pace {
    pub(crate) async fn wait<F: Future>(mut self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| self.poll(cx, |cx| future.as_mut().poll(cx))).await
    }

    pub(crate) fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let (before, has_waited) = (STREAK.get(), mem::replace(&mut self.has_waited, true));
        let is_due = before >= STREAK_MAX;
        if is_due && !has_waited && !has_budget() {
            STREAK.set(before.wrapping_add(1));
            // Tokio's own wake-up comes after it has looked at its sockets and timers.
            if poll_proceed(cx).is_ready() {
                cx.waker().wake_by_ref();
            }
            return Poll::Pending;
        }
        // What this wait consists of is neither held back nor counted.
        STREAK.set(0);
        let polled = pin!(unconstrained(poll_fn(poll))).poll(cx);
        STREAK.set(before);
        let result = ready!(polled);
        self.has_waited = false;
        STREAK.set(if has_waited || is_due { 1 } else { before + 1 });
        if has_budget_remaining()
            && let Poll::Ready(unit) = poll_proceed(cx)
        {
            unit.made_progress();
        }
        Poll::Ready(result)
    }
}

/// The simulator polls within tokio and without a limit, so the streak never affects a seed.
fn has_budget() -> bool {
    has_budget_remaining() && tokio::runtime::Handle::try_current().is_ok()
}

/// A budget of time.
#[derive(Debug, Default)]
pub(crate) struct Slice {
    began: Option<Instant>,
}

impl Slice {
    const LENGTH: Duration = Duration::from_millis(10);

    /// Whether the task should yield. The slice begins with the first call.
    pub(crate) fn is_used_up(&mut self) -> bool {
        let now = super::now();
        now.saturating_duration_since(*self.began.get_or_insert(now)) >= Slice::LENGTH
    }
}
