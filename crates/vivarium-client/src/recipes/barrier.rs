//! Barriers and double barriers.

use super::acl::RecipeAcl;
use super::task::{RecipeHandle, Turn};
use super::{failed, token};
use crate::{Client, Error};
use client_core::ClientError;
use recipes::{Attendance, Gate, Participant};
use std::fmt;
use zk_types::{Acl, ErrorCode, Perms};

/// A barrier that blocks waiting clients until it is removed. It outlives the session that set it
/// up.
///
/// kazoo's `Barrier` and Curator's `DistributedBarrier` at the same path are the same barrier.
#[derive(Clone, Debug)]
pub struct Barrier {
    client: Client,
    path: String,
    acl: RecipeAcl,
}

impl Barrier {
    /// The barrier at `path`.
    pub fn new(client: &Client, path: &str) -> Barrier {
        let parent = path.rfind('/').map_or(path, |end| &path[..end.max(1)]);
        Barrier {
            client: client.clone(),
            path: path.to_owned(),
            acl: RecipeAcl::new(client, parent).needing(Perms::CREATE),
        }
    }

    /// Sets the ACL of the barrier's znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> Barrier {
        self.acl.set(acl);
        self
    }

    /// Sets the barrier up, unless it is up.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_up(&self) -> Result<(), Error> {
        let acl = self.acl.get(&self.client).await;
        let acl = acl.map_err(|cause| failed("set_up", &self.path, cause))?;
        self.client.ensure_path(&self.path, &acl).await
    }

    /// Removes the barrier. Returns false if it was not up.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn remove(&self) -> Result<bool, Error> {
        match self.client.delete(&self.path, None).await {
            Ok(()) => Ok(true),
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Waits until the barrier is removed, if it is up.
    ///
    /// # Errors
    /// When the session ends, or a request is refused.
    pub async fn wait(&self) -> Result<(), Error> {
        let gate = RecipeHandle::start(&self.client, Gate::new(&self.path), Gate::give_up);
        let passed = gate.until(Gate::outcome).await;
        let passed = passed.unwrap_or(Err(ClientError::Closed));
        passed.map_err(|cause| failed("wait", &self.path, cause))
    }
}

/// A barrier that a number of clients enter together, and leave together.
///
/// kazoo's `DoubleBarrier` and Curator's `DistributedDoubleBarrier` at the same path are the same
/// barrier.
///
/// ```no_run
/// use vivarium_client::recipes::DoubleBarrier;
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::Error> {
/// let barrier = DoubleBarrier::new(client, "/app/round", 3);
/// let inside = barrier.enter().await?;
/// // Three clients work on the same round.
/// inside.leave().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct DoubleBarrier {
    client: Client,
    path: String,
    clients: usize,
    name: String,
    acl: RecipeAcl,
}

impl DoubleBarrier {
    /// The barrier at `path`, for this many clients.
    pub fn new(client: &Client, path: &str, clients: usize) -> DoubleBarrier {
        DoubleBarrier {
            client: client.clone(),
            path: path.to_owned(),
            clients,
            name: String::new(),
            acl: RecipeAcl::new(client, path).writing(),
        }
    }

    /// Sets the name that is stored in this client's znode.
    #[must_use]
    pub fn named(mut self, name: &str) -> DoubleBarrier {
        name.clone_into(&mut self.name);
        self
    }

    /// Sets the ACL of the barrier's znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> DoubleBarrier {
        self.acl.set(acl);
        self
    }

    /// Waits until all clients have arrived. Dropping the future withdraws this client.
    ///
    /// # Errors
    /// When the session ends, a request is refused, or another client of this round expects another
    /// number of clients. kazoo and Curator do not state theirs.
    pub async fn enter(&self) -> Result<Inside, Error> {
        let (path, clients) = (self.path.clone(), self.clients);
        let (token, name) = (token(), self.name.clone().into_bytes());
        let machine = move |acl| Participant::new(&path, clients, &token, name.clone(), acl);
        let (turn, stop) = (Turn::UntilItBegins, Participant::leave);
        let inside = Inside {
            recipe: RecipeHandle::start_creating(&self.client, &self.acl, turn, machine, stop),
            path: self.path.clone(),
        };
        let attendance = inside.wait_while(Attendance::Waiting).await;
        if attendance == Attendance::Inside {
            return Ok(inside);
        }
        Err(failed("enter", &self.path, cause(attendance)))
    }
}

/// A client between the entrance and the exit of a [`DoubleBarrier`]. Dropping the value lets the
/// other clients leave.
#[must_use = "the client leaves the barrier when this is dropped"]
pub struct Inside {
    recipe: RecipeHandle<Participant>,
    path: String,
}

impl Inside {
    /// Waits until all clients leave.
    ///
    /// # Errors
    /// When the session ended before.
    pub async fn leave(self) -> Result<(), Error> {
        self.recipe.update(Participant::leave);
        let attendance = self.wait_while(Attendance::Leaving).await;
        if attendance == Attendance::Left {
            return Ok(());
        }
        Err(failed("leave", &self.path, cause(attendance)))
    }

    async fn wait_while(&self, attendance: Attendance) -> Attendance {
        let changed = |participant: &Participant| {
            let now = participant.attendance();
            (now != attendance).then_some(now)
        };
        // `None` means that the participant never began, or that the runtime has shut down.
        let ended = || Attendance::Failed(self.recipe.refusal().unwrap_or(ClientError::Closed));
        self.recipe.until(changed).await.unwrap_or_else(ended)
    }
}

impl fmt::Debug for Inside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inside")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}

fn cause(attendance: Attendance) -> ClientError {
    if let Attendance::Failed(error) = attendance {
        error
    } else {
        ClientError::Closed
    }
}
