use crate::map::{Command, Map};
use proptest::prelude::*;
use sim_core::{Cluster, Outcome, ms, proptest};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_first_owner_keeps_the_lock(seed: u64, faults in sim_core::faults(3, 0..12)) {
        let mut cluster = Cluster::<Map>::new(seed, 3);
        cluster.always("there is one key", |map| map.0.len() <= 1);
        let mut requests = Vec::new();
        for (step, fault) in faults.into_iter().enumerate() {
            for client in 0..10 {
                let owner = format!("client {step}.{client}");
                let (key, value) = ("lock".into(), owner.clone());
                let id = cluster.submit(client % 3, Command::Create { key, value });
                requests.push((id, owner));
            }
            cluster.inflict(fault);
            cluster.run_for(ms(500));
        }
        let last_owner = cluster.settle().0.get("lock").cloned();
        for (id, owner) in requests {
            if let Outcome::Applied(previous) = cluster.outcome(id) {
                prop_assert_eq!(previous.as_ref().or(Some(&owner)), last_owner.as_ref());
            }
        }
    }
}
