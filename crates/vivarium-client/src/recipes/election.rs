//! Leader election.

use super::lock::{Lock, LockGuard};
use crate::{Client, Error};
use recipes::Claim;
use zk_types::Acl;

/// An election among programs. The leader leads until it gives the leadership up or its session
/// ends.
///
/// ```no_run
/// use vivarium_client::recipes::Election;
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::Error> {
/// let election = Election::new(client, "/app/leader").named("worker-1");
/// let leadership = election.campaign().await?;
/// # let lead = async || ();
/// tokio::select! {
///     biased;
///     () = leadership.lost() => {}
///     () = lead() => {}
/// }
/// drop(leadership);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Election {
    lock: Lock,
}

impl Election {
    /// The election at `path`, shared with kazoo's `Election` and Curator's `LeaderSelector`.
    pub fn new(client: &Client, path: &str) -> Election {
        let lock = Lock::new(client, path);
        Election { lock }
    }

    /// The election at `path`, shared with Curator's `LeaderLatch`.
    pub fn latch(client: &Client, path: &str) -> Election {
        let lock = Lock::new(client, path).claiming(Claim::Latch);
        Election { lock }
    }

    /// Sets the name that [`Election::leader`] returns for this candidate.
    #[must_use]
    pub fn named(self, name: &str) -> Election {
        let lock = self.lock.named(name);
        Election { lock }
    }

    /// As [`Lock::acl`].
    #[must_use]
    pub fn acl(self, acl: &[Acl]) -> Election {
        let lock = self.lock.acl(acl);
        Election { lock }
    }

    /// As [`Lock::in_container`].
    #[must_use]
    pub fn in_container(self) -> Election {
        let lock = self.lock.in_container();
        Election { lock }
    }

    /// Waits until this candidate leads. Leadership is a lock, so the guard reports whether it is
    /// still held, and provides a fencing token.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub async fn campaign(&self) -> Result<LockGuard, Error> {
        self.lock.acquire().await
    }

    /// The name of the leader, or `None` without a leader.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn leader(&self) -> Result<Option<String>, Error> {
        Ok(self.lock.contenders().await?.into_iter().next())
    }
}
