//! When to try a request again, and when to stop. `vivarium-client` applies the same rules to the
//! requests that it repeats outside a recipe.

use alloc::vec::Vec;
use client_core::{
    ClientError, ClientRequest, Create, CreateMode, CreateReply, MultiOp, MultiReadOp, Response,
};
use core::mem::{self, Discriminant};
use core::time::Duration;
use zk_types::ErrorCode;

/// The first delay before retrying a throttled request.
pub const THROTTLE_DELAY: Duration = Duration::from_millis(10);

/// The delay before asking a read-only server again, and the longest after overload.
pub(crate) const READ_ONLY_DELAY: Duration = Duration::from_millis(500);

/// Whether a recipe makes this request to release something, or to learn a write's outcome.
pub(crate) fn cleans_up(request: &ClientRequest) -> bool {
    let deletes = |op| matches!(op, &MultiOp::Delete { .. });
    matches!(
        request,
        ClientRequest::Sync { .. } | ClientRequest::Delete { .. }
    ) || matches!(request, ClientRequest::Multi(ops) if ops.iter().all(deletes))
}

/// Whether the request, or one of its operations, is a creation that satisfies `test`.
pub(crate) fn creates(request: &ClientRequest, test: fn(&Create) -> bool) -> bool {
    let creates = |op: &_| matches!(op, MultiOp::Create(create) if test(create));
    matches!(request, ClientRequest::Create(create) if test(create))
        || matches!(request, ClientRequest::Multi(ops) if ops.iter().any(creates))
}

/// Whether the request was turned away because of overload, and so was not applied.
pub fn is_throttled(error: ClientError) -> bool {
    matches!(
        error,
        ClientError::TooManyRequests { .. } | ClientError::Server(ErrorCode::ThrottledOp)
    )
}

/// A random delay after a number of version conflicts. Without one, n writers need n² attempts.
pub fn conflict_delay(conflicts: u32, round_trip: Duration, random: u8) -> Duration {
    let longest = round_trip.max(Duration::from_millis(1)) * (4 << conflicts.min(8));
    longest.min(Duration::from_secs(2)) * u32::from(random) / 256
}

/// The properties of a request for which a server may close the connection.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    bytes: usize,
    /// The kind of request, if some servers do not know it.
    new_kind: Option<Discriminant<ClientRequest>>,
}

impl Shape {
    /// The shape of `request`.
    pub fn of(request: &ClientRequest) -> Shape {
        Shape {
            bytes: size_of(request),
            new_kind: is_new(request).then(|| mem::discriminant(request)),
        }
    }
}

/// Stops the retries of a request that is too large for the servers, or unknown to them.
///
/// A server may report that only by closing the connection, so each attempt disconnects the whole
/// session. An outage does not count, because requests wait for a connection before they are sent.
/// Small requests that every server knows are retried without limit, and so is every clean-up.
#[derive(Clone, Debug, Default)]
pub struct RetryLimit {
    /// The size of the largest request that was answered.
    passed: usize,
    /// How many larger requests have lost their connection since.
    large_losses: u8,
    /// The new kinds of request that were answered.
    known: Vec<Discriminant<ClientRequest>>,
    /// How many requests of other new kinds have lost their connection.
    new_losses: u8,
}

const LARGE_LOSSES_MAX: u8 = 5;
/// Higher, so that a request outlasts an oversized one that breaks the same connections.
const NEW_LOSSES_MAX: u8 = 8;
/// Every server is assumed to accept this much.
const SMALL_BYTES: usize = 1024;

impl RetryLimit {
    /// Whether to send a request.
    ///
    /// # Errors
    /// `TooLong`, or `ConnectionLoss` if the servers do not seem to know the request.
    pub fn check(&mut self, shape: Shape) -> Result<(), ClientError> {
        let (bytes, limit) = (shape.bytes, self.passed.max(SMALL_BYTES));
        if bytes > limit && self.large_losses >= LARGE_LOSSES_MAX {
            (self.large_losses, self.new_losses) = (0, 0);
            return Err(ClientError::TooLong { bytes, limit });
        }
        if self.untried_kind(shape).is_some() && self.new_losses >= NEW_LOSSES_MAX {
            self.new_losses = 0;
            return Err(ClientError::ConnectionLoss);
        }
        Ok(())
    }

    /// Takes note of a request's result.
    pub fn on_result(&mut self, shape: Shape, result: &Result<Response, ClientError>) {
        let is_large = shape.bytes > self.passed.max(SMALL_BYTES);
        let untried_kind = self.untried_kind(shape);
        match result {
            Ok(_) | Err(ClientError::Server(_)) => {
                if is_large {
                    (self.passed, self.large_losses) = (shape.bytes, 0);
                }
                if let Some(kind) = untried_kind {
                    self.known.push(kind);
                    self.new_losses = 0;
                }
            }
            Err(ClientError::ConnectionLoss) => {
                self.large_losses = self.large_losses.saturating_add(is_large.into());
                self.new_losses = (self.new_losses).saturating_add(untried_kind.is_some().into());
            }
            Err(_) => {}
        }
    }

    fn untried_kind(&self, shape: Shape) -> Option<Discriminant<ClientRequest>> {
        shape.new_kind.filter(|kind| !self.known.contains(kind))
    }
}

/// Stops a request from being repeated in one new session after another.
///
/// ClickHouse Keeper ends the session over a request that it does not know. An outage does not
/// count, because it takes a whole timeout to end a session.
#[derive(Clone, Debug, Default)]
pub struct SessionLimit(u8);

impl SessionLimit {
    /// Notes a session that ended after an attempt had `lasted` this long, and returns whether to
    /// try in another.
    pub fn allows_another(&mut self, lasted: Duration, session_timeout: Duration) -> bool {
        let is_early = lasted < session_timeout;
        self.0 = if is_early {
            self.0.saturating_add(1)
        } else {
            0
        };
        self.0 < NEW_LOSSES_MAX
    }
}

/// Whether the request was added to the protocol after ZooKeeper 3.4.
fn is_new(request: &ClientRequest) -> bool {
    let is_new_creation = |create: &Create| {
        create.reply == CreateReply::PathAndStat
            || matches!(
                create.mode,
                CreateMode::Container | CreateMode::Ttl(_) | CreateMode::TtlSequential(_)
            )
    };
    match request {
        ClientRequest::Create(_) | ClientRequest::Multi(_) => creates(request, is_new_creation),
        ClientRequest::GetChildrenPage { .. }
        | ClientRequest::GuardedWrite { .. }
        | ClientRequest::MultiRead(_)
        | ClientRequest::AddWatch { .. }
        | ClientRequest::RemoveWatches { .. }
        | ClientRequest::CheckWatches { .. }
        | ClientRequest::GetEphemerals { .. }
        | ClientRequest::GetAllChildrenNumber { .. }
        | ClientRequest::WhoAmI
        | ClientRequest::Reconfig { .. } => true,
        ClientRequest::Delete { .. }
        | ClientRequest::Exists { .. }
        | ClientRequest::GetData { .. }
        | ClientRequest::SetData { .. }
        | ClientRequest::GetChildren { .. }
        | ClientRequest::ServerFeatures
        | ClientRequest::GetAcl { .. }
        | ClientRequest::GetParentAcl { .. }
        | ClientRequest::SetAcl { .. }
        | ClientRequest::Sync { .. } => false,
    }
}

/// About how large a request is. The deletions and reads with which recipes clean up count as
/// empty, so that they never give up.
fn size_of(request: &ClientRequest) -> usize {
    let node = |path: &str, data: Option<&Vec<u8>>| path.len() + data.map_or(0, Vec::len);
    let create = |it: &Create| node(&it.path, it.data.as_ref()) + it.acl.len() * 32;
    let write = |op: &MultiOp| match op {
        MultiOp::Create(it) => create(it),
        MultiOp::SetData { path, data, .. } => node(path, data.as_ref()),
        MultiOp::Delete { path, .. } | MultiOp::Check { path, .. } => path.len(),
    };
    let read = |(MultiReadOp::GetData { path } | MultiReadOp::GetChildren { path }): &_| path.len();
    if let ClientRequest::Create(it) = request {
        create(it)
    } else if let ClientRequest::SetData { path, data, .. } = request {
        node(path, data.as_ref())
    } else if let ClientRequest::MultiRead(ops) = request {
        ops.iter().map(read).sum()
    } else if let ClientRequest::Multi(ops) = request
        && !cleans_up(request)
    {
        ops.iter().map(write).sum()
    } else {
        0
    }
}
