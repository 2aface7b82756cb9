//! The interface of all recipes. A recipe is a state machine without I/O: its caller, the driver,
//! sends its requests and passes back the replies and watch events.

use alloc::collections::VecDeque;
use client_core::{ClientError, ClientRequest, EventKind, PartError, Response, WatchedEvent};
use zk_types::ErrorCode;

/// A request ID. It also identifies the watch that the request sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ask(pub u64);

impl Ask {
    /// Whether the request belongs to an outer recipe, such as a semaphore, and not to the recipe
    /// nested in it, such as the semaphore's lock.
    pub(crate) fn is_outer(self) -> bool {
        self.0 >= FIRST_OUTER_ID
    }
}

/// The reply to a request, or an event of its watch.
#[derive(Debug)]
pub enum Input<'a> {
    /// The request has completed.
    Answer {
        /// The request.
        ask: Ask,
        /// The response or the error.
        result: Result<Response, ClientError>,
    },
    /// The watch that the request set has fired.
    Event {
        /// The request.
        ask: Ask,
        /// The event.
        event: &'a WatchedEvent,
    },
    /// The request's watch will not fire again.
    WatchEnded {
        /// The request.
        ask: Ask,
    },
}

impl Input<'_> {
    pub(crate) fn request_id(&self) -> Ask {
        match self {
            Input::Answer { ask, .. } | Input::Event { ask, .. } | Input::WatchEnded { ask } => {
                *ask
            }
        }
    }

    pub(crate) fn is_deletion(&self) -> bool {
        matches!(self, Input::Event { event, .. } if event.kind == EventKind::NodeDeleted)
    }
}

/// An action for the driver. Carry outputs out in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a request. Pass back its reply as [`Input::Answer`], and the events of its watch.
    Request {
        /// The number of the request.
        ask: Ask,
        /// The request.
        request: ClientRequest,
    },
    /// The recipe no longer needs this watch.
    Unwatch {
        /// The request that set the watch.
        ask: Ask,
    },
}

/// A recipe's state machine, which runs within one session.
///
/// Run it with a [`Driver`](crate::Driver). A recipe has no clock, and retries at once and without
/// limit, so a caller that drives it directly must do all of this itself:
///
/// - Drain [`Recipe::poll_output`] after each [`Input`], and after any other call that changes the
///   recipe.
/// - Delay overload errors ([`ClientError::TooManyRequests`], [`ErrorCode::ThrottledOp`]) and
///   version conflicts before passing them in.
/// - Pass in [`ErrorCode::NotReadOnly`] for a deletion or a sync as overload, if the recipe
///   [waits for a quorum](Recipe::waits_for_a_quorum). Otherwise a release leaves its znodes.
/// - Stop the retries of a request over which the servers close the connection, because it is too
///   large or they do not know it.
/// - Answer a withdrawn request with [`ClientError::ConnectionLoss`].
/// - Turn on [`client_core::Client::renew_lease`] while it relies on a lock or a semaphore's lease.
/// - Remove the watches that remain when the recipe is over.
pub trait Recipe {
    /// Handles one input.
    fn handle(&mut self, input: Input<'_>);

    /// The next output.
    fn poll_output(&mut self) -> Option<Output>;

    /// Whether the recipe has finished, and will send no more requests.
    fn is_over(&self) -> bool;

    /// Whether a [`Driver`](crate::Driver) repeats a deletion or a sync that a read-only server has
    /// refused. Otherwise the recipe gets that error.
    fn waits_for_a_quorum(&self) -> bool {
        true
    }
}

/// Queues a recipe's outputs, and numbers its requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    next: u64,
    outputs: VecDeque<Output>,
}

impl Outbox {
    /// An outbox whose request numbers do not collide with those of a nested recipe.
    pub(crate) fn outer() -> Outbox {
        Outbox {
            next: FIRST_OUTER_ID,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn send(&mut self, request: ClientRequest) -> Ask {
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

/// Whether to retry. After a connection loss the request may already have been applied. Overload
/// counts as transient, because a recipe that gave up would leak its nodes, and so its lock.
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
        | ClientError::Path(_)
        | ClientError::Recipe(_) => false,
    }
}

/// Whether a write may have been applied despite this error.
pub(crate) fn is_outcome_unknown(error: ClientError) -> bool {
    matches!(
        error,
        ClientError::ConnectionLoss | ClientError::UnknownCode(_)
    )
}

/// The error to report. That of a later request must not deny an earlier write in doubt.
pub(crate) fn reported(error: ClientError, is_in_doubt: bool) -> ClientError {
    if error == UNANSWERED || is_in_doubt && !is_outcome_unknown(error) {
        ClientError::ConnectionLoss
    } else {
        error
    }
}

/// The driver's answer to a request that it will not send again, because servers keep closing the
/// connection over it. It is [`reported`] as `ConnectionLoss`, which itself would cause a retry.
pub(crate) const UNANSWERED: ClientError = ClientError::UnknownCode(i32::MIN);

/// Codes that `ErrorCode` lacks. A server sends them for a failure between servers.
const CONNECTION_LOSS: i32 = -4;
const OPERATION_TIMEOUT: i32 = -7;

/// A retry budget for unknown error codes.
///
/// Such a request may have been applied, so a recipe checks for its nodes before it finishes. The
/// error may also be permanent, so the number of checks is limited.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecheckBudget(u8);

impl RecheckBudget {
    /// Returns true, and uses up one check, if the code is unknown and the budget allows it.
    pub(crate) fn should_recheck(&mut self, error: ClientError) -> bool {
        let may_recheck = matches!(error, ClientError::UnknownCode(_)) && self.0 < RECHECKS_MAX;
        self.0 += u8::from(may_recheck);
        may_recheck
    }
}

const RECHECKS_MAX: u8 = 4;

/// Whether the session has ended or is about to, which removes the recipe's ephemeral nodes. After
/// any other error, a failing recipe must delete them itself.
pub(crate) fn ends_session(error: ClientError) -> bool {
    is_expiry(error) || matches!(error, ClientError::AuthFailed | ClientError::Closed)
}

/// A server may reject a request from an expiring session before the client learns of the expiry.
pub(crate) fn is_expiry(error: ClientError) -> bool {
    matches!(
        error,
        ClientError::SessionExpired
            | ClientError::Server(ErrorCode::SessionExpired | ErrorCode::UnknownSession)
    )
}

const FIRST_OUTER_ID: u64 = 1 << 32;

/// The error that aborted a multi, if any.
pub(crate) fn multi_error<T>(parts: &[Result<T, PartError>]) -> Option<ClientError> {
    parts.iter().find_map(|part| match part {
        Err(PartError::Failed(code)) => Some(ClientError::Server(*code)),
        Ok(_) | Err(PartError::RolledBack) => None,
    })
}

pub(crate) const NO_NODE: ClientError = ClientError::Server(ErrorCode::NoNode);
pub(crate) const NODE_EXISTS: ClientError = ClientError::Server(ErrorCode::NodeExists);
pub(crate) const NO_AUTH: ClientError = ClientError::Server(ErrorCode::NoAuth);
pub(crate) const BAD_VERSION: ClientError = ClientError::Server(ErrorCode::BadVersion);
