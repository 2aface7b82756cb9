//! Probes: short-lived clients that write the wire protocol by hand, to send what `client-core`
//! cannot or would not. They present right and wrong credentials, set and test ACLs and quotas, and
//! use ClickHouse Keeper's requests. The oracles check their connections like any other, so a probe
//! asserts nothing itself.
//!
//! A probe authenticates, sends bursts of random requests with pauses between them, and
//! disconnects. A [`Tap`] is the decoded traffic of one connection.

mod credentials;
mod requests;

use self::credentials::SetupStep;
use self::requests::Requests;
use super::raw::{Message, RawConnection, Session};
use crate::environment::Environment;
use crate::event::Event;
use crate::host::Context;
use crate::net::Net;
use sim_environment::{ConnNumber, Micros, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_model::wire::{Tap, opcode};
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::Fault;
use sim_script::settings::{ReadOnly, Settings};
use std::collections::{BTreeMap, VecDeque};

/// All probes of a run.
#[derive(Clone, Debug)]
pub(crate) struct Probes {
    node: Node,
    /// Draws the launch times and the seeds of probes.
    rng: Rng,
    open: BTreeMap<ConnNumber, Probe>,
}

/// One connection of a probe.
#[derive(Clone, Debug)]
struct Probe {
    rng: Rng,
    subtree: String,
    pause_max: Micros,
    /// The session to create or resume.
    session: Session,
    connection: Option<RawConnection>,
    setup_steps: VecDeque<SetupStep>,
    bursts_left: u64,
    is_pausing: bool,
}

impl Probes {
    pub(crate) fn new(seed: u64, node: Node) -> Self {
        Probes {
            node,
            rng: Rng::new(seed, Stream::Nemesis, 3),
            open: BTreeMap::new(),
        }
    }

    /// Launches a group of probes, and schedules the next. A launch is injected as a fault so that
    /// scripts replay it.
    pub(crate) fn schedule(&mut self, env: &mut Environment) {
        if let Some(interval) = env.settings.probes {
            env.queue
                .after(self.rng.range(1, interval * 2), Event::SendProbes);
            env.inject(Fault::Probes {
                key: self.rng.next_u64(),
            });
        }
    }

    /// Connects a few probes that compete for one subtree.
    pub(crate) fn launch(&mut self, seed: u64, settings: &Settings, net: &mut Net) {
        let rng = &mut Rng::new(seed, Stream::Action, 3);
        let subtree = rng.pick(&["/acl0", "/acl0", "/acl1", "/acl2", "/k0"]);
        let pause_max = rng.log_uniform(200, settings.tick / 2);
        for _ in 0..rng.range(1, 4) {
            let session = Session {
                timeout_ms: 4_000,
                accepts_read_only: settings.read_only == ReadOnly::On,
                last_xid: rng.pick(&[0, 0, i32::MAX - 10_000]),
                ..Session::default()
            };
            let rng = Rng::new(rng.next_u64(), Stream::Action, 3);
            self.dial(subtree.to_owned(), pause_max, session, rng, settings, net);
        }
    }

    fn dial(
        &mut self,
        subtree: String,
        pause_max: Micros,
        session: Session,
        mut rng: Rng,
        settings: &Settings,
        net: &mut Net,
    ) {
        let conn = net.dial(self.node, rng.index(settings.servers), Port::Client);
        let probe = Probe {
            subtree,
            pause_max,
            session,
            connection: None,
            setup_steps: credentials::draw(&mut rng, settings.policy()),
            bursts_left: rng.range(2, 14),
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

    /// Handles a socket event. Once all its requests are answered, a probe pauses before its next
    /// burst.
    pub(crate) fn receive(
        &mut self,
        socket_event: SocketEvent,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let conn = socket_event.conn;
        let probe = self.open.get_mut(&conn).expect("the caller checked");
        match socket_event.io {
            SocketIo::Connected => {
                probe.connection = Some(RawConnection::open(conn, probe.session.clone(), taps, cx));
            }
            SocketIo::Bytes(bytes) => {
                let connection = probe.connection.as_mut().expect("it is connected");
                if connection.receive(&bytes, taps, cx)? && !probe.is_pausing {
                    probe.is_pausing = true;
                    cx.queue
                        .after(probe.rng.range(1, probe.pause_max), Event::Probe(conn));
                }
            }
            SocketIo::Closed => {
                self.open.remove(&conn);
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
        }
        Ok(())
    }

    /// Sends the probe's next burst, or closes its connection if it has finished.
    pub(crate) fn on_pause_end(
        &mut self,
        conn: ConnNumber,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) {
        let Some(probe) = self.open.get_mut(&conn) else {
            return;
        };
        probe.is_pausing = false;
        let mut connection = probe
            .connection
            .take()
            .expect("only a connected probe pauses");
        let messages = probe.next_messages(&taps[connection.tap]);
        if !messages.is_empty() {
            connection.send(messages, taps, cx);
            probe.connection = Some(connection);
            return;
        }
        let mut probe = self.open.remove(&conn).expect("it was just found");
        cx.net.close(conn, Side::Dialler);
        // Resume the session on a new connection, which must not inherit the old connection's
        // identities.
        if probe.rng.percent(60) {
            self.dial(
                probe.subtree,
                probe.pause_max,
                connection.session,
                probe.rng,
                cx.settings,
                cx.net,
            );
        }
    }
}

impl Probe {
    /// Draws the next burst of pipelined requests. An empty burst means that the probe has
    /// finished.
    fn next_messages(&mut self, tap: &Tap) -> Vec<Message> {
        let mut messages = Vec::new();
        let mut request_count = self.rng.range(1, 6);
        if let Some(step) = self.setup_steps.pop_front() {
            // Requests right before and after credentials show when an identity takes effect.
            let is_sent_alone = step.must_await_reply() || self.rng.percent(60);
            request_count = if is_sent_alone { 0 } else { 2 };
            messages.push(step.message(tap));
        } else if self.bursts_left > 0 {
            self.bursts_left -= 1;
        } else {
            let closes = self.rng.percent(60);
            return Vec::from_iter(closes.then(|| Message::new(opcode::CLOSE_SESSION)));
        }
        let is_set_up = messages.is_empty();
        let mut requests = Requests::new(&mut self.rng, &self.subtree, tap);
        messages.extend((0..request_count).map(|_| requests.next()));
        if !is_set_up && self.rng.percent(30) {
            // Move one request ahead of the credentials.
            messages.rotate_right(1);
        }
        messages
    }
}
