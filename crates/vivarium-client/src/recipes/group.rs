//! Group membership.

use super::acl::RecipeAcl;
use super::cached_tree::CachedTree;
use super::kept_node::{KeptNode, Lifetime};
use super::{failed, named_child};
use crate::{Client, Error};
use zk_types::{Acl, Perms};

/// A group of programs. A member belongs to it until the member leaves or its session ends.
///
/// [`Group::members`] also lists the members of kazoo's `Party` and Curator's `GroupMember` at the
/// same path. A member `a` has the znode `a__party__`, so kazoo counts it, and Curator lists it
/// under that longer name. kazoo identifies members by their data, and does not see Curator's.
///
/// ```no_run
/// use vivarium_client::recipes::Group;
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::Error> {
/// let service = Group::new(client, "/services/search");
/// let _membership = service.join("host-7", b"10.0.0.7:8080").await?;
/// for instance in service.members().await? {
///     println!("{} is at {}", instance.name, String::from_utf8_lossy(&instance.data));
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Group {
    client: Client,
    path: String,
    acl: RecipeAcl,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Member {
    /// The member's name.
    pub name: String,
    /// The data that the member joined with.
    pub data: Vec<u8>,
}

impl Group {
    /// The group at `path`.
    pub fn new(client: &Client, path: &str) -> Group {
        Group {
            client: client.clone(),
            path: path.to_owned(),
            acl: RecipeAcl::new(client, path).needing(Perms::CREATE | Perms::READ),
        }
    }

    /// Sets the ACL of the group's znodes, in place of the [inherited](crate#acls) one.
    #[must_use]
    pub fn acl(mut self, acl: &[Acl]) -> Group {
        self.acl.set(acl);
        self
    }

    /// Makes this session a member. If an earlier session still has the name, such as that of the
    /// same program before a crash, this waits until that session has expired. If this session
    /// has it, the data is replaced, and if one of the two leaves, the other joins again.
    ///
    /// # Errors
    /// When the name has a slash, the session ends, or a request is refused.
    pub async fn join(&self, name: &str, data: &[u8]) -> Result<Membership, Error> {
        let path = named_child("join", &self.path, &format!("{name}{SUFFIX}"))?;
        let node = KeptNode::keep(&self.client, &path, data, &self.acl, Lifetime::Session).await;
        let node = node.map_err(|cause| failed("join", &path, cause))?;
        Ok(Membership { node })
    }

    /// The members, by name. Like any read, this may lag behind what other clients have done, unless
    /// it follows a [`Client::sync`].
    ///
    /// # Errors
    /// As [`CachedTree::open`], and `NoAuth` if the client may not read the group or a member.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        let cache = CachedTree::children(&self.client, &self.path).await?;
        members(&cache, &self.path)
    }

    /// Waits until the members differ from `known`, and returns them.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn members_but(&self, known: &[Member]) -> Result<Vec<Member>, Error> {
        let mut cache = CachedTree::children(&self.client, &self.path).await?;
        loop {
            let members = members(&cache, &self.path)?;
            if members != known {
                return Ok(members);
            }
            cache.changed().await?;
        }
    }
}

fn members(cache: &CachedTree, group: &str) -> Result<Vec<Member>, Error> {
    let nodes = cache.every_node()?.into_iter();
    let members = nodes.filter_map(|(path, node)| {
        let (_, name) = path.rsplit_once('/').filter(|_| path != group)?;
        Some(Member {
            name: name.trim_suffix(SUFFIX).to_owned(),
            data: node.data,
        })
    });
    Ok(members.collect())
}

/// A session's membership of a group. Dropping it leaves the group.
#[derive(Debug)]
#[must_use = "the member leaves the group when this is dropped"]
pub struct Membership {
    node: KeptNode,
}

impl Membership {
    /// Why this session is not a member at present; see [`KeptNode::failure`].
    pub fn failure(&self) -> Option<Error> {
        self.node.failure()
    }

    /// Leaves the group, and waits until that is done or the session has ended.
    pub async fn leave(self) {
        self.node.delete().await;
    }
}

/// The suffix by which kazoo recognises the nodes of members.
const SUFFIX: &str = "__party__";
