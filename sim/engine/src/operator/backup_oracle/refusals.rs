//! Checks that a restore is refused for an ephemeral parent, for memory or for its date only if that is true.

use super::{RestorePlan, is_ephemeral, may_grow};
use crate::operator::true_wall;
use ops_core::restore::Failure;
use sim_environment::Micros;
use sim_model::acl::Acl;
use sim_model::txn::{self, Change};
use sim_oracles::ledger::Ledger;
use sim_oracles::memory::NODE_BYTES;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use zk_types::RecordBody;
use znode_tree::Tree;

/// Upper bounds: an ACL, apart from its bytes in the log; and a restore's markers and the ancestors
/// of its target.
const ACL_BYTES_MAX: usize = 768;
const MARKER_BYTES_MAX: usize = 1_024;

impl RestorePlan {
    /// Returns whether the failure is such a refusal. When the restore began, the server had the
    /// tree `before`, and `data_bytes` of data.
    pub(in crate::operator) fn check_refusal(
        &self,
        failure: &Failure,
        before: &Tree,
        data_bytes: u64,
        ledger: &Ledger,
        now: Micros,
    ) -> Result<bool, Violation> {
        let (mut ephemerals, mut growth) = (Vec::new(), self.growth_max(before));
        for committed in ledger
            .entries()
            .iter()
            .filter(|it| it.record.zxid > before.last_zxid())
        {
            growth += committed.record.body_length();
            let RecordBody::Txn(payload) = &committed.record.body else {
                continue;
            };
            let change = txn::read(payload).expect("it is committed").change;
            let parts = if let Change::Multi(parts) = &change {
                &parts[..]
            } else {
                std::slice::from_ref(&change)
            };
            for part in parts.iter().filter(|part| may_grow(part)) {
                let has_acl = matches!(part, Change::SetAcl { .. })
                    || matches!(part, Change::Create(it) if it.acl != Acl::default());
                growth += NODE_BYTES + usize::from(has_acl) * ACL_BYTES_MAX;
                if let Change::Create(created) = part
                    && created.owner != 0
                {
                    ephemerals.push(created.path.to_string());
                }
            }
        }
        let (is_true, although) = if failure.reason.contains("ephemeral") {
            let was_ephemeral =
                |path: &str| is_ephemeral(before, path) || ephemerals.iter().any(|it| it == path);
            (
                self.needs_a_parent_that(before, was_ephemeral),
                "no parent of its znodes is ephemeral".to_owned(),
            )
        } else if failure.reason.contains("memory limit") {
            let bytes = data_bytes + growth as u64;
            let may_exceed = ledger
                .data_limits
                .is_some_and(|it| bytes > it.smallest as u64);
            (
                may_exceed,
                format!("the data would fit, with at most {bytes} bytes"),
            )
        } else if failure.reason.contains("clock") {
            let newest = true_wall(now);
            (
                self.backup.last_time() > Some(newest),
                "its backup is from the past".to_owned(),
            )
        } else {
            return Ok(false);
        };
        Rule::RefusedRestore.checked();
        if is_true {
            return Ok(true);
        }
        let what = format!("is refused, although {although}: {failure}");
        Err(self.violation(Rule::RefusedRestore, &what))
    }

    /// The most that the restore adds to this tree.
    fn growth_max(&self, live: &Tree) -> usize {
        let size = |path: &str, stat: Option<zk_types::Stat>| {
            stat.map_or(0, |it| {
                NODE_BYTES + path.len() + it.data_length.unsigned_abs() as usize
            })
        };
        let paths = self.paths(live);
        let znodes = paths.iter().map(|path| {
            size(path, self.wanted(&self.source(path))).saturating_sub(size(path, live.stat(path)))
        });
        let in_backup = super::paths_below(&self.backup, "/");
        let in_backup = in_backup.iter().map(|it| size(it, self.backup.stat(it)));
        let backup_bytes = usize::try_from(self.backup.memory_bytes()).expect("a small tree");
        let acls = backup_bytes.saturating_sub(in_backup.sum());
        znodes.sum::<usize>() + acls + MARKER_BYTES_MAX
    }
}
