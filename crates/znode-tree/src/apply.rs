//! Applies committed transactions to the tree. This runs on every server.

use crate::node::{NO_NODE, Node, NodeIndex, is_later, owner_of_kind};
use crate::path::{or_root, split};
use crate::progress::deleted_paths;
use crate::usage::Usage;
use crate::{Applied, Change, ChangeKind, Tree};
use smol_str::SmolStr;
use zk_types::{Acl, Bytes, CreateTxn, KeeperTxn, Stat, Txn, TxnHeader};

/// The panic message for a transaction that does not fit the tree.
const PREPARED: &str = "a transaction was prepared against the tree it is applied to";

/// The `parent_cversion` in logs that predate the field.
const UNKNOWN_CVERSION: i32 = -1;

impl Tree {
    pub(crate) fn apply_part<'t>(
        &mut self,
        header: &TxnHeader,
        txn: &'t Txn,
        changed: &mut dyn FnMut(Change<'_>),
    ) -> Applied<'t> {
        self.last_time = Some(header.time);
        match txn {
            Txn::Create(txn) => self.create(header, txn, changed),
            Txn::Delete { path } | Txn::DeleteContainer { path } => {
                self.delete(header, path, changed);
                Applied::Done
            }
            Txn::SetData {
                path,
                data,
                version,
            } => Applied::DataSet(self.set_data(header, path, data.as_ref(), *version, changed)),
            Txn::SetAcl { path, acl, version } => {
                Applied::AclSet(self.set_acl(path, acl, *version))
            }
            Txn::CloseSession { .. } => {
                for path in deleted_paths(txn).unwrap_or_default() {
                    self.delete(header, path, changed);
                }
                Applied::Done
            }
            Txn::Check { .. } | Txn::CreateSession { .. } => Applied::Done,
            Txn::Multi(parts) => {
                let apply = |part| self.apply_part(header, part, changed);
                Applied::Multi(parts.iter().map(apply).collect())
            }
            Txn::Error(code) => Applied::Error(*code),
            Txn::Keeper(txn) => self.keeper(header, txn, changed),
        }
    }

    fn create<'t>(
        &mut self,
        header: &TxnHeader,
        txn: &'t CreateTxn,
        changed: &mut dyn FnMut(Change<'_>),
    ) -> Applied<'t> {
        let (parent_path, name) = split(&txn.path).expect("the root is never created");
        let parent_path = or_root(parent_path);
        let parent = self.find(parent_path).expect(PREPARED);
        let path_hash = self.hash(&txn.path);
        assert!(
            self.find_hashed(&txn.path, path_hash).is_none(),
            "{PREPARED}"
        );
        let acl = self.acls.intern(&txn.acl);
        let index = self.attach(
            &txn.path,
            Node {
                name: SmolStr::new(name),
                data: txn.data.clone().into(),
                czxid: header.zxid,
                mzxid: header.zxid,
                pzxid: header.zxid,
                ctime: header.time,
                mtime: header.time,
                owner: owner_of_kind(txn.kind),
                version: 0,
                cversion: 0,
                aversion: 0,
                parent,
                first_child: NO_NODE,
                next_sibling: NO_NODE,
                previous_sibling: NO_NODE,
                children: 0,
                acl,
                path_hash,
            },
        );
        self.alter(parent_path, parent, |node| {
            node.cversion = match txn.parent_cversion {
                UNKNOWN_CVERSION => node.cversion.wrapping_add(1),
                stated if is_later(stated, node.cversion) => stated,
                _ => node.cversion,
            };
            node.pzxid = header.zxid;
        });
        // Read the stat first: it must describe the client's data, which quota accounting may
        // overwrite.
        let stat = self.nodes[index].stat();
        self.quota_on_create(&txn.path, txn.data.as_ref().map_or(0, |data| data.len()));
        self.notify(changed, ChangeKind::Created, &txn.path, index);
        self.notify(changed, ChangeKind::ChildrenChanged, parent_path, parent);
        Applied::Created {
            path: &txn.path,
            stat,
            with_stat: txn.with_stat,
        }
    }

    pub(crate) fn delete(
        &mut self,
        header: &TxnHeader,
        path: &str,
        changed: &mut dyn FnMut(Change<'_>),
    ) {
        let index = self.find(path).expect(PREPARED);
        let parent_path = or_root(split(path).expect("the root is never deleted").0);
        let parent = self.nodes[index].parent;
        let data_length = self.nodes[index].data_length();
        self.notify(changed, ChangeKind::Deleted, path, index);
        self.detach(path, index);
        self.alter(parent_path, parent, |node| {
            zk_types::mutant!("deletion-keeps-the-pzxid", return);
            node.pzxid = header.zxid;
        });
        self.quota_on_delete(path, data_length);
        self.notify(changed, ChangeKind::ChildrenChanged, parent_path, parent);
    }

    fn set_data(
        &mut self,
        header: &TxnHeader,
        path: &str,
        data: Option<&Bytes>,
        version: i32,
        changed: &mut dyn FnMut(Change<'_>),
    ) -> Stat {
        let index = self.find(path).expect(PREPARED);
        let before = self.nodes[index].data_length();
        self.alter(path, index, |node| {
            node.data = data.cloned().into();
            node.version = version;
            node.mtime = header.time;
            zk_types::mutant!("change-keeps-the-mzxid", return);
            node.mzxid = header.zxid;
        });
        let stat = self.nodes[index].stat();
        let after = self.nodes[index].data_length();
        self.resize_data(before, after);
        self.quota_on_change(path, Usage::of_change(before, after));
        self.notify(changed, ChangeKind::DataChanged, path, index);
        stat
    }

    fn set_acl(&mut self, path: &str, acl: &[Acl], version: i32) -> Stat {
        let index = self.find(path).expect(PREPARED);
        let after = self.acls.intern(acl);
        let mut before = after;
        self.alter(path, index, |node| {
            before = core::mem::replace(&mut node.acl, after);
            node.aversion = version;
        });
        self.acls.add_node(after);
        self.acls.remove_node(before);
        self.nodes[index].stat()
    }

    fn keeper<'t>(
        &mut self,
        header: &TxnHeader,
        txn: &'t KeeperTxn,
        changed: &mut dyn FnMut(Change<'_>),
    ) -> Applied<'t> {
        match txn {
            KeeperTxn::Create(txn) => return self.create(header, txn, changed),
            KeeperTxn::TryDelete {
                path,
                deletes: true,
            } => self.delete(header, path, changed),
            KeeperTxn::DeleteRecursive { paths } => {
                for path in paths {
                    self.delete(header, path, changed);
                }
            }
            KeeperTxn::CheckNotExists { .. }
            | KeeperTxn::CheckStat { .. }
            | KeeperTxn::Exists { .. }
            | KeeperTxn::TryDelete { deletes: false, .. } => {}
        }
        Applied::Done
    }

    fn notify(
        &self,
        changed: &mut dyn FnMut(Change<'_>),
        kind: ChangeKind,
        path: &str,
        index: NodeIndex,
    ) {
        changed(Change {
            kind,
            path,
            acl: self.acls.get(self.nodes[index].acl),
        });
    }
}
