//! The calls that wait for room in the node.
//!
//! A call joins its queue when it is first polled, and the node's thread takes it from there, so
//! no call depends on another one's future being polled. It leaves when its future is dropped, so
//! the queues hold no more than the callers would hold themselves.

use crate::Error;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use zab_node::{MemberAddress, RequestId, ServerId, StateMachine, Zxid};

type Answer<T> = oneshot::Sender<Result<T, Error>>;
type Reader<M> = Box<dyn FnOnce(&M, Zxid) + Send>;

pub(crate) enum Action<M: StateMachine> {
    Submit(M::Command, Answer<M::Reply>),
    Read(Reader<M>, Answer<()>),
    /// Adds a member at this address, or else removes it.
    Reconfigure(ServerId, Option<MemberAddress>, Answer<()>),
}

/// Commands, reads and membership changes wait separately, because they wait for different things.
pub(crate) const QUEUES: usize = 3;
pub(crate) const COMMANDS: usize = 0;

impl<M: StateMachine> Action<M> {
    pub(crate) fn queue(&self) -> usize {
        match self {
            Action::Submit(..) => COMMANDS,
            Action::Read(..) => 1,
            Action::Reconfigure(..) => 2,
        }
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        match self {
            Action::Submit(_, answer) => answer.is_closed(),
            Action::Read(_, answer) | Action::Reconfigure(_, _, answer) => answer.is_closed(),
        }
    }
}

/// Actions are dropped outside the lock, because that runs the caller's code.
pub(crate) struct Waiting<M: StateMachine>(Mutex<Queues<M>>);

struct Queues<M: StateMachine> {
    last_id: u64,
    /// Ids grow, so a refused call returns to its old place.
    actions: [BTreeMap<RequestId, Action<M>>; QUEUES],
    is_closed: bool,
}

/// A call's place in its queue. Dropping it cancels the call, unless the node has taken it.
pub(crate) struct Place<'w, M: StateMachine> {
    waiting: Option<&'w Waiting<M>>,
    queue: usize,
    id: RequestId,
    /// Whether the queue was empty, so that the node must be woken.
    pub(crate) is_first: bool,
}

impl<M: StateMachine> Waiting<M> {
    pub(crate) fn new() -> Self {
        Waiting(Mutex::new(Queues {
            last_id: 0,
            actions: Default::default(),
            is_closed: false,
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Queues<M>> {
        self.0.lock().expect("nothing panics under this lock")
    }

    /// Drops the action if the node has stopped.
    pub(crate) fn join(&self, action: Action<M>) -> Place<'_, M> {
        let (queue, mut queues) = (action.queue(), self.lock());
        queues.last_id += 1;
        let (id, is_first) = (RequestId(queues.last_id), queues.actions[queue].is_empty());
        if !queues.is_closed {
            queues.actions[queue].insert(id, action);
        }
        Place {
            waiting: Some(self),
            queue,
            id,
            is_first,
        }
    }

    pub(crate) fn put_back(&self, id: RequestId, action: Action<M>) {
        self.lock().actions[action.queue()].insert(id, action);
    }

    pub(crate) fn are_empty(&self) -> [bool; QUEUES] {
        self.lock().actions.each_ref().map(BTreeMap::is_empty)
    }

    /// Takes the oldest call of the queues that are ready.
    pub(crate) fn take(&self, are_ready: [bool; QUEUES]) -> Option<(RequestId, Action<M>)> {
        let mut queues = self.lock();
        let ready = (queues.actions.iter_mut().zip(are_ready)).filter(|(_, is_ready)| *is_ready);
        let firsts = ready.filter_map(|(queue, _)| queue.first_entry());
        Some(firsts.min_by_key(|first| *first.key())?.remove_entry())
    }

    /// Ends all waiting and later calls.
    pub(crate) fn close(&self) {
        let mut queues = self.lock();
        queues.is_closed = true;
        let actions = std::mem::take(&mut queues.actions);
        drop((queues, actions));
    }
}

impl<M: StateMachine> Place<'_, M> {
    /// An answered call is in no queue.
    pub(crate) fn on_answered(mut self) {
        self.waiting = None;
    }
}

impl<M: StateMachine> Drop for Place<'_, M> {
    fn drop(&mut self) {
        let remove = |it: &Waiting<M>| it.lock().actions[self.queue].remove(&self.id);
        drop(self.waiting.and_then(remove));
    }
}
