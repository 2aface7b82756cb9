//! Requests for one znode and its child `c0`, which the nemesis has chosen.

use super::Draw;
use super::failing::single_request;
use super::patterns::{create, delete, exists, get_children, get_data, node, persistent};
use crate::event::Aim;
use client_core::{AddWatchMode, ClientRequest, CreateMode, MultiOp, Watcher, WatcherType};
use sim_script::script::Ask;

impl Draw<'_> {
    pub(super) fn aimed(&mut self, aim: Aim) -> Vec<Ask> {
        let path = self.top_level_path();
        let child = format!("{path}/c0");
        let requests = match aim {
            Aim::Doom => self.doom(&path, &child),
            Aim::Own => self.own(&path, &child),
            Aim::Fill => vec![persistent(path), persistent(child)],
            Aim::Change if self.rng.percent(4) => return vec![Ask::Close],
            Aim::Change if self.rng.percent(35) => self.contention(),
            Aim::Change => self.change(path, child),
            Aim::Churn => self.churn(path),
            Aim::Watch => self.all_watches(&path, &child),
            Aim::Unwatch => self.unwatch(&path, &child),
        };
        requests.into_iter().map(Ask::Request).collect()
    }

    fn expiring_mode(&mut self) -> CreateMode {
        let ttl_ms = self.rng.log_uniform(1, 300).cast_signed();
        self.rng
            .pick(&[CreateMode::Container, CreateMode::Ttl(ttl_ms)])
    }

    fn any_mode(&mut self) -> CreateMode {
        let expiring = self.expiring_mode();
        let (persistent, ephemeral) = (CreateMode::Persistent, CreateMode::Ephemeral);
        self.rng.pick(&[expiring, expiring, persistent, ephemeral])
    }

    /// Replaces the znode, which may also get a quota.
    fn replace(&mut self, path: &str, child: &str, mode: CreateMode) -> Vec<ClientRequest> {
        let created = create(path.into(), mode, self.data());
        let mut requests = vec![delete(child, None), delete(path, None), created];
        requests.extend(self.rng.percent(25).then(|| self.quota_of(path)));
        requests
    }

    fn doom(&mut self, path: &str, child: &str) -> Vec<ClientRequest> {
        let mode = self.expiring_mode();
        let mut requests = self.replace(path, child, mode);
        match self.rng.below(4) {
            0 => {}
            1 => requests.push(create(child.into(), self.expiring_mode(), self.data())),
            _ => requests.extend([persistent(child), delete(child, None)]),
        }
        requests
    }

    fn own(&mut self, path: &str, child: &str) -> Vec<ClientRequest> {
        let mode = self.any_mode();
        let mut requests = self.replace(path, child, mode);
        requests.push(create(child.into(), CreateMode::Ephemeral, self.data()));
        requests
    }

    /// Changes that leave the znode looking much as before, in one transaction or in several.
    fn change(&mut self, path: String, child: String) -> Vec<ClientRequest> {
        let path = if self.rng.percent(60) { path } else { child };
        let version = None;
        let created = MultiOp::Create(node(path.clone(), self.any_mode(), self.data()));
        let set = MultiOp::SetData {
            path: path.clone(),
            data: self.data(),
            version,
        };
        let deleted = MultiOp::Delete { path, version };
        let parts = match self.rng.below(8) {
            0 | 1 => vec![set],
            2 | 3 => vec![deleted, created],
            4 => vec![created, deleted],
            5 => vec![set, deleted],
            6 => vec![created],
            _ => vec![deleted],
        };
        if self.rng.percent(30) {
            return vec![ClientRequest::Multi(parts)];
        }
        parts.into_iter().map(single_request).collect()
    }

    /// Enough changes to overflow a small history, often within one transaction.
    fn churn(&mut self, path: String) -> Vec<ClientRequest> {
        let sibling = format!("{path}/c1");
        let pair = [
            MultiOp::Create(node(sibling.clone(), CreateMode::Persistent, None)),
            MultiOp::Delete {
                path: sibling,
                version: None,
            },
        ];
        let pairs = (0..self.rng.log_uniform(1, 40)).flat_map(|_| pair.clone());
        vec![persistent(path), ClientRequest::Multi(pairs.collect())]
    }

    fn all_watches(&mut self, path: &str, child: &str) -> Vec<ClientRequest> {
        let watch = Some(Watcher::Own);
        let add = |path: &str, mode| ClientRequest::AddWatch {
            path: path.into(),
            mode,
            watcher: Watcher::Own,
        };
        let mut requests = Vec::new();
        for path in [path, child] {
            requests.extend([
                exists(path.into(), watch),
                get_data(path.into(), watch),
                get_children(path.into(), watch),
                add(path, AddWatchMode::Persistent),
                add(path, AddWatchMode::PersistentRecursive),
            ]);
        }
        let share = self.rng.pick(&[40, 70, 100]);
        requests.retain(|_| self.rng.percent(share));
        let first = self.rng.index(requests.len().max(1));
        requests.rotate_left(first);
        requests
    }

    /// Removing one kind of watch must leave the others on its path.
    fn unwatch(&mut self, path: &str, child: &str) -> Vec<ClientRequest> {
        let request = |_| {
            let path = self.rng.pick(&[path, child]).to_owned();
            let kind = self.rng.pick(&[
                WatcherType::Children,
                WatcherType::Data,
                WatcherType::Any,
                WatcherType::Persistent,
                WatcherType::PersistentRecursive,
            ]);
            match self.rng.percent(50) {
                true => ClientRequest::RemoveWatches { path, kind },
                false => ClientRequest::CheckWatches { path, kind },
            }
        };
        (0..4).map(request).collect()
    }
}
