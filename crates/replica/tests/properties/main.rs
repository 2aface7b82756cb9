//! Property tests of whole servers against a simple model. Replies and trees must match it for any
//! requests, reconnects and restarts.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod answers;
mod calls;
mod checker;
mod events;
#[path = "../../../znode-tree/tests/model/limits.rs"]
#[allow(dead_code, reason = "each test uses its part")]
mod limits;
#[path = "../../../znode-tree/tests/model/outcome.rs"]
#[allow(dead_code, unreachable_pub, reason = "each test uses its part")]
mod outcome;
#[path = "../../../znode-tree/tests/model/reference.rs"]
#[allow(
    dead_code,
    unreachable_pub,
    clippy::wildcard_enum_match_arm,
    reason = "shared with the tests of znode-tree"
)]
mod reference;
#[path = "../support/mod.rs"]
mod support;

use calls::Call;
use checker::{CLIENTS, CONFIG, Checker, Step};
use outcome::WriteOutcome;
use proptest::collection::vec;
use proptest::prelude::*;
use support::Storage;
use zk_types::{CreateCall, CreateOp, Op};
use znode_tree::strategies::{op, path};

fn call(servers: usize) -> BoxedStrategy<Call> {
    prop_oneof![
        6 => op().prop_map(Call::Write),
        1 => path().prop_map(Call::Exists),
        2 => path().prop_map(Call::GetData),
        1 => path().prop_map(Call::GetChildren2),
        1 => Just(Call::Sync),
    ]
    .prop_filter(
        "the model knows neither members nor local sessions",
        move |call| {
            servers == 1 || !(format!("{call:?}").contains(CONFIG) || call.is_only_for_global())
        },
    )
    .boxed()
}

fn burst(servers: usize) -> impl Strategy<Value = Step> {
    let one = vec((0..CLIENTS, vec(call(servers), 1..8)), 1..=1);
    let several = vec((0..CLIENTS, vec(call(servers), 1..5)), 2..5);
    prop_oneof![one, several].prop_map(Step::Burst)
}

fn step(servers: usize) -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => burst(servers),
        2 => (1..400_u64).prop_map(Step::Wait),
        1 => (0..CLIENTS).prop_map(Step::Expire),
        2 => (0..CLIENTS, any::<usize>()).prop_map(|(id, to)| Step::Move(id, to)),
        1 => any::<usize>().prop_map(Step::Restart),
        1 => any::<usize>().prop_map(Step::StopOrStart),
    ]
}

fn storage() -> impl Strategy<Value = Storage> {
    let snapshot_txns = prop_oneof![Just(3), Just(17), Just(100_000)];
    let window_bytes_max = prop_oneof![Just(600), Just(1 << 20)];
    (snapshot_txns, window_bytes_max).prop_map(|(snapshot_txns, window_bytes_max)| Storage {
        snapshot_txns,
        window_bytes_max,
    })
}

fn run(servers: usize, cases: u32, steps_max: usize, local: bool) {
    let config = ProptestConfig {
        cases,
        failure_persistence: None,
        max_shrink_iters: 500,
        ..ProptestConfig::default()
    };
    proptest!(config, |(
        storage in storage(),
        seed in any::<u64>(),
        steps in vec(step(servers), 1..steps_max),
    )| {
        Checker::new(servers, storage, seed, local).run(steps);
    });
}

#[test]
fn a_standalone_server_matches_the_model_across_restarts() {
    run(1, 64, 40, false);
}

#[test]
fn three_servers_match_the_model_and_each_other() {
    run(3, 40, 30, false);
}

#[test]
fn three_servers_with_local_sessions_match_the_model() {
    run(3, 30, 30, true);
}

#[test]
fn the_model_follows_a_new_leader_that_deletes_a_container() {
    let create = |call, path: &'static str, flags| {
        let (path, acl) = (Some(path.into()), support::open_acl());
        Call::Write(Op::Create(CreateOp {
            call,
            path,
            data: None,
            acl,
            flags,
            ttl_ms: -1,
        }))
    };
    let calls = vec![
        create(CreateCall::Container, "/b", support::CONTAINER),
        create(CreateCall::Create, "/b/x", support::EPHEMERAL),
    ];
    let storage = Storage {
        snapshot_txns: 3,
        window_bytes_max: 600,
    };
    let closing = [calls.clone(), vec![Call::Write(Op::CloseSession)]].concat();
    Checker::new(3, storage, 0, false).run(vec![Step::Burst(vec![(0, calls)]), Step::Expire(0)]);
    Checker::new(3, storage, 0, false).run(vec![Step::Burst(vec![(0, closing)]), Step::Wait(1)]);
}
