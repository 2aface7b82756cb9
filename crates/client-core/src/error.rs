//! Request errors.

use zk_types::{ErrorCode, PathError};

/// Why a request failed.
///
/// After [`ClientError::ConnectionLoss`] or [`ClientError::UnknownCode`] the request may or may not
/// have been applied. After any other error it was not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The server rejected the request.
    #[error("{0}")]
    Server(ErrorCode),
    /// The server refused the request with an unknown error code.
    #[error("the server answered with the unknown error code {0}")]
    UnknownCode(i32),
    /// The connection ended before the reply arrived. The request may have been applied.
    #[error("the connection was lost; the outcome is unknown")]
    ConnectionLoss,
    /// The session expired before the request was sent.
    #[error("the session has expired")]
    SessionExpired,
    /// Authentication failed, which ended the client, before the request was sent.
    #[error("authentication failed")]
    AuthFailed,
    /// The client was closed before the request was sent.
    #[error("the client is closed")]
    Closed,
    /// Too many requests are waiting already; this one was not sent.
    #[error("too many outstanding requests (the limit is {limit})")]
    TooManyRequests {
        /// The maximum number of outstanding requests.
        limit: usize,
    },
    /// The request exceeds the size limit, and was not applied. For a read, it may be the reply.
    #[error("the request is too large: {bytes} bytes (the limit is {limit})")]
    TooLong {
        /// The request's size.
        bytes: usize,
        /// The maximum size. If servers kept closing the connection over the request, their limit
        /// is unknown, and this is a lower bound.
        limit: usize,
    },
    /// The path is malformed. The request was not sent.
    #[error("the path is not valid: {0}")]
    Path(PathError),
}

/// Why one operation of a multi failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartError {
    /// It was rolled back, because a later operation failed.
    #[error("a later operation failed")]
    RolledBack,
    /// It failed; [`ErrorCode::RuntimeInconsistency`] when an earlier part did.
    #[error("{0}")]
    Failed(ErrorCode),
}
