//! A transaction whose outcome is known even if its answer is lost.
//!
//! The transaction also creates a mark: an ephemeral node with a name of its own. After a lost answer the mark tells whether the
//! transaction was done. A transaction that was not done is tried again.

use crate::directory::{Making, Progress};
use crate::machine::{Ask, Input, Outbox, Output, Recipe, is_transient};
use alloc::string::String;
use alloc::vec::Vec;
use client_core::{
    ClientError, ClientRequest, Create, CreateMode, CreateReply, MultiOp, PartError, PartResponse,
    Response,
};
use core::mem;
use zk_types::{Acl, ErrorCode, Stat, Zxid, mutant};

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// All parts were done.
    Committed {
        /// The number of the transaction, which is the `czxid` of the created nodes.
        zxid: Zxid,
        /// The answers to the parts; empty if the answer was lost.
        parts: Vec<PartResponse>,
    },
    /// Nothing was done, because a part was refused.
    Refused {
        /// The part's place, counted from zero.
        part: usize,
        /// Why.
        code: ErrorCode,
    },
    /// The session ended, or a request was refused. [`ClientError::ConnectionLoss`] stands for an unknown outcome: the session
    /// ended before the mark was read. After any other error nothing was done.
    Failed(ClientError),
}

/// A transaction under way.
#[derive(Clone, Debug)]
pub struct Transaction {
    ops: Vec<MultiOp>,
    /// The directory of the mark.
    directory: String,
    mark: Create,
    outbox: Outbox,
    step: Step,
    awaited: Ask,
    is_uncertain: bool,
    verdict: Option<Verdict>,
}

#[derive(Clone, Debug)]
enum Step {
    Committing,
    Making(Making),
    /// The outcome is unknown. After a sync the mark tells it.
    Syncing,
    ReadingMark,
    /// The outcome is known.
    DeletingMark,
    Over,
}

impl Transaction {
    /// Does all of `ops`, or nothing. The mark is created in `directory`, which is made if missing. The `token` is
    /// unique among transactions.
    pub fn new(directory: &str, token: &str, ops: Vec<MultiOp>, acl: Vec<Acl>) -> Transaction {
        let mark = Create {
            path: [directory, "/_t_", token].concat(),
            data: Some(Vec::new()),
            acl,
            mode: CreateMode::Ephemeral,
            reply: CreateReply::PathAndStat,
        };
        let mut outbox = Outbox::default();
        let awaited = outbox.ask(commit(&ops, &mark));
        Transaction {
            ops,
            directory: directory.into(),
            mark,
            outbox,
            step: Step::Committing,
            awaited,
            is_uncertain: false,
            verdict: None,
        }
    }

    /// The outcome; `None` until the outcome is known.
    pub fn verdict(&self) -> Option<&Verdict> {
        self.verdict.as_ref()
    }

    fn ask(&mut self, step: Step, request: ClientRequest) {
        self.step = step;
        self.awaited = self.outbox.ask(request);
    }

    fn commit(&mut self) {
        self.ask(Step::Committing, commit(&self.ops, &self.mark));
    }

    fn sync(&mut self) {
        self.is_uncertain = true;
        let path = self.mark.path.clone();
        self.ask(Step::Syncing, ClientRequest::Sync { path });
    }

    fn delete_mark(&mut self) {
        let path = self.mark.path.clone();
        let version = None;
        self.ask(Step::DeletingMark, ClientRequest::Delete { path, version });
    }

    fn committed(&mut self, stat: Option<Stat>, parts: Vec<PartResponse>) {
        let zxid = stat.map_or(Zxid(0), |stat| stat.czxid);
        self.verdict = Some(Verdict::Committed { zxid, parts });
        self.delete_mark();
    }

    fn decided(&mut self, parts: Vec<Result<PartResponse, PartError>>) {
        let refused = parts
            .iter()
            .enumerate()
            .find_map(|(part, result)| match result {
                Err(PartError::Failed(code)) => Some((part, *code)),
                Ok(_) | Err(PartError::RolledBack) => None,
            });
        match refused {
            Some((part, ErrorCode::NoNode)) if part == self.ops.len() => {
                let making = Making::new(&self.directory);
                let request = making.request(&self.mark.acl);
                self.ask(Step::Making(making), request);
            }
            Some((part, code)) if part == self.ops.len() => self.fail(ClientError::Server(code)),
            Some((part, code)) => self.verdict = Some(Verdict::Refused { part, code }),
            None => {
                let mut parts: Vec<PartResponse> = parts.into_iter().flatten().collect();
                let stat = match parts.pop() {
                    Some(PartResponse::Created { stat, .. }) => stat,
                    _ => None,
                };
                self.committed(stat, parts);
            }
        }
    }

    fn fail(&mut self, error: ClientError) {
        let error = if self.is_uncertain {
            ClientError::ConnectionLoss
        } else {
            error
        };
        self.verdict = Some(Verdict::Failed(error));
    }

    fn answered(&mut self, result: Result<Response, ClientError>) {
        match (mem::replace(&mut self.step, Step::Over), result) {
            (Step::Committing, Ok(Response::Multi(parts))) => {
                self.is_uncertain = false;
                self.decided(parts);
            }
            (Step::Committing, Err(error)) if may_be_done(error) => {
                if mutant!("transaction-repeated-blindly", true, false) {
                    self.sync();
                } else {
                    self.commit();
                }
            }
            (Step::Making(mut making), result) => match making.answered(&result, &self.mark.acl) {
                Progress::Ask(request) => self.ask(Step::Making(making), request),
                Progress::Done => self.commit(),
                Progress::Failed(error) => self.fail(error),
            },
            (Step::Syncing, Ok(_)) => {
                let path = self.mark.path.clone();
                let watch = None;
                self.ask(Step::ReadingMark, ClientRequest::Exists { path, watch });
            }
            (Step::ReadingMark, Ok(Response::Exists(Some(stat)))) => {
                self.committed(Some(stat), Vec::new());
            }
            (Step::ReadingMark, Ok(_)) => {
                self.is_uncertain = false;
                self.commit();
            }
            (Step::Syncing | Step::ReadingMark, Err(error)) if may_be_done(error) => self.sync(),
            (Step::DeletingMark, Err(error)) if is_transient(error) => self.delete_mark(),
            // The mark goes with the session at the latest.
            (Step::DeletingMark, _) => {}
            (_, Err(error)) => self.fail(error),
            (step, Ok(response)) => unreachable!("{response:?} answers no {step:?}"),
        }
    }
}

impl Recipe for Transaction {
    fn handle(&mut self, input: Input<'_>) {
        match input {
            Input::Answer { ask, result } if ask == self.awaited => self.answered(result),
            Input::Answer { .. } | Input::Event { .. } | Input::WatchEnded { .. } => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outbox.poll()
    }

    fn is_over(&self) -> bool {
        matches!(self.step, Step::Over)
    }
}

fn commit(ops: &[MultiOp], mark: &Create) -> ClientRequest {
    let mut ops = ops.to_vec();
    ops.push(MultiOp::Create(mark.clone()));
    ClientRequest::Multi(ops)
}

/// Whether the request may have been done in spite of the error. A code outside the client's list does not tell.
fn may_be_done(error: ClientError) -> bool {
    is_transient(error) || matches!(error, ClientError::UnknownCode(_))
}
