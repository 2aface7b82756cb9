//! Network faults.

use super::direction::Cut;
use super::nodes::{pair_index, path_index};
use super::{ConnNumber, Dials, EndState, Micros, Network, Node, Port, Resolution, Side, Waiting};
use std::collections::BTreeMap;

impl Network {
    /// How many latency spikes there have been.
    pub fn spikes(&self) -> u64 {
        self.counters.late
    }

    /// Stops all random faults.
    pub fn stop_faults(&mut self) {
        self.faults_stopped = true;
        self.knobs.rechunk = 0;
        self.knobs.late = 0;
        self.knobs.abrupt = 0;
        for conn in 0..self.conns.len() {
            for side in [Side::Dialler, Side::Accepter] {
                let Some(open) = self.conns[conn].as_mut() else {
                    break;
                };
                let direction = &mut open.directions[side.index()];
                direction.cut_after = None;
                if direction.has_swallowed {
                    // A retransmission finally gets through, and is answered with a reset.
                    self.notify_closed(conn, side);
                    self.forget_if_over(conn);
                }
            }
        }
    }

    /// The faults that occurred, by name.
    pub fn counters(&self) -> BTreeMap<&'static str, u64> {
        self.counters.named()
    }

    // Paths.

    /// Blocks a path in one direction on one port. Blocks add up.
    pub fn block(&mut self, from: Node, to: Node, port: Port) {
        let index = path_index(from, to, port);
        self.paths[index].blocked += 1;
    }

    /// When the last bytes that have met a blocked path will be sent again, if any wait for that.
    pub fn last_retransmission(&self) -> Option<Micros> {
        let directions = self.conns.iter().flatten().flat_map(|it| &it.directions);
        let waiting = directions.filter(|it| it.blocked_at.is_some());
        waiting.map(|it| it.next_attempt(self.now)).max()
    }

    /// Removes one block from a path. After the last one, the waiting bytes are delivered.
    pub fn unblock(&mut self, from: Node, to: Node, port: Port) {
        let index = path_index(from, to, port);
        self.paths[index].blocked -= 1;
        if self.paths[index].blocked == 0 {
            self.resume(|open, side| {
                open.key.port == port
                    && open.ends[side.index()].node == from
                    && open.ends[side.other().index()].node == to
            });
        }
    }

    /// Delays bytes on a path by `by`; 0 ends the delay.
    pub fn clog(&mut self, from: Node, to: Node, port: Port, by: Micros) {
        let index = path_index(from, to, port);
        self.paths[index].clog = by;
    }

    /// Limits the bytes per second on a path, for all its connections together; 0 removes the
    /// limit.
    pub fn cap(&mut self, from: Node, to: Node, port: Port, rate: u64) {
        let index = path_index(from, to, port);
        self.paths[index].cap(rate);
    }

    /// Sets what happens to connection attempts on a path.
    pub fn dials(&mut self, from: Node, to: Node, port: Port, dials: Dials) {
        let index = path_index(from, to, port);
        self.paths[index].dials = dials;
    }

    /// Sets what the name of `to` resolves to on `from`.
    pub fn resolve_to(&mut self, from: Node, to: Node, name: Resolution) {
        self.names[pair_index(from, to)] = name;
    }

    // Connections.

    /// Resets a connection. Both ends are notified at once.
    pub fn reset(&mut self, conn: ConnNumber) {
        let Some(open) = self.conns[conn].as_mut() else {
            return;
        };
        for direction in &mut open.directions {
            direction.empty();
        }
        for side in [Side::Dialler, Side::Accepter] {
            self.notify_closed(conn, side);
        }
        self.forget_if_over(conn);
    }

    /// Closes both ends, after the bytes in flight.
    pub fn finish(&mut self, conn: ConnNumber) {
        for side in [Side::Dialler, Side::Accepter] {
            let open = self.conns[conn].as_ref();
            if open.is_some_and(|open| open.ends[side.index()].state == EndState::Open) {
                self.end(conn, side);
            }
        }
    }

    /// Resets a connection after `side` has delivered `bytes` more.
    pub fn cut_after(&mut self, conn: ConnNumber, side: Side, bytes: usize) {
        self.cut(conn, side, (bytes, Cut::Connection));
    }

    /// Silently drops everything that `side` sends after `bytes` more.
    pub fn lose_after(&mut self, conn: ConnNumber, side: Side, bytes: usize) {
        self.cut(conn, side, (bytes, Cut::Direction));
    }

    fn cut(&mut self, conn: ConnNumber, side: Side, cut: (usize, Cut)) {
        if let Some(open) = self.conns[conn].as_mut() {
            open.directions[side.index()].cut_after = Some(cut);
        }
    }

    /// Silently drops everything that either end sends from now on.
    pub fn blackhole(&mut self, conn: ConnNumber) {
        if let Some(open) = self.conns[conn].as_mut() {
            for direction in &mut open.directions {
                direction.is_lost = true;
            }
        }
    }

    /// Stops one end from reading, or lets it read again.
    pub fn stall_reader(&mut self, conn: ConnNumber, side: Side, is_stalled: bool) {
        if let Some(open) = self.conns[conn].as_mut() {
            let end = &mut open.ends[side.index()];
            end.is_stalled = is_stalled;
            let reading = end.reading;
            self.set_reading(conn, side, reading);
        }
    }

    /// Drops the bytes of a direction that is lost.
    pub(super) fn drop_silently(&mut self, conn: ConnNumber, side: Side) {
        let open = self.conns[conn].as_mut().expect("the connection is open");
        let direction = &mut open.directions[side.index()];
        direction.empty();
        direction.waiting = Waiting::Nothing;
        direction.has_swallowed = true;
        self.counters.swallowed += 1;
        if self.faults_stopped {
            self.notify_closed(conn, side);
            self.forget_if_over(conn);
        }
    }
}
