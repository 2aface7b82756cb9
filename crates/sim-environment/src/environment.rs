//! Machines with clocks, sockets and disks, for processes that the caller runs.
//!
//! The caller owns the state machines. It takes events from [`Environment::next`], passes them to
//! the machine's process, and carries out the process's outputs with the other methods. Those do
//! nothing for a machine that is down.

mod disk_queues;
mod faults;
mod sockets;
#[cfg(test)]
mod tests;

use self::disk_queues::DiskQueues;
use self::sockets::Sockets;
pub use self::sockets::{Incoming, SocketId};
use crate::clock::{Clock, Micros, SECOND};
use crate::disk::SimDisk;
use crate::network::{LatencyModel, NetEvent, NetKnobs, Network, SocketEvent};
use crate::noise::{Noise, NoiseRules};
use crate::queue::{Named, Queue};
use crate::rng::Rng;
use std::collections::{BTreeSet, VecDeque};
use wal::{FreeSpace, TaskId};
use zk_types::{Instant, WallTime};

/// An input of a process.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// Start a process, which recovers from [`Environment::disk`].
    Start,
    /// Drop the process. Its sockets and disk tasks are gone.
    Stop,
    /// A connection came in; pass it to [`Environment::accept`].
    Accepted(Incoming),
    /// A dial succeeded.
    Connected(SocketId),
    /// Bytes arrived.
    Bytes(SocketId, Vec<u8>),
    /// A socket that was accepted on the client port took this many bytes.
    Sent(SocketId, usize),
    /// A connection ended, or a dial failed.
    Closed(SocketId),
    /// A disk task that has an id completed.
    DiskDone {
        /// The task.
        id: TaskId,
        /// What the disk returned.
        bytes: Vec<u8>,
    },
    /// A write waits for space, and will be tried again.
    DiskFull(FreeSpace),
    /// The deadline of [`Environment::set_timer`] has passed.
    Timeout,
    /// No more inputs are waiting.
    BatchEnd,
}

/// The machines of one run, and the network between them.
pub struct Environment {
    queue: Queue<Scheduled>,
    network: Network,
    rng: Rng,
    /// Servers first.
    machines: Vec<Machine>,
    servers: usize,
    /// The typical duration of an fsync.
    sync_latency: Micros,
    /// The pairs of machines that are cut off from each other, the lower number first.
    partitions: BTreeSet<(usize, usize)>,
    /// The machines whose [`Event::Stop`] the caller has not seen yet.
    stopped: VecDeque<usize>,
    /// The machine that is in the middle of a batch.
    running: Option<usize>,
    trace_hash: u64,
    events: u64,
    faults: u64,
}

struct Machine {
    clock: Clock,
    disk: SimDisk,
    is_disk_stalled: bool,
    /// Whether it lost its data, and has not served since.
    has_lost_data: bool,
    starts: u64,
    process: Option<Process>,
}

#[derive(Default)]
struct Process {
    inbox: VecDeque<Waiting>,
    sockets: Sockets,
    disk_queues: DiskQueues,
    is_paused: bool,
    is_run_scheduled: bool,
    /// When it is done computing its last batch.
    busy_until: Micros,
    deadline: Option<Micros>,
    /// When the earliest [`Step::Timer`] is scheduled.
    timer: Option<Micros>,
}

enum Waiting {
    Event(Event),
    /// Translated only on delivery, because the process may accept or close the socket meanwhile.
    Socket(SocketEvent),
}

enum Scheduled {
    Network(u64, NetEvent),
    /// Ignored if the machine has restarted since.
    Process {
        machine: usize,
        start: u64,
        step: Step,
    },
}

#[derive(Clone, Copy)]
enum Step {
    Run,
    Timer,
    /// The first operation of this disk queue completes.
    Disk(usize),
}

impl Named for Scheduled {
    fn name(&self) -> u64 {
        match self {
            Scheduled::Network(name, _) => 1 << 60 | name,
            Scheduled::Process { machine, .. } => 2 << 60 | *machine as u64,
        }
    }
}

impl Environment {
    /// Servers with empty disks, which start at once. The seed also decides how fast the network
    /// and the disks are.
    pub fn new(seed: u64, servers: usize) -> Self {
        Self::with_speed(seed, servers, 1)
    }

    /// Like [`Environment::new`], with the delays of the network and of syncs divided by `speed`.
    pub fn with_speed(seed: u64, servers: usize, speed: u64) -> Self {
        let noise = Noise::new(seed, &NoiseRules::default());
        let mut rng = Rng::new(seed, 0, 0);
        let latency_min = rng.log_uniform(20, 500).div_ceil(speed);
        let knobs = NetKnobs {
            latency_min,
            latency_max: latency_min + rng.log_uniform(100, 10_000).div_ceil(speed),
            latency_model: rng.pick(&LatencyModel::ALL),
            rechunk: 20_000,
            late: 2_000,
            late_max: 100_000 / speed,
            abrupt: 200_000,
            ..NetKnobs::default()
        };
        let mut environment = Environment {
            queue: Queue::new(noise.clone()),
            network: Network::new(noise, knobs),
            sync_latency: rng.log_uniform(100, 8_000).div_ceil(speed),
            rng,
            machines: Vec::new(),
            servers,
            partitions: BTreeSet::new(),
            stopped: VecDeque::new(),
            running: None,
            trace_hash: 0,
            events: 0,
            faults: 0,
        };
        for _ in 0..servers {
            let server = environment.add_machine();
            let rate = environment
                .rng
                .range(SECOND - DRIFT_MAX, SECOND + DRIFT_MAX);
            environment.machines[server].clock.rate = rate;
        }
        environment
    }

    /// Adds a machine with an exact clock, which starts at once. Returns its number.
    pub fn add_machine(&mut self) -> usize {
        let machine = self.network.add_node(self.machines.len() as u64);
        self.machines.push(Machine {
            clock: Clock {
                boot: 0,
                rate: SECOND,
                wall_offset_ms: 0,
                frozen: None,
            },
            disk: SimDisk::default(),
            is_disk_stalled: false,
            has_lost_data: false,
            starts: 0,
            process: None,
        });
        self.start(machine);
        machine
    }

    /// The true time.
    pub fn now(&self) -> Micros {
        self.queue.now()
    }

    /// A machine's monotonic clock.
    pub fn instant(&self, machine: usize) -> Instant {
        self.machines[machine].clock.local(self.now())
    }

    /// A machine's monotonic clock at a later true time.
    pub fn instant_at(&self, machine: usize, at: Micros) -> Instant {
        self.machines[machine].clock.local(at)
    }

    /// A machine's wall clock.
    pub fn wall(&self, machine: usize) -> WallTime {
        self.machines[machine].clock.wall(self.now())
    }

    /// Whether a machine has a process that is not paused.
    pub fn is_active(&self, machine: usize) -> bool {
        let process = self.machines[machine].process.as_ref();
        process.is_some_and(|process| !process.is_paused)
    }

    /// A seed for a process's own random numbers.
    pub fn random_seed(&mut self) -> [u8; 32] {
        let mut seed = [0; 32];
        self.rng.fill(&mut seed);
        seed
    }

    /// A hash of all bytes delivered so far, and their times.
    pub fn trace_hash(&self) -> u64 {
        self.trace_hash
    }

    /// How many events the machines have had so far, and how many faults have taken effect.
    pub fn events_and_faults(&self) -> (u64, u64) {
        (self.events, self.faults)
    }

    /// The next event and its machine. Returns `None` once the time is `until` and nothing more is
    /// due.
    pub fn next(&mut self, until: Micros) -> Option<(usize, Event)> {
        loop {
            if let Some(machine) = self.stopped.pop_front() {
                return Some((machine, Event::Stop));
            }
            if let Some(machine) = self.running
                && let Some(event) = self.next_of_batch(machine)
            {
                self.events += 1;
                return Some((machine, event));
            }
            self.flush_network();
            let scheduled = self.queue.pop_until(until);
            self.network.set_now(self.now());
            match scheduled? {
                Scheduled::Network(_, event) => self.network.handle(event),
                Scheduled::Process {
                    machine,
                    start,
                    step,
                } => {
                    if self.machines[machine].starts == start {
                        self.take_step(machine, step);
                    }
                }
            }
        }
    }

    /// Asks for an [`Event::Timeout`] at `deadline`, in place of an earlier request.
    pub fn set_timer(&mut self, machine: usize, deadline: Option<Instant>) {
        let Machine { clock, process, .. } = &mut self.machines[machine];
        if let Some(process) = process {
            process.deadline = deadline.map(|deadline| clock.when(deadline));
            self.schedule_timer(machine);
        }
    }

    /// Asks for an [`Event::BatchEnd`], after the caller has given the process an input of its own.
    pub fn wake(&mut self, machine: usize) {
        if let Some(process) = self.process(machine)
            && !process.is_run_scheduled
        {
            process.is_run_scheduled = true;
            let at = process.busy_until;
            self.schedule(machine, at, Step::Run);
        }
    }

    /// Delays a machine's next batch, because its process has worked for this long.
    pub fn keep_busy(&mut self, machine: usize, time: Micros) {
        if let Some(process) = self.process(machine) {
            process.busy_until += time;
        }
    }

    fn start(&mut self, machine: usize) {
        let Machine {
            starts, process, ..
        } = &mut self.machines[machine];
        *starts += 1;
        *process = Some(Process::default());
        self.network.up(machine, *starts);
        self.deliver(machine, Waiting::Event(Event::Start));
    }

    fn process(&mut self, machine: usize) -> Option<&mut Process> {
        self.machines[machine].process.as_mut()
    }

    fn deliver(&mut self, machine: usize, waiting: Waiting) {
        if let Some(process) = self.process(machine) {
            process.inbox.push_back(waiting);
            self.wake(machine);
        }
    }

    fn schedule(&mut self, machine: usize, at: Micros, step: Step) {
        let start = self.machines[machine].starts;
        self.queue.at(
            at,
            Scheduled::Process {
                machine,
                start,
                step,
            },
        );
    }

    /// Deadlines mostly move further away, so a timer that is already scheduled is left to fire
    /// early.
    fn schedule_timer(&mut self, machine: usize) {
        if let Some(process) = self.process(machine)
            && let Some(deadline) = process.deadline
            && process.timer.is_none_or(|timer| deadline < timer)
        {
            process.timer = Some(deadline);
            self.schedule(machine, deadline, Step::Timer);
        }
    }

    fn take_step(&mut self, machine: usize, step: Step) {
        let now = self.now();
        let Some(process) = self.process(machine) else {
            return;
        };
        match step {
            Step::Run => {
                process.is_run_scheduled = false;
                self.running = Some(machine);
            }
            Step::Timer => {
                process.timer.take_if(|timer| *timer <= now);
                if process.deadline.is_some_and(|deadline| deadline <= now) {
                    self.wake(machine);
                } else {
                    self.schedule_timer(machine);
                }
            }
            Step::Disk(queue) => self.complete_disk_task(machine, queue),
        }
    }

    fn next_of_batch(&mut self, machine: usize) -> Option<Event> {
        let now = self.now();
        let process = self.machines[machine].process.as_mut();
        let Some(process) = process.filter(|process| !process.is_paused) else {
            self.running = None;
            return None;
        };
        while let Some(waiting) = process.inbox.pop_front() {
            let event = match waiting {
                Waiting::Event(event) => Some(event),
                Waiting::Socket(event) => process.sockets.translate(event, &mut self.network),
            };
            if event.is_some() {
                return event;
            }
        }
        if process.deadline.take_if(|at| *at <= now).is_some() {
            return Some(Event::Timeout);
        }
        process.busy_until = now + self.rng.range(BATCH_COST.0, BATCH_COST.1);
        self.running = None;
        Some(Event::BatchEnd)
    }
}

/// The most that a server's monotonic clock is off, in parts per million.
const DRIFT_MAX: u64 = 200;

/// The least and the most CPU time of a batch.
const BATCH_COST: (Micros, Micros) = (10, 200);
