//! When to try a request again, and when to stop.

use crate::runtime::Handle;
use client_core::{ClientError, ClientRequest, Create, MultiOp, MultiReadOp, Response};
use std::time::Duration;
use zk_types::ErrorCode;

/// The delay before retrying a throttled request.
pub(crate) const THROTTLE_DELAY: Duration = Duration::from_millis(10);

/// The delay before asking a read-only server again.
pub(crate) const READ_ONLY_DELAY: Duration = Duration::from_millis(500);

/// Whether a recipe makes this request to release something, or to learn a write's outcome.
pub(crate) fn cleans_up(request: &ClientRequest) -> bool {
    let deletes = |op| matches!(op, &MultiOp::Delete { .. });
    matches!(
        request,
        ClientRequest::Sync { .. } | ClientRequest::Delete { .. }
    ) || matches!(request, ClientRequest::Multi(ops) if ops.iter().all(deletes))
}

pub(crate) fn is_throttled(error: ClientError) -> bool {
    matches!(
        error,
        ClientError::TooManyRequests { .. } | ClientError::Server(ErrorCode::ThrottledOp)
    )
}

/// A random delay after a number of version conflicts. Without one, n writers need n² attempts.
pub(crate) fn conflict_delay(runtime: &Handle, conflicts: u32, round_trip: Duration) -> Duration {
    let longest = round_trip.max(Duration::from_millis(1)) * (1 << conflicts.min(10));
    longest.min(Duration::from_secs(2)) * u32::from(runtime.random_seed()[0]) / 256
}

/// Stops the retries of a request that is too large for the servers.
///
/// A server reports that only by closing the connection, so each attempt disconnects the whole
/// session. An outage does not count, because requests wait for a connection before they are sent.
#[derive(Default)]
pub(crate) struct SizeLimit {
    /// The size of the largest request that was answered.
    passed: usize,
    /// How many larger requests have lost their connection since.
    losses: u8,
}

const LOSSES_MAX: u8 = 5;
/// Every server is assumed to accept this much, so small requests are retried without limit.
const SMALL_BYTES: usize = 1024;

impl SizeLimit {
    pub(crate) fn check(&mut self, bytes: usize) -> Result<(), ClientError> {
        let limit = self.passed.max(SMALL_BYTES);
        if bytes <= limit || self.losses < LOSSES_MAX {
            return Ok(());
        }
        self.losses = 0;
        Err(ClientError::TooLong { bytes, limit })
    }

    pub(crate) fn on_result(&mut self, bytes: usize, result: &Result<Response, ClientError>) {
        match result {
            _ if bytes <= self.passed.max(SMALL_BYTES) => {}
            Ok(_) | Err(ClientError::Server(_)) => (self.passed, self.losses) = (bytes, 0),
            Err(ClientError::ConnectionLoss) => self.losses = self.losses.saturating_add(1),
            Err(_) => {}
        }
    }
}

/// About how large a request is. The deletions and reads with which recipes clean up count as
/// empty, so that they never give up.
pub(crate) fn size_of(request: &ClientRequest) -> usize {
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
