//! Encodes the replies to writes.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use zk_proto::{KeeperResult, OpCode, OpResult, Xid, reply};
use zk_types::{CreateTxn, ErrorCode, KeeperTxn, Txn, Zxid};
use znode_tree::Applied;

pub(super) fn encode_applied(
    xid: Xid,
    op: OpCode,
    zxid: Zxid,
    txn: &Txn,
    applied: &Applied<'_>,
    out: &mut Vec<u8>,
) {
    match applied {
        Applied::Done => {
            if let Txn::Keeper(KeeperTxn::Exists { path }) = txn {
                reply::path(out, xid, zxid, path);
            } else {
                reply::void(out, xid, zxid);
            }
        }
        Applied::Created { path, .. }
            if matches!(op, OpCode::Create | OpCode::CreateIfNotExists) =>
        {
            reply::path(out, xid, zxid, path);
        }
        Applied::Created { path, stat, .. } => reply::path_stat(out, xid, zxid, path, stat),
        Applied::DataSet(stat) if op == OpCode::Reconfig => {
            let Txn::SetData { data, .. } = txn else {
                unreachable!("a reconfiguration is answered as a setData");
            };
            reply::data(out, xid, zxid, data.as_deref(), stat);
        }
        Applied::DataSet(stat) | Applied::AclSet(stat) => reply::stat(out, xid, zxid, stat),
        Applied::Multi(parts) => {
            let Txn::Multi(txns) = txn else {
                unreachable!("only a multi has several results");
            };
            let parts = txns.iter().zip(parts);
            let results: Vec<_> = parts
                .map(|(txn, applied)| multi_result(txn, applied))
                .collect();
            reply::multi(out, xid, zxid, &results);
        }
        Applied::Error(code) => reply::error(out, xid, zxid, *code),
    }
}

fn multi_result<'a>(txn: &Txn, applied: &'a Applied<'_>) -> OpResult<'a> {
    if let Txn::Keeper(txn) = txn {
        return OpResult::Keeper(keeper_part(txn));
    }
    match applied {
        Applied::Created {
            path,
            stat,
            with_stat: true,
        } => OpResult::Create2 {
            path: Cow::Borrowed(path),
            stat: *stat,
        },
        Applied::Created {
            path,
            with_stat: false,
            ..
        } => OpResult::Create {
            path: Cow::Borrowed(path),
        },
        Applied::DataSet(stat) => OpResult::SetData { stat: *stat },
        Applied::Done if matches!(txn, Txn::Check { .. }) => OpResult::Check,
        Applied::Done => OpResult::Delete,
        Applied::Error(code) => OpResult::Failed(*code),
        Applied::AclSet(_) | Applied::Multi(_) => {
            unreachable!("a multi cannot contain these")
        }
    }
}

fn keeper_part(txn: &KeeperTxn) -> KeeperResult<'static> {
    match txn {
        KeeperTxn::CheckNotExists { .. } => KeeperResult::CheckNotExists,
        KeeperTxn::CheckStat { .. } => KeeperResult::CheckStat,
        KeeperTxn::Create(CreateTxn { path, .. }) | KeeperTxn::Exists { path } => {
            KeeperResult::CreateIfNotExists {
                path: Cow::Owned(String::from(&**path)),
            }
        }
        KeeperTxn::TryDelete { .. } => KeeperResult::TryDelete,
        KeeperTxn::DeleteRecursive { .. } => KeeperResult::DeleteRecursive,
    }
}

/// The result of one part of a multi that was refused.
pub(super) fn refused_part(code: &Option<ErrorCode>) -> OpResult<'static> {
    match code {
        None => OpResult::RolledBack,
        Some(code) => OpResult::Failed(*code),
    }
}
