//! The clients of a run, and their requests. There are few keys, so that clients conflict, and each
//! value names its writer.

mod actor;
mod aimed;
pub(crate) mod client;
mod contention;
mod failing;
mod holders;
pub(crate) mod hostile;
mod known;
pub(crate) mod load;
pub(crate) mod misbehaving;
mod monitor;
mod patterns;
pub(crate) mod probe;
pub(crate) mod raw;
pub(crate) mod recipe_client;
pub(crate) mod recipe_workload;

pub(crate) use self::actor::Workload;
pub(crate) use self::known::Known;
use crate::event::Aim;
use crate::nemesis::weighted_index;
use client_core::{AddWatchMode, ClientRequest, Create, CreateMode, CreateReply, MultiOp, Watcher};
use sim_environment::Rng;
use sim_script::script::Ask;
use sim_script::settings::WorkWeights;
use zk_types::{Acl, Perms};

/// Draws a client's next requests. Written data is tagged with `client` and `count`, its operation
/// number.
pub(crate) fn next(
    rng: &mut Rng,
    weights: &WorkWeights,
    known: &Known,
    client: usize,
    count: u64,
) -> Vec<Ask> {
    let mut draw = Draw {
        rng,
        weights,
        known,
        tag: format!("c{}.{count}", client + 1),
        target: None,
    };
    if draw.rng.percent(weights.recipes.percent) {
        return draw.pattern().into_iter().map(Ask::Request).collect();
    }
    let table = [
        weights.create,
        weights.delete,
        weights.set,
        weights.sequential,
        weights.ephemeral,
        weights.multi,
        weights.read,
        weights.watch,
        weights.sync,
        weights.close,
        weights.failing,
    ];
    let chosen = weighted_index(draw.rng, &table.map(u64::from));
    let requests = match chosen {
        0 => vec![ClientRequest::Create(draw.create(CreateMode::Persistent))],
        1 => vec![draw.delete()],
        2 => vec![draw.set()],
        3 => vec![ClientRequest::Create(draw.sequential())],
        4 => vec![ClientRequest::Create(draw.ephemeral())],
        5 => vec![draw.multi()],
        6 if draw.rng.percent(30) => draw.inspection(),
        6 => vec![draw.read(None)],
        7 => vec![draw.watch()],
        8 => vec![
            ClientRequest::Sync {
                path: "/".to_owned(),
            },
            draw.read(None),
        ],
        9 => return vec![Ask::Close],
        _ => return draw.writes_around_a_failure(),
    };
    requests.into_iter().map(Ask::Request).collect()
}

/// As [`next`], for one znode and its child.
pub(crate) fn aimed(
    rng: &mut Rng,
    weights: &WorkWeights,
    known: &Known,
    client: usize,
    count: u64,
    (aim, path): (Aim, &str),
) -> Vec<Ask> {
    let mut draw = Draw {
        rng,
        weights,
        known,
        tag: format!("c{}.{count}", client + 1),
        target: Some(path),
    };
    draw.aimed(aim)
}

/// A sync, a read and a write, which show whether a server has a stale state or has lost a write.
/// The write comes first in half of the cases, because a request that hangs holds up the others.
pub(crate) fn witness(rng: &mut Rng, client: usize, count: u64) -> Vec<Ask> {
    let (path, tag) = ("/witness".to_owned(), format!("c{}.{count}", client + 1));
    let mut requests = [
        ClientRequest::Sync { path: path.clone() },
        patterns::get_data(path.clone(), None),
        patterns::persistent(&path),
        ClientRequest::SetData {
            path,
            data: Some(tag.into_bytes()),
            version: None,
        },
    ];
    requests.rotate_left(rng.pick(&[0, 2]));
    requests.map(Ask::Request).into()
}

struct Draw<'d> {
    rng: &'d mut Rng,
    weights: &'d WorkWeights,
    known: &'d Known,
    tag: String,
    /// Takes the place of the hot paths.
    target: Option<&'d str>,
}

impl Draw<'_> {
    fn top_level_path(&mut self) -> String {
        if let Some(path) = self.target {
            return path.to_owned();
        }
        let index = self.rng.index(self.weights.paths);
        let is_padded = index > 0 && index + 1 == self.weights.paths;
        let padding = usize::from(is_padded) * self.weights.name_padding;
        format!("/k{index}{:x<padding$}", "")
    }

    fn path(&mut self) -> String {
        let parent = self.top_level_path();
        match self.rng.below(10) {
            0..6 => parent,
            6..9 => format!("{parent}/c{}", self.rng.below(4)),
            _ => format!("{parent}/e{}", self.rng.below(3)),
        }
    }

    /// Whether the next write raises a counter of the root that is about to overflow.
    fn targets_root(&mut self) -> bool {
        self.weights.root_age != 0 && self.rng.percent(50)
    }

    fn data(&mut self) -> Option<Vec<u8>> {
        match self.rng.below(20) {
            0 => None,
            1 => Some(Vec::new()),
            drawn if drawn < 2 + self.weights.long => {
                let repeats_max = if self.weights.has_large_values {
                    4_000
                } else {
                    400
                };
                Some(
                    self.tag
                        .repeat(self.rng.index(repeats_max) + 1)
                        .into_bytes(),
                )
            }
            _ => Some(self.tag.clone().into_bytes()),
        }
    }

    fn version(&mut self, path: &str) -> Option<i32> {
        match self.rng.below(10) {
            0..5 => None,
            5..9 => self.known.version(path),
            _ => Some(i32::try_from(self.rng.below(4)).expect("small")),
        }
    }

    fn node(&mut self, path: String, mode: CreateMode) -> Create {
        let reply = if self.rng.percent(50) {
            CreateReply::Path
        } else {
            CreateReply::PathAndStat
        };
        Create {
            path,
            data: self.data(),
            acl: vec![Acl::world(Perms::ALL)],
            mode,
            reply,
        }
    }

    fn create(&mut self, mode: CreateMode) -> Create {
        let path = self.path();
        self.node(path, mode)
    }

    fn sequential(&mut self) -> Create {
        let path = if self.targets_root() {
            "/q-".to_owned()
        } else {
            format!("{}/q-", self.top_level_path())
        };
        let mode = if self.rng.percent(50) {
            CreateMode::PersistentSequential
        } else {
            CreateMode::EphemeralSequential
        };
        self.node(path, mode)
    }

    fn ephemeral(&mut self) -> Create {
        let path = format!("{}/e{}", self.top_level_path(), self.rng.below(3));
        self.node(path, CreateMode::Ephemeral)
    }

    fn delete(&mut self) -> ClientRequest {
        let path = self.path();
        ClientRequest::Delete {
            version: self.version(&path),
            path,
        }
    }

    fn set(&mut self) -> ClientRequest {
        let path = if self.targets_root() {
            "/".to_owned()
        } else {
            self.path()
        };
        ClientRequest::SetData {
            version: self.version(&path),
            data: self.data(),
            path,
        }
    }

    fn read(&mut self, watch: Option<Watcher>) -> ClientRequest {
        let path = self.path();
        match self.rng.below(3) {
            0 => ClientRequest::Exists { path, watch },
            1 => ClientRequest::GetData { path, watch },
            _ => {
                let path = if self.rng.percent(10) {
                    "/".to_owned()
                } else {
                    path
                };
                ClientRequest::GetChildren { path, watch }
            }
        }
    }

    fn watch(&mut self) -> ClientRequest {
        if self.rng.percent(85) {
            return self.read(Some(Watcher::Own));
        }
        let mode = if self.rng.percent(50) {
            AddWatchMode::Persistent
        } else {
            AddWatchMode::PersistentRecursive
        };
        let path = match self.rng.below(10) {
            0 => "/".to_owned(),
            _ => self.path(),
        };
        ClientRequest::AddWatch {
            path,
            mode,
            watcher: Watcher::Own,
        }
    }

    fn multi(&mut self) -> ClientRequest {
        let parts = self.rng.range(1, 4);
        ClientRequest::Multi((0..parts).map(|_| self.part()).collect())
    }

    fn part(&mut self) -> MultiOp {
        let path = self.path();
        match self.rng.below(6) {
            0 => MultiOp::Check {
                version: self.version(&path),
                path,
            },
            1 => MultiOp::Create(self.sequential()),
            2 | 3 => MultiOp::Create(self.node(path, CreateMode::Persistent)),
            4 => MultiOp::SetData {
                version: self.version(&path),
                data: self.data(),
                path,
            },
            _ => MultiOp::Delete {
                version: self.version(&path),
                path,
            },
        }
    }
}
