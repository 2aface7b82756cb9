//! Runs a recipe as a task of its session, and stops it when its handle is dropped.

use super::acl::RecipeAcl;
use super::running::Running;
use crate::runtime::paced;
use crate::{Client, lock};
use client_core::{ClientError, ConnectionState};
use recipes::Recipe;
use recipes::retries::SessionLimit;
use std::future::{pending, poll_fn};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use zk_types::Acl;

/// The pause between sessions that keep ending early.
const SESSION_DELAY: Duration = Duration::from_millis(500);

/// How long the session's later recipes for the same directory wait for this one.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Turn {
    UntilItBegins,
    UntilItEnds,
}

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
        let (handle, changes) = RecipeHandle::new(client, machine, stop);
        lock(&handle.running).begin(client.clone());
        let task = run(Arc::clone(&handle.running), changes);
        client.runtime().spawn(task);
        handle
    }

    /// As [`RecipeHandle::start`], for a recipe that creates znodes. It begins once their ACL is
    /// known, and in the order of the calls for its directory.
    ///
    /// It also waits for a connection. A recipe that is dropped earlier has sent nothing, and so
    /// queues no clean-up. Otherwise the attempts that are abandoned during an outage would fill the
    /// session's queue.
    pub(super) fn start_creating(
        client: &Client,
        acl: &RecipeAcl,
        turn: Turn,
        machine: impl Fn(Vec<Acl>) -> M + Send + 'static,
        stop: fn(&mut M),
    ) -> Self {
        let is_decided = |state| state != ConnectionState::Connecting;
        let mut place = client.place_at(acl.directory());
        if turn == Turn::UntilItBegins
            && place.has_turn()
            && is_decided(client.state())
            && let Some(acl) = acl.given()
        {
            return RecipeHandle::start(client, machine(acl), stop);
        }
        // Until the recipe begins, its caller sees a machine whose requests are never sent.
        let (handle, changes) = RecipeHandle::new(client, machine(Vec::new()), stop);
        let (running, session, acl) = (Arc::clone(&handle.running), client.clone(), acl.clone());
        let task = run(Arc::clone(&running), changes);
        let starter = async move {
            session.state_when(is_decided).await;
            let acl = acl.get(&session).await;
            place.turn().await;
            session.state_when(is_decided).await;
            lock(&running).begin_with(session, acl.map(machine));
            let _place = (turn == Turn::UntilItEnds).then_some(place);
            pending::<()>().await;
        };
        client.runtime().spawn(async {
            tokio::select! {
                biased;
                () = starter => {}
                () = task => {}
            }
        });
        handle
    }

    /// As [`RecipeHandle::start`], but whenever the recipe ends and `resumed` returns a machine, that
    /// one goes on in the client's next session.
    pub(super) fn start_following(
        client: &Client,
        machine: M,
        resumed: fn(&M) -> Option<M>,
        stop: fn(&mut M),
    ) -> Self {
        let (handle, changes) = RecipeHandle::new(client, machine, stop);
        let (running, mut session) = (Arc::clone(&handle.running), client.clone());
        lock(&running).begin(client.clone());
        client.runtime().spawn(async move {
            let mut sessions = SessionLimit::default();
            loop {
                let began = session.runtime().now();
                let ended = poll_fn(|cx| {
                    // One lock covers the end and the replacement, so the handle never sees the end.
                    let mut running = lock(&running);
                    let polled = running.poll(cx).map(|()| {
                        let machine = resumed(running.machine());
                        machine.map(|it| *running = Running::new(&session, it))
                    });
                    drop(running);
                    changes.send_replace(());
                    polled
                });
                let Some(()) = ended.await else { return };
                let lasted = session.runtime().now() - began;
                if !sessions.allows_another(lasted, session.session().timeout) {
                    session.runtime().sleep(SESSION_DELAY).await;
                }
                let Some(next) = session.next_session() else {
                    return lock(&running).stop(stop);
                };
                lock(&running).begin(next.clone());
                session = next;
            }
        });
        handle
    }

    fn new(client: &Client, machine: M, stop: fn(&mut M)) -> (Self, watch::Sender<()>) {
        let (changes, changed) = watch::channel(());
        let handle = RecipeHandle {
            running: Arc::new(Mutex::new(Running::new(client, machine))),
            changed,
            stop: Some(stop),
        };
        (handle, changes)
    }

    /// Why the recipe never began, if it lacked its ACL.
    pub(super) fn refusal(&self) -> Option<ClientError> {
        lock(&self.running).refusal()
    }

    /// Whether the task has ended, with its recipe or with its runtime.
    pub(super) fn has_ended(&self) -> bool {
        self.changed.has_changed().is_err()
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

/// A recipe's task.
async fn run<M: Recipe>(running: Arc<Mutex<Running<M>>>, changes: watch::Sender<()>) {
    poll_fn(|cx| {
        let polled = lock(&running).poll(cx);
        changes.send_replace(());
        polled
    })
    .await;
}
