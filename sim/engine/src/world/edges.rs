//! Finds the edges of the steps of replication, for the nemesis to strike at.

use super::{World, lend};
use crate::handle::Handle;
use crate::host::Host;
use crate::nemesis::Edge;
use sim_oracles::violation::Violation;
use zab_core::Role;
use zk_types::{Zxid, probe};

/// How far a server has come.
#[derive(Clone, Copy)]
pub(super) struct Position {
    process: u64,
    is_leading: bool,
    last: Zxid,
    durable: Zxid,
    committed: Zxid,
    snapshot: Zxid,
    is_changing_members: bool,
}

impl Position {
    fn of(host: &Host) -> Option<Position> {
        let replica = host.replica()?;
        let summary = replica.summary();
        Some(Position {
            process: host.process,
            is_leading: matches!(summary.role, Role::Leading { .. }),
            last: summary.last,
            durable: summary.durable,
            committed: summary.committed,
            snapshot: replica.newest_snapshot().map_or(Zxid::ZERO, |it| it.zxid),
            is_changing_members: replica.known_members().1.is_some(),
        })
    }

    /// The rarest edge that one step has crossed.
    fn edge_to(self, next: Position) -> Option<Edge> {
        let commits = self.is_leading && next.committed > self.committed;
        let logs = next.durable > self.durable.max(next.committed);
        Some(if next.process != self.process {
            return None;
        } else if next.snapshot > self.last.max(self.snapshot) {
            probe!("just-installed");
            Edge::Installed
        } else if next.durable < self.durable || next.last < self.last {
            probe!("just-truncated");
            Edge::Truncated
        } else if commits && self.is_changing_members && !next.is_changing_members {
            Edge::ChangeCommitted
        } else if logs && next.is_changing_members {
            Edge::ChangeLogged
        } else if next.is_leading && !self.is_leading {
            Edge::Established
        } else if commits {
            Edge::Committed
        } else {
            return logs.then_some(Edge::Logged);
        })
    }
}

impl World {
    pub(super) fn follow_edges(&mut self, server: usize) {
        let next = Position::of(&self.ensemble.hosts[server]);
        let before = std::mem::replace(&mut self.positions[server], next);
        if let Some(edge) = before.and_then(|it| it.edge_to(next?)) {
            self.nemesis.strike_edge(server, edge, lend!(self));
        }
    }

    /// Lets every client send the requests that would show a stale or lost state.
    pub(super) fn send_witnesses(&mut self) -> Result<(), Violation> {
        for client in 0..self.workload.clients.len() {
            for ask in self.workload.clients[client].draw_witness(&self.env.settings) {
                self.submit(client, ask)?;
            }
        }
        Ok(())
    }
}
