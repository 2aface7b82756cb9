//! Pipelined writes with a multi among them that fails halfway. The leader must undo the multi's
//! first parts, and nothing of the pending writes before it. The requests after it depend on both.

use super::Draw;
use super::patterns::{delete, get_children, node, persistent};
use client_core::{ClientRequest, CreateMode, MultiOp};
use sim_script::script::Ask;
use sim_script::settings::patterns::Pattern;
use zk_types::{Acl, Perms};

/// The znodes that the requests so far leave below a contended parent, unless another client
/// interferes.
#[derive(Clone)]
struct Expected {
    parent: String,
    /// Parents come before their children.
    znodes: Vec<Znode>,
    created: usize,
}

#[derive(Clone)]
struct Znode {
    path: String,
    version: i32,
    is_ephemeral: bool,
}

impl Expected {
    fn has_children(&self, path: &str) -> bool {
        let prefix = format!("{path}/");
        self.znodes.iter().any(|it| it.path.starts_with(&prefix))
    }
}

impl Draw<'_> {
    pub(super) fn writes_around_a_failure(&mut self) -> Vec<Ask> {
        let mut expected = Expected {
            parent: self.top_level_path(),
            znodes: Vec::new(),
            created: 0,
        };
        let mut requests = vec![persistent(&expected.parent)];
        if self.weights.recipes.known.contains(&Pattern::Quota) && self.rng.percent(30) {
            requests.push(self.quota_of(&expected.parent));
        }
        let count = self.rng.range(1, 3);
        requests.extend(self.valid_writes(count, &mut expected));
        requests.push(self.failing_multi(expected.clone()));
        // These reuse the names and versions that the multi must have given back.
        let count = self.rng.below(3);
        requests.extend(self.valid_writes(count, &mut expected));

        let closes = self.weights.close > 0 && self.rng.percent(40);
        if !closes {
            requests.push(get_children(expected.parent, None));
        }
        let left = expected.znodes.into_iter().rev();
        let left = left.filter(|it| !(closes && it.is_ephemeral));
        let deletions = left.map(|it| delete(it.path, Some(it.version)));
        let requests = requests.into_iter().chain(deletions).map(Ask::Request);
        requests.chain(closes.then_some(Ask::Close)).collect()
    }

    /// Separate requests, or one multi.
    fn valid_writes(&mut self, count: u64, expected: &mut Expected) -> Vec<ClientRequest> {
        let parts: Vec<MultiOp> = (0..count).map(|_| self.valid_part(expected)).collect();
        if count > 0 && self.rng.percent(40) {
            return vec![ClientRequest::Multi(parts)];
        }
        parts.into_iter().map(single_request).collect()
    }

    fn failing_multi(&mut self, mut expected: Expected) -> ClientRequest {
        let before = self.rng.range(1, 4);
        let mut parts: Vec<MultiOp> = (0..before)
            .map(|_| self.valid_part(&mut expected))
            .collect();
        parts.push(self.invalid_part(&expected));
        if self.rng.percent(40) {
            parts.push(self.valid_part(&mut expected));
        }
        ClientRequest::Multi(parts)
    }

    fn valid_part(&mut self, expected: &mut Expected) -> MultiOp {
        if expected.znodes.is_empty() || self.rng.percent(55) {
            return self.valid_create(expected);
        }
        let index = self.rng.index(expected.znodes.len());
        let Znode { path, version, .. } = expected.znodes[index].clone();
        let version = Some(version);
        match self.rng.below(5) {
            0 => MultiOp::Check { path, version },
            1 | 2 if !expected.has_children(&path) => {
                expected.znodes.remove(index);
                MultiOp::Delete { path, version }
            }
            _ => {
                expected.znodes[index].version += 1;
                MultiOp::SetData {
                    path,
                    data: self.data(),
                    version,
                }
            }
        }
    }

    fn valid_create(&mut self, expected: &mut Expected) -> MultiOp {
        let mode = self.rng.pick(&[
            CreateMode::Persistent,
            CreateMode::Persistent,
            CreateMode::Ephemeral,
            CreateMode::Ephemeral,
            CreateMode::PersistentSequential,
            CreateMode::EphemeralSequential,
        ]);
        let own = expected.znodes.iter().rfind(|it| !it.is_ephemeral);
        let own = own.filter(|_| !mode.is_sequential() && self.rng.percent(30));
        let parent = own.map_or(&expected.parent, |it| &it.path);
        let path = format!("{parent}/{}-{}", self.tag, expected.created);
        expected.created += 1;
        if !mode.is_sequential() {
            expected.znodes.push(Znode {
                path: path.clone(),
                version: 0,
                is_ephemeral: mode == CreateMode::Ephemeral,
            });
        }
        let mut create = self.node(path, mode);
        if self.rng.percent(15) {
            // The leader also counts the users of each ACL.
            let perms = Perms::READ | Perms::WRITE | Perms::CREATE | Perms::DELETE;
            create.acl = vec![Acl::world(perms)];
        }
        MultiOp::Create(create)
    }

    fn invalid_part(&mut self, expected: &Expected) -> MultiOp {
        let create = |path| MultiOp::Create(node(path, CreateMode::Persistent, None));
        let missing = format!("{}/missing", expected.parent);
        let (path, version) = (missing.clone(), None);
        if expected.znodes.is_empty() {
            return MultiOp::Check { path, version };
        }
        let znode = expected.znodes[self.rng.index(expected.znodes.len())].clone();
        match self.rng.below(7) {
            0 => MultiOp::Check { path, version },
            1 => MultiOp::Delete { path, version },
            2 => create(znode.path),
            3 if znode.is_ephemeral => create(format!("{}/child", znode.path)),
            3 | 4 => create(format!("{missing}/child")),
            // The parent is not empty.
            5 => MultiOp::Delete {
                path: expected.parent.clone(),
                version,
            },
            _ => MultiOp::SetData {
                path: znode.path,
                data: self.data(),
                version: Some(znode.version + 1),
            },
        }
    }
}

pub(super) fn single_request(part: MultiOp) -> ClientRequest {
    match part {
        MultiOp::Create(create) => ClientRequest::Create(create),
        MultiOp::Delete { path, version } => delete(path, version),
        MultiOp::SetData {
            path,
            data,
            version,
        } => ClientRequest::SetData {
            path,
            data,
            version,
        },
        check @ MultiOp::Check { .. } => ClientRequest::Multi(vec![check]),
    }
}
