//! The callers' requests, from their arrival at the node's thread to their answer.
//!
//! The node retries commands across elections. This module only holds back what the node refused without effect.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use zab_node::{Input, Instant, MemberAddress, RequestError, RequestId, ServerId, StateMachine};

/// How long a refused request waits, unless another request is answered first.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

type Answer<T> = oneshot::Sender<Result<T, RequestError>>;
type Reader<M> = Box<dyn FnOnce(&M) + Send>;

pub(crate) enum Action<M: StateMachine> {
    Submit(M::Command, Answer<M::Reply>),
    Read(Reader<M>, Answer<()>),
    /// Adds a member at this address, or else removes it.
    Reconfigure(ServerId, Option<MemberAddress>, Answer<()>),
}

pub(crate) struct Request<M: StateMachine> {
    action: Action<M>,
    _permit: OwnedSemaphorePermit,
}

pub(crate) struct Requests<M: StateMachine> {
    last_id: u64,
    /// Commands, reads and membership changes wait separately, because they wait for different things.
    queues: [Queue<M>; 3],
    under_way: BTreeMap<RequestId, Request<M>>,
}

struct Queue<M: StateMachine> {
    /// Ids grow, so a refused request returns to its old place.
    waiting: BTreeMap<RequestId, Request<M>>,
    ready_at: Instant,
    needs_leader: bool,
}

impl<M: StateMachine> Request<M> {
    pub(crate) fn new(action: Action<M>, permit: OwnedSemaphorePermit) -> Self {
        Request {
            action,
            _permit: permit,
        }
    }

    fn queue(&self) -> usize {
        match self.action {
            Action::Submit(..) => 0,
            Action::Read(..) => 1,
            Action::Reconfigure(..) => 2,
        }
    }

    fn is_cancelled(&self) -> bool {
        match &self.action {
            Action::Submit(_, answer) => answer.is_closed(),
            Action::Read(_, answer) | Action::Reconfigure(_, _, answer) => answer.is_closed(),
        }
    }
}

impl<M: StateMachine> Queue<M> {
    fn deadline(&self, leader: Option<ServerId>) -> Option<Instant> {
        let can_start = !self.waiting.is_empty() && (leader.is_some() || !self.needs_leader);
        can_start.then_some(self.ready_at)
    }
}

impl<M: StateMachine<Command: Clone>> Requests<M> {
    pub(crate) fn new() -> Self {
        Requests {
            last_id: 0,
            queues: [false, true, true].map(|needs_leader| Queue {
                waiting: BTreeMap::new(),
                ready_at: Instant::ZERO,
                needs_leader,
            }),
            under_way: BTreeMap::new(),
        }
    }

    pub(crate) fn push(&mut self, request: Request<M>) {
        self.last_id += 1;
        let queue = &mut self.queues[request.queue()];
        queue.waiting.insert(RequestId(self.last_id), request);
    }

    /// When [`Requests::start_next`] will have something.
    pub(crate) fn next_deadline(&self, leader: Option<ServerId>) -> Option<Instant> {
        self.queues
            .iter()
            .filter_map(|it| it.deadline(leader))
            .min()
    }

    pub(crate) fn start_next(
        &mut self,
        now: Instant,
        leader: Option<ServerId>,
    ) -> Option<Input<'static, M::Command>> {
        loop {
            let is_ready = |it: &&mut Queue<M>| it.deadline(leader).is_some_and(|at| at <= now);
            let (id, request) = self.queues.iter_mut().find(is_ready)?.waiting.pop_first()?;
            if request.is_cancelled() {
                continue;
            }
            let input = match &request.action {
                // The node does not give back a command that it refuses.
                Action::Submit(command, _) => Input::SubmitOnce {
                    id,
                    command: command.clone(),
                },
                Action::Read(..) => Input::Read { id },
                &Action::Reconfigure(server, Some(ref address), _) => Input::AddMember {
                    id,
                    server,
                    address: address.clone(),
                },
                &Action::Reconfigure(server, None, _) => Input::RemoveMember { id, server },
            };
            self.under_way.insert(id, request);
            return Some(input);
        }
    }

    /// Frees the room of waiting requests whose callers have given up.
    pub(crate) fn drop_cancelled(&mut self) {
        for queue in &mut self.queues {
            queue.waiting.retain(|_, request| !request.is_cancelled());
        }
    }

    /// Answers a request. Only a command has a `reply`.
    pub(crate) fn succeed(&mut self, id: RequestId, reply: Option<M::Reply>, state: &M) {
        let request = self.take(id);
        self.queues[request.queue()].ready_at = Instant::ZERO;
        match request.action {
            Action::Submit(_, answer) => {
                let _ = answer.send(Ok(reply.expect("a command has a reply")));
            }
            Action::Read(_, answer) if answer.is_closed() => {}
            Action::Read(read, answer) => {
                read(state);
                let _ = answer.send(Ok(()));
            }
            Action::Reconfigure(_, _, answer) => {
                let _ = answer.send(Ok(()));
            }
        }
    }

    pub(crate) fn fail(&mut self, now: Instant, id: RequestId, error: RequestError) {
        let request = self.take(id);
        if matches!(error, RequestError::Busy | RequestError::NoLeader) {
            let queue = &mut self.queues[request.queue()];
            queue.ready_at = now + RETRY_PAUSE;
            queue.waiting.insert(id, request);
            return;
        }
        match request.action {
            Action::Submit(_, answer) => drop(answer.send(Err(error))),
            Action::Read(_, answer) | Action::Reconfigure(_, _, answer) => {
                let _ = answer.send(Err(error));
            }
        }
    }

    fn take(&mut self, id: RequestId) -> Request<M> {
        let request = self.under_way.remove(&id);
        request.expect("the node answers a request once")
    }
}
