//! A small tree that all clients change, and that each client follows with a cache.

use super::{Machine, Outcome, READER, RecipeClient, WorkPhase};
use crate::workload::failing::single_request;
use client_core::{ClientRequest, Create, CreateMode, CreateReply, MultiOp};
use recipes::Cache;
use sim_oracles::rule::Rule;
use zk_types::Acl;

/// The nodes that the tree may have, with their depths, in the order of the paths. `a-b` stands
/// between `a` and the children of `a`.
pub(crate) const TREE: [(&str, usize); 7] = [
    ("/tree", 0),
    ("/tree/a", 1),
    ("/tree/a-b", 1),
    ("/tree/a-b/x", 2),
    ("/tree/a/x", 2),
    ("/tree/a/x/z", 3),
    ("/tree/a/y", 2),
];

impl RecipeClient {
    /// Follows the tree down to `depth`, and changes a node now and then.
    pub(super) fn mirror(&mut self, depth: usize, work_phase: WorkPhase) {
        // Most caches start late, so that they also have to read a tree that exists already.
        if self.machines[READER].is_none()
            && (work_phase != WorkPhase::Busy
                || self.rng.percent(if self.index == 0 { 100 } else { 3 }))
        {
            self.start(READER, Machine::Cache(Cache::new(TREE[0].0, depth)));
        }
        self.check_cache();
        if work_phase != WorkPhase::Busy || !self.rng.percent(80) {
            return;
        }
        // A root with many descendants is hardly ever deleted.
        let nodes = if depth == 0 { &TREE[..2] } else { &TREE[..] };
        let path = self.rng.pick(nodes).0.to_owned();
        let data = Some(self.token().into_bytes());
        let version = None;
        let set = |path: &str| MultiOp::SetData {
            path: path.to_owned(),
            data: data.clone(),
            version,
        };
        let create = MultiOp::Create(Create {
            path: path.clone(),
            data: data.clone(),
            acl: Acl::open().to_vec(),
            mode: CreateMode::Persistent,
            reply: CreateReply::Path,
        });
        let change = set(&path);
        let delete = MultiOp::Delete { path, version };
        // A multi first changes the root, so no cache is complete before it has all the events.
        let request = match self.rng.below(if depth == 0 { 7 } else { 10 }) {
            0 => single_request(change),
            1 | 2 => single_request(delete),
            3 => ClientRequest::Multi(vec![set(TREE[0].0), delete, create]),
            4 => ClientRequest::Multi(vec![set(TREE[0].0), create, delete]),
            _ => single_request(create),
        };
        self.send(request);
    }

    /// The client's cache, unless it is still loading.
    pub(crate) fn complete_cache(&self) -> Option<&Cache> {
        match &self.machines[READER] {
            Some(Machine::Cache(cache)) if cache.is_complete() => Some(cache),
            _ => None,
        }
    }

    /// Compares the nodes of the cache with what it has shown before.
    fn check_cache(&mut self) {
        let Some(Machine::Cache(cache)) = &self.machines[READER] else {
            return;
        };
        if let Ok(nodes) = cache.nodes() {
            let sum = nodes.fold(0, |sum, (_, node)| node.stat.mzxid.0.wrapping_add(sum));
            let (changes, earlier) =
                std::mem::replace(&mut self.cached_changes, (cache.changes(), sum));
            Rule::ChangeCounted.checked();
            // A new cache has no nodes, and counts from 0.
            let is_new = (cache.changes(), sum) == (0, 0);
            if !is_new && cache.changes() < changes + u64::from(sum != earlier) {
                self.outcomes.push(Outcome::CacheChangedSilently);
            }
        }
        for (path, node) in cache.nodes().into_iter().flatten() {
            let zxid = node.stat.mzxid;
            match self.cached_mzxids.get_mut(path) {
                Some(latest) if zxid < *latest => {
                    self.outcomes
                        .push(Outcome::CacheWentBack(path.to_owned(), zxid));
                }
                Some(latest) => {
                    Rule::MonotonicCache.checked();
                    *latest = zxid;
                }
                None => drop(self.cached_mzxids.insert(path.to_owned(), zxid)),
            }
        }
    }
}
