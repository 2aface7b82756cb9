//! Events for the server's task.

use shell_core::{Mailbox, Message, Readiness, SocketId};
use shell_tls::Established;
use std::task::Waker;
use std::thread;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use waker_fn::waker_fn;

#[derive(Debug)]
pub(crate) enum Event {
    Ready(SocketId, Readiness),
    /// A connection waits at the listener with this index.
    Incoming(usize),
    Established(Established),
    Message(Message),
    Stop,
}

/// The queue needs no bound: it holds no received bytes, and a socket is only reported again after
/// the task has used it.
#[derive(Clone, Debug)]
pub(crate) struct Inbox(pub(crate) UnboundedSender<Event>);

impl Inbox {
    pub(crate) fn send(&self, event: Event) {
        // A server that has stopped needs no events.
        let _ = self.0.send(event);
    }

    pub(crate) fn mailbox(&self) -> Mailbox {
        let inbox = self.clone();
        Mailbox::new(move |message| inbox.send(Event::Message(message)))
    }

    /// A waker that sends an event, so that one task can serve all sockets without polling the idle
    /// ones.
    pub(crate) fn waker(&self, event: impl Fn() -> Event + Send + Sync + 'static) -> Waker {
        let inbox = self.clone();
        waker_fn(move || inbox.send(event()))
    }
}

/// Drops all events, including one that another thread is just sending. Dropping the receiver would
/// leave that one in the channel, and its sender waiting for an answer.
pub(crate) fn close(events: &mut UnboundedReceiver<Event>) {
    events.close();
    loop {
        match events.try_recv() {
            Ok(_) => {}
            Err(TryRecvError::Empty) => thread::yield_now(),
            Err(TryRecvError::Disconnected) => return,
        }
    }
}
