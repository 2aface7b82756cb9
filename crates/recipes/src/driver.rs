//! Runs any recipe with the rules that all recipes need: delays, limits and the lease's renewal.

use crate::directory::name_of;
use crate::machine::{Ask, Input, Output, Recipe, UNANSWERED};
use crate::names::is_marker;
use crate::retries::{
    READ_ONLY_DELAY, RetryLimit, Shape, THROTTLE_DELAY, cleans_up, conflict_delay, creates,
    is_throttled,
};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use client_core::{
    Client, ClientError, ClientRequest, Create, CreateMode, PartError, Response, WatchedEvent,
};
use core::mem;
use core::time::Duration;
use zk_types::{ErrorCode, Instant};

/// An event for a [`Driver`].
#[derive(Debug)]
#[non_exhaustive]
pub enum DriverInput<'a> {
    /// The request has completed: [`client_core::Output::Reply`].
    Answer {
        /// The request.
        ask: Ask,
        /// The response or the error.
        result: Result<Response, ClientError>,
    },
    /// The request's watch has fired: [`client_core::Output::Event`].
    Event {
        /// The request.
        ask: Ask,
        /// The event.
        event: &'a WatchedEvent,
    },
    /// The request's watch will not fire again: [`client_core::Output::WatchEnded`].
    WatchEnded {
        /// The request.
        ask: Ask,
    },
    /// [`Client::withdraw`] has removed the request, so no server has seen it. The recipe tries
    /// again, unless [`Driver::stop`] follows.
    Withdrawn {
        /// The request.
        ask: Ask,
    },
    /// [`Driver::next_deadline`] is due. Harmless when it is not.
    Timeout,
}

/// An input for the session's [`Client`]. Carry outputs out in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub enum DriverOutput {
    /// Pass [`client_core::Input::Request`] with a new ticket, and remember the ticket's `ask`
    /// while the driver [expects](Driver::expects) it.
    Request {
        /// Identifies the request, and the watch that it sets.
        ask: Ask,
        /// The request.
        request: ClientRequest,
    },
    /// Pass [`client_core::Input::Unwatch`] with the ticket of `ask`.
    Unwatch {
        /// The request that set the watch.
        ask: Ask,
    },
}

/// Runs one [`Recipe`] in one session, without I/O.
///
/// - It delays the retry after overload, and after repeated version conflicts.
/// - It repeats a release, or the search for an outcome, that a read-only server has refused.
/// - It fails a request above 1 KiB that loses five connections in a row, with
///   [`ClientError::TooLong`].
/// - It fails a request that is newer than ZooKeeper 3.4, was never answered, and loses eight
///   connections. This crate's recipes then report [`ClientError::ConnectionLoss`]. Any other
///   recipe gets [`ClientError::UnknownCode`] with `i32::MIN`, and must not retry.
/// - It has the session lease renewed, and removes the watches of a recipe that is over.
///
/// The crate's documentation lists [what is left to you](crate#driving-a-recipe-yourself).
#[derive(Clone, Debug)]
pub struct Driver<R> {
    recipe: R,
    outputs: VecDeque<Output>,
    /// The requests that were handed out, and have no answer.
    open: BTreeMap<Ask, Open>,
    /// Recipes retry at once, so a delay has to come before the answer.
    delayed: BTreeMap<(Instant, Ask), Result<Response, ClientError>>,
    watches: BTreeSet<Ask>,
    limit: RetryLimit,
    throttle_delay: Duration,
    conflicts: u32,
    random: u64,
    /// Whether a request that is no longer open may have been applied.
    has_reached_server: bool,
    needs_lease: bool,
    /// Whether it was stopped with nothing to clean up.
    is_cancelled: bool,
}

#[derive(Clone, Debug)]
struct Open {
    shape: Shape,
    cleans_up: bool,
    sent: Instant,
}

/// A transient error after which the request is known not to have been applied.
const TRY_AGAIN: ClientError = ClientError::Server(ErrorCode::ThrottledOp);

impl<R: Recipe> Driver<R> {
    /// A driver for a new recipe. `seed` must be random, or conflicting writers back off in step.
    pub fn new(recipe: R, seed: u64) -> Self {
        let mut driver = Driver {
            recipe,
            outputs: VecDeque::new(),
            open: BTreeMap::new(),
            delayed: BTreeMap::new(),
            watches: BTreeSet::new(),
            limit: RetryLimit::default(),
            throttle_delay: THROTTLE_DELAY,
            conflicts: 0,
            random: seed,
            has_reached_server: false,
            needs_lease: false,
            is_cancelled: false,
        };
        driver.update(|_| {});
        driver
    }

    /// The recipe, for reading its state.
    pub fn recipe(&self) -> &R {
        &self.recipe
    }

    /// Changes the recipe, for example with [`Contender::release`](crate::Contender::release).
    pub fn update(&mut self, change: impl FnOnce(&mut R)) {
        change(&mut self.recipe);
        while let Some(output) = self.recipe.poll_output() {
            self.outputs.push_back(output);
        }
    }

    /// Abandons the open requests, and has `stop` tell the recipe to clean up and end.
    ///
    /// Report [withdrawn](DriverInput::Withdrawn) requests first. The others may be applied, just
    /// as after a lost connection, so the recipe cleans up in the same way. If no server can have
    /// applied any request, the driver is over at once.
    pub fn stop(&mut self, stop: impl FnOnce(&mut R)) {
        self.is_cancelled = !self.has_reached_server && self.open.is_empty();
        self.has_reached_server |= !self.open.is_empty();
        let (open, delayed) = (mem::take(&mut self.open), mem::take(&mut self.delayed));
        let unsent = mem::take(&mut self.outputs);
        self.update(stop);
        for ask in open.into_keys() {
            self.outputs.push_back(Output::Unwatch { ask });
            self.answer(ask, Err(ClientError::ConnectionLoss));
        }
        for ((_, ask), result) in delayed {
            self.answer(ask, result);
        }
        for output in unsent {
            match output {
                Output::Request { ask, .. } => self.answer(ask, Err(TRY_AGAIN)),
                Output::Unwatch { .. } => self.outputs.push_back(output),
            }
        }
    }

    /// Handles one input. Those about requests or watches that it has forgotten are ignored.
    pub fn handle(&mut self, now: Instant, input: DriverInput<'_>) {
        match input {
            DriverInput::Answer { ask, result } => self.on_answer(now, ask, result),
            DriverInput::Event { ask, event } if self.watches.contains(&ask) => {
                self.tell(Input::Event { ask, event });
            }
            DriverInput::WatchEnded { ask } if self.watches.remove(&ask) => {
                self.tell(Input::WatchEnded { ask });
            }
            DriverInput::Event { .. } | DriverInput::WatchEnded { .. } => {}
            DriverInput::Withdrawn { ask } => {
                if self.open.remove(&ask).is_some() {
                    self.watches.remove(&ask);
                    (self.delayed).insert((now + THROTTLE_DELAY, ask), Err(TRY_AGAIN));
                }
            }
            DriverInput::Timeout => self.on_timeout(now),
        }
    }

    /// The next output. Drain it after [`Driver::new`], and after each call that changes the driver.
    ///
    /// While a recipe may own an ephemeral znode, this turns on [`Client::renew_lease`], without
    /// which a lock would count as lost after two thirds of the session timeout. It never turns it
    /// off, because other recipes may share the session.
    pub fn poll_output(&mut self, now: Instant, session: &mut Client) -> Option<DriverOutput> {
        let output = self.poll_output_without_renewal(now);
        if self.needs_lease && !self.is_over() {
            session.renew_lease(true);
        }
        output
    }

    /// As [`Driver::poll_output`], for a caller whose [`Client`] lives in another task. That caller
    /// must have [`Client::renew_lease`] on while it relies on a lock or a semaphore's lease.
    pub fn poll_output_without_renewal(&mut self, now: Instant) -> Option<DriverOutput> {
        while !self.is_over() {
            match self.outputs.pop_front()? {
                Output::Unwatch { ask } if self.watches.remove(&ask) => {
                    return Some(DriverOutput::Unwatch { ask });
                }
                Output::Unwatch { .. } => {}
                Output::Request { ask, request } => match self.admit(now, ask, &request) {
                    Ok(()) => return Some(DriverOutput::Request { ask, request }),
                    Err(ClientError::ConnectionLoss) => self.answer(ask, Err(UNANSWERED)),
                    Err(error) => self.answer(ask, Err(error)),
                },
            }
        }
        let ask = self.watches.pop_first()?;
        Some(DriverOutput::Unwatch { ask })
    }

    /// When [`DriverInput::Timeout`] is due, if the driver is waiting to retry.
    pub fn next_deadline(&self) -> Option<Instant> {
        let ((due, _), _) = self.delayed.first_key_value()?;
        (!self.is_over()).then_some(*due)
    }

    /// Whether it still takes a reply or events for `ask`, or will ask to remove its watch.
    ///
    /// Once this is false and the outputs are carried out, forget the request's ticket. Drop what
    /// still arrives for that ticket, such as the reply to an abandoned request.
    pub fn expects(&self, ask: Ask) -> bool {
        self.open.contains_key(&ask) || self.watches.contains(&ask)
    }

    /// Whether the recipe has finished. Drop the driver once its last outputs are carried out.
    pub fn is_over(&self) -> bool {
        self.is_cancelled || self.recipe.is_over()
    }

    fn admit(
        &mut self,
        now: Instant,
        ask: Ask,
        request: &ClientRequest,
    ) -> Result<(), ClientError> {
        let open = Open {
            shape: Shape::of(request),
            cleans_up: cleans_up(request) && self.recipe.waits_for_a_quorum(),
            sent: now,
        };
        self.limit.check(open.shape)?;
        self.open.insert(ask, open);
        if sets_watch(request) {
            self.watches.insert(ask);
        }
        self.needs_lease |= creates(request, needs_lease);
        Ok(())
    }

    fn on_answer(&mut self, now: Instant, ask: Ask, mut result: Result<Response, ClientError>) {
        let Some(open) = self.open.remove(&ask) else {
            return;
        };
        self.limit.on_result(open.shape, &result);
        if result.is_err() {
            self.watches.remove(&ask);
        }
        let delay = if result.as_ref().is_err_and(|error| is_throttled(*error)) {
            Some(self.throttle_delay)
        } else {
            (self.has_reached_server, self.throttle_delay) = (true, THROTTLE_DELAY);
            if open.cleans_up && result == Err(ClientError::Server(ErrorCode::NotReadOnly)) {
                // The session and its nodes may outlast the lost quorum, so the recipe must retry.
                result = Err(TRY_AGAIN);
                Some(READ_ONLY_DELAY)
            } else if is_conflict(&result) {
                self.on_conflict(now.since(open.sent))
            } else {
                None
            }
        };
        match delay {
            Some(delay) => drop(self.delayed.insert((now + delay, ask), result)),
            None => self.answer(ask, result),
        }
    }

    /// The delay before the next attempt. The first conflict has none.
    fn on_conflict(&mut self, round_trip: Duration) -> Option<Duration> {
        let earlier = self.conflicts;
        self.conflicts = earlier.saturating_add(1);
        // Knuth's linear congruential generator, whose high bits are good enough for a delay.
        self.random = (self.random.wrapping_mul(6_364_136_223_846_793_005))
            .wrapping_add(1_442_695_040_888_963_407);
        (earlier > 0).then(|| conflict_delay(earlier, round_trip, self.random.to_be_bytes()[0]))
    }

    fn on_timeout(&mut self, now: Instant) {
        if self.next_deadline().is_some_and(|due| due <= now) {
            self.throttle_delay = (self.throttle_delay * 2).min(READ_ONLY_DELAY);
        }
        while let Some(first) = self.delayed.first_entry().filter(|it| it.key().0 <= now) {
            let ((_, ask), result) = first.remove_entry();
            self.answer(ask, result);
        }
    }

    fn answer(&mut self, ask: Ask, result: Result<Response, ClientError>) {
        self.tell(Input::Answer { ask, result });
    }

    fn tell(&mut self, input: Input<'_>) {
        if !self.is_over() {
            self.update(|recipe| recipe.handle(input));
        }
    }
}

fn sets_watch(request: &ClientRequest) -> bool {
    matches!(
        request,
        ClientRequest::Exists { watch: Some(_), .. }
            | ClientRequest::GetData { watch: Some(_), .. }
            | ClientRequest::GetChildren { watch: Some(_), .. }
            | ClientRequest::AddWatch { .. }
    )
}

/// Nobody relies on a marker's lifetime.
fn needs_lease(create: &Create) -> bool {
    let is_ephemeral = matches!(
        create.mode,
        CreateMode::Ephemeral | CreateMode::EphemeralSequential
    );
    is_ephemeral && !is_marker(name_of(&create.path))
}

fn is_conflict(result: &Result<Response, ClientError>) -> bool {
    let conflict = Err(PartError::Failed(ErrorCode::BadVersion));
    matches!(result, Ok(Response::Multi(parts)) if parts.contains(&conflict))
}
