//! A server in memory, with the session of one recipe. A test acts for all other clients.

use super::*;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use client_core::{
    AddWatchMode, Create, CreateMode, CreateReply, EventKind, KeeperState, WatchedEvent,
};
use core::assert_matches;

pub(super) const OWN: SessionId = SessionId(1);
pub(super) const RIVAL: SessionId = SessionId(2);
const NOBODY: SessionId = SessionId(0);

#[derive(Clone)]
pub(super) struct Server {
    nodes: BTreeMap<String, (Vec<u8>, Stat)>,
    zxid: Zxid,
    /// The changes whose watches have yet to fire.
    changes: Vec<(EventKind, String)>,
    pub(super) watches: BTreeMap<Ask, (Watch, String)>,
    /// What is on its way to the recipe.
    pub(super) messages: VecDeque<(Ask, Message)>,
    /// The znodes that the recipe may not read.
    pub(super) unreadable: &'static [&'static str],
}

#[derive(Clone)]
pub(super) enum Message {
    Answer(Result<Response, ClientError>),
    Event(WatchedEvent),
    WatchEnded,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Watch {
    Data,
    Children,
    Persistent,
    Recursive,
}

fn parent(path: &str) -> &str {
    &path[..path.rfind('/').unwrap().max(1)]
}

impl Server {
    pub(super) fn new() -> Server {
        Server {
            nodes: [("/".to_owned(), (Vec::new(), STAT))].into(),
            zxid: STAT.czxid,
            changes: Vec::new(),
            watches: BTreeMap::new(),
            messages: VecDeque::new(),
            unreadable: &[],
        }
    }

    pub(super) fn data(&self, path: &str) -> Option<&[u8]> {
        Some(&self.nodes.get(path)?.0)
    }

    pub(super) fn stat(&self, path: &str) -> Option<Stat> {
        Some(self.nodes.get(path)?.1)
    }

    pub(super) fn children(&self, path: &str) -> Vec<String> {
        let below = child(path, "");
        let names = self.nodes.keys().filter_map(|it| it.strip_prefix(&below));
        let names = names.filter(|name| !name.is_empty() && !name.contains('/'));
        names.map(String::from).collect()
    }

    pub(super) fn ephemerals(&self, session: SessionId) -> Vec<String> {
        let nodes = self.nodes.iter().filter(|(path, _)| *path != "/");
        let nodes = nodes.filter(|(_, (_, stat))| stat.ephemeral_owner == session);
        nodes.map(|(path, _)| path.clone()).collect()
    }

    pub(super) fn watched(&self) -> Vec<&str> {
        self.watches.values().map(|(_, path)| &**path).collect()
    }

    /// Another client writes a znode, and creates it and its parents if they are missing.
    pub(super) fn put(&mut self, path: &str, data: &[u8]) {
        if self.nodes.contains_key(path) {
            self.zxid.0 += 1;
            self.set(path, data);
            self.fire();
        } else {
            self.put_as(NOBODY, path, data);
        }
    }

    pub(super) fn put_as(&mut self, owner: SessionId, path: &str, data: &[u8]) {
        if !self.nodes.contains_key(parent(path)) {
            self.put(parent(path), b"");
        }
        self.zxid.0 += 1;
        self.insert(path, data, owner).unwrap();
        self.fire();
    }

    pub(super) fn remove(&mut self, path: &str) {
        self.delete(path).unwrap();
        self.fire();
    }

    pub(super) fn end_session(&mut self, session: SessionId) {
        for path in self.ephemerals(session) {
            self.remove(&path);
        }
    }

    /// Tells the persistent watches about a change of the session's state.
    pub(super) fn announce(&mut self, state: KeeperState) {
        for (ask, (watch, _)) in &self.watches {
            if let Watch::Persistent | Watch::Recursive = watch {
                let event = event(EventKind::None, state, "");
                self.messages.push_back((*ask, Message::Event(event)));
            }
        }
    }

    pub(super) fn serve(
        &mut self,
        ask: Ask,
        request: &ClientRequest,
    ) -> Result<Response, ErrorCode> {
        let (response, watch, path) = if let ClientRequest::Exists { path, watch } = request {
            let response = Response::Exists(self.stat(path));
            (response, watch.map(|_| Watch::Data), path)
        } else if let ClientRequest::GetData { path, watch } = request {
            let (data, stat) = self.read(path)?;
            let data = Some(data);
            let response = Response::Data { data, stat };
            (response, watch.map(|_| Watch::Data), path)
        } else if let ClientRequest::GetChildren { path, watch } = request {
            let (names, stat) = (self.children(path), self.read(path)?.1);
            let response = Response::Children { names, stat };
            (response, watch.map(|_| Watch::Children), path)
        } else if let ClientRequest::AddWatch { path, mode, .. } = request {
            let watch = match mode {
                AddWatchMode::Persistent => Watch::Persistent,
                AddWatchMode::PersistentRecursive => Watch::Recursive,
            };
            (Response::Done, Some(watch), path)
        } else {
            self.zxid.0 += 1;
            let result = self.write(request.clone());
            self.fire();
            return result;
        };
        self.watches
            .extend(watch.map(|it| (ask, (it, path.clone()))));
        Ok(response)
    }

    fn read(&self, path: &str) -> Result<(Vec<u8>, Stat), ErrorCode> {
        let node = self.nodes.get(path).ok_or(ErrorCode::NoNode)?;
        if self.unreadable.contains(&path) {
            return Err(ErrorCode::NoAuth);
        }
        Ok(node.clone())
    }

    fn write(&mut self, request: ClientRequest) -> Result<Response, ErrorCode> {
        if let ClientRequest::Create(create) = request {
            let (path, stat) = self.create(&create)?;
            Ok(Response::Created { path, stat })
        } else if let ClientRequest::Delete { path, version } = request {
            self.apply(MultiOp::Delete { path, version })?;
            Ok(Response::Done)
        } else if let ClientRequest::SetData { path, data, .. } = request {
            self.check(&path, None)?;
            Ok(Response::Set(self.set(&path, &data.unwrap_or_default())))
        } else if let ClientRequest::Multi(ops) = request {
            Ok(Response::Multi(self.multi(ops)))
        } else {
            assert_matches!(request, ClientRequest::Sync { .. });
            Ok(Response::Done)
        }
    }

    fn multi(&mut self, ops: Vec<MultiOp>) -> Vec<Result<PartResponse, PartError>> {
        let before = self.nodes.clone();
        let mut parts = vec![Err(PartError::RolledBack); ops.len()];
        for (index, op) in ops.into_iter().enumerate() {
            match self.apply(op) {
                Ok(part) => parts[index] = Ok(part),
                Err(code) => {
                    (self.nodes, self.changes) = (before, Vec::new());
                    parts.fill(Err(PartError::RolledBack));
                    parts[index] = Err(PartError::Failed(code));
                    break;
                }
            }
        }
        parts
    }

    fn apply(&mut self, op: MultiOp) -> Result<PartResponse, ErrorCode> {
        match op {
            MultiOp::Create(create) => {
                let (path, stat) = self.create(&create)?;
                return Ok(PartResponse::Created { path, stat });
            }
            MultiOp::SetData {
                path,
                data,
                version,
            } => {
                self.check(&path, version)?;
                let stat = self.set(&path, &data.unwrap_or_default());
                return Ok(PartResponse::Set(stat));
            }
            MultiOp::Delete { path, version } => {
                self.check(&path, version)?;
                self.delete(&path)?;
            }
            MultiOp::Check { path, version } => self.check(&path, version)?,
        }
        Ok(PartResponse::Done)
    }

    fn check(&self, path: &str, version: Option<i32>) -> Result<(), ErrorCode> {
        let stat = self.stat(path).ok_or(ErrorCode::NoNode)?;
        let is_current = version.is_none_or(|version| version == stat.version);
        is_current.ok_or(ErrorCode::BadVersion)
    }

    fn create(&mut self, create: &Create) -> Result<(String, Option<Stat>), ErrorCode> {
        let mut path = create.path.clone();
        if create.mode.is_sequential() {
            let directory = self.stat(parent(&path)).ok_or(ErrorCode::NoNode)?;
            path += &format!("{:010}", directory.cversion);
        }
        let is_ephemeral = matches!(
            create.mode,
            CreateMode::Ephemeral | CreateMode::EphemeralSequential
        );
        let owner = if is_ephemeral { OWN } else { NOBODY };
        let stat = self.insert(&path, create.data.as_deref().unwrap_or_default(), owner)?;
        let has_stat = create.reply == CreateReply::PathAndStat;
        Ok((path, has_stat.then_some(stat)))
    }

    fn insert(&mut self, path: &str, data: &[u8], owner: SessionId) -> Result<Stat, ErrorCode> {
        if self.nodes.contains_key(path) {
            return Err(ErrorCode::NodeExists);
        }
        let (_, directory) = (self.nodes.get_mut(parent(path))).ok_or(ErrorCode::NoNode)?;
        directory.cversion += 1;
        let stat = Stat {
            czxid: self.zxid,
            mzxid: self.zxid,
            ephemeral_owner: owner,
            ..STAT
        };
        self.nodes.insert(path.into(), (data.into(), stat));
        self.changes.push((EventKind::NodeCreated, path.into()));
        Ok(stat)
    }

    fn set(&mut self, path: &str, data: &[u8]) -> Stat {
        let (old, stat) = self.nodes.get_mut(path).unwrap();
        (*old, stat.version, stat.mzxid) = (data.into(), stat.version + 1, self.zxid);
        self.changes.push((EventKind::NodeDataChanged, path.into()));
        *stat
    }

    fn delete(&mut self, path: &str) -> Result<(), ErrorCode> {
        if !self.children(path).is_empty() {
            return Err(ErrorCode::NotEmpty);
        }
        self.nodes.remove(path).ok_or(ErrorCode::NoNode)?;
        self.changes.push((EventKind::NodeDeleted, path.into()));
        Ok(())
    }

    fn fire(&mut self) {
        for (kind, path) in core::mem::take(&mut self.changes) {
            self.notify(kind, &path);
            if kind != EventKind::NodeDataChanged {
                self.notify(EventKind::NodeChildrenChanged, parent(&path));
            }
        }
    }

    fn notify(&mut self, kind: EventKind, path: &str) {
        let is_list = kind == EventKind::NodeChildrenChanged;
        self.watches.retain(|ask, (watch, at)| {
            let fires = match watch {
                Watch::Data => at == path && !is_list,
                Watch::Children => at == path && (is_list || kind == EventKind::NodeDeleted),
                Watch::Persistent => at == path,
                Watch::Recursive => !is_list && (at == path || path.starts_with(&child(at, ""))),
            };
            let ends = fires && matches!(watch, Watch::Data | Watch::Children);
            if fires {
                let event = event(kind, KeeperState::SyncConnected, path);
                self.messages.push_back((*ask, Message::Event(event)));
            }
            if ends {
                self.messages.push_back((*ask, Message::WatchEnded));
            }
            !ends
        });
    }
}

pub(super) fn event(kind: EventKind, state: KeeperState, path: &str) -> WatchedEvent {
    let (path, zxid) = (path.to_owned(), None);
    WatchedEvent {
        kind,
        state,
        path,
        zxid,
    }
}
