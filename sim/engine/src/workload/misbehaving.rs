//! Clients that send valid frames but misuse them: they write after closing their session, use a
//! session on two connections, guess passwords, come from another ensemble, or exceed limits. They
//! never reconnect, however long a reply takes.

mod limits;

use self::limits::LimitTest;
pub(crate) use self::limits::SMALL_POOL_BYTES;
use super::raw::{Message, RawConnection, Session};
use crate::event::Event;
use crate::host::Context;
use crate::net::Net;
use sim_environment::{ConnNumber, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_model::acl::perms;
use sim_model::wire::{Tap, opcode};
use sim_oracles::sessions::Move;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::StormKind;
use sim_script::settings::Settings;
use std::collections::BTreeMap;
use zk_types::SessionId;

/// The xid of the first write after a session has moved.
const MOVED_XID: i32 = 1_000;
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behaviour {
    /// Pipelines writes before and after `closeSession`.
    WriteAfterClose,
    /// Opens a session, and keeps writing after another connection has resumed it.
    OldOwner,
    /// Resumes the session of this connection.
    NewOwner(ConnNumber),
    /// Opens a session, and sends no pings.
    Silent,
    /// Watches a znode that the last watcher of the storm creates.
    Watcher {
        storm: u64,
        is_last: bool,
    },
    /// Pipelines this many requests.
    Pipeline(u32),
    /// Asks for large replies, and does not read them for a while.
    SlowReader,
    /// Writes at about the time when its session expires.
    LateWriter,
    /// Has seen a later zxid than any server, like a client that outlived a rebuilt ensemble.
    Ahead,
    /// Opens a session, to learn the ids of the sessions before it.
    Guesser,
    /// Resumes a session with the password that follows from its id.
    Guess,
    Limit(LimitTest),
}

#[derive(Clone, Debug)]
struct Client {
    behaviour: Behaviour,
    server: usize,
    /// The session to ask for.
    session: Session,
    /// `None` before the handshake, and after bytes that the tap cannot decode.
    connection: Option<RawConnection>,
    has_begun: bool,
    rng: Rng,
}

#[derive(Clone, Debug)]
pub(crate) struct MisbehavingClients {
    node: Node,
    servers: usize,
    clients: BTreeMap<ConnNumber, Client>,
    storms: u64,
    has_filled_memory: bool,
    /// Whether every guess must fail. Apache's sessions would really be taken over.
    guesses: bool,
    /// The sessions that moved to another server, for the final checks.
    pub(crate) moves: Vec<Move>,
}

impl MisbehavingClients {
    pub(crate) fn new(node: Node, settings: &Settings) -> Self {
        MisbehavingClients {
            node,
            servers: settings.servers,
            clients: BTreeMap::new(),
            storms: 0,
            has_filled_memory: false,
            guesses: settings.migration.is_none(),
            moves: Vec::new(),
        }
    }

    /// Connects one client that misuses its session, and sometimes one that is ahead of the
    /// servers or guesses passwords.
    pub(crate) fn launch(&mut self, seed: u64, net: &mut Net) {
        let mut rng = Rng::new(seed, Stream::Action, 1);
        let server = rng.index(self.servers);
        let behaviour = match rng.below(4) {
            1 => Behaviour::LateWriter,
            2.. if self.servers > 1 => Behaviour::OldOwner,
            _ => Behaviour::WriteAfterClose,
        };
        self.dial(server, behaviour, Session::default(), rng, net);
        let mut rng = Rng::new(seed, Stream::Action, 6);
        if rng.percent(10) {
            let session = Session {
                last_seen: rng.pick(&[1 << 62, i64::MAX]),
                ..Session::default()
            };
            self.dial(server, Behaviour::Ahead, session, rng, net);
        }
        let mut rng = Rng::new(seed, Stream::Action, 7);
        if self.guesses && rng.percent(30) {
            self.dial(server, Behaviour::Guesser, Session::default(), rng, net);
        }
    }

    /// Starts a load spike on one server: `count` clients, or one client with `count` pipelined
    /// requests.
    pub(crate) fn storm(&mut self, kind: StormKind, server: usize, count: u32, net: &mut Net) {
        self.storms += 1;
        let storm = self.storms;
        let clients = if kind == StormKind::Pipeline {
            1
        } else {
            count
        };
        for nth in 1..=clients {
            let behaviour = match kind {
                StormKind::Silence => Behaviour::Silent,
                StormKind::Watches => Behaviour::Watcher {
                    storm,
                    is_last: nth == clients,
                },
                StormKind::Pipeline => Behaviour::Pipeline(count),
                StormKind::Readers => Behaviour::SlowReader,
            };
            let rng = Rng::new(storm, Stream::Action, 2);
            self.dial(server, behaviour, Session::default(), rng, net);
        }
    }

    /// Connects the clients for one test of a limit.
    pub(crate) fn test_a_limit(&mut self, seed: u64, settings: &Settings, net: &mut Net) {
        let mut rng = Rng::new(seed, Stream::Action, 5);
        let (server, test) = (rng.index(self.servers), LimitTest::draw(&mut rng, settings));
        // Megabytes of traffic are too slow to repeat.
        if test.fills_memory() && std::mem::replace(&mut self.has_filled_memory, true) {
            return;
        }
        for _ in 0..test.connections() {
            let behaviour = Behaviour::Limit(test);
            self.dial(server, behaviour, Session::default(), rng.clone(), net);
        }
    }

    /// Closes all connections.
    pub(crate) fn stop(&mut self, net: &mut Net) {
        for conn in std::mem::take(&mut self.clients).into_keys() {
            net.close(conn, Side::Dialler);
        }
    }

    pub(crate) fn receive(
        &mut self,
        event: SocketEvent,
        taps: &mut Vec<Tap>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let conn = event.conn;
        let Some(client) = self.clients.get_mut(&conn) else {
            return Ok(());
        };
        match event.io {
            SocketIo::Connected if client.behaviour == Behaviour::Limit(LimitTest::NoHandshake) => {
            }
            SocketIo::Connected => {
                client.connection =
                    Some(RawConnection::open(conn, client.session.clone(), taps, cx));
            }
            SocketIo::Bytes(bytes) => {
                if let Some(connection) = &mut client.connection
                    && connection.receive(&bytes, taps, cx)?
                {
                    if !std::mem::replace(&mut client.has_begun, true) {
                        self.on_session_open(conn, taps, cx);
                    } else if let Behaviour::Limit(test) = client.behaviour
                        && let Some(bytes) = test.last_bytes(cx.settings)
                    {
                        client.connection = None;
                        cx.net.send(conn, Side::Dialler, bytes);
                    }
                }
            }
            SocketIo::Closed => drop(self.clients.remove(&conn)),
            SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
        }
        Ok(())
    }

    /// Sends a delayed write, or resumes reading.
    pub(crate) fn on_pause_end(
        &mut self,
        conn: ConnNumber,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) {
        if let Some(Client {
            behaviour,
            connection: Some(connection),
            ..
        }) = self.clients.get_mut(&conn)
        {
            if *behaviour == Behaviour::SlowReader {
                return cx.net.set_reading(conn, Side::Dialler, true);
            }
            let path = if let Behaviour::Watcher { storm, .. } = *behaviour {
                storm_path(storm)
            } else {
                format!("/late-{conn}-{}", connection.session.last_xid)
            };
            connection.send(vec![create(&path, b"late", PERSISTENT)], taps, cx);
        }
    }

    fn dial(
        &mut self,
        server: usize,
        behaviour: Behaviour,
        mut session: Session,
        mut rng: Rng,
        net: &mut Net,
    ) {
        let asks_for_any_timeout = matches!(
            behaviour,
            Behaviour::WriteAfterClose
                | Behaviour::OldOwner
                | Behaviour::NewOwner(_)
                | Behaviour::Limit(_)
        );
        session.timeout_ms = if asks_for_any_timeout {
            rng.pick(&[4_000, 4_000, 0, 3_600_000])
        } else {
            4_000
        };
        let client = Client {
            behaviour,
            server,
            session,
            connection: None,
            has_begun: false,
            rng,
        };
        self.clients
            .insert(net.dial(self.node, server, Port::Client), client);
    }

    fn on_session_open(&mut self, conn: ConnNumber, taps: &mut [Tap], cx: &mut Context<'_>) {
        let client = self
            .clients
            .get_mut(&conn)
            .expect("it has just received bytes");
        let connection = client.connection.as_mut().expect("it is connected");
        connection.send(client.behaviour.first_requests(conn, cx.settings), taps, cx);
        let (server, mut rng, mut session) = (
            client.server,
            client.rng.clone(),
            connection.session.clone(),
        );
        match client.behaviour {
            Behaviour::Watcher { is_last: true, .. } => {
                cx.queue.after(cx.settings.tick, Event::Misbehaving(conn));
            }
            Behaviour::SlowReader => {
                cx.net.set_reading(conn, Side::Dialler, false);
                // Servers disconnect those that read nothing for a tick while others wait.
                let pause = cx.settings.tick * (1 + conn as u64 % 8) / 4;
                cx.queue.after(pause, Event::Misbehaving(conn));
            }
            Behaviour::LateWriter => {
                let timeout = u64::from(session.timeout_ms.unsigned_abs()) * 1_000;
                cx.queue.after(
                    timeout + rng.below(cx.settings.tick * 5 / 2),
                    Event::Misbehaving(conn),
                );
            }
            Behaviour::OldOwner => {
                let to = (server + 1 + rng.index(self.servers - 1)) % self.servers;
                if rng.percent(20) {
                    session.password[rng.pick(&[0, 7, 15])] ^= 1;
                }
                session.last_xid = MOVED_XID - 1;
                self.dial(to, Behaviour::NewOwner(conn), session, rng, cx.net);
            }
            Behaviour::Guesser => {
                // Its own session is the likeliest to be unknown to a server that lags.
                for id in [
                    session.id,
                    session.id.wrapping_sub(1 + i64::from(rng.percent(50))),
                ] {
                    let guess = Session {
                        id,
                        password: session::password(SessionId(id)),
                        ..Session::default()
                    };
                    let to = rng.index(self.servers);
                    self.dial(to, Behaviour::Guess, guess, rng.clone(), cx.net);
                }
            }
            Behaviour::NewOwner(old) => {
                if let Some(from) = self.clients.get(&old).map(|client| client.server) {
                    self.moves.push(Move {
                        session: session.id,
                        from,
                        to: server,
                        shown: MOVED_XID,
                    });
                    for _ in 0..4 {
                        cx.queue.after(rng.below(4_000), Event::Misbehaving(old));
                    }
                }
            }
            Behaviour::WriteAfterClose
            | Behaviour::Silent
            | Behaviour::Ahead
            | Behaviour::Guess
            | Behaviour::Watcher { .. }
            | Behaviour::Pipeline(_)
            | Behaviour::Limit(_) => {}
        }
    }
}

impl Behaviour {
    fn first_requests(self, conn: ConnNumber, settings: &Settings) -> Vec<Message> {
        let write = |nth: u32, flags| create(&format!("/raw-{conn}-{nth}"), b"raw", flags);
        match self {
            Behaviour::WriteAfterClose => vec![
                write(1, EPHEMERAL),
                Message::new(opcode::CLOSE_SESSION),
                write(2, EPHEMERAL),
                write(3, PERSISTENT),
            ],
            Behaviour::Silent if conn.is_multiple_of(20) => vec![write(1, EPHEMERAL)],
            Behaviour::Watcher { storm, .. } => vec![exists(&storm_path(storm), true)],
            Behaviour::Pipeline(count) => (1..=count)
                .map(|nth| {
                    if nth % 10 == 0 {
                        write(nth, EPHEMERAL)
                    } else {
                        exists("/", false)
                    }
                })
                .collect(),
            Behaviour::SlowReader => limits::large_reads(settings),
            Behaviour::NewOwner(_) => vec![write(1, PERSISTENT)],
            Behaviour::Ahead => vec![exists("/", false)],
            Behaviour::Limit(test) => test.requests(&format!("/raw-{conn}"), settings),
            Behaviour::Silent
            | Behaviour::OldOwner
            | Behaviour::LateWriter
            | Behaviour::Guesser
            | Behaviour::Guess => Vec::new(),
        }
    }
}

/// The znode that the clients of a storm watch. Every other one has a long name.
fn storm_path(storm: u64) -> String {
    let length = if storm.is_multiple_of(2) { 300 } else { 0 };
    format!("/storm-{storm:0length$}")
}

fn create(path: &str, data: &[u8], flags: i32) -> Message {
    Message::new(opcode::CREATE)
        .text(path)
        .buffer(data)
        .acl(&[(perms::ALL, "world", "anyone".to_owned())])
        .int(flags)
}

fn exists(path: &str, watch: bool) -> Message {
    Message::new(opcode::EXISTS).text(path).flag(watch)
}
