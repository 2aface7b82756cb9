//! The task that runs a recipe's machine over a client.

use super::CROWDED;
use crate::Client;
use crate::driver::Answer;
use client_core::{ClientError, WatchedEvent};
use futures::future::{AbortHandle, Abortable, FutureExt};
use futures::stream::{self, FuturesUnordered, SelectAll, StreamExt};
use recipes::{Ask, Input, Output, Recipe};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, watch};
use tokio::task::unconstrained;
use zk_types::ErrorCode;

/// A machine that runs as a separate task until its end.
pub(super) struct Play<M> {
    machine: Arc<Mutex<M>>,
    /// Tells the task that the machine was changed from outside.
    touched: Arc<Notify>,
    /// Tells of each change of the machine.
    changed: watch::Receiver<()>,
}

impl<M: Recipe + Send + 'static> Play<M> {
    /// Runs a machine. The session stays open as long as the machine runs.
    pub(super) fn start(client: &Client, machine: M) -> Play<M> {
        let machine = Arc::new(Mutex::new(machine));
        let touched = Arc::new(Notify::new());
        let (changes, changed) = watch::channel(());
        let stage = Stage {
            client: client.clone(),
            machine: Arc::clone(&machine),
            touched: Arc::clone(&touched),
            changes,
            forgotten: BTreeSet::new(),
            watches: BTreeMap::new(),
        };
        client.runtime().spawn(stage.run());
        Play {
            machine,
            touched,
            changed,
        }
    }

    /// Reads something of the machine.
    pub(super) fn look<T>(&self, read: impl FnOnce(&M) -> T) -> T {
        read(&lock(&self.machine))
    }

    /// Changes the machine from outside.
    pub(super) fn touch(&self, change: impl FnOnce(&mut M)) {
        change(&mut lock(&self.machine));
        self.touched.notify_one();
    }

    /// Waits until `read` finds something; `None` when the machine's task is gone.
    pub(super) async fn until<T>(&self, mut read: impl FnMut(&M) -> Option<T>) -> Option<T> {
        let mut changed = self.changed.clone();
        loop {
            changed.mark_unchanged();
            if let Some(found) = self.look(&mut read) {
                return Some(found);
            }
            if changed.changed().await.is_err() {
                return self.look(read);
            }
        }
    }
}

fn lock<M>(machine: &Mutex<M>) -> MutexGuard<'_, M> {
    machine.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What the task of a machine owns.
struct Stage<M> {
    client: Client,
    machine: Arc<Mutex<M>>,
    touched: Arc<Notify>,
    changes: watch::Sender<()>,
    /// Requests under way whose watch the machine wants no longer.
    forgotten: BTreeSet<Ask>,
    watches: BTreeMap<Ask, AbortHandle>,
}

impl<M: Recipe> Stage<M> {
    async fn run(mut self) {
        let mut answers = FuturesUnordered::new();
        let mut events = SelectAll::new();
        loop {
            while let Some(output) = self.poll_output() {
                match output {
                    Output::Request { ask, request } => {
                        let client = self.client.clone();
                        answers.push(async move {
                            let answer = client.perform(request).await;
                            if let Err(
                                ClientError::TooManyRequests { .. }
                                | ClientError::Server(ErrorCode::ThrottledOp),
                            ) = answer.result
                            {
                                // The machine repeats the request at once.
                                client.runtime().sleep(CROWDED).await;
                            }
                            (ask, answer)
                        });
                    }
                    Output::Unwatch { ask } => match self.watches.remove(&ask) {
                        Some(watch) => watch.abort(),
                        None => drop(self.forgotten.insert(ask)),
                    },
                }
            }
            self.changes.send_replace(());
            if lock(&self.machine).is_over() {
                return;
            }
            tokio::select! {
                biased;
                Some((ask, answer)) = answers.next() => events.extend(self.answered(ask, answer)),
                Some((ask, event)) = events.next() => {
                    // An answer that was sent before the event is read before it.
                    while let Some(Some((ask, answer))) = unconstrained(answers.next()).now_or_never() {
                        events.extend(self.answered(ask, answer));
                    }
                    self.told(ask, event.as_ref());
                }
                () = self.touched.notified() => {}
            }
        }
    }

    fn poll_output(&self) -> Option<Output> {
        lock(&self.machine).poll_output()
    }

    /// Passes an answer on. Returns the events of the request's watch.
    fn answered(&mut self, ask: Ask, answer: Answer) -> Option<Events> {
        let Answer { result, watch } = answer;
        let is_wanted = !self.forgotten.remove(&ask);
        lock(&self.machine).handle(Input::Answer { ask, result });
        let watch = watch.filter(|_| is_wanted)?;
        let events = watch.map(move |event| (ask, Some(event)));
        let events = events.chain(stream::once(async move { (ask, None) }));
        let (handle, registration) = AbortHandle::new_pair();
        self.watches.insert(ask, handle);
        Some(Abortable::new(events.boxed(), registration))
    }

    fn told(&mut self, ask: Ask, event: Option<&WatchedEvent>) {
        let input = match event {
            Some(event) => Input::Event { ask, event },
            None => {
                self.watches.remove(&ask);
                Input::WatchEnded { ask }
            }
        };
        lock(&self.machine).handle(input);
    }
}

/// The events of a watch, and `None` at the end.
type Events = Abortable<stream::BoxStream<'static, (Ask, Option<WatchedEvent>)>>;
