//! A distributed semaphore: the async API over the [`recipes::Lease`] state machine, whose state is
//! a [`Tenure`].

use super::acl::RecipeAcl;
use super::task::{RecipeHandle, Turn};
use super::{failed, token, within};
use crate::{Client, Error, SessionLease};
use client_core::ClientError;
use recipes::{Pool, Tenure};
use std::fmt;
use std::time::Duration;
use zk_types::{Acl, ErrorCode};

/// A number of leases that clients of the ensemble share. The next free lease goes to the client
/// with the longest wait.
///
/// The directory of the leases stores their number, as kazoo does, and a client with another number
/// is refused. To change the size, set that znode's data to the new number. A directory without a
/// number is accepted: an empty one gets this client's, and other data stays.
///
/// ```no_run
/// use vivarium_client::recipes::Semaphore;
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::Error> {
/// let downloads = Semaphore::new(client, "/app/downloads", 3).named("worker-1");
/// let lease = downloads.acquire().await?;
/// // At most three workers download at once.
/// lease.release().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Semaphore {
    client: Client,
    pool: Pool,
    name: String,
    acl: RecipeAcl,
}

impl Semaphore {
    /// The semaphore with this many leases at `path`, shared with kazoo's `Semaphore`. Its clients
    /// queue at `path` followed by `-__lock__`, so once one of them has named it `/`, those that
    /// use another name are refused.
    pub fn new(client: &Client, path: &str, leases: usize) -> Semaphore {
        Semaphore::with_pool(client, Pool::new(path, leases))
    }

    /// The semaphore with this many leases at `path`, shared with Curator's
    /// `InterProcessSemaphoreV2`. The number is in `path/leases`, but Curator does not check it.
    pub fn of_curator(client: &Client, path: &str, leases: usize) -> Semaphore {
        Semaphore::with_pool(client, Pool::of_curator(path, leases))
    }

    fn with_pool(client: &Client, pool: Pool) -> Semaphore {
        Semaphore {
            client: client.clone(),
            acl: RecipeAcl::new(client, pool.directory()),
            pool,
            name: String::new(),
        }
    }

    /// The data of this client's lease, which identifies the client to others.
    #[must_use]
    pub fn named(mut self, name: &str) -> Semaphore {
        name.clone_into(&mut self.name);
        self
    }

    /// Sets the ACL of the semaphore's znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> Semaphore {
        self.acl.set(acl);
        self
    }

    /// Waits for a lease. Dropping the future ends the wait.
    ///
    /// # Errors
    /// When the session ends, a request is refused, or the semaphore has another size. `NoNode` when
    /// another client deleted this client's place in the queue or its new lease; the call may be
    /// repeated.
    pub async fn acquire(&self) -> Result<Lease, Error> {
        let recipe = self.queue();
        let session = self.granted(&recipe).await?;
        Ok(Lease { recipe, session })
    }

    fn queue(&self) -> RecipeHandle<recipes::Lease> {
        let (pool, token, name) = (self.pool.clone(), token(), self.name.clone().into_bytes());
        let lease = move |acl| recipes::Lease::new(&pool, &token, name.clone(), acl);
        let (turn, stop) = (Turn::UntilItBegins, recipes::Lease::give_back);
        RecipeHandle::start_creating(&self.client, &self.acl, turn, lease, stop)
    }

    async fn granted(&self, recipe: &RecipeHandle<recipes::Lease>) -> Result<SessionLease, Error> {
        recipe.wait(|it| it.tenure() != Tenure::Waiting).await;
        let cause = match recipe.inspect(recipes::Lease::tenure) {
            Tenure::Held => match self.client.lease().await {
                Ok(session) => return Ok(session),
                Err(error) => error.cause,
            },
            Tenure::Failed(error) => error,
            Tenure::Lost => ClientError::Server(ErrorCode::NoNode),
            // The lease never began, or its runtime has ended.
            Tenure::Waiting | Tenure::Returned | _ => {
                recipe.refusal().unwrap_or(ClientError::Closed)
            }
        };
        Err(failed("acquire", self.pool.directory(), cause))
    }

    /// As [`Semaphore::acquire`], with a timeout as in [`super::Lock::acquire_within`]. With zero,
    /// it also fails while another client is taking a lease.
    ///
    /// # Errors
    /// As [`Semaphore::acquire`], or one for which [`Error::is_timeout`] is true.
    pub async fn acquire_within(&self, timeout: Duration) -> Result<Lease, Error> {
        let recipe = self.queue();
        let blocked = recipe.wait(recipes::Lease::is_blocked);
        let (path, granted) = (self.pool.directory(), self.granted(&recipe));
        let session = within(&self.client, path, timeout, granted, blocked).await?;
        Ok(Lease { recipe, session })
    }
}

/// A lease of a semaphore. Dropping it returns it.
#[must_use = "the lease is returned when this is dropped"]
pub struct Lease {
    recipe: RecipeHandle<recipes::Lease>,
    session: SessionLease,
}

impl Lease {
    /// Whether the lease is held for certain at this moment; see [`super::LockGuard::is_held`].
    pub fn is_held(&self) -> bool {
        self.recipe.inspect(|it| self.holds(it))
    }

    fn holds(&self, lease: &recipes::Lease) -> bool {
        let (now, until) = self.session.now_and_end();
        lease.holds(now, until)
    }

    /// Waits until [`Lease::is_held`] is false. Drop the lease then, because this does not return it.
    pub async fn lost(&self) {
        let lost = self.recipe.wait(|it| !self.holds(it));
        self.session.lost_or(lost).await;
    }

    /// Returns the lease, and waits until another client can have it.
    pub async fn release(mut self) {
        self.recipe.finish(recipes::Lease::give_back).await;
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tenure = self.recipe.inspect(recipes::Lease::tenure);
        f.debug_struct("Lease").field("tenure", &tenure).finish()
    }
}
