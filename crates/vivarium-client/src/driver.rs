//! A client's background task, which connects `client-core` to the socket, timers and handles.

mod ends;
mod holders;
mod servers;

pub use self::ends::Session;
pub(crate) use self::ends::{Answer, Command, Ends, Notice, Published, SetsWatch};

use self::ends::Search;
use self::holders::Holders;
use self::servers::Servers;
use crate::clock::{Alarm, Clock};
use crate::fault::{Reason, ServerFault};
use crate::feed::{Feed, Reader, feed};
use crate::link::{DnsCache, Link, LinkEvent};
use crate::options::REQUESTS_MAX_DEFAULT;
use crate::runtime::{Handle, Slice};
use crate::watch::Watch;
use crate::{ConnectSettings, Tls, below};
use client_core::{
    Chroot, Client, ClientError, ConnectionState, End, EventKind, Input, KeeperState, Loss, Output,
    Response, Roster, Ticket, WatchedEvent,
};
use std::collections::BTreeMap;
use std::mem;
use tls::wants_tls;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, oneshot, watch};
use zk_types::Instant;

/// The most commands, or notices, to handle before polling the connection again.
const BATCH_MAX: usize = 1_024;
/// Any reader can take fewer events than this in one turn.
const BURST_MIN: usize = 32;

pub(crate) struct Driver {
    core: Client,
    runtime: Handle,
    clock: Clock,
    servers: Servers,
    search: Search,
    /// Why the last connection failed, if the driver knows more than `client-core`'s [`Loss`].
    last_failure: Option<Reason>,
    faults: BTreeMap<usize, Reason>,
    is_connected: bool,
    dns: DnsCache,
    tls: Option<Tls>,
    link: Link,
    commands: mpsc::UnboundedReceiver<Command>,
    has_handles: bool,
    /// Whether the queued commands have waited for a connection, or for room on it.
    has_backlog: bool,
    requests_max: usize,
    notifier: mpsc::UnboundedSender<Notice>,
    notices: mpsc::UnboundedReceiver<Notice>,
    holders: Holders,
    latest: watch::Sender<Published>,
    next_ticket: Ticket,
    callers: BTreeMap<Ticket, Caller>,
    listeners: BTreeMap<Ticket, Feed>,
    events: Vec<(Chroot, Feed)>,
    /// The events since the task last yielded.
    fed: usize,
    /// The replies since a command last woke the task.
    answered: usize,
    /// Whether this batch of commands has looked for dropped requests, which takes a while.
    has_made_room: bool,
}

/// A caller that is waiting for the reply to its request.
struct Caller {
    answer: oneshot::Sender<Answer>,
    listener: Option<Reader>,
}

impl Driver {
    pub(crate) fn new(
        mut core: Client,
        runtime: Handle,
        roster: watch::Sender<Roster>,
        settings: &ConnectSettings,
    ) -> (Self, Ends) {
        let clock = Clock::start(runtime.clone());
        let servers = Servers::new(roster);
        core.use_servers(clock.now(), servers.roster());
        let search = Search {
            attempts_left: core.attempts_left(),
            cut_short_at: None,
        };
        let (latest, receiver) = watch::channel(Published {
            session: session_of(&core, &servers),
            faults: Vec::new(),
            search,
        });
        let (sender, commands) = mpsc::unbounded_channel();
        let (notifier, notices) = mpsc::unbounded_channel();
        let holders = Holders::default();
        let ends = Ends {
            commands: sender,
            notices: notifier.clone(),
            latest: receiver,
            lease_end: holders.subscribe(),
            clock: clock.clone(),
        };
        let driver = Driver {
            core,
            runtime,
            clock,
            servers,
            search,
            last_failure: None,
            faults: BTreeMap::new(),
            is_connected: false,
            dns: DnsCache::default(),
            tls: settings.tls.clone(),
            link: Link::Idle,
            commands,
            has_handles: true,
            has_backlog: true,
            requests_max: settings.requests_max,
            notifier,
            notices,
            holders,
            latest,
            next_ticket: Ticket(0),
            callers: BTreeMap::new(),
            listeners: BTreeMap::new(),
            events: Vec::new(),
            fed: 0,
            answered: 0,
            has_made_room: false,
        };
        (driver, ends)
    }

    /// Runs until all handles are dropped and the session has ended.
    pub(crate) async fn run(mut self) {
        let mut alarm = Alarm::default();
        while self.has_handles || self.core.next_deadline().is_some() {
            let deadline = self.core.next_deadline();
            let takes_commands = self.takes_commands();
            // An unbiased `select!` is random, so simulated runs would not be reproducible.
            tokio::select! {
                biased;
                event = self.link.next() => self.on_link_event(event),
                command = self.commands.recv(), if takes_commands => {
                    self.on_command(command);
                    if mem::take(&mut self.answered) > 1 {
                        // The other callers that were woken are about to send too. Tokio's default
                        // runtime would run this task after each of them, for one write each.
                        self.runtime.yield_to_woken().await;
                    }
                }
                Some(notice) = self.notices.recv() => self.on_notice(notice),
                () = self.servers.changed() => self.on_server_list_changed(),
                () = alarm.by(&self.clock, deadline) => {}
            }
            self.handle_ready();
            if let fed @ 1.. = mem::take(&mut self.fed) {
                self.yield_to_readers(fed).await;
            }
        }
    }

    /// Readers on this thread get their turn before the next batch of events. One that passes them
    /// on through tokio's channels needs many turns for a burst, and gets them for a moment.
    async fn yield_to_readers(&mut self, fed: usize) {
        let (mut slice, mut before, mut idle) = (Slice::default(), usize::MAX, 0);
        loop {
            self.runtime.yield_now().await;
            if fed < BURST_MIN {
                return;
            }
            let feeds = (self.listeners.values()).chain(self.events.iter().map(|(_, feed)| feed));
            let unread: usize = feeds.map(Feed::unread).sum();
            let has_read = unread < mem::replace(&mut before, unread);
            idle = if has_read { 0 } else { idle + 1 };
            if unread == 0 || idle == self.runtime.yields_per_round() || slice.is_used_up() {
                return;
            }
        }
    }

    /// On a connection, a burst waits for replies, and is not refused; see
    /// [`ConnectSettings::requests_max`].
    fn takes_commands(&self) -> bool {
        let is_full = self.core.outstanding() >= self.requests_max.max(REQUESTS_MAX_DEFAULT);
        self.has_handles && !(is_full && self.is_connected)
    }

    /// Forgets the requests that wait for a connection, but have no caller any more.
    fn withdraw_dropped(&mut self) {
        self.core.withdraw(|ticket| {
            let is_dropped = self.callers[&ticket].answer.is_closed();
            if is_dropped {
                self.callers.remove(&ticket);
                self.listeners.remove(&ticket);
            }
            is_dropped
        });
    }

    /// Handles whatever else is ready, so that a busy connection starves nothing.
    fn handle_ready(&mut self) {
        for _ in 0..BATCH_MAX {
            if !self.takes_commands() {
                self.has_backlog = true;
                break;
            }
            match self.commands.try_recv() {
                Ok(command) => self.on_command(Some(command)),
                Err(TryRecvError::Disconnected) => self.on_command(None),
                Err(TryRecvError::Empty) => {
                    self.has_backlog = !self.is_connected;
                    break;
                }
            }
        }
        for _ in 0..BATCH_MAX {
            let Ok(notice) = self.notices.try_recv() else {
                break;
            };
            self.on_notice(notice);
        }
        if self.servers.refresh() {
            self.on_server_list_changed();
        }
        let now = self.clock.now();
        if self.core.next_deadline().is_some_and(|at| at <= now) {
            self.handle(Input::Timeout);
        }
        self.publish();
        self.holders.confirm(now, &self.core);
        self.has_made_room = false;
    }

    fn on_link_event(&mut self, event: LinkEvent) {
        // These bytes may complete a handshake, which sends all that waits.
        self.withdraw_dropped();
        let now = self.clock.now();
        self.core.handle(
            now,
            match event {
                LinkEvent::Resolved(addresses) => {
                    self.core.resolved(&addresses);
                    return self.dial(Reason::NoAnswer);
                }
                LinkEvent::Undialled(reason) => return self.dial(reason),
                LinkEvent::Connected => Input::Connected,
                LinkEvent::Failed(reason) => {
                    self.last_failure = Some(reason);
                    Input::ConnectFailed
                }
                LinkEvent::Bytes(count) => {
                    let bytes = self.link.bytes(count);
                    if !self.is_connected && wants_tls(bytes) {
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
        self.drain_outputs(now);
        if let Some(members) = self.core.take_members() {
            self.servers.follow(&members, self.tls.as_ref());
        }
    }

    /// Dials the server's next address. If there is none, the attempt fails with `reason`.
    fn dial(&mut self, reason: Reason) {
        let address = self.core.next_address(self.clock.now());
        let Some((server, address)) = self.core.server().zip(address) else {
            return self.on_link_event(LinkEvent::Failed(reason));
        };
        let server = self.servers.name(server).to_owned();
        self.link = Link::dial(&self.runtime, self.tls.clone(), server, address);
        self.search.attempts_left = self.core.attempts_left();
    }

    fn on_server_list_changed(&mut self) {
        self.faults.retain(|&server, _| self.servers.has(server));
        let roster = self.servers.roster();
        let now = self.clock.now();
        self.core.use_servers(now, roster);
        self.drain_outputs(now);
    }

    fn on_command(&mut self, command: Option<Command>) {
        // A change of the servers comes before the commands that were sent after it.
        if self.servers.refresh() {
            self.on_server_list_changed();
        }
        match command {
            None => {
                self.has_handles = false;
                self.handle(Input::Close);
            }
            Some(Command::Close) => self.handle(Input::Close),
            Some(Command::Barrier(done)) => {
                self.publish();
                let _ = done.send(());
            }
            Some(Command::AddAuth(auth)) => self.handle(Input::AddAuth(auth)),
            Some(Command::Events(root, feed)) => self.subscribe(root, feed),
            Some(Command::Request { answer, .. }) if self.has_backlog && answer.is_closed() => {}
            Some(Command::Request {
                request,
                listen,
                answer,
            }) => {
                if self.core.outstanding() >= self.requests_max
                    && !mem::replace(&mut self.has_made_room, true)
                {
                    self.withdraw_dropped();
                }
                let ticket = self.next_ticket;
                self.next_ticket = Ticket(ticket.0 + 1);
                let listener = (listen == SetsWatch::Yes).then(|| {
                    let (sender, receiver) = feed();
                    self.listeners.insert(ticket, sender);
                    receiver
                });
                self.callers.insert(ticket, Caller { answer, listener });
                self.handle(Input::Request { ticket, request });
            }
        }
    }

    fn on_notice(&mut self, notice: Notice) {
        match notice {
            Notice::WatchDropped(ticket) => {
                self.listeners.remove(&ticket);
                self.handle(Input::Unwatch { ticket });
            }
            Notice::LeaseTaken(confirm) => self.holders.add(confirm, &mut self.core),
            Notice::LeaseDropped => self.holders.remove(&mut self.core),
        }
    }

    /// Subscribes to events. After the session has ended, the feed is dropped to end the stream.
    fn subscribe(&mut self, root: Chroot, feed: Feed) {
        if self.core.next_deadline().is_some() {
            self.events.retain(|(_, feed)| feed.has_reader());
            self.events.push((root, feed));
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        let now = self.clock.now();
        self.core.handle(now, input);
        self.drain_outputs(now);
    }

    /// Carries out the core's outputs. Publishes first, so that a woken caller sees the new state.
    fn drain_outputs(&mut self, now: Instant) {
        self.publish();
        while let Some(output) = self.core.poll_output() {
            match output {
                Output::Connect { server } => {
                    self.last_failure = None;
                    let server = self.servers.name(server).to_owned();
                    self.link = Link::resolve(&self.runtime, &self.dns, server);
                }
                Output::Send(bytes) => self.link.send(&bytes),
                Output::Disconnect => self.link = Link::Idle,
                Output::Reply { ticket, result, .. } => self.answer(ticket, result),
                Output::Event { event, watchers } => self.dispatch_event(now, &event, &watchers),
                Output::WatchEnded { ticket } => drop(self.listeners.remove(&ticket)),
                Output::State(state) => {
                    self.is_connected = state != ConnectionState::Connecting;
                    if self.is_connected {
                        self.faults.clear();
                        self.search.attempts_left = self.core.attempts_left();
                    }
                }
                Output::ConnectionLost { server, loss } => self.on_lost(server, loss),
            }
        }
        if !self.is_connected {
            // Not before the faults are recorded: `open` reports them once no attempt is left.
            self.search.attempts_left = self.core.attempts_left();
        }
    }

    /// Records why a connection attempt failed. Losing an established connection is not recorded,
    /// because the server may resume the session at once.
    fn on_lost(&mut self, server: usize, loss: Loss) {
        if loss == Loss::HandshakeTimeout && self.core.attempts_left() > 0 {
            self.search.cut_short_at = Some(self.runtime.now());
        }
        let reason = match loss {
            _ if self.is_connected || !self.servers.has(server) => return,
            Loss::ConnectFailed | Loss::HandshakeTimeout | Loss::ReadTimeout => Reason::NoAnswer,
            Loss::Closed => Reason::Closed,
            Loss::Protocol => Reason::OtherProtocol,
        };
        self.faults
            .insert(server, self.last_failure.take().unwrap_or(reason));
    }

    /// Completes a request. If the caller is gone, dropping the [`Watch`] removes it again.
    fn answer(&mut self, ticket: Ticket, result: Result<Response, ClientError>) {
        let Caller { answer, listener } = self
            .callers
            .remove(&ticket)
            .expect("each request is answered once");
        if result.is_err() {
            self.listeners.remove(&ticket);
        }
        let listener = listener.filter(|_| result.is_ok());
        let watch = listener.map(|events| Watch::new(events, ticket, self.notifier.clone()));
        self.answered += 1;
        let _ = answer.send(Answer { result, watch });
    }

    /// Passes an event on. A stream that is full or dropped ends.
    fn dispatch_event(&mut self, now: Instant, event: &WatchedEvent, watchers: &[Ticket]) {
        self.fed += 1;
        for ticket in watchers {
            if let Some(listener) = self.listeners.get_mut(ticket)
                && !listener.push(now, event)
            {
                self.listeners.remove(ticket);
            }
        }
        self.events
            .retain_mut(|(root, feed)| !below::concerns(root, event) || feed.push(now, event));
        if let KeeperState::Expired | KeeperState::AuthFailed | KeeperState::Closed = event.state {
            self.events.clear();
        }
    }

    fn publish(&mut self) {
        let (core, servers, faults) = (&self.core, &self.servers, &self.faults);
        self.holders.publish(core.certain_until());
        self.latest.send_if_modified(|latest| {
            let session = &latest.session;
            let is_stale = session.state != core.state()
                || session.id != core.session_id()
                || session.last_zxid_seen != core.last_zxid_seen()
                || session.server.as_deref() != core.server().map(|server| servers.name(server));
            if is_stale {
                latest.session = session_of(core, servers);
            }
            let old_faults = latest.faults.iter().map(|it| (&*it.server, &it.reason));
            let new_faults = faults
                .iter()
                .map(|(&server, last_failure)| (servers.name(server), last_failure));
            let faults_changed = latest.search != self.search || !old_faults.eq(new_faults);
            if faults_changed {
                let fault = |(&server, reason): (&usize, &Reason)| ServerFault {
                    server: servers.name(server).to_owned(),
                    reason: reason.clone(),
                };
                latest.faults = faults.iter().map(fault).collect();
                latest.search = self.search;
            }
            is_stale || faults_changed
        });
    }
}

impl Drop for Driver {
    /// If the runtime shuts down under a live session, its handles see a closed one.
    fn drop(&mut self) {
        if self.core.next_deadline().is_none() {
            return;
        }
        self.holders.publish(None);
        let closed = ConnectionState::Over(End::Closed);
        self.latest.send_modify(|it| it.session.state = closed);
        let event = WatchedEvent {
            kind: EventKind::None,
            state: KeeperState::Closed,
            path: String::new(),
            zxid: None,
        };
        self.dispatch_event(self.clock.now(), &event, &[]);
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
