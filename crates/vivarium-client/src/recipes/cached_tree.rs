//! A local cache of a subtree.

use super::failed;
use super::task::RecipeHandle;
use crate::{Client, Error};
use client_core::ClientError;
use recipes::{Cache, CachedNode};
use std::fmt;
use zk_types::ErrorCode;

/// A local copy of a node and its descendants, which is kept up to date. Reading it sends no
/// request.
///
/// After its session has expired, the cache goes on in the next session, as a
/// [`KeptNode`](super::KeptNode) does. While it reconnects, it serves its last data. Once its client
/// is closed or a request fails for good, every method returns that error.
///
/// A node that the client may not read gives `NoAuth`, as do the paths below it, and the rest of the
/// copy still works. No watch reports a change of an ACL, or a new node that the client may not
/// read, so the copy learns of those only at the next reconnect.
///
/// ```no_run
/// use vivarium_client::{ClientError, recipes::CachedTree};
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::Error> {
/// let mut settings = CachedTree::open(client, "/app/settings").await?;
/// loop {
///     if let Some(colour) = settings.get("/app/settings/colour")? {
///         println!("the colour is {}", String::from_utf8_lossy(&colour.data));
///     }
///     match settings.changed().await {
///         Err(error) if error.cause == ClientError::SessionExpired => println!("reconnecting"),
///         changed => changed?,
///     }
/// }
/// # }
/// ```
#[must_use = "the cache and its watch end when this is dropped"]
pub struct CachedTree {
    recipe: RecipeHandle<Cache>,
    client: Client,
    path: String,
    /// The counts that were last reported to the caller.
    seen: u64,
    expiries: u64,
}

impl CachedTree {
    /// A copy of `path` and its descendants. The node need not exist.
    ///
    /// # Errors
    /// When the session ends before the copy is made, or a request is refused. Servers before Apache
    /// ZooKeeper 3.6 do not know the watch: that gives `Unimplemented`, or `ConnectionLoss` if they
    /// only disconnect.
    pub async fn open(client: &Client, path: &str) -> Result<CachedTree, Error> {
        CachedTree::to_depth(client, path, usize::MAX).await
    }

    /// A copy of one node.
    ///
    /// # Errors
    /// As [`CachedTree::open`].
    pub async fn node(client: &Client, path: &str) -> Result<CachedTree, Error> {
        CachedTree::to_depth(client, path, 0).await
    }

    /// A copy of a node and its children.
    ///
    /// # Errors
    /// As [`CachedTree::open`].
    pub async fn children(client: &Client, path: &str) -> Result<CachedTree, Error> {
        CachedTree::to_depth(client, path, 1).await
    }

    async fn to_depth(client: &Client, path: &str, depth: usize) -> Result<CachedTree, Error> {
        let cache = Cache::new(path, depth);
        let mut tree = CachedTree {
            recipe: RecipeHandle::start_following(client, cache, Cache::resumed, Cache::close),
            client: client.clone(),
            path: path.to_owned(),
            seen: 0,
            expiries: 0,
        };
        let complete = |cache: &Cache| match cache.failure() {
            None => cache.settled_changes().map(Ok),
            Some(error) => Some(Err(error)),
        };
        let complete = tree.recipe.until(complete).await;
        let complete = complete.unwrap_or(Err(ClientError::Closed));
        tree.seen = complete.map_err(|cause| failed("cache", path, cause))?;
        Ok(tree)
    }

    /// A node of the copy, or `None` if it does not exist.
    ///
    /// # Errors
    /// When the path is outside the copy, or the client may not read it. Also when the copy is no
    /// longer updated, because the client is closed or a request has failed.
    pub fn get(&self, path: &str) -> Result<Option<CachedNode>, Error> {
        self.read(path, |cache| Ok(cache.get(path)?.cloned()))
    }

    /// The nodes of the copy with their paths, in the order of the paths. It lacks the
    /// [unreadable](CachedTree::unreadable) branches.
    ///
    /// # Errors
    /// As [`CachedTree::get`] for the copy's root.
    pub fn nodes(&self) -> Result<Vec<(String, CachedNode)>, Error> {
        self.read(&self.path, owned_nodes)
    }

    /// The paths of the nodes that exist, but that the client may not read.
    pub fn unreadable(&self) -> Vec<String> {
        (self.recipe).inspect(|cache| cache.unreadable().map(str::to_owned).collect())
    }

    /// As [`CachedTree::nodes`], but fails if a node is unreadable.
    pub(super) fn every_node(&self) -> Result<Vec<(String, CachedNode)>, Error> {
        let read = |cache: &Cache| match cache.unreadable().next() {
            Some(path) => Err(failed(
                "cache",
                path,
                ClientError::Server(ErrorCode::NoAuth),
            )),
            None => owned_nodes(cache).map_err(|cause| failed("cache", &self.path, cause)),
        };
        self.read(&self.path, |cache| Ok(read(cache)))?
    }

    fn read<T>(
        &self,
        path: &str,
        read: impl FnOnce(&Cache) -> Result<T, ClientError>,
    ) -> Result<T, Error> {
        // The task learns of a close a moment later than the caller, and never of its runtime's end.
        let closed = self.recipe.has_ended().then_some(ClientError::Closed);
        let end = self.client.final_error().or(closed);
        let result = self
            .recipe
            .inspect(read)
            .and_then(|it| end.map_or(Ok(it), Err));
        result.map_err(|cause| failed("cache", path, cause))
    }

    /// Waits until a node of the copy has changed since the last call of this method, or since the
    /// copy was made.
    ///
    /// # Errors
    /// [`ClientError::SessionExpired`], once for each session that has expired; the cache goes on.
    /// Any other error is final: the copy is no longer updated.
    pub async fn changed(&mut self) -> Result<(), Error> {
        let changed = |cache: &Cache| match cache.failure().or(self.client.final_error()) {
            _ if cache.expiries() > self.expiries => Some(Err(ClientError::SessionExpired)),
            Some(error) => Some(Err(error)),
            None => cache.settled_changes().filter(|it| *it > self.seen).map(Ok),
        };
        let changed = self.recipe.until(changed).await;
        let changed = changed.unwrap_or(Err(ClientError::Closed));
        self.expiries += u64::from(changed == Err(ClientError::SessionExpired));
        self.seen = changed.map_err(|cause| failed("cache", &self.path, cause))?;
        Ok(())
    }
}

fn owned_nodes(cache: &Cache) -> Result<Vec<(String, CachedNode)>, ClientError> {
    let owned = |(path, node): (&str, &CachedNode)| (path.to_owned(), node.clone());
    Ok(cache.nodes()?.map(owned).collect())
}

impl fmt::Debug for CachedTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self.read(&self.path, |cache| Ok(cache.nodes()?.count()));
        f.debug_struct("CachedTree")
            .field("path", &self.path)
            .field("nodes", &nodes)
            .finish()
    }
}
