//! ClickHouse Keeper's read operations, and the virtual znodes that advertise extensions.
//!
//! Source: `docs/formats/client-extensions.md`.

use super::budget::{Budget, READ_BYTES_MAX, STAT_BYTES};
use super::{ReadResult, Reads, required};
use alloc::borrow::Cow;
use alloc::string::ToString;
use alloc::vec::Vec;
use watch::Table;
use zk_proto::{
    ChildrenDetails, KeeperRead, KeeperResult, ListFilter, OpCode, OpResult, Xid, reply,
};
use zk_types::{CreateCall, ErrorCode, Op, RawPath, SessionId, Stat, WallTime, Zxid};

/// The data of a znode that can be read, but is not in the tree and appears in no listing.
#[derive(Clone)]
pub(crate) struct VirtualNode(pub(crate) Cow<'static, [u8]>);

/// The extensions that a client has enabled by reading their virtual znodes. Other extensions'
/// opcodes are unknown, as in Apache.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Extensions {
    /// ClickHouse Keeper's extensions.
    pub(crate) keeper: bool,
    /// Vivarium's own extensions.
    features: bool,
}

impl Extensions {
    /// Records that the client has read the virtual znode at `path`.
    pub(crate) fn on_read(&mut self, path: &str) {
        self.keeper |= path.starts_with("/keeper/");
        self.features |= path.starts_with("/vivarium/");
    }

    /// Whether the operation is standard, or belongs to an enabled extension. ClickHouse Keeper's
    /// opcodes begin at 500, and Vivarium's at 2260.
    pub(crate) fn allows(self, op: OpCode) -> bool {
        match op.code() {
            ..500 => true,
            500..2260 => self.keeper,
            2260.. => self.features,
        }
    }

    /// Whether all operations in a write are standard or enabled.
    pub(crate) fn allows_write(self, op: &Op<'_>) -> bool {
        match op {
            Op::Multi(parts) => parts.iter().all(|part| self.allows_write(part)),
            Op::Create(create) => self.keeper || create.call != CreateCall::IfNotExists,
            Op::Keeper(_) => self.keeper,
            Op::Delete { .. }
            | Op::DeleteContainer { .. }
            | Op::SetData { .. }
            | Op::SetAcl { .. }
            | Op::Check { .. }
            | Op::CreateSession { .. }
            | Op::CloseSession => true,
        }
    }
}

/// The virtual znode at exactly `path`. Its parents do not appear to exist: a client that saw one
/// would not create it, and then could not create children under it.
fn virtual_node(path: &str, frame_bytes_max: usize) -> Option<VirtualNode> {
    let data: &'static [u8] = match path {
        "/keeper/api_version" => API_VERSION,
        "/keeper/feature_flags" => &FEATURE_FLAGS,
        "/keeper/max_request_size" => {
            let bytes_max = frame_bytes_max.max(READ_BYTES_MAX);
            return Some(VirtualNode(Cow::Owned(bytes_max.to_string().into())));
        }
        "/vivarium/features" => FEATURES,
        _ => return None,
    };
    Some(VirtualNode(Cow::Borrowed(data)))
}

/// For clients that predate the feature flags. Version 3 has filtered lists, multi-read and
/// check-not-exists.
const API_VERSION: &[u8] = b"3";

/// Vivarium's own features, one per line; see `docs/formats/client-extensions.md`.
const FEATURES: &[u8] = b"children-pages\n";

/// A bit for each feature, the first one the highest of the first byte: filtered list, multi-read,
/// check not exists, create if not exists, remove recursive, watches in a multi-read, check stat,
/// persistent watches; create with stat, try remove, list with stat and data, list recursive, TTL
/// nodes, containers, the longest request, list with options (not implemented).
const FEATURE_FLAGS: [u8; 2] = [0b1111_1111, 0b1111_1110];

impl VirtualNode {
    pub(crate) fn stat(&self) -> Stat {
        Stat {
            czxid: Zxid::ZERO,
            mzxid: Zxid::ZERO,
            ctime: WallTime(0),
            mtime: WallTime(0),
            version: 0,
            cversion: 0,
            aversion: 0,
            ephemeral_owner: SessionId::NONE,
            data_length: i32::try_from(self.0.len()).unwrap_or(i32::MAX),
            num_children: 0,
            pzxid: Zxid::ZERO,
        }
    }
}

/// What a list has for each child, besides its name.
#[derive(Clone, Copy)]
struct Extras {
    stats: bool,
    data: bool,
}

const NAMES_ONLY: Extras = Extras {
    stats: false,
    data: false,
};

impl<'t> Reads<'_, 't> {
    /// The virtual znode at `path`. Keeper's extensions are hidden during a migration, because
    /// Apache's leader would reject their writes.
    pub(super) fn virtual_node(&self, path: &str) -> Option<VirtualNode> {
        let is_visible = !self.is_migrating || !path.starts_with("/keeper/");
        virtual_node(path, self.frame_bytes_max).filter(|_| is_visible)
    }

    pub(crate) fn keeper(
        &mut self,
        xid: Xid,
        read: &KeeperRead<'_>,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        match read {
            KeeperRead::List {
                path,
                watch,
                filter,
            } => {
                let details = self.list_with_own_budget(path, *filter, NAMES_ONLY)?;
                self.watch_children(path, *watch);
                reply::names_stat(out, xid, self.applied, details.names, &details.stat);
            }
            &KeeperRead::ListWithStatsAndData {
                ref path,
                watch,
                filter,
                stats,
                data,
            } => {
                let details = self.list_with_own_budget(path, filter, Extras { stats, data })?;
                self.watch_children(path, watch);
                reply::details(out, xid, self.applied, &details);
            }
            KeeperRead::ListRecursive { .. } => unreachable!("`list_descendants` handles this"),
            KeeperRead::CheckNotExists { path, version } => {
                self.check_not_exists(required(path)?, *version)?;
                reply::void(out, xid, self.applied);
            }
            KeeperRead::CheckStat {
                path,
                version,
                stat,
            } => {
                self.check_stat(required(path)?, *version, stat)?;
                reply::void(out, xid, self.applied);
            }
        }
        Ok(())
    }

    fn list_with_own_budget(
        &mut self,
        path: &RawPath<'_>,
        filter: ListFilter,
        extras: Extras,
    ) -> Result<ChildrenDetails<'t>, ErrorCode> {
        let mut budget = Budget::of_list(extras.stats || extras.data);
        let details = self.list(path, filter, extras, &mut budget);
        self.visited_nodes += budget.visited();
        self.exceeded_limit = budget.exceeded();
        details
    }

    /// A list in a `multiRead`.
    pub(crate) fn keeper_part(
        &self,
        read: &KeeperRead<'_>,
        budget: &mut Budget,
    ) -> Result<OpResult<'t>, ErrorCode> {
        match read {
            KeeperRead::List { path, filter, .. } => {
                let details = self.list(path, *filter, NAMES_ONLY, budget)?;
                Ok(OpResult::GetChildren2 {
                    children: details.names,
                    stat: details.stat,
                })
            }
            &KeeperRead::ListWithStatsAndData {
                ref path,
                filter,
                stats,
                data,
                ..
            } => {
                let details = self.list(path, filter, Extras { stats, data }, budget)?;
                let result = KeeperResult::ListWithStatsAndData(details);
                Ok(OpResult::Keeper(result))
            }
            KeeperRead::ListRecursive { path, paths_max } => {
                let visits_max = budget.visits_left();
                let mut children = Vec::new();
                let mut walk = self.tree.begin_walk(required(path)?, self.identities)?;
                let paths_max = usize::try_from(*paths_max).unwrap_or(usize::MAX);
                let mut each = |path: &str| {
                    let is_listed =
                        children.len() < paths_max && budget.add_bytes(path.len() + 4).is_ok();
                    if is_listed {
                        children.push(Cow::Owned(path.to_string()));
                    }
                    is_listed
                };
                let tree = self.tree;
                let visits = tree.go_on_walking(&mut walk, self.identities, visits_max, &mut each);
                budget.visit_all(visits, !walk.is_over())?;
                Ok(OpResult::GetChildren { children })
            }
            KeeperRead::CheckNotExists { .. } | KeeperRead::CheckStat { .. } => {
                unreachable!("none of these is a list")
            }
        }
    }

    /// Lists children. Stats, data and filters need READ on every listed child, or the whole
    /// request fails.
    fn list(
        &self,
        path: &RawPath<'_>,
        filter: ListFilter,
        extras: Extras,
        budget: &mut Budget,
    ) -> Result<ChildrenDetails<'t>, ErrorCode> {
        let path = required(path)?;
        let (children, stat) = self.tree.children_in_full(path, self.identities)?;
        let mut reader = self.tree.reader(self.identities);
        let has_details = extras.stats || extras.data || filter != ListFilter::All;
        let mut details: ChildrenDetails<'t> = ChildrenDetails {
            names: Vec::new(),
            stat,
            stats: Vec::new(),
            data: Vec::new(),
        };
        for child in children {
            budget.visit()?;
            let is_listed = match filter {
                ListFilter::All => true,
                ListFilter::Persistent => !child.is_ephemeral(),
                ListFilter::Ephemeral => child.is_ephemeral(),
            };
            if !is_listed {
                continue;
            }
            if has_details && !reader.may_read(child) {
                return Err(ErrorCode::NoAuth);
            }
            budget.add_bytes(child.name().len() + 4)?;
            details.names.push(Cow::Borrowed(child.name()));
            if extras.stats {
                budget.add_bytes(STAT_BYTES)?;
                details.stats.push(child.stat());
            }
            if extras.data {
                budget.add_bytes(child.data().map_or(0, |data| data.len()) + 4)?;
                let data = child.data().map(|data| Cow::Borrowed(&**data));
                details.data.push(data);
            }
        }
        Ok(details)
    }

    fn watch_children(&mut self, path: &RawPath<'_>, watch: bool) {
        if let Some(path) = path.as_deref().filter(|_| watch) {
            self.watch(Table::Child, path);
        }
    }

    fn check_not_exists(&self, path: &str, version: i32) -> ReadResult {
        match self.tree.exists(path, self.identities) {
            Ok(stat) if version == -1 || version == stat.version => Err(ErrorCode::NodeExists),
            Ok(_) | Err(ErrorCode::NoNode) => Ok(()),
            Err(code) => Err(code),
        }
    }

    fn check_stat(&self, path: &str, version: i32, expected: &Stat) -> ReadResult {
        let stat = self.tree.exists(path, self.identities)?;
        ((version == -1 || version == stat.version) && stat.is(expected))
            .ok_or(ErrorCode::BadVersion)
    }
}
