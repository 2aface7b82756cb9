//! A client without tasks that gives up and retries at another node, and one that retries blindly.

use crate as sim_core;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use sim_core::{Checkable, Cluster, Outcome, ms, proptest};
use zab_node::StateMachine;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Flag {
    on: bool,
    version: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Set {
    on: bool,
    version: u64,
}

impl StateMachine for Flag {
    type Command = Set;
    type Reply = ();

    fn apply(&mut self, Set { on, version }: Set) {
        if version > self.version {
            *self = Flag { on, version };
        }
    }
}

/// Gives each node 20 ms. Returns whether one of them acknowledged the command.
fn write<M: Checkable>(cluster: &mut Cluster<M>, command: &M::Command) -> bool {
    (0..3).any(|node| {
        let id = cluster.submit_once(node, command.clone());
        cluster.run_for(ms(20));
        cluster.cancel(id); // like dropping the call; it does nothing after an answer
        matches!(cluster.outcome(id), Outcome::Applied(_))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_retry_undoes_no_later_write(seed: u64, faults in sim_core::faults(3, 0..12)) {
        let mut cluster = Cluster::<Flag>::new(seed, 3);
        let last = std::cell::Cell::new(0);
        cluster.always("no write is undone", move |flag| last.replace(flag.version) <= flag.version);
        for (version, fault) in (1..).zip(faults) {
            cluster.inflict(fault);
            write(&mut cluster, &Set { on: version % 2 == 1, version });
        }
        cluster.settle();
    }
}

/// [`Flag`] without its check. Setting it twice is the same as setting it once.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct BlindFlag(Flag);

impl StateMachine for BlindFlag {
    type Command = Set;
    type Reply = ();

    fn apply(&mut self, Set { on, version }: Set) {
        self.0 = Flag { on, version };
    }
}

#[test]
fn the_search_catches_a_blind_retry() {
    let report = super::failure(|| {
        proptest!(super::fixed_search(64), |(seed: u64, faults in sim_core::faults(3, 0..12))| {
            let mut cluster = Cluster::<BlindFlag>::new(seed, 3);
            let last = std::cell::Cell::new(0);
            cluster.always("no write is undone", move |flag| last.replace(flag.0.version) <= flag.0.version);
            for (version, fault) in (1..).zip(faults) {
                cluster.inflict(fault);
                write(&mut cluster, &Set { on: version % 2 == 1, version });
            }
            cluster.settle();
        });
    });
    assert!(report.contains("no write is undone"), "{report}");
}
