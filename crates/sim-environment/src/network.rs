//! The simulated network: byte streams that are ordered within a connection, but not across
//! connections. It delays and splits them, cuts them at any byte, and blocks paths.

mod counters;
mod direction;
mod faults;
mod latency;
mod nodes;
mod path;
mod types;

use self::counters::Counters;
use self::direction::{Cut, Direction, Waiting};
pub use self::latency::LatencyModel;
use self::nodes::{Interface, pair_index, path_index};
use self::path::Path;
pub use self::path::{Dials, Resolution};
use self::types::MachineState;
pub use self::types::{
    ConnKey, ConnNumber, NetEvent, NetKnobs, Node, Port, Side, SocketEvent, SocketIo, Target,
};
use crate::clock::Micros;
use crate::noise::{Domain, Noise};
use std::collections::VecDeque;

#[derive(Clone, Debug)]
struct Conn {
    key: ConnKey,
    target: Target,
    ends: [End; 2],
    directions: [Direction; 2],
}

#[derive(Clone, Debug)]
struct End {
    node: Node,
    process: u64,
    state: EndState,
    reading: bool,
    /// Whether a fault keeps the process from reading.
    is_stalled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndState {
    /// Still connecting.
    Waiting,
    Open,
    /// Closed by this end, or known to be closed by the other.
    Closed,
    /// The machine lost power, and the other end was not notified.
    Vanished,
}

/// The simulated network.
#[derive(Clone, Debug)]
pub struct Network {
    knobs: NetKnobs,
    noise: Noise,
    now: Micros,
    conns: Vec<Option<Box<Conn>>>,
    /// By node.
    interfaces: Vec<Interface>,
    /// By [`path_index`].
    paths: Vec<Path>,
    /// Indexed by [`pair_index`] of the resolving machine and the named machine.
    names: Vec<Resolution>,
    /// Whether random faults have been stopped.
    faults_stopped: bool,
    counters: Counters,
    /// Events for the caller to schedule: their time, their name in the queue, and the event.
    pub due: Vec<(Micros, u64, NetEvent)>,
    /// Events for the caller to deliver to processes.
    pub socket_events: VecDeque<SocketEvent>,
    /// The number of bytes delivered so far.
    pub bytes_delivered: u64,
}

const SYN_RETRY: Micros = 1_000_000;
const SYN_ATTEMPTS: u32 = 4;

impl Network {
    /// A network without machines.
    pub fn new(noise: Noise, knobs: NetKnobs) -> Self {
        Network {
            knobs,
            noise,
            now: 0,
            conns: Vec::new(),
            interfaces: Vec::new(),
            paths: Vec::new(),
            names: Vec::new(),
            faults_stopped: false,
            counters: Counters::default(),
            due: Vec::new(),
            socket_events: VecDeque::new(),
            bytes_delivered: 0,
        }
    }

    /// Advances the time. Call this before anything else happens at that time.
    pub fn set_now(&mut self, now: Micros) {
        self.now = now;
    }

    /// Connections with an open end.
    pub fn open(&self) -> Vec<ConnNumber> {
        (0..self.conns.len())
            .filter(|conn| self.conns[*conn].is_some())
            .collect()
    }

    /// The machines at the two ends of a connection that is not gone, and its port.
    pub fn ends(&self, conn: ConnNumber) -> Option<(Node, Node, Port)> {
        let conn = self.conns.get(conn)?.as_ref()?;
        Some((conn.ends[0].node, conn.ends[1].node, conn.key.port))
    }

    // Socket operations.

    /// Starts to connect. The dialler later gets `Connected` or `Closed`.
    pub fn dial(&mut self, from: Node, to: Node, port: Port) -> ConnNumber {
        self.dial_target(from, to, port, Target::Machine)
    }

    /// As [`Network::dial`], for a particular address.
    pub fn dial_target(&mut self, from: Node, to: Node, port: Port, target: Target) -> ConnNumber {
        let MachineState::Up { process } = self.interfaces[from].state else {
            unreachable!("only a running process dials")
        };
        let resolution = match target {
            Target::Unresolved => Resolution::Unknown,
            Target::Machine | Target::Number(_) | Target::Dropped => {
                self.names[pair_index(from, to)]
            }
        };
        let to = if let Resolution::To(other) = resolution {
            other
        } else {
            to
        };
        let number = self.conns.len();
        let path = &mut self.paths[path_index(from, to, port)];
        let key = ConnKey {
            from,
            to,
            port,
            nth: path.dialled,
        };
        path.dialled += 1;
        let end = |node, process| End {
            node,
            process,
            state: EndState::Waiting,
            reading: true,
            is_stalled: false,
        };
        let directions =
            [Side::Dialler, Side::Accepter].map(|side| Direction::new(self.entity(key, side)));
        self.conns.push(Some(Box::new(Conn {
            key,
            target,
            ends: [end(from, process), end(to, 0)],
            directions,
        })));
        let delay = self.dial_delay(key, 0);
        let event = match resolution {
            Resolution::Unknown => {
                self.counters.unresolved += 1;
                NetEvent::SynAck {
                    conn: number,
                    is_accepted: false,
                }
            }
            Resolution::Correct | Resolution::To(_) => {
                self.counters.misresolved += u64::from(resolution != Resolution::Correct);
                NetEvent::Syn {
                    conn: number,
                    attempt: 0,
                }
            }
        };
        self.schedule(number, Side::Dialler, self.now + delay, event);
        number
    }

    /// Sends bytes. Does nothing if the connection is gone.
    pub fn send(&mut self, conn: ConnNumber, side: Side, bytes: Vec<u8>) {
        let now = self.now;
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        if open.ends[side.index()].state != EndState::Open || bytes.is_empty() {
            return;
        }
        let (from, to) = (
            open.ends[side.index()].node,
            open.ends[side.other().index()].node,
        );
        let index = path_index(from, to, open.key.port);
        let path = &mut self.paths[index];
        let packet_bytes = path.packet_bytes();
        if bytes.len() > packet_bytes {
            for packet in bytes.chunks(packet_bytes) {
                self.send(conn, side, packet.to_vec());
            }
            return;
        }
        let leaves = path.leave(now, bytes.len()) + path.clog;
        self.counters.capped += u64::from(path.rate > 0);
        let model = self.knobs.latency_model(from, to);
        let direction = &mut open.directions[side.index()];
        let due = direction.due(leaves, model, &self.knobs, &self.noise, &mut self.counters);
        let room = self.knobs.socket_bytes.saturating_sub(direction.bytes);
        let taken = room.min(bytes.len());
        let reports_sent = open.key.port == Port::Client;
        direction.bytes += bytes.len();
        direction.owed += bytes.len() - taken;
        direction.queue.push_back((due, bytes));
        if direction.waiting == Waiting::Nothing {
            direction.waiting = Waiting::Event;
            self.schedule_arrival(conn, side, due);
        }
        // Only client connections need flow control.
        if taken > 0 && reports_sent {
            self.notify(conn, side, SocketIo::Sent(taken));
        }
    }

    /// Closes one end. The seed decides whether the bytes in flight are still delivered.
    pub fn close(&mut self, conn: ConnNumber, side: Side) {
        let abrupt = self.knobs.abrupt;
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        let was = open.ends[side.index()].state;
        open.ends[side.index()].state = EndState::Closed;
        if was == EndState::Open {
            let direction = &mut open.directions[side.index()];
            direction.close_abruptly(abrupt, &self.noise);
            self.end(conn, side);
        }
        self.release_path(conn, side.other());
        self.forget_if_over(conn);
    }

    /// Discards the bytes in flight from one end, as before a reset.
    pub fn discard_sent(&mut self, conn: ConnNumber, side: Side) {
        self.release_path(conn, side);
        if let Some(open) = self.conns[conn].as_mut() {
            open.directions[side.index()].empty();
        }
    }

    /// What `sender` has yet to send to a closed end is discarded, and delays no later connection.
    fn release_path(&mut self, conn: ConnNumber, sender: Side) {
        if let Some(open) = &self.conns[conn]
            && open.directions[sender.index()].bytes > 0
        {
            let [from, to] = [sender, sender.other()].map(|side| open.ends[side.index()].node);
            self.paths[path_index(from, to, open.key.port)].release();
        }
    }

    /// Stops or resumes reading at one end.
    pub fn set_reading(&mut self, conn: ConnNumber, side: Side, reading: bool) {
        let now = self.now;
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        open.ends[side.index()].reading = reading;
        let reads = reading && !open.ends[side.index()].is_stalled;
        let from = side.other();
        let direction = &mut open.directions[from.index()];
        if reads && direction.waiting == Waiting::Reader {
            direction.waiting = Waiting::Event;
            self.schedule_arrival(conn, from, now);
        }
    }

    /// A process has accepted a connection from its backlog.
    pub fn accepted(&mut self, node: Node, port: Port) {
        let backlog = &mut self.interfaces[node].backlogs[port as usize];
        *backlog = backlog.saturating_sub(1);
    }

    // Machine state.

    /// A process has started, and accepts connections.
    pub fn up(&mut self, node: Node, process: u64) {
        self.interfaces[node].backlogs.fill(0);
        self.interfaces[node].state = MachineState::Up { process };
    }

    /// The process died. Its connections close, and may lose bytes in flight.
    pub fn process_down(&mut self, node: Node) {
        self.interfaces[node].state = MachineState::ProcessDown;
        for conn in self.conns_of(node) {
            let open = self.conns[conn].as_mut().expect("just listed");
            let side = if open.ends[0].node == node {
                Side::Dialler
            } else {
                Side::Accepter
            };
            let direction = &mut open.directions[side.index()];
            direction.close_abruptly(500_000, &self.noise);
            let was = open.ends[side.index()].state;
            open.ends[side.index()].state = EndState::Closed;
            if was == EndState::Open {
                self.end(conn, side);
            }
            self.forget_if_over(conn);
        }
    }

    /// The machine lost power. Its peers are not notified.
    pub fn power_off(&mut self, node: Node) {
        self.interfaces[node].state = MachineState::PowerOff;
        for conn in self.conns_of(node) {
            let open = self.conns[conn].as_mut().expect("just listed");
            let side = if open.ends[0].node == node {
                Side::Dialler
            } else {
                Side::Accepter
            };
            let direction = &mut open.directions[side.index()];
            direction.close_abruptly(500_000, &self.noise);
            open.ends[side.index()].state = EndState::Vanished;
            self.forget_if_over(conn);
        }
    }

    /// The machine has power again, but no process yet.
    pub fn power_on(&mut self, node: Node) {
        if self.interfaces[node].state == MachineState::PowerOff {
            self.interfaces[node].state = MachineState::ProcessDown;
        }
    }

    // Scheduled events.

    /// Handles an event of [`Network::due`] whose time has come.
    pub fn handle(&mut self, event: NetEvent) {
        match event {
            NetEvent::Syn { conn, attempt } => self.on_syn(conn, attempt),
            NetEvent::SynAck { conn, is_accepted } => self.on_syn_ack(conn, is_accepted),
            NetEvent::Arrive { conn, side } => self.on_arrive(conn, side),
        }
    }

    fn on_syn(&mut self, conn: ConnNumber, attempt: u32) {
        let Some(open) = self.conns[conn].as_ref() else {
            return;
        };
        let (from, to, port) = (open.ends[0].node, open.ends[1].node, open.key.port);
        let (key, target) = (open.key, open.target);
        if open.ends[0].state != EndState::Waiting {
            self.conns[conn] = None;
            return;
        }
        let blocked = self.is_blocked(from, to, port) || self.is_blocked(to, from, port);
        let dials = self.paths[path_index(from, to, port)].dials;
        let waiting = self.interfaces[to].backlogs[port as usize];
        let is_full = waiting >= self.knobs.backlog && !self.faults_stopped;
        self.counters.backlog_full += u64::from(is_full);
        self.counters.ignored += u64::from(dials == Dials::Ignored);
        let is_ignored = is_full || dials == Dials::Ignored || target == Target::Dropped;
        if blocked || is_ignored || self.interfaces[to].state == MachineState::PowerOff {
            if attempt < SYN_ATTEMPTS {
                let retry = NetEvent::Syn {
                    conn,
                    attempt: attempt + 1,
                };
                let due = self.now + (SYN_RETRY << attempt);
                self.schedule(conn, Side::Dialler, due, retry);
            } else {
                self.notify(conn, Side::Dialler, SocketIo::Closed);
                self.conns[conn] = None;
            }
            return;
        }
        let is_accepted = match self.interfaces[to].state {
            MachineState::Up { .. } if dials == Dials::Refused => {
                self.counters.refused += 1;
                false
            }
            MachineState::Up { .. } if !self.interfaces[to].accepts(target, port) => false,
            MachineState::Up { process } => {
                self.interfaces[to].backlogs[port as usize] += 1;
                let open = self.conns[conn].as_mut().expect("the connection is open");
                open.ends[1].process = process;
                open.ends[1].state = EndState::Open;
                self.notify(conn, Side::Accepter, SocketIo::Accepted(port));
                true
            }
            MachineState::ProcessDown | MachineState::PowerOff => false,
        };
        let delay = self.dial_delay(key, 1);
        let answer = NetEvent::SynAck { conn, is_accepted };
        self.schedule(conn, Side::Accepter, self.now + delay, answer);
    }

    fn on_syn_ack(&mut self, conn: ConnNumber, is_accepted: bool) {
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        if open.ends[0].state != EndState::Waiting {
            // The dialler has given up, so the other end sees a close.
            self.end(conn, Side::Dialler);
            self.forget_if_over(conn);
            return;
        }
        if is_accepted {
            open.ends[0].state = EndState::Open;
            self.notify(conn, Side::Dialler, SocketIo::Connected);
            self.resume_one(conn, Side::Accepter);
        } else {
            self.notify(conn, Side::Dialler, SocketIo::Closed);
            self.conns[conn] = None;
        }
    }

    fn on_arrive(&mut self, conn: ConnNumber, side: Side) {
        let now = self.now;
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        let (from, to) = (
            open.ends[side.index()].node,
            open.ends[side.other().index()].node,
        );
        let index = path_index(from, to, open.key.port);
        let path = self.paths[index];
        let receiver = &open.ends[side.other().index()];
        let has_left = open.ends[side.index()].state == EndState::Closed;
        let direction = &mut open.directions[side.index()];
        let blocked_at = direction.blocked_at.take();
        if direction.is_lost {
            self.drop_silently(conn, side);
            return;
        }
        if path.blocked > 0 || receiver.state == EndState::Waiting {
            direction.waiting = Waiting::Path;
            if path.blocked > 0 && self.knobs.backs_off {
                direction.blocked_at = blocked_at.or(Some(now));
            }
            return;
        }
        if receiver.state != EndState::Open {
            self.on_arrive_at_closed_end(conn, side);
            return;
        }
        if !receiver.reading || receiver.is_stalled {
            direction.waiting = Waiting::Reader;
            self.counters.held_by_reader += 1;
            return;
        }
        let taken = direction.take(now, &self.knobs, &self.noise, &mut self.counters);
        self.counters.after_close += u64::from(has_left && !taken.is_empty());
        let broken = direction.take_due_cut();
        let owed = direction.settle(&self.knobs);
        let reports_sent = open.key.port == Port::Client;
        let next = direction.next_due().map(|due| due.max(now));
        direction.waiting = if next.is_some() {
            Waiting::Event
        } else {
            Waiting::Nothing
        };
        let ended = direction.queue.is_empty() && direction.ending.is_some_and(|due| due <= now);
        self.bytes_delivered += u64::try_from(taken.len()).expect("a length");
        if !taken.is_empty() {
            self.notify(conn, side.other(), SocketIo::Bytes(taken));
        }
        if owed > 0 && reports_sent {
            self.notify(conn, side, SocketIo::Sent(owed));
        }
        if broken == Some(Cut::Connection) {
            self.reset(conn);
        } else if ended {
            self.notify_closed(conn, side.other());
            self.forget_if_over(conn);
        } else if let Some(due) = next {
            self.schedule_arrival(conn, side, due);
        }
    }

    /// Bytes arrived at a closed end. The sender gets a reset, unless the receiver has no power.
    fn on_arrive_at_closed_end(&mut self, conn: ConnNumber, side: Side) {
        let open = self.conns[conn].as_mut().expect("the connection is open");
        let receiver = &open.ends[side.other().index()];
        let silent = receiver.state == EndState::Vanished
            && self.interfaces[receiver.node].state == MachineState::PowerOff;
        let direction = &mut open.directions[side.index()];
        direction.empty();
        direction.waiting = Waiting::Nothing;
        if !silent {
            self.notify_closed(conn, side);
            self.forget_if_over(conn);
        }
    }

    // Helpers.

    /// One end stops sending. The other sees the close after the bytes in flight.
    fn end(&mut self, conn: ConnNumber, side: Side) {
        let now = self.now;
        let open = self.conns[conn].as_mut().expect("the connection is open");
        let model = self.knobs.latency_model(
            open.ends[side.index()].node,
            open.ends[side.other().index()].node,
        );
        let direction = &mut open.directions[side.index()];
        let due = direction.due(now, model, &self.knobs, &self.noise, &mut self.counters);
        direction.ending = Some(due);
        if direction.waiting == Waiting::Nothing {
            direction.waiting = Waiting::Event;
            self.schedule_arrival(conn, side, due);
        }
    }

    /// Notifies one end that the connection is gone.
    fn notify_closed(&mut self, conn: ConnNumber, side: Side) {
        let open = self.conns[conn].as_mut().expect("the connection is open");
        let end = &mut open.ends[side.index()];
        if end.state == EndState::Open || end.state == EndState::Waiting {
            end.state = EndState::Closed;
            self.notify(conn, side, SocketIo::Closed);
        }
    }

    fn forget_if_over(&mut self, conn: ConnNumber) {
        let Some(open) = self.conns[conn].as_ref() else {
            return;
        };
        let over = |end: &End| matches!(end.state, EndState::Closed | EndState::Vanished);
        if open.ends.iter().all(over) {
            self.conns[conn] = None;
        }
    }

    fn notify(&mut self, conn: ConnNumber, side: Side, io: SocketIo) {
        let open = self.conns[conn].as_ref().expect("the connection is open");
        let end = &open.ends[side.index()];
        let event = SocketEvent {
            node: end.node,
            process: end.process,
            conn,
            side,
            io,
        };
        self.socket_events.push_back(event);
    }

    fn resume(&mut self, concerned: impl Fn(&Conn, Side) -> bool) {
        for conn in 0..self.conns.len() {
            for side in [Side::Dialler, Side::Accepter] {
                if self.conns[conn]
                    .as_ref()
                    .is_some_and(|open| concerned(open, side))
                {
                    self.resume_one(conn, side);
                }
            }
        }
    }

    fn resume_one(&mut self, conn: ConnNumber, side: Side) {
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        let direction = &mut open.directions[side.index()];
        if direction.waiting == Waiting::Path {
            direction.waiting = Waiting::Event;
            let due = direction.next_attempt(self.now)
                + direction.resumes_after(&self.knobs, &self.noise);
            self.schedule_arrival(conn, side, due);
        }
    }

    fn conns_of(&self, node: Node) -> Vec<ConnNumber> {
        let concerned = |conn: &usize| {
            self.conns[*conn]
                .as_ref()
                .is_some_and(|open| open.ends.iter().any(|end| end.node == node))
        };
        (0..self.conns.len()).filter(concerned).collect()
    }

    /// Whether the path from one machine to a port of another is blocked.
    pub fn is_blocked(&self, from: Node, to: Node, port: Port) -> bool {
        self.paths[path_index(from, to, port)].blocked > 0
    }

    fn dial_delay(&self, conn: ConnKey, step: u64) -> Micros {
        let key = (self.entity(conn, Side::Dialler), step);
        let knobs = &self.knobs;
        self.noise
            .range(Domain::Dial, key, knobs.latency_min, knobs.latency_max)
    }

    fn schedule_arrival(&mut self, conn: ConnNumber, side: Side, due: Micros) {
        self.schedule(conn, side, due, NetEvent::Arrive { conn, side });
    }

    fn schedule(&mut self, conn: ConnNumber, side: Side, due: Micros, event: NetEvent) {
        let open = self.conns[conn].as_ref().expect("the connection is open");
        self.due.push((due, self.entity(open.key, side), event));
    }
}

#[cfg(test)]
mod tests;
