//! Delivers each event of a persistent watch exactly once, although a server replays events after a reconnect.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use zk_proto::EventKind;
use zk_types::Zxid;

/// An event as the server sent it.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) kind: EventKind,
    pub(crate) path: String,
    pub(crate) zxid: Option<Zxid>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Replay {
    /// The transaction of the last event, if more of its events may follow.
    unfinished: Option<Zxid>,
    /// How often each event of that transaction was delivered, by kind and path.
    delivered: BTreeMap<(i32, String), u32>,
    /// The events of a replay in progress. They are held back, because a replay that is cut off starts over.
    held: Option<Vec<Event>>,
}

impl Replay {
    /// The zxid up to which every event has been delivered.
    pub(crate) fn resume_after(&self, last_seen: Zxid) -> Zxid {
        let unfinished = self.unfinished;
        unfinished.map_or(last_seen, |zxid| {
            zk_types::mutant!(
                "replay-skips-unfinished-transaction",
                Zxid(zxid.0.saturating_sub(1)),
                zxid
            )
        })
    }

    /// Holds events back until [`Self::finish`].
    pub(crate) fn start(&mut self) {
        self.held = Some(Vec::new());
    }

    pub(crate) fn is_in_progress(&self) -> bool {
        self.held.is_some()
    }

    /// Returns the event if it is to be delivered now.
    pub(crate) fn on_event(&mut self, event: Event) -> Option<Event> {
        if let Some(held) = &mut self.held {
            held.push(event);
            return None;
        }
        if event.zxid.is_some() {
            if self.unfinished != event.zxid {
                self.unfinished = event.zxid;
                self.delivered.clear();
            }
            let key = (event.kind.code(), event.path.clone());
            *self.delivered.entry(key).or_default() += 1;
        }
        Some(event)
    }

    /// A reply follows all events up to its zxid.
    pub(crate) fn on_reply(&mut self, zxid: Zxid) {
        if !self.is_in_progress() && self.unfinished.is_some_and(|last| last <= zxid) {
            *self = Replay::default();
        }
    }

    /// Ends a replay, and returns its events without those that were delivered on an earlier connection.
    pub(crate) fn finish(&mut self) -> Vec<Event> {
        let mut replay = core::mem::take(self);
        let mut events = replay.held.unwrap_or_default();
        events.retain(|event| {
            let key = (event.kind.code(), event.path.clone());
            match replay.delivered.get_mut(&key) {
                Some(count @ 1..) if event.zxid == replay.unfinished => {
                    *count -= 1;
                    false
                }
                Some(_) | None => true,
            }
        });
        events
    }
}
