//! Prepares the ClickHouse Keeper extensions. Source: `docs/formats/client-extensions.md`.
//! Recursive deletes are rate-limited by a budget of node visits.

use super::{Preparation, check_version, is_built_in, parent_of, validate_path};
use crate::Restriction;
use crate::node::NO_NODE;
use crate::path::split;
use crate::pending::NodeState;
use crate::restriction::{DELETED_BYTES_MAX, THROTTLED_NODES_MAX};
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::{CreateOp, ErrorCode, KeeperOp, KeeperTxn, Perms, Stat, Txn};

/// The most path bytes that one request may visit, plus [`VISIT_BYTES`] per path. This is twice
/// what it may delete.
const VISITED_BYTES_MAX: usize = 16 << 20;
pub(super) const VISIT_BYTES: usize = 32;

impl Preparation<'_> {
    /// Charges a rejected request's visits to the budget. It writes nothing to the log, so nothing
    /// else would throttle the client. Collecting a path costs about as much as counting four
    /// nodes.
    pub(super) fn charge_rejection(&mut self) {
        self.pending
            .charge_visits(self.visited_bytes / VISIT_BYTES * 4);
    }

    pub(super) fn keeper(&mut self, op: &KeeperOp<'_>) -> Result<Txn, ErrorCode> {
        let txn = match op {
            KeeperOp::CheckNotExists { path, version } => {
                self.check_not_exists(path.as_deref(), *version)
            }
            KeeperOp::CheckStat {
                path,
                version,
                stat,
            } => self.check_stat(path.as_deref(), *version, stat),
            KeeperOp::TryDelete { path, version } => self.try_delete(path.as_deref(), *version),
            KeeperOp::DeleteRecursive { path, nodes_max } => {
                self.delete_recursive(path.as_deref(), *nodes_max)
            }
        };
        txn.map(Txn::Keeper)
    }

    /// Like a create, but succeeds without a change if the node exists.
    pub(super) fn create_if_not_exists(&mut self, op: &CreateOp<'_>) -> Result<Txn, ErrorCode> {
        let txn = match self.create_txn(op) {
            Ok(txn) => KeeperTxn::Create(txn),
            Err(ErrorCode::NodeExists) => {
                let path = op.path.as_deref().expect("a null path has another error");
                KeeperTxn::Exists {
                    path: Box::from(path),
                }
            }
            Err(code) => return Err(code),
        };
        Ok(Txn::Keeper(txn))
    }

    fn check_not_exists(
        &mut self,
        path: Option<&str>,
        version: i32,
    ) -> Result<KeeperTxn, ErrorCode> {
        self.check_session()?;
        let path = validate_path(path)?;
        if let Some(node) = self.lookup(path) {
            self.check_permission(&node.acl, Perms::READ)?;
            let is_any = version == -1;
            zk_types::mutant!("keeper-check-misses-any-version", is_any = false);
            if is_any || version == node.version {
                return Err(ErrorCode::NodeExists);
            }
        }
        Ok(KeeperTxn::CheckNotExists {
            path: Box::from(path),
            version,
        })
    }

    fn check_stat(
        &mut self,
        path: Option<&str>,
        version: i32,
        expected: &Stat,
    ) -> Result<KeeperTxn, ErrorCode> {
        self.check_session()?;
        let path = validate_path(path)?;
        let node = self.lookup(path).ok_or(ErrorCode::NoNode)?;
        self.check_permission(&node.acl, Perms::READ)?;
        check_version(version, node.version)?;
        if !node.stat().is(expected) {
            return Err(ErrorCode::BadVersion);
        }
        Ok(KeeperTxn::CheckStat {
            path: Box::from(path),
            version,
        })
    }

    fn try_delete(&mut self, path: Option<&str>, version: i32) -> Result<KeeperTxn, ErrorCode> {
        let path = path.ok_or(ErrorCode::MarshallingError)?;
        let deletes = match self.delete(Some(path), version) {
            Ok(_) => true,
            Err(ErrorCode::NoNode | ErrorCode::BadVersion | ErrorCode::NotEmpty) => false,
            Err(code) => return Err(code),
        };
        Ok(KeeperTxn::TryDelete {
            path: Box::from(path),
            deletes,
        })
    }

    /// Requires DELETE on the parent of every deleted node, as separate deletes would.
    fn delete_recursive(
        &mut self,
        path: Option<&str>,
        nodes_max: u32,
    ) -> Result<KeeperTxn, ErrorCode> {
        let path = path.ok_or(ErrorCode::MarshallingError)?;
        self.check_session()?;
        let parent_path = parent_of(path)?;
        if is_built_in(path) {
            return Err(ErrorCode::BadArguments);
        }
        let mut paths = Vec::new();
        if let Some(parent) = self.lookup(parent_path) {
            self.check_permission(&parent.acl, Perms::DELETE)?;
            if self.lookup(path).is_some() {
                let mut exceeds_request = false;
                let found = self.subtree(path, nodes_max, &mut exceeds_request);
                paths = found.map_err(|code| match exceeds_request {
                    true => code,
                    false => self.restrict(code, Restriction::RecursiveDelete),
                })?;
            }
        }
        for path in &paths {
            let node = self.lookup(path).expect("it was just found");
            if node.children > 0 {
                self.check_permission(&node.acl, Perms::DELETE)?;
            }
            self.authorize_quota_change(path)?;
        }
        for path in &paths {
            let (parent_path, parent, node) = self.with_parent(path);
            self.note_deletion(parent_path, parent, path, &node);
        }
        Ok(KeeperTxn::DeleteRecursive { paths })
    }

    pub(super) fn with_parent<'s>(&self, path: &'s str) -> (&'s str, NodeState, NodeState) {
        let parent_path = split(path).expect("the root is never deleted").0;
        let parent = self.lookup(parent_path).expect("a node has a parent");
        let node = self.lookup(path).expect("a node is deleted once");
        (parent_path, parent, node)
    }

    /// The paths at and below `root`, including pending changes, children before parents. Every
    /// visit is charged. `exceeds_request` is set if it fails at the client's own `nodes_max`.
    fn subtree(
        &mut self,
        root: &str,
        nodes_max: u32,
        exceeds_request: &mut bool,
    ) -> Result<Vec<Box<str>>, ErrorCode> {
        let requested = usize::try_from(nodes_max).unwrap_or(usize::MAX).max(1);
        let mut nodes_max = requested;
        if !self.pending.may_visit(0) {
            nodes_max = nodes_max.min(THROTTLED_NODES_MAX);
        }
        let mut found: BTreeSet<String> = BTreeSet::new();
        let mut bytes = self.deleted_bytes;
        let mut add = |path: String| {
            bytes += path.len();
            found.insert(path);
            if found.len() > nodes_max || bytes > DELETED_BYTES_MAX {
                *exceeds_request = found.len() > requested;
                Err(ErrorCode::NotEmpty)
            } else {
                Ok(bytes)
            }
        };
        let mut total = add(String::from(root))?;
        let below = format!("{root}/");
        let mut changed = Vec::new();
        for path in self.pending.changed_below(&below) {
            charge(&mut self.visited_bytes, path)?;
            changed.push(path.clone());
        }
        for path in changed {
            if self.lookup(&path).is_some() && self.tree.find(&path).is_none() {
                total = add(String::from(&*path))?;
            }
        }
        if let Some(index) = self.tree.find(root) {
            let mut at = self.tree.nodes[index].first_child;
            while at != NO_NODE {
                let path = self.tree.path_of(at);
                charge(&mut self.visited_bytes, &path)?;
                if self.lookup(&path).is_some() {
                    total = add(path)?;
                }
                at = self.tree.next_in_preorder(at, index);
            }
        }
        self.deleted_bytes = total;
        Ok(found
            .into_iter()
            .rev()
            .map(String::into_boxed_str)
            .collect())
    }
}

/// Charges one visit. Nodes with a pending deletion count too, because a multi could repeatedly
/// delete and recreate the root of a large subtree.
fn charge(visited_bytes: &mut usize, path: &str) -> Result<(), ErrorCode> {
    *visited_bytes += path.len() + VISIT_BYTES;
    if *visited_bytes > VISITED_BYTES_MAX {
        return Err(ErrorCode::NotEmpty);
    }
    Ok(())
}
