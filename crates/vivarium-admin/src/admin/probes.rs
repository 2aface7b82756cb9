//! Probes of Kubernetes and load balancers.

use crate::http::Response;
use crate::server_handle::{ServerHandle, Unavailable};

/// The liveness probe. A server that is loading its data or electing a leader is alive.
pub(super) async fn live(server: &ServerHandle) -> Response {
    match server.query_briefly(|_| ()).await {
        Ok(()) | Err(Unavailable::Starting) => Response::text(200, "ok"),
        Err(why @ Unavailable::TimedOut) => why.into(),
    }
}

/// Whether the server serves clients.
pub(super) async fn ready(server: &ServerHandle) -> Response {
    match server.query_briefly(replica::Replica::is_serving).await {
        Ok(true) => Response::text(200, "ok"),
        Ok(false) => Response::text(503, "the server is not serving clients"),
        Err(why) => why.into(),
    }
}
