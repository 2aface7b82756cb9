//! A distributed lock: the async API over the [`Contender`] state machine, whose state is a
//! [`Standing`].

use super::acl::RecipeAcl;
use super::task::{RecipeHandle, Turn};
use super::{failed, token, within};
use crate::{Client, Error, SessionLease};
use client_core::{ClientError, MultiOp};
use recipes::{Claim, Contender, Place, REVOKE, Standing, child, contenders};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use zk_types::{Acl, ErrorCode, Zxid};

/// A lock that one client of the ensemble holds at a time. The client that has waited longest is
/// next.
///
/// kazoo's `Lock` and Curator's `InterProcessMutex` at the same path are the same lock.
#[derive(Clone, Debug)]
pub struct Lock {
    client: Client,
    path: String,
    claim: Claim,
    name: String,
    acl: RecipeAcl,
    is_container: bool,
}

impl Lock {
    /// The lock at `path`. The node is created on first use.
    pub fn new(client: &Client, path: &str) -> Lock {
        Lock {
            client: client.clone(),
            path: path.to_owned(),
            claim: Claim::Lock,
            name: String::new(),
            acl: RecipeAcl::new(client, path),
            is_container: false,
        }
    }

    pub(super) fn claiming(self, claim: Claim) -> Lock {
        Lock { claim, ..self }
    }

    /// Sets the name that [`Lock::contenders`] returns for this contender.
    #[must_use]
    pub fn named(mut self, name: &str) -> Lock {
        name.clone_into(&mut self.name);
        self
    }

    /// Sets the ACL of the lock's znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> Lock {
        self.acl.set(acl);
        self
    }

    /// Creates the lock's node as a container, which the server deletes some time after the last
    /// contender has gone. Use it for many short-lived locks. Other clients of the same lock must
    /// expect that: Curator does, and kazoo does not.
    #[must_use]
    pub fn in_container(mut self) -> Lock {
        self.is_container = true;
        self
    }

    /// Waits for the lock. Dropping the future ends the wait.
    ///
    /// # Errors
    /// When the session ends, or a request is refused. `NoNode` when another client deleted the
    /// node of the lock that was just acquired.
    pub async fn acquire(&self) -> Result<LockGuard, Error> {
        let recipe = self.contend();
        let granted = self.granted(&recipe).await?;
        Ok(LockGuard::new(recipe, granted))
    }

    fn contend(&self) -> RecipeHandle<Contender> {
        let place = Place {
            directory: self.path.clone(),
            claim: self.claim,
            token: token(),
            data: self.name.clone().into_bytes(),
            acl: Vec::new(),
        };
        let is_container = self.is_container;
        let contender = move |acl| {
            let contender = Contender::new(Place {
                acl,
                ..place.clone()
            });
            if is_container {
                contender.in_container()
            } else {
                contender
            }
        };
        let turn = Turn::UntilItBegins;
        RecipeHandle::start_creating(&self.client, &self.acl, turn, contender, Contender::release)
    }

    async fn granted(&self, recipe: &RecipeHandle<Contender>) -> Result<Grant, Error> {
        recipe.wait(|it| it.standing() != Standing::Waiting).await;
        let state = |it: &Contender| (it.standing(), it.node().unwrap_or_default().to_owned());
        let cause = match recipe.inspect(state) {
            (Standing::Held { fence, .. }, node) => match self.client.lease().await {
                Ok(lease) => return Ok(Grant { lease, fence, node }),
                Err(error) => error.cause,
            },
            (Standing::Failed(error), _) => error,
            (Standing::Lost, _) => ClientError::Server(ErrorCode::NoNode),
            // The contender never began, or its runtime has ended.
            _ => recipe.refusal().unwrap_or(ClientError::Closed),
        };
        Err(failed("acquire", &self.path, cause))
    }

    /// As [`Lock::acquire`], but fails after `timeout`. A timeout of zero takes a free lock, and
    /// fails if the lock is taken or there is no connection.
    ///
    /// A timeout does not prove that the lock has a holder. Just after a server or this program
    /// has stalled, taking a free lock may need a third of the session timeout.
    ///
    /// # Errors
    /// As [`Lock::acquire`], or one for which [`Error::is_timeout`] is true.
    pub async fn acquire_within(&self, timeout: Duration) -> Result<LockGuard, Error> {
        let recipe = self.contend();
        let blocked = recipe.wait(Contender::is_blocked);
        let granted = self.granted(&recipe);
        let grant = within(&self.client, &self.path, timeout, granted, blocked).await?;
        Ok(LockGuard::new(recipe, grant))
    }

    /// The names of the holder and of the waiting clients, in the order of the queue.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn contenders(&self) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        for path in self.nodes().await? {
            match self.client.get_data(&path).await {
                Ok(node) => names.push(String::from_utf8_lossy(&node.data).into_owned()),
                Err(error) if error.code() == Some(ErrorCode::NoNode) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(names)
    }

    /// Asks the holder to give the lock back; see [`LockGuard::revoked`]. The holder is free to
    /// ignore the request. Returns false for a lock without a holder.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn revoke(&self) -> Result<bool, Error> {
        self.client.catch_up(&self.path).await?;
        for holder in self.nodes().await? {
            match self.client.set_data(&holder, REVOKE, None).await {
                Err(error) if error.code() == Some(ErrorCode::NoNode) => {}
                written => return written.map(|_| true),
            }
        }
        Ok(false)
    }

    /// The paths of the contenders' nodes, the holder's first.
    async fn nodes(&self) -> Result<Vec<String>, Error> {
        let names = match self.client.get_children(&self.path).await {
            Ok(children) => children.names,
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Vec::new(),
            Err(error) => return Err(error),
        };
        let nodes = contenders(self.claim, &names).into_iter();
        Ok(nodes.map(|name| child(&self.path, name)).collect())
    }
}

/// A lock that is held. Releasing or dropping the last clone gives the lock back.
///
/// A holder that needs the lock again clones the guard, and the inner section releases or drops its
/// clone.
#[derive(Clone)]
#[must_use = "the lock or leadership is released when this is dropped"]
pub struct LockGuard {
    held: Arc<Held>,
}

struct Held {
    recipe: RecipeHandle<Contender>,
    grant: Grant,
}

struct Grant {
    lease: SessionLease,
    fence: Zxid,
    node: String,
}

impl LockGuard {
    fn new(recipe: RecipeHandle<Contender>, grant: Grant) -> LockGuard {
        let held = Arc::new(Held { recipe, grant });
        LockGuard { held }
    }

    fn holds(&self, contender: &Contender) -> bool {
        let (now, until) = self.held.grant.lease.now_and_end();
        contender.holds(now, until)
    }

    /// Whether the lock is held for certain at this moment. Without a connection the answer becomes
    /// false before the session can expire, and true again once the leader has confirmed the
    /// session.
    pub fn is_held(&self) -> bool {
        self.held.recipe.inspect(|it| self.holds(it))
    }

    /// The fencing token: a number that rises with each holder of the lock. Send the token with
    /// each write to another store, and have the store refuse a token lower than the highest so
    /// far.
    pub fn fence(&self) -> Zxid {
        self.held.grant.fence
    }

    /// An operation that aborts a [`Client::multi`] or [`super::Transaction`] if the lock is lost.
    /// With it, writes to the ensemble itself need no fencing token.
    pub fn check(&self) -> MultiOp {
        MultiOp::Check {
            path: self.held.grant.node.clone(),
            version: None,
        }
    }

    /// Waits until [`LockGuard::is_held`] is false. This releases nothing, and the session may
    /// recover, so drop the guard when you stop working.
    pub async fn lost(&self) {
        let lost = self.held.recipe.wait(|it| !self.holds(it));
        self.held.grant.lease.lost_or(lost).await;
    }

    /// As [`LockGuard::lost`], but also returns after [`Lock::revoke`] or Curator's `Revoker`.
    pub async fn revoked(&self) {
        let revoked = self.held.recipe.wait(|it| {
            !self.holds(it)
                || matches!(it.standing(), Standing::Held { is_revoked, .. } if is_revoked)
        });
        self.held.grant.lease.lost_or(revoked).await;
    }

    /// Gives the lock back, and waits until the next contender can have it. While other clones of
    /// the guard exist, they keep the lock, and this returns at once.
    pub async fn release(self) {
        crate::runtime::checkpoint();
        if let Some(mut held) = Arc::into_inner(self.held) {
            held.recipe.finish(Contender::release).await;
        }
    }
}

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockGuard")
            .field("fence", &self.fence())
            .field("is_held", &self.is_held())
            .finish_non_exhaustive()
    }
}
