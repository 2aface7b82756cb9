//! Holds commands back, in their order, until they have passed their [trials](crate::node::trials).
//! They have not left this node, so a refusal is final and needs no record.

use super::{Retried, Retry};
use crate::node::encoding::Shape;
use crate::node::trials::Verdict;
use crate::node::{Node, RequestError, StateMachine, Work};

impl<M: StateMachine> Node<M> {
    #[inline(never)]
    pub(super) fn hold(&mut self, retry: Retry, shape: Shape, command: Retried<M::Command>) {
        self.requests.held.push_back((retry, shape, command));
        if self.requests.held.len() == 1 {
            self.schedule_held();
        }
    }

    pub(super) fn schedule_held(&mut self) {
        if self.leader().is_some() && !self.requests.held.is_empty() {
            self.work.push_back(Work::Held);
        }
    }

    /// Lets the commands leave, up to the first that needs a trial.
    #[inline(never)]
    pub(in crate::node) fn release_held(&mut self) {
        while let Some((retry, shape, command)) = self.requests.held.pop_front() {
            match self.try_command(shape, &command.body) {
                Verdict::Passed => self.release(retry, command),
                Verdict::Refused => self.fail_command(&command, RequestError::InvalidCommand),
                Verdict::Pending => return self.requests.held.push_front((retry, shape, command)),
            }
        }
    }

    pub(super) fn fail_held(&mut self, is_affected: fn(Retry) -> bool, error: RequestError) {
        for (retry, shape, command) in core::mem::take(&mut self.requests.held) {
            match is_affected(retry) {
                true => self.fail_command(&command, error),
                false => self.requests.held.push_back((retry, shape, command)),
            }
        }
    }
}
