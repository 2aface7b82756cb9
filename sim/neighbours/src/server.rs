//! Runs a [`Replica`] on a machine, and holds the files that are outside its simulated disk.

use crate::histories::HistoryId;
use crate::machines::{Machines, ip};
use replica::io::{Input, Output};
use replica::{
    ConnId, FileUpdate, ListenAddress, Notice, PeerPort, PortRole, Reading, Replica, accepted_link,
};
use sim_engine::{notice_text, server_settings};
use sim_environment::{Event, Incoming, Port, SocketId};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::members::id;
use sim_script::names::server_name;
use sim_script::settings::deployment::Layout;
use sim_trace::trace::Kind;
use std::net::Ipv4Addr;
use zab_core::io::Note;
use zab_core::{LearnerState, LinkId, Role};
use zk_types::Membership;

#[derive(Default)]
pub(crate) struct Server {
    machine: usize,
    pub(crate) replica: Option<Replica>,
    /// Whether the operator wants the server to run. It is then restarted after a crash.
    pub(crate) is_enabled: bool,
    /// The members in its config file.
    pub(crate) file: Membership,
    /// Whether it is started without those members.
    pub(crate) is_standalone: bool,
    /// The members that its latest process was started with.
    pub(crate) started_with: Membership,
    /// The end of its log when its ensemble last shrank to it.
    pub(crate) standalone_after: Option<u64>,
    pub(crate) has_initialize_file: bool,
    pub(crate) address_history: Vec<u8>,
    /// The history that its volume belongs to.
    pub(crate) history: HistoryId,
    /// Whether this process has logged a conflict of histories.
    pub(crate) has_reported_conflict: bool,
    /// Whether this process has logged that a peer has another member list.
    pub(crate) has_reported_other_members: bool,
    pub(crate) starts: u64,
    accepted: u64,
}

impl Server {
    pub(crate) fn new(machine: usize) -> Self {
        Server {
            machine,
            ..Server::default()
        }
    }

    pub(crate) fn is_serving(&self) -> bool {
        let has_leader = matches!(
            self.role(),
            Some(Role::Leading { .. } | Role::Following { .. })
        );
        has_leader && self.replica.as_ref().is_some_and(Replica::is_serving)
    }

    pub(crate) fn role(&self) -> Option<Role> {
        self.replica.as_ref().map(Replica::role)
    }

    pub(crate) fn is_leading(&self) -> bool {
        matches!(self.role(), Some(Role::Leading { .. }))
    }

    /// Whether its members have a version, in force or proposed.
    pub(crate) fn has_versioned_members(&self) -> bool {
        let known = self.replica.as_ref().map(Replica::known_members);
        known.is_some_and(|(members, pending)| members.version() != 0 || pending.is_some())
    }

    /// The machines that have promised this leader its epoch. Neither a server's id nor the epoch
    /// can tell a clone from its original, so this follows the connections.
    pub(crate) fn supporters(&self, machines: &mut Machines) -> Vec<usize> {
        let learners = self.replica.iter().flat_map(|it| it.summary().learners);
        let promised = learners.filter(|it| it.state >= LearnerState::Positioned);
        let dialler = |link: LinkId| {
            // The protocol knows an accepted link by its socket's number with the top bit set.
            let socket = SocketId::Peer(link.0 & !(1 << 63));
            let (conn, _) = machines.env.end(self.machine, socket)?;
            Some(machines.env.network().ends(conn)?.0)
        };
        promised.map(|it| it.link).filter_map(dialler).collect()
    }

    /// Writes the address of `machine` into the config file, in the line at `position`.
    pub(crate) fn edit_line(&mut self, position: usize, machine: usize, machines: &Machines) {
        let is_wildcard = machines.settings.deployment.layout == Layout::Wildcards
            && position == machines.position(self.machine);
        let mut member = self
            .file
            .get(id(position))
            .expect("no member is removed")
            .clone();
        member.addresses[0].host = if is_wildcard {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            ip(machine)
        }
        .to_string();
        self.file = std::mem::take(&mut self.file).with_member(id(position), member);
    }

    /// Whether its own line has its machine's address, and not a wildcard or its original's.
    pub(crate) fn has_own_address(&self, machines: &Machines) -> bool {
        let own = self.file.get(id(machines.position(self.machine)));
        own.is_some_and(|own| own.addresses[0].host == ip(self.machine).to_string())
    }

    /// A line for a server that the ensemble does not have gets an address where nothing runs.
    pub(crate) fn correct_lines(&mut self, machines: &Machines) {
        let listed = Vec::from_iter(self.file.iter().map(|(id, _)| id));
        for id in listed {
            let position = usize::try_from(id.0 - 1).expect("few servers");
            let machine = machines.group_of(self.machine).nth(position);
            self.edit_line(position, machine.unwrap_or(machines.unused()), machines);
        }
    }

    /// The members of its next start; none if it is standalone.
    pub(crate) fn configured_members(&self) -> Membership {
        match self.is_standalone {
            true => Membership::default(),
            false => self.file.clone(),
        }
    }

    /// Writes these members into the config file, at their right addresses.
    pub(crate) fn set_members(&mut self, members: &Membership, machines: &Machines) {
        self.is_standalone = members.is_empty();
        if !self.is_standalone {
            self.file = members.clone();
            self.correct_lines(machines);
        }
    }

    /// Whether it runs with the roles, weights and groups of `members`.
    pub(crate) fn has_roles_of(&self, members: &Membership) -> bool {
        let roles = |list: &Membership| {
            Vec::from_iter(
                list.iter()
                    .map(|(id, it)| (id, it.role, it.weight, it.group)),
            )
        };
        let known = self.replica.as_ref().map(Replica::known_members);
        known.is_some_and(|(own, pending)| pending.is_none() && roles(own) == roles(members))
    }

    /// Whether its message offers `refound` as the way to go on without its former voters.
    pub(crate) fn advises_refound(&self) -> bool {
        let reason = self
            .replica
            .as_ref()
            .and_then(|it| it.availability().reason);
        reason.is_some_and(|it| it.message.contains("run `vivarium refound zoo.cfg`, which"))
    }

    /// Makes a leader write the correct member list into its log. One with a typo chooses the list
    /// itself, as for `members add`.
    pub(crate) fn restate_members(&mut self, has_typo: bool, machines: &mut Machines) -> bool {
        let replica = self.replica.as_mut().expect("a leader runs");
        let list = if has_typo {
            replica.hooks().members_to_change()
        } else {
            machines.member_list(self.machine)
        }
        .to_string();
        let lines: Vec<&str> = list
            .lines()
            .filter(|line| line.starts_with("server."))
            .collect();
        let (now, wall) = (
            machines.env.instant(self.machine),
            machines.env.wall(self.machine),
        );
        let outcome = replica.hooks().suggest_members(now, wall, &lines.join(","));
        self.apply_outputs(machines);
        machines.env.wake(self.machine);
        outcome.is_ok()
    }

    pub(crate) fn handle(
        &mut self,
        event: Event,
        machines: &mut Machines,
    ) -> Result<(), Violation> {
        let input = match event {
            Event::Start => return self.start(machines),
            Event::Accepted(incoming) => self.accept(incoming, machines),
            Event::Connected(SocketId::Peer(id)) => Input::PeerConnected { link: LinkId(id) },
            Event::Bytes(SocketId::Peer(id), ref bytes) => Input::PeerBytes {
                link: LinkId(id),
                bytes,
            },
            Event::Closed(SocketId::Peer(id)) => Input::PeerClosed { link: LinkId(id) },
            Event::Bytes(SocketId::Client(id), ref bytes) => Input::ClientBytes {
                conn: ConnId(id),
                bytes,
            },
            Event::Sent(SocketId::Client(id), bytes) => Input::ClientSent {
                conn: ConnId(id),
                bytes,
            },
            Event::Closed(SocketId::Client(id)) => Input::ClientClosed { conn: ConnId(id) },
            Event::DiskDone { id, bytes } => Input::DiskDone { id, bytes },
            Event::DiskFull(free) => Input::DiskFull(free),
            Event::Timeout => Input::Timeout,
            Event::BatchEnd => {
                self.step(Input::BatchEnd, machines);
                let deadline = self.replica.as_ref().and_then(Replica::next_deadline);
                machines.env.set_timer(self.machine, deadline);
                return Ok(());
            }
            Event::Stop => {
                self.replica = None;
                return Ok(());
            }
            Event::Connected(SocketId::Client(_)) | Event::Sent(SocketId::Peer(_), _) => {
                return Ok(());
            }
        };
        self.step(input, machines);
        Ok(())
    }

    fn start(&mut self, machines: &mut Machines) -> Result<(), Violation> {
        let (machine, name) = (self.machine, server_name(self.machine));
        let mut settings = server_settings(machines.position(machine), &machines.settings);
        settings.config.seed = machines.env.random_seed();
        settings.is_new = self.has_initialize_file;
        settings.config.hash_salt = machines.hash_salt;
        settings.address_history.clone_from(&self.address_history);
        settings.listen = vec![ListenAddress::new(
            PortRole::Client,
            (Ipv4Addr::UNSPECIFIED, 2181).into(),
        )];
        self.started_with = self.configured_members();
        if !self.is_standalone {
            settings.members = self.file.clone();
            let own = &self
                .file
                .get(settings.config.me)
                .expect("no member is removed")
                .addresses[0];
            // A line with another machine's address needs `quorumListenOnAllIPs`.
            let bound = if self.has_own_address(machines) {
                ip(machine)
            } else {
                Ipv4Addr::UNSPECIFIED.into()
            };
            settings.listen.extend([
                ListenAddress::new(PortRole::Quorum, (bound, own.quorum_port).into()),
                ListenAddress::new(PortRole::Election, (bound, own.election_port).into()),
            ]);
        }
        let (now, wall) = (machines.env.instant(machine), machines.env.wall(machine));
        Rule::Restart.checked();
        let replica =
            Replica::start(settings, machines.env.disk(machine), now, wall).map_err(|error| {
                Rule::Restart
                    .violated(format!("{name} cannot start: {error}"))
                    .server(machine)
            })?;
        self.replica = Some(replica);
        self.starts += 1;
        self.accepted = 0;
        let text = if self.is_standalone {
            "starts standalone"
        } else {
            "starts"
        };
        machines
            .notes
            .add_as(Kind::Start, machines.now(), name, text.to_owned());
        self.apply_outputs(machines);
        Ok(())
    }

    fn accept(&mut self, incoming: Incoming, machines: &mut Machines) -> Input<'static> {
        self.accepted += 1;
        let ip = ip(incoming.from);
        let port = match incoming.port {
            Port::Election => PeerPort::Election,
            Port::Quorum => PeerPort::Quorum,
            Port::Client => {
                let conn = ConnId(self.accepted);
                machines
                    .env
                    .accept(self.machine, incoming, SocketId::Client(conn.0));
                let port = 32_768 + (conn.0 % 28_000) as u16;
                return Input::ClientConnected { conn, ip, port };
            }
        };
        let link = accepted_link(self.accepted);
        machines
            .env
            .accept(self.machine, incoming, SocketId::Peer(link.0));
        if self.is_standalone {
            // A standalone server has no peer ports.
            machines.env.close(self.machine, SocketId::Peer(link.0));
            return Input::BatchEnd;
        }
        Input::PeerAccepted {
            link,
            port,
            ip: Some(ip),
        }
    }

    fn step(&mut self, input: Input<'_>, machines: &mut Machines) {
        if let Some(replica) = &mut self.replica {
            replica.step(
                machines.env.instant(self.machine),
                machines.env.wall(self.machine),
                input,
            );
            self.apply_outputs(machines);
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other outputs serve features that are off"
    )]
    fn apply_outputs(&mut self, machines: &mut Machines) {
        let machine = self.machine;
        let mut updates = Vec::new();
        let mut bound = Bound::default();
        while let Some(output) = self.replica.as_mut().and_then(Replica::poll) {
            bound.step();
            match output {
                Output::ClientSend { conn, bytes } => {
                    machines.send(machine, SocketId::Client(conn.0), bytes);
                }
                Output::ClientClose { conn } | Output::ClientCut { conn } => {
                    machines.env.close(machine, SocketId::Client(conn.0));
                }
                Output::ClientReading { conn, reading } => {
                    machines.env.set_reading(
                        machine,
                        SocketId::Client(conn.0),
                        reading == Reading::Resumed,
                    );
                }
                Output::PeerDial {
                    link,
                    port,
                    address,
                    ..
                } => {
                    let port = match port {
                        PeerPort::Election => Port::Election,
                        PeerPort::Quorum => Port::Quorum,
                    };
                    let named = machines.route(&address.host, port);
                    let fallback = address
                        .fallback
                        .and_then(|ip| machines.route(&ip.to_string(), port));
                    let answering = named.filter(|to| machines.env.is_active(*to));
                    // The simulated network has no loopback connections.
                    let to = answering.or(fallback).or(named).filter(|to| *to != machine);
                    machines.env.dial(
                        machine,
                        SocketId::Peer(link.0),
                        to.unwrap_or(machines.unused()),
                        port,
                    );
                }
                Output::PeerSend { link, bytes } => {
                    machines.send(machine, SocketId::Peer(link.0), bytes);
                }
                Output::PeerClose { link } => machines.env.close(machine, SocketId::Peer(link.0)),
                Output::Disk(task) => machines.env.submit_disk(machine, task),
                Output::UpdateFile { ticket, update } => updates.push((ticket, update)),
                Output::Restart => {
                    self.replica = None;
                    return machines.env.replace_process(machine);
                }
                Output::Notice(Notice::ShellMistake(mistake)) => {
                    panic!("the server blames a correct shell: {mistake}")
                }
                Output::Notice(notice) => self.log(&notice, machines),
                _ => {}
            }
        }
        for (ticket, update) in updates {
            let mut outcome = Ok(());
            match update {
                FileUpdate::Members { members, .. } if machines.settings.deployment.is_writable => {
                    self.file = members;
                }
                FileUpdate::Members { .. } => outcome = Err("the file is read-only"),
                FileUpdate::RemoveInitialize => self.has_initialize_file = false,
                FileUpdate::AddressHistory(bytes) => self.address_history = bytes,
                _ => {}
            }
            self.step(Input::FileUpdated { ticket, outcome }, machines);
            machines.env.wake(machine);
        }
    }

    fn log(&mut self, notice: &Notice, machines: &mut Machines) {
        if let Notice::SessionsExpired { first, .. } = notice {
            let now = machines.now();
            return machines
                .notes
                .transcript
                .on_expired(now, self.machine, first);
        }
        if let Notice::SnapshotTaken { .. } = notice {
            return;
        }
        self.has_reported_conflict |= is_conflict(notice);
        self.has_reported_other_members |= matches!(notice, Notice::MembersDiffer { .. });
        let kind = if matches!(notice, Notice::Role(_)) {
            Kind::Became
        } else {
            Kind::Note
        };
        machines.notes.add_as(
            kind,
            machines.now(),
            server_name(self.machine),
            notice_text(notice),
        );
    }
}

fn is_conflict(notice: &Notice) -> bool {
    matches!(notice, Notice::Note(Note::Contradiction { .. }))
        || matches!(notice, Notice::PeerRejected { why, .. } if why.contains("histor"))
}
