//! Prepares a multi: several operations, all or nothing.

use super::{Context, Preparation};
use crate::Refusal;
use alloc::vec::Vec;
use zk_types::{CreateCall, ErrorCode, Op, Txn};

impl Preparation<'_> {
    /// An operation is checked against the state after the earlier operations.
    ///
    /// Source: `client-protocol.md` §9.2.
    pub(super) fn multi(&mut self, ops: &[Op<'_>]) -> Result<Txn, Refusal> {
        if !ops.iter().all(is_decodable) {
            return Err(Refusal::Error(ErrorCode::MarshallingError));
        }
        if ops.is_empty() {
            // No operation checks the session.
            self.check_session().map_err(Refusal::Error)?;
        }
        self.context = Context::InMulti;
        let notes_before = self.pending.len();
        let mut txns = Vec::with_capacity(ops.len());
        // Later operations may make room again. If they do not, this one is blamed.
        let mut first_too_large = None;
        for op in ops {
            match self.operation(op) {
                Ok(txn) => {
                    if first_too_large.is_none() && self.exceeds_memory() {
                        first_too_large = Some(txns.len());
                    }
                    txns.push(txn);
                }
                Err(code) => {
                    zk_types::mutant!(
                        "multi-ignores-a-failed-check",
                        if let Op::Check { version, .. } = *op {
                            let path = "/".into();
                            txns.push(Txn::Check { path, version });
                            continue;
                        }
                    );
                    zk_types::mutant!(
                        "failed-multi-leaves-its-first-change-pending",
                        notes_before = self.pending.len().min(notes_before + 1)
                    );
                    self.pending.roll_back(notes_before);
                    return Err(refusal(ops.len(), txns.len(), code));
                }
            }
        }
        if let Some(blamed) = first_too_large {
            self.check_memory(notes_before, &txns)
                .map_err(|code| refusal(ops.len(), blamed, code))?;
        }
        Ok(Txn::Multi(txns))
    }
}

/// Whether Apache decodes the operation.
fn is_decodable(op: &Op<'_>) -> bool {
    match op {
        Op::Create(create) => match create.call {
            CreateCall::Create
            | CreateCall::Create2
            | CreateCall::Container
            | CreateCall::IfNotExists => (0..=4).contains(&create.flags),
            CreateCall::Ttl => true,
        },
        Op::Delete { .. } | Op::SetData { .. } | Op::Check { .. } | Op::Keeper(_) => true,
        Op::DeleteContainer { .. }
        | Op::SetAcl { .. }
        | Op::Multi(_)
        | Op::CreateSession { .. }
        | Op::CloseSession => false,
    }
}

fn refusal(count: usize, failed: usize, code: ErrorCode) -> Refusal {
    if matches!(code, ErrorCode::MarshallingError | ErrorCode::SessionMoved) {
        return Refusal::Error(code);
    }
    let codes = (0..count).map(|position| match position.cmp(&failed) {
        core::cmp::Ordering::Less => None,
        core::cmp::Ordering::Equal => Some(code),
        core::cmp::Ordering::Greater => Some(ErrorCode::RuntimeInconsistency),
    });
    Refusal::Multi(codes.collect())
}
