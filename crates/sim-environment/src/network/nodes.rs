//! The machines on the network, and queries about their connections.

use super::{ConnKey, ConnNumber, EndState, MachineState, Network, Node, Port, Side, Target};

/// The network interface of one machine.
#[derive(Clone, Debug)]
pub(super) struct Interface {
    /// The machine's name in noise keys.
    code: u64,
    pub(super) state: MachineState,
    /// The open ports, with their numbers.
    listeners: Vec<(Port, u16)>,
    /// By port: the connections that wait for the process to accept them.
    pub(super) backlogs: [u32; Port::ALL.len()],
}

impl Interface {
    /// Whether a dial finds a listener.
    pub(super) fn accepts(&self, target: Target, port: Port) -> bool {
        let Target::Number(number) = target else {
            return true;
        };
        self.listeners.contains(&(port, number))
    }
}

impl Network {
    /// Adds a machine without power. `code` has twelve bits, and determines the noise on its
    /// connections.
    pub fn add_node(&mut self, code: u64) -> Node {
        self.interfaces.push(Interface {
            code,
            state: MachineState::PowerOff,
            listeners: Vec::new(),
            backlogs: [0; Port::ALL.len()],
        });
        let nodes = self.interfaces.len();
        self.names.resize_with(nodes * nodes, Default::default);
        let paths = nodes * nodes * Port::ALL.len();
        self.paths.resize_with(paths, Default::default);
        nodes - 1
    }

    /// A machine listens on exactly these port numbers from now on.
    pub fn set_listeners(&mut self, node: Node, listeners: Vec<(Port, u16)>) {
        self.interfaces[node].listeners = listeners;
    }

    /// A machine has left its address, so pending dials to that address get no answer.
    pub fn drop_pending_dials(&mut self, to: Node) {
        for conn in self.conns.iter_mut().flatten() {
            if conn.key.to == to && matches!(conn.target, Target::Number(_)) {
                conn.target = Target::Dropped;
            }
        }
    }

    /// Whether a machine listens on this port number.
    pub fn listens(&self, node: Node, number: u16, port: Port) -> bool {
        self.interfaces[node].accepts(Target::Number(number), port)
    }

    /// How many client connections are open at a server's end.
    pub fn client_connections(&self, server: Node) -> usize {
        let conns = self.conns.iter().flatten();
        let of_clients = conns.filter(|conn| conn.key.port == Port::Client);
        let accepted = of_clients.map(|conn| &conn.ends[Side::Accepter.index()]);
        accepted
            .filter(|end| end.node == server && end.state == EndState::Open)
            .count()
    }

    /// The bytes that one end has sent, and the other has yet to receive.
    pub fn bytes_in_flight(&self, conn: ConnNumber, sender: Side) -> usize {
        let open = self.conns[conn].as_ref();
        open.map_or(0, |open| open.directions[sender.index()].bytes)
    }

    /// The key of a connection that is not gone.
    pub fn key(&self, conn: ConnNumber) -> Option<ConnKey> {
        Some(self.conns.get(conn)?.as_ref()?.key)
    }

    /// The connection with this key, or else the newest open connection between the same ends.
    pub fn find(&self, key: ConnKey) -> Option<ConnNumber> {
        let path = |key: ConnKey| (key.from, key.to, key.port);
        let mut newest = None;
        for (number, conn) in self.conns.iter().enumerate() {
            let Some(conn) = conn.as_ref().filter(|conn| path(conn.key) == path(key)) else {
                continue;
            };
            newest = Some(number);
            if conn.key == key {
                break;
            }
        }
        newest
    }

    /// The name of one direction of a connection in noise keys.
    pub(super) fn entity(&self, key: ConnKey, side: Side) -> u64 {
        let ends = self.interfaces[key.from].code << 12 | self.interfaces[key.to].code;
        (ends << 2 | key.port as u64) << 33 | u64::from(key.nth) << 1 | side as u64
    }
}

/// Numbers the ordered pairs of nodes, so that a new node only adds pairs at the end.
pub(super) fn pair_index(from: Node, to: Node) -> usize {
    if from < to {
        to * to + from
    } else {
        from * from + from + to
    }
}

pub(super) fn path_index(from: Node, to: Node, port: Port) -> usize {
    pair_index(from, to) * Port::ALL.len() + port as usize
}
