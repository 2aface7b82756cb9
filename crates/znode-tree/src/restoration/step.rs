//! The steps of a restore, as they travel to the leader.

use crate::node::{kind_of_owner, owner_of_kind};
use alloc::boxed::Box;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};
use zk_types::{Acl, Bytes, NodeKind, Zxid};

/// One operation of a restore.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RestoreStep {
    /// Delete the node with this path, which the backup lacks. A node with children stays.
    Delete(Box<str>),
    /// Create or update a node to match the backup.
    Put(RestoredNode),
    /// Changes no node. The backup ends at this zxid, and the leader must assign only higher ones.
    ContinueAfter(Zxid),
}

/// A node of a backup.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredNode {
    pub(crate) path: Box<str>,
    pub(super) data: Option<Blob>,
    pub(crate) acl: Arc<[Acl]>,
    /// The kind, as Apache encodes it.
    pub(super) owner: i64,
    pub(crate) version: i32,
    pub(crate) aversion: i32,
    /// The sequence counter to set before the backup's children are created.
    pub(crate) created: i32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Blob(#[serde(with = "zk_types::blob")] pub(super) Bytes);

impl RestoredNode {
    pub(crate) fn data(&self) -> Option<&Bytes> {
        self.data.as_ref().map(|Blob(bytes)| bytes)
    }

    pub(crate) fn kind(&self) -> NodeKind {
        kind_of_owner(self.owner)
    }
}

impl RestoreStep {
    /// How many epochs [`RestoreStep::ContinueAfter`] skips: more than the lost ensemble can have
    /// begun after its backup. `refound` must skip more.
    pub const EPOCHS_SKIPPED: u32 = 10_000;

    /// The step that makes an empty, persistent node.
    pub(super) fn empty(path: &str, acl: &[Acl]) -> RestoreStep {
        RestoreStep::Put(RestoredNode {
            path: Box::from(path),
            data: Some(Blob(Bytes::from(&[][..]))),
            acl: acl.into(),
            owner: owner_of_kind(NodeKind::Persistent),
            version: 0,
            aversion: 0,
            created: 0,
        })
    }

    /// About how many bytes the step takes in a transaction.
    pub fn bytes(&self) -> usize {
        STEP_BYTES
            + match self {
                RestoreStep::Delete(path) => path.len(),
                RestoreStep::ContinueAfter(_) => 0,
                RestoreStep::Put(node) => {
                    let acl = node.acl.iter().map(|acl| acl.scheme.len() + acl.id.len());
                    node.path.len() + node.data().map_or(0, |it| it.len()) + acl.sum::<usize>()
                }
            }
    }
}

const STEP_BYTES: usize = 64;
