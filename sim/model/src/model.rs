//! A reference model of the tree, with its state at every zxid. It is written from
//! `client-protocol.md` §4.1 and §6, and covers the requests that the workloads send.

mod expect;
mod paths;
mod quota;
#[cfg(test)]
mod tests;

pub use self::expect::Writer;
use self::paths::{Paths, Touched};
pub use self::quota::{Excess, QUOTAS, quota_of};
use crate::acl::{Acl, Caller};
use crate::txn::{Change, Created, Mortality};
use crate::wire::WireStat;
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// Error codes that the model gives.
pub mod code {
    pub const LATER_OPERATION: i32 = -2;
    pub const MARSHALLING: i32 = -5;
    pub const UNIMPLEMENTED: i32 = -6;
    pub const BAD_ARGUMENTS: i32 = -8;
    pub const NO_NODE: i32 = -101;
    pub(crate) const NO_AUTH: i32 = -102;
    pub const BAD_VERSION: i32 = -103;
    pub(crate) const NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
    pub(crate) const NODE_EXISTS: i32 = -110;
    pub(crate) const NOT_EMPTY: i32 = -111;
    pub const SESSION_EXPIRED: i32 = -112;
    pub(crate) const INVALID_ACL: i32 = -114;
    pub const AUTH_FAILED: i32 = -115;
    pub const SESSION_MOVED: i32 = -118;
    pub const NOT_READ_ONLY: i32 = -119;
    pub(crate) const EPHEMERAL_ON_LOCAL_SESSION: i32 = -120;
    pub const AUTH_REQUIRED: i32 = -124;
    pub const QUOTA_EXCEEDED: i32 = -125;
    pub const THROTTLED: i32 = -127;
}

/// The built-in nodes, which are never deleted.
const BUILT_IN: [&str; 4] = ["/", "/zookeeper", CONFIG, "/zookeeper/quota"];

/// The session of a restore, which sets versions and counters to those of a backup.
const RESTORE_SESSION: i64 = 0;

/// The znode that lists the members.
pub const CONFIG: &str = "/zookeeper/config";

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Node {
    pub data: Option<Rc<[u8]>>,
    pub czxid: u64,
    pub mzxid: u64,
    pub pzxid: u64,
    pub ctime: i64,
    pub mtime: i64,
    pub version: i32,
    /// How many children were ever created.
    pub creations: i32,
    pub aversion: i32,
    pub owner: i64,
    pub acl: Acl,
    pub mortality: Mortality,
    pub children: i32,
}

impl Node {
    pub fn stat(&self) -> WireStat {
        let children = self.children;
        WireStat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: self.creations.wrapping_mul(2).wrapping_sub(children),
            aversion: self.aversion,
            owner: self.owner,
            data_length: i32::try_from(self.data.as_ref().map_or(0, |data| data.len()))
                .expect("small data"),
            children,
            pzxid: self.pzxid,
        }
    }

    fn with_data(&self, data: Option<Rc<[u8]>>, zxid: u64, time: i64) -> Node {
        Node {
            data,
            version: next_version(self.version),
            mzxid: zxid,
            mtime: time,
            ..self.clone()
        }
    }

    fn with_child_added(&self, zxid: u64) -> Node {
        Node {
            creations: self.creations.wrapping_add(1),
            children: self.children + 1,
            pzxid: zxid,
            ..self.clone()
        }
    }

    fn with_child_removed(&self, zxid: u64) -> Node {
        Node {
            children: self.children - 1,
            pzxid: zxid,
            ..self.clone()
        }
    }

    fn with_acl(&self, acl: Acl, aversion: i32) -> Node {
        Node {
            acl,
            aversion,
            ..self.clone()
        }
    }

    /// Fails unless the caller has one of the permissions.
    pub fn allows(&self, perms: i32, caller: &Caller) -> Result<(), i32> {
        let is_allowed = self.acl.allows(perms, caller);
        is_allowed.ok_or(code::NO_AUTH)
    }

    /// Whether the leader may delete it at this wall-clock time, provided that it has no children.
    pub fn is_due(&self, now_ms: i64, never_used_ms: Option<i64>) -> bool {
        let is_older = |ms| now_ms.saturating_sub(self.mtime) > ms;
        match self.mortality {
            Mortality::Never => false,
            Mortality::Emptied => self.creations > 0 || never_used_ms.is_some_and(is_older),
            Mortality::After(ttl_ms) => is_older(ttl_ms),
        }
    }
}

/// The reply to a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Created {
        path: SmolStr,
        stat: Option<WireStat>,
    },
    Stat(WireStat),
    Void,
    /// A result per operation; a failed operation fails all operations.
    Multi(Vec<Result<Answer, i32>>),
    Error(i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EffectKind {
    Created,
    Deleted,
    Changed,
}

/// A change of one node, with the ACLs that decide who is notified of it.
#[derive(Clone, Debug)]
pub struct Effect {
    pub path: SmolStr,
    pub kind: EffectKind,
    pub acl: Acl,
    /// `None` if the parent's children do not change.
    pub parent_acl: Option<Acl>,
}

/// The state on which all servers agree, now and at earlier zxids.
#[derive(Clone, Debug)]
pub struct Model {
    paths: Paths,
    /// By session: its ephemeral nodes.
    owned: BTreeMap<i64, BTreeSet<SmolStr>>,
    /// Open sessions and their timeouts.
    pub sessions: BTreeMap<i64, i32>,
    /// The zxids at which the number of open sessions changed, and that number.
    session_counts: Vec<(u64, usize)>,
    pub closed: BTreeSet<i64>,
    /// The age at which a container that never had a child may be deleted.
    pub never_used_ms: Option<i64>,
    /// The effects of the transaction that is being applied.
    effects: Vec<Effect>,
}

/// Why a transaction cannot follow from the previous state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impossible(pub String);

impl Model {
    /// The state before any transaction. The root's version and child counter start at `root_age`,
    /// to test overflow.
    pub fn new(root_age: i32) -> Self {
        let mut model = Model {
            paths: Paths::default(),
            owned: BTreeMap::new(),
            sessions: BTreeMap::new(),
            session_counts: vec![(0, 0)],
            closed: BTreeSet::new(),
            never_used_ms: None,
            effects: Vec::new(),
        };
        for path in BUILT_IN {
            let is_child = |child: &&&str| split(child).is_some_and(|(parent, _)| parent == path);
            let children = BUILT_IN.iter().filter(is_child).count();
            let age = if path == "/" { root_age } else { 0 };
            let node = Node {
                data: Some(Rc::from([])),
                version: age,
                creations: age,
                children: i32::try_from(children).expect("few"),
                ..Node::default()
            };
            let created: Result<(), Impossible> =
                model.paths.change(path, 0, &[], |_| Ok(Some(node)));
            created.expect("nothing is there");
        }
        model
    }

    pub fn node(&self, path: &str) -> Option<&Node> {
        self.paths.last(path)
    }

    /// The node at a path as of `zxid`.
    pub fn node_at(&self, path: &str, zxid: u64) -> Option<&Node> {
        self.paths.at(path, zxid)
    }

    /// The nodes as of `zxid` whose paths start with `prefix` and are longer than it, in no
    /// particular order.
    pub fn within(&self, prefix: String, zxid: u64) -> impl Iterator<Item = (&str, &Node)> {
        self.paths.within(prefix, zxid)
    }

    pub fn count(&self) -> usize {
        self.paths.count()
    }

    /// The nodes with their paths, sorted.
    pub fn nodes(&self) -> Vec<(&str, &Node)> {
        self.paths.nodes()
    }

    /// When the node at a path was created, deleted or changed, ascending.
    pub fn changes_of(&self, path: &str) -> &[u64] {
        self.paths.changes_of(path)
    }

    /// The zxids at which a path's children changed or it was deleted, ascending.
    pub fn changes_below(&self, path: &str) -> &[u64] {
        self.paths.changes_below(path)
    }

    /// Applies a transaction, and returns its effects on nodes, in order.
    pub fn apply(
        &mut self,
        session: i64,
        zxid: u64,
        time: i64,
        change: &Change,
    ) -> Result<Vec<Effect>, Impossible> {
        self.apply_part(session, zxid, time, change)?;
        if let Change::CreateSession { .. } | Change::CloseSession { .. } = change {
            self.session_counts.push((zxid, self.sessions.len()));
        }
        Ok(std::mem::take(&mut self.effects))
    }

    /// How many sessions are open as of `zxid`.
    pub fn sessions_at(&self, zxid: u64) -> usize {
        let later = self.session_counts.partition_point(|(at, _)| *at <= zxid);
        self.session_counts[later - 1].1
    }

    /// Records an effect on a node. The node must still exist, because its ACL is recorded too.
    fn record_effect(&mut self, path: &str, kind: EffectKind) -> Result<(), Impossible> {
        let parent = split(path).filter(|_| kind != EffectKind::Changed);
        let parent = parent.and_then(|(parent, _)| self.node(parent));
        self.effects.push(Effect {
            path: path.into(),
            kind,
            acl: existing(self.node(path), path)?.acl.clone(),
            parent_acl: parent.map(|parent| parent.acl.clone()),
        });
        Ok(())
    }

    fn apply_part(
        &mut self,
        session: i64,
        zxid: u64,
        time: i64,
        change: &Change,
    ) -> Result<(), Impossible> {
        match change {
            Change::CreateSession { timeout_ms } => {
                if self.closed.contains(&session)
                    || self.sessions.insert(session, *timeout_ms).is_some()
                {
                    return Err(Impossible(format!("session {session:#x} begins twice")));
                }
            }
            Change::CloseSession { paths } => self.close(session, zxid, paths)?,
            Change::Create(created) => self.create(session, zxid, time, created)?,
            Change::Delete { path } => self.delete(zxid, path)?,
            Change::SetData {
                path,
                data,
                version,
            } => {
                self.record_effect(path, EffectKind::Changed)?;
                self.paths.change(path, zxid, &[Touched::Itself], |node| {
                    let node = existing(node, path)?.with_data(data.clone(), zxid, time);
                    if node.version != *version && session != RESTORE_SESSION {
                        return Err(Impossible(format!("{path} jumps to version {version}")));
                    }
                    let version = *version;
                    Ok(Some(Node { version, ..node }))
                })?;
            }
            Change::SetAcl { path, acl, version } => {
                self.paths.change(path, zxid, &[], |node| {
                    Ok(Some(existing(node, path)?.with_acl(acl.clone(), *version)))
                })?;
            }
            Change::Reap { path } => {
                if !existing(self.node(path), path)?.is_due(time, self.never_used_ms) {
                    return Err(Impossible(format!("{path} is deleted before it is due")));
                }
                self.delete(zxid, path)?;
            }
            Change::Members { data } => {
                self.record_effect(CONFIG, EffectKind::Changed)?;
                let changed = |node: Option<&Node>| {
                    let node = existing(node, CONFIG)?.with_data(Some(data.clone()), zxid, time);
                    Ok(Some(Node {
                        version: -1,
                        ..node
                    }))
                };
                self.paths
                    .change(CONFIG, zxid, &[Touched::Itself], changed)?;
            }
            Change::Check | Change::Error(_) => {}
            Change::Multi(parts) => {
                if !parts.iter().any(|part| matches!(part, Change::Error(_))) {
                    for part in parts {
                        self.apply_part(session, zxid, time, part)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn create(
        &mut self,
        session: i64,
        zxid: u64,
        time: i64,
        created: &Created,
    ) -> Result<(), Impossible> {
        let path = &created.path;
        if created.owner != 0 && !self.sessions.contains_key(&created.owner) {
            return Err(Impossible(format!(
                "{path} is owned by a session that is not open"
            )));
        }
        let (parent, _) = split(path).ok_or_else(|| Impossible("creates /".to_owned()))?;
        self.paths
            .change(parent, zxid, &[Touched::Children], |parent_node| {
                let mut parent_node = existing(parent_node, parent)?.with_child_added(zxid);
                if parent_node.owner != 0 {
                    return Err(Impossible(format!(
                        "{path} is created below an ephemeral node"
                    )));
                }
                if session == RESTORE_SESSION {
                    // A restore may move the counter forwards, but never back. −1 means that it
                    // gives no value.
                    let before = parent_node.creations.wrapping_sub(1);
                    parent_node.creations = match created.parent_cversion {
                        -1 => parent_node.creations,
                        stated if stated.wrapping_sub(before) > 0 => stated,
                        _ => before,
                    };
                } else if parent_node.creations != created.parent_cversion {
                    let counter = created.parent_cversion;
                    return Err(Impossible(format!(
                        "{path} sets its parent's counter to {counter}"
                    )));
                }
                Ok(Some(parent_node))
            })?;
        self.paths.change(path, zxid, &[Touched::Itself], |node| {
            if node.is_some() {
                return Err(Impossible(format!("{path} is created though it exists")));
            }
            Ok(Some(new_node(zxid, time, created)))
        })?;
        self.record_effect(path, EffectKind::Created)?;
        if created.owner != 0 {
            let owned = self.owned.entry(created.owner).or_default();
            owned.insert(path.clone());
        }
        Ok(())
    }

    fn delete(&mut self, zxid: u64, path: &str) -> Result<(), Impossible> {
        let (parent, _) = split(path).ok_or_else(|| Impossible("deletes /".to_owned()))?;
        self.record_effect(path, EffectKind::Deleted)?;
        let mut owner = 0;
        let both = [Touched::Itself, Touched::Children];
        self.paths.change(path, zxid, &both, |node| {
            let node = existing(node, path)?;
            if node.children != 0 {
                return Err(Impossible(format!(
                    "{path} is deleted though it has children"
                )));
            }
            owner = node.owner;
            Ok(None)
        })?;
        if let Some(owned) = self.owned.get_mut(&owner) {
            owned.remove(path);
        }
        self.paths
            .change(parent, zxid, &[Touched::Children], |parent_node| {
                Ok(Some(
                    existing(parent_node, parent)?.with_child_removed(zxid),
                ))
            })
    }

    fn close(&mut self, session: i64, zxid: u64, paths: &[SmolStr]) -> Result<(), Impossible> {
        if self.closed.contains(&session) && paths.is_empty() {
            // A client may close its session while it expires. The second close changes nothing.
            return Ok(());
        }
        if self.sessions.remove(&session).is_none() {
            return Err(Impossible(format!(
                "session {session:#x} is closed though not open"
            )));
        }
        self.closed.insert(session);
        let expected = self.owned.remove(&session).unwrap_or_default();
        if !expected.iter().eq(paths.iter().collect::<BTreeSet<_>>()) {
            return Err(Impossible(format!(
                "session {session:#x} owns [{}], but its end deletes [{}]",
                Vec::from_iter(expected).join(", "),
                paths.join(", ")
            )));
        }
        paths.iter().try_for_each(|path| self.delete(zxid, path))
    }
}

fn existing<'n>(node: Option<&'n Node>, path: &str) -> Result<&'n Node, Impossible> {
    node.ok_or_else(|| Impossible(format!("{path} does not exist")))
}

fn new_node(zxid: u64, time: i64, created: &Created) -> Node {
    Node {
        data: created.data.clone(),
        czxid: zxid,
        mzxid: zxid,
        pzxid: zxid,
        ctime: time,
        mtime: time,
        owner: created.owner,
        acl: created.acl.clone(),
        mortality: created.mortality,
        ..Node::default()
    }
}

/// Skips −1, which means "any version" in a request.
fn next_version(version: i32) -> i32 {
    match version {
        -2 => 0,
        version => version.wrapping_add(1),
    }
}

/// Whether a node can have this path.
pub fn is_valid_path(path: &str) -> bool {
    let is_name = |name| !matches!(name, "" | "." | "..");
    let names = path.strip_prefix('/');
    path == "/" || names.is_some_and(|names| names.split('/').all(is_name))
}

/// The parent's path and the name; `None` for the root.
pub fn split(path: &str) -> Option<(&str, &str)> {
    if path == "/" {
        return None;
    }
    match path.rsplit_once('/')? {
        ("", name) => Some(("/", name)),
        parts => Some(parts),
    }
}
