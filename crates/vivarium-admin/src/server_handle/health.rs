//! The one query that answers every health check.

use super::{ServerHandle, TIMEOUT, Unavailable};
use replica::{Metric, Replica};
use server_metrics::status::Availability;
use std::sync::Arc;
use tokio::time::timeout;
use zab_core::{Role, Summary};
use zk_types::{Membership, Zxid};

/// What the probes and the health commands show. Nothing in it grows with the data.
#[derive(Debug)]
pub(crate) struct Health {
    pub(crate) is_serving: bool,
    pub(crate) is_read_only: bool,
    pub(crate) availability: Availability,
    pub(crate) role: Role,
    pub(crate) zab: Summary,
    pub(crate) applied: Zxid,
    pub(crate) members: Membership,
    /// `clientPort`, or -1 for none.
    pub(crate) client_port: i32,
    pub(crate) gauges: Vec<Metric>,
    pub(crate) durations: Vec<Metric>,
    /// Bytes of the log, and of the snapshots.
    pub(crate) disk_bytes: (u64, u64),
}

impl Health {
    fn of(replica: &Replica) -> Health {
        let (gauges, durations) = replica.brief_metrics();
        Health {
            is_serving: replica.is_serving(),
            is_read_only: replica.is_read_only(),
            availability: replica.availability(),
            role: replica.role(),
            zab: replica.summary(),
            applied: replica.applied(),
            members: replica.members().clone(),
            client_port: replica.config().facts.client_port,
            gauges,
            durations,
            disk_bytes: replica.disk_bytes(),
        }
    }
}

impl ServerHandle {
    /// The server's health at some time during this call. All callers that wait share one query, so
    /// a crowd of probes neither forms a queue nor costs the server's thread more.
    pub(crate) async fn health(&self) -> Result<Arc<Health>, Unavailable> {
        let clock = self.0.clock;
        let asked = clock.now();
        let shared = async {
            let mut latest = self.0.health.lock().await;
            if let Some((taken, health)) = &*latest
                && *taken > asked
            {
                return Ok(Arc::clone(health));
            }
            let query = move |replica: &Replica| (clock.now(), Arc::new(Health::of(replica)));
            let found = self.query_in(|inner| &inner.probes, query).await?;
            Ok(Arc::clone(&latest.insert(found).1))
        };
        let answer = timeout(TIMEOUT, shared).await;
        answer.unwrap_or(Err(Unavailable::TimedOut))
    }
}
