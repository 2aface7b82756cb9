//! Errors of requests and of the attempt to begin a session.

use crate::{AddressError, ServerFault};
use client_core::{ClientError, End, PartError, PartResponse};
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
    /// Whether the request may have been done all the same: the connection was lost before the answer came, or
    /// the server answered with a code that this client does not know, such as a timeout between servers. After
    /// any other error the request was not done.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(
            self.cause,
            ClientError::ConnectionLoss | ClientError::UnknownCode(_)
        )
    }

    /// The server's error code, `None` where no server refused the request.
    pub fn code(&self) -> Option<ErrorCode> {
        match self.cause {
            ClientError::Server(code) => Some(code),
            ClientError::UnknownCode(_)
            | ClientError::ConnectionLoss
            | ClientError::SessionExpired
            | ClientError::AuthFailed
            | ClientError::Closed
            | ClientError::TooManyRequests { .. }
            | ClientError::TooLong { .. }
            | ClientError::Path(_) => None,
        }
    }
}

/// A failed multi. No part was done, unless [`MultiError::is_outcome_unknown`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MultiError {
    /// As a whole.
    #[error(transparent)]
    Whole(#[from] Error),
    /// For one of its parts.
    #[error("operation {index} of the multi failed on {path}: {code}")]
    Part {
        /// The part's place, counted from zero.
        index: usize,
        /// The part's node.
        path: String,
        /// The server's error code.
        code: ErrorCode,
    },
}

impl MultiError {
    /// Whether the multi may have been done all the same; see [`Error::is_outcome_unknown`].
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, MultiError::Whole(error) if error.is_outcome_unknown())
    }
}

/// Why [`crate::Client::open`] has no session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The connection string is malformed.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The session timeout is out of range.
    #[error("the session timeout must be between 1 and 2147483647 ms")]
    SessionTimeout,
    /// No server serves the client.
    #[error("cannot connect to {}", list(.0))]
    Unserved(Vec<ServerFault>),
    /// A server refused an identity.
    #[error("authentication failed: the server rejected the credentials, or does not support SASL")]
    AuthFailed,
    /// The session to take up has expired.
    #[error("the session has expired")]
    Expired,
    /// The system gave no thread to a [`crate::BlockingClient`].
    #[error("cannot start a thread: {0}")]
    Thread(String),
    /// The client was closed before a server served it.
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

/// The answers to all parts, or the part that made the multi fail.
pub(crate) fn whole(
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
