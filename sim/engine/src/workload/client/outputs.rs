//! Carries out the outputs of a client's state machine, and checks them against the connection's
//! decoded traffic (its [`Tap`], whose frame 1 is the handshake reply). The numbers 40 to 44 tag
//! kinds of event in the trace hash.

use super::crowd::LOCK_PREFIX;
use super::health_check::HEALTH_CHECK_PREFIX;
use super::{ClientMode, SimClient};
use crate::host::Context;
use client_core::{
    ClientError, ConnectionState, End, Loss, Output, Response, Ticket, WatchedEvent,
};
use sim_environment::{Domain, Micros, Port, Side};
use sim_model::txn::{self, Change, Created};
use sim_model::wire::{FrameKind, Tap};
use sim_oracles::availability::Incident;
use sim_oracles::clients::{Record, Watched};
use sim_oracles::ledger::Committed;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::members::id;
use sim_script::names::server_name;
use sim_script::settings::{Locality, Settings};
use sim_trace::trace::Kind;
use zk_types::{ErrorCode, RecordBody, Zxid};

impl SimClient {
    /// `is_timeout` tells whether the client's own timer caused them.
    pub(super) fn apply_outputs(
        &mut self,
        is_timeout: bool,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let now = cx.queue.now();
        let tap_before = self.tap;
        let mut bound = Bound::default();
        while let Some(output) = self.machine.poll_output() {
            bound.step();
            match output {
                Output::Connect { server } => {
                    cx.trace_hash.push(
                        now,
                        40,
                        self.entity(),
                        &u64::try_from(server).expect("few servers").to_be_bytes(),
                    );
                    self.timers.on_dial(server, now)?;
                    self.conn = Some(cx.net.dial(self.node, server, Port::Client));
                    self.dialled = server;
                    self.is_connected = false;
                }
                Output::Send(bytes) => {
                    cx.trace_hash.push(now, 41, self.entity(), &bytes);
                    let when = (cx.trace_hash.events(), now);
                    let tap = self.tap.expect("clients send over a connection that is up");
                    Rule::ClientFrames.checked();
                    if taps[tap].up(when, &bytes).is_err() {
                        let seen = format!("{} sends a malformed frame", self.name());
                        return Err(Rule::ClientFrames.violated(seen).client(self.index));
                    }
                    self.calls.on_sent(&taps[tap])?;
                    check_sent(self.index, &bytes, cx.settings)?;
                    if is_timeout {
                        taps[tap].on_timer_request();
                    }
                    let conn = self
                        .conn
                        .expect("clients send over a connection that is up");
                    cx.notes.record(|recorder| {
                        let ends = cx.net.ends(conn);
                        recorder.sent(self.node, conn, Side::Dialler, ends, &bytes);
                    });
                    cx.net.send(conn, Side::Dialler, bytes);
                }
                Output::Disconnect => {
                    if let Some(conn) = self.conn {
                        cx.net.close(conn, Side::Dialler);
                    }
                    self.disconnected();
                }
                Output::Reply {
                    ticket,
                    zxid,
                    result,
                } => {
                    // The answers came as bytes, which are hashed already.
                    let settled = completion_bytes(ticket, zxid, &result);
                    cx.trace_hash.push(now, 42, self.entity(), &settled);
                    let order = cx.trace_hash.events();
                    cx.notes.record(|recorder| {
                        let zxid = zxid.map(|zxid| zxid.0);
                        recorder.settled(self.node, ticket.0, zxid, &describe_result(&result));
                    });
                    Rule::SingleCompletion.checked();
                    if let Err(ClientError::ConnectionLoss) = result {
                        Rule::LossCause.checked();
                        if self.is_connected {
                            let seen = format!(
                                "{} reported ConnectionLoss, but is still connected",
                                self.name()
                            );
                            return Err(Rule::LossCause.violated(seen).client(self.index));
                        }
                    }
                    let request = self.pending.remove(&ticket).ok_or_else(|| {
                        let seen = format!("{} completed request {} twice", self.name(), ticket.0);
                        Rule::SingleCompletion.violated(seen).client(self.index)
                    })?;
                    if let Err(ClientError::TooLong { bytes, .. }) = result {
                        check_refused(self.index, bytes, cx.settings)?;
                    }
                    if self.is_bystander(cx.settings) {
                        let error = result.as_ref().err().map(ToString::to_string);
                        cx.oracles.load.check_bystander(error.as_deref())?;
                    }
                    self.answered += u64::from(zxid.is_some());
                    let record = Record {
                        order,
                        ticket,
                        request: &request,
                        zxid,
                        result: &result,
                    };
                    let tap = self.tap.filter(|_| zxid.is_some());
                    let exchange = tap.and_then(|tap| taps[tap].claim());
                    self.calls.on_result(&record, exchange)?;
                    if let Some(playback) = &mut cx.playback {
                        let transcript = &mut cx.notes.transcript;
                        playback.on_reply(transcript, now, (self.index, ticket), &result);
                    }
                    self.watches.reply(&record)?;
                    if let Some(answers) = &mut self.answers {
                        answers.insert(ticket, result.clone());
                    }
                    self.learn(&request, &result);
                    if let Some(recipe) = &mut self.recipe {
                        recipe.on_reply(ticket, &result);
                    }
                    let is_refused = matches!(
                        result,
                        Err(ClientError::Server(
                            ErrorCode::NotReadOnly | ErrorCode::ThrottledOp
                        ))
                    );
                    let is_served = zxid.is_some() && !is_refused;
                    if let Err(ClientError::Server(ErrorCode::QuotaExceeded)) = result {
                        self.excuse_event(ticket);
                        self.record(now, self.dialled, Incident::RefusedForMemory);
                    }
                    if let Err(ClientError::Server(ErrorCode::NoAuth)) = result {
                        self.excuse_event(ticket);
                    }
                    self.advance_health_check(ticket, is_served, &request);
                }
                Output::Event { event, watchers } => {
                    cx.trace_hash
                        .push(now, 43, self.entity(), event.path.as_bytes());
                    let order = cx.trace_hash.events();
                    let is_node_event = event.kind != client_core::EventKind::None;
                    cx.notes.record(|recorder| {
                        let words = if is_node_event {
                            format!("{:?} {}", event.kind, event.path)
                        } else {
                            format!("session state {:?}", event.state)
                        };
                        let path = is_node_event.then(|| event.path.clone());
                        recorder.fired(self.node, path, event.zxid.map(|zxid| zxid.0), words);
                    });
                    if is_node_event
                        && cx.playback.is_some()
                        && !self.is_internal(&event, cx)
                        && let Some(playback) = &mut cx.playback
                    {
                        let text = format!("sees {:?} {}", event.kind, event.path);
                        cx.notes.transcript.add(now, &self.name(), &text);
                        *playback.events.entry((self.index, text)).or_default() += 1;
                    }
                    if let Some(recipe) = &mut self.recipe {
                        for ticket in &watchers {
                            recipe.on_watch_event(*ticket, &event);
                        }
                    }
                    self.calls.on_event(&event, taps)?;
                    if !is_node_event {
                        self.watches.on_session_event(&watchers)?;
                    }
                    if let Some(since) = event.zxid.filter(|_| !is_node_event) {
                        let tap = self.tap.expect("a gap follows a reply on this connection");
                        self.watches.on_gap(since, &taps[tap])?;
                    }
                    for ticket in watchers.into_iter().filter(|_| is_node_event) {
                        self.watches.fired(&Watched {
                            order,
                            ticket,
                            event: &event,
                        })?;
                        self.on_health_check_event(ticket);
                    }
                }
                Output::WatchEnded { ticket } => {
                    self.watches.on_end(ticket)?;
                    if let Some(recipe) = &mut self.recipe {
                        recipe.on_watch_end(ticket);
                    }
                }
                Output::State(state) => {
                    let session = self.session().0;
                    self.on_state_change(state, is_timeout, cx)?;
                    self.timers.on_state(state, session, taps, now)?;
                    self.calls.on_state(state, self.tap.map(|tap| &taps[tap]))?;
                }
                Output::ConnectionLost { server, loss } => {
                    if let Some(tap) = tap_before {
                        check_loss(&taps[tap], loss, now)?;
                    }
                    self.timers.on_loss(server, loss, now)?;
                    let has_pinged = tap_before.is_none_or(|tap| taps[tap].has_unanswered_ping());
                    // A slow reader learns of a close long after its cause.
                    let conn = taps
                        .iter()
                        .rev()
                        .find_map(|it| it.conn.filter(|_| it.client == self.index));
                    let closed = conn.and_then(|conn| cx.oracles.service.closed_at(conn));
                    let lost_at = closed.filter(|_| loss == Loss::Closed).unwrap_or(now);
                    let what = match self.is_established {
                        true => "lost",
                        false => "cannot connect to",
                    };
                    let text = format!("{what} s{}: {}", server + 1, describe_loss(loss));
                    self.record_loss(lost_at, server, loss, has_pinged);
                    cx.notes.add_as(Kind::Session, now, self.name(), text);
                    if self.is_bystander(cx.settings) {
                        cx.oracles.load.check_bystander(Some(describe_loss(loss)))?;
                    }
                }
            }
        }
        self.watches.check_ends()?;
        self.calls
            .check(self.machine.state(), self.is_connected, self.pending.len())?;
        self.set_timer(cx);
        let deadline = self.machine.next_deadline().map(|at| at.as_micros());
        self.timers.check(deadline, is_timeout, now)?;
        let until = self.certain_until().map(|at| at.as_micros());
        self.lease
            .check(self.index, until, self.timers.is_ending())?;
        if let Some(tap) = self.open_tap()
            && self.renews_lease
            && !self.timers.is_ending()
        {
            self.lease
                .check_renewal(self.index, &taps[tap], until, deadline)?;
        }
        self.open_tap()
            .map_or(Ok(()), |tap| self.check_next_ping(&taps[tap]))
    }

    /// Whether one of the simulator's own znodes has caused the event. No transcript shows their
    /// requests either.
    fn is_internal(&self, event: &WatchedEvent, cx: &Context<'_>) -> bool {
        let is_own = |path: &str| {
            self.mode != ClientMode::Work && path.starts_with(HEALTH_CHECK_PREFIX)
                || cx.settings.crowd.is_some() && path.starts_with(LOCK_PREFIX)
        };
        let ledger = &cx.oracles.ledger;
        let cause = event.zxid.and_then(|zxid| ledger.find(zxid));
        if let Some(RecordBody::Txn(payload)) = cause.map(|at| &ledger.entries()[at].record.body)
            && let Change::Create(Created { path, .. })
            | Change::Delete { path }
            | Change::Reap { path } = txn::read(payload).expect("it is committed").change
        {
            return is_own(&path);
        }
        is_own(&event.path)
    }

    /// Servers rely on three pings per timeout when they decide how long to hold a connection. A
    /// client that is still logging in sends none.
    fn check_next_ping(&self, tap: &Tap) -> Result<(), Violation> {
        let Some(FrameKind::Connected { timeout_ms, .. }) = tap
            .frames
            .get(1)
            .filter(|_| self.machine.state() != ConnectionState::Connecting)
            .map(|frame| &frame.what)
        else {
            return Ok(());
        };
        let last_request = tap
            .frames
            .iter()
            .rfind(|frame| frame.what.request().is_some());
        let due = last_request.unwrap_or(&tap.frames[1]).time
            + u64::from(timeout_ms.unsigned_abs().div_ceil(3)) * 1_000;
        Rule::ClientPing.checked();
        if self
            .machine
            .next_deadline()
            .is_some_and(|deadline| deadline.as_micros() <= due)
        {
            return Ok(());
        }
        let seen = format!(
            "{} has no timer for the ping that is due at {} ms",
            self.name(),
            due / 1_000
        );
        Err(Rule::ClientPing.violated(seen).client(self.index))
    }

    /// Every reply that the client received must reach its caller.
    pub(super) fn check_nothing_withheld(&self, tap: Option<&Tap>) -> Result<(), Violation> {
        match tap {
            Some(tap) if !tap.unclaimed.is_empty() => {
                let seen = format!(
                    "{} did not return {} replies to its caller",
                    self.name(),
                    tap.unclaimed.len()
                );
                Err(Rule::FaithfulResult.violated(seen).client(self.index))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the client dialled a server that cannot know its session. Even without faults, a
    /// server closes its connections if it falls so far behind that it needs a snapshot.
    fn has_left_local_session(&self, cx: &Context<'_>) -> bool {
        let session = self.session();
        let makes_it_global = |committed: &Committed| {
            let RecordBody::Txn(payload) = &committed.record.body else {
                return false;
            };
            let entry = txn::read(payload).expect("a committed transaction is readable");
            entry.session == session.0 && matches!(entry.change, Change::CreateSession { .. })
        };
        cx.settings.locality != Locality::Global
            && !session.may_be_of(id(self.dialled))
            && !cx.oracles.ledger.entries().iter().any(makes_it_global)
    }

    fn on_state_change(
        &mut self,
        state: ConnectionState,
        is_timeout: bool,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let now = cx.queue.now();
        cx.trace_hash
            .push(now, 44, self.entity(), format!("{state:?}").as_bytes());
        let text = describe_state(state, self.dialled, is_timeout);
        cx.notes.transcript.on_session(self.session(), self.index);
        cx.notes.add_as(Kind::Session, now, self.name(), text);
        match state {
            ConnectionState::Connected => {
                self.is_established = true;
                if cx.settings.is_fault_free() {
                    Rule::SessionKept.checked();
                }
                if self.is_bystander(cx.settings) {
                    cx.oracles.load.on_bystander_connected(self.dialled);
                }
                self.watches.connected();
            }
            ConnectionState::Connecting | ConnectionState::ConnectedReadOnly => {}
            ConnectionState::Over(end) => {
                self.has_session_ended = true;
                self.watches.expect_all_to_end();
                if let Some(recipe) = &mut self.recipe {
                    recipe.on_session_end();
                }
                let key = (self.entity(), self.generation);
                self.schedule_after_pause(Domain::Reconnect, key, self.new_session(), cx);
                if end != End::Expired || !cx.settings.is_fault_free() {
                    return Ok(());
                }
                if self.has_roamed {
                    Rule::SessionKept.excused(
                        "because the client may have been left with servers that had yet to start",
                    );
                } else if self.has_left_local_session(cx) {
                    Rule::SessionKept
                        .excused("because the client took a local session to another server");
                } else if cx.oracles.evicted.contains(&self.session().0) {
                    Rule::SessionKept.excused("because an operator evicted the session");
                } else {
                    let seen = format!("the session of {} expired", self.name());
                    return Err(Rule::SessionKept.violated(seen).client(self.index));
                }
            }
        }
        Ok(())
    }
}

/// A server with the client's limit would close every connection over a longer frame.
fn check_sent(client: usize, frame: &[u8], settings: &Settings) -> Result<(), Violation> {
    let bytes = frame.len() - size_of::<i32>();
    match settings.request_limit(client) {
        Some(limit) if bytes > limit => {
            let seen = format!("a client with a limit of {limit} bytes sends {bytes}");
            Err(Rule::ClientFrames.violated(seen).client(client))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_refused(client: usize, bytes: usize, settings: &Settings) -> Result<(), Violation> {
    match settings.request_limit(client) {
        Some(limit) if bytes <= limit => {
            let seen = format!("a client with a limit of {limit} bytes refuses {bytes}");
            Err(Rule::ClientFrames.violated(seen).client(client))
        }
        Some(_) | None => Ok(()),
    }
}

/// The bytes that a completed request adds to the trace hash.
fn completion_bytes(
    ticket: Ticket,
    zxid: Option<Zxid>,
    result: &Result<Response, ClientError>,
) -> [u8; 17] {
    let mut bytes = [0; 17];
    bytes[..8].copy_from_slice(&ticket.0.to_be_bytes());
    bytes[8..16].copy_from_slice(&zxid.map_or(u64::MAX, |zxid| zxid.0).to_be_bytes());
    bytes[16] = u8::from(result.is_ok());
    bytes
}

fn describe_result(result: &Result<Response, ClientError>) -> String {
    match result {
        Ok(_) => "ok".to_owned(),
        Err(error) => error.to_string(),
    }
}

/// A client may drop a healthy connection only after two thirds of its session timeout have passed
/// in silence.
fn check_loss(tap: &Tap, loss: Loss, now: Micros) -> Result<(), Violation> {
    let Some(FrameKind::Connected { timeout_ms, .. }) = tap.frames.get(1).map(|frame| &frame.what)
    else {
        return Ok(());
    };
    let last_received = tap
        .frames
        .iter()
        .rfind(|frame| frame.what.request().is_none());
    let silence_ms = last_received.map_or(0, |frame| now - frame.time) / 1_000;
    Rule::LossCause.checked();
    if loss == Loss::Closed
        || loss != Loss::Protocol && silence_ms + 1 >= u64::from(timeout_ms.unsigned_abs()) * 2 / 3
    {
        return Ok(());
    }
    let seen = format!(
        "a client with a timeout of {timeout_ms} ms disconnected {silence_ms} ms after a valid frame: {}",
        describe_loss(loss)
    );
    Err(Rule::LossCause
        .violated(seen)
        .client(tap.client)
        .server(tap.server))
}

fn describe_loss(loss: Loss) -> &'static str {
    match loss {
        Loss::ConnectFailed => "cannot connect",
        Loss::HandshakeTimeout => "handshake timeout",
        Loss::Closed => "connection closed",
        Loss::ReadTimeout => "read timeout",
        Loss::Protocol => "protocol error",
    }
}

fn describe_state(state: ConnectionState, server: usize, is_timeout: bool) -> String {
    let server = server_name(server);
    match state {
        ConnectionState::Connecting => "is connecting".into(),
        ConnectionState::Connected => format!("is connected to {server}"),
        ConnectionState::ConnectedReadOnly => format!("is connected read-only to {server}"),
        ConnectionState::Over(End::Expired) if is_timeout => {
            "has an expired session: it gave up".into()
        }
        ConnectionState::Over(End::Expired) => "has an expired session".into(),
        ConnectionState::Over(End::Closed) => "has closed its session".into(),
        ConnectionState::Over(_) => "was rejected".into(),
    }
}
