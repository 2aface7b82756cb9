//! Compares each cache with the committed tree at the zxid that its client has seen, whenever the
//! cache has nothing left to read. A later reconnect would repair it, and hide the mistake.

use crate::ensemble::Ensemble;
use crate::workload::Workload;
use crate::workload::recipe_client::{RecipeClient, TREE};
use sim_model::txn::{self, Change, Created};
use sim_oracles::ledger::Ledger;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::{client_name, zxid_name};
use zk_types::{RecordBody, Zxid};

/// The committed changes of each node of [`TREE`].
#[derive(Clone, Debug, Default)]
pub(super) struct TreeHistory {
    records_seen: usize,
    /// The zxid of each change, and whether the node exists after it.
    changes: [Vec<(Zxid, bool)>; TREE.len()],
}

impl TreeHistory {
    fn follow(&mut self, ledger: &Ledger) {
        let seen = std::mem::replace(&mut self.records_seen, ledger.entries().len());
        for committed in ledger.entries().iter().skip(seen) {
            if let RecordBody::Txn(payload) = &committed.record.body
                && let Ok(entry) = txn::read(payload)
            {
                self.record(committed.record.zxid, &entry.change);
            }
        }
    }

    fn record(&mut self, zxid: Zxid, change: &Change) {
        if let Change::Multi(parts) = change
            && !parts.iter().any(|part| matches!(part, Change::Error(_)))
        {
            for part in parts {
                self.record(zxid, part);
            }
        } else if let Change::Create(Created { path, .. })
        | Change::SetData { path, .. }
        | Change::Delete { path } = change
            && let Some(node) = TREE.iter().position(|(own, _)| *own == path.as_str())
        {
            let exists = !matches!(change, Change::Delete { .. });
            self.changes[node].push((zxid, exists));
        }
    }

    /// The path and `mzxid` of each node down to `depth`.
    fn nodes_at(&self, zxid: Zxid, depth: usize) -> impl Iterator<Item = (&'static str, Zxid)> {
        let nodes = TREE.into_iter().zip(&self.changes);
        nodes.filter_map(move |((path, level), changes)| {
            let count = changes.partition_point(|(changed, _)| *changed <= zxid);
            let (mzxid, exists) = *changes[..count].last()?;
            (exists && level <= depth).then_some((path, mzxid))
        })
    }
}

impl Workload {
    pub(super) fn check_caches(
        &mut self,
        depth: usize,
        ensemble: &Ensemble,
    ) -> Result<(), Violation> {
        let history = &mut self.recipe_workload.tree_history;
        history.follow(&ensemble.oracles.ledger);
        for client in &self.clients {
            let cache = client
                .recipe
                .as_ref()
                .and_then(RecipeClient::complete_cache);
            let (Some(cache), Some(zxid)) = (cache, client.has_all_events_through()) else {
                continue;
            };
            Rule::CurrentCache.checked();
            let nodes = cache.nodes().into_iter().flatten();
            let known = Vec::from_iter(nodes.map(|(path, node)| (path, node.stat.mzxid)));
            let expected = Vec::from_iter(history.nodes_at(zxid, depth));
            if known != expected {
                let (name, at) = (client_name(client.index), zxid_name(zxid.0));
                let seen =
                    format!("the cache of {name} has {known:?} at {at}; expected {expected:?}");
                return Err(Rule::CurrentCache.violated(seen).client(client.index));
            }
        }
        Ok(())
    }
}
