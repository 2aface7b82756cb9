//! Runs a recipe as a task of its session, and stops it when its handle is dropped.

use super::running::Running;
use crate::{Client, lock};
use recipes::Recipe;
use std::future::poll_fn;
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
        let (handle, task) = RecipeHandle::new(machine, stop);
        lock(&handle.running).begin(client.clone());
        client.runtime().spawn(task);
        handle
    }

    /// As [`RecipeHandle::start`], but after the session's earlier recipes for `path` have finished.
    pub(super) fn start_in_turn(client: &Client, path: &str, machine: M, stop: fn(&mut M)) -> Self {
        let (handle, task) = RecipeHandle::new(machine, stop);
        let (running, session) = (Arc::clone(&handle.running), client.clone());
        let place = client.place_at(path);
        let hold_turn = async move {
            let _turn = place.turn().await;
            lock(&running).begin(session);
            std::future::pending::<()>().await;
        };
        client.runtime().spawn(async {
            tokio::select! {
                biased;
                () = hold_turn => {}
                () = task => {}
            }
        });
        handle
    }

    fn new(machine: M, stop: fn(&mut M)) -> (Self, impl Future<Output = ()>) {
        let running = Arc::new(Mutex::new(Running::new(machine)));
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
        loop {
            changed.mark_unchanged();
            if let Some(found) = self.inspect(&mut read) {
                return Some(found);
            }
            if changed.changed().await.is_err() {
                return self.inspect(read);
            }
        }
    }
}

impl<M: Recipe> Drop for RecipeHandle<M> {
    fn drop(&mut self) {
        if let Some(stop) = self.stop {
            lock(&self.running).stop(stop);
        }
    }
}
