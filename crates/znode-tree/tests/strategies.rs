//! The public proptest strategies: their mix of requests, and how they shrink.

use crate::support::*;
use proptest::collection::vec;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, TestError, TestRng, TestRunner};
use std::collections::BTreeSet;
use std::mem::discriminant;
use zk_types::{CreateOp, ErrorCode, Op, Txn, WallTime, Zxid};
use znode_tree::strategies::{op, path};
use znode_tree::{Refusal, Requester, Tree, TreeConfig, TxnHeader};

/// Prepares and applies the requests one by one, on a new tree.
fn outcomes(ops: &[Op<'_>]) -> Vec<Result<Txn, Refusal>> {
    let mut tree = Tree::new(TreeConfig {
        extended_types: true,
        ..TreeConfig::new([1, 2])
    });
    let outcome = |(zxid, op)| {
        let (header, from) = (
            TxnHeader::new(ME, Zxid(zxid), WallTime(0)),
            Requester::new(&[], Ok(())),
        );
        let txn = tree.prepare(&header, &from, op)?;
        tree.apply(&header, &txn, &mut |_| {});
        Ok(txn)
    };
    (1..).zip(ops).map(outcome).collect()
}

/// The smallest value that the runner finds for which `is_wanted` holds.
fn smallest<S: Strategy>(strategy: &S, is_wanted: impl Fn(&S::Value) -> bool) -> S::Value {
    let config = Config {
        failure_persistence: None,
        cases: 256,
        max_shrink_iters: 10_000,
        ..Config::default()
    };
    let rng = TestRng::deterministic_rng(config.rng_algorithm);
    let result = TestRunner::new_with_rng(config, rng).run(strategy, |value| {
        proptest::prop_assert!(!is_wanted(&value));
        Ok(())
    });
    match result {
        Err(TestError::Fail(_, value)) => value,
        other => panic!("no such value: {other:?}"),
    }
}

#[test]
fn every_kind_of_request_is_accepted_and_every_common_error_occurs() {
    let (mut runner, sequences) = (TestRunner::deterministic(), vec(op(), 40));
    let (mut accepted, mut kinds, mut node_kinds) = (0, BTreeSet::new(), BTreeSet::new());
    let (mut errors, mut failed_multis) = (BTreeSet::new(), 0);
    for _ in 0..100 {
        let ops = sequences.new_tree(&mut runner).unwrap().current();
        for (op, outcome) in ops.iter().zip(outcomes(&ops)) {
            match outcome {
                Ok(txn) => {
                    accepted += 1;
                    kinds.insert(format!("{:?}", discriminant(op)));
                    if let Txn::Create(create) = txn {
                        node_kinds.insert(format!("{:?}", discriminant(&create.kind)));
                    }
                }
                Err(Refusal::Error(code)) => _ = errors.insert(format!("{code:?}")),
                Err(Refusal::Multi(_)) => failed_multis += 1,
            }
        }
    }
    assert!((1_000..2_000).contains(&accepted), "{accepted} of 4,000");
    assert_eq!((kinds.len(), node_kinds.len()), (7, 4));
    assert!(failed_multis > 100);
    for code in [
        ErrorCode::NoNode,
        ErrorCode::NodeExists,
        ErrorCode::NotEmpty,
        ErrorCode::BadVersion,
        ErrorCode::NoAuth,
        ErrorCode::InvalidAcl,
        ErrorCode::NoChildrenForEphemerals,
        ErrorCode::BadArguments,
    ] {
        assert!(errors.contains(&format!("{code:?}")), "{code:?}");
    }
}

#[test]
fn values_shrink_to_the_plainest() {
    assert_eq!(smallest(&path(), |_| true), "/a");
    assert_eq!(
        smallest(&op(), |_| true),
        Op::Create(CreateOp::new("/a", b""))
    );
    let conflict = Err(Refusal::Error(ErrorCode::NodeExists));
    let ops = smallest(&vec(op(), 0..40), |ops| outcomes(ops).contains(&conflict));
    assert!(ops.len() <= 3, "{ops:?}");
}
