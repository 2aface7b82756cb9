//! Runs a [`Replica`] (the server's state machine) on a simulated machine, by translating its
//! inputs and outputs.

use crate::addresses::{CLIENT_PORT, ip};
use replica::io::{Input, Output};
use replica::{ConnId, LocalSessions, Notice, PeerPort, Reading, Replica, Settings, accepted_link};
use sim_environment::{Environment, Event, Incoming, Port, SocketId};
use std::time::Duration;
use zab_core::LinkId;
use zk_types::{Membership, ServerId, Standing};

pub(crate) struct Server {
    machine: usize,
    members: Membership,
    /// Lets a short run reach snapshots and new log segments.
    has_small_files: bool,
    pub(crate) local_sessions: LocalSessions,
    replica: Option<Replica>,
    /// The number of connections accepted so far.
    accepted: u64,
}

impl Server {
    pub(crate) fn new(machine: usize, servers: usize, has_small_files: bool) -> Server {
        let line = |server| {
            format!(
                "server.{}={}:2888:3888;{CLIENT_PORT}\n",
                server + 1,
                ip(server)
            )
        };
        // A standalone server has no member list.
        let lines: String = (0..servers).filter(|_| servers > 1).map(line).collect();
        Server {
            machine,
            members: Membership::parse(&lines).expect("the lines are well formed"),
            has_small_files,
            local_sessions: LocalSessions::Never,
            replica: None,
            accepted: 0,
        }
    }

    /// The replica, unless the server is down.
    pub(crate) fn replica(&self) -> Option<&Replica> {
        self.replica.as_ref()
    }

    pub(crate) fn handle(&mut self, event: Event, environment: &mut Environment) {
        let input = match event {
            Event::Start => return self.start(environment),
            Event::Stop => return self.replica = None,
            Event::Accepted(incoming) => self.accept(incoming, environment),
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
            Event::BatchEnd => return self.end_batch(environment),
            Event::Connected(SocketId::Client(_)) | Event::Sent(SocketId::Peer(_), _) => return,
        };
        self.step(input, environment);
    }

    fn start(&mut self, environment: &mut Environment) {
        let machine = self.machine;
        let mut settings = Settings::new(ServerId(machine as u64 + 1));
        settings.members = self.members.clone();
        let config = &mut settings.config;
        config.seed = environment.random_seed();
        // The timing of Apache's sample `zoo.cfg`.
        config.tick = Duration::from_secs(2);
        config.sync_limit = 5;
        config.session_timeout_min = config.tick * 2;
        config.session_timeout_max = config.tick * 20;
        config.extended_types = true;
        config.sessions.local = self.local_sessions;
        if self.has_small_files {
            config.segment_bytes = 32 << 10;
            config.snapshot_txns = 200;
        }
        let (now, wall) = (environment.instant(machine), environment.wall(machine));
        match Replica::start(settings, environment.disk(machine), now, wall) {
            Ok(replica) => self.replica = Some(replica),
            Err(_) if environment.disk(machine).failed().is_some() => environment.crash(machine),
            Err(error) => panic!("the server on machine {machine} cannot start: {error}"),
        }
        self.drain_outputs(environment);
    }

    fn accept(&mut self, incoming: Incoming, environment: &mut Environment) -> Input<'static> {
        self.accepted += 1;
        let ip = ip(incoming.from);
        let port = match incoming.port {
            Port::Election => PeerPort::Election,
            Port::Quorum => PeerPort::Quorum,
            Port::Client => {
                let conn = ConnId(self.accepted);
                environment.accept(self.machine, incoming, SocketId::Client(conn.0));
                // The simulated network has no source ports, so derive one in the ephemeral range.
                let port = 32_768 + (conn.0 % 28_000) as u16;
                return Input::ClientConnected { conn, ip, port };
            }
        };
        let link = accepted_link(self.accepted);
        environment.accept(self.machine, incoming, SocketId::Peer(link.0));
        Input::PeerAccepted {
            link,
            port,
            ip: Some(ip),
        }
    }

    fn end_batch(&mut self, environment: &mut Environment) {
        self.step(Input::BatchEnd, environment);
        if let Some(replica) = &self.replica {
            environment.set_timer(self.machine, replica.next_deadline());
            // A server that has lost data serves before it has its vote back.
            let summary = replica.summary();
            if replica.is_serving() && summary.standing == Standing::Member && summary.settled {
                environment.repaired(self.machine);
            }
        }
    }

    fn step(&mut self, input: Input<'_>, environment: &mut Environment) {
        if let Some(replica) = &mut self.replica {
            let now = environment.instant(self.machine);
            replica.step(now, environment.wall(self.machine), input);
            self.drain_outputs(environment);
        }
    }

    fn drain_outputs(&mut self, environment: &mut Environment) {
        let machine = self.machine;
        let mut file_updates = Vec::new();
        while let Some(output) = self.replica.as_mut().and_then(Replica::poll) {
            #[expect(
                clippy::wildcard_enum_match_arm,
                reason = "the other outputs serve features that are off"
            )]
            match output {
                Output::ClientSend { conn, bytes } => {
                    environment.send(machine, SocketId::Client(conn.0), bytes);
                }
                Output::ClientClose { conn } | Output::ClientCut { conn } => {
                    environment.close(machine, SocketId::Client(conn.0));
                }
                Output::ClientReading { conn, reading } => {
                    let is_reading = reading == Reading::Resumed;
                    environment.set_reading(machine, SocketId::Client(conn.0), is_reading);
                }
                Output::PeerDial { link, to, port, .. } => {
                    let to = usize::try_from(to.0 - 1).expect("there are few servers");
                    let port = match port {
                        PeerPort::Election => Port::Election,
                        PeerPort::Quorum => Port::Quorum,
                    };
                    environment.dial(machine, SocketId::Peer(link.0), to, port);
                }
                Output::PeerSend { link, bytes } => {
                    environment.send(machine, SocketId::Peer(link.0), bytes);
                }
                Output::PeerClose { link } => environment.close(machine, SocketId::Peer(link.0)),
                Output::Disk(task) => environment.submit_disk(machine, task),
                Output::UpdateFile { ticket, .. } => file_updates.push(ticket),
                Output::Restart => {
                    self.replica = None;
                    return environment.replace_process(machine);
                }
                Output::Notice(Notice::ShellMistake(mistake)) => {
                    panic!("the server on machine {machine} blames a correct shell: {mistake}")
                }
                _ => {}
            }
        }
        for ticket in file_updates {
            self.step(
                Input::FileUpdated {
                    ticket,
                    outcome: Ok(()),
                },
                environment,
            );
            environment.wake(machine);
        }
    }
}
