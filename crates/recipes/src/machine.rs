//! Inputs and outputs of recipes: the contract with their driver.

use alloc::collections::VecDeque;
use client_core::{ClientError, ClientRequest, EventKind, PartError, Response, WatchedEvent};
use zk_types::ErrorCode;

/// The number of a request, and of the watch that the request sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ask(pub u64);

impl Ask {
    /// Whether the outer recipe sent the request, such as a semaphore, and not the recipe inside, such as the
    /// semaphore's lock.
    pub(crate) fn is_outer(self) -> bool {
        self.0 >= OUTER
    }
}

/// The answer to a request, or news of its watch.
#[derive(Debug)]
pub enum Input<'a> {
    /// The request is settled.
    Answer {
        /// The request.
        ask: Ask,
        /// The response, or the reason why no response came.
        result: Result<Response, ClientError>,
    },
    /// The watch that the request set has fired.
    Event {
        /// The request.
        ask: Ask,
        /// The event.
        event: &'a WatchedEvent,
    },
    /// The watch that the request set fires no more.
    WatchEnded {
        /// The request.
        ask: Ask,
    },
}

impl Input<'_> {
    /// The request to which the input belongs.
    pub(crate) fn ask(&self) -> Ask {
        match self {
            Input::Answer { ask, .. } | Input::Event { ask, .. } | Input::WatchEnded { ask } => {
                *ask
            }
        }
    }

    /// Whether the input tells that the watched node was deleted.
    pub(crate) fn is_deletion(&self) -> bool {
        matches!(self, Input::Event { event, .. } if event.kind == EventKind::NodeDeleted)
    }
}

/// What a recipe asks of the client, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a request, which is answered by [`Input::Answer`]. Its watch is the recipe's own.
    Request {
        /// The number of the request.
        ask: Ask,
        /// The request.
        request: ClientRequest,
    },
    /// The recipe listens to this watch no longer.
    Unwatch {
        /// The request that set the watch.
        ask: Ask,
    },
}

/// A recipe in use by a session.
///
/// The driver passes each [`Input`], then drains [`Recipe::poll_output`]. The driver also drains the outputs
/// after any other call that changes the recipe. A recipe repeats a request at once that found too much to do already
/// ([`ClientError::TooManyRequests`], [`ErrorCode::ThrottledOp`]), so the driver passes such an answer on after a pause.
pub trait Recipe {
    /// Takes one input.
    fn handle(&mut self, input: Input<'_>);

    /// The next thing to do.
    fn poll_output(&mut self) -> Option<Output>;

    /// Whether the recipe has ended and asks for nothing more.
    fn is_over(&self) -> bool;
}

/// The outputs of a recipe that were not taken yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    next: u64,
    outputs: VecDeque<Output>,
}

impl Outbox {
    /// The outbox of a recipe that runs another recipe. The numbers of their requests differ.
    pub(crate) fn outer() -> Outbox {
        Outbox {
            next: OUTER,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn ask(&mut self, request: ClientRequest) -> Ask {
        let ask = Ask(self.next);
        self.next += 1;
        self.outputs.push_back(Output::Request { ask, request });
        ask
    }

    pub(crate) fn unwatch(&mut self, ask: Ask) {
        self.outputs.push_back(Output::Unwatch { ask });
    }

    pub(crate) fn poll(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }
}

/// Whether the request may be asked for again. After a loss of the connection it may have been done. A recipe that gave up
/// because much else is asked for would leave its nodes behind, and with them a lock.
pub(crate) fn is_transient(error: ClientError) -> bool {
    match error {
        ClientError::ConnectionLoss
        | ClientError::TooManyRequests { .. }
        | ClientError::UnknownCode(CONNECTION_LOSS | OPERATION_TIMEOUT)
        | ClientError::Server(ErrorCode::SessionMoved | ErrorCode::ThrottledOp) => true,
        ClientError::Server(_)
        | ClientError::UnknownCode(_)
        | ClientError::SessionExpired
        | ClientError::AuthFailed
        | ClientError::Closed
        | ClientError::TooLong { .. }
        | ClientError::Path(_) => false,
    }
}

/// Codes outside the client's list, with which a server tells of a lost connection or a timeout between servers.
const CONNECTION_LOSS: i32 = -4;
const OPERATION_TIMEOUT: i32 = -7;

/// The answers with an unknown error code that a recipe has had.
///
/// Such a request may have been done, so a recipe looks for its nodes before it ends. The code may as well be a refusal
/// that never changes, so the looks are few.
#[derive(Clone, Debug, Default)]
pub(crate) struct Doubts(u8);

impl Doubts {
    /// Whether the error calls for one more look, which is counted.
    pub(crate) fn call_for_a_look(&mut self, error: ClientError) -> bool {
        let is_due = matches!(error, ClientError::UnknownCode(_)) && self.0 < LOOKS_MAX;
        self.0 += u8::from(is_due);
        is_due
    }
}

const LOOKS_MAX: u8 = 4;

/// Whether the session is over, and with it the nodes of the recipe. Servers refuse a write of a session that they are
/// about to end. After any other refusal the nodes would stay, so a recipe that ends deletes them.
pub(crate) fn ends_session(error: ClientError) -> bool {
    matches!(
        error,
        ClientError::SessionExpired
            | ClientError::AuthFailed
            | ClientError::Closed
            | ClientError::Server(ErrorCode::SessionExpired | ErrorCode::UnknownSession)
    )
}

/// The first number of a recipe that runs another recipe.
const OUTER: u64 = 1 << 32;

/// Why a multi did nothing.
pub(crate) fn failure<T>(parts: &[Result<T, PartError>]) -> Option<ClientError> {
    parts.iter().find_map(|part| match part {
        Err(PartError::Failed(code)) => Some(ClientError::Server(*code)),
        Ok(_) | Err(PartError::RolledBack) => None,
    })
}

pub(crate) const NO_NODE: ClientError = ClientError::Server(ErrorCode::NoNode);
pub(crate) const NODE_EXISTS: ClientError = ClientError::Server(ErrorCode::NodeExists);
pub(crate) const NO_AUTH: ClientError = ClientError::Server(ErrorCode::NoAuth);
pub(crate) const BAD_VERSION: ClientError = ClientError::Server(ErrorCode::BadVersion);
