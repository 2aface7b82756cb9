//! Snapshots are taken as often, and kept as long, as the configuration says.

use super::Oracles;
use crate::durability::DAMAGED;
use crate::image::is_snapshot;
use crate::observation::{Notice, Observation, Server};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::server_name;
use sim_script::settings::Settings;
use zk_types::Zxid;

#[derive(Clone)]
pub(super) struct Retention {
    /// By server: its last snapshot, and how many it has taken in its present role. A role may start with a leader's
    /// snapshot, which replaces all others.
    taken: Vec<(Option<Zxid>, usize)>,
}

impl Retention {
    pub(super) fn new(settings: &Settings) -> Self {
        Retention {
            taken: vec![(None, 0); settings.servers],
        }
    }

    pub(super) fn reset(&mut self, server: usize) {
        self.taken[server] = (None, 0);
    }
}

impl Oracles {
    /// A server that runs out of space deletes its older snapshots.
    pub fn on_out_of_space(&mut self, server: usize) {
        self.retention.reset(server);
    }

    pub(super) fn check_retention(
        &mut self,
        server: usize,
        observed: &Observation<'_>,
        notice: Notice<'_>,
    ) -> Result<(), Violation> {
        if let Notice::Role { .. } | Notice::FileCorrupt(_) | Notice::FilesSetAside = notice {
            self.retention.reset(server);
        }
        let Notice::SnapshotTaken { has_space_limit } = notice else {
            return Ok(());
        };
        let limit = self.links(server).limits.snapshots_kept;
        let newest = observed.newest_snapshot.map(|id| id.zxid);
        let (last, taken) = &mut self.retention.taken[server];
        if *last == newest || observed.zab.phase != zab_core::Phase::Broadcast {
            return Ok(());
        }
        (*last, *taken) = (newest, *taken + 1);
        let (kept, due) = (
            self.durability.disk(server).image.snapshot_count(),
            limit.min(*taken),
        );
        if kept < due && has_space_limit {
            Rule::SnapshotRetention.excused("because this server's volume is small, or was filled");
            return Ok(());
        }
        if !self
            .durability
            .disk(server)
            .can_verify(Rule::SnapshotRetention)
            || (due..=limit).contains(&kept)
        {
            return Ok(());
        }
        let seen = format!(
            "{} keeps {kept} snapshots after taking {taken}, and should keep {limit}",
            server_name(server)
        );
        Err(Rule::SnapshotRetention.violated(seen).server(server))
    }

    /// Checks a server that has been idle long enough to finish its snapshots.
    pub fn check_idle_snapshots(&self, server: usize, host: &impl Server) -> Result<(), Violation> {
        let Some(observed) = host.observe() else {
            return Ok(());
        };
        if self.durability.is_corrupt(server) {
            Rule::SnapshotInterval.excused(DAMAGED);
            return Ok(());
        }
        let (name, limits) = (server_name(server), self.links(server).limits);
        let cached = host.disk().as_cached();
        let files = cached
            .durable_files()
            .filter(|(file, _)| is_snapshot(&file.name))
            .count();
        if files > limits.snapshots_kept {
            let seen = format!(
                "{name} has {files} snapshot files, and should keep {}",
                limits.snapshots_kept
            );
            return Err(Rule::SnapshotRetention.violated(seen).server(server));
        }
        let by_size = observed
            .tree
            .node_count()
            .checked_div(limits.snapshot_nodes_per_txn);
        let interval = limits.snapshot_txns.max(by_size.unwrap_or(0));
        if self.ledger.entries().len() > interval {
            Rule::SnapshotInterval.checked();
        }
        let records = self.durability.disk(server).image.records.len();
        if records <= interval {
            return Ok(());
        }
        let seen = format!(
            "{name} has {records} records after its last snapshot; the limit is {interval}"
        );
        Err(Rule::SnapshotInterval.violated(seen).server(server))
    }
}
