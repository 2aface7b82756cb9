//! The rules for clients that run recipes.

mod outcome;

use crate::ensemble::Ensemble;
use crate::environment::Phase;
use crate::host::Host;
use crate::workload::Workload;
use crate::workload::recipe_client::{
    Belief, Condition, DOUBLE_BARRIER, GROUP, Outcome, RecipeClient, RecipeKind, WorkPhase,
};
use recipes::Claim;
use replica::Replica;
use sim_core::internal::Micros;
use sim_core::internal::Rng;
use sim_oracles::collections::{SortedMap, SortedSet};
use sim_oracles::rule::Rule;
use sim_oracles::txn::{Change, Entry};
use sim_oracles::violation::Violation;
use sim_oracles::{collections, txn};
use sim_script::draws::Stream;
use sim_script::names::client_name;
use sim_script::script::Ask;
use zk_types::{Instant, RecordBody, Zxid};

#[derive(Clone, Debug, Default)]
pub(crate) struct RecipeWorkload {
    /// The highest fencing number of a holder so far, and the highest number of a holder with an exclusive lock.
    fence: Zxid,
    fence_alone: Zxid,
    /// The data of items that the queue had for certain.
    put: SortedSet<String>,
    /// The data of items that were acknowledged, or may have been.
    gone: SortedSet<String>,
    /// The clients that wait at the barrier, with the number of the attempt, and whether the barrier was up all the
    /// time.
    barred: SortedMap<usize, (u64, bool)>,
    /// The numbers that the counter had after additions.
    counted: SortedSet<i64>,
    /// The nodes of contenders that were asked for the lock.
    revoked: SortedSet<String>,
    /// The nodes of contenders that other clients delete.
    deleted: SortedSet<String>,
    /// How many sessions had ended when the double barrier was last unused.
    sessions_cleared: u64,
    /// How many committed records were searched for expiries.
    records_seen: usize,
}

impl Workload {
    /// Gives each client its part in the recipe of a seed.
    pub(crate) fn assign_recipes(&mut self, seed: u64) {
        let rng = |entity| Rng::new(seed, Stream::Workload, RECIPE_ENTITIES + entity);
        let kind = RecipeKind::draw(&mut rng(0));
        for client in &mut self.clients {
            let entity = u64::try_from(client.index).expect("few clients");
            client.recipe = Some(RecipeClient::new(kind, client.index, rng(entity + 1)));
        }
    }

    /// Advances a client's recipe. Returns false if it has none.
    pub(crate) fn advance_recipe(&mut self, index: usize, phase: Phase) -> bool {
        let mut recipe_clients = self.clients.iter().flat_map(|client| &client.recipe);
        let is_awaited = recipe_clients.any(|recipe| !recipe.has_finished());
        let work_phase = match phase {
            Phase::Faults => WorkPhase::Busy,
            // A session that was lost before everything healed may end only now.
            Phase::Healed { .. } | Phase::Quiet { .. } => WorkPhase::Finishing { is_awaited },
            Phase::Over => return self.clients[index].recipe.is_some(),
        };
        let clients = self.clients.len();
        let client = &mut self.clients[index];
        let (can_ask, session) = (client.can_ask(), client.session());
        let Some(recipe) = &mut client.recipe else {
            return false;
        };
        if can_ask {
            recipe.act(work_phase, session, clients);
        }
        true
    }

    /// The next request that a client's recipe wants to send.
    pub(crate) fn next_recipe_request(&mut self, index: usize) -> Option<Ask> {
        let client = &mut self.clients[index];
        let (can_ask, ticket) = (client.can_ask(), client.next_ticket());
        let recipe = client.recipe.as_mut().filter(|_| can_ask)?;
        recipe.next_request(ticket).map(Ask::Request)
    }

    /// Checks the outcomes and beliefs of all clients that are not paused.
    pub(crate) fn check_recipes(
        &mut self,
        now: Micros,
        ensemble: &Ensemble,
    ) -> Result<(), Violation> {
        let now = Instant::from_micros(now);
        self.check_session_leases(now, ensemble)?;
        if !self.has_any_client_changed(now) {
            return Ok(());
        }
        let mut recipe_clients = self.clients.iter().flat_map(|client| &client.recipe);
        let Some(kind) = recipe_clients.next().map(RecipeClient::kind) else {
            return Ok(());
        };
        let started = self.clients.iter().flat_map(|client| &client.recipe);
        let started = started.map(RecipeClient::started).sum();
        let mut beliefs = Vec::new();
        for client in self.clients.iter_mut().filter(|client| client.can_ask()) {
            let certain_until = client.certain_until();
            let index = client.index;
            let Some(recipe) = &mut client.recipe else {
                continue;
            };
            if let Some(event) = recipe.needless_wakeup.take() {
                let seen = format!("{} was woken by {event}", client_name(index));
                return Err(Rule::NoHerdEffect.violated(seen).client(index));
            }
            for outcome in recipe.outcomes.drain(..) {
                self.recipe_workload.check(index, outcome, started)?;
            }
            beliefs.extend(
                recipe
                    .belief(now, certain_until)
                    .map(|belief| (index, belief)),
            );
        }
        match kind {
            RecipeKind::Lock(_) | RecipeKind::Revocation | RecipeKind::ReadWrite => {
                // A holder cannot know at once that its node was deleted.
                beliefs.retain(|(index, _)| {
                    let recipe = self.clients[*index].recipe.as_ref();
                    let node = recipe.and_then(RecipeClient::held_node);
                    let is_deleted =
                        node.is_some_and(|node| self.recipe_workload.deleted.contains(node));
                    if is_deleted {
                        Rule::MutualExclusion
                            .excused("because another client deleted the holder's znode");
                    }
                    !is_deleted
                });
                self.recipe_workload.check_holders(&beliefs)
            }
            RecipeKind::Semaphore(size, _) => check_leases(&beliefs, size),
            RecipeKind::Queue => check_items(&beliefs),
            RecipeKind::Barrier => {
                self.watch_barrier(!beliefs.is_empty());
                Ok(())
            }
            RecipeKind::DoubleBarrier => self.check_double_barrier(&beliefs, ensemble),
            RecipeKind::Group | RecipeKind::Mirror(_) | RecipeKind::Counter(_) => Ok(()),
        }
    }

    /// Compares each newly committed expiry with its client's lease, even if the client is paused.
    fn check_session_leases(&mut self, now: Instant, ensemble: &Ensemble) -> Result<(), Violation> {
        let entries = ensemble.oracles.ledger.entries();
        let seen = std::mem::replace(&mut self.recipe_workload.records_seen, entries.len());
        for committed in entries.iter().skip(seen) {
            let RecordBody::Txn(payload) = &committed.record.body else {
                continue;
            };
            // A client that closes its session gives the request a number.
            let expires = |entry: &Entry| {
                entry.cxid == 0 && matches!(entry.change, Change::CloseSession { .. })
            };
            let Some(expiry) = txn::read(payload).ok().filter(expires) else {
                continue;
            };
            let mut clients = self.clients.iter();
            if let Some(client) = clients
                .find(|client| client.session().0 == expiry.session)
                .inspect(|_| Rule::SessionLease.checked())
                && let Some(until) = client.certain_until().filter(|until| now < *until)
            {
                let (name, left) = (client_name(client.index), until.since(now));
                let seen = format!(
                    "the session of {name} expired {} ms before the end of its lease",
                    left.as_millis()
                );
                return Err(Rule::SessionLease.violated(seen).client(client.index));
            }
        }
        Ok(())
    }

    /// Whether there is anything new to check. Most events concern only servers.
    fn has_any_client_changed(&mut self, now: Instant) -> bool {
        let mut has_changed = false;
        for client in &mut self.clients {
            let condition = if !client.can_ask() {
                Condition::Absent
            } else if client.certain_until().is_some_and(|until| now < until) {
                Condition::Certain
            } else {
                Condition::Uncertain
            };
            if let Some(recipe) = &mut client.recipe {
                has_changed |= recipe.has_changed(condition);
            }
        }
        has_changed
    }

    /// Notes for each client at the barrier whether the barrier was up for certain since the client came.
    fn watch_barrier(&mut self, is_up: bool) {
        let waiting = self.clients.iter().filter_map(|client| {
            let attempt = client.recipe.as_ref()?.waits_at_gate()?;
            let was_up = match self.recipe_workload.barred.get(&client.index) {
                Some((before, was_up)) if *before == attempt => *was_up,
                _ => true,
            };
            Some((client.index, (attempt, was_up && is_up)))
        });
        let waiting = waiting.collect();
        // A client that has just passed is checked when it reports that.
        let before = std::mem::replace(&mut self.recipe_workload.barred, waiting);
        for (client, state) in before {
            self.recipe_workload.barred.entry(client).or_insert(state);
        }
    }

    /// The znode of an ended session may be counted along with that of its client's next session. The rule applies again once
    /// those sessions and their znodes are gone.
    fn check_double_barrier(
        &mut self,
        beliefs: &[(usize, Belief)],
        ensemble: &Ensemble,
    ) -> Result<(), Violation> {
        let recipe_clients = || self.clients.iter().flat_map(|client| &client.recipe);
        let ended = recipe_clients().map(RecipeClient::sessions).sum();
        let is_cleared = |replica: &Replica| {
            replica.applied() == ensemble.oracles.ledger.last()
                && replica
                    .tree()
                    .stat(DOUBLE_BARRIER)
                    .is_none_or(|stat| stat.num_children == 0)
                && replica.sessions().iter().all(|(id, _)| {
                    self.clients
                        .iter()
                        .any(|client| client.can_ask() && client.session() == id)
                })
        };
        if recipe_clients().all(RecipeClient::is_outside)
            && ensemble
                .hosts
                .iter()
                .filter_map(Host::replica)
                .any(is_cleared)
        {
            self.recipe_workload.sessions_cleared = ended;
        }
        let Some((inside, _)) = beliefs.first() else {
            return Ok(());
        };
        if ended > self.recipe_workload.sessions_cleared {
            Rule::DoubleBarrier.excused(
                "because a participant's session has ended since the barrier was last unused",
            );
            return Ok(());
        }
        Rule::DoubleBarrier.checked();
        let Some(outside) = recipe_clients().position(RecipeClient::is_outside) else {
            return Ok(());
        };
        let seen = format!(
            "{} is inside the barrier while {} is outside",
            client_name(*inside),
            client_name(outside)
        );
        Err(Rule::DoubleBarrier.violated(seen).client(outside))
    }

    /// What clients still wait for after everything has healed.
    pub(crate) fn recipes_missing(&self, ensemble: &Ensemble) -> Option<Violation> {
        for client in &self.clients {
            let recipe = client.recipe.as_ref()?;
            Rule::RecipeProgress.checked();
            if let Some(what) = recipe.missing() {
                return Some(
                    Rule::RecipeProgress.violated(format!("{} {what}", client_name(client.index))),
                );
            }
            if recipe.kind() == RecipeKind::Group {
                let expected = self.clients.iter().filter_map(|member| {
                    let path = format!("{GROUP}/member-{}", member.index);
                    let news = member.recipe.as_ref()?.news().to_owned();
                    Some((path, member.session(), news))
                });
                let mut expected: Vec<_> = expected.collect();
                collections::sort(&mut expected);
                let known = recipe.members();
                if known.as_ref() != Some(&expected) {
                    let who = client_name(client.index);
                    return Some(Rule::RecipeProgress.violated(format!(
                        "{who} does not see all members of the group with their latest data"
                    )));
                }
            }
        }
        let lost = self
            .recipe_workload
            .put
            .difference(&self.recipe_workload.gone)
            .next();
        let lost = lost.map(|item| {
            Rule::RecipeProgress.violated(format!("no consumer received the item {item}"))
        });
        lost.or_else(|| self.difference_from_the_tree(ensemble))
    }
}

impl RecipeWorkload {
    /// Checks what a client did. All clients together have begun `started` additions.
    fn check(&mut self, client: usize, outcome: Outcome, started: u64) -> Result<(), Violation> {
        let violation = |rule: Rule, seen| Err(rule.violated(seen).client(client));
        let who = client_name(client);
        match outcome {
            Outcome::Put(data) => drop(self.put.insert(data)),
            Outcome::Acknowledged(data) | Outcome::MaybeAcknowledged(data) => {
                self.gone.insert(data);
            }
            Outcome::Passed => {
                Rule::Barrier.checked();
                if let Some((_, true)) = self.barred.remove(&client) {
                    return violation(Rule::Barrier, format!("{who} passed"));
                }
            }
            Outcome::Revokes(node) => drop(self.revoked.insert(node)),
            Outcome::Breaks(node) => drop(self.deleted.insert(node)),
            Outcome::MissedTheLoss => {
                return violation(
                    Rule::LossNoticed,
                    format!("{who} holds a lock that another client has"),
                );
            }
            Outcome::WasRevoked(node) => {
                Rule::Revocation.checked();
                if !self.revoked.contains(&node) {
                    return violation(Rule::Revocation, format!("nobody asked {who} for {node}"));
                }
            }
            Outcome::WentBack(path, zxid) => {
                return violation(
                    Rule::MonotonicCache,
                    format!("{who} sees {path} of {:#x} again", zxid.0),
                );
            }
            Outcome::Counted(number) => {
                Rule::CountedOnce.checked();
                if !self.counted.insert(number) {
                    return violation(Rule::CountedOnce, format!("two additions made {number}"));
                }
                if number.cast_unsigned() > started {
                    return violation(
                        Rule::CountedOnce,
                        format!("{started} additions made {number}"),
                    );
                }
            }
        }
        Ok(())
    }

    fn check_holders(&mut self, beliefs: &[(usize, Belief)]) -> Result<(), Violation> {
        let holders = beliefs.iter().filter_map(|(client, belief)| {
            let Belief::Holds(claim, fence) = belief else {
                return None;
            };
            Some((*client, *claim, *fence))
        });
        let holders: Vec<(usize, Claim, Zxid)> = holders.collect();
        let alone = holders.iter().find(|(_, claim, _)| *claim != Claim::Read);
        if alone.is_some() {
            Rule::MutualExclusion.checked();
        }
        if let Some((one, _, _)) = alone
            && let Some((other, _, _)) = holders.iter().find(|(other, _, _)| other != one)
        {
            let seen = format!("{} and {} hold it", client_name(*one), client_name(*other));
            return Err(Rule::MutualExclusion.violated(seen).client(*one));
        }
        for (client, claim, fence) in holders {
            Rule::Fencing.checked();
            let is_reader = claim == Claim::Read;
            let before = if is_reader {
                self.fence_alone
            } else {
                self.fence
            };
            if fence < before {
                let seen = format!("{:#x} after {:#x}", fence.0, before.0);
                return Err(Rule::Fencing.violated(seen).client(client));
            }
            self.fence = self.fence.max(fence);
            if !is_reader {
                self.fence_alone = fence;
            }
        }
        Ok(())
    }
}

fn check_leases(beliefs: &[(usize, Belief)], size: usize) -> Result<(), Violation> {
    if beliefs.len() >= size {
        Rule::SemaphoreLimit.checked();
    }
    if let Some((client, _)) = beliefs.get(size) {
        let seen = format!("{} clients have one of {size}", beliefs.len());
        return Err(Rule::SemaphoreLimit.violated(seen).client(*client));
    }
    Ok(())
}

fn check_items(beliefs: &[(usize, Belief)]) -> Result<(), Violation> {
    let mut items = SortedMap::new();
    for (client, belief) in beliefs {
        Rule::SingleConsumer.checked();
        if let Belief::WorksOn(item) = belief
            && let Some(other) = items.insert(item, *client)
        {
            let (one, other) = (client_name(*client), client_name(other));
            let seen = format!("{other} and {one} work on {item}");
            return Err(Rule::SingleConsumer.violated(seen).client(*client));
        }
    }
    Ok(())
}

/// The first entity of the draws for recipes. Lower entities are the clients' other work.
const RECIPE_ENTITIES: u64 = 1 << 32;
