//! The session lease: the time before which a session cannot expire.

use crate::driver::Notice;
use crate::runtime::{Pace, paced};
use crate::{Client, Error};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::oneshot;
use zk_types::Instant;

/// Tells the owner of an ephemeral znode whether its session, and so the znode, surely still exists.
/// It does not notice if another client deletes the znode.
///
/// While any lease or guard exists, the session sends about eight syncs per timeout.
#[must_use = "the lease is no longer renewed once this is dropped"]
pub struct SessionLease {
    client: Client,
    was_told: AtomicBool,
}

impl Client {
    /// Waits until the leader has confirmed this session, and keeps that confirmation fresh.
    ///
    /// # Errors
    /// When the session has ended.
    pub async fn lease(&self) -> Result<SessionLease, Error> {
        let (confirm, confirmed) = oneshot::channel();
        self.driver().notify(Notice::LeaseTaken(confirm));
        let (client, was_told) = (self.clone(), AtomicBool::new(false));
        let lease = SessionLease { client, was_told };
        paced(confirmed).await.map(|()| lease).map_err(|_| Error {
            operation: "lease",
            path: String::new(),
            cause: self.end_cause(),
        })
    }
}

impl SessionLease {
    /// Whether the session is alive for certain at this moment. This becomes false before the session
    /// can expire, and true again if the leader confirms it after all.
    pub fn is_held(&self) -> bool {
        let (now, until) = self.now_and_end();
        Some(now) < until
    }

    /// Waits until [`SessionLease::is_held`] is false. The session may still be alive: close it, or
    /// delete the znodes that you give up.
    pub async fn lost(&self) {
        self.lost_or(std::future::pending::<()>()).await;
    }

    /// Waits until the lease is lost, or `other` completes.
    pub(crate) async fn lost_or(&self, other: impl Future) {
        // The first news is never held back. A holder's loop may drop this future whenever another
        // branch is ready, and would go on working beside its rival.
        let has_waited = !self.was_told.load(Relaxed);
        let lost = async {
            tokio::select! {
                biased;
                _ = other => {}
                () = self.lapse() => {}
            }
        };
        Pace { has_waited }.wait(lost).await;
        self.was_told.store(true, Relaxed);
    }

    async fn lapse(&self) {
        let mut shortened = self.client.driver().lease_end.clone();
        while self.is_held() {
            let until = shortened.borrow_and_update().unwrap_or(Instant::ZERO);
            // A timer stands still while the machine is suspended, and the lease does not.
            let clock = &self.client.driver().clock;
            let until = until.min(clock.now() + Duration::from_secs(1));
            // This timer works even while the session's thread is blocked.
            tokio::select! {
                biased;
                _ = shortened.changed() => {}
                () = clock.sleep_until(until) => {}
            }
        }
    }

    pub(crate) fn now_and_end(&self) -> (Instant, Option<Instant>) {
        let until = *self.client.driver().lease_end.borrow();
        (self.client.driver().clock.now(), until)
    }
}

impl fmt::Debug for SessionLease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("SessionLease");
        debug.field("is_held", &self.is_held()).finish()
    }
}

impl Drop for SessionLease {
    fn drop(&mut self) {
        self.client.driver().notify(Notice::LeaseDropped);
    }
}
