//! Applies transactions that an Apache ensemble committed. They were not prepared against this
//! tree, so each is checked first.

use crate::adoption::check_path;
use crate::path::{or_root, split};
use crate::{Applied, Change, Misfit, Tree};
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use zk_types::{SessionId, Txn, TxnHeader, WallTime};

/// Following another ensemble.
#[doc(hidden)]
impl Tree {
    /// Applies the next committed transaction of another ensemble, as [`Tree::apply`] does. The end
    /// of a session deletes all its ephemeral nodes, because some releases do not list them.
    ///
    /// # Errors
    /// When the transaction does not fit the tree. Part of a multi may be applied then.
    pub fn follow<'t>(
        &mut self,
        header: &TxnHeader,
        txn: &'t Txn,
        changed: &mut dyn FnMut(Change<'_>),
    ) -> Result<Applied<'t>, Misfit> {
        self.advance(header.zxid);
        if let Txn::Multi(parts) = txn {
            let mut applied = Vec::new();
            for part in parts {
                self.check(part)?;
                applied.push(self.apply_part(header, part, changed));
            }
            return Ok(Applied::Multi(applied));
        }
        if let Txn::CloseSession { paths } = txn {
            for path in self.owned_by(header.session, paths) {
                let delete = Txn::Delete { path };
                if self.check(&delete).is_ok() {
                    self.apply_part(header, &delete, changed);
                }
            }
            return Ok(Applied::Done);
        }
        self.check(txn)?;
        Ok(self.apply_part(header, txn, changed))
    }

    /// Deletes a childless node without a transaction, and without triggering watches.
    pub fn retract(&mut self, path: &str) {
        let delete = Txn::Delete { path: path.into() };
        if self.check(&delete).is_ok() {
            let header = TxnHeader {
                session: SessionId::NONE,
                cxid: 0,
                zxid: self.last_zxid,
                time: WallTime(0),
            };
            self.apply_part(&header, &delete, &mut |_| {});
        }
    }

    /// The union of the session's ephemeral nodes and the paths in its close transaction.
    fn owned_by(&self, session: SessionId, named: &[Box<str>]) -> BTreeSet<Box<str>> {
        let owned = self.ephemerals.get(&session);
        let owned = owned.into_iter().flat_map(|owned| &owned.nodes);
        let owned = owned.map(|index| self.path_of(*index).into_boxed_str());
        owned.chain(named.iter().cloned()).collect()
    }

    /// Whether a transaction fits the tree as it is.
    fn check(&self, txn: &Txn) -> Result<(), Misfit> {
        match txn {
            Txn::Create(create) => {
                check_path(&create.path)?;
                let parent = split(&create.path).map(|(parent, _)| or_root(parent));
                let can_create = parent.is_some_and(|parent| self.find(parent).is_some())
                    && self.find(&create.path).is_none();
                can_create.ok_or_else(|| Misfit::Place(create.path.as_ref().into()))
            }
            Txn::Delete { path } | Txn::DeleteContainer { path } => {
                let index = self.find(path).filter(|_| split(path).is_some());
                let can_delete = index.is_some_and(|index| self.nodes[index].children == 0);
                can_delete.ok_or_else(|| Misfit::Change(path.as_ref().into()))
            }
            Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => {
                let exists = self.find(path).is_some();
                exists.ok_or_else(|| Misfit::Change(path.as_ref().into()))
            }
            Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Error(_) => Ok(()),
            Txn::Multi(_) | Txn::Keeper(_) => Err(Misfit::Foreign),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TreeConfig;
    use std::vec;
    use zk_types::{Acl, CreateTxn, NodeKind, Zxid};

    const OWNER: SessionId = SessionId(7);

    fn header(zxid: u64) -> TxnHeader {
        TxnHeader {
            session: OWNER,
            cxid: 0,
            zxid: Zxid(zxid),
            time: WallTime(1),
        }
    }

    fn create(path: &str) -> Txn {
        Txn::Create(CreateTxn {
            path: path.into(),
            data: None,
            acl: Acl::open().to_vec(),
            kind: NodeKind::Ephemeral(OWNER),
            parent_cversion: 1,
            with_stat: false,
        })
    }

    #[test]
    fn a_transaction_that_does_not_fit_is_an_error() {
        let mut tree = Tree::new(TreeConfig::new([1, 2]));
        let missing = Txn::Delete { path: "/a".into() };
        let mut follow = |zxid, txn: &Txn| tree.follow(&header(zxid), txn, &mut |_| {}).map(drop);
        assert_eq!(follow(1, &missing), Err(Misfit::Change("/a".into())));
        assert_eq!(
            follow(2, &create("/a/b")),
            Err(Misfit::Place("/a/b".into()))
        );
        assert_eq!(follow(3, &create("/a")), Ok(()));
        assert_eq!(follow(4, &create("/a")), Err(Misfit::Place("/a".into())));
    }

    #[test]
    fn closing_a_session_also_deletes_unlisted_ephemerals() {
        let mut tree = Tree::new(TreeConfig::new([1, 2]));
        let empty = tree.digest();
        for (zxid, path) in [(1, "/a"), (2, "/b")] {
            tree.follow(&header(zxid), &create(path), &mut |_| {})
                .unwrap();
        }
        let end = Txn::CloseSession {
            paths: vec!["/a".into(), "/gone".into()],
        };
        tree.follow(&header(3), &end, &mut |_| {}).unwrap();
        assert!(tree.stat("/a").is_none() && tree.stat("/b").is_none());
        assert_ne!(tree.digest(), empty, "the root's cversion has changed");
    }
}
