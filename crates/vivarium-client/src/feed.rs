//! The queue of events between the driver and one stream. The driver never waits for it.

use crate::runtime::{ForcedYield, Pace};
use crate::{Watch, lock};
use client_core::{EventKind, WatchedEvent};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;
use zk_types::{Instant, Zxid};

/// One read from the socket can exceed [`Watch::EVENTS_MAX`], and the reader's thread may not be
/// running just then. So a reader that was seen within `READER_ABSENCE_MAX` may lag by this much.
const BURST_MAX: usize = 64 * Watch::EVENTS_MAX;
const READER_ABSENCE_MAX: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
struct Progress {
    unread: AtomicUsize,
    /// Whether the reader has asked for an event since the last one was added.
    has_asked: AtomicBool,
    /// What would keep the reader from asking again. `None` if the next event wakes it.
    held_by: Mutex<Option<ForcedYield>>,
}

pub(crate) struct Feed {
    events: mpsc::UnboundedSender<WatchedEvent>,
    progress: Arc<Progress>,
    reader_seen: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct Reader {
    events: mpsc::UnboundedReceiver<WatchedEvent>,
    progress: Arc<Progress>,
    pace: Pace,
}

pub(crate) fn feed() -> (Feed, Reader) {
    let ((sender, events), progress) = (mpsc::unbounded_channel(), Arc::default());
    let feed = Feed {
        events: sender,
        progress: Arc::clone(&progress),
        reader_seen: None,
    };
    let reader = Reader {
        events,
        progress,
        pace: Pace::default(),
    };
    (feed, reader)
}

impl Feed {
    pub(crate) fn has_reader(&self) -> bool {
        !self.events.is_closed()
    }

    pub(crate) fn unread(&self) -> usize {
        self.progress.unread.load(Relaxed)
    }

    /// Adds the event, or a gap if there is no room. Returns whether the stream goes on.
    pub(crate) fn push(&mut self, now: Instant, event: &WatchedEvent) -> bool {
        // In this order, a reader that resumes just now is seen in one way or the other.
        let is_held = lock(&self.progress.held_by)
            .as_ref()
            .is_some_and(ForcedYield::has_happened);
        if self.progress.has_asked.swap(false, Relaxed) || is_held {
            self.reader_seen = Some(now);
        }
        let limit = match self.reader_seen {
            Some(seen) if now.since(seen) < READER_ABSENCE_MAX => BURST_MAX,
            Some(_) | None => Watch::EVENTS_MAX,
        };
        let has_room = self.progress.unread.fetch_add(1, Relaxed) < limit;
        let event = if has_room { event.clone() } else { gap(event) };
        self.events.send(event).is_ok() && has_room
    }
}

fn gap(first_lost: &WatchedEvent) -> WatchedEvent {
    let zxid = first_lost.zxid.unwrap_or_default();
    WatchedEvent {
        kind: EventKind::None,
        state: first_lost.state,
        path: String::new(),
        zxid: Some(Zxid(zxid.0.saturating_sub(1))),
    }
}

impl Reader {
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<WatchedEvent>> {
        crate::runtime::checkpoint();
        self.progress.has_asked.store(true, Relaxed);
        let mut held_by = ForcedYield::next_on_this_thread();
        let polled = self.pace.poll(cx, |cx| {
            let polled = self.events.poll_recv(cx);
            held_by.take_if(|_| polled.is_pending());
            polled
        });
        *lock(&self.progress.held_by) = held_by;
        if let Poll::Ready(Some(_)) = polled {
            self.progress.unread.fetch_sub(1, Relaxed);
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client_core::KeeperState;
    use std::future::poll_fn;
    use std::task::Waker;

    fn event() -> WatchedEvent {
        WatchedEvent {
            kind: EventKind::NodeDeleted,
            state: KeeperState::SyncConnected,
            path: "/a".to_owned(),
            zxid: Some(Zxid(7)),
        }
    }

    /// Reads an event, and then loops over another stream until the task must yield.
    async fn hold_back_and_overflow() {
        let ((mut feed, mut reader), (_, mut ended)) = (feed(), feed());
        assert!(feed.push(Instant::ZERO, &event()));
        poll_fn(|cx| reader.poll_next(cx)).await;
        let mut round = async || tokio::select! { _ = poll_fn(|cx| ended.poll_next(cx)) => {} };
        while futures::future::poll_immediate(round()).await.is_some() {}
        assert!(feed.push(Instant::ZERO, &event()));
        while feed.push(Instant::from_millis(60_000), &event()) {}
        assert_eq!(feed.unread(), BURST_MAX + 1);
    }

    #[test]
    fn a_reader_that_is_held_back_is_present() {
        futures::executor::block_on(hold_back_and_overflow());
        let tokio = tokio::runtime::Builder::new_current_thread().build();
        tokio.unwrap().block_on(hold_back_and_overflow());
    }

    #[test]
    fn only_a_reader_that_is_present_may_lag_beyond_the_limit_and_each_overflow_is_a_gap() {
        let event = event();
        let cx = &mut Context::from_waker(Waker::noop());
        for (waits, millis, kept) in [(false, 0, 1024), (true, 499, 65_536), (true, 500, 1024)] {
            let (mut feed, mut reader) = feed();
            assert!(!waits || reader.poll_next(cx).is_pending());
            assert!(feed.push(Instant::ZERO, &event));
            while feed.push(Instant::from_millis(millis), &event) {}
            let mut events = Vec::new();
            while feed.unread() > 0 {
                if let Poll::Ready(event) = reader.poll_next(cx) {
                    events.extend(event);
                }
            }
            let last = events.pop().unwrap();
            assert!(last.is_gap());
            assert_eq!((events.len(), last.zxid), (kept, Some(Zxid(6))));
        }
    }
}
