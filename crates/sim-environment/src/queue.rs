//! The event queue. Events are ordered by time, then by a tie-breaker, then by insertion.

use crate::clock::Micros;
use crate::noise::{Domain, Noise};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The names below this are reserved for events that must come first.
const RESERVED_NAMES: u64 = 16;

/// Scheduled events, and the current time.
#[derive(Clone, Debug)]
pub struct Queue<E> {
    heap: BinaryHeap<Entry<E>>,
    next_id: u64,
    noise: Noise,
    now: Micros,
}

/// An event whose name breaks ties with simultaneous events. Unlike the order of insertion, a name
/// stays the same when shrinking removes other events from a run.
pub trait Named {
    /// Identifies the event's source, such as a machine or a connection. The seed and the time
    /// shuffle the sources, and the events of one source keep their order.
    ///
    /// The names 0 to 15 are reserved: they are not shuffled, and come first, in ascending order.
    fn name(&self) -> u64;
}

impl<E: Named> Queue<E> {
    /// An empty queue at time 0.
    pub fn new(noise: Noise) -> Self {
        Queue {
            heap: BinaryHeap::new(),
            next_id: 0,
            noise,
            now: 0,
        }
    }

    /// The time of the event that was taken last.
    pub fn now(&self) -> Micros {
        self.now
    }

    /// Schedules `event` at `time`, or now if that is in the past.
    pub fn at(&mut self, time: Micros, event: E) {
        let id = self.next_id;
        self.next_id += 1;
        let time = time.max(self.now);
        let key = Reverse((time, self.tie_breaker(event.name(), time), id));
        self.heap.push(Entry { key, event });
    }

    fn tie_breaker(&self, name: u64, time: Micros) -> u64 {
        if name < RESERVED_NAMES {
            return name;
        }
        let shuffled = self.noise.bits(Domain::Tie, name, time);
        RESERVED_NAMES + shuffled.map_or(0, |bits| bits >> 32)
    }

    /// Schedules `event` after `delay`.
    pub fn after(&mut self, delay: Micros, event: E) {
        self.at(self.now.saturating_add(delay), event);
    }

    /// The next event.
    pub fn peek(&self) -> Option<&E> {
        self.heap.peek().map(|entry| &entry.event)
    }

    /// Removes the next event, and advances the time to it.
    pub fn pop(&mut self) -> Option<E> {
        let entry = self.heap.pop()?;
        self.now = entry.key.0.0;
        Some(entry.event)
    }

    /// As [`Queue::pop`] if the next event is due by `until`. Otherwise advances the time to
    /// `until`.
    pub fn pop_until(&mut self, until: Micros) -> Option<E> {
        if self.heap.peek().is_some_and(|next| next.key.0.0 <= until) {
            return self.pop();
        }
        self.now = self.now.max(until);
        None
    }
}

#[derive(Clone, Debug)]
struct Entry<E> {
    /// The time, the tie-breaker and the insertion number; reversed, so that the least is on top.
    key: Reverse<(Micros, u64, u64)>,
    event: E,
}

impl<E> PartialEq for Entry<E> {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl<E> Eq for Entry<E> {}

impl<E> PartialOrd for Entry<E> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> Ord for Entry<E> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.key.cmp(&other.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::noise::NoiseRules;

    impl Named for char {
        fn name(&self) -> u64 {
            u64::from(*self)
        }
    }

    #[test]
    fn events_are_ordered_by_time_and_never_in_the_past() {
        let mut queue = Queue::new(Noise::new(1, &NoiseRules::default()));
        queue.at(20, 'b');
        queue.at(10, 'a');
        assert_eq!(queue.pop(), Some('a'));
        queue.at(5, 'c');
        assert_eq!(queue.pop(), Some('c'));
        assert_eq!(queue.now(), 10);
        assert_eq!(queue.pop(), Some('b'));
        assert_eq!(queue.pop(), None);
    }
}
