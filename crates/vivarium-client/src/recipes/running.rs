//! Sends a recipe's requests, and feeds it their replies and watch events. An [`Ask`] is the ID of
//! a request, and of that request's watch.

use crate::Client;
use crate::driver::Answer;
use crate::retries::{
    READ_ONLY_DELAY, SizeLimit, THROTTLE_DELAY, cleans_up, conflict_delay, is_throttled, size_of,
};
use client_core::{ClientError, ClientRequest, PartError, Response, WatchedEvent};
use futures::future::{self, AbortHandle, Abortable, BoxFuture, FutureExt};
use futures::stream::{self, BoxStream, FuturesUnordered, SelectAll, StreamExt};
use recipes::{Ask, Input, Output, Recipe};
use std::collections::BTreeMap;
use std::mem;
use std::task::{Context, Poll, Waker};
use tokio::task::unconstrained;
use zk_types::ErrorCode;

pub(super) struct Running<M> {
    machine: M,
    /// `None` before the recipe's turn, and after its end.
    client: Option<Client>,
    task: Option<Waker>,
    requests: BTreeMap<Ask, Request>,
    answers: FuturesUnordered<BoxFuture<'static, (Ask, Answer)>>,
    watches: BTreeMap<Ask, AbortHandle>,
    events: SelectAll<Events>,
    size_limit: SizeLimit,
    conflicts: u32,
}

/// A request without an answer.
struct Request {
    bytes: usize,
    wants_watch: bool,
}

/// The events of a watch, and `None` at the end.
type Events = Abortable<BoxStream<'static, (Ask, Option<WatchedEvent>)>>;

impl<M: Recipe> Running<M> {
    pub(super) fn new(machine: M) -> Self {
        Running {
            machine,
            client: None,
            task: None,
            requests: BTreeMap::new(),
            answers: FuturesUnordered::new(),
            watches: BTreeMap::new(),
            events: SelectAll::new(),
            size_limit: SizeLimit::default(),
            conflicts: 0,
        }
    }

    pub(super) fn machine(&self) -> &M {
        &self.machine
    }

    pub(super) fn begin(&mut self, client: Client) {
        self.client = Some(client);
        self.update(|_| {});
    }

    /// Changes the machine. Its new requests precede any that the caller makes afterwards.
    pub(super) fn update(&mut self, change: impl FnOnce(&mut M)) {
        change(&mut self.machine);
        self.carry_out_outputs();
        if let Some(task) = self.task.take() {
            task.wake();
        }
    }

    /// Abandons the open requests, which withdraws the unsent ones. The others may be applied, just
    /// as after a lost connection, so the machine cleans up in the same way.
    pub(super) fn stop(&mut self, stop: fn(&mut M)) {
        self.answers.clear();
        let abandoned = mem::take(&mut self.requests);
        self.update(stop);
        for ask in abandoned.into_keys() {
            let result = Err(ClientError::ConnectionLoss);
            self.handle(Input::Answer { ask, result });
        }
    }

    /// Ready once the recipe has finished.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.task = Some(cx.waker().clone());
        self.take_answers(cx);
        while let Poll::Ready(Some((ask, event))) = self.events.poll_next_unpin(cx) {
            // Deliver the replies that preceded this event first.
            self.take_answers(cx);
            if let Some(event) = &event {
                self.handle(Input::Event { ask, event });
            } else {
                self.watches.remove(&ask);
                self.handle(Input::WatchEnded { ask });
            }
            // A new request wakes the task only once its answer has been polled.
            self.take_answers(cx);
        }
        if self.machine.is_over() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    fn take_answers(&mut self, cx: &mut Context<'_>) {
        while let Poll::Ready(Some((ask, answer))) = self.answers.poll_next_unpin(cx) {
            let Answer { result, watch } = answer;
            let request = self.requests.remove(&ask).expect("it was sent");
            self.size_limit.on_result(request.bytes, &result);
            self.conflicts += u32::from(is_conflict(&result));
            if let Some(watch) = watch.filter(|_| request.wants_watch) {
                let events = watch.map(Some).chain(stream::iter([None]));
                let (events, handle) = stream::abortable(events.map(move |it| (ask, it)).boxed());
                self.watches.insert(ask, handle);
                self.events.push(events);
            }
            self.handle(Input::Answer { ask, result });
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        if !self.machine.is_over() {
            self.machine.handle(input);
            self.carry_out_outputs();
        }
    }

    fn carry_out_outputs(&mut self) {
        if self.machine.is_over() {
            self.client = None;
            self.answers.clear();
            self.events.clear();
        }
        let Some(client) = self.client.take() else {
            return;
        };
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Request { ask, request } => self.send(&client, ask, request),
                Output::Unwatch { ask } => {
                    if let Some(watch) = self.watches.remove(&ask) {
                        watch.abort();
                    } else if let Some(request) = self.requests.get_mut(&ask) {
                        request.wants_watch = false;
                    }
                }
            }
        }
        self.client = Some(client);
    }

    fn send(&mut self, client: &Client, ask: Ask, request: ClientRequest) {
        let (bytes, wants_watch) = (size_of(&request), true);
        self.requests.insert(ask, Request { bytes, wants_watch });
        if let Err(error) = self.size_limit.check(bytes) {
            let refusal = future::ready((ask, Answer::failed(error)));
            return self.answers.push(refusal.boxed());
        }
        let must_succeed = cleans_up(&request);
        let answer = client.perform(request);
        let (runtime, conflicts) = (client.runtime().clone(), self.conflicts);
        // Recipes retry at once, so a delay has to come before the answer.
        let delayed = async move {
            let sent = runtime.now();
            let mut answer = answer.await;
            if must_succeed && answer.result == Err(ClientError::Server(ErrorCode::NotReadOnly)) {
                // The session and its nodes may outlast the lost quorum, so the recipe must retry.
                runtime.sleep(READ_ONLY_DELAY).await;
                answer.result = Err(ClientError::Server(ErrorCode::ThrottledOp));
            } else if answer.result.as_ref().is_err_and(|it| is_throttled(*it)) {
                runtime.sleep(THROTTLE_DELAY).await;
            } else if conflicts > 0 && is_conflict(&answer.result) {
                let delay = conflict_delay(&runtime, conflicts + 2, runtime.now() - sent);
                runtime.sleep(delay).await;
            }
            (ask, answer)
        };
        // Tokio's budget must not hold a reply back, or a later event would overtake it.
        self.answers.push(unconstrained(delayed).boxed());
    }
}

fn is_conflict(result: &Result<Response, ClientError>) -> bool {
    let conflict = Err(PartError::Failed(ErrorCode::BadVersion));
    matches!(result, Ok(Response::Multi(parts)) if parts.contains(&conflict))
}
