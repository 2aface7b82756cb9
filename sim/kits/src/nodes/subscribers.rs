//! Programs that follow their node's changes and status, and the check of what they have seen.

use super::Cluster;
use super::service::{Command, Service};
use crate::verdict::{require, task_rng};
use futures::future::join;
use sim_core::internal::Entry;
use sim_core::ms;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use zab_driver::{Change, Handle, Status, StopReason, Zxid, sleep};

#[derive(Default)]
pub(super) struct Subscribers {
    /// Each subscription's node, and what it has seen.
    seen: RefCell<Vec<(usize, Vec<Seen>)>>,
    /// By node, the status at the last wake-up.
    pub(super) statuses: RefCell<BTreeMap<usize, Status>>,
}

#[derive(Debug)]
enum Seen {
    /// A read of the whole state.
    State(Zxid),
    Change(Change<Command>),
}

impl Subscribers {
    pub(super) fn start(self: &Rc<Self>, cluster: &mut Cluster, nodes: usize) {
        for node in 0..nodes {
            let own = Rc::clone(self);
            cluster.spawn_at(node, async move |handle| {
                _ = join(own.follow(node, &handle), own.watch(node, &handle)).await;
            });
        }
    }

    /// Does what the documentation of `Handle::read_stale` says.
    async fn follow(&self, node: usize, handle: &Handle<Service>) -> Result<(), zab_driver::Error> {
        let (mut changes, mut rng) = (handle.changes(), task_rng());
        self.seen.borrow_mut().push((node, Vec::new()));
        let index = self.seen.borrow().len() - 1;
        let note = |seen| self.seen.borrow_mut()[index].1.push(seen);
        loop {
            note(Seen::State(handle.read_stale(|_| ()).await?.1));
            let mut has_lagged = false;
            while !has_lagged {
                let change: Result<_, StopReason> = changes.recv().await;
                has_lagged = matches!(change, Ok(Change::Lagged { .. }));
                note(Seen::Change(change?));
                if rng.percent(3) {
                    sleep(ms(rng.below(100))).await;
                }
            }
        }
    }

    async fn watch(&self, node: usize, handle: &Handle<Service>) {
        let mut status = handle.status();
        loop {
            self.statuses
                .borrow_mut()
                .insert(node, status.borrow_and_update().clone());
            if status.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns how many commands the latest subscriber of each node knows.
    pub(super) fn check(&self, committed: &[Entry<Service>]) -> BTreeMap<usize, usize> {
        let seen = self.seen.borrow();
        seen.iter()
            .map(|(node, seen)| (*node, replay(*node, seen, committed)))
            .collect()
    }
}

fn replay(node: usize, seen: &[Seen], committed: &[Entry<Service>]) -> usize {
    let count_upto = |zxid| committed.partition_point(|entry| entry.context.zxid <= zxid);
    // How many commands the subscriber's copy has, and how many the stream has passed.
    let (mut known, mut passed) = (0, None);
    for seen in seen {
        match seen {
            Seen::State(zxid) => known = count_upto(*zxid),
            Seen::Change(Change::Applied { command, context }) => {
                let count = count_upto(context.zxid);
                let entry = committed[..count].last();
                let is_real =
                    entry.is_some_and(|it| (&it.command, &it.context) == (command, context));
                let is_next = count <= known + 1 && passed.is_none_or(|it| it + 1 == count);
                require!(
                    Subscription,
                    is_real && is_next,
                    "node {node} announced {seen:?} as command {count}, after {passed:?}, to a copy with {known}"
                );
                (known, passed) = (known.max(count), Some(count));
            }
            Seen::Change(Change::Snapshot { context }) => {
                known = count_upto(context.zxid);
                passed = Some(known);
            }
            Seen::Change(_) => passed = None,
        }
    }
    known
}
