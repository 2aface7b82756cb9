//! Checks that servers take snapshots at the configured interval, and keep the configured number of them.

use super::Oracles;
use crate::durability::DAMAGED;
use crate::observation::{Notice, Observation, Server};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::image::is_snapshot;
use sim_script::names::server_name;
use zk_types::Zxid;

/// The snapshots that one server has taken in its current role. The count restarts with each role, because a snapshot
/// from the leader replaces all others.
#[derive(Clone, Default)]
pub(super) struct SnapshotsTaken {
    last: Option<Zxid>,
    count: usize,
}

impl Oracles {
    /// Restarts the count, because a server that runs out of space deletes its older snapshots.
    pub fn on_out_of_space(&mut self, server: usize) {
        self.snapshots_taken[server] = SnapshotsTaken::default();
    }

    /// After each new snapshot, checks that the server has kept all that it took, up to the configured number.
    pub(super) fn check_retention(
        &mut self,
        server: usize,
        observed: &Observation<'_>,
        notice: Notice<'_>,
    ) -> Result<(), Violation> {
        if let Notice::Role { .. } | Notice::FileCorrupt(_) | Notice::FilesSetAside = notice {
            self.snapshots_taken[server] = SnapshotsTaken::default();
        }
        let Notice::SnapshotTaken { has_space_limit } = notice else {
            return Ok(());
        };
        let limit = self.links(server).limits.snapshots_kept;
        let newest = observed.newest_snapshot.map(|id| id.zxid);
        let SnapshotsTaken { last, count } = &mut self.snapshots_taken[server];
        if *last == newest || observed.zab.phase != zab_core::Phase::Broadcast {
            return Ok(());
        }
        *last = newest;
        *count += 1;
        let disk = self.durability.disk(server);
        let kept = disk.image.snapshot_count();
        let kept_min = limit.min(*count);
        if kept < kept_min && has_space_limit {
            Rule::SnapshotRetention.excused("because this server's volume is small, or was filled");
            return Ok(());
        }
        if !disk.can_verify(Rule::SnapshotRetention) || (kept_min..=limit).contains(&kept) {
            return Ok(());
        }
        let what = format!("keeps {kept} snapshots after taking {count}, and should keep {limit}");
        Err(Rule::SnapshotRetention.violated_by(server, &what))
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
        let interval_for_tree_size = observed
            .tree
            .node_count()
            .checked_div(limits.snapshot_nodes_per_txn);
        let interval = limits
            .snapshot_txns
            .max(interval_for_tree_size.unwrap_or(0));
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
