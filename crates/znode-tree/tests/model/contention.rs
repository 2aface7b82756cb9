//! Sessions, expiry and reaping contend for a few znodes while many transactions are pending.
//!
//! A wrong pending change disappears when its transaction is applied, often before any request
//! depends on it. So the leader's view is compared with the model after every action.

use super::limits::{Usage, data_bytes, quota_node};
use super::reference::{Model, RequestContext, check_permission};
use super::script::{Action, Applying, Request, Setup, script};
use super::{Harness, Step, assert_consistent, identities_of};
use crate::support::*;
use proptest::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use zk_types::{
    ErrorCode, Identity, KeeperOp, KeeperTxn, NodeKind, Op, Perms, SessionId, Txn, TxnHeader,
    WallTime, Zxid,
};
use znode_tree::{Loader, Progress, Refusal, Requester, Tree, TreeConfig, is_within};

/// A session that never closes.
const OPERATOR: SessionId = SessionId(15);

struct Leader {
    setup: Setup,
    /// The tree, and the model of its applied transactions.
    applied: Harness,
    /// The model that includes all pending transactions.
    latest: Model,
    /// The quotas with their pending changes, which take effect only once they are applied.
    quotas: BTreeMap<&'static str, Usage>,
    /// The reply to each pending transaction, and the model after it.
    expected: VecDeque<(WriteOutcome, Model)>,
}

pub(super) fn run((setup, actions): (Setup, Vec<Action>)) {
    let mut leader = Leader::new(setup);
    for action in actions {
        leader.act(action);
    }
    while !leader.expected.is_empty() {
        leader.act(Action::Apply(3, Applying::Whole));
    }
    leader.applied.run(Vec::new());
}

impl Leader {
    fn new(setup: Setup) -> Self {
        let mut applied = Harness::new();
        applied.server = Server::with(config());
        for op in [
            create("/zookeeper/quota/a", PERSISTENT),
            create("/zookeeper/quota/a/b", PERSISTENT),
        ] {
            applied.write_as(OPERATOR, &[], &op);
        }
        for (quota, limits) in &setup.quotas {
            for op in [
                create_with(&quota_node(quota, "limits"), &limits_text(*limits)),
                create_with(&quota_node(quota, "stats"), "count=0,bytes=0"),
            ] {
                applied.write_as(OPERATOR, &[], &op);
            }
        }
        applied.settle();
        applied.model.applied = applied.server.tree.last_zxid();
        applied.model.quotas.clone_from(&setup.quotas);
        Leader {
            quotas: setup.quotas.clone(),
            setup,
            latest: applied.model.clone(),
            applied,
            expected: VecDeque::new(),
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Request(client, request, room) => self.request(client, &request, room),
            Action::Apply(..) if self.expected.is_empty() => return,
            Action::Apply(count, how) => {
                for _ in 0..count.min(self.expected.len()) {
                    self.apply(how);
                }
                self.applied.compare();
            }
            Action::Collect(client, nodes) => self.collect(self.applied.sessions[client], nodes),
            Action::Expire(client, slices) => {
                let session = self.applied.sessions[client];
                for (nodes, action) in slices {
                    self.collect(session, nodes);
                    self.act(action);
                }
                self.write(session, &[], &Op::CloseSession, None);
            }
            Action::Reap => {
                for path in self.applied.due(2) {
                    self.write(SessionId::NONE, &[], &delete_container(&path), None);
                }
            }
            Action::SetQuota(index, limits) => {
                if let Some(&quota) = self.setup.quotas.keys().nth(index) {
                    let op = set(&quota_node(quota, "limits"), &limits_text(limits), -1);
                    self.quotas.insert(quota, limits);
                    self.write(OPERATOR, &superuser(), &op, None);
                }
            }
            Action::StepDown => self.step_down(),
            Action::Restart => {
                self.step_down();
                self.applied.step(Step::AbandonSnapshot);
                let mut loader = Loader::new(config());
                loader.push(&self.applied.server.snapshot()).unwrap();
                self.applied.server.tree = loader.finish().unwrap();
            }
            Action::Other(step) => return self.applied.step(step),
        }
        // The comparisons prepare requests that are never proposed.
        let mut tree = self.applied.server.tree.clone();
        self.compare_znodes(&mut tree);
        self.compare_quotas(&mut tree);
        self.compare_cleanup(&mut tree.clone());
        self.compare_memory(&mut tree);
        self.compare_subtree(&mut tree);
        assert_consistent(&tree);
    }

    fn request(&mut self, client: usize, request: &Request, room: Option<i64>) {
        let (session, identities) = (self.applied.sessions[client], identities_of(client));
        let op = match request {
            Request::Single(draft) => draft.to_op(&self.setup, &self.latest, &self.applied.model),
            Request::Multi(valid, rest) => {
                let (mut model, mut ops) = (self.latest.clone(), Vec::new());
                for (index, draft) in valid.iter().chain(rest).enumerate() {
                    let op = draft.to_op(&self.setup, &model, &self.applied.model);
                    let result = model.operation(self.context(session, &identities), &op);
                    if result.is_ok() || index >= valid.len() {
                        ops.push(op);
                    }
                }
                Op::Multi(ops)
            }
        };
        self.write(session, &identities, &op, room);
        // The client learns of the close from that request.
        if self.latest.closed.contains(&session) {
            self.applied.step(Step::NewSession(client));
            let op = Op::CreateSession { timeout_ms: 1 };
            self.write(self.applied.sessions[client], &[], &op, room);
        }
    }

    fn write(
        &mut self,
        session: SessionId,
        identities: &[Identity],
        op: &Op<'_>,
        room: Option<i64>,
    ) {
        let context = self.context(session, identities);
        let limit = room.map(|room| self.memory_limit(room));
        let requester = self.requester(context);
        let tree = &mut self.applied.server.tree;
        tree.pending_mut().limit_memory(limit);
        let prepared = tree.prepare(&header_of(context), &requester, op);

        self.latest.memory_room = room;
        let expected = self.latest.request(context, op);

        assert_eq!(prepared.as_ref().err(), expected.as_ref().err(), "{op:?}");
        if let (Ok(txn), Ok(reply)) = (prepared, expected) {
            self.applied.server.queue.push((header_of(context), txn));
            self.applied.server.next += 1;
            self.latest.write_quota_stats();
            let after = Model {
                quotas: self.quotas.clone(),
                applied: context.zxid,
                ..self.latest.clone()
            };
            self.expected.push_back((reply, after));
        }
    }

    fn context<'a>(&self, session: SessionId, identities: &'a [Identity]) -> RequestContext<'a> {
        RequestContext {
            session,
            identities,
            zxid: Zxid(self.applied.server.next),
            time: WallTime(self.applied.server.now),
            in_multi: false,
        }
    }

    fn prepare(
        &self,
        tree: &mut Tree,
        context: RequestContext<'_>,
        op: &Op<'_>,
    ) -> Result<Txn, Refusal> {
        tree.prepare(&header_of(context), &self.requester(context), op)
    }

    fn requester<'a>(&self, context: RequestContext<'a>) -> Requester<'a> {
        let session_check = match self.applied.model.closed.contains(&context.session) {
            true => Err(ErrorCode::SessionExpired),
            false => Ok(()),
        };
        Requester::new(context.identities, session_check)
    }

    /// The limit that leaves `room` bytes after the pending transactions.
    fn memory_limit(&self, room: i64) -> u64 {
        u64::try_from(self.latest.memory() + self.applied.model.stats_bytes() + room).unwrap()
    }

    fn collect(&mut self, session: SessionId, nodes_max: usize) {
        let tree = &mut self.applied.server.tree;
        tree.pending_mut().take_prepared_nodes();
        let is_complete = tree.collect_ephemerals(session, nodes_max);
        let visited = tree.pending_mut().take_prepared_nodes();
        assert!(visited == nodes_max || is_complete && visited < nodes_max);
    }

    fn apply(&mut self, how: Applying) {
        let harness = &mut self.applied;
        let (header, txn) = harness.server.queue.remove(0);
        if let Some(running) = &mut harness.running {
            running.since.push((header, txn.clone()));
        }
        let tree = &mut harness.server.tree;
        let result = if how == Applying::InSteps {
            let mut progress = Progress::default();
            while !tree.apply_step(&header, &txn, &mut progress, &mut |_| {}) {
                if let Some(running) = &mut harness.running
                    && tree.is_snapshotting()
                {
                    running
                        .bytes
                        .extend(tree.snapshot_chunk(0).unwrap_or_default());
                }
            }
            progress.finish(&txn)
        } else {
            tree.apply(&header, &txn, &mut |_| {})
        };
        let (reply, model) = self.expected.pop_front().unwrap();
        assert_eq!(to_reply(&result), reply, "{txn:?}");
        assert!(tree.pending_mut().is_empty() || !self.expected.is_empty());
        assert_consistent(tree);
        if !tree.is_snapshotting() {
            harness.restore();
        }
        self.latest.quotas.clone_from(&model.quotas);
        self.latest.applied = header.zxid;
        harness.model = model;
    }

    fn step_down(&mut self) {
        self.applied.server.tree.discard_prepared();
        self.applied.server.queue.clear();
        self.expected.clear();
        self.quotas.clone_from(&self.applied.model.quotas);
        self.latest = self.applied.model.clone();
    }

    /// The leader sees the model's znodes, with their `Stat` and permissions, and no others.
    fn compare_znodes(&self, tree: &mut Tree) {
        let identities = superuser();
        let known = self
            .latest
            .nodes
            .keys()
            .chain(self.applied.model.nodes.keys());
        let mut names = self.setup.paths.to_vec();
        names.extend(
            known
                .map(String::as_str)
                .filter(|name| !name.starts_with("/zookeeper")),
        );
        names.sort_unstable();
        names.dedup();
        let mut checks = Vec::new();
        for name in names {
            let node = self.latest.nodes.get(name).ok_or(ErrorCode::NoNode);
            for needed in [
                Perms::READ,
                Perms::WRITE,
                Perms::CREATE,
                Perms::DELETE,
                Perms::ADMIN,
            ] {
                assert_eq!(
                    tree.check_permission(name, needed, &[]),
                    node.and_then(|node| check_permission(
                        &node.acl,
                        needed,
                        self.context(OPERATOR, &[])
                    )),
                    "{needed:?} on {name}"
                );
            }
            if node.is_ok() {
                checks.push(Op::Keeper(KeeperOp::CheckStat {
                    path: Some(name.into()),
                    version: -1,
                    stat: self.latest.stat(name),
                }));
            }
        }
        let op = Op::Multi(checks);
        let prepared = self.prepare(tree, self.context(OPERATOR, &identities), &op);
        assert_eq!(prepared.err(), None, "{op:?}");
    }

    /// The leader knows each quota's usage to the byte. It checks that before the version.
    fn compare_quotas(&self, tree: &mut Tree) {
        for quota in self.quotas.keys() {
            let Some(node) = self.latest.nodes.get(*quota) else {
                continue;
            };
            let Some([_, room @ 0..=i64::MAX]) = self.latest.quota_room(quota) else {
                continue;
            };
            let fits = usize::try_from(data_bytes(node) + room).unwrap();
            for (bytes, code) in [
                (fits, ErrorCode::BadVersion),
                (fits + 1, ErrorCode::QuotaExceeded),
            ] {
                let op = set(quota, &"x".repeat(bytes), -2);
                let prepared = self.prepare(tree, self.context(OPERATOR, &superuser()), &op);
                assert_eq!(prepared.err(), Some(Refusal::Error(code)), "{op:?}");
            }
        }
    }

    /// Reaping, and the expiry of each session, would delete the right znodes now.
    fn compare_cleanup(&self, tree: &mut Tree) {
        let mut context = self.context(SessionId::NONE, &[]);
        // Parents come first, so no deletion changes a later answer.
        for (path, node) in &self.latest.nodes {
            if matches!(node.kind, NodeKind::Container | NodeKind::Ttl(_)) {
                let prepared = self.prepare(tree, context, &delete_container(path));
                let expected = self.latest.check_reapable(path, context.time);
                assert_eq!(
                    prepared.err(),
                    expected.err().map(Refusal::Error),
                    "reaping {path}"
                );
                context.zxid.0 += 1;
            }
        }
        // The busiest client is first, because any close outdates the slices collected for it.
        for client in [1, 0, 2] {
            context.session = self.applied.sessions[client];
            let kind = NodeKind::Ephemeral(context.session);
            let owned = self
                .latest
                .nodes
                .iter()
                .filter(|(_, node)| node.kind == kind);
            let paths = owned.map(|(path, _)| path.as_str().into()).collect();
            assert_eq!(
                self.prepare(tree, context, &Op::CloseSession),
                Ok(Txn::CloseSession { paths })
            );
            context.zxid.0 += 1;
        }
    }

    /// A recursive delete would find exactly the model's subtree.
    fn compare_subtree(&self, tree: &mut Tree) {
        let names = self.latest.nodes.keys().rev().map(String::as_str);
        let paths: Vec<Box<str>> = names
            .filter(|path| is_within(path, "/a"))
            .map(Box::from)
            .collect();
        let op = Op::Keeper(KeeperOp::DeleteRecursive {
            path: Some("/a".into()),
            nodes_max: paths.len().try_into().unwrap(),
        });
        let identities = superuser();
        let mut context = self.context(OPERATOR, &identities);
        // `compare_memory` has used the next zxid.
        context.zxid.0 += 1;
        assert_eq!(
            self.prepare(tree, context, &op),
            Ok(Txn::Keeper(KeeperTxn::DeleteRecursive { paths }))
        );
    }

    /// The leader predicts the memory, and a new znode's part of the reserve, to the byte.
    fn compare_memory(&self, tree: &mut Tree) {
        const RESERVE: u16 = 800;
        const NODE_BYTES: i64 = 194;
        let session = self.applied.sessions[self.expected.len() % 3];
        let (session, flags, eighths, similar) = if self.latest.closed.contains(&session) {
            (OPERATOR, PERSISTENT, 4, self.latest.children("/").len())
        } else {
            let kind = NodeKind::Ephemeral(session);
            let applied = self
                .applied
                .model
                .nodes
                .values()
                .filter(|node| node.kind == kind);
            let queue = self.applied.server.queue.iter();
            let created: usize = queue.map(|(_, txn)| creations(txn, kind)).sum();
            (session, EPHEMERAL, 6, applied.count() + created)
        };
        let part = i64::from(RESERVE) * eighths / (8 + i64::try_from(similar).unwrap());
        let enough = self.memory_limit(NODE_BYTES - part);
        let full = Refusal::Error(ErrorCode::QuotaExceeded);
        tree.pending_mut().reserve_memory(RESERVE.into());
        for (limit, expected) in [(enough - 1, Some(full)), (enough, None)] {
            tree.pending_mut().limit_memory(Some(limit));
            let prepared = self.prepare(tree, self.context(session, &[]), &create("/p", flags));
            assert_eq!(
                prepared.err(),
                expected,
                "a create needs a memory limit of {enough}"
            );
        }
    }
}

fn header_of(context: RequestContext<'_>) -> TxnHeader {
    TxnHeader::new(context.session, context.zxid, context.time)
}

fn creations(txn: &Txn, kind: NodeKind) -> usize {
    if let Txn::Multi(parts) = txn {
        parts.iter().map(|part| creations(part, kind)).sum()
    } else if let Txn::Create(create) | Txn::Keeper(KeeperTxn::Create(create)) = txn {
        usize::from(create.kind == kind)
    } else {
        0
    }
}

fn config() -> TreeConfig {
    TreeConfig {
        extended_types: true,
        enforce_quota: true,
        ..TreeConfig::new([5, 6])
    }
}

fn limits_text([count, bytes]: Usage) -> String {
    format!("countHardLimit={count},byteHardLimit={bytes}")
}

proptest! {
    #[test]
    fn the_leader_matches_the_model_while_transactions_are_pending(script in script()) {
        run(script);
    }
}

/// Guards the generator: most of these mutants need several requests to meet on one znode.
#[cfg(mutants)]
#[test]
fn a_few_scripts_find_each_mutant_of_the_pending_state() {
    use proptest::strategy::ValueTree;

    let (mut runner, strategy) = (proptest::test_runner::TestRunner::deterministic(), script());
    let mut alive = vec![
        "closed-ephemerals-stay-visible",
        "closing-session-accepted",
        "full-memory-refuses-all",
        "newer-pending-change-settled",
        "pending-child-not-counted",
        "pending-ephemeral-forgotten",
        "pending-ephemerals-survive-their-session",
        "pending-growth-ignored",
        "quota-ignores-the-write",
        "rollback-forgets-the-oldest-ephemeral",
        "snapshot-shows-later-changes",
        "version-check-ignores-pending-writes",
        "writers-set-acls",
    ];
    for _ in 0..64 {
        let script = strategy.new_tree(&mut runner).unwrap().current();
        alive.retain(|name| {
            zk_types::activate_mutant(name);
            std::panic::catch_unwind(|| run(script.clone())).is_ok()
        });
    }
    zk_types::activate_mutant("");
    assert!(alive.is_empty(), "{alive:?} were not noticed");
}
