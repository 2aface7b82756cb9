//! Watches and session events as streams.

use crate::below::strip_event_chroot;
use crate::driver::Notice;
use crate::feed::Reader;
use client_core::{Chroot, Ticket, WatchedEvent};
use futures::Stream;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;

/// The events of one watch.
///
/// A one-shot watch yields one event and ends; a persistent one goes on until it is removed or the
/// session is over, and yields changes of the session, too. After a reconnect it yields the events
/// that it missed; if an event [is a gap](WatchedEvent::is_gap), some may be lost, so read the node
/// again. A stream that [overflows](Watch::EVENTS_MAX) yields a gap and ends: set a new watch, and
/// read the node again. Dropping the stream removes the watch.
///
/// A loop over waiting events yields after about 10 ms. `now_or_never()` then returns `None`, so
/// drain a watch with a short [`timeout`](crate::runtime::timeout). Another executor's `block_on`
/// within a tokio task then hangs, so move such code to `spawn_blocking`.
#[derive(Debug)]
#[must_use = "the watch is removed when this is dropped"]
pub struct Watch {
    events: Reader,
    ticket: Ticket,
    dropped: mpsc::UnboundedSender<Notice>,
    root: Chroot,
}

impl Watch {
    /// The number of events that a stream buffers without a reader. While it is being read, with
    /// pauses below half a second, it buffers 64 times as many. Being made to yield is no pause.
    pub const EVENTS_MAX: usize = 1024;

    pub(crate) fn new(
        events: Reader,
        ticket: Ticket,
        dropped: mpsc::UnboundedSender<Notice>,
    ) -> Self {
        Watch {
            events,
            ticket,
            dropped,
            root: Chroot::default(),
        }
    }

    /// The same watch with the paths of a handle whose root is `root`.
    pub(crate) fn below(mut self, root: &Chroot) -> Self {
        self.root = root.clone();
        self
    }
}

impl Stream for Watch {
    type Item = WatchedEvent;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<WatchedEvent>> {
        let event = self.events.poll_next(cx);
        event.map(|event| event.map(|event| strip_event_chroot(&self.root, event)))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // A driver that is gone has no watches left.
        let _ = self.dropped.send(Notice::WatchDropped(self.ticket));
    }
}

/// The events of a session: changes of the session's state, and events of watches within the
/// handle's chroot.
///
/// Its last event is the end of the session, or a [gap](WatchedEvent::is_gap) if it
/// [overflows](Watch::EVENTS_MAX).
#[derive(Debug)]
#[must_use = "the events are discarded once this is dropped"]
pub struct Events {
    events: Reader,
    root: Chroot,
}

impl Events {
    pub(crate) fn new(events: Reader, root: Chroot) -> Self {
        Events { events, root }
    }
}

impl Stream for Events {
    type Item = WatchedEvent;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<WatchedEvent>> {
        let event = self.events.poll_next(cx);
        event.map(|event| event.map(|event| strip_event_chroot(&self.root, event)))
    }
}
