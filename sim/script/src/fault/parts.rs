//! The parts of an action, for the shrinking of runs.

use super::{Action, Partition};
use crate::fault::harm::Harm;
use crate::names::Machine;
use sim_core::internal::{Micros, Port};

impl Action {
    /// Every server that it names.
    pub fn servers(&self) -> impl Iterator<Item = usize> {
        let server = |machine: &Machine| machine.server();
        let named = match self {
            Action::Die { server, .. }
            | Action::DieAfter { server, .. }
            | Action::DieAgain { server, .. }
            | Action::DieAtFile { server, .. }
            | Action::DieInRecovery { server, .. }
            | Action::Pause { server, .. }
            | Action::ResetLinks { server, .. }
            | Action::SlowDisk { server, .. }
            | Action::StallDisk { server, .. }
            | Action::DiskError { server, .. }
            | Action::Wipe { server, .. }
            | Action::Rot { server, .. }
            | Action::PromiseLoss { server, .. }
            | Action::Misapply { server }
            | Action::WallJump { server, .. } => vec![*server],
            Action::Disk {
                server,
                harm: Harm::Swap { with, .. },
                ..
            } => vec![*server, *with],
            Action::Disk { server, .. } => vec![*server],
            Action::Suggest { server, leader } => vec![*server, *leader],
            Action::Block { rift, .. } => match rift {
                Partition::Between(machines) => machines.iter().filter_map(server).collect(),
                Partition::OneWay { from, to } => {
                    [from, to].into_iter().filter_map(server).collect()
                }
                Partition::Around(server)
                | Partition::AtPort { server, .. }
                | Partition::Clients(server) => {
                    vec![*server]
                }
                Partition::Apart(pairs) => {
                    let both = |(one, other): &(usize, usize)| [*one, *other];
                    pairs.iter().flat_map(both).collect()
                }
            },
            Action::Deploy(change) => change.server().into_iter().collect(),
            Action::Mishap(mishap) => return mishap.servers().into_iter(),
            Action::Clog { from, to, .. } => [from, to].into_iter().filter_map(server).collect(),
            Action::Reset { conn } | Action::Cut { conn, .. } => [&conn.from, &conn.to]
                .into_iter()
                .filter_map(server)
                .collect(),
            Action::Members { .. }
            | Action::PauseClient { .. }
            | Action::Rude { .. }
            | Action::Probe { .. }
            | Action::Hostile { .. } => Vec::new(),
        };
        named.into_iter()
    }

    /// The length of the action, if it ends by itself.
    pub fn length_mut(&mut self) -> Option<&mut Micros> {
        match self {
            Action::Mishap(mishap) => mishap.length_mut(),
            Action::Pause { length, .. }
            | Action::Block { length, .. }
            | Action::Clog { length, .. }
            | Action::SlowDisk { length, .. }
            | Action::StallDisk { length, .. }
            | Action::PauseClient { length, .. } => Some(length),
            Action::Die { fate, .. }
            | Action::DieAfter { fate, .. }
            | Action::DieAgain { fate, .. }
            | Action::DieAtFile { fate, .. }
            | Action::DieInRecovery { fate, .. }
            | Action::DiskError { fate, .. }
            | Action::Wipe { fate, .. }
            | Action::PromiseLoss { fate, .. } => fate.restart_after.as_mut(),
            Action::Disk {
                harm:
                    Harm::Trouble { length, .. }
                    | Harm::Fill { length, .. }
                    | Harm::StallLane { length, .. }
                    | Harm::Swap { length, .. },
                ..
            } => Some(length),
            Action::Rot { fate, .. } | Action::Disk { fate, .. } => {
                fate.as_mut()?.restart_after.as_mut()
            }
            Action::Reset { .. }
            | Action::Cut { .. }
            | Action::ResetLinks { .. }
            | Action::WallJump { .. }
            | Action::Misapply { .. }
            | Action::Suggest { .. }
            | Action::Deploy(_)
            | Action::Members { .. }
            | Action::Rude { .. }
            | Action::Probe { .. }
            | Action::Hostile { .. } => None,
        }
    }
}

impl Partition {
    pub fn cuts(&self, from: Machine, to: Machine, port: Port) -> bool {
        let is_server = |machine| matches!(machine, Machine::Server(_) | Machine::Apache(_));
        let is_client = |machine| matches!(machine, Machine::Client(_));
        let among_servers = from != to && is_server(from) && is_server(to);
        let touches = |server| from == Machine::Server(server) || to == Machine::Server(server);
        let is_known = |machine| is_server(machine) || is_client(machine);
        match self {
            Partition::Between(side) => {
                is_known(from) && is_known(to) && side.contains(&from) != side.contains(&to)
            }
            Partition::OneWay {
                from: unheard,
                to: deaf,
            } => from == *unheard && to == *deaf,
            Partition::Apart(pairs) => {
                among_servers
                    && pairs.iter().any(|(one, other)| {
                        [(one, other), (other, one)].iter().any(|(one, other)| {
                            from == Machine::Server(**one) && to == Machine::Server(**other)
                        })
                    })
            }
            Partition::Around(server) => among_servers && touches(*server),
            Partition::AtPort { server, port: cut } => {
                among_servers && touches(*server) && port == *cut
            }
            Partition::Clients(server) => {
                touches(*server) && (is_client(from) || is_client(to)) && port == Port::Client
            }
        }
    }
}

impl Action {
    /// The server whose disk loses data by the action, where the action tells.
    pub fn harmed(&self) -> Option<usize> {
        let (Action::Wipe { server, .. }
        | Action::Rot { server, .. }
        | Action::PromiseLoss { server, .. }
        | Action::Disk {
            server,
            harm:
                Harm::Misdirect { .. }
                | Harm::Misread { .. }
                | Harm::Unreadable { .. }
                | Harm::CutSnapshot { .. }
                | Harm::LoseSegment
                | Harm::LoseCopies { .. },
            ..
        }) = self
        else {
            return None;
        };
        Some(*server)
    }
}
