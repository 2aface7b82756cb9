//! The profile `migration`: the servers start with `migrate.from`, next to a model of a running Apache ensemble, and
//! an operator moves the clients over and runs `vivarium migrate finish`.

mod apache;
mod operator;

use self::apache::{Apache, ApacheEvent};
use self::operator::{Operator, OperatorEvent};
use crate::world::context;
use crate::world::{Event, World};
use client_core::{ClientRequest, CreateMode};
use sim_core::internal::{Node, Side, SocketEvent, SocketIo};
use sim_oracles::violation::Violation;
use sim_script::names::Machine;
use sim_script::script::{Ask, Op};
use sim_script::settings::Settings;

/// What a migration waits for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MigrationEvent {
    Apache(ApacheEvent),
    Operator(OperatorEvent),
}

impl From<ApacheEvent> for Event {
    fn from(event: ApacheEvent) -> Event {
        Event::Migration(MigrationEvent::Apache(event))
    }
}

impl From<OperatorEvent> for Event {
    fn from(event: OperatorEvent) -> Event {
        Event::Migration(MigrationEvent::Operator(event))
    }
}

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
    pub(crate) fn has(&self, node: Node) -> bool {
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
    pub(crate) fn missing(&self) -> Option<String> {
        self.operator.missing()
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

impl World {
    /// Starts the old ensemble and the operator, before the clients.
    pub(crate) fn begin_migration(&mut self) -> Result<(), Violation> {
        self.with_migration(|Migration { apache, operator }, world| {
            apache.begin(context!(world));
            operator.begin(apache, world);
            Ok(())
        })
    }

    /// From now on the old ensemble has no faults, and the operator makes no mistakes.
    pub(crate) fn heal_migration(&mut self) -> Result<(), Violation> {
        self.with_migration(|Migration { apache, operator }, world| {
            apache.heal();
            operator.heal(world);
            Ok(())
        })
    }

    pub(crate) fn migration_event(&mut self, event: MigrationEvent) -> Result<(), Violation> {
        self.with_migration(|Migration { apache, operator }, world| match event {
            MigrationEvent::Apache(event) => apache.event(event, context!(world)),
            MigrationEvent::Operator(event) => operator.event(event, apache, world),
        })
    }

    /// News for an old server or for the operator.
    pub(crate) fn migration_told(&mut self, told: SocketEvent) -> Result<(), Violation> {
        self.with_migration(|Migration { apache, operator }, world| {
            if told.node == operator.node {
                return operator.told(told, apache, world);
            }
            if let SocketIo::Accepted(port) = told.io {
                world.net.accepted(told.node, port);
                let from = world.net.name(told.conn).map(|name| name.from);
                // The client was redirected while it was connecting.
                if matches!(from, Some(Machine::Client(client)) if !operator.may_use_old_servers(client)) {
                    world.net.close(told.conn, Side::Accepter);
                    return Ok(());
                }
            }
            apache.told(told, context!(world));
            Ok(())
        })
    }

    fn with_migration(
        &mut self,
        act: impl FnOnce(&mut Migration, &mut World) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let Some(mut migration) = self.migration.take() else {
            return Ok(());
        };
        let result = act(&mut migration, self);
        self.migration = Some(migration);
        result
    }
}
