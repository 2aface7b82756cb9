//! The submissions that wait for the leader, and the budget for preparing them.

use crate::leader::Submission;
use crate::work::{self, Meter};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

#[derive(Clone)]
pub(crate) struct Submissions {
    meter: Meter,
    /// A close that is partly prepared, and then the expiries. They go first, because no client may
    /// learn that its session has expired before the close is proposed. So do removals of
    /// containers, which a waiting write could recreate.
    closes: VecDeque<Submission>,
    others: VecDeque<Submission>,
}

impl Submissions {
    pub(crate) fn new(budget: usize) -> Self {
        Submissions {
            meter: Meter::new(budget),
            closes: VecDeque::new(),
            others: VecDeque::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.closes.is_empty() && self.others.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.closes.clear();
        self.others.clear();
    }

    /// Puts back submissions that arrived before those that wait.
    pub(crate) fn prepend(&mut self, earlier: Vec<Submission>) {
        for submission in earlier.into_iter().rev() {
            self.others.push_front(submission);
        }
    }

    /// Whether a new submission may be prepared at once.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_empty() && !self.meter.is_spent()
    }

    /// Whether something waits, and this turn has budget for it.
    pub(crate) fn is_due(&self) -> bool {
        !self.is_empty() && !self.meter.is_spent()
    }

    pub(crate) fn push(&mut self, submission: Submission) {
        if let Submission::Expire { .. } | Submission::Reap { .. } = submission {
            self.closes.push_back(submission);
        } else {
            self.others.push_back(submission);
        }
    }

    pub(crate) fn pop(&mut self) -> Option<Submission> {
        self.closes.pop_front().or_else(|| self.others.pop_front())
    }

    /// Keeps a close that is partly prepared for its next slice.
    pub(crate) fn suspend(&mut self, close: Submission) {
        self.closes.push_front(close);
    }

    /// Drops the requests whose senders are gone.
    pub(crate) fn retain(&mut self, is_connected: impl Fn(&Submission) -> bool) {
        self.others.retain(&is_connected);
        // Only the first can come from a client.
        if self.closes.front().is_some_and(|it| !is_connected(it)) {
            self.closes.pop_front();
        }
    }

    /// The ephemeral znodes that one slice of a close collects.
    pub(crate) fn slice_nodes(&self) -> usize {
        self.meter.budget().div_ceil(4 * work::PREPARED_NODE)
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    pub(crate) fn charge(&mut self, work: usize) {
        self.meter.charge(work);
    }

    pub(crate) fn begin_turn(&mut self) {
        self.meter.begin_turn();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::Origin;
    use crate::messages::RequestTag;
    use std::vec;
    use zk_types::{ServerId, SessionId};

    fn request(from: u64) -> Submission {
        let (server, tag) = (ServerId(from), RequestTag(1));
        Submission::Rejoin(Origin { server, tag }, Vec::new())
    }

    #[test]
    fn closes_go_first_and_requests_end_with_their_link() {
        let sender = |submission: &Submission| submission.sender(ServerId(9)).map(|id| id.0);
        let mut submissions = Submissions::new(10);
        submissions.charge(10);
        submissions.push(request(1));
        submissions.push(request(2));
        submissions.push(Submission::Expire {
            session: SessionId(7),
        });
        submissions.prepend(vec![request(3), request(4)]);
        submissions.suspend(request(5));
        submissions.retain(|it| sender(it) != Some(2));
        assert!(!submissions.is_due());
        submissions.begin_turn();
        assert!(submissions.is_due() && !submissions.is_ready());
        let order = core::iter::from_fn(|| submissions.pop()).map(|it| sender(&it));
        assert_eq!(
            Vec::from_iter(order),
            [Some(5), None, Some(3), Some(4), Some(1)]
        );
        assert!(submissions.is_ready());
    }
}
