//! Runs a recipe with its driver against a [`Server`], one step at a time and with faults.

use super::endings::{self, Subject};
use super::server::{Message, OWN, Server};
use super::*;
use alloc::collections::{BTreeSet, VecDeque};
use client_core::KeeperState;
use core::mem;
use core::ops::Range;
use zk_types::Instant;

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    /// It fails without an effect.
    Before(ClientError),
    /// It is applied, and fails nevertheless.
    After(ClientError),
    /// It fails without an effect, and so do all later requests.
    Forever(ClientError),
}

pub(super) const LOST_REQUEST: Fault = Fault::Before(ClientError::ConnectionLoss);
pub(super) const LOST_REPLY: Fault = Fault::After(ClientError::ConnectionLoss);

/// The faults of a run. Requests are numbered in the order in which they reach the server.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) faults: Vec<(usize, Fault)>,
    /// While one of these requests is the next, each step is followed by [`endings::check`].
    pub(super) endings: Range<usize>,
}

#[derive(Clone)]
pub(super) struct Run<R> {
    pub(super) driver: Driver<R>,
    pub(super) server: Server,
    pub(super) plan: Plan,
    /// The requests on their way to the server.
    pub(super) sent: VecDeque<(Ask, ClientRequest)>,
    /// For each request that has reached the server, whether it was a write.
    pub(super) served: Vec<bool>,
    /// Whether a deletion or a sync has met a fault.
    pub(super) has_failed_clean_up: bool,
    unwatched: BTreeSet<Ask>,
    permanent_error: Option<ClientError>,
    now: Instant,
}

/// Far more than any recipe needs to come to rest.
const STEPS_MAX: usize = 200;

impl<R: Subject> Run<R> {
    pub(super) fn new(recipe: R, plan: Plan) -> Self {
        Run {
            driver: Driver::new(recipe, 0),
            server: Server::new(),
            plan,
            sent: VecDeque::new(),
            served: Vec::new(),
            has_failed_clean_up: false,
            unwatched: BTreeSet::new(),
            permanent_error: None,
            now: Instant::ZERO,
        }
    }

    /// Runs until the recipe waits for its user or for another client, or is over.
    pub(super) fn settle(&mut self) -> &R {
        self.run_until(|_| false);
        self.driver.recipe()
    }

    /// Runs until the next request satisfies `is_next`, so that another client can get in first.
    pub(super) fn run_until(&mut self, is_next: fn(&ClientRequest) -> bool) {
        for _ in 0..STEPS_MAX {
            self.send();
            if self.plan.endings.contains(&self.served.len()) {
                endings::check(self);
            }
            if let Some((ask, message)) = self.server.messages.pop_front() {
                self.deliver(ask, message);
            } else if self.sent.front().is_some_and(|(_, it)| is_next(it)) {
                return;
            } else if let Some((ask, request)) = self.sent.pop_front() {
                self.serve(ask, &request);
            } else if let Some(due) = self.driver.next_deadline() {
                self.now = due;
                self.driver.handle(due, DriverInput::Timeout);
            } else {
                return;
            }
        }
        panic!("{:?} never rests: {:?}", self.driver.recipe(), self.plan);
    }

    /// Asserts that the recipe ends, and leaves neither an ephemeral znode nor a watch.
    pub(super) fn end(&mut self) -> &R {
        self.settle();
        let (recipe, plan) = (self.driver.recipe(), &self.plan);
        assert!(self.driver.is_over(), "{recipe:?} goes on: {plan:?}");
        assert_eq!(self.server.ephemerals(OWN), [""; 0], "{recipe:?} {plan:?}");
        assert_eq!(self.server.watched(), [""; 0], "{recipe:?} {plan:?}");
        recipe
    }

    /// Takes back the requests that have not reached the server.
    pub(super) fn withdraw(&mut self) {
        for (ask, _) in mem::take(&mut self.sent) {
            self.driver.handle(self.now, DriverInput::Withdrawn { ask });
        }
    }

    /// Loses the requests and the replies that are on their way.
    pub(super) fn disconnect(&mut self) {
        let lost = Message::Answer(Err(ClientError::ConnectionLoss));
        for (ask, message) in &mut self.server.messages {
            if let Message::Answer(_) = message {
                *message = lost.clone();
                self.server.watches.remove(ask);
            }
        }
        let sent = self.sent.drain(..).map(|(ask, _)| (ask, lost.clone()));
        self.server.messages.extend(sent);
        self.server.announce(KeeperState::Disconnected);
        self.server.announce(KeeperState::SyncConnected);
    }

    pub(super) fn expire(&mut self) {
        for ask in mem::take(&mut self.server.watches).into_keys() {
            self.server.messages.push_back((ask, Message::WatchEnded));
        }
        self.server.end_session(OWN);
        self.permanent_error = Some(ClientError::SessionExpired);
    }

    fn send(&mut self) {
        while let Some(output) = self.driver.poll_output_without_renewal(self.now) {
            assert!(self.sent.len() < STEPS_MAX, "the outputs never end");
            match output {
                DriverOutput::Request { ask, request } => self.sent.push_back((ask, request)),
                DriverOutput::Unwatch { ask } => {
                    assert!(self.unwatched.insert(ask), "{ask:?} is unwatched twice");
                    self.server.watches.remove(&ask);
                }
            }
        }
        let mut watches = self.server.watches.keys();
        assert!(watches.all(|ask| self.driver.expects(*ask)));
    }

    fn serve(&mut self, ask: Ask, request: &ClientRequest) {
        let mut faults = self.plan.faults.iter();
        let fault = faults.find(|(at, _)| *at == self.served.len());
        let fault = (self.permanent_error.map(Fault::Forever)).or(fault.map(|(_, it)| *it));
        self.served.push(!request.is_read());
        self.has_failed_clean_up |= fault.is_some() && crate::retries::cleans_up(request);
        let result = match fault {
            None => self.server.serve(ask, request).map_err(ClientError::Server),
            Some(Fault::Before(error)) => Err(error),
            Some(Fault::After(error)) => {
                let _ = self.server.serve(ask, request);
                Err(error)
            }
            Some(Fault::Forever(error)) => Err(*self.permanent_error.insert(error)),
        };
        if result.is_err() || self.unwatched.contains(&ask) {
            self.server.watches.remove(&ask);
        }
        (self.server.messages).push_back((ask, Message::Answer(result)));
    }

    fn deliver(&mut self, ask: Ask, message: Message) {
        let input = match message {
            Message::Answer(result) => DriverInput::Answer { ask, result },
            Message::Event(ref event) => DriverInput::Event { ask, event },
            Message::WatchEnded => DriverInput::WatchEnded { ask },
        };
        self.driver.handle(self.now, input);
    }
}
