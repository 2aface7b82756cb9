//! The simulated application of each recipe. On every turn, `act` randomly starts, keeps or
//! releases the client's lock, lease or other resource. A round is one complete use, such as
//! acquiring and releasing a lock.

use super::{MAIN, Machine, Outcome, READER, RecipeClient, SINGLE_REQUEST};
use crate::workload::recipe_client::last_item::LastItem;
use crate::workload::recipe_client::single_request::deletion;
use crate::workload::recipe_workload::{Report, Write};
use client_core::MultiOp;
use recipes::{
    Addition, Attendance, Cache, Claim, Consumer, Contender, Delivery, Form, Gate, Lease,
    Participant, Place, Pool, Presence, Producer, Seat, Standing, Tenure, Transaction,
};
use sim_environment::Rng;
use zk_types::{Acl, SessionId};

/// The directory of each recipe.
pub(super) const LOCK: &str = "/recipes/lock";
const SEMAPHORE: &str = "/recipes/semaphore";
const QUEUE: &str = "/recipes/queue";
pub(crate) const QUEUE_ITEMS: &str = "/recipes/queue/entries/";
pub(crate) const GROUP: &str = "/recipes/group";
const BARRIER: &str = "/recipes/barrier";
pub(crate) const DOUBLE_BARRIER: &str = "/recipes/meeting";
pub(crate) const COUNTER: &str = "/recipes/counter";

/// The recipe that all clients of a run use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecipeKind {
    /// The clients take turns with a lock, or with a leadership.
    Lock(Claim),
    /// The clients keep a lock until another client asks for it.
    Revocation,
    /// The clients read and write under a read-write lock.
    ReadWrite,
    /// The clients share this number of leases.
    Semaphore(usize, Layout),
    /// The clients put items into a queue, and take items from the queue.
    Queue,
    /// The clients are members of a group, and follow the list of members. Now and then a client
    /// deletes the node of a member.
    Group,
    /// The clients change a tree, and follow it with caches of this depth.
    Mirror(usize),
    /// The first client keeps a barrier up for a while, and the remaining clients wait at the
    /// barrier.
    Barrier,
    /// The clients enter and leave a double barrier together.
    DoubleBarrier,
    /// The clients add to a counter, and commit other transactions.
    Counter(Form),
}

/// The library whose znode layout a semaphore uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    Kazoo,
    Curator,
}

impl RecipeKind {
    /// Znodes that the recipe watches, or that are above those.
    pub(crate) fn paths(self) -> &'static [&'static str] {
        match self {
            RecipeKind::Lock(_) | RecipeKind::Revocation | RecipeKind::ReadWrite => &[LOCK],
            RecipeKind::Semaphore(..) => &[SEMAPHORE, "/recipes"],
            RecipeKind::Queue => &[QUEUE, "/recipes/queue/entries", "/recipes/queue/taken"],
            RecipeKind::Group => &[GROUP],
            RecipeKind::Mirror(_) => &["/tree", "/tree/a"],
            RecipeKind::Barrier => &[BARRIER],
            RecipeKind::DoubleBarrier => &[DOUBLE_BARRIER],
            RecipeKind::Counter(_) => &[COUNTER],
        }
    }

    pub(crate) fn draw(rng: &mut Rng) -> RecipeKind {
        let layouts = [Layout::Kazoo, Layout::Curator];
        match rng.below(18) {
            16 => RecipeKind::Mirror(2),
            0 => RecipeKind::Lock(Claim::Lock),
            1 => RecipeKind::Revocation,
            2 => RecipeKind::Lock(Claim::Latch),
            3 | 4 => RecipeKind::ReadWrite,
            5 => RecipeKind::Semaphore(1, rng.pick(&layouts)),
            6 => RecipeKind::Semaphore(2, rng.pick(&layouts)),
            7 | 8 => RecipeKind::Queue,
            9 => RecipeKind::Group,
            10 => RecipeKind::Mirror(rng.pick(&[2, usize::MAX])),
            14 => RecipeKind::Mirror(0),
            11 => RecipeKind::Barrier,
            12 | 13 => RecipeKind::DoubleBarrier,
            _ => RecipeKind::Counter(rng.pick(&[Form::Text, Form::Int, Form::Long])),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WorkPhase {
    /// The client begins new work.
    Busy,
    /// The client finishes its work. It starts again only if it, or a client that depends on it,
    /// has not completed a round since the faults ended.
    Finishing {
        /// Whether any client has yet to complete a round.
        is_any_unfinished: bool,
    },
}

impl RecipeClient {
    /// Takes one turn. `clients` is the number of clients that run the recipe.
    pub(crate) fn act(&mut self, work_phase: WorkPhase, session: SessionId, clients: usize) {
        self.last_checked = None;
        self.reap_finished();
        if work_phase == WorkPhase::Busy && self.rng.percent(5) {
            self.lose_patience();
        }
        match self.kind {
            RecipeKind::Lock(claim) => self.use_lock(claim, work_phase),
            RecipeKind::ReadWrite => {
                let claim = self.rng.pick(&[Claim::Read, Claim::Read, Claim::Write]);
                self.use_lock(claim, work_phase);
            }
            RecipeKind::Revocation => self.hold_until_revoked(work_phase),
            RecipeKind::Semaphore(size, layout) => self.use_semaphore(size, layout, work_phase),
            RecipeKind::Queue => self.use_queue(work_phase, session),
            RecipeKind::Group => self.use_group(work_phase, session, clients),
            RecipeKind::Mirror(depth) => self.mirror(depth, work_phase),
            RecipeKind::Barrier if self.index == 0 => self.toggle_barrier(work_phase, session),
            RecipeKind::Barrier => self.wait_at_barrier(work_phase),
            RecipeKind::DoubleBarrier => self.use_double_barrier(work_phase, clients),
            RecipeKind::Counter(form) => self.use_counter(form, work_phase),
        }
        for slot in 0..self.machines.len() {
            self.collect_requests(slot);
        }
        self.check_waits();
    }

    /// What the client waits for after everything has healed, apart from items and members.
    pub(crate) fn unfinished_work(&self) -> Option<&'static str> {
        let is_busy = self.machines[MAIN].is_some();
        match self.kind {
            _ if self.machines[SINGLE_REQUEST].is_some() => Some("waits for an answer"),
            RecipeKind::Lock(_) | RecipeKind::Revocation | RecipeKind::ReadWrite
                if self.rounds_done == 0 =>
            {
                Some("never had the lock")
            }
            RecipeKind::Lock(_) | RecipeKind::Revocation | RecipeKind::ReadWrite if is_busy => {
                Some("has not given the lock back")
            }
            RecipeKind::Semaphore(..) if self.rounds_done == 0 => Some("never had a lease"),
            RecipeKind::Semaphore(..) if is_busy => Some("has not returned the lease"),
            RecipeKind::Queue if is_busy => Some("still puts an item"),
            RecipeKind::Queue if self.index == 0 && matches!(self.last_item, LastItem::Due(_)) => {
                Some("has not put the last item")
            }
            RecipeKind::Barrier if self.index > 0 && self.rounds_done == 0 => {
                Some("waits at the barrier")
            }
            RecipeKind::DoubleBarrier if self.rounds_done == 0 => Some("waits for the others"),
            RecipeKind::DoubleBarrier if self.is_leaving() => Some("waits for others to leave"),
            RecipeKind::Counter(_) if self.rounds_done == 0 => Some("has not counted"),
            RecipeKind::Lock(_)
            | RecipeKind::ReadWrite
            | RecipeKind::Revocation
            | RecipeKind::Semaphore(..)
            | RecipeKind::Queue
            | RecipeKind::Group
            | RecipeKind::Barrier
            | RecipeKind::DoubleBarrier
            | RecipeKind::Mirror(_)
            | RecipeKind::Counter(_) => None,
        }
    }

    /// The path, session and data of each group member in the client's cache; `None` while the
    /// cache is loading.
    pub(crate) fn members(&self) -> Option<Vec<(String, SessionId, String)>> {
        let cache = self.complete_cache()?;
        let members = cache.nodes().ok()?.filter(|(path, _)| *path != GROUP);
        let members = members.map(|(path, node)| {
            let member_data = String::from_utf8_lossy(&node.data).into_owned();
            (path.to_owned(), node.stat.ephemeral_owner, member_data)
        });
        Some(members.collect())
    }

    pub(crate) fn member_data(&self) -> &str {
        &self.member_data
    }

    /// An application may drop its call at any step, and the recipe must still clean up.
    fn lose_patience(&mut self) {
        match &mut self.machines[MAIN] {
            Some(Machine::Producer(producer, _)) => {
                self.has_abandoned_put = true;
                producer.give_up();
            }
            Some(Machine::Addition(addition, _)) => addition.give_up(),
            Some(Machine::Gate(gate)) => gate.give_up(),
            Some(Machine::Presence(presence)) => presence.leave(),
            Some(Machine::Contender(contender, _)) if contender.standing() == Standing::Waiting => {
                contender.release();
            }
            Some(Machine::Lease(lease)) if lease.tenure() == Tenure::Waiting => lease.give_back(),
            _ => {}
        }
    }

    fn is_leaving(&self) -> bool {
        match &self.machines[MAIN] {
            Some(Machine::Participant(one)) => one.attendance() == Attendance::Leaving,
            _ => false,
        }
    }

    fn wants_round(&self, work_phase: WorkPhase) -> bool {
        work_phase == WorkPhase::Busy || self.rounds_done == 0
    }

    /// Starts to acquire the lock, on half of the turns.
    pub(super) fn contend(&mut self, claim: Claim, work_phase: WorkPhase) {
        if self.wants_round(work_phase) && self.rng.percent(50) {
            // It is unique, but often the beginning of a rival's token.
            let tail =
                "x".repeat(1 + 4 * self.index + usize::try_from(self.started % 4).expect("small"));
            let place = Place {
                directory: LOCK.to_owned(),
                claim,
                token: format!("{}{tail}", self.started / 4),
                data: Vec::new(),
                acl: Acl::open().to_vec(),
            };
            let mut contender = Contender::new(place);
            if self.rng.percent(50) {
                contender = contender.in_container();
            }
            self.start(MAIN, Machine::Contender(contender, claim));
        }
    }

    fn use_lock(&mut self, claim: Claim, work_phase: WorkPhase) {
        let Some(Machine::Contender(contender, _)) = &mut self.machines[MAIN] else {
            return self.contend(claim, work_phase);
        };
        if matches!(contender.standing(), Standing::Held { .. }) && self.rng.percent(30) {
            contender.release();
            self.rounds_done += 1;
        }
    }

    fn use_semaphore(&mut self, size: usize, layout: Layout, work_phase: WorkPhase) {
        // Curator's directories are containers, which go when they are empty.
        if layout == Layout::Curator && work_phase == WorkPhase::Busy && self.rng.percent(4) {
            let directory = self.rng.pick(&["leases", "locks"]);
            self.send(deletion(&format!("{SEMAPHORE}/{directory}")));
        }
        let wants_round = self.wants_round(work_phase);
        let Some(Machine::Lease(lease)) = &mut self.machines[MAIN] else {
            if wants_round && self.rng.percent(50) {
                let pool = match layout {
                    // A client that has had a lease knows that the size is stored, so another size
                    // must be refused. Only Curator's directory can be deleted with its size.
                    Layout::Kazoo if self.rounds_done > 0 && self.rng.percent(15) => {
                        Pool::new(SEMAPHORE, size + 1)
                    }
                    Layout::Kazoo => Pool::new(SEMAPHORE, size),
                    Layout::Curator => Pool::of_curator(SEMAPHORE, size),
                };
                let lease = Lease::new(&pool, &self.token(), Vec::new(), Acl::open().to_vec());
                self.start(MAIN, Machine::Lease(Box::new(lease)));
            }
            return;
        };
        if lease.tenure() == Tenure::Held && self.rng.percent(30) {
            lease.give_back();
            self.rounds_done += 1;
        }
    }

    pub(super) fn put(&mut self, data: String) {
        let priority = u16::try_from(self.rng.below(3)).expect("small");
        let (token, acl) = (self.token(), Acl::open().to_vec());
        let mut producer = Producer::new(QUEUE, priority, &token, data.clone().into_bytes(), acl);
        if self.rng.percent(30) {
            producer = producer.checking_delete();
        }
        self.has_abandoned_put = false;
        self.start(MAIN, Machine::Producer(producer, data));
    }

    fn use_queue(&mut self, work_phase: WorkPhase, session: SessionId) {
        // Items come about as fast as they are taken, so that the queue is empty at times.
        if self.machines[MAIN].is_none() && work_phase == WorkPhase::Busy && self.rng.percent(15) {
            self.put(self.token());
        }
        if self.index == 0 && work_phase != WorkPhase::Busy && self.advance_last_item() {
            return;
        }
        let Some(Machine::Consumer(consumer)) = &mut self.machines[READER] else {
            let (acl, free) = (Acl::open().to_vec(), std::mem::take(&mut self.free));
            let consumer = Consumer::with_free(QUEUE, &self.token(), acl, free);
            return self.start(READER, Machine::Consumer(consumer));
        };
        let is_ready = work_phase != WorkPhase::Busy || self.rng.percent(40);
        if let Delivery::Taken(item) = consumer.delivery()
            && is_ready
            && self.acknowledging.is_none()
        {
            // An earlier consumer of this session may have failed to acknowledge the same item.
            let write = Write::Acknowledgement(session.0, item.name.clone());
            self.outcomes
                .push(Outcome::Wrote(write.clone(), Report::Unknown));
            self.acknowledging = Some((String::from_utf8_lossy(&item.data).into_owned(), write));
            self.outcomes.push(Outcome::Took(item));
            consumer.acknowledge();
        } else if work_phase == WorkPhase::Busy && self.rng.percent(3) {
            consumer.give_back();
        }
    }

    fn use_group(&mut self, work_phase: WorkPhase, session: SessionId, clients: usize) {
        if self.machines[READER].is_none() {
            self.start(READER, Machine::Cache(Cache::new(GROUP, 1)));
        }
        let token = self.token();
        let Some(Machine::Presence(presence)) = &mut self.machines[MAIN] else {
            if session != SessionId::NONE {
                let path = format!("{GROUP}/member-{}", self.index);
                let member_data = self.member_data.clone().into_bytes();
                let presence = Presence::new(&path, member_data, Acl::open().to_vec(), session);
                self.start(MAIN, Machine::Presence(presence));
            }
            return;
        };
        if work_phase != WorkPhase::Busy {
            return;
        }
        match self.rng.below(20) {
            1 | 2 => {
                self.member_data = format!("{token}-{}", self.rng.below(1_000));
                presence.set_data(self.member_data.clone().into_bytes());
            }
            3 => {
                let member = self.rng.index(clients);
                self.send(deletion(&format!("{GROUP}/member-{member}")));
            }
            _ => {}
        }
    }

    fn toggle_barrier(&mut self, work_phase: WorkPhase, session: SessionId) {
        let Some(Machine::BarrierOwner(presence, is_wanted)) = &mut self.machines[MAIN] else {
            if work_phase == WorkPhase::Busy && session != SessionId::NONE && self.rng.percent(50) {
                let presence = Presence::new(BARRIER, Vec::new(), Acl::open().to_vec(), session);
                self.start(MAIN, Machine::BarrierOwner(presence, true));
            }
            return;
        };
        if work_phase != WorkPhase::Busy
            || (presence.seat() == Seat::Present && self.rng.percent(20))
        {
            *is_wanted = false;
            presence.leave();
        }
    }

    fn wait_at_barrier(&mut self, work_phase: WorkPhase) {
        if self.machines[MAIN].is_none() && self.wants_round(work_phase) {
            self.start(MAIN, Machine::Gate(Gate::new(BARRIER)));
        }
    }

    fn use_double_barrier(&mut self, work_phase: WorkPhase, clients: usize) {
        let wants_round = work_phase
            != (WorkPhase::Finishing {
                is_any_unfinished: false,
            });
        let Some(Machine::Participant(participant)) = &mut self.machines[MAIN] else {
            if wants_round && self.rng.percent(50) {
                let (token, acl) = (self.token(), Acl::open().to_vec());
                let participant =
                    Participant::new(DOUBLE_BARRIER, clients, &token, Vec::new(), acl);
                self.start(MAIN, Machine::Participant(participant));
            }
            return;
        };
        if participant.attendance() == Attendance::Inside && self.rng.percent(40) {
            participant.leave();
            self.rounds_done += 1;
        }
    }

    fn use_counter(&mut self, form: Form, work_phase: WorkPhase) {
        if self.machines[MAIN].is_none() && self.wants_round(work_phase) {
            let (token, acl) = (self.token(), Acl::open().to_vec());
            if work_phase == WorkPhase::Busy && self.rng.percent(25) {
                // Without a version, only the marker prevents a second commit. Most with one fail.
                let version = self.rng.pick(&[None, None, Some(1)]);
                let (path, data) = ("/recipes".to_owned(), None);
                let ops = vec![MultiOp::SetData {
                    path,
                    data,
                    version,
                }];
                let directory = format!("{COUNTER}/{}", self.started / 8 % 16);
                let transaction = Transaction::new(&directory, &token, ops, acl);
                return self.start(MAIN, Machine::Transaction(transaction, token));
            }
            let addition = Addition::new(COUNTER, form, 1, &token, acl);
            self.start(MAIN, Machine::Addition(addition, token));
        }
    }
}
