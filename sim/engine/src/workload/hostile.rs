//! Sends malformed traffic to all ports of the simulated servers.

mod impostor;
mod intruder;

use self::intruder::Attempt;
use crate::host::Host;
use crate::net::Net;
use sim_environment::{ConnNumber, Node, Port, Rng, Side, SocketEvent, SocketIo};
use sim_oracles::peer_auth::check_intrusion;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::settings::Settings;
use sim_script::settings::security::PeerAuth;
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
pub(crate) struct Hostile {
    node: Node,
    servers: usize,
    /// Whether servers require authentication of each other.
    requires_authentication: bool,
    plans: BTreeMap<ConnNumber, Plan>,
}

#[derive(Clone, Debug)]
struct Plan {
    bytes: Vec<u8>,
    hangs_up: bool,
    /// How to answer the first token of the server.
    attempt: Option<Attempt>,
    received: Vec<u8>,
}

impl Hostile {
    pub(crate) fn new(node: Node, settings: &Settings) -> Self {
        Hostile {
            node,
            servers: settings.servers,
            requires_authentication: settings.peer_auth != PeerAuth::Off,
            plans: BTreeMap::new(),
        }
    }

    /// Connects to a random port, and sends malformed bytes. `is_bootstrapped` says whether the
    /// ensemble has bootstrapped.
    pub(crate) fn launch(
        &mut self,
        seed: u64,
        is_bootstrapped: bool,
        hosts: &[Host],
        net: &mut Net,
    ) {
        let mut draw = Draw {
            rng: Rng::new(seed, Stream::Action, 0),
        };
        let to = draw.rng.index(self.servers);
        let port = draw.rng.pick(&Port::ALL);
        let plan = Plan {
            bytes: draw.malformed_bytes(port, to, hosts, is_bootstrapped),
            hangs_up: draw.rng.percent(50),
            attempt: None,
            received: Vec::new(),
        };
        let conn = net.dial(self.node, to, port);
        self.plans.insert(conn, plan);
    }

    /// Tries to join the ensemble without valid credentials, if servers require them.
    pub(crate) fn intrude(&mut self, seed: u64, hosts: &[Host], net: &mut Net) {
        let rng = &mut Rng::new(seed, Stream::Action, 4);
        for port in [Port::Election, Port::Quorum]
            .into_iter()
            .filter(|_| self.requires_authentication)
        {
            let to = rng.index(self.servers);
            let attempt = rng.percent(80).then(|| Attempt::draw(rng, to));
            let handshake = || impostor::handshake(rng, port, to, hosts);
            let plan = Plan {
                bytes: attempt.as_ref().map_or_else(handshake, Attempt::first),
                hangs_up: false,
                attempt,
                received: Vec::new(),
            };
            self.plans.insert(net.dial(self.node, to, port), plan);
        }
    }

    /// Closes all connections.
    pub(crate) fn stop(&mut self, net: &mut Net) {
        for conn in std::mem::take(&mut self.plans).into_keys() {
            net.close(conn, Side::Dialler);
        }
    }

    pub(crate) fn receive(&mut self, event: &SocketEvent, net: &mut Net) -> Result<(), Violation> {
        match &event.io {
            SocketIo::Connected => {
                let Some(plan) = self.plans.get(&event.conn) else {
                    return Ok(());
                };
                net.send(event.conn, Side::Dialler, plan.bytes.clone());
                if plan.hangs_up {
                    net.close(event.conn, Side::Dialler);
                    self.plans.remove(&event.conn);
                }
            }
            SocketIo::Closed => {
                self.plans.remove(&event.conn);
            }
            SocketIo::Bytes(bytes) if self.requires_authentication => {
                if let Some((_, server, Port::Election | Port::Quorum)) = net.ends(event.conn)
                    && let Some(plan) = self.plans.get_mut(&event.conn)
                {
                    plan.received.extend_from_slice(bytes);
                    if let Some(token) = check_intrusion(server, &plan.received)?
                        && let Some(attempt) = plan.attempt.take()
                    {
                        net.send(event.conn, Side::Dialler, attempt.second(token));
                    }
                }
            }
            SocketIo::Bytes(_) | SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
        }
        Ok(())
    }
}

/// The four-letter words, and an unknown one.
pub(super) const WORDS: [&[u8]; 19] = [
    b"conf", b"cons", b"crst", b"dirs", b"dump", b"envi", b"gtmk", b"hash", b"isro", b"mntr",
    b"ruok", b"srst", b"srvr", b"stat", b"stmk", b"wchc", b"wchp", b"wchs", b"zzzz",
];

struct Draw {
    rng: Rng,
}

impl Draw {
    fn malformed_bytes(
        &mut self,
        port: Port,
        to: usize,
        hosts: &[Host],
        is_bootstrapped: bool,
    ) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self.rng.below(12) {
            // A silent connection.
            0 => {}
            1 => {
                bytes.resize(self.rng.index(400) + 1, 0);
                self.rng.fill(&mut bytes);
            }
            // An implausible length.
            2 => {
                let length = self
                    .rng
                    .pick(&[0x7fff_ffff_u32, 0xffff_ffff, 0x0010_0000, 0]);
                bytes.extend_from_slice(&length.to_be_bytes());
                bytes.extend_from_slice(&[1; 40]);
            }
            // Half of a frame that might have been right.
            3 => {
                bytes.extend_from_slice(&60_u32.to_be_bytes());
                bytes.resize(4 + self.rng.index(50), 0);
            }
            4 => bytes.extend_from_slice(b"GET / HTTP/1.1\r\nHost: example\r\n\r\n"),
            choice => match port {
                Port::Client if choice < 10 => bytes.extend_from_slice(self.rng.pick(&WORDS)),
                Port::Client => self.malformed_session(&mut bytes),
                Port::Election | Port::Quorum if choice < 10 => {
                    bytes = impostor::misplaced_messages(
                        &mut self.rng,
                        port,
                        to,
                        hosts,
                        is_bootstrapped,
                    );
                }
                Port::Election | Port::Quorum => {
                    for _ in 0..self.rng.range(1, 5) {
                        let length = u32::try_from(self.rng.below(64)).expect("small");
                        bytes.extend_from_slice(&length.to_be_bytes());
                        let from = bytes.len();
                        bytes.resize(from + usize::try_from(length).expect("small"), 0);
                        self.rng.fill(&mut bytes[from..]);
                    }
                }
            },
        }
        bytes
    }

    /// A session that begins correctly and goes on with malformed requests.
    fn malformed_session(&mut self, bytes: &mut Vec<u8>) {
        // A `ConnectRequest`: length, version and zxid, timeout, session id, and password.
        bytes.extend_from_slice(&44_u32.to_be_bytes());
        bytes.extend_from_slice(&[0; 12]);
        bytes.extend_from_slice(&4_000_u32.to_be_bytes());
        bytes.extend_from_slice(&[0; 8]);
        bytes.extend_from_slice(&16_u32.to_be_bytes());
        bytes.extend_from_slice(&[0; 16]);
        for xid in 1..=self.rng.range(1, 6) {
            let xid = u32::try_from(xid).expect("small");
            // An unknown opcode, or a read whose path runs off the end of the frame.
            let (code, path_length) = self
                .rng
                .pick(&[(77_u32, 4_u32), (3, 0x7fff_fff0), (4, 900)]);
            bytes.extend_from_slice(&16_u32.to_be_bytes());
            bytes.extend_from_slice(&xid.to_be_bytes());
            bytes.extend_from_slice(&code.to_be_bytes());
            bytes.extend_from_slice(&path_length.to_be_bytes());
            bytes.extend_from_slice(b"/abc");
        }
    }
}
