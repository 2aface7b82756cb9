//! Probes of Kubernetes and load balancers.

use crate::http::Response;
use crate::server_handle::{ServerHandle, Silence};

/// Whether the process should go on: a server that reads its data, or looks for a leader, is alive.
pub(super) async fn live(subject: &ServerHandle) -> Response {
    match subject.ask_briefly(|_| ()).await {
        Ok(()) | Err(Silence::Starting) => Response::sentence(200, "ok"),
        Err(silence @ Silence::Late) => silence.into(),
    }
}

/// Whether the server serves clients.
pub(super) async fn ready(subject: &ServerHandle) -> Response {
    match subject.ask_briefly(replica::Replica::is_serving).await {
        Ok(true) => Response::sentence(200, "ok"),
        Ok(false) => Response::sentence(503, "the server is not serving clients"),
        Err(silence) => silence.into(),
    }
}
