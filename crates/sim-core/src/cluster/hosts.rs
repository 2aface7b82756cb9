//! Passes the environment's events to the nodes, and carries out their outputs.

use super::oracle::{Check, Checkable, Observed};
use super::{Cluster, Outcome, Request};
use crate::environment::{Event, SocketId};
use crate::network::Port;
use crate::rng::Rng;
use std::time::Duration;
use wal::RecoveryError;
use zab_node::{
    Input, LinkId, MemberAddress, Node, Notice, Output, PeerPort, RequestError, RequestId,
    ServerId, Settings, StartError, StateMachine, accepted_link,
};
use zk_types::Standing;

const QUORUM_PORT: u16 = 1;
const ELECTION_PORT: u16 = 2;

/// The chance, per million, of an extra snapshot after a disk task completes.
const SNAPSHOT_CHANCE: u32 = 10_000;

/// One machine, and its node while that runs.
pub(super) struct Host<M: StateMachine> {
    pub(super) node: Option<Node<Observed<M>>>,
    /// Kept apart from the disk, like a config file.
    pub(super) settings: Settings,
    /// Whether it may have lost data that it has not fetched again.
    pub(super) is_damaged: bool,
    accepted: u64,
}

impl<M: StateMachine> Host<M> {
    /// A host with the default settings.
    pub(super) fn new(node: usize, nodes: usize) -> Self {
        let members = (0..nodes).map(|node| (server_id(node), address(node)));
        Host {
            node: None,
            settings: Settings::new(server_id(node), members, [0; 32]),
            is_damaged: false,
            accepted: 0,
        }
    }

    /// Makes timeouts short and sizes small, so that a run of seconds has many elections, snapshots and transfers.
    pub(super) fn scale_down(&mut self, rng: &mut Rng) {
        let settings = &mut self.settings;
        settings.peer_timeout = Duration::from_millis(300);
        settings.catch_up_timeout = Duration::from_secs(1);
        settings.snapshot_commands = rng.pick(&[8, 32, 256]);
        settings.window_bytes = rng.pick(&[256, 1 << 20]);
        settings.chunk_bytes = rng.pick(&[128, 64 << 10]);
        settings.segment_bytes = 4096;
    }

    pub(super) fn is_serving(&self) -> bool {
        self.node.as_ref().and_then(Node::leader).is_some()
    }

    /// Whether it serves, and is durably recorded as a voter that has lost no data.
    pub(super) fn is_intact(&self) -> bool {
        let summary = self.node.as_ref().map(Node::summary);
        self.is_serving()
            && summary
                .is_some_and(|summary| summary.standing == Standing::Member && summary.settled)
    }
}

pub(super) fn server_id(node: usize) -> ServerId {
    ServerId(node as u64)
}

pub(super) fn index_of(server: ServerId) -> usize {
    usize::try_from(server.0).expect("ids are small")
}

pub(super) fn address(node: usize) -> MemberAddress {
    MemberAddress {
        host: format!("node{node}"),
        quorum_port: QUORUM_PORT,
        election_port: ELECTION_PORT,
    }
}

impl<M: Checkable> Cluster<M> {
    pub(super) fn on_event(&mut self, node: usize, event: Event) -> Check {
        let link = |(SocketId::Peer(id) | SocketId::Client(id))| LinkId(id);
        match event {
            Event::Start => self.start(node),
            Event::Stop => {
                self.hosts[node].node = None;
                for (id, _) in self.pending.extract_if(.., |_, (at, _)| *at == node) {
                    let unknown = Outcome::Failed(RequestError::OutcomeUnknown);
                    self.outcomes.insert(id, unknown);
                }
                Ok(())
            }
            Event::Accepted(incoming) => {
                self.hosts[node].accepted += 1;
                let link = accepted_link(self.hosts[node].accepted);
                self.environment
                    .accept(node, incoming, SocketId::Peer(link.0));
                let port = match incoming.port {
                    Port::Election => PeerPort::Election,
                    Port::Quorum | Port::Client => PeerPort::Quorum,
                };
                self.step(node, Input::Accepted { link, port })
            }
            Event::Connected(id) => self.step(node, Input::Connected { link: link(id) }),
            Event::Bytes(id, ref bytes) => {
                let link = link(id);
                self.step(node, Input::Bytes { link, bytes })
            }
            Event::Sent(..) => Ok(()),
            Event::Closed(id) => self.step(node, Input::Closed { link: link(id) }),
            Event::DiskDone { id, bytes } => {
                self.step(node, Input::DiskDone { id, bytes })?;
                if self.rng.chance(SNAPSHOT_CHANCE) {
                    self.step(node, Input::Snapshot)?;
                }
                Ok(())
            }
            Event::Timeout => self.step(node, Input::Timeout),
            Event::BatchEnd => {
                self.step(node, Input::BatchEnd)?;
                let host = &mut self.hosts[node];
                let deadline = host.node.as_ref().and_then(Node::next_deadline);
                self.environment.set_timer(node, deadline);
                if host.is_damaged && host.is_intact() {
                    host.is_damaged = false;
                    self.environment.repaired(node);
                }
                Ok(())
            }
        }
    }

    fn start(&mut self, node: usize) -> Check {
        let mut settings = self.hosts[node].settings.clone();
        settings.seed = self.environment.random_seed();
        let now = self.environment.instant(node);
        match Node::start(settings, self.environment.disk(node), now) {
            Ok(started) => {
                let observed = self.hosts[node].node.insert(started).state();
                self.oracle.check_state(node, observed)?;
                self.drain(node)
            }
            Err(StartError::Recovery(RecoveryError::Disk { .. })) => {
                self.environment.crash(node);
                Ok(())
            }
            Err(error) => Err(format!("recovery: node {node} cannot start: {error}")),
        }
    }

    pub(super) fn step(&mut self, node: usize, input: Input<'_, (u64, M::Command)>) -> Check {
        if let Some(running) = &mut self.hosts[node].node {
            running.step(self.environment.instant(node), input);
        }
        self.drain(node)
    }

    fn drain(&mut self, node: usize) -> Check {
        if let Some(running) = &self.hosts[node].node {
            self.oracle.check_journal(node, running.state())?;
        }
        while let Some(output) = self.hosts[node].node.as_mut().and_then(Node::poll) {
            self.on_output(node, output)?;
        }
        Ok(())
    }

    fn on_output(&mut self, node: usize, output: Output<usize>) -> Check {
        let socket = |link: LinkId| SocketId::Peer(link.0);
        match output {
            Output::Applied { id, reply } => {
                self.oracle.on_acknowledged(id, reply)?;
                let reply = self.oracle.history[reply].reply.clone();
                self.replies.push(reply.clone());
                self.finish(id, Outcome::Applied(reply))?;
            }
            Output::Readable { id } => {
                let count = self.observed(node).count;
                if let Request::Read { committed } = self.finish(id, Outcome::Done)?
                    && count < committed
                {
                    return Err(format!(
                        "durability: {committed} commands were committed, but a later read at node {node} sees {count}"
                    ));
                }
            }
            Output::Reconfigured { id } => {
                if let Request::Add(added) = self.finish(id, Outcome::Done)? {
                    self.removed.remove(&added);
                }
            }
            Output::Failed { id, error } => {
                let request = self.finish(id, Outcome::Failed(error))?;
                if request == Request::Command && error != RequestError::OutcomeUnknown {
                    self.oracle.on_rejected(id)?;
                }
                if error == RequestError::InvalidCommand {
                    return Err(format!("encoding: request {}: {error}", id.0));
                }
            }
            Output::Members(members) => self.hosts[node].settings.members = members,
            Output::Dial { link, to, address } => {
                let port = match address.1 {
                    ELECTION_PORT => Port::Election,
                    _ => Port::Quorum,
                };
                self.environment
                    .dial(node, socket(link), index_of(to), port);
            }
            Output::Send { link, bytes } => self.environment.send(node, socket(link), bytes),
            Output::Close { link } => self.environment.close(node, socket(link)),
            Output::Disk(task) => self.environment.submit_disk(node, task),
            Output::Stop(error) => return Err(format!("encoding: node {node} stopped: {error}")),
            Output::Notice(Notice::SnapshotInstalled(_)) => {
                self.oracle.check_state(node, self.observed(node))?;
            }
            Output::Notice(Notice::SnapshotTaken(_)) => self.oracle.check_snapshot()?,
            Output::Notice(_) | _ => {}
        }
        Ok(())
    }

    /// The state of a running node.
    pub(super) fn observed(&self, node: usize) -> &Observed<M> {
        let running = self.hosts[node].node.as_ref();
        running.expect("the node runs").state()
    }

    fn finish(&mut self, id: RequestId, outcome: Outcome<M::Reply>) -> Result<Request, String> {
        self.outcomes.insert(id, outcome);
        let pending = self.pending.remove(&id).map(|(_, request)| request);
        pending.ok_or_else(|| format!("at most once: request {} was answered twice", id.0))
    }
}
