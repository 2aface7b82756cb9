//! Services and their instances, in the format of Curator's `ServiceDiscovery`.

mod instance;

pub use self::instance::Instance;

use super::CachedTree;
use super::acl::RecipeAcl;
use super::kept_node::{KeptNode, Lifetime};
use super::{ends_session, failed, named_child};
use crate::client::values::ValueError;
use crate::{Client, Error};
use client_core::ClientError;
use recipes::child;
use recipes::retries::SessionLimit;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::sync::{Arc, Mutex, MutexGuard};
use zk_types::{Acl, ErrorCode, Perms};

/// The services below a path. Programs that use Curator's `ServiceDiscovery` with the same base
/// path and its `JsonInstanceSerializer` see the same services. After the session has expired,
/// reads and registrations go on in another session. Closing a [`Client::new_session`] of the
/// expired client ends both for good, so open a job's session with [`Client::open`].
///
/// ```no_run
/// use vivarium_client::recipes::{Discovery, Instance};
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::ValueError> {
/// let services = Discovery::new(client, "/services");
/// let _registration = services.register(&Instance::new("search", "10.0.0.1", 8080)).await?;
/// for instance in services.instances::<serde_json::Value>("search").await? {
///     println!("{:?}:{:?}", instance.address, instance.port);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Discovery {
    /// The latest session that was used.
    client: Arc<Mutex<Client>>,
    path: String,
    given_acl: Option<Vec<Acl>>,
}

impl Discovery {
    /// The services below `path`.
    pub fn new(client: &Client, path: &str) -> Discovery {
        Discovery {
            client: Arc::new(Mutex::new(client.repeating_reads())),
            path: path.to_owned(),
            given_acl: None,
        }
    }

    /// Sets the ACL of the services' znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> Discovery {
        self.given_acl = Some(acl.to_vec());
        self
    }

    /// Registers an instance until the registration is dropped, or the client is closed. It outlasts
    /// sessions. Neither its name nor its ID may be empty or have a slash.
    ///
    /// # Errors
    /// See [`ValueError`].
    pub async fn register<P: Serialize>(
        &self,
        instance: &Instance<P>,
    ) -> Result<Registration, ValueError> {
        let service = named_child("register", &self.path, &instance.name)?;
        let path = named_child("register", &service, &instance.id)?;
        let data = to_json(&path, instance)?;
        let client = self.client().clone();
        let mut acl = RecipeAcl::new(&client, &service).needing(Perms::CREATE | Perms::READ);
        if let Some(given) = &self.given_acl {
            acl.set(given);
        }
        let node = KeptNode::keep(&client, &path, &data, &acl, Lifetime::Client).await;
        Ok(Registration {
            node: node.map_err(|cause| failed("create", &path, cause))?,
            name: instance.name.clone(),
            id: instance.id.clone(),
            path,
        })
    }

    /// The names of the services, in no particular order. A service may have no instance any more.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn services(&self) -> Result<Vec<String>, Error> {
        let list = |client: Client| async move { client.get_children(&self.path).await };
        match self.retry_on_expiry(list).await {
            Ok(children) => Ok(children.names),
            Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// The instances of a service, by id. A znode that holds no instance, or one whose payload is
    /// no `P`, is left out. With `serde_json::Value` as `P`, every payload can be read.
    ///
    /// # Errors
    /// As [`CachedTree::open`], and `NoAuth` if the client may not read the service or an instance.
    /// [`ValueError::Json`] if there are instances, but `P` fits none.
    pub async fn instances<P: DeserializeOwned>(
        &self,
        service: &str,
    ) -> Result<Vec<Instance<P>>, ValueError> {
        let cache = self.watch_service(service).await?;
        instances(&cache, &child(&self.path, service))
    }

    /// Waits until a service's instances differ from `known`, and returns them. It leaves out
    /// the same as [`Discovery::instances`].
    ///
    /// # Errors
    /// As [`Discovery::instances`].
    pub async fn instances_but<P: DeserializeOwned + PartialEq>(
        &self,
        service: &str,
        known: &[Instance<P>],
    ) -> Result<Vec<Instance<P>>, ValueError> {
        let mut cache = self.watch_service(service).await?;
        loop {
            let instances = instances(&cache, &child(&self.path, service))?;
            if instances != known {
                return Ok(instances);
            }
            match cache.changed().await {
                Err(error) if ends_session(error.cause) => {}
                changed => changed?,
            }
        }
    }

    async fn watch_service(&self, service: &str) -> Result<CachedTree, Error> {
        let path = &child(&self.path, service);
        let copy = |client: Client| async move { CachedTree::children(&client, path).await };
        self.retry_on_expiry(copy).await
    }

    /// Runs a read, and retries it in the next session after each expiry.
    async fn retry_on_expiry<T, F>(&self, read: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut sessions = SessionLimit::default();
        loop {
            let client = self.client().clone();
            let began = client.runtime().now();
            match read(client.clone()).await {
                Err(error) if ends_session(error.cause) => {
                    let lasted = client.runtime().now() - began;
                    if !sessions.allows_another(lasted, client.session().timeout) {
                        let cause = ClientError::ConnectionLoss;
                        return Err(Error { cause, ..error });
                    }
                    let cause = ClientError::Closed;
                    *self.client() = client.next_session().ok_or(Error { cause, ..error })?;
                }
                outcome => return outcome,
            }
        }
    }

    fn client(&self) -> MutexGuard<'_, Client> {
        crate::lock(&self.client)
    }
}

/// The readable instances, and the error of one that only has another type of payload.
fn instances<P: DeserializeOwned>(
    cache: &CachedTree,
    service: &str,
) -> Result<Vec<Instance<P>>, ValueError> {
    let (mut instances, mut mismatch) = (Vec::new(), None);
    for (path, node) in cache.every_node()? {
        // Every field has a default, so any object would pass for an instance.
        let outline = serde_json::from_slice::<Instance<IgnoredAny>>(&node.data);
        let is_instance = outline.is_ok_and(|it| !it.id.is_empty() || it.address.is_some());
        if path != service && is_instance {
            match serde_json::from_slice(&node.data) {
                Ok(instance) => instances.push(instance),
                Err(source) => mismatch = Some(ValueError::Json { path, source }),
            }
        }
    }
    match mismatch {
        Some(mismatch) if instances.is_empty() => Err(mismatch),
        _ => Ok(instances),
    }
}

fn to_json<P: Serialize>(path: &str, instance: &Instance<P>) -> Result<Vec<u8>, ValueError> {
    let data = serde_json::to_vec(instance);
    data.map_err(|source| ValueError::Json {
        path: path.to_owned(),
        source,
    })
}

/// A registered instance. Dropping it removes the instance.
#[derive(Debug)]
#[must_use = "the instance is removed when this is dropped"]
pub struct Registration {
    node: KeptNode,
    name: String,
    id: String,
    path: String,
}

impl Registration {
    /// Replaces the data of the instance. Its name and id stay.
    ///
    /// # Errors
    /// If the payload cannot be serialized, or the registration has ended for good. The write
    /// happens later, so only [`Registration::failure`] reports its refusal.
    pub fn update<P: Serialize>(&self, instance: &Instance<P>) -> Result<(), ValueError> {
        let instance = instance.renamed(&self.name, &self.id);
        self.node.set_data(&to_json(&self.path, &instance)?);
        let end = self.failure().filter(|_| self.node.has_ended());
        end.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Why the instance is missing, or lacks its latest data; see [`KeptNode::failure`].
    pub fn failure(&self) -> Option<Error> {
        self.node.failure()
    }

    /// Removes the instance, and waits until that is done or the session has ended.
    pub async fn remove(self) {
        self.node.delete().await;
    }
}
