//! Clients that speak the protocol but break its customs: they write after closing their session, and use a session on
//! two connections at once.

use crate::host::origin;
use crate::net::Net;
use sim_core::internal::{ConnNumber, Micros, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_oracles::collections::SortedMap;
use sim_oracles::login::Logins;
use sim_oracles::rule::Rule;
use sim_oracles::sessions::Move;
use sim_oracles::violation::Violation;
use sim_oracles::wire::Tap;
use sim_script::draws::Stream;
use sim_script::fault::StormKind;
use sim_script::policy::Policy;
use sim_script::settings::Settings;

/// Request number of the write that shows a session on its new server.
const XID_MOVED: i32 = 1_000;

/// What one connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Manner {
    /// Sends a write, the end of its session, and another write, without waiting.
    Racer,
    /// Opens a session that another connection takes over.
    Left,
    /// Takes over the session of that connection.
    Taker(ConnNumber),
    /// Opens a session, and says nothing more.
    Silent,
    /// Watches a node that the last watcher of the storm creates.
    Watcher { storm: u64, is_last: bool },
    /// Asks for this many things at once.
    Hasty(u32),
    /// Says nothing for about as long as its session lasts, and then writes.
    Sleeper,
}

#[derive(Clone, Debug)]
struct Call {
    manner: Manner,
    server: usize,
    /// Session and password to ask for.
    wanted: Option<(i64, Vec<u8>)>,
    tap: Option<usize>,
    connect_response: Vec<u8>,
    done: bool,
    /// Decides the further steps of the connection.
    rng: Rng,
}

/// Clients without manners.
#[derive(Clone, Debug)]
pub(crate) struct Rude {
    node: Node,
    servers: usize,
    tick: Micros,
    policy: Policy,
    /// What taps call it: a client after all others.
    client: usize,
    calls: SortedMap<ConnNumber, Call>,
    count: u64,
    /// What happens a while after now, to be taken by the world.
    pub(crate) later: Vec<(Micros, ConnNumber)>,
    /// Sessions that moved, for the oracles.
    pub(crate) moves: Vec<Move>,
}

/// When something happens: its place in the order of all events, and the time.
pub(crate) type When = (u64, Micros);

impl Rude {
    pub(crate) fn new(node: Node, settings: &Settings) -> Self {
        Rude {
            node,
            servers: settings.servers,
            client: settings.clients,
            tick: settings.tick,
            policy: settings.policy(),
            calls: SortedMap::new(),
            count: 0,
            later: Vec::new(),
            moves: Vec::new(),
        }
    }

    /// Dials somebody, to misbehave once the session is granted.
    pub(crate) fn strike(&mut self, key: u64, net: &mut Net) {
        let mut rng = Rng::new(key, Stream::Action, 1);
        let server = rng.index(self.servers);
        let manner = match rng.below(4) {
            0 => Manner::Racer,
            1 => Manner::Sleeper,
            _ if self.servers > 1 => Manner::Left,
            _ => Manner::Racer,
        };
        self.dial(server, manner, None, rng, net);
    }

    /// Many dial at once.
    pub(crate) fn storm(&mut self, kind: StormKind, server: usize, count: u32, net: &mut Net) {
        self.count += 1;
        let storm = self.count;
        let dials = if kind == StormKind::Pipeline {
            1
        } else {
            count
        };
        for nth in 1..=dials {
            let manner = match kind {
                StormKind::Silence => Manner::Silent,
                StormKind::Watches => Manner::Watcher {
                    storm,
                    is_last: nth == dials,
                },
                StormKind::Pipeline => Manner::Hasty(count),
            };
            let rng = Rng::new(storm, Stream::Action, 2);
            self.dial(server, manner, None, rng, net);
        }
    }

    /// Hangs up everywhere.
    pub(crate) fn stop(&mut self, net: &mut Net) {
        for conn in std::mem::take(&mut self.calls).into_keys() {
            net.close(conn, Side::Dialler);
        }
    }

    /// Something came from the network.
    pub(crate) fn told(
        &mut self,
        told: SocketEvent,
        when: When,
        taps: &mut Vec<Tap>,
        net: &mut Net,
    ) -> Result<(), Violation> {
        match told.io {
            SocketIo::Connected => self.connected(told.conn, when, taps, net),
            SocketIo::Bytes(bytes) => return self.bytes(told.conn, &bytes, when, taps, net),
            SocketIo::Closed => {
                self.calls.remove(&told.conn);
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
        }
        Ok(())
    }

    /// A postponed step of a connection is due.
    pub(crate) fn due(&mut self, conn: ConnNumber, when: When, taps: &mut [Tap], net: &mut Net) {
        if let Some(call) = self.calls.get(&conn) {
            let frame = if let Manner::Watcher { storm, .. } = call.manner {
                create_at(2, &watched(storm), 0)
            } else {
                self.create(1, 0)
            };
            self.send(conn, &[frame], when, taps, net);
        }
    }

    fn dial(
        &mut self,
        server: usize,
        manner: Manner,
        wanted: Option<(i64, Vec<u8>)>,
        rng: Rng,
        net: &mut Net,
    ) {
        let conn = net.dial(self.node, server, Port::Client);
        let call = Call {
            manner,
            server,
            wanted,
            tap: None,
            connect_response: Vec::new(),
            done: false,
            rng,
        };
        self.calls.insert(conn, call);
    }

    fn connected(&mut self, conn: ConnNumber, when: When, taps: &mut Vec<Tap>, net: &mut Net) {
        let Some(call) = self.calls.get_mut(&conn) else {
            return;
        };
        call.tap = Some(taps.len());
        let mut tap = Tap::without_manners(self.client, call.server);
        tap.logins = Logins::new(self.policy, origin(net, conn));
        taps.push(tap);
        let (session, password) = call.wanted.clone().unwrap_or((0, vec![0; 16]));
        let timeout_ms = match call.manner {
            Manner::Racer | Manner::Left | Manner::Taker(_) => {
                call.rng.pick(&[4_000, 4_000, 0, 3_600_000])
            }
            Manner::Silent | Manner::Watcher { .. } | Manner::Hasty(_) | Manner::Sleeper => 4_000,
        };
        let mut frame = vec![0; 12];
        frame.extend_from_slice(&u32::to_be_bytes(timeout_ms));
        frame.extend_from_slice(&session.to_be_bytes());
        push_buffer(&mut frame, &password);
        self.send(conn, &[frame], when, taps, net);
    }

    fn bytes(
        &mut self,
        conn: ConnNumber,
        bytes: &[u8],
        when: When,
        taps: &mut [Tap],
        net: &mut Net,
    ) -> Result<(), Violation> {
        let Some(call) = self.calls.get_mut(&conn) else {
            return Ok(());
        };
        let tap = &mut taps[call.tap.expect("bytes come over a connection that is up")];
        if tap.down(when, bytes).is_err() {
            let rule = Rule::ServerFrames;
            let seen = "somebody without manners was sent bytes that are no frame".to_owned();
            return Err(rule.violated(seen).server(call.server));
        }
        if call.connect_response.len() < 40 {
            call.connect_response.extend_from_slice(bytes);
        }
        let Some(session) = tap.session else {
            return Ok(());
        };
        if call.done {
            return Ok(());
        }
        let (manner, server) = (call.manner, call.server);
        let mut rng = call.rng.clone();
        let password = call.connect_response[24..40].to_vec();
        match manner {
            Manner::Racer => {
                let frames = [
                    self.create(1, 1),
                    request(2, -11),
                    self.create(3, 1),
                    self.create(4, 0),
                ];
                self.send(conn, &frames, when, taps, net);
                self.finish(conn);
            }
            Manner::Silent => {
                if conn.is_multiple_of(20) {
                    let frame = self.create(1, 1);
                    self.send(conn, &[frame], when, taps, net);
                }
                self.finish(conn);
            }
            Manner::Watcher { storm, is_last } => {
                self.send(conn, &[exists(1, &watched(storm), true)], when, taps, net);
                if is_last {
                    self.later.push((self.tick, conn));
                }
                self.finish(conn);
            }
            Manner::Hasty(count) => {
                let frames = (1..=i32::try_from(count).expect("small")).map(|xid| {
                    if xid % 10 == 0 {
                        self.create(xid, 1)
                    } else {
                        exists(xid, "/", false)
                    }
                });
                let frames: Vec<_> = frames.collect();
                self.send(conn, &frames, when, taps, net);
                self.finish(conn);
            }
            Manner::Sleeper => {
                let timeout = u64::from(timeout_of(&call.connect_response)) * 1_000;
                let silence = timeout + rng.below(self.tick * 5 / 2);
                self.later.push((silence, conn));
                self.finish(conn);
            }
            Manner::Left => {
                let to = (server + 1 + rng.index(self.servers - 1)) % self.servers;
                let mut password = password;
                if rng.percent(20) {
                    password[0] ^= 1;
                }
                self.dial(to, Manner::Taker(conn), Some((session, password)), rng, net);
                self.finish(conn);
            }
            Manner::Taker(left) => {
                let frame = self.create(XID_MOVED, 0);
                self.send(conn, &[frame], when, taps, net);
                self.finish(conn);
                if let Some(from) = self.calls.get(&left).map(|call| call.server) {
                    self.moves.push(Move {
                        session,
                        from,
                        to: server,
                        shown: XID_MOVED,
                    });
                    for _ in 0..4 {
                        self.later.push((rng.below(4_000), left));
                    }
                }
            }
        }
        Ok(())
    }

    fn finish(&mut self, conn: ConnNumber) {
        self.calls
            .get_mut(&conn)
            .expect("it was just looked at")
            .done = true;
    }

    fn send(
        &mut self,
        conn: ConnNumber,
        frames: &[Vec<u8>],
        when: When,
        taps: &mut [Tap],
        net: &mut Net,
    ) {
        let mut bytes = Vec::new();
        for frame in frames {
            push_buffer(&mut bytes, frame);
        }
        if let Some(tap) = self.calls.get(&conn).and_then(|call| call.tap) {
            taps[tap]
                .up(when, &bytes)
                .expect("what is sent here is well-formed");
            net.send(conn, Side::Dialler, bytes);
        }
    }

    fn create(&mut self, xid: i32, flags: u32) -> Vec<u8> {
        self.count += 1;
        create_at(xid, &format!("/rude-{}", self.count), flags)
    }
}

/// What the watchers of a storm watch.
fn watched(storm: u64) -> String {
    // Now and then a longer name than most.
    let length = if storm.is_multiple_of(2) { 300 } else { 0 };
    format!("/storm-{storm:0length$}")
}

fn create_at(xid: i32, path: &str, flags: u32) -> Vec<u8> {
    let mut frame = request(xid, 1);
    push_buffer(&mut frame, path.as_bytes());
    push_buffer(&mut frame, b"rude");
    frame.extend_from_slice(&1_u32.to_be_bytes());
    frame.extend_from_slice(&31_u32.to_be_bytes());
    push_buffer(&mut frame, b"world");
    push_buffer(&mut frame, b"anyone");
    frame.extend_from_slice(&flags.to_be_bytes());
    frame
}

fn exists(xid: i32, path: &str, watch: bool) -> Vec<u8> {
    let mut frame = request(xid, 3);
    push_buffer(&mut frame, path.as_bytes());
    frame.push(u8::from(watch));
    frame
}

fn request(xid: i32, opcode: i32) -> Vec<u8> {
    let mut frame = xid.to_be_bytes().to_vec();
    frame.extend_from_slice(&opcode.to_be_bytes());
    frame
}

fn push_buffer(bytes: &mut Vec<u8>, buffer: &[u8]) {
    let length = u32::try_from(buffer.len()).expect("small");
    bytes.extend_from_slice(&length.to_be_bytes());
    bytes.extend_from_slice(buffer);
}

/// The session timeout that a connect response grants, in milliseconds.
fn timeout_of(connect_response: &[u8]) -> u32 {
    let field = connect_response[8..12].first_chunk().expect("four bytes");
    u32::from_be_bytes(*field).max(1)
}
