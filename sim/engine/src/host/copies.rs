//! Tries the next fault on a copy of a server's disk. A wrong file would otherwise show only if a
//! later fault happened to make the server read it.

use super::{Context, Host};
use replica::{Replica, StoredState};
use sim_oracles::ledger::State;
use sim_oracles::observation::hash_sessions;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use wal::DiskOp;
use znode_tree::TreeConfig;

const DAMAGED: &str = "because a fault has damaged this disk";

/// A trial takes three recoveries. So a process has one with its first record, and then after
/// fewer and fewer of its manifests.
#[derive(Clone, Default)]
pub(super) struct LossTrials {
    manifest_syncs: u64,
    next_at: u64,
}

impl Host {
    /// Call this after each operation of the log's lane.
    pub(super) fn check_losses(
        &mut self,
        done: &DiskOp,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let DiskOp::Sync { file } = done else {
            return Ok(());
        };
        let trials = &mut self.loss_trials;
        trials.manifest_syncs += u64::from(file.name == "manifest");
        if trials.manifest_syncs < trials.next_at
            || cx.oracles.durable(self.index, &self.disk)? == 0
        {
            return Ok(());
        }
        trials.next_at = 8 * (trials.manifest_syncs + 1);
        if self.is_damaged(cx) {
            Rule::LossDetected.excused(DAMAGED);
            return Ok(());
        }
        for name in ["history", "manifest", "promise"] {
            if name == "history" && cx.settings.migration.is_some() && !self.disk.has_history() {
                Rule::LossDetected.excused("because a migration begins without a history ID");
                continue;
            }
            Rule::LossDetected.checked();
            if self.disk.overlooks_loss_of(name) {
                let what =
                    format!("has a record, and would start as whole if it lost `{name}` now");
                return Err(Rule::LossDetected.violated_by(self.index, &what));
            }
        }
        Ok(())
    }

    /// Loads the snapshot that the server has just taken.
    pub(super) fn check_snapshot(&self, cx: &mut Context<'_>) -> Result<(), Violation> {
        let rule = Rule::SnapshotContents;
        let Some(id) = self.replica().and_then(Replica::newest_snapshot) else {
            return Ok(());
        };
        let file = wal::snapshot_file(id);
        let violation = |what: &str| {
            let what = format!("has taken the snapshot `{}`, which {what}", file.name);
            rule.violated_by(self.index, &what).at(id.zxid.0)
        };
        let bytes = self.disk.durable_file(&file).unwrap_or_default();
        let stored = match StoredState::read_snapshot(bytes, TreeConfig::new([1, 2])) {
            Ok(stored) => stored,
            Err(_) if self.is_damaged(cx) => {
                rule.excused(DAMAGED);
                return Ok(());
            }
            Err(error) => return Err(violation(&format!("cannot be loaded: {error}"))),
        };
        if sim_oracles::checks::is_misapplied(&stored.tree) {
            rule.excused("because a fault made a server misapply a write to this tree");
            return Ok(());
        }
        let state = State {
            tree: stored.tree.digest(),
            sessions: hash_sessions(stored.sessions.iter().map(|(id, ms)| (id.0, ms))),
        };
        rule.checked();
        let compared = cx.oracles.ledger.check_state(self.index, id.zxid, state);
        compared.map_err(|_| violation("differs from the state after its last record"))
    }

    fn is_damaged(&self, cx: &Context<'_>) -> bool {
        self.mistake.is_some() || cx.oracles.is_corrupt(self.index)
    }
}
