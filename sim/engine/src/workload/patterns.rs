//! Request patterns that imitate typical uses of ZooKeeper. Each method draws one short run of
//! pipelined requests, using what the client has learned from earlier replies (`known`). The
//! requests may fail.

use super::Draw;
use client_core::{
    AddWatchMode, ClientRequest, Create, CreateMode, CreateReply, MultiOp, MultiReadOp, Watcher,
    WatcherType,
};
use sim_model::evidence::FEATURES;
use sim_script::scenario::creator;
use sim_script::settings::patterns::Pattern;
use zk_types::{Acl, Perms};

/// One such name makes a list of children long enough for servers to cache it.
const LONG_NAME_BYTES: usize = 2 << 10;

pub(super) fn persistent(path: impl Into<String>) -> ClientRequest {
    create(path.into(), CreateMode::Persistent, None)
}

pub(super) fn create(path: String, mode: CreateMode, data: Option<Vec<u8>>) -> ClientRequest {
    ClientRequest::Create(node(path, mode, data))
}

pub(super) fn node(path: String, mode: CreateMode, data: Option<Vec<u8>>) -> Create {
    Create {
        path,
        data,
        acl: vec![Acl::world(Perms::ALL)],
        mode,
        reply: CreateReply::PathAndStat,
    }
}

pub(super) fn get_data(path: String, watch: Option<Watcher>) -> ClientRequest {
    ClientRequest::GetData { path, watch }
}

pub(super) fn get_children(path: String, watch: Option<Watcher>) -> ClientRequest {
    ClientRequest::GetChildren { path, watch }
}

pub(super) fn exists(path: String, watch: Option<Watcher>) -> ClientRequest {
    ClientRequest::Exists { path, watch }
}

pub(super) fn delete(path: impl Into<String>, version: Option<i32>) -> ClientRequest {
    ClientRequest::Delete {
        path: path.into(),
        version,
    }
}

impl Draw<'_> {
    pub(super) fn pattern(&mut self) -> Vec<ClientRequest> {
        match self.rng.pick(&self.weights.recipes.known) {
            Pattern::Register => self.register(),
            Pattern::Lock => self.lock(),
            Pattern::Queue => self.queue(),
            Pattern::Election => self.election(),
            Pattern::Counter => self.counter(),
            Pattern::Deep => self.deep(),
            Pattern::Wide => self.wide(),
            Pattern::Access => self.access(),
            Pattern::Quota => {
                let path = self.top_level_path();
                vec![self.quota_of(&path)]
            }
            Pattern::Expiring => self.expiring(),
            Pattern::Watching => self.watching(),
            Pattern::Subscription => self.subscription(),
            Pattern::Inspection => self.inspection(),
            Pattern::Contention => self.contention(),
        }
    }

    /// Half of the keys are contended, and the others come from thousands.
    fn key(&mut self, kind: &str) -> String {
        let number = if self.rng.percent(50) {
            self.rng.below(4)
        } else {
            4 + self.rng.below(4_000)
        };
        format!("/{kind}{number}")
    }

    fn register(&mut self) -> Vec<ClientRequest> {
        let path = self.key("r");
        let Some(version) = self.known.version(&path) else {
            let mut requests = vec![get_data(path.clone(), None)];
            if self.rng.percent(60) {
                let data = self.data();
                let create = node(path, CreateMode::Persistent, data);
                requests.push(ClientRequest::Create(create));
            }
            return requests;
        };
        let set = ClientRequest::SetData {
            path: path.clone(),
            data: self.data(),
            version: Some(version),
        };
        vec![set, get_data(path, None)]
    }

    fn lock(&mut self) -> Vec<ClientRequest> {
        let lock = format!("/lock{}", self.rng.below(3));
        let watched = get_children(lock.clone(), self.rng.percent(50).then_some(Watcher::Own));
        match self.known.own_sequential_below(&lock) {
            Some(own) if self.rng.percent(70) => vec![delete(own, None), watched],
            Some(_) | None => {
                let data = self.data();
                let number = node(format!("{lock}/n-"), CreateMode::EphemeralSequential, data);
                vec![persistent(lock), ClientRequest::Create(number), watched]
            }
        }
    }

    fn queue(&mut self) -> Vec<ClientRequest> {
        let queue = format!("/queue{}", self.rng.below(2));
        let list = get_children(queue.clone(), None);
        if self.rng.percent(50) {
            let data = self.data();
            let mode = CreateMode::PersistentSequential;
            let item = node(format!("{queue}/q-"), mode, data);
            return vec![persistent(queue), ClientRequest::Create(item)];
        }
        match self.known.first_child(&queue) {
            Some(first) => vec![delete(format!("{queue}/{first}"), None), list],
            None => vec![list],
        }
    }

    fn election(&mut self) -> Vec<ClientRequest> {
        let path = "/leader".to_owned();
        let data = self.data();
        let watch = exists(path.clone(), Some(Watcher::Own));
        match self.rng.below(10) {
            // Removes whichever client leads.
            0 => vec![delete(path, None)],
            _ => vec![create(path, CreateMode::Ephemeral, data), watch],
        }
    }

    fn counter(&mut self) -> Vec<ClientRequest> {
        let paths = ["/count0", "/count1"];
        let versions = paths.map(|path| self.known.version(path));
        let ([Some(_), Some(_)], true) = (versions, self.rng.percent(80)) else {
            let read = |path: &str| get_data(path.to_owned(), None);
            let mut requests: Vec<_> = paths.map(persistent).into();
            requests.extend(paths.map(read));
            return requests;
        };
        let mut ops = vec![MultiOp::Check {
            path: paths[0].to_owned(),
            version: versions[0],
        }];
        for (path, version) in paths.into_iter().zip(versions) {
            ops.push(MultiOp::SetData {
                path: path.to_owned(),
                data: Some(self.tag.clone().into_bytes()),
                version,
            });
        }
        vec![ClientRequest::Multi(ops)]
    }

    fn deep(&mut self) -> Vec<ClientRequest> {
        let depth = self.rng.log_uniform(1, 30);
        let mut path = format!("/deep{}", self.rng.below(2));
        let mut ancestors = Vec::new();
        for _ in 1..depth {
            let part = node(path.clone(), CreateMode::Persistent, None);
            ancestors.push(MultiOp::Create(part));
            path.push_str("/d");
        }
        match self.rng.below(4) {
            0 => vec![delete(path, None)],
            1 => vec![ClientRequest::GetAllChildrenNumber {
                path: format!("/deep{}", self.rng.below(2)),
            }],
            2 => vec![ClientRequest::Multi(ancestors)],
            // Succeeds only if the parent exists.
            _ => vec![persistent(path)],
        }
    }

    fn wide(&mut self) -> Vec<ClientRequest> {
        let parent = "/wide".to_owned();
        match self.rng.below(6) {
            0 => {
                let count = self.rng.range(1, 20);
                let number = || {
                    let mode = CreateMode::PersistentSequential;
                    MultiOp::Create(node("/wide/w-".to_owned(), mode, None))
                };
                let creates = std::iter::repeat_with(number);
                let creates = creates.take(usize::try_from(count).expect("few")).collect();
                vec![persistent(parent), ClientRequest::Multi(creates)]
            }
            1 => {
                let name = match self.rng.percent(40) {
                    true => "x".repeat(LONG_NAME_BYTES),
                    false => self.rng.below(4_000).to_string(),
                };
                let data = self.data();
                let child = node(format!("/wide/k{name}"), CreateMode::Persistent, data);
                vec![persistent(parent), ClientRequest::Create(child)]
            }
            2 => vec![get_children(parent, None); 2],
            3 => match self.known.first_child(&parent) {
                Some(first) => vec![delete(format!("{parent}/{first}"), None)],
                None => vec![get_children(parent, None)],
            },
            _ if !self.known.supports_paging() => vec![get_data(FEATURES.to_owned(), None)],
            _ => vec![ClientRequest::GetChildrenPage {
                after: self.known.page_end(&parent),
                path: parent,
                names_max: usize::try_from(self.rng.log_uniform(1, 64)).expect("small"),
            }],
        }
    }

    fn access(&mut self) -> Vec<ClientRequest> {
        let parent = format!("/acl{}", self.rng.below(3));
        if self.rng.percent(35) {
            return self.secret(parent);
        }
        let child = format!("{parent}/c{}", self.rng.below(3));
        let target = if self.rng.percent(50) {
            parent.clone()
        } else {
            child.clone()
        };
        match self.rng.below(11) {
            0 => vec![persistent(parent), persistent(child)],
            1 => vec![persistent(child)],
            2 => vec![delete(child, None)],
            8 => vec![get_data(
                target,
                self.rng.percent(50).then_some(Watcher::Own),
            )],
            9 => vec![get_children(target, None)],
            10 => vec![exists(target, None)],
            3 => vec![ClientRequest::SetData {
                path: target,
                data: self.data(),
                version: None,
            }],
            4 | 5 => {
                // Everybody keeps the right to change the ACL.
                let base = Perms::READ | Perms::ADMIN;
                let perms = self.rng.pick(&[
                    Perms::ALL,
                    Perms::ADMIN,
                    Perms::ADMIN | Perms::WRITE | Perms::CREATE | Perms::DELETE,
                    base,
                    base | Perms::WRITE,
                    base | Perms::CREATE,
                    base | Perms::CREATE | Perms::DELETE,
                ]);
                vec![ClientRequest::SetAcl {
                    path: target,
                    acl: vec![Acl::world(perms)],
                    version: self.rng.percent(30).then_some(0),
                }]
            }
            _ => vec![ClientRequest::GetAcl { path: target }],
        }
    }

    /// Changes and watches a znode that only the login of its creator can read.
    fn secret(&mut self, parent: String) -> Vec<ClientRequest> {
        let path = format!("{parent}/secret");
        match self.rng.below(8) {
            0 | 1 => {
                let secret = Create {
                    acl: vec![creator(Perms::ALL)],
                    ..node(path, CreateMode::Persistent, self.data())
                };
                vec![persistent(parent), ClientRequest::Create(secret)]
            }
            2 | 3 => vec![ClientRequest::SetData {
                path,
                data: self.data(),
                version: None,
            }],
            4 => vec![delete(path, None)],
            5 => vec![ClientRequest::AddWatch {
                path,
                mode: AddWatchMode::Persistent,
                watcher: Watcher::Own,
            }],
            6 => vec![exists(path, Some(Watcher::Own))],
            _ => vec![get_data(path, Some(Watcher::Own))],
        }
    }

    /// Sets or removes the quota of the top-level znode at or above `path`. ZooKeeper's tools refuse
    /// to nest quotas.
    pub(super) fn quota_of(&mut self, path: &str) -> ClientRequest {
        let name = path.split('/').nth(1).expect("a path is absolute");
        let quota = format!("/zookeeper/quota/{name}");
        let part = |path: String, data: &str| {
            let data = Some(data.as_bytes().to_vec());
            MultiOp::Create(node(path, CreateMode::Persistent, data))
        };
        if self.rng.percent(30) {
            let deletion = |path: String| MultiOp::Delete {
                path,
                version: None,
            };
            return ClientRequest::Multi(vec![
                deletion(format!("{quota}/zookeeper_limits")),
                deletion(format!("{quota}/zookeeper_stats")),
                deletion(quota),
            ]);
        }
        // Most values have about five bytes, so usage often meets these limits exactly.
        let limits = match self.rng.below(4) {
            0 => format!("count={},bytes=-1", self.rng.below(20)),
            1 => format!("countHardLimit={},bytes=-1", self.rng.below(20)),
            2 => format!("count=-1,bytes={}", self.rng.below(25)),
            _ => format!("count=-1,byteHardLimit={}", self.rng.below(25)),
        };
        ClientRequest::Multi(vec![
            part(quota.clone(), ""),
            part(format!("{quota}/zookeeper_limits"), &limits),
            part(format!("{quota}/zookeeper_stats"), "count=0,bytes=0"),
        ])
    }

    fn expiring(&mut self) -> Vec<ClientRequest> {
        let parent = format!("/expiring{}", self.rng.below(6));
        let child = format!("{parent}/c");
        let data = self.data();
        match self.rng.below(8) {
            0 | 1 => vec![create(parent, CreateMode::Container, data)],
            2 => {
                let ttl_ms = i64::try_from(self.rng.log_uniform(100, 20_000)).expect("small");
                vec![create(parent, CreateMode::Ttl(ttl_ms), data)]
            }
            3 => {
                let mode = CreateMode::TtlSequential(1_000);
                let path = "/expiring-".to_owned();
                vec![create(path, mode, data)]
            }
            4 => vec![persistent(child.clone()), delete(child, None)],
            5 => vec![ClientRequest::SetData {
                path: parent,
                data,
                version: None,
            }],
            6 => vec![delete(child, None)],
            _ => vec![get_data(parent, Some(Watcher::Own))],
        }
    }

    fn watching(&mut self) -> Vec<ClientRequest> {
        let path = self.path();
        let kind = self.rng.pick(&[
            WatcherType::Children,
            WatcherType::Data,
            WatcherType::Any,
            WatcherType::Persistent,
            WatcherType::PersistentRecursive,
        ]);
        match self.rng.below(6) {
            0 | 1 => {
                let mode = if self.rng.percent(50) {
                    AddWatchMode::Persistent
                } else {
                    AddWatchMode::PersistentRecursive
                };
                let watcher = Watcher::Own;
                let add = ClientRequest::AddWatch {
                    path,
                    mode,
                    watcher,
                };
                vec![add]
            }
            2 => vec![self.read(Some(Watcher::Own))],
            3 => vec![ClientRequest::CheckWatches { path, kind }],
            _ => vec![ClientRequest::RemoveWatches { path, kind }],
        }
    }

    fn subscription(&mut self) -> Vec<ClientRequest> {
        let path = "/topic".to_owned();
        if self.rng.percent(20) {
            let mode = self
                .rng
                .pick(&[AddWatchMode::Persistent, AddWatchMode::PersistentRecursive]);
            return vec![
                persistent(&path),
                ClientRequest::AddWatch {
                    path,
                    mode,
                    watcher: Watcher::Own,
                },
            ];
        }
        let publish = |nth| {
            let path = format!("{path}/m{nth}");
            [
                MultiOp::Create(node(path.clone(), CreateMode::Persistent, None)),
                MultiOp::Delete {
                    path,
                    version: None,
                },
            ]
        };
        vec![ClientRequest::Multi(
            (0..self.rng.range(1, 2)).flat_map(publish).collect(),
        )]
    }

    pub(super) fn inspection(&mut self) -> Vec<ClientRequest> {
        match self.rng.below(6) {
            0 => vec![ClientRequest::WhoAmI],
            1 => {
                let prefix = if self.rng.percent(50) {
                    "/".to_owned()
                } else {
                    self.top_level_path()
                };
                vec![ClientRequest::GetEphemerals { prefix }]
            }
            2 => {
                let path = if self.rng.percent(50) {
                    "/".to_owned()
                } else {
                    self.top_level_path()
                };
                vec![ClientRequest::GetAllChildrenNumber { path }]
            }
            3 => vec![ClientRequest::GetAcl { path: self.path() }],
            _ => {
                let parts = self.rng.range(1, 5);
                let part = |_| {
                    let path = self.path();
                    if self.rng.percent(50) {
                        MultiReadOp::GetData { path }
                    } else {
                        MultiReadOp::GetChildren { path }
                    }
                };
                vec![ClientRequest::MultiRead((0..parts).map(part).collect())]
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{Known, next};
    use sim_environment::Rng;
    use sim_script::draws::Stream;
    use sim_script::script::Ask;
    use sim_script::settings::patterns::Patterns;
    use std::collections::BTreeSet;

    fn weights(known: Vec<Pattern>) -> sim_script::settings::WorkWeights {
        sim_script::settings::WorkWeights {
            recipes: Patterns {
                percent: 100,
                known,
            },
            ..sim_script::settings::Settings::default().work
        }
    }

    fn requests(pattern: Pattern) -> Vec<ClientRequest> {
        let rng = &mut Rng::new(1, Stream::Workload, 0);
        let weights = weights(vec![pattern]);
        let mut requests = Vec::new();
        for count in 0..500 {
            for ask in next(rng, &weights, &Known::default(), 3, count) {
                match ask {
                    Ask::Request(request) => requests.push(request),
                    Ask::Close | Ask::Auth(_) => panic!("a pattern has only requests"),
                }
            }
        }
        requests
    }

    #[test]
    fn every_recipe_asks_for_something_and_data_names_its_writer() {
        for pattern in Pattern::ALL {
            let requests = requests(pattern);
            assert!(requests.len() >= 500, "{pattern:?}");
            let data = requests.iter().filter_map(|request| {
                if let ClientRequest::Create(create) = request {
                    return create.data.as_deref();
                }
                if let ClientRequest::SetData { data, .. } = request {
                    return data.as_deref();
                }
                None
            });
            for data in data.filter(|data| !data.is_empty()) {
                assert!(data.starts_with(b"c4."), "{pattern:?}: {data:?}");
            }
        }
    }

    #[test]
    fn keys_are_half_hot_and_half_one_of_thousands() {
        let paths = requests(Pattern::Register);
        let paths: Vec<&str> = paths
            .iter()
            .filter_map(|request| {
                if let ClientRequest::GetData { path, .. } = request {
                    return Some(path.as_str());
                }
                None
            })
            .collect();
        let is_hot = |path: &&&str| ["/r0", "/r1", "/r2", "/r3"].contains(*path);
        let hot = paths.iter().filter(is_hot).count();
        assert!((200..300).contains(&hot), "{hot}");
        assert!(paths.iter().collect::<BTreeSet<_>>().len() > 200);
    }
}
