//! The machines and their addresses: three groups of servers, a client for each server, and one
//! that runs nothing.

use sim_environment::{Environment, Event, Micros, Port, SocketId};
use sim_script::settings::Settings;
use sim_trace::notes::Notes;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use zk_types::Membership;

pub(crate) struct Machines {
    pub(crate) settings: Settings,
    pub(crate) env: Environment,
    pub(crate) notes: Notes,
    pub(crate) hash_salt: u64,
    /// The ports that no other server can dial.
    pub(crate) unreachable: Vec<(usize, Port)>,
}

impl Machines {
    pub(crate) fn new(seed: u64, settings: Settings, notes: Notes, hash_salt: u64) -> Self {
        let servers = settings.server_machines();
        let mut env = Environment::new(seed, servers);
        for _ in 0..servers {
            env.add_machine();
        }
        // Dials to the unused machine are refused in some runs, and time out in the others.
        let unused = env.add_machine();
        env.inflict(if seed.is_multiple_of(2) {
            sim_environment::Fault::Crash(unused)
        } else {
            sim_environment::Fault::PowerLoss(unused)
        });
        Machines {
            settings,
            env,
            notes,
            hash_salt,
            unreachable: Vec::new(),
        }
    }

    pub(crate) fn now(&self) -> Micros {
        self.env.now()
    }

    /// The servers of both ensembles.
    pub(crate) fn members(&self) -> Range<usize> {
        0..2 * self.settings.servers
    }

    pub(crate) fn spares(&self) -> Range<usize> {
        self.members().end..self.settings.server_machines()
    }

    pub(crate) fn group_of(&self, server: usize) -> Range<usize> {
        let first = server - self.position(server);
        first..first + self.settings.servers
    }

    /// The position of a server in its group, which is one less than its id.
    pub(crate) fn position(&self, server: usize) -> usize {
        server % self.settings.servers
    }

    /// The server with the same id in the other ensemble.
    pub(crate) fn neighbour_of(&self, server: usize) -> usize {
        (server + self.settings.servers) % self.members().end
    }

    pub(crate) fn client_of(&self, server: usize) -> usize {
        self.settings.server_machines() + server
    }

    /// The machine that a server reaches at `host`, if any.
    pub(crate) fn route(&self, host: &str, port: Port) -> Option<usize> {
        machine_at(host).filter(|server| !self.unreachable.contains(&(*server, port)))
    }

    pub(crate) fn unused(&self) -> usize {
        2 * self.settings.server_machines()
    }

    /// The correct member list of a server's group.
    pub(crate) fn member_list(&self, server: usize) -> Membership {
        let line = |(position, machine)| {
            let role = if position < self.settings.voters() {
                "participant"
            } else {
                "observer"
            };
            format!(
                "server.{}={}:2888:3888:{role};2181\n",
                position + 1,
                ip(machine)
            )
        };
        let lines: String = self.group_of(server).enumerate().map(line).collect();
        Membership::parse(&lines).expect("the lines are well formed")
    }

    pub(crate) fn note(&mut self, who: &str, text: String) {
        self.notes.add(self.now(), who.to_owned(), text);
    }

    pub(crate) fn send(&mut self, machine: usize, socket: SocketId, bytes: Vec<u8>) {
        if let Some(recorder) = &mut self.notes.recorder
            && let Some((conn, side)) = self.env.end(machine, socket)
        {
            recorder.sent(machine, conn, side, self.env.network().ends(conn), &bytes);
        }
        self.env.send(machine, socket, bytes);
    }

    pub(crate) fn trace_input(&mut self, machine: usize, event: &Event) {
        if let Some(recorder) = &mut self.notes.recorder
            && let Event::Bytes(socket, bytes) = event
            && let Some((conn, side)) = self.env.end(machine, *socket)
        {
            recorder.arrived(conn, side.other(), bytes.len());
            recorder.received(machine, conn, side.other(), bytes.len());
        }
    }
}

pub(crate) fn ip(machine: usize) -> IpAddr {
    Ipv4Addr::from_bits(FIRST_IP + u32::try_from(machine).expect("few machines")).into()
}

pub(crate) fn machine_at(host: &str) -> Option<usize> {
    let offset = host
        .parse::<Ipv4Addr>()
        .ok()?
        .to_bits()
        .checked_sub(FIRST_IP)?;
    usize::try_from(offset).ok()
}

const FIRST_IP: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();
