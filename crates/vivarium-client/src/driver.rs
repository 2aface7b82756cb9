//! A client's background task, which connects `client-core` to the socket, timers and handles.

mod servers;

use self::servers::Servers;
use crate::Tls;
use crate::clock::Clock;
use crate::fault::{Reason, ServerFault};
use crate::link::{DnsCache, Link, LinkEvent};
use crate::runtime::Handle;
use crate::watch::Watch;
use client_core::{
    Auth, Client, ClientError, ClientRequest, ConnectionState, Input, KeeperState, Loss, Output,
    Response, Roster, Ticket, WatchedEvent,
};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use tls::wants_tls;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, oneshot, watch};
use zk_types::{Instant, SessionId, Zxid};

/// The state of a client's session.
#[derive(Clone, PartialEq, Eq)]
pub struct Session {
    /// Connected, looking for a server, or over.
    pub state: ConnectionState,
    /// The session's id, [`SessionId::NONE`] before the first connection.
    pub id: SessionId,
    /// The session's password. With the id and the password another client can take over the session.
    pub password: Vec<u8>,
    /// The negotiated session timeout.
    pub timeout: Duration,
    /// The last transaction that the client saw in a reply.
    pub last_zxid_seen: Zxid,
    /// The server of the connection, as the connection string names it.
    pub server: Option<String>,
}

/// Shows no password.
impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("state", &self.state)
            .field("id", &self.id)
            .field("timeout", &self.timeout)
            .field("last_zxid_seen", &self.last_zxid_seen)
            .field("server", &self.server)
            .finish_non_exhaustive()
    }
}

/// The state that the driver publishes to the handles.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) session: Session,
    /// The servers that failed since the last connection, in the order of the connection string.
    pub(crate) faults: Vec<ServerFault>,
    /// How many servers have no entry in `faults`.
    pub(crate) untried: usize,
    /// The end of the session lease. A change of this field alone wakes no task.
    pub(crate) certain_until: Option<Instant>,
    /// The clock for `certain_until`.
    pub(crate) clock: Clock,
}

/// The most commands, or dropped watches, to handle before polling the connection again.
const AT_ONCE_MAX: usize = 1_024;

/// A message from a handle to the task.
pub(crate) enum Command {
    Request {
        request: ClientRequest,
        listen: Listen,
        answer: oneshot::Sender<Answer>,
    },
    AddAuth(Auth),
    Events(mpsc::Sender<WatchedEvent>),
    /// Answered once an earlier change of the server list has been applied and published.
    Settle(oneshot::Sender<()>),
    Close,
}

/// Whether the answer to a request brings a [`Watch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listen {
    No,
    Yes,
}

/// The answer to a request.
pub(crate) struct Answer {
    pub(crate) result: Result<Response, ClientError>,
    pub(crate) watch: Option<Watch>,
}

/// The task of one client.
pub(crate) struct Driver {
    core: Client,
    runtime: Handle,
    clock: Clock,
    servers: Servers,
    attempts: usize,
    /// Why the last connection failed, if the driver knows more than `client-core`'s [`Loss`].
    last_failure: Option<Reason>,
    faults: BTreeMap<usize, Reason>,
    is_served: bool,
    names: DnsCache,
    tls: Option<Tls>,
    link: Link,
    commands: mpsc::Receiver<Command>,
    handles: Handles,
    dropped: (
        mpsc::UnboundedSender<Ticket>,
        mpsc::UnboundedReceiver<Ticket>,
    ),
    known: watch::Sender<Known>,
    next_ticket: Ticket,
    waiting: BTreeMap<
        Ticket,
        (
            oneshot::Sender<Answer>,
            Option<mpsc::Receiver<WatchedEvent>>,
        ),
    >,
    listeners: BTreeMap<Ticket, mpsc::Sender<WatchedEvent>>,
    events: Vec<mpsc::Sender<WatchedEvent>>,
}

/// Whether any handle on the client remains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handles {
    Some,
    None,
}

impl Driver {
    pub(crate) fn new(
        mut core: Client,
        runtime: Handle,
        roster: watch::Sender<Roster>,
        tls: Option<Tls>,
        commands: mpsc::Receiver<Command>,
    ) -> (Self, watch::Receiver<Known>) {
        let clock = Clock::start(runtime.clone());
        let servers = Servers::new(roster);
        core.use_servers(clock.now(), servers.roster());
        let (known, receiver) = watch::channel(Known {
            session: session_of(&core, &servers),
            faults: Vec::new(),
            untried: servers.count(),
            certain_until: None,
            clock: clock.clone(),
        });
        let driver = Driver {
            core,
            runtime,
            clock,
            servers,
            attempts: 0,
            last_failure: None,
            faults: BTreeMap::new(),
            is_served: false,
            names: DnsCache::default(),
            tls,
            link: Link::Idle,
            commands,
            handles: Handles::Some,
            dropped: mpsc::unbounded_channel(),
            known,
            next_ticket: Ticket(0),
            waiting: BTreeMap::new(),
            listeners: BTreeMap::new(),
            events: Vec::new(),
        };
        (driver, receiver)
    }

    /// Runs until all handles are dropped and the session has ended.
    pub(crate) async fn run(mut self) {
        while self.handles == Handles::Some || self.core.next_deadline().is_some() {
            let deadline = self.core.next_deadline();
            // An unbiased `select!` is random, so simulated runs would not be reproducible.
            tokio::select! {
                biased;
                event = self.link.next() => self.on_link_event(event),
                command = self.commands.recv(), if self.handles == Handles::Some => self.on_command(command),
                Some(ticket) = self.dropped.1.recv() => self.on_dropped(ticket),
                () = self.servers.changed() => self.on_servers(),
                () = self.clock.sleep_until(deadline) => {}
            }
            self.serve_waiting();
            self.publish();
        }
    }

    /// Handles whatever else is ready, so that a busy connection starves nothing.
    fn serve_waiting(&mut self) {
        for _ in 0..AT_ONCE_MAX {
            match self.commands.try_recv() {
                Ok(command) => self.on_command(Some(command)),
                Err(TryRecvError::Disconnected) if self.handles == Handles::Some => {
                    self.on_command(None);
                }
                Err(_) => break,
            }
        }
        for _ in 0..AT_ONCE_MAX {
            let Ok(ticket) = self.dropped.1.try_recv() else {
                break;
            };
            self.on_dropped(ticket);
        }
        if self.servers.refresh() {
            self.on_servers();
        }
        let now = self.clock.now();
        if self.core.next_deadline().is_some_and(|at| at <= now) {
            self.handle(Input::Timeout);
        }
    }

    fn on_link_event(&mut self, event: LinkEvent) {
        let now = self.clock.now();
        self.core.handle(
            now,
            match event {
                LinkEvent::Connected => Input::Connected,
                LinkEvent::Failed(reason) => {
                    self.last_failure = Some(reason);
                    Input::ConnectFailed
                }
                LinkEvent::Bytes(count) => {
                    let bytes = self.link.bytes(count);
                    if !self.is_served && wants_tls(bytes) {
                        self.last_failure = Some(Reason::WantsTls);
                    }
                    Input::Bytes(bytes)
                }
                LinkEvent::Closed(reason) => {
                    self.last_failure = reason;
                    Input::Closed
                }
            },
        );
        self.execute();
        if let Some(members) = self.core.take_members() {
            self.servers.follow(&members, self.tls.as_ref());
        }
    }

    fn on_servers(&mut self) {
        self.faults.retain(|&server, _| self.servers.has(server));
        let roster = self.servers.roster();
        self.core.use_servers(self.clock.now(), roster);
        self.execute();
    }

    fn on_command(&mut self, command: Option<Command>) {
        // A change of the servers comes before the commands that were sent after it.
        if self.servers.refresh() {
            self.on_servers();
        }
        match command {
            None => {
                self.handles = Handles::None;
                self.handle(Input::Close);
            }
            Some(Command::Close) => self.handle(Input::Close),
            Some(Command::Settle(done)) => {
                self.publish();
                let _ = done.send(());
            }
            Some(Command::AddAuth(auth)) => self.handle(Input::AddAuth(auth)),
            Some(Command::Events(events)) => self.on_listener(events),
            Some(Command::Request {
                request,
                listen,
                answer,
            }) => {
                let ticket = self.next_ticket;
                self.next_ticket = Ticket(ticket.0 + 1);
                let listener = (listen == Listen::Yes).then(|| {
                    let (sender, receiver) = mpsc::channel(Watch::EVENTS_MAX);
                    self.listeners.insert(ticket, sender);
                    receiver
                });
                self.waiting.insert(ticket, (answer, listener));
                self.handle(Input::Request { ticket, request });
            }
        }
    }

    fn on_dropped(&mut self, ticket: Ticket) {
        self.listeners.remove(&ticket);
        self.handle(Input::Unwatch { ticket });
    }

    /// Subscribes to events. After the session has ended, the sender is dropped to end the stream.
    fn on_listener(&mut self, events: mpsc::Sender<WatchedEvent>) {
        if self.core.next_deadline().is_some() {
            self.events.push(events);
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        self.core.handle(self.clock.now(), input);
        self.execute();
    }

    /// Carries out the core's outputs. Publishes first, so that a woken caller sees the new state.
    fn execute(&mut self) {
        self.publish();
        while let Some(output) = self.core.poll_output() {
            match output {
                Output::Connect { server } => {
                    // A round tries each server once, and each round begins at the next of its addresses.
                    let round = self.attempts / self.servers.count();
                    self.attempts = self.attempts.wrapping_add(1);
                    self.last_failure = None;
                    let (tls, server) = (self.tls.clone(), self.servers.name(server).to_owned());
                    self.link = Link::dial(&self.runtime, &self.names, tls, server, round);
                }
                Output::Send(bytes) => self.link.send(&bytes),
                Output::Disconnect => self.link = Link::Idle,
                Output::Reply {
                    ticket,
                    zxid: _,
                    result,
                } => self.answer(ticket, result),
                Output::Event { event, watchers } => self.dispatch_event(&event, &watchers),
                Output::WatchEnded { ticket } => drop(self.listeners.remove(&ticket)),
                Output::State(state) => {
                    self.is_served = state != ConnectionState::Connecting;
                    if self.is_served {
                        self.faults.clear();
                    }
                }
                Output::ConnectionLost { server, loss } => self.on_lost(server, loss),
            }
        }
    }

    /// Records why a connection attempt failed. Losing an established connection is not recorded, because the server
    /// may resume the session at once.
    fn on_lost(&mut self, server: usize, loss: Loss) {
        let reason = match loss {
            _ if self.is_served || !self.servers.has(server) => return,
            Loss::ConnectFailed | Loss::HandshakeTimeout | Loss::ReadTimeout => Reason::NoAnswer,
            Loss::Closed => Reason::Closed,
            Loss::Protocol => Reason::OtherProtocol,
        };
        self.faults
            .insert(server, self.last_failure.take().unwrap_or(reason));
    }

    /// Completes a request. If the caller is gone, dropping the [`Watch`] removes it again.
    fn answer(&mut self, ticket: Ticket, result: Result<Response, ClientError>) {
        let (answer, listener) = self
            .waiting
            .remove(&ticket)
            .expect("each request is answered once");
        if result.is_err() {
            self.listeners.remove(&ticket);
        }
        let listener = listener.filter(|_| result.is_ok());
        let watch = listener.map(|events| Watch::new(events, ticket, self.dropped.0.clone()));
        let _ = answer.send(Answer { result, watch });
    }

    /// Passes an event on. A stream that is full or dropped ends.
    fn dispatch_event(&mut self, event: &WatchedEvent, watchers: &[Ticket]) {
        for ticket in watchers {
            if let Some(listener) = self.listeners.get(ticket)
                && listener.try_send(event.clone()).is_err()
            {
                self.listeners.remove(ticket);
            }
        }
        self.events
            .retain(|events| events.try_send(event.clone()).is_ok());
        if let KeeperState::Expired | KeeperState::AuthFailed | KeeperState::Closed = event.state {
            self.events.clear();
        }
    }

    fn publish(&mut self) {
        let (core, servers, faults) = (&self.core, &self.servers, &self.faults);
        self.known.send_if_modified(|known| {
            known.certain_until = core.certain_until();
            let session = &known.session;
            let is_stale = session.state != core.state()
                || session.id != core.session_id()
                || session.last_zxid_seen != core.last_zxid_seen()
                || session.server.as_deref() != core.server().map(|server| servers.name(server));
            if is_stale {
                known.session = session_of(core, servers);
            }
            let shown = known.faults.iter().map(|it| (&*it.server, &it.reason));
            let present = faults
                .iter()
                .map(|(&server, last_failure)| (servers.name(server), last_failure));
            let untried = servers.count() - faults.len();
            let faults_changed = known.untried != untried || !shown.eq(present);
            if faults_changed {
                let fault = |(&server, reason): (&usize, &Reason)| ServerFault {
                    server: servers.name(server).to_owned(),
                    reason: reason.clone(),
                };
                known.faults = faults.iter().map(fault).collect();
                known.untried = untried;
            }
            is_stale || faults_changed
        });
    }
}

fn session_of(core: &Client, servers: &Servers) -> Session {
    Session {
        state: core.state(),
        id: core.session_id(),
        password: core.password().to_vec(),
        timeout: core.session_timeout(),
        last_zxid_seen: core.last_zxid_seen(),
        server: core.server().map(|server| servers.name(server).to_owned()),
    }
}
