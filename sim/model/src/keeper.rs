//! Decodes and models the requests that ClickHouse Keeper adds to the protocol. See
//! `docs/formats/client-extensions.md`.

use crate::acl::{Caller, perms};
use crate::bytes::{Bytes, Malformed};
use crate::model::{Node, code};
use crate::wire::{Request, WireStat, opcode, stat};
use smol_str::SmolStr;

/// A condition on a node. Alone it is a read; in a multi it guards the writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guard {
    pub path: SmolStr,
    version: i32,
    /// The Stat that the node must have; `None` if the node must not exist.
    stat: Option<WireStat>,
}

impl Guard {
    pub fn read(opcode: i32, bytes: &mut Bytes<'_>) -> Result<Guard, Malformed> {
        Ok(Guard {
            path: bytes.text()?,
            version: bytes.int()?,
            stat: (opcode == opcode::CHECK_STAT)
                .then(|| stat(bytes))
                .transpose()?,
        })
    }

    pub fn opcode(&self) -> i32 {
        if self.stat.is_some() {
            opcode::CHECK_STAT
        } else {
            opcode::CHECK_NOT_EXISTS
        }
    }

    pub fn check(&self, node: Option<&Node>, caller: &Caller) -> Result<(), i32> {
        let Some(node) = node else {
            return self.stat.map_or(Ok(()), |_| Err(code::NO_NODE));
        };
        node.allows(perms::READ, caller)?;
        let has_version = self.version == -1 || self.version == node.version;
        let matches = |wanted: &WireStat| {
            let mut pairs = wanted.fields().into_iter().zip(node.stat().fields());
            pairs.all(|(wanted, actual)| wanted == -1 || wanted == actual)
        };
        match &self.stat {
            None if has_version => Err(code::NODE_EXISTS),
            Some(wanted) if !has_version || !matches(wanted) => Err(code::BAD_VERSION),
            None | Some(_) => Ok(()),
        }
    }

    pub fn words(&self) -> String {
        let name = self.stat.map_or("checkNotExists", |_| "checkStat");
        format!("{name} {} version {}", self.path, self.version)
    }
}

/// The zxids and times that a leader may have given to a write that it refused after the
/// transaction `after`. They are recorded nowhere, and matter only if a `checkStat` follows a
/// change in the same multi. So it is enough to try the values that the guards name, and one that
/// they do not.
pub fn possible_stamps(request: &Request, after: u64) -> Vec<(u64, i64)> {
    let (mut zxids, mut times) = (vec![u64::MAX], vec![0]);
    if let Request::Multi(parts) = request {
        for part in parts {
            if let Request::Keeper(write) = part
                && let KeeperWrite::Guard(guard) = &**write
                && let Some(stat) = &guard.stat
            {
                zxids.extend([stat.czxid, stat.mzxid, stat.pzxid]);
                times.extend([stat.ctime, stat.mtime]);
            }
        }
    }
    zxids.retain(|zxid| *zxid > after);
    let with_times = |zxid| times.iter().map(move |time| (zxid, *time));
    zxids.into_iter().flat_map(with_times).collect()
}

/// A write of Keeper, other than a creation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeeperWrite {
    Guard(Guard),
    TryDelete { path: SmolStr, version: i32 },
    DeleteRecursive { path: SmolStr, nodes_max: i32 },
}

impl KeeperWrite {
    pub fn read(opcode: i32, bytes: &mut Bytes<'_>) -> Result<KeeperWrite, Malformed> {
        Ok(match opcode {
            opcode::REMOVE_RECURSIVE => KeeperWrite::DeleteRecursive {
                path: bytes.text()?,
                nodes_max: bytes.int()?,
            },
            opcode::TRY_REMOVE => KeeperWrite::TryDelete {
                path: bytes.text()?,
                version: bytes.int()?,
            },
            _ => KeeperWrite::Guard(Guard::read(opcode, bytes)?),
        })
    }

    pub fn opcode(&self) -> i32 {
        match self {
            KeeperWrite::Guard(guard) => guard.opcode(),
            KeeperWrite::DeleteRecursive { .. } => opcode::REMOVE_RECURSIVE,
            KeeperWrite::TryDelete { .. } => opcode::TRY_REMOVE,
        }
    }

    pub fn words(&self) -> String {
        match self {
            KeeperWrite::Guard(guard) => guard.words(),
            KeeperWrite::TryDelete { path, version } => {
                format!("tryRemove {path} version {version}")
            }
            KeeperWrite::DeleteRecursive { path, nodes_max } => {
                format!("removeRecursive {path} limit {nodes_max}")
            }
        }
    }
}

/// A filtered list of children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct List {
    pub path: SmolStr,
    pub watch: bool,
    /// 0 for all children, 1 for persistent ones, 2 for ephemeral ones.
    pub filter: u8,
    /// Whether to return the children's Stats, and their data; `None` for the opcode without these
    /// fields.
    pub details: Option<(bool, bool)>,
}

impl List {
    pub fn read(opcode: i32, bytes: &mut Bytes<'_>) -> Result<List, Malformed> {
        Ok(List {
            path: bytes.text()?,
            watch: bytes.byte()? != 0,
            filter: bytes.byte()?,
            details: match opcode {
                opcode::FILTERED_LIST_WITH_DETAILS => {
                    Some((bytes.byte()? != 0, bytes.byte()? != 0))
                }
                _ => None,
            },
        })
    }
}
