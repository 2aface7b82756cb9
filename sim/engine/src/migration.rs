//! The profile `migration`: the servers start with `migrate.from`, next to a model of a running
//! Apache ensemble, and an operator moves the clients over and runs `vivarium migrate finish`.

mod apache;
mod operator;

use self::apache::Apache;
use self::operator::Operator;
use crate::event::MigrationEvent;
use crate::handle::Handle;
use crate::host::{Host, context};
use client_core::{ClientRequest, CreateMode};
use sim_environment::{Node, Side, SocketEvent, SocketIo};
use sim_oracles::violation::Violation;
use sim_script::names::Machine;
use sim_script::script::{Ask, Op};
use sim_script::settings::Settings;

/// What a migration adds to a run.
#[derive(Clone)]
pub(crate) struct Migration {
    apache: Apache,
    operator: Operator,
}

impl Migration {
    /// Adds the old servers and the operator's machine to `machines`.
    pub(crate) fn new(
        seed: u64,
        settings: &Settings,
        machines: &mut Vec<Machine>,
    ) -> Option<Box<Self>> {
        let setup = settings.migration?;
        let apache = Apache::new(seed, setup, machines.len());
        machines.extend((0..setup.servers()).map(Machine::Apache));
        let operator = Operator::new(seed, settings, setup, machines.len());
        machines.push(Machine::Operator);
        Some(Box::new(Migration { apache, operator }))
    }

    /// Whether a node is an old server or the operator's machine.
    pub(crate) fn owns(&self, node: Node) -> bool {
        (self.apache.node(0)..=self.operator.node).contains(&node)
    }

    /// Whether a client may make this request now.
    pub(crate) fn allows(&self, op: &Op) -> bool {
        let Ask::Request(request) = &op.ask else {
            return true;
        };
        if self.operator.may_use_old_servers(op.client) {
            return Apache::serves(request);
        }
        let is_extended =
            matches!(request, ClientRequest::Create(create) if !is_classic(create.mode));
        !is_extended || self.apache.knows_containers() || self.operator.has_finished()
    }

    /// Why the run cannot end yet.
    pub(crate) fn unfinished(&self) -> Option<String> {
        self.operator.unfinished()
    }

    /// Starts the old ensemble and the operator, before the clients.
    pub(crate) fn begin(&mut self, cx: &mut Handle<'_>) {
        let Migration { apache, operator } = self;
        apache.begin(context!(cx));
        operator.begin(apache, cx);
    }

    /// From now on the old ensemble has no faults, and the operator makes no mistakes.
    pub(crate) fn heal(&mut self, cx: &mut Handle<'_>) {
        let Migration { apache, operator } = self;
        apache.heal();
        operator.heal(cx);
    }

    pub(crate) fn handle_event(
        &mut self,
        event: MigrationEvent,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let Migration { apache, operator } = self;
        match event {
            MigrationEvent::Apache(event) => apache.on_event(event, context!(cx)),
            MigrationEvent::Operator(event) => operator.on_event(event, apache, cx),
        }
    }

    /// Delivers a socket event to an old server or the operator.
    pub(crate) fn receive(
        &mut self,
        event: SocketEvent,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let Migration { apache, operator } = self;
        if event.node == operator.node {
            return operator.receive(event, apache, cx);
        }
        if let SocketIo::Accepted(port) = event.io {
            cx.env.net.accepted(event.node, port);
            let from = cx.env.net.name(event.conn).map(|name| name.from);
            // The client was redirected while it was connecting.
            let is_redirected = matches!(from, Some(Machine::Client(client)) if !operator.may_use_old_servers(client));
            // The oracles know one history, so a new server that has lost its own data must not
            // serve Apache's beside an ensemble that has served.
            let ends = cx.env.net.ends(event.conn);
            let host = ends.and_then(|(from, ..)| cx.ensemble.hosts.get(from));
            let would_follow = cx.env.settings.migration.is_some_and(|it| it.has_served)
                && host
                    .and_then(Host::replica)
                    .is_some_and(|it| it.migration().is_some());
            if is_redirected || would_follow {
                cx.env.net.close(event.conn, Side::Accepter);
                return Ok(());
            }
        }
        apache.receive(event, context!(cx))
    }
}

/// Whether Apache 3.4 knows this kind of znode.
fn is_classic(mode: CreateMode) -> bool {
    use CreateMode::{Ephemeral, EphemeralSequential, Persistent, PersistentSequential};
    [
        Persistent,
        PersistentSequential,
        Ephemeral,
        EphemeralSequential,
    ]
    .contains(&mode)
}
