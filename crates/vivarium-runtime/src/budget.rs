//! Makes a loop over the client's futures and streams yield, without letting other work starve them.
//!
//! Tokio gives a task 128 operations in each turn. After those, `select!` and all its channels,
//! timers and sockets are pending. That alone will not do: busy work that is polled first uses up
//! every turn, and other executors have no budget. And a busy worker may take most of a second to
//! give the next turn, so 128 results are too few for a fast reader. Therefore:
//!
//! - A result costs a unit of the budget, which also covers the results of the next 78 µs. So a turn
//!   lasts for 128 results or about 10 ms, whichever is longer.
//! - A wait that has been pending is never held back.
//! - Any other is held back only if the budget is gone, and its thread has spent 128 units since
//!   a result that was waited for.
//!
//! A caller that polls now and then makes a new future each time. So a new future counts as having
//! been pending if one was held back 10 ms ago, and there has been no result since. The price is that
//! a loop may never yield if it polls one of these futures once with its own waker, as `poll!` does,
//! and then blocks for 10 ms.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::task::coop::{has_budget_remaining, poll_proceed};
use tokio::task::unconstrained;

const UNITS_MAX: u8 = 128;

thread_local! {
    /// All waits share it, because a task yields only if all its branches are pending.
    static STREAK: Cell<Streak> = Cell::default();
    static NEXT_YIELD: RefCell<ForcedYield> = RefCell::default();
}

/// A thread's results since one that was waited for.
#[derive(Clone, Copy, Default)]
struct Streak {
    /// Above [`UNITS_MAX`] it counts the waits that are held back, and wraps around, so that a
    /// caller who drops each of them is served even if the clock stands still.
    units: u8,
    paid_until: Option<Instant>,
    last_result: Option<Instant>,
    /// When the first wait since the last result was held back, with a waker and without one.
    held_since: [Option<Instant>; 2],
}

impl Streak {
    /// Holding back `now_or_never` makes no task yield, so that must not excuse the next `await`.
    /// Its waker does nothing, and has no data.
    fn held_since(&mut self, cx: &Context<'_>) -> &mut Option<Instant> {
        &mut self.held_since[usize::from(cx.waker().data().is_null())]
    }
}

/// Waits for `future` by the rules of this module.
pub async fn paced<F: Future>(future: F) -> F::Output {
    Pace::default().wait(future).await
}

/// The state of one future or stream.
#[derive(Debug, Default)]
pub struct Pace {
    pub has_waited: bool,
}

impl Pace {
    pub async fn wait<F: Future>(mut self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let held_since = *STREAK.get().held_since(cx);
            self.has_waited |= held_since.is_some_and(|it| it + Slice::LENGTH <= super::now());
            self.poll(cx, |cx| future.as_mut().poll(cx))
        })
        .await
    }

    pub fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let (mut streak, has_waited) = (STREAK.get(), mem::replace(&mut self.has_waited, true));
        let is_due = streak.units >= UNITS_MAX;
        if is_due && !has_waited && !has_budget() {
            streak.units = streak.units.wrapping_add(1);
            streak.held_since(cx).get_or_insert_with(super::now);
            STREAK.set(streak);
            ForcedYield::record();
            // Tokio's own wake-up comes after it has looked at its sockets and timers.
            if poll_proceed(cx).is_ready() {
                cx.waker().wake_by_ref();
            }
            return Poll::Pending;
        }
        // What this wait consists of is neither held back nor counted.
        STREAK.set(Streak::default());
        let polled = pin!(unconstrained(poll_fn(poll))).poll(cx);
        STREAK.set(streak);
        let result = ready!(polled);
        self.has_waited = false;
        // A paused or simulated clock stands still, and one unit would cover an endless loop.
        let now = super::now();
        let is_paid = streak.last_result < Some(now) && Some(now) < streak.paid_until;
        if is_due || !is_paid {
            streak.units = if has_waited || is_due {
                1
            } else {
                streak.units + 1
            };
            streak.paid_until = Some(now + Slice::LENGTH / u32::from(UNITS_MAX));
            if has_budget_remaining()
                && let Poll::Ready(unit) = poll_proceed(cx)
            {
                unit.made_progress();
            }
        }
        (streak.last_result, streak.held_since) = (Some(now), [None; 2]);
        STREAK.set(streak);
        if !has_budget_remaining() {
            // `select!` will yield without polling any of its branches.
            ForcedYield::record();
        }
        Poll::Ready(result)
    }
}

/// Tells another thread whether these rules have made a task yield. That holds back every stream of
/// the task, and not only the one that was polled last.
#[derive(Clone, Debug, Default)]
pub struct ForcedYield(Arc<AtomicBool>);

impl ForcedYield {
    pub fn next_on_this_thread() -> Option<ForcedYield> {
        NEXT_YIELD.try_with(|next| next.borrow().clone()).ok()
    }

    pub fn has_happened(&self) -> bool {
        self.0.load(Relaxed)
    }

    fn record() {
        let _ = NEXT_YIELD.try_with(|next| next.take().0.store(true, Relaxed));
    }
}

/// The simulator polls within tokio and without a limit, so the streak never affects a seed.
fn has_budget() -> bool {
    has_budget_remaining() && tokio::runtime::Handle::try_current().is_ok()
}

/// A budget of time.
#[derive(Debug, Default)]
pub struct Slice {
    began: Option<Instant>,
}

impl Slice {
    const LENGTH: Duration = Duration::from_millis(10);

    /// Whether the task should yield. The slice begins with the first call.
    pub fn is_used_up(&mut self) -> bool {
        let now = super::now();
        now.saturating_duration_since(*self.began.get_or_insert(now)) >= Slice::LENGTH
    }
}
