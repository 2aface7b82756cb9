//! A multi whose outcome is known even if its reply is lost.
//!
//! The multi also creates a marker: an ephemeral node with a unique name. After a lost reply, the marker shows whether
//! the multi was committed. If it was not, it is retried.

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
    /// All operations were applied.
    Committed {
        /// The transaction's zxid, which is the `czxid` of the created nodes.
        zxid: Zxid,
        /// The result of each operation; empty if the reply was lost.
        parts: Vec<PartResponse>,
    },
    /// Nothing was applied, because an operation failed.
    Refused {
        /// The operation's index.
        part: usize,
        /// Why.
        code: ErrorCode,
    },
    /// The session ended, or a request was rejected. [`ClientError::ConnectionLoss`] means that the outcome is unknown,
    /// because the session ended before the marker was read. After any other error nothing was applied.
    Failed(ClientError),
}

/// A transaction under way.
#[derive(Clone, Debug)]
pub struct Transaction {
    ops: Vec<MultiOp>,
    /// The marker's parent.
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
    /// The outcome is unknown. Syncs, and then checks for the marker.
    Syncing,
    ReadingMark,
    /// The outcome is known.
    DeletingMark,
    Over,
}

impl Transaction {
    /// Applies `ops` atomically. The marker goes in `directory`, which is created if missing. `token` must be unique.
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

    fn on_outcome(&mut self, parts: Vec<Result<PartResponse, PartError>>) {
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

    fn on_reply(&mut self, result: Result<Response, ClientError>) {
        match (mem::replace(&mut self.step, Step::Over), result) {
            (Step::Committing, Ok(Response::Multi(parts))) => {
                self.is_uncertain = false;
                self.on_outcome(parts);
            }
            (Step::Committing, Err(error)) if may_be_applied(error) => {
                if mutant!("transaction-repeated-blindly", true, false) {
                    self.sync();
                } else {
                    self.commit();
                }
            }
            (Step::Making(mut making), result) => match making.on_reply(&result, &self.mark.acl) {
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
            (Step::Syncing | Step::ReadingMark, Err(error)) if may_be_applied(error) => self.sync(),
            (Step::DeletingMark, Err(error)) if is_transient(error) => self.delete_mark(),
            // The marker is ephemeral, so a failed deletion is harmless.
            (Step::DeletingMark, _) => {}
            (_, Err(error)) => self.fail(error),
            (step, Ok(response)) => unreachable!("unexpected {response:?} in step {step:?}"),
        }
    }
}

impl Recipe for Transaction {
    fn handle(&mut self, input: Input<'_>) {
        match input {
            Input::Answer { ask, result } if ask == self.awaited => self.on_reply(result),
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

/// Whether the request may have been applied despite the error. An unknown code leaves that open.
fn may_be_applied(error: ClientError) -> bool {
    is_transient(error) || matches!(error, ClientError::UnknownCode(_))
}
