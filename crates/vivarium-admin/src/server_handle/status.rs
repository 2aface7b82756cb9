//! Ensemble status, load statistics and session eviction for the web console. The caller must
//! authorise the request.

use super::{ServerHandle, TIMEOUT, Unavailable};
use replica::io::EvictError;
use replica::{Command, Replica};
use server_metrics::status::{EnsembleView, MemoryShortage, Top};
use std::net::IpAddr;
use tokio::sync::oneshot;
use tokio::time::timeout;
use zk_types::SessionId;

impl ServerHandle {
    /// What the server knows about every member.
    pub(crate) async fn ensemble(&self) -> Result<EnsembleView, Unavailable> {
        self.query_briefly(Replica::ensemble).await
    }

    pub(crate) async fn memory_shortage(&self) -> Result<Option<MemoryShortage>, Unavailable> {
        self.query_briefly(Replica::memory_shortage).await
    }

    /// The load of all servers. Each call keeps their load sampling on for a while. For the super
    /// user only.
    pub(crate) async fn top(&self) -> Result<Top, Unavailable> {
        self.command(Command::SampleLoad);
        self.query_privileged(Replica::top).await
    }

    /// Ends a session on any server, and names `user` in the audit log. For the super user only.
    pub(crate) async fn evict(
        &self,
        session: SessionId,
        user: &str,
        ip: Option<IpAddr>,
    ) -> Result<(), EvictError> {
        let inspector = self.0.inspector.get().ok_or(EvictError::Unknown)?;
        let (done, outcome) = oneshot::channel();
        // The caller may have timed out.
        let done = |result| done.send(result).unwrap_or_default();
        inspector.evict(session, (user.to_owned(), ip), done);
        let outcome = timeout(TIMEOUT, outcome).await.ok().and_then(Result::ok);
        outcome.unwrap_or(Err(EvictError::Unknown))
    }
}
