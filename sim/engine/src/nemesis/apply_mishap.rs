//! Doing what was drawn or written down.

use super::ActiveFault;
use crate::world::World;
use sim_core::internal::{Dials, Node, Port, Resolution};
use sim_script::fault::mishap::Mishap;
use sim_script::names::Machine;

impl World {
    pub(crate) fn is_mishap_possible(&self, mishap: &Mishap) -> bool {
        let is_server = |server: &usize| *server < self.hosts.len();
        match mishap {
            Mishap::Slow { machine, .. } | Mishap::Cap { machine, .. } => {
                self.net.node(*machine).is_some()
            }
            Mishap::LoseAfter { conn, .. }
            | Mishap::Finish { conn }
            | Mishap::Halve { conn }
            | Mishap::StallReader { conn, .. } => self.net.open_by_name(*conn).is_some(),
            Mishap::Lead {
                from, to, instead, ..
            } => {
                let leads = instead.iter().all(is_server);
                let leads_home = instead.map(Machine::Server) == Some(*from);
                self.net.node(*from).is_some() && is_server(to) && leads && !leads_home
            }
            Mishap::Dials { server, .. }
            | Mishap::SlowCpu { server, .. }
            | Mishap::FreezeWall { server, .. }
            | Mishap::Retune { server, .. }
            | Mishap::Storm { server, .. } => is_server(server),
        }
    }

    pub(crate) fn apply_mishap(&mut self, mishap: &Mishap) {
        match *mishap {
            Mishap::Slow {
                machine,
                by,
                length,
            } => {
                for (from, to, port) in self.paths_of(machine) {
                    self.net.clog(from, to, port, by);
                    self.heal_after(length, ActiveFault::Clog(from, to, port));
                }
            }
            Mishap::Cap {
                machine,
                rate,
                length,
            } => {
                for (from, to, port) in self.paths_of(machine) {
                    self.net.cap(from, to, port, rate);
                    self.heal_after(length, ActiveFault::Cap(from, to, port));
                }
            }
            Mishap::LoseAfter { conn, side, bytes } => {
                if let Some(conn) = self.net.open_by_name(conn) {
                    self.net.lose_after(conn, side, bytes);
                }
            }
            Mishap::Finish { conn } => {
                if let Some(conn) = self.net.open_by_name(conn) {
                    self.net.finish(conn);
                }
            }
            Mishap::Halve { conn } => {
                if let Some(conn) = self.net.open_by_name(conn) {
                    self.net.blackhole(conn);
                }
            }
            Mishap::StallReader { conn, side, length } => {
                if let Some(conn) = self.net.open_by_name(conn) {
                    self.net.stall_reader(conn, side, true);
                    self.heal_after(length, ActiveFault::Reader(conn, side));
                }
            }
            Mishap::Dials {
                server,
                port,
                dials,
                length,
            } => {
                self.dials(server, port, dials);
                self.heal_after(length, ActiveFault::Dials(server, port));
            }
            Mishap::Lead {
                from,
                to,
                instead,
                length,
            } => {
                if let Some(from) = self.net.node(from) {
                    let name = instead.map_or(Resolution::Unknown, Resolution::To);
                    self.net.resolve_to(from, to, name);
                    self.heal_after(length, ActiveFault::Name(from, to));
                }
            }
            Mishap::SlowCpu {
                server,
                times,
                length,
            } => {
                self.hosts[server].slow_cpu(times);
                self.heal_after(length, ActiveFault::SlowCpu(server));
            }
            Mishap::FreezeWall { server, length } => {
                self.hosts[server].freeze_wall(self.queue.now());
                self.heal_after(length, ActiveFault::FrozenWall(server));
            }
            Mishap::Retune { server, limits } => self.hosts[server].retune(&limits),
            Mishap::Storm {
                kind,
                server,
                count,
            } => self.rude.storm(kind, server, count, &mut self.net),
        }
    }

    /// Takes back what only mishaps leave.
    pub(super) fn heal_mishap(&mut self, breakage: &ActiveFault) {
        match *breakage {
            ActiveFault::Cap(from, to, port) => self.net.cap(from, to, port, 0),
            ActiveFault::Reader(conn, side) => self.net.stall_reader(conn, side, false),
            ActiveFault::Dials(server, port) => self.dials(server, port, Dials::Accepted),
            ActiveFault::Name(from, to) => self.net.resolve_to(from, to, Resolution::Correct),
            ActiveFault::SlowCpu(server) => self.hosts[server].slow_cpu(1),
            ActiveFault::FrozenWall(server) => self.hosts[server].thaw_wall(),
            ActiveFault::Paths(_)
            | ActiveFault::Clog(..)
            | ActiveFault::SlowDisk(_)
            | ActiveFault::Trouble(_)
            | ActiveFault::Fill(_)
            | ActiveFault::Swap(..)
            | ActiveFault::Links(_) => unreachable!("others take these back"),
        }
    }

    fn dials(&mut self, server: usize, port: Port, dials: Dials) {
        for from in 0..self.net.machines().len() {
            self.net.dials(from, server, port, dials);
        }
    }

    fn paths_of(&self, machine: Machine) -> Vec<(Node, Node, Port)> {
        let Some(node) = self.net.node(machine) else {
            return Vec::new();
        };
        let others = (0..self.net.machines().len()).filter(|other| *other != node);
        let both = others.flat_map(|other| [(node, other), (other, node)]);
        let at_ports = |(from, to)| Port::ALL.map(|port| (from, to, port));
        both.flat_map(at_ports).collect()
    }
}
