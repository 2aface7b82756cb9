//! Waiting at a barrier, which is up as long as its node exists.

use crate::machine::{Ask, Input, Outbox, Output, Recipe, is_transient};
use alloc::string::String;
use client_core::{ClientError, ClientRequest, Response, Watcher};
use zk_types::{Zxid, mutant};

/// A client that waits until a barrier is removed.
#[derive(Clone, Debug)]
pub struct Gate {
    path: String,
    outbox: Outbox,
    step: Step,
    awaited: Ask,
    /// The `czxid` of the barrier node that the client is waiting at.
    barrier: Option<Zxid>,
    outcome: Option<Result<(), ClientError>>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Syncs first, because a lagging server may not have a new barrier yet.
    Syncing,
    Watching,
}

impl Gate {
    /// Waits for the removal of the node `path`.
    pub fn new(path: &str) -> Gate {
        let mut outbox = Outbox::default();
        let awaited = outbox.ask(ClientRequest::Sync { path: path.into() });
        Gate {
            path: path.into(),
            outbox,
            step: Step::Syncing,
            awaited,
            barrier: None,
            outcome: None,
        }
    }

    /// `Ok` once the barrier was removed, or why the client cannot wait; `None` while it waits.
    pub fn outcome(&self) -> Option<Result<(), ClientError>> {
        self.outcome
    }

    /// Stops waiting.
    pub fn give_up(&mut self) {
        if self.outcome.is_none() {
            self.outcome = Some(Err(ClientError::Closed));
            self.outbox.unwatch(self.awaited);
        }
    }

    fn sync(&mut self) {
        self.step = Step::Syncing;
        let path = self.path.clone();
        self.awaited = self.outbox.ask(ClientRequest::Sync { path });
    }

    fn watch(&mut self) {
        self.step = Step::Watching;
        let path = self.path.clone();
        let watch = mutant!("barrier-without-a-watch", Some(Watcher::Own), None);
        self.awaited = self.outbox.ask(ClientRequest::Exists { path, watch });
    }

    /// Finishes unless the same barrier node still exists. A different `czxid` means that it was removed and recreated
    /// for the next round.
    fn on_exists(&mut self, barrier: Option<Zxid>) {
        let before = self.barrier.or(barrier);
        self.barrier = barrier;
        if barrier.is_none() || barrier != before {
            self.outcome = Some(Ok(()));
            self.outbox.unwatch(self.awaited);
        }
    }

    fn on_reply(&mut self, result: Result<Response, ClientError>) {
        match (self.step, result) {
            (Step::Syncing, Ok(_)) => self.watch(),
            (Step::Watching, Ok(Response::Exists(stat))) => {
                self.on_exists(stat.map(|stat| stat.czxid))
            }
            (Step::Watching, Ok(_)) => {}
            (Step::Syncing | Step::Watching, Err(error)) if is_transient(error) => self.sync(),
            (Step::Syncing | Step::Watching, Err(error)) => self.outcome = Some(Err(error)),
        }
    }
}

impl Recipe for Gate {
    fn handle(&mut self, input: Input<'_>) {
        match input {
            _ if self.is_over() || input.ask() != self.awaited => {}
            Input::Answer { result, .. } => self.on_reply(result),
            Input::Event { .. } | Input::WatchEnded { .. } => self.watch(),
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outbox.poll()
    }

    fn is_over(&self) -> bool {
        self.outcome.is_some()
    }
}
