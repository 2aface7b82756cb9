//! Runs a recipe as a task of its session, and stops it when its handle is dropped.

use super::running::Running;
use crate::runtime::paced;
use crate::{Client, lock};
use client_core::ConnectionState;
use futures::FutureExt;
use recipes::Recipe;
use std::future::{pending, poll_fn};
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

/// A handle on a recipe. Its task keeps the session open until the recipe has finished.
pub(super) struct RecipeHandle<M: Recipe> {
    running: Arc<Mutex<Running<M>>>,
    /// Signals each change of the state machine.
    changed: watch::Receiver<()>,
    /// Tells the recipe to clean up and end. `None` if it is to finish without its caller.
    stop: Option<fn(&mut M)>,
}

impl<M: Recipe + Send + 'static> RecipeHandle<M> {
    /// Sends the first requests, and leaves the rest to a task. A dropped handle calls `stop`.
    pub(super) fn start(client: &Client, machine: M, stop: fn(&mut M)) -> Self {
        let (handle, task) = RecipeHandle::new(client, machine, stop);
        lock(&handle.running).begin(client.clone());
        client.runtime().spawn(task);
        handle
    }

    /// As [`RecipeHandle::start`], but not before there is a connection. A recipe that is dropped
    /// earlier has sent nothing, and so queues no clean-up. Otherwise the attempts that are
    /// abandoned during an outage would fill the session's queue.
    pub(super) fn start_connected(client: &Client, machine: M, stop: fn(&mut M)) -> Self {
        let is_decided = |state| state != ConnectionState::Connecting;
        if is_decided(client.state()) {
            return RecipeHandle::start(client, machine, stop);
        }
        let (place, session) = (client.place_for_connection(), client.clone());
        RecipeHandle::start_with(client, machine, stop, |running| async move {
            let _turn = place.turn().await;
            session.state_when(is_decided).await;
            lock(&running).begin(session);
        })
    }

    /// As [`RecipeHandle::start`], but after the session's earlier recipes for `path` have finished.
    pub(super) fn start_in_turn(client: &Client, path: &str, machine: M, stop: fn(&mut M)) -> Self {
        let (place, session) = (client.place_at(path), client.clone());
        RecipeHandle::start_with(client, machine, stop, |running| async move {
            let _turn = place.turn().await;
            lock(&running).begin(session);
            pending::<()>().await;
        })
    }

    /// Leaves it to `starter` to begin the recipe. The starter is dropped when the recipe ends.
    fn start_with<F: Future<Output = ()> + Send + 'static>(
        client: &Client,
        machine: M,
        stop: fn(&mut M),
        starter: impl FnOnce(Arc<Mutex<Running<M>>>) -> F,
    ) -> Self {
        let (handle, task) = RecipeHandle::new(client, machine, stop);
        let starter = starter(Arc::clone(&handle.running)).then(|()| pending());
        client.runtime().spawn(async {
            tokio::select! {
                biased;
                () = starter => {}
                () = task => {}
            }
        });
        handle
    }

    fn new(
        client: &Client,
        machine: M,
        stop: fn(&mut M),
    ) -> (Self, impl Future<Output = ()> + use<M>) {
        let running = Arc::new(Mutex::new(Running::new(client, machine)));
        let (changes, changed) = watch::channel(());
        let handle = RecipeHandle {
            running: Arc::clone(&running),
            changed,
            stop: Some(stop),
        };
        let task = poll_fn(move |cx| {
            let polled = lock(&running).poll(cx);
            changes.send_replace(());
            polled
        });
        (handle, task)
    }

    pub(super) fn inspect<T>(&self, read: impl FnOnce(&M) -> T) -> T {
        crate::runtime::checkpoint();
        read(lock(&self.running).machine())
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut M)) {
        lock(&self.running).update(change);
    }

    /// Lets the recipe finish even if the handle is dropped.
    pub(super) fn detach(&mut self) {
        self.stop = None;
    }

    /// Begins the recipe's last step, and waits for its end. A dropped future does not stop it.
    pub(super) async fn finish(&mut self, last_step: fn(&mut M)) {
        self.detach();
        self.update(last_step);
        self.wait(M::is_over).await;
    }

    /// Waits until `holds` does, or the task has ended.
    pub(super) async fn wait(&self, holds: impl Fn(&M) -> bool) {
        self.until(|machine| holds(machine).then_some(())).await;
    }

    /// Waits until `read` returns `Some`. Returns `None` if the task ends first.
    pub(super) async fn until<T>(&self, mut read: impl FnMut(&M) -> Option<T>) -> Option<T> {
        let mut changed = self.changed.clone();
        let found = async {
            loop {
                changed.mark_unchanged();
                if let Some(found) = self.inspect(&mut read) {
                    return Some(found);
                }
                if changed.changed().await.is_err() {
                    return self.inspect(read);
                }
            }
        };
        paced(found).await
    }
}

impl<M: Recipe> Drop for RecipeHandle<M> {
    fn drop(&mut self) {
        if let Some(stop) = self.stop {
            lock(&self.running).stop(stop);
        }
    }
}
