//! Probes of Kubernetes and load balancers.

use crate::http::Response;
use crate::server_handle::{ServerHandle, Unavailable};

/// The liveness probe. A server that is loading its data or electing a leader is alive.
pub(super) async fn live(server: &ServerHandle) -> Response {
    match server.health().await {
        Ok(_) | Err(Unavailable::Starting) => Response::text(200, "ok"),
        Err(why @ Unavailable::TimedOut) => why.into(),
    }
}

/// The readiness probe. A voter without a vote is not ready, so that a rolling restart waits for
/// it.
pub(super) async fn ready(server: &ServerHandle) -> Response {
    let health = server.health().await;
    match health.map(|it| it.availability.reason.clone()) {
        Ok(Some(reason)) if !reason.is_ready => Response::text(
            503,
            &format!(
                "the server is not ready ({}): {}",
                reason.name, reason.message
            ),
        ),
        Ok(_) => Response::text(200, "ok"),
        Err(why) => why.into(),
    }
}
