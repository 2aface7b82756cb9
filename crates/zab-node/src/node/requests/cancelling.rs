//! Stops the requests whose callers have given up. See [`crate::Input::Cancel`].

use super::{Pending, Requests};
use crate::node::entry::Sequence;
use crate::node::proposals::{Proposal, Submission};
use crate::node::{Node, RequestError, RequestId, StateMachine, Work};
use alloc::vec::Vec;
use zk_types::mutant;

impl Requests {
    /// A search would take quadratic time when all callers time out at once, and stop the heartbeats.
    fn number_of(&mut self, id: RequestId) -> Option<u64> {
        let new = self.retried.range(self.indexed_below..);
        self.numbers
            .extend(new.map(|(number, it)| (it.id, *number)));
        self.indexed_below = self.next_number;
        self.numbers.get(&id).copied()
    }
}

impl<M: StateMachine> Node<M> {
    /// A read has no effect to prevent. It keeps its room until the leader has answered, or else
    /// callers that time out and try again could pile up any amount of reads there.
    pub(in crate::node) fn cancel(&mut self, id: RequestId) {
        if let Some(number) = self.requests.number_of(id) {
            return self.cancel_retried(number);
        }
        let requests = &mut self.requests;
        // Only the latest proposals can still be in `work`.
        let mut latest = requests
            .forwarded
            .iter()
            .enumerate()
            .rev()
            .take(self.work.len());
        if let Some(index) = requests.unsent.iter().position(|it| it.id == id) {
            let command = requests.unsent.remove(index).expect("it was just found");
            self.fail_command(&command, RequestError::Cancelled);
        } else if let Some((index, &(tag, _))) = latest.find(|(_, (_, it))| it.id == id)
            && self.take_back(|submission| submission.tag == tag)
        {
            let (_, Pending { bytes, .. }) =
                self.requests.forwarded.remove(index).expect("it waits");
            self.requests.bytes -= bytes;
            self.fail(id, RequestError::Cancelled);
        }
    }

    fn cancel_retried(&mut self, number: u64) {
        // A command that is sent again leaves within the same step, so this is its only copy.
        if self.take_back(|it| sequence_of(it).is_some_and(|it| it.number == number)) {
            self.fail_numbered(number, RequestError::Cancelled);
            return self.close_gap(number);
        }
        mutant!("cancelled-command-is-resent", return);
        if self.leader().is_none() {
            self.fail_numbered(number, RequestError::OutcomeUnknown);
        } else if let Some(command) = self.requests.retried.get_mut(&number) {
            // It still counts towards the limits. Otherwise, callers that time out and try again
            // could pile up any amount of commands at a slow leader.
            command.is_cancelled = true;
        }
    }

    /// Removes a proposal that has not left this node. Returns whether there was one.
    fn take_back(&mut self, is_wanted: impl Fn(&mut Submission) -> bool) -> bool {
        let index = self.work.iter_mut().position(|work| match work {
            Work::Propose(submission) => {
                submission.from == self.settings.me && is_wanted(submission)
            }
            Work::Zab(_) => false,
        });
        index.and_then(|index| self.work.remove(index)).is_some()
    }

    /// Renumbers the commands after one that was taken back. None of them has left either.
    fn close_gap(&mut self, gap: u64) {
        let requests = &mut self.requests;
        let later = requests.retried.split_off(&gap).into_values();
        requests.retried.extend((gap..).zip(later));
        requests.next_number -= 1;
        requests.indexed_below = gap;
        for work in &mut self.work {
            if let Work::Propose(submission) = work
                && submission.from == self.settings.me
                && let Some(sequence) = sequence_of(submission).filter(|it| it.number > gap)
            {
                sequence.number -= 1;
                sequence.waiting -= 1;
            }
        }
    }

    /// Answers the cancelled commands instead of sending them again. A new copy could be applied
    /// after writes that the caller has made since, and undo them.
    pub(super) fn give_up_cancelled(&mut self) {
        let cancelled = self
            .requests
            .retried
            .extract_if(.., |_, it| it.is_cancelled);
        for (_, command) in cancelled.collect::<Vec<_>>() {
            self.fail_command(&command, RequestError::OutcomeUnknown);
        }
    }

    fn fail_numbered(&mut self, number: u64, error: RequestError) {
        let command = self.requests.retried.remove(&number).expect("it waits");
        self.fail_command(&command, error);
    }
}

fn sequence_of(submission: &mut Submission) -> Option<&mut Sequence> {
    match &mut submission.proposal {
        Proposal::Command(sequence, ..) => sequence.as_mut(),
        Proposal::Postcard(_) | Proposal::AddMember(..) | Proposal::RemoveMember(_) => None,
    }
}
