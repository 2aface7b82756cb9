//! The set test of `docs/properties.md`. `manual.rs` compares the two.

use std::{cell::Cell, collections::BTreeSet};
use vivarium_client::{Acl, CreateMode, Error};
use vivarium_sim::{History, Outcome, Step, Workload, incidents, proptest};

#[derive(Clone)]
enum Op {
    Add(u32),
    Read,
}

pub(crate) fn check_set(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, (History::default(), Cell::new(0)));
    workload.clients(3, async |client, (history, next)| {
        let element = next.replace(next.get() + 1);
        let add = async {
            let (path, mode) = (format!("/node/{element}"), CreateMode::Persistent);
            client.create(&path, b"", mode, &Acl::open()).await?;
            Ok(BTreeSet::<u32>::new())
        };
        let call = history.record(Op::Add(element), add, Error::is_outcome_unknown);
        call.await.map(drop)
    });
    workload.run(steps);
    workload.once(async |client, (history, _)| {
        let read = async {
            client.sync("/node").await?;
            let names = client.get_children("/node").await?.names;
            Ok(names.iter().map(|name| name.parse().unwrap()).collect())
        };
        history.record(Op::Read, read, |_| false).await.map(drop)
    });

    let calls = workload.seen.0.calls();
    let read = calls.iter().find(|it| matches!(it.operation, Op::Read));
    let read = read.expect("`once` has run");
    let Outcome::Ok(set) = &read.outcome else {
        panic!("the final read failed");
    };
    for call in &calls {
        match (&call.operation, &call.outcome) {
            (Op::Add(element), Outcome::Ok(_)) if call.returned_before(read) => {
                assert!(set.contains(element), "element {element} is lost");
            }
            (Op::Add(element), Outcome::Failed) => {
                assert!(!set.contains(element), "element {element} was refused");
            }
            _ => {}
        }
    }
}

proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(2))]
    #[test]
    fn the_set_loses_nothing(seed: u64, steps in incidents(4..8)) {
        check_set(seed, &steps);
    }
}
