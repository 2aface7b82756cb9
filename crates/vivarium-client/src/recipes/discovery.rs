//! Services and their instances, in the format of Curator's `ServiceDiscovery`.

use super::CachedTree;
use super::kept_node::KeptNode;
use super::{ends_session, named_child, token};
use crate::client::values::ValueError;
use crate::{Client, Error, runtime};
use client_core::ClientError;
use recipes::child;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::UNIX_EPOCH;
use zk_types::{Acl, ErrorCode};

/// The services below a path. Programs that use Curator's `ServiceDiscovery` with the same base
/// path and its `JsonInstanceSerializer` see the same services. After the session has expired,
/// reads and registrations go on in another session.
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
}

/// An instance of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Instance<P = Value> {
    /// The name of the service.
    pub name: String,
    /// A name that is unique among the instances of the service.
    pub id: String,
    /// A host name or an IP address.
    #[serde(default)]
    pub address: Option<String>,
    /// Its port.
    #[serde(default)]
    pub port: Option<u16>,
    /// Its port for TLS.
    #[serde(default)]
    pub ssl_port: Option<u16>,
    /// Application data. Java programs can read an object only if it has an `@class` member.
    #[serde(default = "nothing")]
    pub payload: Option<P>,
    /// When it was registered, in milliseconds since 1970.
    #[serde(default, rename = "registrationTimeUTC")]
    pub registration_time: i64,
    /// `DYNAMIC` for an instance whose node disappears with the program.
    #[serde(default = "dynamic")]
    pub service_type: String,
    /// Curator's URI template for the instance.
    #[serde(default)]
    pub uri_spec: Option<Value>,
    /// Whether the instance takes requests.
    #[serde(default = "enabled")]
    pub enabled: bool,
}

impl Instance {
    /// An instance with a random ID, and the current time as its registration time.
    pub fn new(name: &str, address: &str, port: u16) -> Instance {
        Instance {
            name: name.to_owned(),
            id: token(),
            address: Some(address.to_owned()),
            port: Some(port),
            ssl_port: None,
            payload: None,
            registration_time: wall_ms(),
            service_type: dynamic(),
            uri_spec: None,
            enabled: true,
        }
    }

    /// The same instance with a payload.
    #[must_use]
    pub fn with_payload<P>(self, payload: P) -> Instance<P> {
        Instance {
            name: self.name,
            id: self.id,
            address: self.address,
            port: self.port,
            ssl_port: self.ssl_port,
            payload: Some(payload),
            registration_time: self.registration_time,
            service_type: self.service_type,
            uri_spec: self.uri_spec,
            enabled: self.enabled,
        }
    }
}

fn nothing<P>() -> Option<P> {
    None
}

fn wall_ms() -> i64 {
    let since_1970 = runtime::system_time().duration_since(UNIX_EPOCH);
    let millis = since_1970.unwrap_or_default().as_millis();
    i64::try_from(millis).unwrap_or(i64::MAX)
}

fn dynamic() -> String {
    "DYNAMIC".to_owned()
}

fn enabled() -> bool {
    true
}

impl Discovery {
    /// The services below `path`.
    pub fn new(client: &Client, path: &str) -> Discovery {
        Discovery {
            client: Arc::new(Mutex::new(client.repeating_reads())),
            path: path.to_owned(),
        }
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
        let node = KeptNode::create(&client, &path, &data, &Acl::open()).await?;
        Ok(Registration { node, path })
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

    /// The instances of a service, by id.
    ///
    /// # Errors
    /// See [`ValueError`].
    pub async fn instances<P: DeserializeOwned>(
        &self,
        service: &str,
    ) -> Result<Vec<Instance<P>>, ValueError> {
        let cache = self.watch_service(service).await?;
        instances(&cache, &child(&self.path, service))
    }

    /// Waits until a service's instances differ from `known`, and returns them.
    ///
    /// # Errors
    /// See [`ValueError`].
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
                Err(error) if ends_session(error.cause) => {
                    cache = self.watch_service(service).await?;
                }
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
        loop {
            let client = self.client().clone();
            match read(client.clone()).await {
                Err(error) if ends_session(error.cause) => {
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

fn instances<P: DeserializeOwned>(
    cache: &CachedTree,
    service: &str,
) -> Result<Vec<Instance<P>>, ValueError> {
    let nodes = cache
        .nodes()
        .into_iter()
        .filter(|(path, _)| path != service);
    let instances = nodes.map(|(path, node)| {
        let instance = serde_json::from_slice(&node.data);
        instance.map_err(|source| ValueError::Json { path, source })
    });
    instances.collect()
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
pub struct Registration {
    node: KeptNode,
    path: String,
}

impl Registration {
    /// Replaces the data of the instance. Its name and id stay.
    ///
    /// # Errors
    /// If the payload cannot be serialized, or the registration has ended for good. The write
    /// happens later, so only [`Registration::failure`] reports its refusal.
    pub fn update<P: Serialize>(&self, instance: &Instance<P>) -> Result<(), ValueError> {
        self.node.set_data(&to_json(&self.path, instance)?);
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
