use proptest::prelude::ProptestConfig;
use sim_core::{Cluster, History, ms, proptest};
use std::rc::Rc;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_retry_gets_its_lock(seed: u64, faults in sim_core::faults(3, 0..12)) {
        let mut cluster = Cluster::<Once<Locks>>::new(seed, 3);
        let reply = cluster.block_on(async |nodes| nodes.get(0).submit(once::Command::Register).await);
        let mut client = reply.unwrap().registered().unwrap();
        let history = Rc::new(History::default());
        let calls = Rc::clone(&history);
        cluster.spawn(async move |nodes| for lock in 0..30 {
            let call = client.call(Command::Acquire { name: lock.to_string(), seconds: 1 });
            let acquire = async {
                let reply = send(&nodes.all(), &call, ms(50)).await;
                reply.and_then(once::Reply::applied).ok_or("outcome unknown")
            };
            let _ = calls.record(lock, acquire, |_| true).await;
            zab_tokio::sleep(ms(10)).await;
        });
        for fault in faults {
            cluster.run_for(ms(100));
            cluster.inflict(fault);
        }
        cluster.settle();
        // Each lock is granted, with a higher token than the last.
        history.assert_allowed(0, |&last, _, reply| match reply {
            Some(token) => token.filter(|&token| token > last),
            None => Some(last),
        });
    }
}
