//! Probes: short-lived clients that write the wire protocol by hand, to send what `client-core` cannot or would not.
//! They present right and wrong credentials, set and test ACLs and quotas, and use ClickHouse Keeper's requests. The
//! oracles check their connections like any other, so a probe expects nothing itself.

mod credentials;
mod requests;

use self::credentials::Step;
use self::requests::Requests;
use super::raw::{Message, RawConnection, Session};
use crate::environment::Environment;
use crate::event::Event;
use crate::host::Context;
use crate::net::Net;
use sim_core::internal::{ConnNumber, Micros, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_oracles::collections::SortedMap;
use sim_oracles::violation::Violation;
use sim_oracles::wire::Tap;
use sim_script::draws::Stream;
use sim_script::fault::Fault;
use sim_script::settings::{ReadOnly, Settings};
use std::collections::VecDeque;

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
    /// The session to ask for.
    session: Session,
    connection: Option<RawConnection>,
    steps: VecDeque<Step>,
    /// Bursts of requests after the steps.
    bursts: u64,
    is_pausing: bool,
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
                timeout_ms: 4_000,
                accepts_read_only: settings.read_only == ReadOnly::On,
                last_xid: rng.pick(&[0, 0, i32::MAX - 10_000]),
                ..Session::default()
            };
            let rng = Rng::new(rng.next_u64(), Stream::Action, 3);
            self.dial(top.to_owned(), pace, session, rng, settings, net);
        }
    }

    fn dial(
        &mut self,
        top: String,
        pace: Micros,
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
            connection: None,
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
                        .after(probe.rng.range(1, probe.pace), Event::Probe(conn));
                }
            }
            SocketIo::Closed => {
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
        // Identities belong to a connection: the session must not take them along.
        if probe.rng.percent(60) {
            self.dial(
                probe.top,
                probe.pace,
                connection.session,
                probe.rng,
                cx.settings,
                cx.net,
            );
        }
    }
}

impl Probe {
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
