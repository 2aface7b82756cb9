//! Errors of requests, and of opening a session.

use crate::{AddressError, ServerFault};
use client_core::{ClientError, End, PartError, PartResponse, RecipeError};
use zk_types::ErrorCode;

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{operation}{}{path}: {cause}", gap(path))]
pub struct Error {
    /// The name of the method.
    pub operation: &'static str,
    /// The path of the node, empty for requests without a path.
    pub path: String,
    /// Why the request failed.
    #[source]
    pub cause: ClientError,
}

impl Error {
    /// Whether the request may have been applied: the connection was lost before the reply, or the
    /// server sent an unknown error code, such as for a timeout between servers. After any other
    /// error it was not applied.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(
            self.cause,
            ClientError::ConnectionLoss | ClientError::UnknownCode(_)
        )
    }

    /// Whether `acquire_within` gave up, because its timeout had ended.
    pub fn is_timeout(&self) -> bool {
        self.cause == ClientError::Recipe(RecipeError::Timeout)
    }

    /// The server's error code, if the server rejected the request. It is also `NoAuth` if a recipe
    /// may not read the ACL that it would inherit, or could not work with it.
    pub fn code(&self) -> Option<ErrorCode> {
        match self.cause {
            ClientError::Server(code) => Some(code),
            ClientError::Recipe(
                RecipeError::UnreadableAcl | RecipeError::MaskedAcl | RecipeError::MissingRights,
            ) => Some(ErrorCode::NoAuth),
            ClientError::UnknownCode(_)
            | ClientError::ConnectionLoss
            | ClientError::SessionExpired
            | ClientError::AuthFailed
            | ClientError::Closed
            | ClientError::TooManyRequests { .. }
            | ClientError::TooLong { .. }
            | ClientError::Path(_)
            | ClientError::Recipe(_) => None,
        }
    }
}

/// A failed multi. Nothing was applied, unless [`MultiError::is_outcome_unknown`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MultiError {
    /// The request itself failed.
    #[error(transparent)]
    Whole(#[from] Error),
    /// One operation failed.
    #[error("operation {index} of the multi failed on {path}: {code}")]
    Part {
        /// The operation's index.
        index: usize,
        /// The operation's path.
        path: String,
        /// The server's error code.
        code: ErrorCode,
    },
}

impl MultiError {
    /// Whether the multi may have been applied; see [`Error::is_outcome_unknown`].
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, MultiError::Whole(error) if error.is_outcome_unknown())
    }
}

/// Why [`crate::Client::open`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The connection string is malformed.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The session timeout is out of range.
    #[error("the session timeout must be between 1 and 2147483647 ms")]
    SessionTimeout,
    /// No server accepted the connection.
    #[error("cannot connect to {}", list(.0))]
    Unserved(Vec<ServerFault>),
    /// A server rejected the credentials.
    #[error("authentication failed: the server rejected the credentials, or does not support SASL")]
    AuthFailed,
    /// The session to resume has expired.
    #[error("the session has expired")]
    Expired,
    /// The thread of a [`crate::BlockingClient`] could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(String),
    /// The client was closed before it connected.
    #[error("the client is closed")]
    Closed,
}

impl From<End> for OpenError {
    fn from(end: End) -> OpenError {
        match end {
            End::Expired => OpenError::Expired,
            End::AuthFailed => OpenError::AuthFailed,
            End::Closed => OpenError::Closed,
        }
    }
}

fn list(faults: &[ServerFault]) -> String {
    let faults = faults.iter().map(ServerFault::to_string);
    faults.collect::<Vec<_>>().join("; ")
}

/// The space before a path.
fn gap(path: &str) -> &'static str {
    if path.is_empty() { "" } else { " " }
}

/// The results of all operations, or the error of the one that aborted the multi.
pub(crate) fn multi_result(
    parts: Vec<Result<PartResponse, PartError>>,
    path_of: impl FnOnce(usize) -> String,
) -> Result<Vec<PartResponse>, MultiError> {
    let culprit = parts
        .iter()
        .enumerate()
        .find_map(|(index, part)| match part {
            Err(PartError::Failed(code)) => Some((index, *code)),
            Ok(_) | Err(PartError::RolledBack) => None,
        });
    match culprit {
        Some((index, code)) => Err(MultiError::Part {
            index,
            path: path_of(index),
            code,
        }),
        None => Ok(parts.into_iter().flatten().collect()),
    }
}
