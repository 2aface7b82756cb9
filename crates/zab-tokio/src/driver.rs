//! The node's thread: passes events to the node, and carries out its outputs.
//!
//! Recovery, `apply` and snapshots may take long, so they do not run on the caller's runtime.

use crate::changes::{Feed, FeedLimits};
use crate::clock::{self, Clock};
use crate::link::{self, LinkEvent, Outbox};
use crate::network::Dial;
use crate::notice::{Notify, Throttled};
use crate::requests::Requests;
use crate::status::Publisher;
use crate::{Error, Notice, StartError, StopReason};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use wal_fs::{DataDirectories, DirectoryError, DiskReport, DiskThreads, FileDisk, WhenMissing};
use zab_node::{Input, Instant, LinkId, Node, Output, Role, Settings, StateMachine};

/// Bounds the time between two flushes of the log and the links.
const BATCH_EVENTS_MAX: usize = 1_024;

/// How long a batch may start requests, and how long it may run stale reads. A refusal or a stale
/// read takes no room in the node, so without this limit, enough of them would stop the heartbeats.
/// Both together stay below the time at which the node stops lengthening its own turns.
const TURN: Duration = Duration::from_millis(5);

/// The channel is unbounded, but each source has a bound: received bytes hold permits, the log
/// limits its disk tasks, and all calls share one event.
pub(crate) enum Event {
    /// A queue of calls is no longer empty, or a call was dropped.
    Call,
    Link(LinkEvent),
    Disk(DiskReport),
    ShutDown,
    RuntimeGone,
}

/// The node's side of its channels. Dropping it disconnects the handles and the network.
pub(crate) struct Channels<M: StateMachine> {
    pub(crate) inbox: Receiver<Event>,
    pub(crate) events: Sender<Event>,
    pub(crate) dials: mpsc::UnboundedSender<Dial>,
    pub(crate) requests: Requests<M>,
    pub(crate) status: Publisher,
    pub(crate) feed: watch::Sender<Feed>,
    pub(crate) feed_limits: FeedLimits,
    pub(crate) notify: Notify,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    /// A shutdown was requested, and the calls from before it are being started.
    Closing,
    ShuttingDown,
}

struct Driver<'a, M: StateMachine> {
    node: Node<M>,
    clock: Clock,
    directory: PathBuf,
    files: FileDisk,
    disk: &'a DiskThreads,
    disk_notices: Throttled,
    loss_notices: BTreeMap<zab_node::ServerId, Throttled>,
    links: BTreeMap<LinkId, Outbox>,
    unsent_bytes_max: usize,
    phase: Phase,
    channels: Channels<M>,
}

/// The body of the node's thread. The directory is free when it returns.
pub(crate) fn run<M>(
    settings: Settings,
    directory: PathBuf,
    missing: WhenMissing,
    mut channels: Channels<M>,
    started: oneshot::Sender<Result<(), StartError>>,
    stopped: &watch::Sender<Option<StopReason>>,
) where
    M: StateMachine<Command: Clone + Send, Reply: Send> + 'static,
{
    let (clock, unsent_bytes_max) = (Clock::start(), unsent_bytes_max(&settings));
    let recover = || -> Result<_, StartError> {
        let mut disk = open_disk(&directory, missing)?;
        let node = Node::<M>::start(settings, &mut disk, clock.now(), clock::wall_time())?;
        let events = channels.events.clone();
        let threads = DiskThreads::start(&disk, move |it| drop(events.send(Event::Disk(it))));
        let threads = threads.map_err(StartError::Thread)?;
        Ok((node, disk, threads.finish_on_drop()))
    };
    let (node, files, disk) = match catch_panic(recover).unwrap_or_else(|panic| Err(panic.into())) {
        Ok(recovered) => recovered,
        Err(error) => return drop(started.send(Err(error))),
    };
    channels.status.update(clock.now(), &node);
    let _ = started.send(Ok(()));

    let (notify, status) = (Arc::clone(&channels.notify), channels.status.clone());
    let driver = Driver {
        node,
        clock,
        directory,
        files,
        disk: &disk,
        disk_notices: Throttled::new(&notify, "attempts to write to a full disk"),
        loss_notices: BTreeMap::new(),
        links: BTreeMap::new(),
        unsent_bytes_max,
        phase: Phase::Running,
        channels,
    };
    let (Ok(reason) | Err(reason)) = catch_panic(move || driver.run());
    status.on_role(Role::Looking, None);
    drop(status);
    // First, because the program may exit as soon as it sees the reason. The handler may be what
    // panicked.
    let _ = catch_panic(|| notify(Notice::Stopped(reason.clone())));
    // Callers must not wait for a disk that hangs.
    stopped.send_replace(Some(reason));
    disk.finish();
}

pub(crate) fn open_disk(directory: &Path, missing: WhenMissing) -> Result<FileDisk, StartError> {
    match DataDirectories::open(directory, directory, missing) {
        Err(DirectoryError::InUse(path)) => Err(StartError::DirectoryInUse(path)),
        opened => opened.map(FileDisk::new).map_err(StartError::Directory),
    }
}

fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, StopReason> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| StopReason::from_panic(&*panic))
}

/// More than a healthy link ever has waiting: the log window for a follower that catches up, and
/// every node's commands.
fn unsent_bytes_max(settings: &Settings) -> usize {
    let of_one_node = (settings.request_bytes_max).saturating_add(settings.command_bytes_max);
    let of_all = of_one_node.saturating_mul(settings.members.len().max(8));
    (of_all.saturating_add(settings.window_bytes)).saturating_add(16 << 20)
}

impl<M: StateMachine<Command: Clone>> Driver<'_, M> {
    fn run(mut self) -> StopReason {
        let run = || -> Result<std::convert::Infallible, _> {
            loop {
                self.run_batch()?;
            }
        };
        match catch_panic(run) {
            Ok(Err(reason)) => reason,
            Err(panic) => {
                // Without the commit, the other nodes would not stop, and their callers would wait.
                // The commands before the one that panicked also get their replies.
                let _ = catch_panic(|| self.carry_out());
                panic
            }
        }
    }

    fn run_batch(&mut self) -> Result<(), StopReason> {
        self.carry_out()?;
        let calls = match self.phase {
            Phase::Running => self.channels.requests.next_deadline(&self.node),
            Phase::Closing => Some(Instant::ZERO),
            Phase::ShuttingDown => None,
        };
        let deadlines = [
            self.node.next_deadline(),
            calls,
            self.channels.status.next_deadline(),
        ];
        let deadline = deadlines.into_iter().flatten().min();
        let timeout = deadline.map_or(Duration::MAX, |at| at.since(self.clock.now()));
        let first = self.channels.inbox.recv_timeout(timeout);
        self.step(Input::WallClock(clock::wall_time()));
        if let Ok(event) = first {
            self.on_event(event)?;
            for _ in 1..BATCH_EVENTS_MAX {
                let Ok(event) = self.channels.inbox.try_recv() else {
                    break;
                };
                self.on_event(event)?;
            }
        }
        if self.phase != Phase::ShuttingDown {
            let (has_started_all, has_read_all) = (self.start_requests()?, self.read_stale());
            if self.phase == Phase::Closing && has_started_all && has_read_all {
                self.phase = Phase::ShuttingDown;
                self.step(Input::ShutDown);
            }
        }
        if deadline.is_some_and(|at| at <= self.clock.now()) {
            self.step(Input::Timeout);
        }
        self.step(Input::BatchEnd);
        self.channels.status.update(self.clock.now(), &self.node);
        Ok(())
    }

    fn step(&mut self, input: Input<'_, M::Command>) {
        self.cancel_dropped();
        self.node.step(self.clock.now(), input);
    }

    /// Comes before every input, however long that has waited in the inbox. Any input may bring a
    /// leader back, which would get a command whose caller has given up and written something else.
    fn cancel_dropped(&mut self) {
        for id in self.channels.requests.waiting.take_dropped() {
            self.node.step(self.clock.now(), Input::Cancel { id });
        }
    }

    fn on_event(&mut self, event: Event) -> Result<(), StopReason> {
        match event {
            Event::Call => self.channels.requests.waiting.on_woken(),
            Event::Link(LinkEvent::Accepted(link, port, outbox)) => {
                self.links.insert(link, outbox);
                self.step(Input::Accepted { link, port });
            }
            Event::Link(LinkEvent::Connected(link)) => self.step(Input::Connected { link }),
            Event::Link(LinkEvent::Bytes(link, bytes, _permit)) => {
                let bytes = &bytes;
                self.step(Input::Bytes { link, bytes });
            }
            Event::Link(LinkEvent::Closed(link)) => self.on_closed(link),
            Event::RuntimeGone => return Err(StopReason::RuntimeGone),
            Event::Disk(DiskReport::FreeSpace(free)) => self.step(Input::DiskFull(free)),
            Event::Disk(DiskReport::Done { id, bytes }) => self.step(Input::DiskDone { id, bytes }),
            Event::Disk(DiskReport::Full(_, error)) => {
                self.disk_notices.notify(Notice::DiskFull(error));
            }
            Event::Disk(DiskReport::Failed(error)) => return Err(StopReason::Disk(error.into())),
            Event::ShutDown if self.phase == Phase::Running => {
                self.channels.requests.waiting.admit_no_more();
                self.phase = Phase::Closing;
            }
            Event::ShutDown => {}
        }
        Ok(())
    }

    fn on_closed(&mut self, link: LinkId) {
        if self.links.remove(&link).is_some() {
            self.step(Input::Closed { link });
        }
    }

    /// Starts requests for one turn, and returns whether that was enough for all that can start.
    fn start_requests(&mut self) -> Result<bool, StopReason> {
        self.carry_out()?;
        // One reading of the clock, so that a refused request is not tried again in this loop.
        let began = self.clock.now();
        loop {
            // Not after `start_next`: the node would ignore the cancellation of a request that it
            // has yet to get.
            self.cancel_dropped();
            let Some(input) = self.channels.requests.start_next(began, &self.node) else {
                return Ok(true);
            };
            self.node.step(self.clock.now(), input);
            // A refusal must be known before the next command, which would overtake this one.
            self.carry_out()?;
            if began + TURN <= self.clock.now() {
                return Ok(false);
            }
        }
    }

    /// Runs stale reads for one turn, and returns whether that was enough for all that can run.
    fn read_stale(&self) -> bool {
        let end = self.clock.now() + TURN;
        while self.channels.requests.read_next_stale(&self.node) {
            if end <= self.clock.now() {
                return false;
            }
        }
        true
    }

    fn carry_out(&mut self) -> Result<(), StopReason> {
        // A node fails its requests just before it stops. Their callers get the reason for the stop
        // instead.
        let mut failures = Vec::new();
        let mut refusal = None;
        while let Some(output) = self.node.poll() {
            match output {
                Output::Applied { id, reply } => {
                    self.channels.requests.succeed(id, Some(reply), &self.node);
                }
                Output::Readable { id } | Output::Reconfigured { id } => {
                    self.channels.requests.succeed(id, None, &self.node);
                }
                Output::Notice(zab_node::Notice::CommandRefused { reason, .. }) => {
                    refusal = Some(Error::Encoding { reason });
                }
                Output::Failed { id, error } => {
                    failures.push((id, refusal.take().unwrap_or(error.into())));
                }
                Output::Members(members) => {
                    let members: crate::Members = members.into_iter().collect();
                    let status = &self.channels.status.sender;
                    status.send_modify(|it| it.members = members.clone());
                    (self.channels.notify)(Notice::MembersChanged(members));
                }
                Output::Dial { link, address, .. } => {
                    let (outbox, end) = link::channel(link);
                    self.links.insert(link, outbox);
                    let _ = self.channels.dials.send(Dial { address, end });
                }
                Output::Send { link, bytes } => match self.links.get(&link) {
                    Some(outbox) if outbox.unsent_bytes() > self.unsent_bytes_max => {
                        (self.channels.notify)(Notice::PeerTooSlow);
                        self.on_closed(link);
                    }
                    Some(outbox) => outbox.send(bytes),
                    None => {}
                },
                Output::Close { link } => drop(self.links.remove(&link)),
                Output::Disk(task) => self.disk.push(task),
                Output::Notice(notice) => self.on_notice(notice),
                // The handles have one receiver, and each subscriber another.
                Output::Changed(change) if self.channels.feed.receiver_count() > 1 => {
                    let limits = self.channels.feed_limits;
                    self.channels.feed.send_modify(|it| it.push(change, limits));
                }
                Output::Stop(command) => return Err(StopReason::UnknownCommand(command)),
                Output::OutOfSpace => return Err(StopReason::OutOfSpace(self.directory.clone())),
                Output::Restart if self.phase != Phase::Running => {
                    return Err(StopReason::ShutDown);
                }
                Output::Restart => {
                    let restarted = self.node.start_again(&mut self.files, self.clock.now());
                    restarted.map_err(|error| StopReason::Recovery(Arc::new(error)))?;
                }
                Output::ShutDown => return Err(StopReason::ShutDown),
                Output::Changed(_) | _ => {}
            }
        }
        for (id, error) in failures {
            self.channels.requests.fail(self.clock.now(), id, error);
        }
        Ok(())
    }

    fn on_notice(&mut self, notice: zab_node::Notice) {
        if let zab_node::Notice::Protocol(zab_core::io::Note::LearnerLost { learner, .. }) = notice
        {
            let new = || Throttled::new(&self.channels.notify, "losses of that node");
            let throttled = self.loss_notices.entry(learner).or_insert_with(new);
            return throttled.notify(Notice::Node(notice));
        }
        if let zab_node::Notice::Role(role) = notice {
            let need = self.node.waiting().map(|waiting| waiting.need);
            self.channels.status.on_role(role, need);
        }
        (self.channels.notify)(Notice::Node(notice));
    }
}
