//! Runs a recipe (a lock, queue, barrier and so on) in a simulated client, using the state machines
//! of the `recipes` crate. It reports what has happened ([`Outcome`]) and what the client thinks it
//! holds ([`Holding`]) to the checks in `recipe_workload`. A machine identifies a request by an
//! `Ask`, and the client by a `Ticket`.

mod failures;
mod last_item;
mod mirror;
mod revocation;
mod single_request;
mod usage;
mod waiting;

use self::last_item::LastItem;
pub(crate) use self::mirror::TREE;
use self::single_request::SingleRequest;
pub(crate) use self::usage::{COUNTER, DOUBLE_BARRIER, GROUP, QUEUE_ITEMS, RecipeKind, WorkPhase};
use super::recipe_workload::{Report, Write};
use client_core::{ClientError, ClientRequest, EventKind, Response, Ticket, WatchedEvent};
use recipes::{
    Addition, Ask, Attendance, Cache, Claim, Consumer, Contender, Delivery, Gate, Input, Item,
    Lease, Output, Participant, Presence, Producer, Recipe, Seat, Standing, Sum, Transaction,
};
use sim_environment::Rng;
use sim_oracles::rule::Rule;
use sim_script::bound::Bound;
use std::collections::{BTreeMap, VecDeque};
use zk_types::{Instant, Zxid};

#[derive(Clone, Debug)]
enum Machine {
    Contender(Contender, Claim),
    Lease(Box<Lease>),
    /// With the item's data.
    Producer(Producer, String),
    Consumer(Consumer),
    Presence(Presence),
    /// A barrier, and whether the client wants it up.
    BarrierOwner(Presence, bool),
    Cache(Cache),
    Gate(Gate),
    Participant(Participant),
    /// With its token.
    Addition(Addition, String),
    Transaction(Transaction, String),
    SingleRequest(SingleRequest),
}

impl Machine {
    fn recipe(&mut self) -> &mut dyn Recipe {
        match self {
            Machine::Contender(machine, _) => machine,
            Machine::Lease(machine) => &mut **machine,
            Machine::Producer(machine, _) => machine,
            Machine::Consumer(machine) => machine,
            Machine::Presence(machine) | Machine::BarrierOwner(machine, _) => machine,
            Machine::Cache(machine) => machine,
            Machine::Gate(machine) => machine,
            Machine::Participant(machine) => machine,
            Machine::Addition(machine, _) => machine,
            Machine::Transaction(machine, _) => machine,
            Machine::SingleRequest(machine) => machine,
        }
    }
}

/// A client runs up to three machines at once: the main recipe, a reader (cache or consumer) and a
/// single request.
type Slot = usize;
const MAIN: Slot = 0;
const READER: Slot = 1;
const SINGLE_REQUEST: Slot = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// What a recipe says about its write.
    Wrote(Write, Report),
    /// The consumer has worked on this item.
    Took(Item),
    /// The consumer has acknowledged the item with this data, or has tried to.
    Consumed(String),
    PassedBarrier,
    /// The client added one to the counter; the number is the counter's value after the addition.
    Counted(i64),
    /// The client asks the contender with this node for the lock.
    Revokes(String),
    /// The holder with this node was notified of a revocation.
    WasRevoked(String),
    /// The client takes the lock by force: it deletes this node of the holder.
    DeletesHolder(String),
    /// The client keeps seeing that another node is first in the queue, and still thinks that it
    /// holds the lock.
    MissedLockLoss,
    /// The cache shows this path with this `mzxid`, although it has already shown a later one.
    CacheWentBack(String, Zxid),
    /// The cache has changed, and its count of changes has not increased.
    CacheChangedSilently,
    /// A recipe waits, although it has neither a request nor a watch.
    WaitsForNothing,
    /// A recipe has failed with an error that it should have got over.
    FailedNeedlessly(ClientError),
}

/// What a client thinks it holds, while its session cannot have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Holding {
    /// The kind of lock, and its fencing token.
    Lock(Claim, Zxid),
    SemaphoreLease,
    QueueItem(String),
    /// The client keeps a barrier up.
    Barrier,
    /// All participants of a double barrier have entered.
    InsideDoubleBarrier,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionState {
    Ended,
    /// The session may be over.
    Uncertain,
    /// The session lease is valid.
    Certain,
}

/// The recipes of one client.
#[derive(Clone, Debug)]
pub(crate) struct RecipeClient {
    kind: RecipeKind,
    index: usize,
    rng: Rng,
    machines: [Option<Machine>; 3],
    pending: BTreeMap<Ticket, (Slot, Ask)>,
    outgoing: VecDeque<(Slot, Ask, ClientRequest)>,
    /// The requests that will still bring a reply or an event, and whether each sets a watch.
    awaited: BTreeMap<Ticket, bool>,
    /// Whether a recipe that owns ephemeral znodes has ended since the last check.
    pub(crate) has_released: bool,
    /// The most ephemeral znodes that its other recipes could own at that time.
    pub(crate) znodes_in_use: usize,
    /// Whether a request of this session has had an error that may end a recipe.
    has_had_fatal_error: bool,
    /// The number of machines so far, which is part of the machines' names.
    started: u64,
    /// Whether the latest producer was told to give up, after which it reports a lost connection.
    has_abandoned_put: bool,
    /// Unclaimed items that the previous consumer saw, which the next one tries first.
    free: VecDeque<String>,
    /// The data of the item whose removal is in flight, and that removal.
    acknowledging: Option<(String, Write)>,
    last_item: LastItem,
    /// The data of the client's znode in the group.
    member_data: String,
    /// The node of the last holder whom the client has asked for the lock.
    revoked: Option<String>,
    /// How many listings in a row contradicted that this client holds the lock.
    contradictions: u32,
    /// The latest change of each node that the client's cache has shown.
    cached_mzxids: BTreeMap<String, Zxid>,
    /// At the last turn: the cache's count of changes, and the sum of its nodes' `mzxid`s.
    cached_changes: (u64, u64),
    /// The client's condition at the last check; `None` if a machine has changed since.
    last_checked: Option<SessionState>,
    /// How often the client has completed its recipe. Reset when the faults end.
    rounds_done: u64,
    sessions_ended: u64,
    pub(crate) outcomes: Vec<Outcome>,
    /// An event that should not have woken a contender.
    pub(crate) needless_wakeup: Option<String>,
}

impl RecipeClient {
    pub(crate) fn new(kind: RecipeKind, index: usize, rng: Rng) -> RecipeClient {
        RecipeClient {
            kind,
            index,
            rng,
            machines: [None, None, None],
            pending: BTreeMap::new(),
            outgoing: VecDeque::new(),
            awaited: BTreeMap::new(),
            has_released: false,
            znodes_in_use: 0,
            has_had_fatal_error: false,
            started: 0,
            has_abandoned_put: false,
            free: VecDeque::new(),
            acknowledging: None,
            last_item: LastItem::Due(0),
            member_data: String::new(),
            revoked: None,
            contradictions: 0,
            cached_mzxids: BTreeMap::new(),
            cached_changes: (0, 0),
            last_checked: None,
            rounds_done: 0,
            sessions_ended: 0,
            outcomes: Vec::new(),
            needless_wakeup: None,
        }
    }

    pub(crate) fn next_request(&mut self, ticket: Ticket) -> Option<ClientRequest> {
        let (slot, ask, request) = self.outgoing.pop_front()?;
        self.pending.insert(ticket, (slot, ask));
        self.awaited.insert(ticket, waiting::sets_watch(&request));
        Some(request)
    }

    pub(crate) fn on_reply(&mut self, ticket: Ticket, result: &Result<Response, ClientError>) {
        self.has_had_fatal_error |= failures::is_fatal(result);
        if result.is_err() || self.awaited.get(&ticket) == Some(&false) {
            self.awaited.remove(&ticket);
        }
        let result = result.clone();
        self.deliver(ticket, |ask| Input::Answer { ask, result });
    }

    pub(crate) fn on_watch_event(&mut self, ticket: Ticket, event: &WatchedEvent) {
        if matches!(self.machines[MAIN], Some(Machine::Contender(..))) {
            Rule::NoHerdEffect.checked();
        }
        // Once a holder's first node is deleted, a revocation goes to its second node, which the
        // next contender watches.
        let is_revocation =
            self.kind == RecipeKind::Revocation && event.kind == EventKind::NodeDataChanged;
        if let Some(Machine::Contender(contender, _)) = &self.machines[MAIN]
            && !is_revocation
            && event.kind != EventKind::NodeDeleted
            && contender.node() != Some(&event.path)
            && self.pending.contains_key(&ticket)
        {
            self.needless_wakeup = Some(format!("an event on {}", event.path));
        }
        self.deliver(ticket, |ask| Input::Event { ask, event });
    }

    pub(crate) fn on_watch_end(&mut self, ticket: Ticket) {
        self.awaited.remove(&ticket);
        self.deliver(ticket, |ask| Input::WatchEnded { ask });
    }

    fn deliver<'a>(&mut self, ticket: Ticket, input: impl FnOnce(Ask) -> Input<'a>) {
        self.last_checked = None;
        if let Some((slot, ask)) = self.pending.get(&ticket).copied()
            && let Some(machine) = &mut self.machines[slot]
        {
            machine.recipe().handle(input(ask));
            self.collect_requests(slot);
        }
    }

    /// The session is over, and with it all machines but a cache.
    pub(crate) fn on_session_end(&mut self) {
        let cache = match &self.machines[READER] {
            Some(Machine::Cache(cache)) => cache.resumed(),
            _ => None,
        };
        if cache.is_none() {
            self.cached_mzxids.clear();
        }
        self.reap_finished();
        let next = [None, cache.map(Machine::Cache), None];
        for machine in std::mem::replace(&mut self.machines, next).iter().flatten() {
            self.report_write(machine);
        }
        self.last_checked = None;
        self.pending.clear();
        self.outgoing.clear();
        self.has_had_fatal_error = false;
        self.sessions_ended += 1;
    }

    /// Whether anything may have changed since the last check.
    pub(crate) fn take_changed(&mut self, state: SessionState) -> bool {
        self.last_checked.replace(state) != Some(state)
    }

    /// What the client believes at `now`, if its session lives for certain.
    pub(crate) fn holding(&self, now: Instant, certain_until: Option<Instant>) -> Option<Holding> {
        let is_certain = certain_until.is_some_and(|until| now < until);
        let mut machines = self.machines.iter().flatten();
        machines.find_map(|machine| match machine {
            Machine::Contender(contender, claim) => {
                let Standing::Held { fence, .. } = contender.standing() else {
                    return None;
                };
                let holds = contender.holds(now, certain_until);
                holds.then_some(Holding::Lock(*claim, fence))
            }
            Machine::Lease(lease) => lease
                .holds(now, certain_until)
                .then_some(Holding::SemaphoreLease),
            Machine::Consumer(consumer) => {
                let Delivery::Taken(item) = consumer.delivery() else {
                    return None;
                };
                is_certain.then_some(Holding::QueueItem(item.name))
            }
            Machine::BarrierOwner(presence, is_wanted) => {
                let is_up = presence.seat() == Seat::Present && *is_wanted;
                (is_up && is_certain).then_some(Holding::Barrier)
            }
            Machine::Participant(participant) => {
                let is_inside = participant.attendance() == Attendance::Inside;
                (is_inside && is_certain).then_some(Holding::InsideDoubleBarrier)
            }
            Machine::Presence(_)
            | Machine::Producer(..)
            | Machine::Cache(_)
            | Machine::Gate(_)
            | Machine::Addition(..)
            | Machine::Transaction(..)
            | Machine::SingleRequest(_) => None,
        })
    }

    /// Identifies the client's current wait at the barrier, if it is waiting.
    pub(crate) fn barrier_attempt(&self) -> Option<u64> {
        match &self.machines[MAIN] {
            Some(Machine::Gate(gate)) if gate.outcome().is_none() => Some(self.started),
            _ => None,
        }
    }

    /// Whether the client left a double barrier in order, or has not come to it.
    pub(crate) fn is_outside(&self) -> bool {
        match &self.machines[MAIN] {
            Some(Machine::Participant(participant)) => participant.attendance() == Attendance::Left,
            _ => true,
        }
    }

    pub(crate) fn sessions_ended(&self) -> u64 {
        self.sessions_ended
    }

    pub(crate) fn kind(&self) -> RecipeKind {
        self.kind
    }

    /// The faults are healed: work that is finished from now on counts.
    pub(crate) fn heal(&mut self) {
        self.rounds_done = 0;
    }

    /// Whether the client has completed its recipe since the faults ended.
    pub(crate) fn has_finished(&self) -> bool {
        self.rounds_done > 0
    }

    /// Notes the outcomes of finished machines, and removes the machines.
    fn reap_finished(&mut self) {
        for slot in 0..self.machines.len() {
            let is_over = |machine: &mut Machine| machine.recipe().is_over();
            if let Some(machine) = self.machines[slot].take_if(is_over) {
                self.pending.retain(|_, (of, _)| *of != slot);
                self.outgoing.retain(|(of, _, _)| *of != slot);
                self.record_outcome(machine);
            }
        }
    }

    fn record_outcome(&mut self, machine: Machine) {
        self.check_failure(&machine);
        self.report_write(&machine);
        let is_of_queue =
            |it: &&Machine| matches!(it, Machine::Producer(..) | Machine::Consumer(_));
        self.znodes_in_use = self.machines.iter().flatten().filter(is_of_queue).count();
        self.has_released |= matches!(
            machine,
            Machine::Contender(..)
                | Machine::Lease(_)
                | Machine::Presence(_)
                | Machine::BarrierOwner(..)
                | Machine::Participant(_)
                | Machine::Producer(..)
                | Machine::Consumer(_)
                | Machine::Addition(..)
                | Machine::Transaction(..)
        );
        match machine {
            Machine::Consumer(consumer) => {
                self.free = consumer.free().take(3).map(str::to_owned).collect();
            }
            Machine::Gate(gate) if gate.outcome() == Some(Ok(())) => {
                self.rounds_done += 1;
                self.outcomes.push(Outcome::PassedBarrier);
            }
            Machine::Addition(addition, _) => {
                if let Some(Sum::Is(number)) = addition.sum() {
                    self.rounds_done += 1;
                    self.outcomes.push(Outcome::Counted(number));
                }
            }
            Machine::SingleRequest(single_request) if self.kind == RecipeKind::Revocation => {
                self.continue_revocation(single_request);
            }
            Machine::Contender(..)
            | Machine::SingleRequest(_)
            | Machine::Lease(_)
            | Machine::Producer(..)
            | Machine::Presence(_)
            | Machine::BarrierOwner(..)
            | Machine::Cache(_)
            | Machine::Gate(_)
            | Machine::Transaction(..)
            | Machine::Participant(_) => {}
        }
    }

    fn start(&mut self, slot: Slot, machine: Machine) {
        self.started += 1;
        self.machines[slot] = Some(machine);
    }

    /// Sends a single request, unless one is on its way.
    fn send(&mut self, request: ClientRequest) {
        if self.machines[SINGLE_REQUEST].is_none() {
            self.start(
                SINGLE_REQUEST,
                Machine::SingleRequest(SingleRequest::new(request)),
            );
        }
    }

    /// A name that is unique within the run.
    fn token(&self) -> String {
        format!("{}x{}", self.index, self.started)
    }

    fn collect_requests(&mut self, slot: Slot) {
        let Some(machine) = &mut self.machines[slot] else {
            return;
        };
        let mut bound = Bound::default();
        while let Some(output) = machine.recipe().poll_output() {
            bound.step();
            match output {
                Output::Request { ask, request } => self.outgoing.push_back((slot, ask, request)),
                Output::Unwatch { ask } => {
                    self.pending.retain(|_, pending| *pending != (slot, ask));
                    self.outgoing
                        .retain(|(of, order, _)| (*of, *order) != (slot, ask));
                }
            }
        }
    }
}
