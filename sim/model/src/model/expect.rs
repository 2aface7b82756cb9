//! Predicts the transaction and the reply that a write request must produce in a given state of the
//! model.

use super::{
    Answer, BUILT_IN, Model, Node, code, is_valid_path, new_node, next_version, quota, split,
};
use crate::acl::{Acl, Caller, perms};
use crate::keeper::KeeperWrite;
use crate::model::quota::Usage;
use crate::txn::{Change, Created, Mortality};
use crate::wire::Request;
use sim_script::policy::DATA_REPLY_BYTES;
use smol_str::{SmolStr, format_smolstr};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The sender of a write, and the zxid and time of its transaction.
#[derive(Clone, Copy, Debug)]
pub struct Writer<'c> {
    pub session: i64,
    pub caller: &'c Caller,
    /// A local session cannot own ephemeral nodes.
    pub is_local: bool,
    pub has_quotas: bool,
    pub zxid: u64,
    pub time: i64,
}

impl<'c> Writer<'c> {
    /// A global session.
    pub fn new(session: i64, caller: &'c Caller, zxid: u64, time: i64) -> Self {
        Writer {
            session,
            caller,
            is_local: false,
            has_quotas: caller.policy.enforces_quotas,
            zxid,
            time,
        }
    }
}

impl Model {
    /// Predicts the transaction and the reply for a write in the latest state, without changing the
    /// model.
    pub fn expect(&self, writer: Writer<'_>, request: &Request) -> (Change, Answer) {
        self.expect_at(u64::MAX, writer, request)
    }

    /// Like [`Self::expect`], in the state at the zxid `as_of`.
    pub fn expect_at(&self, as_of: u64, writer: Writer<'_>, request: &Request) -> (Change, Answer) {
        let outcome = self.overlay(as_of, writer).execute(request);
        outcome.unwrap_or_else(|code| (Change::Error(code), Answer::Error(code)))
    }

    /// The nodes that a write would change in the state at the zxid `as_of`, or `None` if it would
    /// fail.
    pub fn changes_at(
        &self,
        as_of: u64,
        writer: Writer<'_>,
        request: &Request,
    ) -> Option<BTreeMap<SmolStr, Option<Node>>> {
        let mut overlay = self.overlay(as_of, writer);
        let (change, _) = overlay.execute(request).ok()?;
        (!matches!(change, Change::Error(_))).then_some(overlay.changed)
    }

    fn overlay<'m>(&'m self, as_of: u64, writer: Writer<'m>) -> Overlay<'m> {
        Overlay {
            model: self,
            as_of,
            writer,
            changed: BTreeMap::new(),
        }
    }
}

type Outcome = Result<(Change, Answer), i32>;

/// The model at the zxid `as_of`, overlaid with the changes of one request. `None` marks a deleted
/// node.
struct Overlay<'m> {
    model: &'m Model,
    as_of: u64,
    writer: Writer<'m>,
    changed: BTreeMap<SmolStr, Option<Node>>,
}

impl Overlay<'_> {
    fn get(&self, path: &str) -> Option<&Node> {
        match self.changed.get(path) {
            Some(node) => node.as_ref(),
            None => self.model.node_at(path, self.as_of),
        }
    }

    /// The node, if the writer has the permission on it.
    fn permitted(&self, perm: i32, path: &str) -> Result<&Node, i32> {
        let node = self.get(path).ok_or(code::NO_NODE)?;
        node.allows(perm, self.writer.caller).map(|()| node)
    }

    /// Checks that the writer has ADMIN on a quota's target, or on its nearest existing ancestor.
    fn administers(&self, target: Option<&str>) -> Result<(), i32> {
        let mut paths = std::iter::successors(target, |path| Some(split(path)?.0));
        let nearest = paths.find_map(|path| self.get(path));
        nearest.map_or(Ok(()), |node| node.allows(perms::ADMIN, self.writer.caller))
    }

    /// The descendants of `root`, parents first.
    fn descendants(&self, root: &str) -> BTreeMap<&str, &Node> {
        let prefix = format!("{root}/");
        let changed = self.changed.keys().map(SmolStr::as_str);
        let changed = changed.filter(|path| path.starts_with(&prefix));
        let before = self.model.within(prefix.clone(), self.as_of);
        let paths = before.map(|(path, _)| path).chain(changed);
        let nodes = paths.filter_map(|path| Some((path, self.get(path)?)));
        nodes.collect()
    }

    fn put(&mut self, path: &str, node: Option<Node>) {
        self.changed.insert(path.into(), node);
    }

    fn execute(&mut self, request: &Request) -> Outcome {
        match request {
            Request::Create { .. } => self.create(request),
            Request::SetAcl { path, acl, version } => self.set_acl(path, acl, *version),
            Request::Delete { path, version } => self.delete(path, *version),
            Request::SetData {
                path,
                data,
                version,
            } => self.set_data(path, data.as_ref(), *version),
            Request::Check { path, version } => {
                check_version(*version, self.permitted(perms::READ, valid(path)?)?.version)?;
                Ok((Change::Check, Answer::Void))
            }
            Request::Keeper(write) => self.keeper(write),
            Request::Multi(parts) => self.multi(parts),
            Request::CloseSession => {
                let owned = self.model.owned.get(&self.writer.session);
                let paths = owned.into_iter().flatten().cloned().collect();
                Ok((Change::CloseSession { paths }, Answer::Void))
            }
            Request::Exists { .. }
            | Request::GetData { .. }
            | Request::GetChildren { .. }
            | Request::Sync
            | Request::Ping
            | Request::SetWatches(_)
            | Request::AddWatch { .. }
            | Request::Query(_)
            | Request::Login(_)
            | Request::Other(_) => unreachable!("only writes are expected to change anything"),
        }
    }

    fn create(&mut self, request: &Request) -> Outcome {
        let Request::Create {
            path,
            data,
            acl,
            flags,
            with_stat,
            may_exist,
            ttl_ms,
        } = request
        else {
            unreachable!("callers create")
        };
        let Writer { zxid, time, .. } = self.writer;
        // `flags` is ZooKeeper's `CreateMode`, in which 4 is a container, and 5 and 6 have a TTL.
        let is_ephemeral = matches!(flags, 1 | 3);
        let is_sequential = matches!(flags, 2 | 3 | 6);
        let mortality = match flags {
            0..4 => Mortality::Never,
            4 => Mortality::Emptied,
            5 | 6 if *ttl_ms > 0 => Mortality::After(*ttl_ms),
            _ => return Err(code::BAD_ARGUMENTS),
        };
        if self.writer.is_local && is_ephemeral {
            return Err(code::EPHEMERAL_ON_LOCAL_SESSION);
        }
        let parent = parent_of(path)?;
        let acl = acl.stored(self.writer.caller)?;
        let parent_node = self.permitted(perms::CREATE, parent)?;
        if is_sequential && (*may_exist || parent_node.creations < 0) {
            return Err(code::BAD_ARGUMENTS);
        }
        let path = if is_sequential {
            format_smolstr!("{path}{:010}", parent_node.creations)
        } else {
            path.clone()
        };
        let is_marker = valid(&path)?
            .strip_prefix("/zookeeper/restoring")
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        if is_marker && !self.writer.caller.has_scheme("super") {
            return Err(code::NO_AUTH);
        }
        self.administers(quota::target(parent))?;
        let is_open = matches!(flags, 0 | 2)
            && (acl.entries().iter()).any(|(bits, id)| *bits == perms::ALL && id.scheme == "world");
        self.administers(quota::target(&path).or(quota::mirrored(&path).filter(|_| !is_open)))?;
        match self.get(&path) {
            Some(_) if *may_exist => {
                return Ok((Change::Check, Answer::Created { path, stat: None }));
            }
            Some(_) => return Err(code::NODE_EXISTS),
            None if parent_node.owner != 0 => return Err(code::NO_CHILDREN_FOR_EPHEMERALS),
            None => self.check_size(data.as_ref())?,
        }
        self.check_quota(&path, [1, quota::length(data.as_ref())])?;
        let parent_node = parent_node.with_child_added(zxid);
        let created = Created {
            path: path.clone(),
            data: data.clone(),
            acl,
            owner: if is_ephemeral { self.writer.session } else { 0 },
            parent_cversion: parent_node.creations,
            mortality,
        };
        let node = new_node(zxid, time, &created);
        let stat = with_stat.then(|| node.stat());
        self.put(parent, Some(parent_node));
        self.put(&path, Some(node));
        Ok((Change::Create(created), Answer::Created { path, stat }))
    }

    fn set_data(&mut self, path: &str, data: Option<&Rc<[u8]>>, version: i32) -> Outcome {
        let node = self.permitted(perms::WRITE, valid(path)?)?;
        self.administers(quota::target(path))?;
        self.check_size(data)?;
        let growth = quota::length(data) - quota::length(node.data.as_ref());
        self.check_quota(path, [0, growth])?;
        check_version(version, node.version)?;
        let node = node.with_data(data.cloned(), self.writer.zxid, self.writer.time);
        let change = Change::SetData {
            path: path.into(),
            data: data.cloned(),
            version: node.version,
        };
        let answer = Answer::Stat(node.stat());
        self.put(path, Some(node));
        Ok((change, answer))
    }

    fn delete(&mut self, path: &str, version: i32) -> Outcome {
        if BUILT_IN.contains(&path) {
            return Err(code::BAD_ARGUMENTS);
        }
        let parent = parent_of(path)?;
        let parent_node = self.permitted(perms::DELETE, parent)?;
        let node = self.get(path).ok_or(code::NO_NODE)?;
        self.administers(quota::target(path))?;
        check_version(version, node.version)?;
        if node.children != 0 {
            return Err(code::NOT_EMPTY);
        }
        self.put(
            parent,
            Some(parent_node.with_child_removed(self.writer.zxid)),
        );
        self.put(path, None);
        Ok((Change::Delete { path: path.into() }, Answer::Void))
    }

    fn set_acl(&mut self, path: &str, acl: &Acl, version: i32) -> Outcome {
        valid(path)?;
        let acl = acl.stored(self.writer.caller)?;
        let node = self.permitted(perms::ADMIN, path)?;
        let root = (path == quota::QUOTAS).then_some("/");
        self.administers(quota::target(path).or(quota::mirrored(path)).or(root))?;
        check_version(version, node.aversion)?;
        let version = next_version(node.aversion);
        // Servers write the usage into a quota's stats node, which changes its length.
        let usage = self.model.usage_node(path, self.as_of);
        let shown = usage.as_ref().unwrap_or(node);
        let answer = Answer::Stat(shown.with_acl(acl.clone(), version).stat());
        let node = node.with_acl(acl.clone(), version);
        self.put(path, Some(node));
        let path = path.into();
        Ok((Change::SetAcl { path, acl, version }, answer))
    }

    /// Executes a write that only ClickHouse Keeper's protocol has.
    fn keeper(&mut self, write: &KeeperWrite) -> Outcome {
        match write {
            KeeperWrite::Guard(guard) => {
                guard.check(self.get(valid(&guard.path)?), self.writer.caller)?;
                Ok((Change::Check, Answer::Void))
            }
            KeeperWrite::TryDelete { path, version } => match self.delete(path, *version) {
                Err(code::NO_NODE | code::BAD_VERSION | code::NOT_EMPTY) => {
                    Ok((Change::Check, Answer::Void))
                }
                outcome => outcome,
            },
            KeeperWrite::DeleteRecursive { path, nodes_max } => {
                let deletions = self.delete_recursive(path, *nodes_max)?;
                Ok((Change::Multi(deletions), Answer::Void))
            }
        }
    }

    fn delete_recursive(&mut self, root: &str, nodes_max: i32) -> Result<Vec<Change>, i32> {
        if BUILT_IN.contains(&root) {
            return Err(code::BAD_ARGUMENTS);
        }
        if let Some(parent_node) = self.get(parent_of(root)?) {
            parent_node.allows(perms::DELETE, self.writer.caller)?;
        }
        if self.get(root).is_none() {
            return Ok(Vec::new());
        }
        let paths = self.descendants(root).into_keys().rev().chain([root]);
        let paths: Vec<SmolStr> = paths.map(SmolStr::new).collect();
        if paths.len() > nodes_max.cast_unsigned().max(1) as usize {
            return Err(code::NOT_EMPTY);
        }
        let delete = |path: &SmolStr| Ok(self.delete(path, -1)?.0);
        paths.iter().map(delete).collect()
    }

    fn multi(&mut self, parts: &[Request]) -> Outcome {
        if !self.writer.caller.knows_keeper && parts.iter().any(Request::is_keeper_only) {
            return Err(code::MARSHALLING);
        }
        let mut changes = Vec::new();
        let mut answers = Vec::new();
        for (index, part) in parts.iter().enumerate() {
            match self.execute(part) {
                Ok((change, answer)) => {
                    changes.push(change);
                    answers.push(Ok(answer));
                }
                Err(code) => {
                    let mut results = vec![Err(0); index];
                    results.push(Err(code));
                    results.resize(parts.len(), Err(code::LATER_OPERATION));
                    return Ok((Change::Error(code), Answer::Multi(results)));
                }
            }
        }
        Ok((Change::Multi(changes), Answer::Multi(answers)))
    }

    fn check_size(&self, data: Option<&Rc<[u8]>>) -> Result<(), i32> {
        match (data, self.writer.caller.policy.frame_bytes_max) {
            (Some(data), Some(limit)) if data.len() + DATA_REPLY_BYTES > limit => {
                Err(code::BAD_ARGUMENTS)
            }
            _ => Ok(()),
        }
    }

    fn check_quota(&self, path: &str, change: Usage) -> Result<(), i32> {
        if !self.writer.has_quotas {
            return Ok(());
        }
        let mut ancestors = std::iter::successors(Some(path), |path| Some(split(path)?.0));
        let quota = ancestors.find_map(|root| Some((root, self.get(&quota::limits_path(root)?)?)));
        let Some((root, limits)) = quota else {
            return Ok(());
        };
        let used = || quota::usage(self.descendants(root).into_values().chain(self.get(root)));
        quota::check(limits, used, change)
    }
}

fn valid(path: &str) -> Result<&str, i32> {
    is_valid_path(path)
        .then_some(path)
        .ok_or(code::BAD_ARGUMENTS)
}

/// The root counts as its own parent: a creation of it finds that it exists.
fn parent_of(path: &str) -> Result<&str, i32> {
    match split(path) {
        Some((parent, _)) => Ok(parent),
        None => valid(path),
    }
}

fn check_version(expected: i32, version: i32) -> Result<(), i32> {
    (expected == -1 || expected == version).ok_or(code::BAD_VERSION)
}
