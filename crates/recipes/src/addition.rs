//! The counter recipe: reads the counter, writes the sum if the version is unchanged, and retries
//! on a conflict. The write is a [`Transaction`], so it is applied exactly once even if its reply
//! is lost.

use crate::directory::{EnsurePath, Progress};
use crate::machine::{Ask, Input, NO_AUTH, NO_NODE, Outbox, Output, Recipe, is_transient};
use crate::{Transaction, Verdict};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use client_core::{ClientError, ClientRequest, MultiOp, Response};
use core::mem;
use zk_types::{Acl, ErrorCode, mutant};

/// A counter's encoding. An empty node means zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// Decimal digits: kazoo's `Counter`.
    Text,
    /// Four bytes: Curator's `SharedCount`, and kazoo's `Counter` with `support_curator`.
    Int,
    /// Eight bytes: Curator's `DistributedAtomicLong`.
    Long,
}

impl Form {
    /// Decodes a node's data. Returns `None` if it is not in this encoding.
    pub fn read(self, data: &[u8]) -> Option<i64> {
        if data.is_empty() {
            return Some(0);
        }
        mutant!(
            "counter-is-little-endian",
            if self == Form::Long {
                return Some(i64::from_le_bytes(data.try_into().ok()?));
            }
        );
        match self {
            Form::Text => core::str::from_utf8(data).ok()?.parse().ok(),
            Form::Int => Some(i32::from_be_bytes(data.try_into().ok()?).into()),
            Form::Long => Some(i64::from_be_bytes(data.try_into().ok()?)),
        }
    }

    /// A new counter's data. Curator's `SharedCount` cannot read an empty node, so it would fail
    /// permanently if this client crashed before its first addition.
    fn zero(self) -> Vec<u8> {
        match self {
            Form::Text | Form::Long => Vec::new(),
            Form::Int => 0_i32.to_be_bytes().into(),
        }
    }

    /// Encodes a number. Returns `None` if it does not fit.
    fn write(self, number: i64) -> Option<Vec<u8>> {
        mutant!(
            "counter-is-little-endian",
            if self == Form::Long {
                return Some(number.to_le_bytes().into());
            }
        );
        match self {
            Form::Text => Some(number.to_string().into_bytes()),
            Form::Int => Some(i32::try_from(number).ok()?.to_be_bytes().into()),
            Form::Long => Some(number.to_be_bytes().into()),
        }
    }
}

/// The outcome of an addition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sum {
    /// The counter's new value.
    Is(i64),
    /// The node's data is not a number in the expected encoding.
    NoNumber,
    /// The sum overflows the encoding.
    TooLarge,
    /// As [`Verdict::Failed`].
    Failed(ClientError),
}

/// An addition to a counter.
#[derive(Clone, Debug)]
pub struct Addition {
    path: String,
    form: Form,
    by: i64,
    token: String,
    acl: Vec<Acl>,
    outbox: Outbox,
    step: Step,
    pending_id: Option<Ask>,
    tries: u32,
    has_synced: bool,
    has_given_up: bool,
    sum: Option<Sum>,
}

#[derive(Clone, Debug)]
enum Step {
    Reading,
    /// The value allows no addition, but may be stale.
    Syncing,
    MakingPath(EnsurePath),
    /// Writes this sum, if the counter's version is unchanged.
    Writing(Box<Transaction>, i64),
    Finished,
}

impl Addition {
    /// Adds `by` to the counter at `path`, which is created if missing. `token` must be unique.
    pub fn new(path: &str, form: Form, by: i64, token: &str, acl: Vec<Acl>) -> Addition {
        let mut addition = Addition {
            path: path.into(),
            form,
            by,
            token: token.into(),
            acl,
            outbox: Outbox::outer(),
            step: Step::Reading,
            pending_id: None,
            tries: 0,
            has_synced: false,
            has_given_up: false,
            sum: None,
        };
        addition.read();
        addition
    }

    /// The outcome; `None` until the outcome is known.
    pub fn sum(&self) -> Option<Sum> {
        self.sum
    }

    /// Makes no further attempt. One that is under way may still be applied.
    pub fn give_up(&mut self) {
        self.has_given_up = true;
        match &mut self.step {
            Step::Writing(transaction, _) => transaction.give_up(),
            Step::Reading | Step::Syncing | Step::MakingPath(_) | Step::Finished => self.stop(),
        }
    }

    fn stop(&mut self) {
        self.sum.get_or_insert(Sum::Failed(ClientError::Closed));
        self.step = Step::Finished;
        self.pending_id = None;
    }

    fn send(&mut self, step: Step, request: ClientRequest) {
        if self.has_given_up {
            return self.stop();
        }
        self.step = step;
        self.pending_id = Some(self.outbox.send(request));
    }

    fn read(&mut self) {
        let path = self.path.clone();
        let watch = None;
        self.send(Step::Reading, ClientRequest::GetData { path, watch });
    }

    /// Ends with an outcome that rests on a read, once that read is known to be current.
    fn refuse(&mut self, sum: Sum) {
        if self.has_synced {
            self.sum = Some(sum);
        } else {
            let path = self.path.clone();
            self.send(Step::Syncing, ClientRequest::Sync { path });
        }
    }

    fn write(&mut self, data: &[u8], version: i32) -> Result<Step, Sum> {
        let number = self.form.read(data).ok_or(Sum::NoNumber)?;
        let sum = number.checked_add(self.by).ok_or(Sum::TooLarge)?;
        let data = self.form.write(sum).ok_or(Sum::TooLarge)?;
        self.tries += 1;
        let token = format!("{}-{}", self.token, self.tries);
        let version = Some(version);
        mutant!("counter-without-a-version", version = None);
        let set = MultiOp::SetData {
            path: self.path.clone(),
            data: Some(data),
            version,
        };
        let transaction = Transaction::new(&self.path, &token, [set].into(), self.acl.clone());
        Ok(Step::Writing(Box::new(transaction), sum))
    }

    fn on_reply(&mut self, result: Result<Response, ClientError>) {
        match (mem::replace(&mut self.step, Step::Finished), result) {
            (Step::Reading, Ok(Response::Data { data, stat })) => {
                match self.write(&data.unwrap_or_default(), stat.version) {
                    Ok(step) => self.step = step,
                    Err(sum) => self.refuse(sum),
                }
            }
            (Step::Reading, Err(NO_AUTH)) => self.refuse(Sum::Failed(NO_AUTH)),
            (Step::Syncing, Ok(_)) => {
                self.has_synced = true;
                self.read();
            }
            (Step::Reading, Err(NO_NODE)) => {
                let ensure = EnsurePath::with_data(&self.path, self.form.zero());
                let request = ensure.request(&self.acl);
                self.send(Step::MakingPath(ensure), request);
            }
            (Step::MakingPath(mut ensure), result) => match ensure.on_reply(&result, &self.acl) {
                Progress::Send(request) => self.send(Step::MakingPath(ensure), request),
                Progress::Done => self.read(),
                Progress::Failed(error) => self.sum = Some(Sum::Failed(error)),
            },
            (Step::Reading | Step::Syncing, Err(error)) if is_transient(error) => self.read(),
            (_, Err(error)) => self.sum = Some(Sum::Failed(error)),
            (step, Ok(response)) => unreachable!("unexpected {response:?} in step {step:?}"),
        }
    }

    fn on_outcome(&mut self, verdict: Option<&Verdict>, sum: i64) {
        match verdict {
            None => {}
            Some(Verdict::Committed { .. }) => self.sum = Some(Sum::Is(sum)),
            // Another client has written the counter, or deleted it.
            Some(Verdict::Refused {
                code: ErrorCode::BadVersion | ErrorCode::NoNode,
                ..
            }) => self.read(),
            Some(Verdict::Refused { code, .. }) => {
                self.sum = Some(Sum::Failed(ClientError::Server(*code)));
            }
            Some(Verdict::Failed(error)) => self.sum = Some(Sum::Failed(*error)),
        }
    }
}

impl Recipe for Addition {
    fn handle(&mut self, input: Input<'_>) {
        // Replies to the nested transaction's requests are forwarded to it.
        if let Step::Writing(transaction, sum) = &mut self.step
            && !input.request_id().is_outer()
        {
            transaction.handle(input);
            let (verdict, sum) = (transaction.verdict().cloned(), *sum);
            return self.on_outcome(verdict.as_ref(), sum);
        }
        match input {
            Input::Answer { ask, result } if self.pending_id == Some(ask) => self.on_reply(result),
            Input::Answer { .. } | Input::Event { .. } | Input::WatchEnded { .. } => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        let inner = match &mut self.step {
            Step::Writing(transaction, _) => transaction.poll_output(),
            Step::Reading | Step::Syncing | Step::MakingPath(_) | Step::Finished => None,
        };
        inner.or_else(|| self.outbox.poll())
    }

    fn is_over(&self) -> bool {
        match &self.step {
            Step::Writing(transaction, _) => self.sum.is_some() && transaction.is_over(),
            Step::Reading | Step::Syncing | Step::MakingPath(_) => false,
            Step::Finished => true,
        }
    }
}
