//! Merges the events that arrive while watches are restored, so that each change appears once.
//!
//! A server handles each `setWatches` request by itself. Before the reply to one, the client gets:
//!
//! 1. live events, for the watches of earlier requests;
//! 2. the replay, for this request's persistent watches;
//! 3. events without a zxid, for this request's one-shot watches.
//!
//! So one change can arrive several times. But a transaction can also cause equal events, as when
//! it deletes two children of one znode. The watches that match an event tell the two cases apart,
//! given the order of [`Watches::batches`](crate::watches::Watches::batches).

use super::Event;
use crate::watches::ancestors;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use zk_proto::{EventKind, SetWatches};
use zk_types::{Zxid, mutant};

/// The events of one connection's restoration.
#[derive(Clone, Debug, Default)]
pub(super) struct Merge {
    /// The number of the request that restores each persistent watch.
    persistent: BTreeMap<Box<str>, usize>,
    recursive: BTreeMap<Box<str>, usize>,
    /// The events before each reply.
    answered: Vec<Vec<Event>>,
    /// The events since the last reply.
    arriving: Vec<Event>,
}

/// The zxid, kind and path of an event.
type Key<'e> = (Zxid, i32, &'e str);

impl Merge {
    pub(super) fn on_requests(&mut self, requests: &[SetWatches<'_>]) {
        for (number, request) in requests.iter().enumerate() {
            for path in &request.persistent {
                self.persistent.insert((**path).into(), number);
            }
            for path in &request.persistent_recursive {
                self.recursive.insert((**path).into(), number);
            }
        }
    }

    pub(super) fn on_event(&mut self, event: Event) {
        self.arriving.push(event);
    }

    pub(super) fn on_reply(&mut self) {
        self.answered.push(core::mem::take(&mut self.arriving));
    }

    /// The events without copies, in the order of their zxids. Those without a zxid come first: no
    /// replay shows their changes, so these are older, or concern other znodes.
    pub(super) fn finish(mut self) -> Vec<Event> {
        self.on_reply();
        let with_zxid = self.events_with_zxid();
        let without_zxid = self.events_without_zxid(&with_zxid);
        without_zxid.into_iter().chain(with_zxid).cloned().collect()
    }

    fn events_with_zxid(&self) -> Vec<&Event> {
        // Each event with its place in its transaction: an index, and `false` for "before it".
        let mut merged: Vec<((usize, bool), &Event)> = Vec::new();
        let mut originals: BTreeMap<Key<'_>, Vec<usize>> = BTreeMap::new();
        for (request, events) in self.answered.iter().enumerate() {
            let keyed = || events.iter().filter_map(|it| Some((key_of(it)?, it)));
            // How many events of each key are new, and how many have been looked at.
            let mut counts: BTreeMap<Key<'_>, (usize, usize)> = BTreeMap::new();
            keyed().for_each(|(key, _)| counts.entry(key).or_default().0 += 1);
            for (key, (new, _)) in &mut counts {
                mutant!("split-replay-keeps-copies", continue);
                mutant!("equal-events-count-as-copies", {
                    *new = 1;
                });
                // No reply comes between the events of one transaction.
                if originals.contains_key(key) {
                    *new = 0;
                } else if self.is_live_and_replayed(request, *key) {
                    *new = new.div_ceil(2);
                }
            }
            // A recursive watch gets no `NodeChildrenChanged`. So those of a persistent watch below
            // it are new, and belong between the other events of their znode.
            let mut unplaced: BTreeMap<(Zxid, &str), Vec<usize>> = BTreeMap::new();
            for (key @ (zxid, _, path), event) in keyed() {
                let (new, seen) = counts.get_mut(&key).expect("every event was counted");
                let indices = originals.entry(key).or_default();
                if seen < new {
                    if event.kind == EventKind::NodeChildrenChanged {
                        unplaced.entry((zxid, path)).or_default().push(merged.len());
                    }
                    indices.push(merged.len());
                    merged.push(((merged.len(), true), event));
                } else if let Some(original) = indices.get(*seen - *new) {
                    for index in unplaced.remove(&(zxid, path)).unwrap_or_default() {
                        merged[index].0 = (*original, false);
                    }
                }
                *seen += 1;
            }
        }
        merged.sort_by_key(|(place, event)| (event.zxid, *place));
        merged.into_iter().map(|(_, event)| event).collect()
    }

    /// Whether persistent watches of this request and of an earlier one match the event. If no
    /// earlier request has replayed it, the change was made between two requests.
    fn is_live_and_replayed(&self, request: usize, (_, kind, path): Key<'_>) -> bool {
        let is_inherited = kind != EventKind::NodeChildrenChanged.code();
        let roots = ancestors(path).chain([path]).filter(|_| is_inherited);
        let recursive = roots.filter_map(|root| self.recursive.get(root));
        let requests = BTreeSet::from_iter(recursive.chain(self.persistent.get(path)));
        requests.contains(&request) && requests.first().is_some_and(|first| **first < request)
    }

    /// Omits the event of a one-shot watch if another event fires that watch. A server does the
    /// same within one request.
    fn events_without_zxid(&self, with_zxid: &[&Event]) -> Vec<&Event> {
        use EventKind::{NodeChildrenChanged, NodeCreated, NodeDataChanged, NodeDeleted};
        let replayed = BTreeSet::from_iter(with_zxid.iter().map(|it| (it.kind.code(), &*it.path)));
        let mut last_kinds = BTreeMap::new();
        let is_new = |event: &&Event| {
            mutant!("one-shot-event-repeats-the-replay", return true);
            let firing: &[EventKind] = match event.kind {
                NodeCreated | NodeDataChanged => &[NodeCreated, NodeDataChanged, NodeDeleted],
                NodeChildrenChanged => &[NodeChildrenChanged, NodeDeleted],
                NodeDeleted => &[NodeDeleted],
                EventKind::None
                | EventKind::DataWatchRemoved
                | EventKind::ChildWatchRemoved
                | EventKind::PersistentWatchRemoved => &[],
            };
            let is_replayed = |kind: &EventKind| replayed.contains(&(kind.code(), &*event.path));
            // A data watch and a child watch each get an event for one deletion.
            let last_kind = last_kinds.insert(event.path.clone(), event.kind);
            let is_deleted_again = event.kind == NodeDeleted && last_kind == Some(NodeDeleted);
            !is_deleted_again && !firing.iter().any(is_replayed)
        };
        let events = self.answered.iter().flatten();
        events
            .filter(|it| it.zxid.is_none())
            .filter(is_new)
            .collect()
    }
}

fn key_of(event: &Event) -> Option<Key<'_>> {
    Some((event.zxid?, event.kind.code(), &event.path))
}
