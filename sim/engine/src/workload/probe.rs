//! Probes: short-lived clients that write the wire protocol by hand, to send what `client-core` cannot or would not.
//! They present right and wrong credentials, set and test ACLs and quotas, and use ClickHouse Keeper's requests. The
//! oracles check their connections like any other, so a probe expects nothing itself.

mod credentials;
mod message;
mod requests;

use self::credentials::Step;
use self::message::Message;
use self::requests::Requests;
use crate::environment::Environment;
use crate::event::Event;
use crate::host::Context;
use crate::net::Net;
use sim_core::internal::{ConnNumber, Micros, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_oracles::collections::SortedMap;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_oracles::wire::{FrameKind, Tap};
use sim_script::draws::Stream;
use sim_script::fault::Fault;
use sim_script::settings::{Minority, Settings};
use std::collections::VecDeque;

/// The bytes of a handshake reply that hold the session's password.
const PASSWORD: std::ops::Range<usize> = 24..40;

/// All probes of a run.
#[derive(Clone, Debug)]
pub(crate) struct Probes {
    node: Node,
    /// Decides when probes come.
    rng: Rng,
    open: SortedMap<ConnNumber, Probe>,
}

/// One connection of a probe.
#[derive(Clone, Debug)]
struct Probe {
    rng: Rng,
    /// The subtree that it works on.
    top: String,
    /// The longest pause between two steps.
    pace: Micros,
    session: Session,
    tap: Option<usize>,
    /// The first bytes from the server.
    handshake: Vec<u8>,
    steps: VecDeque<Step>,
    /// Bursts of requests after the steps.
    bursts: u64,
    is_pausing: bool,
}

/// What a probe takes from one connection to the next.
#[derive(Clone, Debug, Default)]
struct Session {
    id: i64,
    password: [u8; 16],
    last_seen: i64,
    xid: i32,
}

impl Probes {
    pub(crate) fn new(seed: u64, node: Node) -> Self {
        Probes {
            node,
            rng: Rng::new(seed, Stream::Nemesis, 3),
            open: SortedMap::new(),
        }
    }

    /// Asks for the next probes, and schedules the ones after them.
    pub(crate) fn schedule(&mut self, env: &mut Environment) {
        if let Some(interval) = env.settings.probes {
            env.queue
                .after(self.rng.range(1, interval * 2), Event::SendProbes);
            env.inject(Fault::Probes {
                key: self.rng.next_u64(),
            });
        }
    }

    /// A few probes connect at once, and compete for one subtree.
    pub(crate) fn launch(&mut self, key: u64, settings: &Settings, net: &mut Net) {
        let rng = &mut Rng::new(key, Stream::Action, 3);
        let top = rng.pick(&["/acl0", "/acl0", "/acl1", "/acl2", "/k0"]);
        let pace = rng.log_uniform(200, settings.tick / 2);
        for _ in 0..rng.range(1, 4) {
            let session = Session {
                xid: rng.pick(&[0, 0, i32::MAX - 10_000]),
                ..Session::default()
            };
            let rng = Rng::new(rng.next_u64(), Stream::Action, 3);
            self.dial((top.to_owned(), pace), session, rng, settings, net);
        }
    }

    fn dial(
        &mut self,
        (top, pace): (String, Micros),
        session: Session,
        mut rng: Rng,
        settings: &Settings,
        net: &mut Net,
    ) {
        let conn = net.dial(self.node, rng.index(settings.servers), Port::Client);
        let probe = Probe {
            top,
            pace,
            session,
            tap: None,
            handshake: Vec::new(),
            steps: credentials::draw(&mut rng, settings.policy()),
            bursts: rng.range(2, 14),
            is_pausing: false,
            rng,
        };
        self.open.insert(conn, probe);
    }

    pub(crate) fn owns(&self, conn: ConnNumber) -> bool {
        self.open.contains_key(&conn)
    }

    /// Closes all connections.
    pub(crate) fn stop(&mut self, net: &mut Net) {
        for conn in std::mem::take(&mut self.open).into_keys() {
            net.close(conn, Side::Dialler);
        }
    }

    /// Something came from the network, for a connection that a probe owns.
    pub(crate) fn told(
        &mut self,
        told: SocketEvent,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let conn = told.conn;
        let probe = self.open.get_mut(&conn).expect("the caller checked");
        match told.io {
            SocketIo::Connected => probe.connected(conn, taps, cx),
            SocketIo::Bytes(bytes) => return probe.received(conn, &bytes, taps, cx),
            SocketIo::Closed => {
                probe.check_answered(taps, cx)?;
                self.open.remove(&conn);
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
        }
        Ok(())
    }

    /// The pause of a probe is over.
    pub(crate) fn due(&mut self, conn: ConnNumber, taps: &mut [Tap], cx: &mut Context<'_>) {
        let Some(probe) = self.open.get_mut(&conn) else {
            return;
        };
        probe.is_pausing = false;
        let tap = &mut taps[probe.tap.expect("only a connected probe pauses")];
        let messages = probe.next_messages(tap);
        if !messages.is_empty() {
            let mut bytes = Vec::new();
            for message in messages {
                probe.session.xid += 1;
                bytes.extend(message.into_frame(probe.session.xid));
            }
            return send(conn, bytes, tap, cx);
        }
        let mut probe = self.open.remove(&conn).expect("it was just found");
        cx.net.close(conn, Side::Dialler);
        // Identities belong to a connection: the session must not take them along.
        if probe.rng.percent(60) {
            let place = (probe.top, probe.pace);
            self.dial(place, probe.session, probe.rng, cx.settings, cx.net);
        }
    }
}

impl Probe {
    fn connected(&mut self, conn: ConnNumber, taps: &mut Vec<Tap>, cx: &mut Context<'_>) {
        let server = cx.net.ends(conn).map_or(0, |(_, to, _)| to);
        let mut tap = Tap::without_manners(cx.settings.clients, server);
        tap.logins = crate::host::logins(cx.settings, cx.net, conn);
        let session = &self.session;
        let handshake = Message::handshake(session.last_seen)
            .int(4_000)
            .long(session.id)
            .buffer(&session.password)
            .flag(cx.settings.minority == Minority::Readable);
        send(conn, handshake.into_bare_frame(), &mut tap, cx);
        self.tap = Some(taps.len());
        taps.push(tap);
    }

    fn received(
        &mut self,
        conn: ConnNumber,
        bytes: &[u8],
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let tap = &mut taps[self.tap.expect("bytes come over a connection that is up")];
        let known = tap.frames.len();
        if tap
            .down((cx.trace_hash.events(), cx.queue.now()), bytes)
            .is_err()
        {
            let seen = "a probe received bytes that are not a frame".to_owned();
            return Err(Rule::ServerFrames.violated(seen).server(tap.server));
        }
        if self.handshake.len() < PASSWORD.end {
            self.handshake.extend_from_slice(bytes);
        }
        for frame in &tap.frames[known..] {
            if let FrameKind::Reply { zxid, .. } = frame.what {
                self.session.last_seen = self.session.last_seen.max(zxid);
            }
        }
        if let Some(session) = tap.session.filter(|_| tap.is_idle() && !self.is_pausing) {
            self.session.id = session;
            let password = &self.handshake[PASSWORD];
            self.session.password.copy_from_slice(password);
            self.is_pausing = true;
            let pause = self.rng.range(1, self.pace);
            cx.queue.after(pause, Event::Probe(conn));
        }
        Ok(())
    }

    /// The server has closed the connection. A probe sends no pings, so its session expires if a reply never comes.
    fn check_answered(&self, taps: &[Tap], cx: &Context<'_>) -> Result<(), Violation> {
        let waits = |tap: &&Tap| tap.session.is_some() && !tap.is_idle();
        let Some(tap) = self.tap.map(|tap| &taps[tap]).filter(waits) else {
            return Ok(());
        };
        let since = tap.frames.last().map_or(0, |frame| frame.time);
        let waited = cx.queue.now() - since;
        if !cx.settings.is_calm() || waited < cx.settings.session_timeout.0 * 3 / 4 {
            return Ok(());
        }
        let seen = format!("a probe had no reply for {} ms", waited / 1_000);
        Err(Rule::RequestsAnswered.violated(seen).server(tap.server))
    }

    /// What to send without waiting; nothing when the probe is done.
    fn next_messages(&mut self, tap: &Tap) -> Vec<Message> {
        let mut messages = Vec::new();
        let mut count = self.rng.range(1, 6);
        if let Some(step) = self.steps.pop_front() {
            // Requests right before and after credentials show when an identity takes effect.
            let is_alone = step.needs_its_reply() || self.rng.percent(60);
            count = if is_alone { 0 } else { 2 };
            messages.push(step.message(tap));
        } else if self.bursts > 0 {
            self.bursts -= 1;
        } else {
            let closes = self.rng.percent(60);
            return Vec::from_iter(closes.then(|| Message::new(-11)));
        }
        let may_watch = messages.is_empty();
        let mut requests = Requests::new(&mut self.rng, &self.top, tap, may_watch);
        messages.extend((0..count).map(|_| requests.next()));
        if !may_watch && self.rng.percent(30) {
            messages.rotate_right(1);
        }
        messages
    }
}

fn send(conn: ConnNumber, bytes: Vec<u8>, tap: &mut Tap, cx: &mut Context<'_>) {
    let sent = tap.up((cx.trace_hash.events(), cx.queue.now()), &bytes);
    sent.expect("probes send well-formed frames");
    cx.net.send(conn, Side::Dialler, bytes);
}
