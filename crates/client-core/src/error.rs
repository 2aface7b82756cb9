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
    /// A recipe cannot be used as it is set up. It leaves no lock, lease or item.
    #[error("{0}")]
    Recipe(RecipeError),
}

/// Why a recipe refused to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecipeError {
    /// The client has neither READ nor ADMIN on the znode whose ACL the recipe would inherit.
    #[error(
        "cannot inherit the ACL of the nearest existing ancestor, because this client may not read \
         it; authenticate, or set `ConnectSettings::recipe_acl` or the recipe's `acl`"
    )]
    UnreadableAcl,
    /// The ACL to inherit has a `digest` entry, whose hash only a client with ADMIN can read.
    #[error(
        "cannot inherit the ACL of the nearest existing ancestor, because its digests are masked \
         for a client without ADMIN; set `ConnectSettings::recipe_acl` or the recipe's `acl`"
    )]
    MaskedAcl,
    /// The ACL to inherit does not give this client a right that the recipe needs.
    #[error(
        "the ACL of the nearest existing ancestor does not let this client create, read, change and \
         delete the recipe's znodes; grant it those rights there, or for znodes that do not exist \
         yet, set `ConnectSettings::recipe_acl` or the recipe's `acl`"
    )]
    MissingRights,
    /// The path is not in the cache's subtree, or is below its depth.
    #[error("the path is outside the cache; give the whole path of a znode within its depth")]
    OutsideCache,
    /// The cache has not yet read its subtree.
    #[error("the cache has not read its znodes yet; wait for `Cache::settled_changes`")]
    CacheLoading,
    /// Another participant of this round of a double barrier expects another number of clients.
    #[error(
        "this round of the barrier is for {stored} clients, but this client expects {given}; use \
         the same number in all clients"
    )]
    BarrierSize {
        /// The other participant's size.
        stored: usize,
        /// This client's size.
        given: usize,
    },
    /// The semaphore's directory stores another number of leases.
    #[error(
        "the semaphore's size is {stored}, but this client expects {given}; use the same size in \
         all clients, or to change the size, set this znode's data to {given}"
    )]
    SemaphoreSize {
        /// The size in the directory.
        stored: usize,
        /// This client's size.
        given: usize,
    },
    /// Other clients name the semaphore `/`, so they wait in another queue than this one.
    #[error(
        "other clients use this semaphore as the root of a chroot, and so have another queue; do \
         the same in all clients, or if they are gone, delete this znode's child `-__lock__`"
    )]
    SemaphoreAtRoot,
    /// An item's name has three digits for its priority.
    #[error("the priority {0} is too large; use at most 999")]
    Priority(u16),
    /// The caller's timeout ended before it had the lock or lease.
    #[error("not acquired within the timeout")]
    Timeout,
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
