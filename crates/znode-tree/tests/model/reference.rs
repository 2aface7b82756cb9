//! A simple reference model of ZooKeeper's tree, written from the documentation.

use super::limits::{Usage, data_bytes, length};
use crate::WriteOutcome;
use std::collections::{BTreeMap, BTreeSet};
use zk_types::{
    Acl, CreateCall, CreateOp, ErrorCode, Identity, KeeperOp, NodeKind, Op, Perms, RawAcl,
    SessionId, Stat, WallTime, ZnodePath, Zxid,
};
use znode_tree::Refusal;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelNode {
    pub data: Option<Vec<u8>>,
    pub acl: Vec<Acl>,
    pub kind: NodeKind,
    pub creations: i32,
    pub version: i32,
    pub aversion: i32,
    pub czxid: Zxid,
    pub mzxid: Zxid,
    pub pzxid: Zxid,
    pub ctime: WallTime,
    pub mtime: WallTime,
}

#[derive(Clone, Debug)]
pub struct Model {
    pub nodes: BTreeMap<String, ModelNode>,
    pub closed: BTreeSet<SessionId>,
    /// The hard limits of each enforced quota.
    pub quotas: BTreeMap<&'static str, Usage>,
    /// The bytes that are left below the memory limit before the next request.
    pub memory_room: Option<i64>,
    /// Later transactions are still pending.
    pub applied: Zxid,
}

/// The sender, zxid and time of a request.
#[derive(Clone, Copy)]
pub struct RequestContext<'a> {
    pub session: SessionId,
    pub identities: &'a [Identity],
    pub zxid: Zxid,
    pub time: WallTime,
    pub in_multi: bool,
}

const BUILT_IN: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];

impl Model {
    pub fn new() -> Self {
        let node = |perms, aversion| ModelNode {
            data: Some(Vec::new()),
            acl: vec![Acl::world(perms)],
            kind: NodeKind::Persistent,
            creations: 0,
            version: 0,
            aversion,
            czxid: Zxid::ZERO,
            mzxid: Zxid::ZERO,
            pzxid: Zxid::ZERO,
            ctime: WallTime(0),
            mtime: WallTime(0),
        };
        let nodes = BUILT_IN.map(|path| match path {
            "/zookeeper/config" => (path.to_string(), node(Perms::READ, -1)),
            _ => (path.to_string(), node(Perms::ALL, 0)),
        });
        Model {
            nodes: nodes.into(),
            closed: BTreeSet::new(),
            quotas: BTreeMap::new(),
            memory_room: None,
            applied: Zxid(u64::MAX),
        }
    }

    pub fn request(
        &mut self,
        context: RequestContext<'_>,
        op: &Op<'_>,
    ) -> Result<WriteOutcome, Refusal> {
        let Op::Multi(ops) = op else {
            let before = self.memory_room.map(|_| self.clone());
            let reply = self.operation(context, op).map_err(Refusal::Error)?;
            if let Some(before) = before.filter(|before| self.exceeds_memory(before)) {
                *self = before;
                return Err(Refusal::Error(ErrorCode::QuotaExceeded));
            }
            return Ok(reply);
        };
        let is_undecodable = |op: &Op<'_>| match op {
            Op::Create(op) => op.call != CreateCall::Ttl && !(0..=4).contains(&op.flags),
            _ => false,
        };
        if ops.iter().any(is_undecodable) {
            return Err(Refusal::Error(ErrorCode::MarshallingError));
        }
        if ops.is_empty() {
            self.check_session(context).map_err(Refusal::Error)?;
        }
        let before = self.clone();
        let context = RequestContext {
            in_multi: true,
            ..context
        };
        let refusal = |index, code| {
            let mut codes = vec![None; index];
            codes.push(Some(code));
            codes.resize(ops.len(), Some(ErrorCode::RuntimeInconsistency));
            Err(Refusal::Multi(codes))
        };
        let (mut replies, mut first_too_large) = (Vec::new(), None);
        for (index, op) in ops.iter().enumerate() {
            match self.operation(context, op) {
                Ok(reply) => replies.push(reply),
                Err(code) => {
                    *self = before;
                    return refusal(index, code);
                }
            }
            if self.exceeds_memory(&before) {
                first_too_large.get_or_insert(index);
            }
        }
        if let Some(index) = first_too_large.filter(|_| self.exceeds_memory(&before)) {
            *self = before;
            return refusal(index, ErrorCode::QuotaExceeded);
        }
        Ok(WriteOutcome::Multi(replies))
    }

    pub fn operation(
        &mut self,
        context: RequestContext<'_>,
        op: &Op<'_>,
    ) -> Result<WriteOutcome, ErrorCode> {
        match op {
            Op::Create(op) => self.create(context, op),
            Op::Delete { path, version } => {
                let path = path.as_deref().unwrap();
                self.check_session(context)?;
                if !path.contains('/') || BUILT_IN.contains(&path) {
                    return Err(ErrorCode::BadArguments);
                }
                let parent = self.node(parent(path))?;
                check_permission(&parent.acl, Perms::DELETE, context)?;
                check_version(*version, self.node(path)?.version)?;
                self.remove_childless(context, path)
            }
            Op::DeleteContainer { path } => {
                let path = path.as_deref().unwrap();
                self.check_session(context)?;
                if context.session != SessionId::NONE {
                    check_permission(&self.node(parent(path))?.acl, Perms::DELETE, context)?;
                }
                self.check_reapable(path, context.time)?;
                self.remove_childless(context, path)
            }
            Op::SetData {
                path,
                data,
                version,
            } => {
                self.check_session(context)?;
                let path = validate_path(path.as_deref().unwrap())?;
                check_permission(&self.node(path)?.acl, Perms::WRITE, context)?;
                let growth = length(data.as_deref()) - data_bytes(self.node(path)?);
                self.check_quota(path, [0, growth])?;
                check_version(*version, self.node(path)?.version)?;
                let node = self.nodes.get_mut(path).unwrap();
                node.data = data.as_ref().map(|data| data.to_vec());
                node.version = node.version.wrapping_add(1);
                node.mzxid = context.zxid;
                node.mtime = context.time;
                Ok(WriteOutcome::Data(self.stat(path)))
            }
            Op::SetAcl { path, acl, version } => {
                self.check_session(context)?;
                let path = validate_path(path.as_deref().unwrap())?;
                let acl = fix_up_acl(acl.as_deref().unwrap(), context)?;
                check_permission(&self.node(path)?.acl, Perms::ADMIN, context)?;
                check_version(*version, self.node(path)?.aversion)?;
                let node = self.nodes.get_mut(path).unwrap();
                node.acl = acl;
                node.aversion += 1;
                Ok(WriteOutcome::Acl(self.stat(path)))
            }
            Op::Check { path, version } => {
                self.check_session(context)?;
                let path = validate_path(path.as_deref().unwrap())?;
                check_permission(&self.node(path)?.acl, Perms::READ, context)?;
                check_version(*version, self.node(path)?.version)?;
                Ok(WriteOutcome::Done)
            }
            Op::CloseSession => {
                let owned = |node: &ModelNode| node.kind == NodeKind::Ephemeral(context.session);
                let paths: Vec<String> = self
                    .nodes
                    .iter()
                    .filter(|(_, node)| owned(node))
                    .map(|(path, _)| path.clone())
                    .collect();
                for path in paths {
                    self.remove_childless(context, &path).unwrap();
                }
                self.closed.insert(context.session);
                Ok(WriteOutcome::Done)
            }
            Op::CreateSession { .. } => Ok(WriteOutcome::Done),
            Op::Keeper(op) => self.keeper(context, op),
            Op::Multi(_) => unreachable!(),
        }
    }

    pub fn check_reapable(&self, path: &str, now: WallTime) -> Result<(), ErrorCode> {
        let node = self.node(path)?;
        if !self.children(path).is_empty() {
            return Err(ErrorCode::NotEmpty);
        }
        match node.kind {
            // The reaper cannot have judged the age of a pending change.
            NodeKind::Container if node.creations > 0 || node.mzxid <= self.applied => Ok(()),
            NodeKind::Ttl(ttl) if now.0 - node.mtime.0 > ttl => Ok(()),
            _ => Err(ErrorCode::BadVersion),
        }
    }

    fn keeper(
        &mut self,
        context: RequestContext<'_>,
        op: &KeeperOp<'_>,
    ) -> Result<WriteOutcome, ErrorCode> {
        match op {
            KeeperOp::CheckNotExists { path, version } => {
                self.check_session(context)?;
                if let Ok(node) = self.node(validate_path(path.as_deref().unwrap())?) {
                    check_permission(&node.acl, Perms::READ, context)?;
                    if [-1, node.version].contains(version) {
                        return Err(ErrorCode::NodeExists);
                    }
                }
            }
            KeeperOp::CheckStat {
                path,
                version,
                stat,
            } => {
                self.check_session(context)?;
                let path = validate_path(path.as_deref().unwrap())?;
                check_permission(&self.node(path)?.acl, Perms::READ, context)?;
                check_version(*version, self.node(path)?.version)?;
                let own = self.stat(path);
                check_version(stat.cversion, own.cversion)?;
                check_version(stat.num_children, own.num_children)?;
                // The tests state either those two fields, or all of them.
                if stat.version != -1 && *stat != own {
                    return Err(ErrorCode::BadVersion);
                }
            }
            KeeperOp::TryDelete { path, version } => {
                let delete = Op::Delete {
                    path: path.clone(),
                    version: *version,
                };
                match self.operation(context, &delete) {
                    Ok(_) | Err(ErrorCode::NoNode | ErrorCode::BadVersion) => {}
                    Err(ErrorCode::NotEmpty) => {}
                    Err(code) => return Err(code),
                }
            }
            KeeperOp::DeleteRecursive { path, nodes_max } => {
                self.delete_recursive(context, path.as_deref().unwrap(), *nodes_max)?;
            }
        }
        Ok(WriteOutcome::Done)
    }

    fn delete_recursive(
        &mut self,
        context: RequestContext<'_>,
        path: &str,
        nodes_max: u32,
    ) -> Result<(), ErrorCode> {
        self.check_session(context)?;
        if !path.contains('/') || BUILT_IN.contains(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let Ok(parent) = self.node(parent(path)) else {
            return Ok(());
        };
        check_permission(&parent.acl, Perms::DELETE, context)?;
        if self.node(path).is_err() {
            return Ok(());
        }
        let below = format!("{path}/");
        let mut paths: Vec<String> = self
            .nodes
            .keys()
            .filter(|other| *other == path || other.starts_with(&below))
            .cloned()
            .collect();
        if paths.len() > usize::try_from(nodes_max).unwrap().max(1) {
            return Err(ErrorCode::NotEmpty);
        }
        for path in &paths {
            if !self.children(path).is_empty() {
                check_permission(&self.nodes[path].acl, Perms::DELETE, context)?;
            }
        }
        paths.sort_by_key(|path| std::cmp::Reverse(path.len()));
        for path in paths {
            self.remove_childless(context, &path).unwrap();
        }
        Ok(())
    }

    fn create(
        &mut self,
        context: RequestContext<'_>,
        op: &CreateOp<'_>,
    ) -> Result<WriteOutcome, ErrorCode> {
        let path = op.path.as_deref().unwrap();
        // The flags are `CreateMode`'s: 1 and 3 are ephemeral; 2, 3 and 6 sequential; 4 is a
        // container; 5 and 6 have a TTL.
        let is_ttl = matches!(op.flags, 5 | 6);
        if !(0..=6).contains(&op.flags) {
            return Err(ErrorCode::BadArguments);
        }
        if is_ttl && !(op.call == CreateCall::Ttl && (1..1 << 40).contains(&op.ttl_ms)) {
            return Err(ErrorCode::BadArguments);
        }
        if op.call == CreateCall::Ttl && !is_ttl && !context.in_multi {
            return Err(ErrorCode::BadArguments);
        }
        self.check_session(context)?;
        if !path.contains('/') {
            return Err(ErrorCode::BadArguments);
        }
        let acl = fix_up_acl(op.acl.as_deref().unwrap(), context)?;
        let parent_node = self.node(parent(path))?;
        check_permission(&parent_node.acl, Perms::CREATE, context)?;
        let mut path = path.to_string();
        if op.call == CreateCall::IfNotExists && matches!(op.flags, 2 | 3) {
            return Err(ErrorCode::BadArguments);
        }
        if matches!(op.flags, 2 | 3 | 6) {
            if parent_node.creations < 0 {
                return Err(ErrorCode::BadArguments);
            }
            path += &format!("{:010}", parent_node.creations);
        }
        validate_path(&path)?;
        if self.nodes.contains_key(&path) && op.call == CreateCall::IfNotExists {
            return Ok(WriteOutcome::Done);
        }
        if self.nodes.contains_key(&path) {
            return Err(ErrorCode::NodeExists);
        }
        if matches!(parent_node.kind, NodeKind::Ephemeral(_)) {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        self.check_quota(&path, [1, length(op.data.as_deref())])?;
        let kind = match (op.call, op.flags) {
            (CreateCall::Container, _) | (_, 4) => NodeKind::Container,
            (_, 1 | 3) => NodeKind::Ephemeral(context.session),
            (_, 5 | 6) => NodeKind::Ttl(op.ttl_ms),
            _ => NodeKind::Persistent,
        };
        let parent_node = self.nodes.get_mut(parent(&path)).unwrap();
        parent_node.creations = parent_node.creations.wrapping_add(1);
        parent_node.pzxid = context.zxid;
        self.nodes.insert(
            path.clone(),
            ModelNode {
                data: op.data.as_ref().map(|data| data.to_vec()),
                acl,
                kind,
                creations: 0,
                version: 0,
                aversion: 0,
                czxid: context.zxid,
                mzxid: context.zxid,
                pzxid: context.zxid,
                ctime: context.time,
                mtime: context.time,
            },
        );
        let with_stat = match op.call {
            CreateCall::Create => context.in_multi && op.flags == 4,
            CreateCall::Create2 | CreateCall::Container => true,
            CreateCall::Ttl => op.flags >= 4,
            CreateCall::IfNotExists => false,
        };
        Ok(WriteOutcome::Created {
            stat: self.stat(&path),
            path,
            with_stat,
        })
    }

    fn remove_childless(
        &mut self,
        context: RequestContext<'_>,
        path: &str,
    ) -> Result<WriteOutcome, ErrorCode> {
        if !self.children(path).is_empty() {
            return Err(ErrorCode::NotEmpty);
        }
        self.nodes.remove(path);
        self.nodes.get_mut(parent(path)).unwrap().pzxid = context.zxid;
        Ok(WriteOutcome::Done)
    }

    fn check_session(&self, context: RequestContext<'_>) -> Result<(), ErrorCode> {
        if self.closed.contains(&context.session) {
            Err(ErrorCode::SessionExpired)
        } else {
            Ok(())
        }
    }

    fn node(&self, path: &str) -> Result<&ModelNode, ErrorCode> {
        self.nodes.get(path).ok_or(ErrorCode::NoNode)
    }

    pub fn children(&self, path: &str) -> Vec<&str> {
        let is_child = |other: &&String| {
            other.len() > path.len() && other.starts_with(path) && parent(other) == path
        };
        self.nodes
            .keys()
            .filter(is_child)
            .map(|other| other.rsplit_once('/').unwrap().1)
            .collect()
    }

    pub fn stat(&self, path: &str) -> Stat {
        let node = &self.nodes[path];
        let num_children = i32::try_from(self.children(path).len()).unwrap();
        Stat {
            czxid: node.czxid,
            mzxid: node.mzxid,
            ctime: node.ctime,
            mtime: node.mtime,
            version: node.version,
            cversion: node.creations.wrapping_mul(2).wrapping_sub(num_children),
            aversion: node.aversion,
            ephemeral_owner: match node.kind {
                NodeKind::Ephemeral(session) => session,
                _ => SessionId::NONE,
            },
            data_length: node
                .data
                .as_ref()
                .map_or(0, |data| i32::try_from(data.len()).unwrap()),
            num_children,
            pzxid: node.pzxid,
        }
    }

    /// Computes the digest from scratch (`operations.md` §5.4).
    pub fn digest(&self) -> u64 {
        let mut digest = 0_u64;
        for (path, node) in &self.nodes {
            if path.starts_with("/zookeeper/") {
                continue;
            }
            let owner: i64 = match node.kind {
                NodeKind::Persistent => 0,
                NodeKind::Ephemeral(session) => session.0,
                NodeKind::Container => i64::MIN,
                NodeKind::Ttl(ttl) => (0xff << 56) | ttl,
            };
            let mut bytes = Vec::new();
            bytes.extend(if path == "/" { "" } else { path }.bytes());
            bytes.extend(node.data.iter().flatten());
            for zxid in [node.czxid, node.mzxid, node.pzxid] {
                bytes.extend(zxid.0.to_be_bytes());
            }
            for time in [node.ctime, node.mtime] {
                bytes.extend(time.0.to_be_bytes());
            }
            for version in [node.version, node.creations, node.aversion] {
                bytes.extend(version.to_be_bytes());
            }
            bytes.extend(owner.to_be_bytes());
            digest = digest.wrapping_add(u64::from(crc32fast::hash(&bytes)));
        }
        digest
    }

    /// Containers and TTL nodes that are due.
    pub fn due(&self, now: i64, never_used_ms: i64) -> Vec<String> {
        let is_due = |path: &str, node: &ModelNode| {
            let age = now - node.mtime.0;
            self.children(path).is_empty()
                && match node.kind {
                    NodeKind::Container => node.creations > 0 || age > never_used_ms,
                    NodeKind::Ttl(ttl) => age > ttl,
                    _ => false,
                }
        };
        let due = self.nodes.iter().filter(|(path, node)| is_due(path, node));
        due.map(|(path, _)| path.clone()).collect()
    }
}

pub fn parent(path: &str) -> &str {
    match path.rsplit_once('/').unwrap().0 {
        "" => "/",
        parent => parent,
    }
}

fn validate_path(path: &str) -> Result<&str, ErrorCode> {
    ZnodePath::validate(path)
        .map(|()| path)
        .map_err(|_| ErrorCode::BadArguments)
}

fn check_version(expected: i32, actual: i32) -> Result<(), ErrorCode> {
    (expected == -1 || expected == actual).ok_or(ErrorCode::BadVersion)
}

pub fn check_permission(
    acl: &[Acl],
    needed: Perms,
    context: RequestContext<'_>,
) -> Result<(), ErrorCode> {
    let holds = |entry: &Acl| {
        entry.scheme == "world"
            || context
                .identities
                .iter()
                .any(|id| id.scheme == entry.scheme && id.id == entry.id)
    };
    let granted = acl
        .iter()
        .any(|entry| entry.perms.0 & needed.0 != 0 && holds(entry));
    let is_super = context.identities.iter().any(|id| id.scheme == "super");
    (granted || is_super).ok_or(ErrorCode::NoAuth)
}

fn fix_up_acl(raw: &[RawAcl<'_>], context: RequestContext<'_>) -> Result<Vec<Acl>, ErrorCode> {
    let mut acl: Vec<Acl> = Vec::new();
    for entry in raw {
        let scheme = entry.scheme.as_deref().unwrap();
        if scheme == "auth" {
            let authenticated = context.identities.iter().filter(|id| id.scheme == "digest");
            let before = acl.len();
            acl.extend(authenticated.map(|id| Acl {
                perms: entry.perms,
                scheme: id.scheme.clone(),
                id: id.id.clone(),
            }));
            if acl.len() == before {
                return Err(ErrorCode::InvalidAcl);
            }
            continue;
        }
        let id = entry.id.as_deref().unwrap();
        acl.push(Acl {
            perms: entry.perms,
            scheme: scheme.into(),
            id: id.into(),
        });
    }
    if acl.is_empty() {
        Err(ErrorCode::InvalidAcl)
    } else {
        Ok(acl)
    }
}
