//! Computes the steps that restore a backup, incrementally, while the live tree keeps changing.

mod marker;
mod step;

pub use step::{RestoreStep, RestoredNode};

use crate::Tree;
use crate::listing::Walk;
use crate::node::{NO_NODE, Node, NodeIndex, ROOT, has_overflowed_before, is_later};
use crate::path::{is_within, moved, or_root, split};
use crate::tree::quota::is_stats_node;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use marker::MARKERS;
use step::Blob;
use zk_types::{ErrorCode, Identity, NodeKind, ZnodePath, Zxid};

/// How many nodes a restore creates, changes and deletes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestoreCounts {
    /// Nodes that only the backup has.
    pub created: usize,
    /// Nodes whose data, ACL, versions or kind differ from the backup.
    pub changed: usize,
    /// Nodes that the backup lacks.
    pub deleted: usize,
}

/// Compares a running tree with a backup, at and below one path.
///
/// Ephemeral nodes of the backup are left out, because their sessions have ended. Ephemeral nodes of living
/// sessions stay, with their ancestors.
#[derive(Clone, Debug)]
pub struct Restoration {
    backup: Tree,
    /// The subtree's path in the backup. `target` is its path in the live tree.
    root: String,
    target: String,
    /// The subtree of the backup that is not restored.
    skipped: &'static str,
    /// The ancestors of the running tree's ephemeral nodes.
    pinned: BTreeSet<Box<str>>,
    counts: RestoreCounts,
    /// See [`Restoration::position`].
    nodes_done: usize,
    nodes_total: usize,
    /// For each backup node, the number of its children that are not restored, unless that is zero.
    omitted_children: BTreeMap<NodeIndex, u32>,
    phase: Phase,
    steps: Vec<RestoreStep>,
    bytes: usize,
}

#[derive(Clone, Debug)]
enum Phase {
    /// Walks the live tree, and collects the paths that the backup lacks, parents first.
    FindExtra(Option<Walk>, Vec<Box<str>>),
    /// Deletes these nodes, the last one first.
    DeleteExtra(Vec<Box<str>>),
    /// Compares the next node of the backup.
    Compare(NodeIndex),
    Done,
}

impl Restoration {
    /// Starts to restore the subtree at `root`.
    ///
    /// # Errors
    /// `NoNode` when the backup has no such node, or the node is ephemeral.
    pub fn new(backup: Tree, root: &str) -> Result<Restoration, ErrorCode> {
        let index = backup.find(root).ok_or(ErrorCode::NoNode)?;
        if is_ephemeral(&backup.nodes[index]) || is_within(root, MARKERS) {
            return Err(ErrorCode::NoNode);
        }
        let mut omitted_children = BTreeMap::new();
        for session in backup.sessions_with_ephemerals() {
            backup.ephemerals_of(session, "", &mut |path| {
                let owned = backup.find(path).expect("it is listed");
                *omitted_children
                    .entry(backup.nodes[owned].parent)
                    .or_default() += 1;
            });
        }
        if let Some(markers) = backup.find(MARKERS)
            && !is_ephemeral(&backup.nodes[markers])
        {
            *omitted_children
                .entry(backup.nodes[markers].parent)
                .or_default() += 1;
        }
        let mut nodes = 1;
        backup.walk_below(index, &mut |_| nodes += 1);
        Ok(Restoration {
            backup,
            root: String::from(root),
            target: String::from(root),
            skipped: MARKERS,
            pinned: BTreeSet::new(),
            counts: RestoreCounts::default(),
            nodes_done: 0,
            nodes_total: nodes,
            omitted_children,
            phase: Phase::FindExtra(None, Vec::new()),
            steps: Vec::new(),
            bytes: 0,
        })
    }

    /// Restores the subtree at `target` instead of its own path. Missing ancestors are created empty. A copy of the
    /// root leaves out `/zookeeper`.
    ///
    /// # Errors
    /// `BadArguments` if `target` is invalid, the root, or within `/zookeeper`.
    pub fn to(mut self, target: &str) -> Result<Restoration, ErrorCode> {
        if ZnodePath::validate(target).is_err() || target == "/" || is_within(target, SYSTEM) {
            return Err(ErrorCode::BadArguments);
        }
        if self.root == "/" && self.skipped != SYSTEM {
            self.skipped = SYSTEM;
            *self.omitted_children.entry(ROOT).or_default() += 1;
        }
        self.target = String::from(target);
        Ok(self)
    }

    /// The last transaction in the backup.
    pub fn backup_zxid(&self) -> Zxid {
        self.backup.last_zxid()
    }

    /// The effect of the steps found so far.
    pub fn counts(&self) -> RestoreCounts {
        self.counts
    }

    /// How many nodes are done, and of how many. The total grows as nodes to delete are found.
    pub fn position(&self) -> (usize, usize) {
        (self.nodes_done, self.nodes_total)
    }

    /// Whether every step was found.
    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Done)
    }

    /// Bytes of the steps that were found and not taken; see [`RestoreStep::bytes`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The steps that were found since the last call, in their order.
    pub fn take(&mut self) -> Vec<RestoreStep> {
        self.bytes = 0;
        core::mem::take(&mut self.steps)
    }

    /// Compares about `nodes_max` more nodes. Stops early after about 1 MiB of steps, so that the caller can bound the
    /// size of its transactions.
    pub fn look(&mut self, live: &Tree, nodes_max: usize) {
        let bytes_max = self.bytes.saturating_add(BATCH_BYTES);
        match &mut self.phase {
            Phase::FindExtra(walk, extra) => {
                let superuser = [Identity {
                    scheme: String::from("super"),
                    id: String::new(),
                }];
                let cursor = walk
                    .take()
                    .map_or_else(|| live.begin_walk(&self.target, &superuser), Ok);
                if let Ok(mut cursor) = cursor {
                    let backup = &self.backup;
                    live.go_on_walking(&mut cursor, &superuser, nodes_max, &mut |path| {
                        let source = moved(path, &self.target, &self.root);
                        let found = backup.find(&source);
                        let is_restored = found.is_some_and(|at| !is_ephemeral(&backup.nodes[at]))
                            && !is_within(&source, self.skipped);
                        if live
                            .find(path)
                            .is_some_and(|at| is_ephemeral(&live.nodes[at]))
                        {
                            pin_ancestors(path, &mut self.pinned);
                        } else if !is_restored && !is_within(path, MARKERS) {
                            extra.push(Box::from(path));
                            self.nodes_total += 1;
                        }
                        true
                    });
                    if !cursor.is_over() {
                        *walk = Some(cursor);
                        return;
                    }
                }
                let extra = core::mem::take(extra);
                self.phase = Phase::DeleteExtra(extra);
            }
            Phase::DeleteExtra(extra) => {
                let mut extra = core::mem::take(extra);
                for _ in 0..nodes_max {
                    let Some(path) = extra.pop() else { break };
                    // A pinned node still gets its step, because the session may end first.
                    self.counts.deleted += usize::from(!self.pinned.contains(&path));
                    self.nodes_done += 1;
                    self.push(RestoreStep::Delete(path));
                    if self.bytes >= bytes_max {
                        break;
                    }
                }
                if !extra.is_empty() {
                    self.phase = Phase::DeleteExtra(extra);
                    return;
                }
                if self.root == self.target {
                    self.restore_ancestors(live);
                } else {
                    self.create_ancestors(live);
                }
                let root = self.backup.find(&self.root).expect("checked in new");
                self.phase = Phase::Compare(root);
            }
            Phase::Compare(at) => {
                let root = self.backup.find(&self.root).expect("checked in new");
                let mut at = *at;
                for _ in 0..nodes_max {
                    self.restore_node(live, at);
                    self.nodes_done += 1;
                    at = self.backup.next_in_preorder(at, root);
                    if at == NO_NODE {
                        self.phase = Phase::Done;
                        return;
                    }
                    if self.bytes >= bytes_max {
                        break;
                    }
                }
                self.phase = Phase::Compare(at);
            }
            Phase::Done => {}
        }
    }

    fn push(&mut self, step: RestoreStep) {
        self.bytes += step.bytes();
        self.steps.push(step);
    }

    /// Restores the subtree's missing ancestors.
    fn restore_ancestors(&mut self, live: &Tree) {
        let mut missing = Vec::new();
        let mut path = &*self.root;
        while let Some((parent, _)) = split(path) {
            path = or_root(parent);
            if live.find(path).is_some() {
                break;
            }
            missing.push(self.backup.find(path).expect("a node has a parent"));
        }
        for at in missing.into_iter().rev() {
            // Only one child is restored. The others must still count, or their sequential names would be reused.
            let others = self.backup.nodes[at].children.saturating_sub(1);
            let others = zk_types::mutant!("restore-reuses-sequential-names", others, 0);
            self.omitted_children.insert(at, others);
            self.restore_node(live, at);
        }
    }

    /// Creates the missing ancestors of a copy. They get the ACL of the nearest node above them.
    fn create_ancestors(&mut self, live: &Tree) {
        let target = self.target.clone();
        let mut acl = live.acl_of("/").expect("the root cannot be deleted");
        for (end, _) in target.match_indices('/').skip(1) {
            if let Some(present) = live.acl_of(&target[..end]) {
                acl = present;
            } else {
                self.counts.created += 1;
                self.push(RestoreStep::empty(&target[..end], acl));
            }
        }
    }

    /// Adds the step for a node that differs.
    fn restore_node(&mut self, live: &Tree, at: NodeIndex) {
        let node = &self.backup.nodes[at];
        let source = self.backup.path_of(at);
        let path = moved(&source, &self.root, &self.target);
        if is_ephemeral(node) || is_within(&source, self.skipped) || path == CONFIG {
            return;
        }
        let acl = self.backup.acls.get(node.acl);
        let present = live.find(&path).map(|at| &live.nodes[at]);
        // Each child that the restore creates increments the sequence counter, so start lower by the number of missing children.
        let wanted = node.children - self.omitted_children.get(&at).copied().unwrap_or(0);
        let missing = wanted.saturating_sub(present.map_or(0, |present| present.children));
        let missing = i32::try_from(missing).unwrap_or(i32::MAX);
        let created = node.cversion.wrapping_sub(missing);
        match present {
            Some(present) if is_stats_node(&path) || is_ephemeral(present) => return,
            Some(present) => {
                let is_same = present.data == node.data
                    && (present.version, present.aversion) == (node.version, node.aversion)
                    && live.acls.get(present.acl) == acl
                    && present.kind() == node.kind();
                let is_behind = is_later(created, present.cversion)
                    || has_overflowed_before(created, present.cversion);
                if is_same && !is_behind {
                    return;
                }
                self.counts.changed += usize::from(!is_same);
            }
            None => self.counts.created += 1,
        }
        let step = RestoreStep::Put(RestoredNode {
            path: Box::from(path),
            data: node.data.clone().map(Blob),
            acl: acl.to_vec(),
            owner: node.owner,
            version: node.version,
            aversion: node.aversion,
            created,
        });
        self.push(step);
    }
}

fn pin_ancestors(mut path: &str, pinned: &mut BTreeSet<Box<str>>) {
    while let Some((parent, _)) = split(path)
        && pinned.insert(Box::from(parent))
    {
        path = parent;
    }
}

/// [`Restoration::look`] returns after producing this many bytes of steps.
const BATCH_BYTES: usize = 1 << 20;

/// The subtree that belongs to the servers.
const SYSTEM: &str = "/zookeeper";

/// The ensemble's membership, which is never restored.
const CONFIG: &str = "/zookeeper/config";

fn is_ephemeral(node: &Node) -> bool {
    matches!(node.kind(), NodeKind::Ephemeral(_))
}
