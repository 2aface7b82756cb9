//! A minimal leader, and helpers that build requests.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "each test file uses its part"
)]

#[path = "../model/outcome.rs"]
mod outcome;

pub use outcome::WriteOutcome;
use std::collections::BTreeMap;
use zk_types::{
    Acl, CreateCall, CreateOp, ErrorCode, Identity, Op, Perms, RawAcl, SessionId, Stat, Txn,
    TxnHeader, WallTime, Zxid,
};

use znode_tree::{
    Applied, Change, ChangeKind, Loader, Pending, Refusal, Requester, Tree, TreeConfig,
};

// The flags of ZooKeeper's `CreateMode`.
pub const PERSISTENT: i32 = 0;
pub const EPHEMERAL: i32 = 1;
pub const SEQUENTIAL: i32 = 2;
pub const EPHEMERAL_SEQUENTIAL: i32 = 3;
pub const CONTAINER: i32 = 4;
pub const TTL: i32 = 5;
pub const TTL_SEQUENTIAL: i32 = 6;

pub const ME: SessionId = SessionId(0x0100_0000_0000_0001);
pub const OTHER: SessionId = SessionId(0x0200_0000_0000_0002);

/// A session with its rights.
#[derive(Clone, Copy)]
pub struct Sender<'a> {
    pub session: SessionId,
    pub rights: Requester<'a>,
}

impl<'a> Sender<'a> {
    /// A live session.
    pub fn new(session: SessionId, identities: &'a [Identity]) -> Self {
        let rights = Requester::new(identities, Ok(()));
        Sender { session, rights }
    }
}

/// A leader that applies prepared transactions, at once or later.
pub struct Server {
    pub tree: Tree,
    pub queue: Vec<(TxnHeader, Txn)>,
    pub next: u64,
    pub now: i64,
    pub changes: Vec<(ChangeKind, String)>,
}

pub fn to_reply(applied: &Applied<'_>) -> WriteOutcome {
    match applied {
        Applied::Done => WriteOutcome::Done,
        Applied::Created {
            path,
            stat,
            with_stat,
        } => WriteOutcome::Created {
            path: (*path).into(),
            stat: *stat,
            with_stat: *with_stat,
        },
        Applied::DataSet(stat) => WriteOutcome::Data(*stat),
        Applied::AclSet(stat) => WriteOutcome::Acl(*stat),
        Applied::Multi(parts) => WriteOutcome::Multi(parts.iter().map(to_reply).collect()),
        Applied::Error(code) => panic!("{code:?} was never prepared"),
    }
}

impl Server {
    pub fn new() -> Self {
        Server::with(TreeConfig::new([3, 4]))
    }

    pub fn with(config: TreeConfig) -> Self {
        Server {
            tree: Tree::new(config),
            queue: Vec::new(),
            next: 1,
            now: 1_000,
            changes: Vec::new(),
        }
    }

    pub fn with_ttl_nodes() -> Self {
        Server::with(TreeConfig {
            extended_types: true,
            ..TreeConfig::new([1, 1])
        })
    }

    pub fn pending(&mut self) -> &mut Pending {
        self.tree.pending_mut()
    }

    pub fn prepare(&mut self, from: &Sender<'_>, op: &Op<'_>) -> Result<(), Refusal> {
        let header = TxnHeader::new(from.session, Zxid(self.next), WallTime(self.now));
        let before = fingerprint(self.pending());
        match self.tree.prepare(&header, &from.rights, op) {
            Ok(txn) => {
                self.next += 1;
                self.queue.push((header, txn));
                Ok(())
            }
            Err(refusal) => {
                let after = fingerprint(self.pending());
                assert_eq!(after, before, "a refusal leaves no trace");
                Err(refusal)
            }
        }
    }

    /// Applies the oldest prepared transaction.
    pub fn apply(&mut self) -> WriteOutcome {
        let (header, txn) = self.queue.remove(0);
        let changes = &mut self.changes;
        let applied = self.tree.apply(&header, &txn, &mut |change: Change<'_>| {
            changes.push((change.kind, change.path.into()));
        });
        let reply = to_reply(&applied);
        if self.queue.is_empty() {
            assert!(self.pending().is_empty());
        }
        reply
    }

    pub fn apply_all(&mut self) {
        while !self.queue.is_empty() {
            self.apply();
        }
    }

    pub fn write_as(&mut self, from: &Sender<'_>, op: &Op<'_>) -> Result<WriteOutcome, Refusal> {
        self.prepare(from, op)?;
        while self.queue.len() > 1 {
            self.apply();
        }
        Ok(self.apply())
    }

    /// Executes a write as session [`ME`], without identities.
    pub fn write(&mut self, op: &Op<'_>) -> Result<WriteOutcome, Refusal> {
        self.write_as(&Sender::new(ME, &[]), op)
    }

    /// Asserts that the write fails with `code`.
    #[track_caller]
    pub fn rejects(&mut self, op: &Op<'_>, code: ErrorCode) {
        assert_eq!(self.write(op), Err(Refusal::Error(code)), "{op:?}");
    }

    #[track_caller]
    pub fn rejects_as(&mut self, from: &Sender<'_>, op: &Op<'_>, code: ErrorCode) {
        assert_eq!(self.write_as(from, op), Err(Refusal::Error(code)), "{op:?}");
    }

    pub fn make(&mut self, path: &str) -> WriteOutcome {
        self.write(&create(path, PERSISTENT)).unwrap()
    }

    pub fn make_with_perms(&mut self, path: &str, perms: i32) {
        let list = [acl(perms, "world", "anyone")];
        self.write(&create_acl(path, &list)).unwrap();
    }

    pub fn stat(&self, path: &str) -> Stat {
        self.tree
            .stat(path)
            .unwrap_or_else(|| panic!("{path} exists"))
    }

    pub fn names(&self, path: &str) -> Vec<String> {
        let (children, stat) = self.tree.children(path, &superuser()).unwrap();
        assert_eq!(children.len(), usize::try_from(stat.num_children).unwrap());
        let mut names: Vec<String> = children.map(String::from).collect();
        names.sort();
        names
    }

    pub fn snapshot(&mut self) -> Vec<u8> {
        self.tree.begin_snapshot();
        let mut bytes = Vec::new();
        let mut rounds = 0..1_000_000;
        while let Some(chunk) = self.tree.snapshot_chunk(100) {
            assert!(rounds.next().is_some(), "the snapshot never ends");
            bytes.extend(chunk);
        }
        bytes
    }
}

/// The pending notes, independent of the order in a hash table, and without what a refusal notes.
fn fingerprint(pending: &Pending) -> Vec<String> {
    let text = format!("{pending:?}");
    let fingerprint = text.split(['{', '}', '[', ']', ',']).map(str::trim);
    let is_change = |token: &&str| {
        let others = ["refusals: ", "last_request: ", "epoch_start: "];
        !others.iter().any(|field| token.starts_with(field))
    };
    let fingerprint = fingerprint.filter(is_change);
    let mut fingerprint: Vec<String> = fingerprint.map(String::from).collect();
    fingerprint.sort();
    fingerprint
}

pub fn expired_session(session: SessionId) -> Sender<'static> {
    let rights = Requester::new(&[], Err(ErrorCode::SessionExpired));
    Sender { session, rights }
}

pub fn superuser() -> [Identity; 1] {
    [identity("super", "")]
}

pub fn identity(scheme: &str, id: &str) -> Identity {
    Identity {
        scheme: scheme.into(),
        id: id.into(),
    }
}

pub fn acl(perms: i32, scheme: &str, id: &str) -> Acl {
    Acl {
        perms: Perms(perms),
        scheme: scheme.into(),
        id: id.into(),
    }
}

pub fn raw(list: &[Acl]) -> Option<Vec<RawAcl<'static>>> {
    let entry = |acl: &Acl| RawAcl {
        perms: acl.perms,
        scheme: Some(acl.scheme.clone().into()),
        id: Some(acl.id.clone().into()),
    };
    Some(list.iter().map(entry).collect())
}

pub fn open() -> Option<Vec<RawAcl<'static>>> {
    raw(&[Acl::world(Perms::ALL)])
}

pub fn create_op(path: &str, flags: i32) -> CreateOp<'static> {
    CreateOp {
        call: CreateCall::Create,
        path: Some(path.to_string().into()),
        data: Some(Vec::new().into()),
        acl: open(),
        flags,
        ttl_ms: -1,
    }
}

pub fn create(path: &str, flags: i32) -> Op<'static> {
    Op::Create(create_op(path, flags))
}

pub fn create_with(path: &str, data: &str) -> Op<'static> {
    let data = Some(data.as_bytes().to_vec().into());
    Op::Create(CreateOp {
        data,
        ..create_op(path, PERSISTENT)
    })
}

pub fn create_ttl(path: &str, flags: i32, ttl_ms: i64) -> Op<'static> {
    Op::Create(CreateOp {
        call: CreateCall::Ttl,
        ttl_ms,
        ..create_op(path, flags)
    })
}

pub fn create_acl(path: &str, list: &[Acl]) -> Op<'static> {
    Op::Create(CreateOp {
        acl: raw(list),
        ..create_op(path, PERSISTENT)
    })
}

pub fn delete(path: &str, version: i32) -> Op<'static> {
    Op::Delete {
        path: Some(path.to_string().into()),
        version,
    }
}

pub fn delete_container(path: &str) -> Op<'static> {
    Op::DeleteContainer {
        path: Some(path.to_string().into()),
    }
}

pub fn set(path: &str, data: &str, version: i32) -> Op<'static> {
    let data = Some(data.as_bytes().to_vec().into());
    Op::SetData {
        path: Some(path.to_string().into()),
        data,
        version,
    }
}

pub fn set_acl(path: &str, list: &[Acl], version: i32) -> Op<'static> {
    Op::SetAcl {
        path: Some(path.to_string().into()),
        acl: raw(list),
        version,
    }
}

pub fn check(path: &str, version: i32) -> Op<'static> {
    Op::Check {
        path: Some(path.to_string().into()),
        version,
    }
}

pub fn load(bytes: &[u8]) -> Tree {
    let mut loader = Loader::new(TreeConfig::new([9, 9]));
    loader.push(bytes).unwrap();
    loader.finish().unwrap()
}

/// Data, ACL and metadata.
type DumpedNode = (Option<Vec<u8>>, Vec<Acl>, Stat);

/// Everything a client could find out about a tree.
#[derive(Debug, PartialEq, Eq)]
pub struct Dump {
    pub nodes: BTreeMap<String, DumpedNode>,
    pub ephemerals: BTreeMap<SessionId, Vec<String>>,
    pub counts: (usize, usize, usize, u64, u64, Zxid),
}

pub fn dump(tree: &Tree) -> Dump {
    let mut nodes = BTreeMap::new();
    let mut open = vec![String::from("/")];
    while let Some(path) = open.pop() {
        let (data, stat) = tree.get_data(&path, &superuser()).unwrap();
        let acl = tree.acl_of(&path).unwrap().to_vec();
        for name in tree.children(&path, &superuser()).unwrap().0 {
            open.push(if path == "/" {
                format!("/{name}")
            } else {
                format!("{path}/{name}")
            });
        }
        nodes.insert(path, (data.map(|data| data.to_vec()), acl, stat));
    }
    let mut ephemerals = BTreeMap::new();
    for session in tree.sessions_with_ephemerals() {
        let mut paths = Vec::new();
        tree.ephemerals_of(session, "", &mut |path| paths.push(path.to_string()));
        paths.sort();
        ephemerals.insert(session, paths);
    }
    let counts = (
        tree.node_count(),
        tree.ephemeral_count(),
        tree.acl_count(),
        tree.approximate_data_size(),
        tree.digest(),
        tree.last_zxid(),
    );
    assert_eq!(nodes.len(), tree.node_count());
    Dump {
        nodes,
        ephemerals,
        counts,
    }
}
