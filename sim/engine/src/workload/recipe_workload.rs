//! Drives the clients that run a recipe (a lock, queue, barrier and so on), and checks the recipe's
//! guarantees across all of them, such as mutual exclusion.
//!
//! Each client reports what has happened ([`Outcome`]) and what it thinks it holds now
//! ([`Holding`]). A holding counts only during the client's session lease: the time until
//! `certain_until`, in which its session cannot expire. `Rule::checked` and `Rule::excused` only
//! count how often a rule was applied or skipped.

mod caches;
mod outcome;
mod writes;
mod znodes;

use self::caches::TreeHistory;
use self::writes::Writes;
pub(crate) use self::writes::{Report, Write};
use crate::ensemble::Ensemble;
use crate::environment::Phase;
use crate::host::Host;
use crate::workload::Workload;
use crate::workload::recipe_client::{
    DOUBLE_BARRIER, GROUP, Holding, Outcome, RecipeClient, RecipeKind, SessionState, WorkPhase,
};
use recipes::Claim;
use replica::Replica;
use sim_environment::{Micros, Rng};
use sim_model::txn;
use sim_model::txn::Change;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::names::client_name;
use sim_script::script::Ask;
use std::collections::{BTreeMap, BTreeSet};
use zk_types::{Instant, RecordBody, Zxid};

/// The history that the checks need.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecipeWorkload {
    /// The highest fencing token of any lock holder so far.
    fence_max: Zxid,
    exclusive_fence_max: Zxid,
    /// The data of the queue items whose creation was confirmed.
    enqueued: BTreeSet<String>,
    /// The data of items that were acknowledged, or may have been.
    consumed: BTreeSet<String>,
    /// The name of each item that was taken, by its data, which is unique to one put.
    item_names: BTreeMap<Vec<u8>, String>,
    /// By client. An entry stays until the client reports that it has passed, or tries again.
    barrier_waits: BTreeMap<usize, BarrierWait>,
    /// The results of all additions to the counter.
    counter_values: BTreeSet<i64>,
    /// The lock znodes whose owners were asked to release the lock.
    revoked: BTreeSet<String>,
    /// The lock znodes that a client other than their owner tried to delete.
    deleted: BTreeSet<String>,
    /// How many sessions had ended when the double barrier was last unused.
    ended_sessions_at_reset: u64,
    /// How many committed records were checked.
    records_seen: usize,
    writes: Writes,
    tree_history: TreeHistory,
}

#[derive(Clone, Copy, Debug)]
struct BarrierWait {
    attempt: u64,
    /// Whether the barrier has been up during the whole attempt, so that the client must not pass.
    is_blocked: bool,
}

impl Workload {
    fn recipe_clients(&self) -> impl Iterator<Item = &RecipeClient> {
        self.clients.iter().flat_map(|client| &client.recipe)
    }

    /// The first client that believes that it holds something.
    pub(crate) fn recipe_holder(&self, now: Micros) -> Option<usize> {
        let now = Instant::from_micros(now);
        self.clients.iter().position(|client| {
            let recipe = client.recipe.as_ref();
            recipe.is_some_and(|it| it.holding(now, client.certain_until()).is_some())
        })
    }

    /// Draws one recipe from the seed, and makes all clients run it.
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
        let is_any_unfinished = self.recipe_clients().any(|recipe| !recipe.has_finished());
        let work_phase = match phase {
            Phase::Faults => WorkPhase::Busy,
            // A session that was lost before everything healed may end only now.
            Phase::Healed { .. } | Phase::Quiet { .. } => {
                WorkPhase::Finishing { is_any_unfinished }
            }
            Phase::Over => return self.clients[index].recipe.is_some(),
        };
        let clients = self.clients.len();
        let client = &mut self.clients[index];
        let (can_submit, session) = (client.can_submit(), client.session());
        let Some(recipe) = &mut client.recipe else {
            return false;
        };
        if can_submit {
            recipe.act(work_phase, session, clients);
        }
        true
    }

    /// The next request that a client's recipe wants to send.
    pub(crate) fn next_recipe_request(&mut self, index: usize) -> Option<Ask> {
        let client = &mut self.clients[index];
        let (can_submit, ticket) = (client.can_submit(), client.next_ticket());
        let recipe = client.recipe.as_mut().filter(|_| can_submit)?;
        recipe.next_request(ticket).map(Ask::Request)
    }

    /// Checks the outcomes and holdings of all clients. Runs after every event.
    pub(crate) fn check_recipes(
        &mut self,
        now: Micros,
        ensemble: &Ensemble,
    ) -> Result<(), Violation> {
        let now = Instant::from_micros(now);
        self.check_commits(now, ensemble)?;
        if !self.take_client_changes(now) {
            return Ok(());
        }
        let Some(kind) = self.recipe_clients().next().map(RecipeClient::kind) else {
            return Ok(());
        };
        let mut holdings = Vec::new();
        // A paused client counts, because it may act on its belief as soon as it resumes.
        for client in self
            .clients
            .iter_mut()
            .filter(|client| client.has_session())
        {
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
                self.recipe_workload.check_outcome(index, outcome)?;
            }
            if let Some(holding) = recipe.holding(now, certain_until) {
                holdings.push((index, holding));
            }
        }
        self.check_releases(ensemble)?;
        self.check_tokens(&holdings, ensemble)?;
        match kind {
            RecipeKind::Lock(_) | RecipeKind::Revocation | RecipeKind::ReadWrite => {
                // A holder cannot know at once that its node was deleted.
                holdings.retain(|(index, _)| {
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
                self.recipe_workload.check_lock_holders(&holdings)
            }
            RecipeKind::Semaphore(size, _) => check_semaphore(&holdings, size),
            RecipeKind::Queue => check_single_consumer(&holdings),
            RecipeKind::Barrier => {
                self.track_barrier_waits(!holdings.is_empty());
                Ok(())
            }
            RecipeKind::DoubleBarrier => self.check_double_barrier(&holdings, ensemble),
            RecipeKind::Mirror(depth) => self.check_caches(depth, ensemble),
            RecipeKind::Group | RecipeKind::Counter(_) => Ok(()),
        }
    }

    /// Checks the recipes' new writes, and that no session expires during its client's lease, even
    /// if the client is paused.
    fn check_commits(&mut self, now: Instant, ensemble: &Ensemble) -> Result<(), Violation> {
        let entries = ensemble.oracles.ledger.entries();
        let seen = std::mem::replace(&mut self.recipe_workload.records_seen, entries.len());
        for committed in entries.iter().skip(seen) {
            let RecordBody::Txn(payload) = &committed.record.body else {
                continue;
            };
            let Ok(entry) = txn::read(payload) else {
                continue;
            };
            self.recipe_workload.writes.on_commit(&entry)?;
            // An expiry has no cxid, unlike a close that the client requested.
            if entry.cxid != 0 || !matches!(entry.change, Change::CloseSession { .. }) {
                continue;
            }
            let mut clients = self.clients.iter();
            if let Some(client) = clients
                .find(|client| client.session().0 == entry.session)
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
    fn take_client_changes(&mut self, now: Instant) -> bool {
        let mut has_changed = false;
        for client in &mut self.clients {
            let state = if !client.has_session() {
                SessionState::Ended
            } else if client.certain_until().is_some_and(|until| now < until) {
                SessionState::Certain
            } else {
                SessionState::Uncertain
            };
            if let Some(recipe) = &mut client.recipe {
                has_changed |= recipe.take_changed(state);
            }
        }
        has_changed
    }

    fn track_barrier_waits(&mut self, is_up: bool) {
        let waits = &mut self.recipe_workload.barrier_waits;
        for client in &self.clients {
            if let Some(attempt) = client
                .recipe
                .as_ref()
                .and_then(RecipeClient::barrier_attempt)
            {
                let earlier = waits.get(&client.index).filter(|it| it.attempt == attempt);
                let is_blocked = is_up && earlier.is_none_or(|wait| wait.is_blocked);
                waits.insert(
                    client.index,
                    BarrierWait {
                        attempt,
                        is_blocked,
                    },
                );
            }
        }
    }

    /// Checks that no client is inside the double barrier while another is outside. A client whose
    /// session ended can be counted twice, by its old and its new znode. The check is then
    /// suspended until the barrier is reset: all clients are outside, and the old sessions and
    /// znodes are gone.
    fn check_double_barrier(
        &mut self,
        holdings: &[(usize, Holding)],
        ensemble: &Ensemble,
    ) -> Result<(), Violation> {
        let ended = self
            .recipe_clients()
            .map(RecipeClient::sessions_ended)
            .sum();
        let is_reset = |replica: &Replica| {
            replica.applied() == ensemble.oracles.ledger.last()
                && replica
                    .tree()
                    .stat(DOUBLE_BARRIER)
                    .is_none_or(|stat| stat.num_children == 0)
                && replica.sessions().iter().all(|(id, _)| {
                    self.clients
                        .iter()
                        .any(|client| client.can_submit() && client.session() == id)
                })
        };
        let mut replicas = ensemble.hosts.iter().filter_map(Host::replica);
        if self.recipe_clients().all(RecipeClient::is_outside) && replicas.any(is_reset) {
            self.recipe_workload.ended_sessions_at_reset = ended;
        }
        let Some((inside, _)) = holdings.first() else {
            return Ok(());
        };
        if ended > self.recipe_workload.ended_sessions_at_reset {
            Rule::DoubleBarrier.excused(
                "because a participant's session has ended since the barrier was last unused",
            );
            return Ok(());
        }
        Rule::DoubleBarrier.checked();
        let Some(outside) = self.recipe_clients().position(RecipeClient::is_outside) else {
            return Ok(());
        };
        let seen = format!(
            "{} is inside the barrier while {} is outside",
            client_name(*inside),
            client_name(outside)
        );
        Err(Rule::DoubleBarrier.violated(seen).client(outside))
    }

    /// Returns a violation if any recipe has not completed its work since the faults ended.
    pub(crate) fn unfinished_recipe(&self, ensemble: &Ensemble) -> Option<Violation> {
        for client in &self.clients {
            let recipe = client.recipe.as_ref()?;
            Rule::RecipeProgress.checked();
            if let Some(what) = recipe.unfinished_work() {
                return Some(
                    Rule::RecipeProgress.violated(format!("{} {what}", client_name(client.index))),
                );
            }
            if recipe.kind() == RecipeKind::Group {
                let expected = self.clients.iter().filter_map(|member| {
                    let path = format!("{GROUP}/member-{}", member.index);
                    let member_data = member.recipe.as_ref()?.member_data().to_owned();
                    Some((path, member.session(), member_data))
                });
                let mut expected: Vec<_> = expected.collect();
                expected.sort();
                let known = recipe.members();
                if known.as_ref() != Some(&expected) {
                    let who = client_name(client.index);
                    return Some(Rule::RecipeProgress.violated(format!(
                        "{who} does not see all members of the group with their latest data"
                    )));
                }
            }
        }
        let state = &self.recipe_workload;
        let lost = state.enqueued.difference(&state.consumed).next();
        let lost = lost.map(|item| {
            Rule::RecipeProgress.violated(format!("no consumer received the item {item}"))
        });
        lost.or_else(|| self.final_mismatch(ensemble))
    }
}

impl RecipeWorkload {
    fn check_outcome(&mut self, client: usize, outcome: Outcome) -> Result<(), Violation> {
        let violation = |rule: Rule, seen| Err(rule.violated(seen).client(client));
        let who = client_name(client);
        match outcome {
            Outcome::Wrote(write, report) => {
                let checked = self.writes.on_report(&write, report);
                checked.map_err(|violation| violation.client(client))?;
                if let (Write::Put(data), Report::Done) = (write, report) {
                    self.enqueued.insert(data);
                }
            }
            Outcome::Took(item) => {
                Rule::QueuedOnce.checked();
                let first = self.item_names.insert(item.data, item.name.clone());
                if let Some(first) = first.filter(|first| *first != item.name) {
                    let seen = format!("one put queued {first} and {}", item.name);
                    return violation(Rule::QueuedOnce, seen);
                }
            }
            Outcome::Consumed(data) => drop(self.consumed.insert(data)),
            Outcome::PassedBarrier => {
                Rule::Barrier.checked();
                let wait = self.barrier_waits.remove(&client);
                if wait.is_some_and(|wait| wait.is_blocked) {
                    return violation(Rule::Barrier, format!("{who} passed"));
                }
            }
            Outcome::Revokes(node) => drop(self.revoked.insert(node)),
            Outcome::DeletesHolder(node) => drop(self.deleted.insert(node)),
            Outcome::MissedLockLoss => {
                return violation(
                    Rule::LossNoticed,
                    format!("{who} holds a lock that another client has"),
                );
            }
            Outcome::WaitsForNothing => {
                let seen = format!("the recipe of {who} waits without a request or a watch");
                return violation(Rule::NoLostWakeUp, seen);
            }
            Outcome::FailedNeedlessly(error) => {
                let seen = format!("the recipe of {who} has failed: {error}");
                return violation(Rule::JustifiedFailure, seen);
            }
            Outcome::WasRevoked(node) => {
                Rule::Revocation.checked();
                if !self.revoked.contains(&node) {
                    return violation(Rule::Revocation, format!("nobody asked {who} for {node}"));
                }
            }
            Outcome::CacheWentBack(path, zxid) => {
                return violation(
                    Rule::MonotonicCache,
                    format!("{who} sees {path} of {:#x} again", zxid.0),
                );
            }
            Outcome::CacheChangedSilently => {
                let seen = format!("the cache of {who} has not counted a change");
                return violation(Rule::ChangeCounted, seen);
            }
            Outcome::Counted(number) => {
                Rule::CountedOnce.checked();
                if !self.counter_values.insert(number) {
                    return violation(Rule::CountedOnce, format!("two additions made {number}"));
                }
            }
        }
        Ok(())
    }

    fn check_lock_holders(&mut self, holdings: &[(usize, Holding)]) -> Result<(), Violation> {
        let holders = holdings.iter().filter_map(|(client, holding)| {
            let Holding::Lock(claim, fence) = holding else {
                return None;
            };
            Some((*client, *claim, *fence))
        });
        let holders: Vec<(usize, Claim, Zxid)> = holders.collect();
        let exclusive = holders.iter().find(|(_, claim, _)| *claim != Claim::Read);
        if exclusive.is_some() {
            Rule::MutualExclusion.checked();
        }
        if let Some((one, _, _)) = exclusive
            && let Some((other, claim, _)) = holders.iter().find(|(other, _, _)| other != one)
        {
            let purpose = if *claim == Claim::Read {
                " for reading"
            } else {
                ""
            };
            let seen = format!(
                "{} holds the lock exclusively, and {} holds it{purpose}; expected the later one to wait",
                client_name(*one),
                client_name(*other)
            );
            return Err(Rule::MutualExclusion
                .violated(seen)
                .client(*one)
                .client(*other));
        }
        for (client, claim, fence) in holders {
            Rule::Fencing.checked();
            let is_reader = claim == Claim::Read;
            // Readers share the lock, so their tokens are ordered only relative to exclusive
            // holders.
            let before = if is_reader {
                self.exclusive_fence_max
            } else {
                self.fence_max
            };
            if fence < before {
                let seen = format!("{:#x} after {:#x}", fence.0, before.0);
                return Err(Rule::Fencing.violated(seen).client(client));
            }
            self.fence_max = self.fence_max.max(fence);
            if !is_reader {
                self.exclusive_fence_max = fence;
            }
        }
        Ok(())
    }
}

fn check_semaphore(holdings: &[(usize, Holding)], size: usize) -> Result<(), Violation> {
    if holdings.len() >= size {
        Rule::SemaphoreLimit.checked();
    }
    if let Some((client, _)) = holdings.get(size) {
        let seen = format!("{} clients have one of {size}", holdings.len());
        return Err(Rule::SemaphoreLimit.violated(seen).client(*client));
    }
    Ok(())
}

fn check_single_consumer(holdings: &[(usize, Holding)]) -> Result<(), Violation> {
    let mut items = BTreeMap::new();
    for (client, holding) in holdings {
        Rule::SingleConsumer.checked();
        if let Holding::QueueItem(item) = holding
            && let Some(other) = items.insert(item, *client)
        {
            let (one, other) = (client_name(*client), client_name(other));
            let seen = format!("{other} and {one} work on {item}");
            return Err(Rule::SingleConsumer.violated(seen).client(*client));
        }
    }
    Ok(())
}

/// Offsets the ids of the recipes' random streams, to keep them apart from the clients' other
/// streams.
const RECIPE_ENTITIES: u64 = 1 << 32;
