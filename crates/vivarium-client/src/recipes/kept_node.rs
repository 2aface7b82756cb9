//! An ephemeral node that survives session expiry. A background task runs one [`Presence`] recipe
//! after another, and publishes the node's state.

use super::acl::RecipeAcl;
use super::task::RecipeHandle;
use super::{ends_session, failed};
use crate::runtime::paced;
use crate::{Client, Error};
use client_core::ClientError;
use recipes::retries::{SessionLimit, THROTTLE_DELAY, is_throttled};
use recipes::{Presence, Recipe, Seat};
use std::fmt;
use std::time::Duration;
use tokio::sync::watch;
use zk_types::{Acl, ErrorCode};

/// An ephemeral node that exists until it is dropped, or its client is closed. A deleted node is
/// created again. After the end of a session, the node is created in the next session. Curator
/// calls this a `PersistentNode`.
///
/// If an earlier session still owns the path, for example after a crash, the node is created once
/// that session has expired.
///
/// Once its client has expired, closing a [`Client::new_session`] of that client also ends the node
/// for good, and only [`KeptNode::failure`] tells. Open a job's session with [`Client::open`].
#[must_use = "the node is deleted when this is dropped"]
pub struct KeptNode {
    path: String,
    /// Dropping this deletes the node.
    data: watch::Sender<Vec<u8>>,
    status: watch::Receiver<Status>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Status {
    is_there: bool,
    was_there: bool,
    failure: Option<ClientError>,
}

/// For how long a node is kept.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Lifetime {
    Session,
    Client,
}

impl KeptNode {
    /// Creates the node `path` and its missing parents with `acl`, and waits until the node exists.
    ///
    /// # Errors
    /// When a request is refused, or the client was closed.
    pub async fn create(
        client: &Client,
        path: &str,
        data: &[u8],
        acl: &[Acl],
    ) -> Result<KeptNode, Error> {
        let mut given = RecipeAcl::new(client, path);
        given.set(acl);
        let node = KeptNode::keep(client, path, data, &given, Lifetime::Client).await;
        node.map_err(|cause| failed("create", path, cause))
    }

    pub(super) async fn keep(
        client: &Client,
        path: &str,
        data: &[u8],
        acl: &RecipeAcl,
        lifetime: Lifetime,
    ) -> Result<KeptNode, ClientError> {
        let (data, updates) = watch::channel(data.to_vec());
        let (published, mut status) = watch::channel(Status::default());
        let keeper = Keeper {
            client: client.clone(),
            path: path.to_owned(),
            acl: acl.clone(),
            lifetime,
            data: updates,
            status: published,
            accepted: None,
            delay: RETRY_DELAY_MIN,
        };
        client.runtime().spawn(keeper.run());
        if paced(status.wait_for(|it| it.was_there)).await.is_err() {
            return Err(status.borrow().failure.unwrap_or(ClientError::Closed));
        }
        let path = path.to_owned();
        Ok(KeptNode { path, data, status })
    }

    /// Replaces the node's data. If the new data is rejected, for example as too large, the old
    /// data stays, and [`KeptNode::failure`] says why. Of the values that are set during one write,
    /// only the last is written.
    pub fn set_data(&self, data: &[u8]) {
        self.data.send_replace(data.to_vec());
    }

    /// Whether the node is there, as far as this program knows.
    pub fn is_there(&self) -> bool {
        self.status.borrow().is_there && !self.has_ended()
    }

    /// Why the node could not be created again, or lacks its latest data. A creation that a server
    /// refused is tried again, at least twice a minute, unless the server does not know the request.
    pub fn failure(&self) -> Option<Error> {
        let closed = self.has_ended().then_some(ClientError::Closed);
        let cause = self.status.borrow().failure.or(closed)?;
        Some(failed("keep", &self.path, cause))
    }

    /// Whether the node is no longer kept.
    pub(super) fn has_ended(&self) -> bool {
        self.data.is_closed()
    }

    /// Deletes the node, and waits until that is done or the session has ended.
    pub async fn delete(mut self) {
        drop(self.data);
        paced(async { while self.status.changed().await.is_ok() {} }).await;
    }
}

impl fmt::Debug for KeptNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeptNode")
            .field("path", &self.path)
            .field("is_there", &self.is_there())
            .field("failure", &self.failure())
            .finish_non_exhaustive()
    }
}

/// The background task that maintains the node.
struct Keeper {
    client: Client,
    path: String,
    acl: RecipeAcl,
    lifetime: Lifetime,
    data: watch::Receiver<Vec<u8>>,
    status: watch::Sender<Status>,
    /// The last data that a server accepted. It is the fallback if newer data is rejected.
    accepted: Option<Vec<u8>>,
    /// How long to wait after the next refusal.
    delay: Duration,
}

/// Why a [`Presence`] has ended.
enum End {
    /// Its owner has had the node deleted, or the runtime has shut down.
    Dropped,
    /// Another client has deleted the node. The next one gets the ACL that its ancestor has then.
    Deleted,
    Failed(ClientError),
}

impl Keeper {
    async fn run(mut self) {
        let mut sessions = SessionLimit::default();
        loop {
            let began = self.client.runtime().now();
            let error = match self.keep().await {
                End::Dropped => return,
                End::Deleted => {
                    self.publish(false, None);
                    continue;
                }
                End::Failed(error) => error,
            };
            self.publish(false, Some(error));
            let outlives_session = self.lifetime == Lifetime::Client;
            let delay = match error {
                _ if ends_session(error) && !outlives_session => return,
                _ if ends_session(error) => {
                    let Some(next) = self.client.next_session() else {
                        return self.publish(false, Some(ClientError::Closed));
                    };
                    let (lasted, ended) = (next.runtime().now() - began, self.client.session());
                    self.client = next;
                    if sessions.allows_another(lasted, ended.timeout) {
                        continue;
                    } else if !self.status.borrow().was_there {
                        return self.publish(false, Some(ClientError::ConnectionLoss));
                    }
                    // The servers know this node's requests, so something else ends the sessions.
                    RETRY_DELAY_MIN
                }
                ClientError::Server(ErrorCode::Unimplemented) => return,
                _ if is_throttled(error) => THROTTLE_DELAY,
                ClientError::Server(ErrorCode::NotReadOnly) if outlives_session => RETRY_DELAY_MIN,
                // The cause may pass, as a wrong ACL or a full quota does.
                ClientError::Server(_) | ClientError::UnknownCode(_) | ClientError::Recipe(_)
                    if self.status.borrow().was_there =>
                {
                    self.delay = (self.delay * 2).min(RETRY_DELAY_MAX);
                    self.delay
                }
                ClientError::Server(_)
                | ClientError::UnknownCode(_)
                | ClientError::ConnectionLoss
                | ClientError::SessionExpired
                | ClientError::AuthFailed
                | ClientError::Closed
                | ClientError::TooManyRequests { .. }
                | ClientError::TooLong { .. }
                | ClientError::Path(_)
                | ClientError::Recipe(_) => return,
            };
            let runtime = self.client.runtime();
            runtime.timeout(delay, dropped(&mut self.data)).await;
        }
    }

    async fn keep(&mut self) -> End {
        let client = self.client.repeating_reads();
        let prepared = async {
            // A sync confirms a session with a quorum, and needs no read permission.
            client.sync("/").await.map_err(|error| error.cause)?;
            self.acl.get(&client).await
        };
        let acl = tokio::select! {
            biased;
            () = dropped(&mut self.data) => return End::Dropped,
            acl = prepared => match acl {
                Ok(acl) => acl,
                Err(error) => return End::Failed(error),
            },
        };
        let data = self.data.borrow_and_update().clone();
        let presence = Presence::new(&self.path, data, acl, client.session().id);
        let mut presence = presence.or_older(self.accepted.take());
        if self.acl.given().is_none() {
            presence = presence.until_deleted();
        }
        let mut recipe = RecipeHandle::start(&self.client, presence, Presence::leave);
        // Read all under one lock: the recipe may finish on another thread in between.
        let state_of = |it: &Presence| (it.seat(), it.last_refusal(), it.is_over());
        let mut known = (Seat::Missing, None, false);
        loop {
            let change = move |it: &Presence| Some(state_of(it)).filter(|it| *it != known);
            tokio::select! {
                biased;
                // First, so that a caller who keeps setting data cannot hide a failure.
                state = recipe.until(change) => match state {
                    Some(state) => known = state,
                    None => return End::Dropped,
                },
                changed = self.data.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    let data = self.data.borrow_and_update().clone();
                    recipe.update(|presence| presence.set_data(data));
                }
            }
            match known {
                (seat, _, true) => {
                    self.accepted = recipe.inspect(|it| it.accepted().map(<[u8]>::to_vec));
                    return if let Seat::Failed(error) = seat {
                        End::Failed(error)
                    } else {
                        End::Deleted
                    };
                }
                (Seat::Present, refusal, _) => {
                    self.delay = RETRY_DELAY_MIN;
                    self.publish(true, refusal);
                }
                (Seat::Occupied, ..) => {
                    self.publish(false, Some(ClientError::Server(ErrorCode::NodeExists)));
                }
                _ => self.status.send_modify(|status| status.is_there = false),
            }
        }
        if !self.status.is_closed() {
            recipe.finish(Presence::leave).await;
        }
        End::Dropped
    }

    fn publish(&self, is_there: bool, failure: Option<ClientError>) {
        self.status.send_modify(|status| {
            (status.is_there, status.failure) = (is_there, failure);
            status.was_there |= is_there;
        });
    }
}

async fn dropped(data: &mut watch::Receiver<Vec<u8>>) {
    while data.changed().await.is_ok() {}
}

const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
