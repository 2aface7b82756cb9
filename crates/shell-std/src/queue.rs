//! A multi-producer queue whose receiver sleeps in `mio::Poll`.

use mio::Waker;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A queue from other threads to one. Sending only wakes the receiver if it sleeps.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    shared: Arc<Mutex<Shared<T>>>,
    waker: Arc<Waker>,
}

#[derive(Debug)]
struct Shared<T> {
    events: Vec<T>,
    asleep: bool,
    is_closed: bool,
}

impl<T> Clone for Queue<T> {
    fn clone(&self) -> Queue<T> {
        Queue {
            shared: Arc::clone(&self.shared),
            waker: Arc::clone(&self.waker),
        }
    }
}

impl<T> Queue<T> {
    pub(crate) fn new(waker: Waker) -> Queue<T> {
        let shared = Shared {
            events: buffer(),
            asleep: false,
            is_closed: false,
        };
        Queue {
            shared: Arc::new(Mutex::new(shared)),
            waker: Arc::new(waker),
        }
    }

    pub(crate) fn send(&self, event: T) {
        let was_asleep = {
            let mut shared = self.lock();
            if shared.is_closed {
                return;
            }
            shared.events.push(event);
            mem::take(&mut shared.asleep)
        };
        if was_asleep {
            self.wake();
        }
    }

    /// Adds an event without waking the receiver, so that one [`Queue::notify`] serves many events.
    pub(crate) fn add(&self, event: T) {
        self.lock().events.push(event);
    }

    /// Wakes the receiver if it sleeps and events wait.
    pub(crate) fn notify(&self) {
        let was_asleep = {
            let mut shared = self.lock();
            !shared.events.is_empty() && mem::take(&mut shared.asleep)
        };
        if was_asleep {
            self.wake();
        }
    }

    /// Returns whether the queue is empty. If it is, the next sender wakes the receiver.
    pub(crate) fn prepare_to_sleep(&self) -> bool {
        let mut shared = self.lock();
        shared.asleep = shared.events.is_empty();
        shared.asleep
    }

    /// Takes all events, in order. `spare` becomes the buffer for the next ones.
    pub(crate) fn take(&self, spare: Vec<T>) -> Vec<T> {
        let mut shared = self.lock();
        shared.asleep = false;
        mem::replace(&mut shared.events, spare)
    }

    pub(crate) fn holds(&self, is_wanted: impl Fn(&T) -> bool) -> bool {
        self.lock().events.iter().any(is_wanted)
    }

    /// Drops the waiting events and all that are sent later, which wakes whoever awaits an answer.
    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        drop(self.take(Vec::new()));
    }

    fn wake(&self) {
        // This only fails if a wake-up is already pending.
        let _ = self.waker.wake();
    }

    fn lock(&self) -> MutexGuard<'_, Shared<T>> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A buffer for more events than usually arrive at once. Allocators such as mimalloc keep megabytes
/// for each thread that allocates, and threads that only send events should not.
pub(crate) fn buffer<T>() -> Vec<T> {
    Vec::with_capacity(EVENTS_USUAL)
}

const EVENTS_USUAL: usize = 64;
