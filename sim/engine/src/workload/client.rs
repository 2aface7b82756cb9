//! An ordinary client: the real `client-core` state machine on the simulated network, with random
//! or scripted requests. A `Ticket` identifies a request. A [`Tap`] decodes the traffic of one
//! connection for the oracles.

mod crowd;
mod health_check;
mod machine;
mod outputs;
mod placement;
mod roaming;

use self::health_check::{HEALTH_CHECK_ROUNDS, HealthCheck};
use self::machine::machine;
use super::Known;
use crate::event::{Aim, ClientEvent, Event};
use crate::host::Context;
use crate::workload::recipe_client::RecipeClient;
use crate::{panics, workload};
use client_core::{Auth, Client, ClientError, ClientRequest, Input, Response, Roster, Ticket};
use sim_environment::{ConnNumber, Domain, Key, Micros, Noise, Rng, Side, SocketEvent, SocketIo};
use sim_model::wire::{FrameKind, Tap};
use sim_oracles::availability::Incident;
use sim_oracles::clients::{Calls, LeaseBounds, Timers, Watches};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::SessionStep;
use sim_script::names::client_name;
use sim_script::script::Ask;
use sim_script::settings::Settings;
use sim_trace::trace::ClientState;
use std::collections::BTreeMap;
use zk_types::{Instant, SessionId};

/// How many times faster a client sends when it is behind its schedule.
const CATCH_UP_SPEED: u64 = 6;
/// How many times more requests it may then have in flight.
const CATCH_UP_DEPTH: usize = 4;
/// The requests in flight above which a client sends no aimed ones.
const AIMED_DEPTH: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientMode {
    /// Send the requests that the workload draws.
    Work,
    /// Check that the service has recovered.
    HealthCheck,
    /// Send nothing.
    Rest,
}

#[derive(Clone, Debug)]
pub(crate) struct SimClient {
    pub(crate) index: usize,
    node: usize,
    tick: Micros,
    machine: Client,
    timers: Timers,
    calls: Calls,
    lease: LeaseBounds,
    /// Whether the machine was last told to renew its session lease.
    renews_lease: bool,
    /// The credentials that a script has added.
    logins: Vec<Auth>,
    /// The number of earlier sessions.
    generation: u64,
    conn: Option<ConnNumber>,
    is_connected: bool,
    /// Whether a server has accepted its session on the current connection.
    is_established: bool,
    has_session_ended: bool,
    /// Whether the client's list of servers may be incomplete.
    roams: bool,
    /// Whether `roams` was ever set during the current session.
    has_roamed: bool,
    /// The only server that it knows while the faults last, if it has one.
    home: Option<usize>,
    /// Recorded only while it has a home.
    incidents: Vec<(Micros, usize, Incident)>,
    /// The server that the client dialled last.
    dialled: usize,
    roster: Roster,
    /// The version of the members that the client read last, if it follows them.
    members_read: Option<u64>,
    /// Whether its program has asked it to close the session.
    is_closing: bool,
    timer_due: Option<Micros>,
    paused: bool,
    events_while_paused: Vec<SocketEvent>,
    next_ticket: u64,
    pending: BTreeMap<Ticket, ClientRequest>,
    known: Known,
    draws: u64,
    /// The size of the watches that loads have set in the current session.
    pub(super) leaked_watch_bytes: usize,
    pub(crate) mode: ClientMode,
    health_check: HealthCheck,
    pub(crate) healthy_rounds: u32,
    /// The index of the current connection's tap.
    tap: Option<usize>,
    pub(crate) watches: Watches,
    /// The results of requests, if a test needs them.
    answers: Option<BTreeMap<Ticket, Result<Response, ClientError>>>,
    /// Requests that were answered by a server.
    pub(crate) answered: u64,
    health_check_steps: u64,
    /// Draws the client's requests, unless a script lists them.
    rng: Rng,
    /// The recipe in use, in place of drawn requests.
    pub(crate) recipe: Option<RecipeClient>,
}

impl SimClient {
    pub(crate) fn new(seed: u64, noise: &Noise, index: usize, settings: &Settings) -> Self {
        let entity = u64::try_from(index).expect("few clients");
        let (machine, timers) = machine(noise, index, 0, settings);
        SimClient {
            index,
            node: settings.servers + index,
            tick: settings.tick,
            machine,
            timers,
            calls: Calls::new(index, settings.chroot(index)),
            lease: LeaseBounds::default(),
            renews_lease: false,
            logins: Vec::new(),
            generation: 0,
            conn: None,
            is_connected: false,
            is_established: false,
            has_session_ended: false,
            roams: false,
            has_roamed: false,
            home: settings.placement(index).map(|it| it.server - 1),
            incidents: Vec::new(),
            dialled: 0,
            roster: roaming::whole_roster(settings),
            members_read: None,
            is_closing: false,
            timer_due: None,
            paused: false,
            events_while_paused: Vec::new(),
            next_ticket: 0,
            pending: BTreeMap::new(),
            known: Known::default(),
            draws: 0,
            leaked_watch_bytes: 0,
            mode: ClientMode::Work,
            health_check: HealthCheck::Ready,
            healthy_rounds: 0,
            tap: None,
            watches: Watches::new(index, settings.chroot(index)),
            answers: None,
            answered: 0,
            health_check_steps: 0,
            rng: Rng::new(seed, Stream::Workload, entity),
            recipe: None,
        }
    }

    /// The client's session, [`SessionId::NONE`] before the first connection.
    pub(crate) fn session(&self) -> SessionId {
        self.machine.session_id()
    }

    /// The time before which the session cannot expire.
    pub(crate) fn certain_until(&self) -> Option<Instant> {
        self.machine.certain_until()
    }

    /// The last zxid that it has seen, unless it has yet to restore its watches.
    pub(crate) fn has_all_events_through(&self) -> Option<zk_types::Zxid> {
        let is_served = self.machine.state() == client_core::ConnectionState::Connected;
        (is_served && !self.machine.is_restoring_watches()).then(|| self.machine.last_zxid_seen())
    }

    pub(crate) fn conn(&self) -> Option<ConnNumber> {
        self.conn
    }

    pub(crate) fn keep_answers(&mut self) {
        self.answers = Some(BTreeMap::new());
    }

    pub(crate) fn has_answer(&self, ticket: Ticket) -> bool {
        self.answers
            .as_ref()
            .is_some_and(|answers| answers.contains_key(&ticket))
    }

    pub(crate) fn take_answer(&mut self, ticket: Ticket) -> Option<Result<Response, ClientError>> {
        self.answers
            .as_mut()
            .and_then(|answers| answers.remove(&ticket))
    }

    pub(crate) fn next_ticket(&self) -> Ticket {
        Ticket(self.next_ticket)
    }

    /// Whether it has or will get a session.
    pub(crate) fn has_session(&self) -> bool {
        !self.has_session_ended
    }

    /// Whether it is running, and has or will get a session.
    pub(crate) fn can_submit(&self) -> bool {
        !self.paused && !self.has_session_ended
    }

    /// Draws the pause before the next request. A client that was not served for a while hurries
    /// afterwards.
    pub(crate) fn draw_pause(&mut self, now: Micros, think: Micros) -> Micros {
        let think = self.think_time(think);
        // Recipes race only if their clients act within a round trip of each other, so they often
        // wake at the same instants.
        if self.recipe.is_some() && self.rng.percent(60) {
            return think - now % think;
        }
        let pause = 1 + self.rng.below(think * 2);
        let is_behind = self.is_behind(now, think);
        if is_behind {
            pause / CATCH_UP_SPEED + 1
        } else {
            pause
        }
    }

    /// After the faults, waiting would only add pings to the run.
    fn think_time(&self, usual: Micros) -> Micros {
        if self.mode == ClientMode::HealthCheck {
            usual.min(self.tick / 8)
        } else {
            usual
        }
    }

    /// Whether it has had fewer replies than its schedule allows.
    fn is_behind(&self, now: Micros, think: Micros) -> bool {
        self.answered < now / think
    }

    /// Draws the client's requests for this moment.
    pub(crate) fn draw(&mut self, now: Micros, settings: &Settings) -> Vec<Ask> {
        let hurry = self.is_behind(now, settings.think_time) && self.is_connected;
        let depth = if hurry {
            settings.pipeline_depth * CATCH_UP_DEPTH
        } else {
            settings.pipeline_depth
        };
        self.draw_below(depth, settings)
    }

    /// Draws requests that are sent without waiting for replies.
    pub(crate) fn draw_burst(&mut self, settings: &Settings) -> Vec<Ask> {
        let draw = |_| self.draw_below(settings.burst, settings);
        (0..settings.burst).flat_map(draw).collect()
    }

    /// Draws the requests that follow a rare step of a server, unless many are under way.
    pub(crate) fn draw_witness(&mut self, settings: &Settings) -> Vec<Ask> {
        if self.pending.len() > settings.burst * CATCH_UP_DEPTH {
            return Vec::new();
        }
        self.draws += 1;
        workload::witness(&mut self.rng, self.index, self.draws)
    }

    /// Draws requests for one znode, unless many are under way.
    pub(crate) fn draw_aimed(&mut self, aim: Aim, path: &str, settings: &Settings) -> Vec<Ask> {
        if self.pending.len() > AIMED_DEPTH {
            return Vec::new();
        }
        self.draws += 1;
        let (rng, known) = (&mut self.rng, &self.known);
        workload::aimed(
            rng,
            &settings.work,
            known,
            self.index,
            self.draws,
            (aim, path),
        )
    }

    /// Draws requests, unless `depth` of them are under way.
    fn draw_below(&mut self, depth: usize, settings: &Settings) -> Vec<Ask> {
        let is_busy = self.pending.len() >= depth;
        if !self.can_submit()
            || self.mode != ClientMode::Work
            || is_busy
            || self.is_bystander(settings)
            || settings.degraded.is_some() && self.index > 0
        {
            return Vec::new();
        }
        self.draws += 1;
        if settings.has_logins && self.rng.percent(1) {
            return vec![Ask::Auth(b"client:password".to_vec())];
        }
        let (rng, known) = (&mut self.rng, &self.known);
        workload::next(rng, &settings.work, known, self.index, self.draws)
    }

    /// Sends a drawn or scripted request.
    pub(crate) fn submit(
        &mut self,
        ask: &Ask,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        match ask {
            Ask::Request(request) => self.ask(request.clone(), taps, cx).map(|_| ()),
            Ask::Close => {
                self.is_closing = true;
                self.handle(Input::Close, taps, cx)
            }
            Ask::Auth(login) => {
                let auth = Auth {
                    scheme: "digest".to_owned(),
                    auth: login.clone(),
                };
                self.logins.push(auth.clone());
                self.handle(Input::AddAuth(auth), taps, cx)
            }
        }
    }

    /// The tap of the client's connection, if a server serves the client over it.
    pub(crate) fn open_tap(&self) -> Option<usize> {
        self.tap
            .filter(|_| self.is_connected && !self.has_session_ended)
    }

    /// The server that the client dialled last.
    pub(crate) fn server(&self) -> usize {
        self.dialled
    }

    /// The step of its session that the client has asked its server for.
    pub(crate) fn awaited_step(&self, taps: &[Tap]) -> Option<SessionStep> {
        if let [handshake] = &taps[self.open_tap()?].frames[..] {
            let is_new = matches!(handshake.what, FrameKind::Connect { session: 0, .. });
            return Some(match is_new {
                true => SessionStep::Creation,
                false => SessionStep::Resumption,
            });
        }
        if self.machine.is_restoring_watches() {
            return Some(SessionStep::WatchRestoration);
        }
        self.is_closing.then_some(SessionStep::Close)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    pub(crate) fn has_passed_health_check(&self) -> bool {
        // Clients that follow a recipe finish the recipe instead.
        self.recipe.is_some() || self.healthy_rounds >= HEALTH_CHECK_ROUNDS
    }

    /// The connection that the client believes to be open.
    pub(crate) fn open_connection(&self) -> Option<ConnNumber> {
        self.conn.filter(|_| self.open_tap().is_some())
    }

    pub(crate) fn pause(&mut self) {
        self.paused = true;
    }

    pub(crate) fn start(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        self.go_home(taps, cx)?;
        self.handle(Input::Timeout, taps, cx)?;
        self.take_lock(taps, cx)
    }

    /// Schedules the next step of the health check.
    pub(crate) fn schedule_health_check(&mut self, cx: &mut Context<'_>) {
        let key = (self.entity(), self.health_check_steps);
        self.health_check_steps += 1;
        self.schedule_after_pause(Domain::Probe, key, ClientEvent::HealthCheck, cx);
    }

    fn schedule_after_pause(
        &self,
        domain: Domain,
        key: Key,
        event: ClientEvent,
        cx: &mut Context<'_>,
    ) {
        let think = self.think_time(cx.settings.think_time);
        let pause = cx.noise.range_or(domain, key, 1, think * 2, think);
        cx.queue.after(pause, Event::Client(self.index, event));
    }

    pub(crate) fn on_event(
        &mut self,
        event: ClientEvent,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        match event {
            ClientEvent::Timer => {
                let now = cx.queue.now();
                if self.timer_due == Some(now) {
                    self.timer_due = None;
                    if !self.paused {
                        self.handle(Input::Timeout, taps, cx)?;
                    }
                }
                Ok(())
            }
            ClientEvent::HealthCheck => {
                if self.mode == ClientMode::HealthCheck {
                    self.schedule_health_check(cx);
                    if self.can_submit() {
                        self.use_all_servers(taps, cx)?;
                        return self.step_health_check(taps, cx);
                    }
                }
                Ok(())
            }
            ClientEvent::NewSession { after } if after != self.generation => Ok(()),
            ClientEvent::NewSession { .. } if self.paused => {
                let event = Event::Client(self.index, event);
                cx.queue.after(cx.settings.think_time, event);
                Ok(())
            }
            ClientEvent::NewSession { .. } => self.begin_new_session(taps, cx),
            ClientEvent::TakeLock => self.take_lock(taps, cx),
            ClientEvent::Resume => {
                self.paused = false;
                for socket_event in std::mem::take(&mut self.events_while_paused) {
                    self.receive(socket_event, taps, cx)?;
                }
                self.handle(Input::Timeout, taps, cx)
            }
        }
    }

    pub(crate) fn receive(
        &mut self,
        socket_event: SocketEvent,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        if self.paused {
            self.events_while_paused.push(socket_event);
            return Ok(());
        }
        if self.conn != Some(socket_event.conn) {
            return Ok(());
        }
        match socket_event.io {
            SocketIo::Connected => {
                self.is_connected = true;
                let server = cx.net.ends(socket_event.conn).map_or(0, |(_, to, _)| to);
                self.tap = Some(taps.len());
                let mut tap = Tap::new(self.index, server);
                tap.conn = Some(socket_event.conn);
                tap.logins = crate::host::logins(cx.settings, cx.net, socket_event.conn);
                taps.push(tap);
                self.handle(Input::Connected, taps, cx)
            }
            SocketIo::Bytes(bytes) => {
                let when = (cx.trace_hash.events(), cx.queue.now());
                let tap = &mut taps[self.tap.expect("bytes come over a tapped connection")];
                if tap.down(when, &bytes).is_err() {
                    let seen = format!("{} was sent a malformed frame", self.name());
                    return Err(Rule::ServerFrames
                        .violated(seen)
                        .client(self.index)
                        .server(tap.server));
                }
                let tap = self.tap;
                cx.notes.record(|recorder| {
                    recorder.received(self.node, socket_event.conn, Side::Accepter, bytes.len());
                });
                self.handle(Input::Bytes(&bytes), taps, cx)?;
                let tap = tap.map(|tap| &taps[tap]);
                if let Some(tap) = tap {
                    self.watches.learn_identities(tap);
                }
                self.check_nothing_withheld(tap)
            }
            SocketIo::Closed => {
                let was_connected = self.is_connected;
                cx.notes.record(|r| r.lost(self.node, socket_event.conn));
                self.disconnected();
                let input = if was_connected {
                    Input::Closed
                } else {
                    Input::ConnectFailed
                };
                self.handle(input, taps, cx)
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => Ok(()),
        }
    }

    fn handle(
        &mut self,
        input: Input<'_>,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let now = Instant::from_micros(cx.queue.now());
        let is_timeout = matches!(input, Input::Timeout);
        self.observe(&input, taps, cx.queue.now());
        // The ensemble must become idle after the faults, and some leases should lapse before.
        self.renews_lease =
            cx.settings.renews_leases && self.mode == ClientMode::Work && self.index % 3 != 2;
        self.machine.renew_lease(self.renews_lease);
        let machine = &mut self.machine;
        Rule::NoClientPanic.checked();
        panics::catch(|| machine.handle(now, input)).map_err(|panic| {
            let seen = format!("{} panicked: {panic}", client_name(self.index));
            Rule::NoClientPanic.violated(seen).client(self.index)
        })?;
        self.apply_outputs(is_timeout, taps, cx)?;
        self.follow_members(taps, cx)
    }

    /// Shows the oracles an input before the machine gets it.
    fn observe(&mut self, input: &Input<'_>, taps: &[Tap], now: Micros) {
        match (input, self.tap) {
            (Input::Connected, _) => {
                self.timers.on_connected(now);
                self.lease.on_connected();
            }
            (Input::Bytes(_), Some(tap)) => {
                self.timers.on_bytes(&taps[tap], now);
                self.lease.on_bytes(&taps[tap]);
            }
            (Input::Close, _) => self.timers.on_close(now),
            (Input::AddAuth(auth), _) => self.calls.on_auth(auth),
            _ => {}
        }
    }

    fn disconnected(&mut self) {
        self.conn = None;
        self.is_connected = false;
        self.tap = None;
        self.known.disconnected();
    }

    fn ask(
        &mut self,
        request: ClientRequest,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<Ticket, Violation> {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.pending.insert(ticket, request.clone());
        // The request is hashed when the client sends it.
        let name = ticket.0.to_be_bytes();
        cx.trace_hash.push(cx.queue.now(), 45, self.entity(), &name);
        cx.notes.record(|recorder| {
            let words = format!("{request:?}");
            recorder.invoked(self.node, ticket.0, &words);
        });
        self.handle(Input::Request { ticket, request }, taps, cx)?;
        self.roam(ticket, taps, cx)?;
        Ok(ticket)
    }

    /// The event that replaces the current session.
    pub(crate) fn new_session(&self) -> ClientEvent {
        let after = self.generation;
        ClientEvent::NewSession { after }
    }

    fn begin_new_session(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        if let Some(conn) = self.conn {
            cx.net.close(conn, Side::Dialler);
        }
        self.disconnected();
        self.is_established = false;
        self.generation += 1;
        self.leaked_watch_bytes = 0;
        (self.machine, self.timers) = machine(cx.noise, self.index, self.generation, cx.settings);
        self.lease = LeaseBounds::default();
        self.calls = Calls::new(self.index, cx.settings.chroot(self.index));
        self.roster = roaming::whole_roster(cx.settings);
        self.members_read = None;
        self.has_roamed = false;
        self.has_session_ended = false;
        self.is_closing = false;
        self.timer_due = None;
        self.pending.clear();
        self.watches.session_over();
        self.health_check = HealthCheck::Ready;
        for auth in self.logins.clone() {
            self.handle(Input::AddAuth(auth), taps, cx)?;
        }
        self.go_home(taps, cx)?;
        self.handle(Input::Timeout, taps, cx)
    }

    fn learn(&mut self, request: &ClientRequest, result: &Result<Response, ClientError>) {
        if let Ok(response) = result {
            self.known.learn(request, response);
        }
    }

    fn set_timer(&mut self, cx: &mut Context<'_>) {
        let Some(deadline) = self.machine.next_deadline() else {
            return;
        };
        let due = deadline.as_micros().max(cx.queue.now() + 1);
        if self.timer_due.is_none_or(|known| due < known) {
            self.timer_due = Some(due);
            cx.queue
                .at(due, Event::Client(self.index, ClientEvent::Timer));
        }
    }

    pub(crate) fn trace_state(&self) -> ClientState {
        ClientState {
            connection: format!("{:?}", self.machine.state()).to_lowercase(),
            server: self.machine.server(),
            session: self.machine.session_id().0,
            pending: self.pending.len(),
            is_paused: self.paused,
        }
    }

    fn name(&self) -> String {
        client_name(self.index)
    }

    fn entity(&self) -> u64 {
        u64::try_from(self.index).expect("few clients")
    }
}
