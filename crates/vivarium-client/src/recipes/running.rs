//! Connects a recipe's [`Driver`] to a session and a timer. An [`Ask`] is the ID of a request, and
//! of that request's watch.

use crate::Client;
use crate::clock::Clock;
use crate::driver::Answer;
use client_core::{ClientError, WatchedEvent};
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{
    self, AbortHandle, Abortable, BoxStream, FuturesUnordered, SelectAll, StreamExt,
};
use recipes::{Ask, Driver, DriverInput, DriverOutput, Recipe};
use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll, Waker};
use tokio::task::unconstrained;
use zk_types::Instant;

pub(super) struct Running<M> {
    driver: Driver<M>,
    /// `None` before the recipe's turn, and after its end.
    client: Option<Client>,
    /// Why the recipe never began.
    refusal: Option<ClientError>,
    clock: Clock,
    task: Option<Waker>,
    answers: FuturesUnordered<BoxFuture<'static, (Ask, Answer)>>,
    /// The unanswered requests whose watch, if they set one, is still wanted.
    wanted: BTreeSet<Ask>,
    watches: BTreeMap<Ask, AbortHandle>,
    events: SelectAll<Events>,
    timer: Option<(Instant, BoxFuture<'static, ()>)>,
}

/// The events of a watch, and `None` at the end.
type Events = Abortable<BoxStream<'static, (Ask, Option<WatchedEvent>)>>;

impl<M: Recipe> Running<M> {
    pub(super) fn new(client: &Client, machine: M) -> Self {
        Running {
            driver: driver(client, machine),
            client: None,
            refusal: None,
            clock: client.driver().clock.clone(),
            task: None,
            answers: FuturesUnordered::new(),
            wanted: BTreeSet::new(),
            watches: BTreeMap::new(),
            events: SelectAll::new(),
            timer: None,
        }
    }

    pub(super) fn machine(&self) -> &M {
        self.driver.recipe()
    }

    pub(super) fn begin(&mut self, client: Client) {
        self.client = Some(client);
        self.update(|_| {});
    }

    /// Begins with `machine` in place of the present one, or ends without a request.
    pub(super) fn begin_with(&mut self, client: Client, machine: Result<M, ClientError>) {
        match machine {
            _ if self.driver.is_over() => {}
            Ok(machine) => {
                self.driver = driver(&client, machine);
                self.begin(client);
            }
            Err(error) => {
                self.refusal = Some(error);
                self.stop(|_| {});
            }
        }
    }

    pub(super) fn refusal(&self) -> Option<ClientError> {
        self.refusal
    }

    /// Changes the machine. Its new requests precede any that the caller makes afterwards.
    pub(super) fn update(&mut self, change: impl FnOnce(&mut M)) {
        self.driver.update(change);
        self.carry_out_outputs();
        if let Some(task) = self.task.take() {
            task.wake();
        }
    }

    /// Drops the open requests, which withdraws the unsent ones, and stops the recipe.
    pub(super) fn stop(&mut self, stop: fn(&mut M)) {
        self.answers.clear();
        self.driver.stop(stop);
        self.update(|_| {});
    }

    /// Ready once the recipe has finished.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.task = Some(cx.waker().clone());
        loop {
            self.take_answers(cx);
            if let Poll::Ready(Some((ask, event))) = self.events.poll_next_unpin(cx) {
                // Deliver the replies that preceded this event first.
                self.take_answers(cx);
                if let Some(event) = &event {
                    self.handle(DriverInput::Event { ask, event });
                } else {
                    self.watches.remove(&ask);
                    self.handle(DriverInput::WatchEnded { ask });
                }
            } else if let Some(due) = self.poll_timer(cx) {
                let now = self.clock.now().max(due);
                self.driver.handle(now, DriverInput::Timeout);
                self.carry_out_outputs();
            } else if self.driver.is_over() {
                return Poll::Ready(());
            } else {
                return Poll::Pending;
            }
        }
    }

    /// The driver's deadline, once it has come.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        let timer = self.timer.take();
        let due = self.driver.next_deadline()?;
        let (_, mut sleep) = timer.filter(|(at, _)| *at == due).unwrap_or_else(|| {
            let clock = self.clock.clone();
            (due, async move { clock.sleep_until(due).await }.boxed())
        });
        if sleep.poll_unpin(cx).is_ready() {
            return Some(due);
        }
        self.timer = Some((due, sleep));
        None
    }

    fn take_answers(&mut self, cx: &mut Context<'_>) {
        while let Poll::Ready(Some((ask, answer))) = self.answers.poll_next_unpin(cx) {
            let Answer { result, watch } = answer;
            if self.wanted.remove(&ask)
                && let Some(watch) = watch
            {
                let events = watch.map(Some).chain(stream::iter([None]));
                let (events, handle) = stream::abortable(events.map(move |it| (ask, it)).boxed());
                self.watches.insert(ask, handle);
                self.events.push(events);
            }
            self.handle(DriverInput::Answer { ask, result });
        }
    }

    fn handle(&mut self, input: DriverInput<'_>) {
        self.driver.handle(self.clock.now(), input);
        self.carry_out_outputs();
    }

    fn carry_out_outputs(&mut self) {
        let Some(client) = &self.client else {
            return;
        };
        // A guard has the lease renewed, through its `SessionLease`.
        let now = self.clock.now();
        while let Some(output) = self.driver.poll_output_without_renewal(now) {
            match output {
                DriverOutput::Request { ask, request } => {
                    self.wanted.insert(ask);
                    let answer = client.perform(request).map(move |answer| (ask, answer));
                    // Tokio's budget must not hold a reply back, or a later event would overtake it.
                    self.answers.push(unconstrained(answer).boxed());
                }
                DriverOutput::Unwatch { ask } => {
                    self.wanted.remove(&ask);
                    if let Some(watch) = self.watches.remove(&ask) {
                        watch.abort();
                    }
                }
                output => unreachable!("this version of recipes has no {output:?}"),
            }
        }
        if self.driver.is_over() {
            self.client = None;
            self.answers.clear();
            self.events.clear();
        }
    }
}

fn driver<M: Recipe>(client: &Client, machine: M) -> Driver<M> {
    let random = client.runtime().random_seed();
    let seed = u64::from_be_bytes(*random.first_chunk().expect("a seed has 32 bytes"));
    Driver::new(machine, seed)
}
