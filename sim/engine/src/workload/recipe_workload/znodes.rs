//! Compares what the clients of a lock believe with the znodes that were committed.

use crate::ensemble::Ensemble;
use crate::host::Host;
use crate::workload::Workload;
use crate::workload::recipe_client::{Holding, RecipeClient};
use sim_model::txn::{self, Change};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::{client_name, zxid_name};
use zk_types::RecordBody;

impl Workload {
    /// A znode that a recipe leaves behind blocks the others only until its session ends. Sessions
    /// end often in these runs, so progress alone would not show it.
    pub(super) fn check_releases(&mut self, ensemble: &Ensemble) -> Result<(), Violation> {
        for client in self.clients.iter_mut().filter(|it| it.has_session()) {
            let recipe = client.recipe.as_mut();
            if !recipe.is_some_and(|it| std::mem::take(&mut it.has_released)) {
                continue;
            }
            let last = ensemble.oracles.ledger.last();
            let mut replicas = ensemble.hosts.iter().filter_map(Host::replica);
            let Some(replica) = replicas.find(|it| it.applied() == last && !it.is_applying())
            else {
                Rule::NothingLeft.excused("because no running server has applied all commits");
                continue;
            };
            Rule::NothingLeft.checked();
            let count = replica.tree().ephemeral_count_of(client.session());
            if count > client.recipe.as_ref().map_or(0, |it| it.znodes_in_use) {
                let name = client_name(client.index);
                let seen = format!("the recipe of {name} is over, but has left {count} znodes");
                return Err(Rule::NothingLeft.violated(seen).client(client.index));
            }
        }
        Ok(())
    }

    pub(super) fn check_tokens(
        &self,
        holdings: &[(usize, Holding)],
        ensemble: &Ensemble,
    ) -> Result<(), Violation> {
        let ledger = &ensemble.oracles.ledger;
        for (client, holding) in holdings {
            let recipe = self.clients[*client].recipe.as_ref();
            let (Holding::Lock(_, fence), Some(node)) =
                (holding, recipe.and_then(RecipeClient::held_node))
            else {
                continue;
            };
            let body = ledger
                .find(*fence)
                .map(|at| &ledger.entries()[at].record.body);
            if let Some(RecordBody::Txn(payload)) = body
                && let Ok(Change::Multi(parts)) = txn::read(payload).map(|entry| entry.change)
                && (parts.iter()).any(|part| matches!(part, Change::Create(it) if it.path == node))
            {
                continue;
            }
            let seen = format!("the token {} did not create {node}", zxid_name(fence.0));
            return Err(Rule::Fencing.violated(seen).client(*client));
        }
        Ok(())
    }
}
