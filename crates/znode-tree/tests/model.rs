//! Compares the tree with a reference model, under random pipelined requests from several sessions
//! and concurrent snapshots.

mod contention;
mod limits;
#[allow(
    unreachable_pub,
    clippy::wildcard_enum_match_arm,
    reason = "a module of a test is reached from that test, and is plain rather than strict"
)]
mod reference;
mod script;

use crate::support::*;
use proptest::prelude::*;
use reference::{Model, RequestContext};
use zk_types::{ErrorCode, Identity, Op, SessionId, Txn, TxnHeader, WallTime, Zxid};
use znode_tree::strategies::op;
use znode_tree::{ReapLimits, Tree, TreeConfig};

/// The digest identity that the ACLs of [`op`] name.
const USER: &str = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";

#[derive(Clone, Debug)]
enum Step {
    Request(usize, Op<'static>),
    Apply(usize),
    NewSession(usize),
    Wait(i64),
    Reap,
    BeginSnapshot,
    Chunk(usize),
    AbandonSnapshot,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        20 => (0..3_usize, op()).prop_map(|(client, op)| Step::Request(client, op)),
        3 => (1..8_usize).prop_map(Step::Apply),
        1 => (0..3_usize).prop_map(Step::NewSession),
        2 => (1..40_i64).prop_map(Step::Wait),
        1 => Just(Step::Reap),
        2 => Just(Step::BeginSnapshot),
        4 => (0..300_usize).prop_map(Step::Chunk),
        1 => Just(Step::AbandonSnapshot),
    ]
}

fn identities_of(client: usize) -> Vec<Identity> {
    match client {
        0 => vec![identity("ip", "1.2.3.4"), identity("digest", USER)],
        1 => Vec::new(),
        _ => superuser().into(),
    }
}

fn assert_consistent(tree: &Tree) {
    let mut violated = Vec::new();
    tree.recount(&mut violated);
    assert!(violated.is_empty(), "{violated:?}");
}

/// A snapshot in progress: its expected contents, its bytes so far, and the transactions applied
/// since it began.
struct RunningSnapshot {
    expected: Dump,
    bytes: Vec<u8>,
    since: Vec<(TxnHeader, Txn)>,
}

struct Harness {
    server: Server,
    model: Model,
    expected: Vec<WriteOutcome>,
    sessions: [SessionId; 3],
    running: Option<RunningSnapshot>,
}

impl Harness {
    fn new() -> Self {
        let config = TreeConfig {
            extended_types: true,
            ..TreeConfig::new([5, 6])
        };
        Harness {
            server: Server::with(config),
            model: Model::new(),
            expected: Vec::new(),
            sessions: [SessionId(1), SessionId(2), SessionId(3)],
            running: None,
        }
    }

    fn run(&mut self, steps: Vec<Step>) {
        for step in steps {
            self.step(step);
        }
        self.settle();
        let mut rounds = 0..1_000_000;
        while self.running.is_some() {
            assert!(rounds.next().is_some(), "the snapshot never ends");
            self.chunk(64);
        }
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Request(client, op) => {
                self.write_as(self.sessions[client], &identities_of(client), &op);
            }
            Step::Apply(count) => {
                for _ in 0..count.min(self.server.queue.len()) {
                    self.apply();
                }
            }
            Step::NewSession(client) => self.sessions[client].0 += 16,
            Step::Wait(ms) => self.server.now += ms,
            Step::Reap => self.reap(),
            Step::BeginSnapshot => {
                if self.running.is_none() {
                    let expected = dump(&self.server.tree);
                    self.server.tree.begin_snapshot();
                    self.running = Some(RunningSnapshot {
                        expected,
                        bytes: Vec::new(),
                        since: Vec::new(),
                    });
                }
            }
            Step::Chunk(bytes_max) => self.chunk(bytes_max),
            Step::AbandonSnapshot => {
                self.server.tree.abandon_snapshot();
                self.running = None;
            }
        }
    }

    fn write_as(&mut self, session: SessionId, identities: &[Identity], op: &Op<'_>) {
        let context = RequestContext {
            session,
            identities,
            zxid: Zxid(self.server.next),
            time: WallTime(self.server.now),
            in_multi: false,
        };
        // The session table sees a close only once it is applied.
        let closing = self.server.queue.iter().any(|(header, txn)| {
            header.session == session && matches!(txn, Txn::CloseSession { .. })
        });
        let mut requester = Sender::new(session, identities);
        if self.model.closed.contains(&session) && !closing {
            requester.rights.session_check = Err(ErrorCode::SessionExpired);
        }
        let expected = self.model.request(context, op);
        let prepared = self.server.prepare(&requester, op);
        assert_eq!(
            prepared,
            expected.as_ref().map(|_| ()).map_err(Clone::clone),
            "{op:?}"
        );
        self.expected.extend(expected);
    }

    fn apply(&mut self) {
        if let Some(running) = &mut self.running {
            running.since.push(self.server.queue[0].clone());
        }
        let reply = self.server.apply();
        assert_eq!(reply, self.expected.remove(0));
    }

    fn settle(&mut self) {
        while !self.server.queue.is_empty() {
            self.apply();
        }
        self.compare();
    }

    fn compare(&self) {
        let tree = &self.server.tree;
        let seen = dump(tree);
        for (path, (data, acl, stat)) in &seen.nodes {
            let node = &self.model.nodes[path];
            assert_eq!(
                (data, acl, *stat),
                (&node.data, &node.acl, self.model.stat(path)),
                "{path}"
            );
            assert_eq!(self.server.names(path), self.model.children(path));
        }
        assert_eq!(seen.nodes.len(), self.model.nodes.len());
        assert_eq!(tree.digest(), self.model.digest());
        let lengths = |(path, node): (&String, &reference::ModelNode)| {
            path.len() + node.data.as_ref().map_or(0, Vec::len)
        };
        let size: usize = self.model.nodes.iter().map(lengths).sum();
        assert_eq!(tree.approximate_data_size(), u64::try_from(size).unwrap());
        let mut owned: Vec<(SessionId, String)> = Vec::new();
        for (path, node) in &self.model.nodes {
            if let zk_types::NodeKind::Ephemeral(session) = node.kind {
                owned.push((session, path.clone()));
            }
        }
        owned.sort();
        let seen: Vec<(SessionId, String)> = seen
            .ephemerals
            .into_iter()
            .flat_map(|(session, paths)| paths.into_iter().map(move |path| (session, path)))
            .collect();
        assert_eq!(seen, owned);
    }

    fn reap(&mut self) {
        self.settle();
        for path in self.due(20) {
            self.write_as(SessionId::NONE, &[], &delete_container(&path));
        }
    }

    /// The containers and TTL znodes that are due, on which the tree and the model must agree.
    fn due(&self, never_used_ms: i64) -> Vec<String> {
        let now = self.server.now;
        let limits = ReapLimits {
            never_used_ms: Some(never_used_ms),
            count_max: 100,
        };
        let mut due: Vec<String> = self
            .server
            .tree
            .expired_containers(WallTime(now), limits)
            .into_iter()
            .map(String::from)
            .collect();
        due.sort();
        assert_eq!(due, self.model.due(now, never_used_ms));
        due
    }

    fn chunk(&mut self, bytes_max: usize) {
        let Some(running) = &mut self.running else {
            return;
        };
        match self.server.tree.snapshot_chunk(bytes_max) {
            Some(chunk) => running.bytes.extend(chunk),
            None => self.restore(),
        }
    }

    /// A server that loads the snapshot and replays the later transactions has the same tree.
    fn restore(&mut self) {
        let Some(running) = self.running.take() else {
            return;
        };
        let mut tree = load(&running.bytes);
        assert_eq!(dump(&tree), running.expected);
        assert_consistent(&tree);
        for (header, txn) in &running.since {
            tree.apply(header, txn, &mut |_| {});
        }
        assert_eq!(dump(&tree), dump(&self.server.tree));
        assert!(tree.quotas().eq(self.server.tree.quotas()));
        let due = |tree: &Tree| {
            let limits = ReapLimits {
                never_used_ms: Some(0),
                count_max: 100,
            };
            let mut due = tree.expired_containers(WallTime(i64::MAX), limits);
            due.sort();
            due
        };
        assert_eq!(due(&tree), due(&self.server.tree));
    }
}

proptest! {
    #[test]
    fn the_tree_matches_the_model(steps in prop::collection::vec(step(), 1..120)) {
        Harness::new().run(steps);
    }

    #[test]
    fn a_corrupt_snapshot_is_rejected_or_yields_a_valid_tree(
        steps in prop::collection::vec(step(), 1..60),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        cut in prop::option::weighted(0.2, any::<prop::sample::Index>()),
        piece in 1..200_usize,
    ) {
        let mut harness = Harness::new();
        for step in steps {
            if !matches!(step, Step::BeginSnapshot) {
                harness.step(step);
            }
        }
        harness.settle();
        let mut bytes = harness.server.snapshot();
        for (offset, byte) in &damage {
            let offset = offset.index(bytes.len());
            bytes[offset] = *byte;
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len()));
        }
        let mut loader = znode_tree::Loader::new(TreeConfig::new([7, 7]));
        let pushed = bytes.chunks(piece).try_for_each(|piece| loader.push(piece));
        match loader.finish() {
            Ok(tree) => {
                prop_assert!(pushed.is_ok());
                prop_assert!(cut.is_none());
                dump(&tree);
            }
            Err(error) => prop_assert!(!damage.is_empty() || cut.is_some(), "{}", error),
        }
    }

    #[test]
    fn the_tree_matches_the_model_while_the_counters_of_the_root_overflow(
        age in i32::MAX - 3..=i32::MAX,
        steps in prop::collection::vec(step(), 1..60),
    ) {
        let mut harness = Harness::new();
        harness.server.tree.age_root(age);
        let root = harness.model.nodes.get_mut("/").unwrap();
        (root.version, root.creations) = (age, age);
        harness.run(steps);
    }

    #[test]
    fn any_bytes_are_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let mut loader = znode_tree::Loader::new(TreeConfig::new([7, 7]));
        let _ = loader.push(&bytes);
        prop_assert!(loader.finish().is_err());
    }
}

/// With `--cfg mutants`, checks that the comparison detects each of these mutants.
#[cfg(mutants)]
#[test]
fn every_mutant_is_found() {
    use proptest::test_runner::{Config, TestRng, TestRunner};

    let config = Config {
        failure_persistence: None,
        max_shrink_iters: 0,
        ..Config::default()
    };
    for name in [
        "ephemeral-kept-after-expiry",
        "pending-ephemerals-survive-their-session",
        "failed-multi-leaves-its-first-change-pending",
        "version-check-ignores-pending-writes",
        "deletion-keeps-the-pzxid",
        "snapshot-shows-later-changes",
    ] {
        zk_types::activate_mutant(name);
        let steps = prop::collection::vec(step(), 1..120);
        let rng = TestRng::deterministic_rng(config.rng_algorithm);
        let result = TestRunner::new_with_rng(config.clone(), rng).run(&steps, |steps| {
            Harness::new().run(steps);
            Ok(())
        });
        assert!(result.is_err(), "{name} was not noticed");
    }
}
