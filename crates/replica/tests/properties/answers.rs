//! Converts the model's results to the expected wire responses.

use crate::WriteOutcome;
use zk_proto::{KeeperResult, OpResult, Response};
use zk_types::{ErrorCode, KeeperOp, Op};

pub(crate) fn response_of<'a>(op: &Op<'_>, expected: &'a WriteOutcome) -> Response<'a> {
    match (op, expected) {
        (Op::Multi(ops), WriteOutcome::Multi(parts)) => Response::Multi(
            ops.iter()
                .zip(parts)
                .map(|(op, expected)| part_of(op, expected))
                .collect(),
        ),
        (Op::Create(create), WriteOutcome::Created { path, .. })
            if matches!(
                create.call,
                zk_types::CreateCall::Create | zk_types::CreateCall::IfNotExists
            ) =>
        {
            Response::Path(Some(path.into()))
        }
        (_, WriteOutcome::Created { path, stat, .. }) => Response::PathStat {
            path: path.into(),
            stat: *stat,
        },
        (_, WriteOutcome::Data(stat) | WriteOutcome::Acl(stat)) => Response::Stat(*stat),
        (Op::Create(create), WriteOutcome::Done) => {
            Response::Path(create.path.as_deref().map(|path| path.to_owned().into()))
        }
        (_, WriteOutcome::Done) => Response::Void,
        (_, WriteOutcome::Multi(_)) => unreachable!("only a multi has parts"),
    }
}

fn part_of<'a>(op: &Op<'_>, expected: &'a WriteOutcome) -> OpResult<'a> {
    let keeper = match op {
        Op::Create(create) if create.call == zk_types::CreateCall::IfNotExists => {
            let path = create.path.as_deref().expect("a path that was created");
            let path = path.to_owned().into();
            Some(KeeperResult::CreateIfNotExists { path })
        }
        Op::Keeper(KeeperOp::CheckNotExists { .. }) => Some(KeeperResult::CheckNotExists),
        Op::Keeper(KeeperOp::CheckStat { .. }) => Some(KeeperResult::CheckStat),
        Op::Keeper(KeeperOp::TryDelete { .. }) => Some(KeeperResult::TryDelete),
        Op::Keeper(KeeperOp::DeleteRecursive { .. }) => Some(KeeperResult::DeleteRecursive),
        Op::Create(_)
        | Op::Delete { .. }
        | Op::DeleteContainer { .. }
        | Op::SetData { .. }
        | Op::SetAcl { .. }
        | Op::Check { .. }
        | Op::Multi(_)
        | Op::CreateSession { .. }
        | Op::CloseSession => None,
    };
    if let Some(result) = keeper {
        return OpResult::Keeper(result);
    }
    match expected {
        WriteOutcome::Created {
            path,
            stat,
            with_stat: true,
        } => OpResult::Create2 {
            path: path.into(),
            stat: *stat,
        },
        WriteOutcome::Created { path, .. } => OpResult::Create { path: path.into() },
        WriteOutcome::Data(stat) => OpResult::SetData { stat: *stat },
        WriteOutcome::Done if matches!(op, Op::Check { .. }) => OpResult::Check,
        WriteOutcome::Done => OpResult::Delete,
        WriteOutcome::Acl(_) | WriteOutcome::Multi(_) => {
            unreachable!("a multi cannot contain these")
        }
    }
}

pub(crate) fn refused_part(code: &Option<ErrorCode>) -> OpResult<'static> {
    code.map_or(OpResult::RolledBack, OpResult::Failed)
}
