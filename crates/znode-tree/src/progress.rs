//! Applies a transaction one node at a time, so that a large one need not block its thread.

use crate::tree::fetch::BATCH;
use crate::{Applied, Change, Tree};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::slice;
use zk_types::{KeeperTxn, Txn, TxnHeader, mutant};

/// How far [`Tree::apply_step`] has got in a transaction. The default is its start.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The results of the finished parts, without their paths.
    results: Vec<Applied<'static>>,
    /// The nodes that the current part has deleted.
    deleted: usize,
}

impl Progress {
    /// Whether a transaction of this type can take more than one step.
    #[inline]
    pub fn is_needed_for(txn: &Txn) -> bool {
        matches!(txn, Txn::Multi(_)) || deleted_paths(txn).is_some()
    }

    /// The result that [`Tree::apply`] would have returned.
    ///
    /// # Panics
    /// If the transaction has steps left.
    pub fn finish(self, txn: &Txn) -> Applied<'_> {
        let mut results: Vec<Applied<'_>> = self.results;
        assert_eq!(results.len(), parts_of(txn).len(), "all parts are applied");
        for (result, part) in results.iter_mut().zip(parts_of(txn)) {
            if let Applied::Created { path, .. } = result
                && let Txn::Create(create) | Txn::Keeper(KeeperTxn::Create(create)) = part
            {
                *path = &create.path;
            }
        }
        if let Txn::Multi(_) = txn {
            Applied::Multi(results)
        } else {
            results.remove(0)
        }
    }
}

/// Applying a transaction in steps.
#[doc(hidden)]
impl Tree {
    /// Like [`Tree::apply`], but changes at most one node and its parent. Returns whether the
    /// transaction is complete. Until then, do not serve reads, prepare requests or begin a
    /// snapshot.
    ///
    /// # Panics
    /// As [`Tree::apply`], and for a multi within a multi.
    pub fn apply_step(
        &mut self,
        header: &TxnHeader,
        txn: &Txn,
        progress: &mut Progress,
        changed: &mut dyn FnMut(Change<'_>),
    ) -> bool {
        let parts = parts_of(txn);
        if progress.results.is_empty() && progress.deleted == 0 {
            self.advance(header.zxid);
            progress.results.reserve_exact(parts.len());
        }
        let Some(part) = parts.get(progress.results.len()) else {
            return true;
        };
        let deleted = deleted_paths(part);
        if let Some(paths) = deleted.filter(|_| progress.deleted.is_multiple_of(BATCH)) {
            self.fetch(
                paths[progress.deleted..]
                    .iter()
                    .take(BATCH)
                    .map(|path| path.as_bytes()),
            );
        }
        let result = match deleted.map(|paths| paths.get(progress.deleted)) {
            Some(Some(path)) => {
                self.delete(header, path, changed);
                progress.deleted += 1;
                return false;
            }
            Some(None) => Applied::Done,
            None => without_path(&self.apply_part(header, part, changed)),
        };
        progress.deleted = 0;
        progress.results.push(result);
        progress.results.len() == parts.len()
    }
}

fn parts_of(txn: &Txn) -> &[Txn] {
    if let Txn::Multi(parts) = txn {
        parts
    } else {
        slice::from_ref(txn)
    }
}

#[inline]
pub(crate) fn deleted_paths(txn: &Txn) -> Option<&[Box<str>]> {
    if let Txn::CloseSession { paths } = txn {
        mutant!(
            "ephemeral-kept-after-expiry",
            paths = &paths[..paths.len().saturating_sub(1)]
        );
        Some(paths)
    } else if let Txn::Keeper(KeeperTxn::DeleteRecursive { paths }) = txn {
        Some(paths)
    } else {
        None
    }
}

fn without_path(applied: &Applied<'_>) -> Applied<'static> {
    match *applied {
        Applied::Done => Applied::Done,
        Applied::Created {
            stat, with_stat, ..
        } => Applied::Created {
            path: "",
            stat,
            with_stat,
        },
        Applied::DataSet(stat) => Applied::DataSet(stat),
        Applied::AclSet(stat) => Applied::AclSet(stat),
        Applied::Error(code) => Applied::Error(code),
        Applied::Multi(_) => unreachable!("a multi cannot contain another"),
    }
}
